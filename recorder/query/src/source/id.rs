//! The identity of a table, independent of snapshots and of what a query calls it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tidewire_store::deletion::Deletion;
use tidewire_store::{Store, StoreError, TableName, Tables};

/// A topic or row table. Its serialised form is part of the protocol between recorders.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TableId {
    Topic(String),
    Rows(#[serde(with = "TableNameFields")] TableName),
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TableName")]
struct TableNameFields {
    database: String,
    policy: String,
    name: String,
}

impl TableId {
    /// From the pair by which the store's rollup marks and deletions identify a table.
    pub fn from_store(name: &TableName, is_topic: bool) -> Self {
        if is_topic { Self::Topic(name.name.clone()) } else { Self::Rows(name.clone()) }
    }

    /// The inverse of [`Self::from_store`].
    pub fn to_store(&self) -> (TableName, bool) {
        match self {
            Self::Topic(name) => (TableName::new(name), true),
            Self::Rows(name) => (name.clone(), false),
        }
    }

    /// The name that rollup patterns are matched against.
    pub fn title(&self, tables: &Tables) -> String {
        match self {
            Self::Topic(name) => name.clone(),
            Self::Rows(name) => tables.catalog().title(name),
        }
    }

    /// Whether it may have new rows, given [`Tables::touched`]. The store keeps no such list for topics.
    pub fn may_have_changed(&self, touched: &BTreeSet<TableName>) -> bool {
        match self {
            Self::Topic(_) => true,
            Self::Rows(name) => touched.contains(name),
        }
    }

    /// Deletes all its data, with its rollups. A topic stays registered.
    pub fn drop_from(&self, store: &Store) -> Result<(), StoreError> {
        match self {
            Self::Topic(name) => store.delete_where(&Deletion::of(
                &TableName::new(name),
                true,
                &(i64::MIN..=i64::MAX),
            )),
            Self::Rows(name) => store.drop_table(name),
        }
    }
}
