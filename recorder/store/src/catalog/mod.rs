//! The schema of a recording: topics, databases, tables and their retention.
//!
//! This file reads and encodes `catalog.twl`, which holds the topics, their series, and the
//! reserved *seqs*, the sequence numbers of the journal. It is a log with the same record format as
//! the journal.
//!
//! Samples refer to their series by id, and series to their topic, so an id must never be reused.
//! If damage has destroyed a record, a *lost* placeholder keeps its id occupied.
//!
//! ```
//! use tidewire_store::TopicMeta;
//!
//! let meta = TopicMeta::raw("vibration", "tidewire::sensor::Vibration");
//! assert!(meta.descriptor.is_none() && !meta.keyed);
//! ```

pub(crate) mod offers;
pub(crate) mod retention;
pub(crate) mod schema;
mod series;
pub(crate) mod tables;

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_idl::TypeDescriptor;

use crate::base::StoreError;
use crate::journal::record::{self, Record};
use crate::journal::segment::{self, CATALOG_MAGIC, Damage, HEADER, SegmentHeader};

pub(crate) use retention::{Free, Retention, Rule, cutoff, selects};
pub(crate) use series::Named;
pub(crate) use tables::{Database, Policy, Table, put_database};

/// The name of the catalog's file.
pub const CATALOG: &str = "catalog.twl";

/// Ids from here on are damage: they would make a small file allocate gigabytes.
const MAX_ID: u32 = 1 << 24;

/// The topic id that marks a lost series.
const NO_TOPIC: TopicId = TopicId(u32::MAX);

/// The problem of a truncated catalog.
pub const LACKS: &str = "it lacks topics that files of samples have";
/// The remedy for a truncated catalog.
pub const RESTORE: &str =
    "restore it from a copy; else the samples have no types until their topics are recorded again";

/// A registered topic: index into the catalog, valid for this recording only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TopicId(pub u32);

/// The description of a topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TopicMeta {
    pub name: String,
    pub type_name: String,
    pub keyed: bool,
    /// The type, where it was known while recording.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub descriptor: Option<TypeDescriptor>,
    /// The writers' QoS as offered, for replay.
    #[serde(default)]
    pub qos: serde_json::Value,
}

impl TopicMeta {
    /// An unkeyed topic of an unknown type and default QoS.
    pub fn raw(name: impl Into<String>, type_name: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            type_name: type_name.into(),
            keyed: false,
            descriptor: None,
            qos: serde_json::Value::Null,
        }
    }

    /// Whether both topics would share a table and a block layout. Their QoS may differ.
    pub(crate) fn same_type(&self, other: &Self) -> bool {
        self.name == other.name
            && self.type_name == other.type_name
            && self.keyed == other.keyed
            && match (&self.descriptor, &other.descriptor) {
                (Some(ours), Some(theirs)) => ours.is_same(theirs),
                (None, None) => true,
                _ => false,
            }
    }
}

/// One series: the samples of a topic that come from one collection point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeriesMeta {
    pub topic: TopicId,
    pub point: Arc<str>,
}

impl SeriesMeta {
    /// Whether this is the placeholder for a series whose record is lost.
    pub fn is_lost(&self) -> bool {
        self.topic == NO_TOPIC
    }
}

/// The contents of `catalog.twl`, and the damage that was found while it was read.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// The position of a topic is its id.
    pub topics: Vec<Arc<TopicMeta>>,
    /// The position of a series is its id.
    pub series: Vec<SeriesMeta>,
    /// The highest journal seq that may have been assigned.
    pub reserved: u64,
    pub damage: Vec<Damage>,
    /// The number of bytes after the last whole record, which an interrupted write has left.
    pub torn: u64,
    /// Length of the file up to its last whole record.
    pub len: u64,
}

/// Why a record with a correct checksum cannot be applied to the catalog.
#[derive(Debug, thiserror::Error)]
enum InvalidRecord {
    #[error("topic {id} cannot be read: {source}")]
    UnreadableTopic { id: u32, source: serde_json::Error },
    #[error("id {0} is out of range")]
    IdOutOfRange(u32),
    #[error("the catalog contains a journal record")]
    JournalRecord,
}

/// The path of the catalog of the recording in `dir`.
pub fn path(dir: &Path) -> PathBuf {
    dir.join(CATALOG)
}

