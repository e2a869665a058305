//! Descriptions of the files in offloaded volumes.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;
use tidewire_table::part::ReadAt;

use super::{Entry, Kind};
use crate::catalog::{Table, TopicMeta, descriptor_crc};

/// Numbers for remote files, far above those of local ones.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(1 << 63);

/// A file of a volume, as its holder describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// Its number at the holder.
    pub number: u64,
    /// Whether it has samples of topics, not rows.
    pub samples: bool,
    /// The first and the last time, in ns since the Unix epoch.
    pub first: i64,
    pub last: i64,
    /// Rows or samples.
    pub rows: u64,
    pub bytes: u64,
    /// The topics of its samples, by the holder's ids.
    #[serde(default)]
    pub topics: Vec<(u32, TopicName)>,
    /// Its tables, if known. Queries for other tables then do not open it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<Table>,
    /// Its series, if known. It is then opened only when their samples are read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub series: Vec<SeriesSummary>,
}

/// The totals of one topic and collection point in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeriesSummary {
    /// The topic's number in [`Item::topics`].
    pub topic: u32,
    pub point: String,
    /// Samples, disposes and unregisters included.
    pub samples: u64,
    pub alive: u64,
    pub bytes: u64,
    /// The first and the last source time, in ns since the Unix epoch.
    pub first: i64,
    pub last: i64,
}

/// Identifies a topic across stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicName {
    pub name: String,
    pub type_name: String,
    pub keyed: bool,
    /// The checksum of the type descriptor.
    pub sum: u32,
}

/// A file on another recorder or in an object store.
#[derive(Clone, Debug)]
pub struct RemoteFile {
    pub item: Item,
    /// Its location, for error messages.
    pub path: PathBuf,
    pub file: Arc<dyn ReadAt>,
}

/// All files of a volume. An unchanged volume yields the same `Arc` again.
pub type RemoteFiles = Arc<Vec<RemoteFile>>;

impl Item {
    pub fn may_have(&self, table: &TableName) -> bool {
        let is_it = |own: &Table| {
            (&own.database, &own.policy, &own.name) == (&table.database, &table.policy, &table.name)
        };
        self.tables.is_empty() || self.tables.iter().any(is_it)
    }
}

impl RemoteFile {
    /// An index entry as if the file were local.
    pub fn entry(&self, seq: u64) -> Entry {
        let Item { samples, first: min, last: max, rows, bytes, .. } = self.item;
        let kind = if samples { Kind::Samples } else { Kind::Tables };
        Entry {
            kind,
            number: NEXT_NUMBER.fetch_add(1, Ordering::Relaxed),
            seq,
            min,
            max,
            rows,
            bytes,
        }
    }
}

impl TopicName {
    /// Whether name and type name are equal, whatever the descriptors.
    pub(crate) fn is_called(&self, other: &Self) -> bool {
        (&self.name, &self.type_name, self.keyed) == (&other.name, &other.type_name, other.keyed)
    }

    pub fn of(meta: &TopicMeta) -> Self {
        let (name, type_name) = (meta.name.clone(), meta.type_name.clone());
        Self { name, type_name, keyed: meta.keyed, sum: descriptor_crc(meta) }
    }
}
