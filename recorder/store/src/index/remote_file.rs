//! Files of volumes that others keep.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;
use tidewire_table::part::ReadAt;

use super::{Entry, Kind};
use crate::catalog::tables::Table;
use crate::catalog::{TopicMeta, sum};

/// Numbers of borrowed files: far above those of own ones.
static NEXT: AtomicU64 = AtomicU64::new(1 << 63);

/// A file of a volume, as the recorder that has it tells of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// Its number there.
    pub number: u64,
    /// Whether it has samples of topics, not rows.
    pub samples: bool,
    /// First time.
    pub first: i64,
    /// Last time.
    pub last: i64,
    /// Rows or samples.
    pub rows: u64,
    /// Its length.
    pub bytes: u64,
    /// The topics of its samples, by their numbers there.
    #[serde(default)]
    pub topics: Vec<(u32, TopicName)>,
    /// The tables of its rows, if that is known: it is not opened for others then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<Table>,
    /// The series of its samples, if they are known: it is only opened once somebody asks for them then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub series: Vec<Heard>,
}

/// What a file has of the samples of one topic from one collection point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heard {
    /// The topic's number in [`Item::topics`].
    pub topic: u32,
    /// The collection point.
    pub point: String,
    /// Samples, disposes and unregisters included.
    pub samples: u64,
    /// Data samples.
    pub alive: u64,
    /// Payload bytes.
    pub bytes: u64,
    /// The first source time, in ns since the Unix epoch.
    pub first: i64,
    /// The last one.
    pub last: i64,
}

/// What tells a topic from others, to any store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicName {
    /// Its name.
    pub name: String,
    /// Its type's name.
    pub type_name: String,
    /// Whether it has keys.
    pub keyed: bool,
    /// Tells descriptions of the type apart.
    pub sum: u32,
}

/// A file that somebody lends.
#[derive(Clone, Debug)]
pub struct Loan {
    /// What is known of it.
    pub item: Item,
    /// Who has it, and where, for errors.
    pub path: PathBuf,
    /// Its bytes.
    pub file: Arc<dyn ReadAt>,
}

/// All files of a volume. As long as nothing in it is changed, the same ones are lent again.
pub type Loans = Arc<Vec<Loan>>;

impl Item {
    /// Whether it may have rows of a table.
    pub fn may_have(&self, table: &TableName) -> bool {
        let is_it = |own: &Table| {
            (&own.database, &own.policy, &own.name) == (&table.database, &table.policy, &table.name)
        };
        self.tables.is_empty() || self.tables.iter().any(is_it)
    }
}

impl Loan {
    /// As if it were listed here.
    pub fn entry(&self, seq: u64) -> Entry {
        let Item { samples, first: min, last: max, rows, bytes, .. } = self.item;
        let kind = if samples { Kind::Samples } else { Kind::Tables };
        Entry { kind, number: NEXT.fetch_add(1, Ordering::Relaxed), seq, min, max, rows, bytes }
    }
}

impl TopicName {
    /// Whether both have one name and type, however well that is known.
    pub(crate) fn is_called(&self, other: &Self) -> bool {
        (&self.name, &self.type_name, self.keyed) == (&other.name, &other.type_name, other.keyed)
    }

    /// What others know a topic by.
    pub fn of(meta: &TopicMeta) -> Self {
        let (name, type_name) = (meta.name.clone(), meta.type_name.clone());
        Self { name, type_name, keyed: meta.keyed, sum: sum(meta) }
    }
}
