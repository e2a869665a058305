//! The identity of a table, independent of snapshots and of what a query calls it.
//!
//! Its methods also cover those operations of the store that differ between topics and row tables,
//! so that callers need not tell the two apart.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tidewire_store::deletion::Deletion;
use tidewire_store::{DATABASE, Store, StoreError, StoreReader, TableName, Tables};

/// A topic or row table. Its serialised form is part of the protocol between recorders.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum TableId {
    Topic(String),
    Rows(#[serde(with = "TableNameFields")] TableName),
}

/// Lets serde encode the store's [`TableName`].
#[derive(Serialize, Deserialize)]
#[serde(remote = "TableName")]
struct TableNameFields {
    database: String,
    policy: String,
    name: String,
}

impl TableId {
    /// Converts the pair by which the store's rollup marks and deletions identify a table.
    pub fn from_store(name: &TableName, is_topic: bool) -> Self {
        if is_topic { Self::Topic(name.name.clone()) } else { Self::Rows(name.clone()) }
    }

    /// Returns the table's database, its stored name, and its retention policy. A topic has none.
    pub fn location(&self) -> (&str, &str, Option<&str>) {
        match self {
            Self::Topic(name) => (DATABASE, name, None),
            Self::Rows(table) => (&table.database, &table.name, Some(&table.policy)),
        }
    }

    /// A deletion of all its series in a time range.
    pub fn deletion(&self, times: &RangeInclusive<i64>) -> Deletion {
        match self {
            Self::Topic(name) => Deletion::of(&TableName::new(name), true, times),
            Self::Rows(name) => Deletion::of(name, false, times),
        }
    }

    /// How many of its rows a deletion would remove.
    pub fn count_deleted(
        &self,
        deletion: &Deletion,
        reader: &StoreReader,
    ) -> Result<u64, StoreError> {
        match self {
            Self::Topic(name) => deletion.count(reader, (&TableName::new(name), true)),
            Self::Rows(name) => deletion.count(reader, (name, false)),
        }
    }

    /// The name that rollup patterns are matched against.
    pub fn title(&self, tables: &Tables) -> String {
        match self {
            Self::Topic(name) => name.clone(),
            Self::Rows(name) => tables.catalog().title(name),
        }
    }

    /// Whether the table may have new rows. `touched` lists the row tables that may, as
    /// [`Tables::touched`] returns them. The store keeps no such list for topics.
    pub fn may_have_changed(&self, touched: &BTreeSet<TableName>) -> bool {
        match self {
            Self::Topic(_) => true,
            Self::Rows(name) => touched.contains(name),
        }
    }

    /// Deletes all its data, with its rollups. A topic stays registered.
    pub fn drop_from(&self, store: &Store) -> Result<(), StoreError> {
        match self {
            Self::Topic(_) => store.delete_where(&self.deletion(&(i64::MIN..=i64::MAX))),
            Self::Rows(name) => store.drop_table(name),
        }
    }
}