impl Catalog {
    /// Reads the catalog of a recording; a recording that is being created may not have one yet.
    pub fn read(dir: &Path) -> Result<Self, StoreError> {
        let path = path(dir);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(e) => return Err(StoreError::io(&path, "read")(e)),
        };
        match segment::read_header(&bytes, CATALOG_MAGIC) {
            SegmentHeader::Good { .. } | SegmentHeader::Short => Ok(Self::of(&bytes)),
            SegmentHeader::Bad(what) => Err(StoreError::damaged(&path, 0, what)),
        }
    }

    /// Parses the records of a catalog, ignoring its header.
    pub fn of(bytes: &[u8]) -> Self {
        let mut catalog = Self::default();
        if bytes.len() < HEADER {
            return Self { torn: bytes.len() as u64, ..catalog };
        }

        let mut invalid_records = Vec::new();
        let walk = segment::walk(bytes, HEADER, 0, None, |offset, record| {
            if let Err(error) = catalog.apply(record) {
                let what = error.to_string();
                invalid_records.push(Damage { offset, what, lost: 0, first_lost: None });
            }
        });

        // The last topics may be lost while their series are not. Their ids must not be reused.
        let topic_ids = catalog.series.iter().map(|series| series.topic.0);
        if let Some(last) = topic_ids.filter(|id| *id < MAX_ID).max() {
            catalog.occupy_topic_ids(last);
        }

        catalog.damage = walk.damage;
        catalog.damage.append(&mut invalid_records);
        catalog.torn = walk.torn;
        catalog.len = walk.end;
        catalog
    }

    /// Prevents the reuse of series ids up to `last`.
    pub fn reserve(&mut self, last: Option<u32>) {
        if let Some(last) = last
            && last < MAX_ID
        {
            self.occupy_series_ids(last);
        }
    }

    /// Restores missing topics and series from the names in a sample file, so that their ids are
    /// not reused. Such topics have no types. Returns whether a series was missing.
    pub fn adopt(&mut self, named: &[Named]) -> bool {
        let mut was_missing = false;
        for Named { id, topic, name, point } in named {
            if *id >= MAX_ID || *topic >= MAX_ID {
                continue;
            }

            self.occupy_topic_ids(*topic);
            let known_topic = &mut self.topics[*topic as usize];
            if known_topic.name == lost_topic(*topic as usize).name {
                *known_topic = Arc::new(TopicMeta::raw(name.clone(), ""));
            }

            self.occupy_series_ids(*id);
            let known_series = &mut self.series[*id as usize];
            if known_series.is_lost() {
                *known_series = SeriesMeta { topic: TopicId(*topic), point: point.as_str().into() };
                was_missing = true;
            }
        }
        was_missing
    }

    /// Adds placeholders until there is a topic with the id `last`.
    fn occupy_topic_ids(&mut self, last: u32) {
        while self.topics.len() <= last as usize {
            self.topics.push(lost_topic(self.topics.len()));
        }
    }

    /// Adds placeholders until there is a series with the id `last`.
    fn occupy_series_ids(&mut self, last: u32) {
        while self.series.len() <= last as usize {
            self.series.push(lost_series());
        }
    }

    /// Applies one record of the file. It replaces an earlier one with the same id.
    fn apply(&mut self, record: Record<'_>) -> Result<(), InvalidRecord> {
        match record {
            Record::Topic { id, json } => {
                let meta: TopicMeta = serde_json::from_slice(json)
                    .map_err(|source| InvalidRecord::UnreadableTopic { id, source })?;
                set_by_id(&mut self.topics, id, Arc::new(meta), lost_topic)
            }
            Record::Series { id, topic, point } => {
                let series = SeriesMeta { topic: TopicId(topic), point: point.into() };
                set_by_id(&mut self.series, id, series, |_| lost_series())
            }
            Record::Reserve { through } => {
                self.reserved = self.reserved.max(through);
                Ok(())
            }
            Record::Sample { .. } | Record::Rows { .. } | Record::Mark { .. } => {
                Err(InvalidRecord::JournalRecord)
            }
        }
    }

    /// The whole file, as it would be written from scratch.
    pub fn image(&self) -> Vec<u8> {
        let mut out = segment::header(CATALOG_MAGIC, 0, 0).to_vec();
        record::put_reserve(&mut out, self.reserved);
        for (id, meta) in self.topics.iter().enumerate() {
            put_topic(&mut out, id as u32, meta);
        }
        for (id, series) in self.series.iter().enumerate() {
            record::put_series(&mut out, id as u32, series.topic.0, &series.point);
        }
        out
    }

    /// Maps the topic and the collection point of each series to its id.
    pub fn index(&self) -> HashMap<(TopicId, Arc<str>), u32> {
        let pairs = self.series.iter().enumerate();
        pairs.map(|(id, series)| ((series.topic, series.point.clone()), id as u32)).collect()
    }
}

/// Appends the catalog record of a topic to `out`.
pub fn put_topic(out: &mut Vec<u8>, id: u32, meta: &TopicMeta) {
    let json = serde_json::to_vec(meta).expect("plain data with string keys serialises");
    record::put_topic(out, id, &json);
}

/// The placeholder for a series whose record is damaged.
fn lost_series() -> SeriesMeta {
    SeriesMeta { topic: NO_TOPIC, point: "".into() }
}

/// The placeholder for a topic whose record is damaged.
fn lost_topic(id: usize) -> Arc<TopicMeta> {
    Arc::new(TopicMeta::raw(format!("(lost topic {id})"), ""))
}

/// Stores `value` at position `id`, and fills any gap before it with placeholders.
fn set_by_id<T>(
    list: &mut Vec<T>,
    id: u32,
    value: T,
    placeholder: impl Fn(usize) -> T,
) -> Result<(), InvalidRecord> {
    if id >= MAX_ID {
        return Err(InvalidRecord::IdOutOfRange(id));
    }

    let id = id as usize;
    while list.len() < id {
        list.push(placeholder(list.len()));
    }
    if id == list.len() {
        list.push(value);
    } else {
        list[id] = value;
    }
    Ok(())
}

/// The checksum of a topic's type descriptor, or 0 if it has none.
pub(crate) fn descriptor_crc(meta: &TopicMeta) -> u32 {
    let Some(descriptor) = &meta.descriptor else { return 0 };
    crc32fast::hash(&serde_json::to_vec(&descriptor.types).unwrap_or_default())
}
