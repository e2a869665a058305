//! Describes the files of an offloaded *volume*, a portion of old data that is no longer in this
//! recording. Their *holder* is another recorder or an object store.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;
use tidewire_table::part::ReadAt;

use super::{Entry, FileKind};
use crate::catalog::{Table, TopicMeta, descriptor_crc};

/// The next file number for a remote file. These are far above those of local files.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(1 << 63);

/// A file of a volume, as its holder describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// The file's number at the holder.
    pub number: u64,
    /// Whether it has samples of topics, not rows.
    pub samples: bool,
    /// The first and the last time, in ns since the Unix epoch.
    pub first: i64,
    pub last: i64,
    /// The number of rows or samples.
    pub rows: u64,
    pub bytes: u64,
    /// The topics of its samples, by the holder's ids.
    #[serde(default)]
    pub topics: Vec<(u32, TopicName)>,
    /// The file's tables, or empty if they are unknown. Queries for other tables do not open the
    /// file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<Table>,
    /// The file's series, or empty if they are unknown. With them, the file is opened only when
    /// their samples are read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub series: Vec<SeriesSummary>,
}

/// The totals of one topic and collection point in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeriesSummary {
    /// The topic's number in [`Item::topics`].
    pub topic: u32,
    pub point: String,
    /// The number of samples, including disposes and unregisters.
    pub samples: u64,
    /// The number of samples that have data.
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
    /// The file's location, for error messages.
    pub path: PathBuf,
    pub file: Arc<dyn ReadAt>,
}

/// All files of a volume. An unchanged volume yields the same `Arc` again.
pub type RemoteFiles = Arc<Vec<RemoteFile>>;

impl Item {
    /// Whether the file may have rows of a table.
    pub fn may_have(&self, table: &TableName) -> bool {
        let is_table = |listed: &Table| {
            listed.database == table.database
                && listed.policy == table.policy
                && listed.name == table.name
        };
        self.tables.is_empty() || self.tables.iter().any(is_table)
    }
}

impl RemoteFile {
    /// An index entry as if the file were local, with `seq` as its last journal sequence number.
    /// Each call assigns a new file number.
    pub fn entry(&self, seq: u64) -> Entry {
        let Item { samples, first: min, last: max, rows, bytes, .. } = self.item;
        let kind = if samples { FileKind::Samples } else { FileKind::Tables };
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
    /// Whether both are equal except for their type descriptors.
    pub(crate) fn is_called(&self, other: &Self) -> bool {
        self.name == other.name && self.type_name == other.type_name && self.keyed == other.keyed
    }

    pub fn of(meta: &TopicMeta) -> Self {
        Self {
            name: meta.name.clone(),
            type_name: meta.type_name.clone(),
            keyed: meta.keyed,
            sum: descriptor_crc(meta),
        }
    }
}
