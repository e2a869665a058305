//! The schema of a recording: topics, databases, tables and their retention.
//!
//! `catalog.twl` holds the topics, their series, and the reserved journal seqs.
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
use crate::journal::segment::{self, CATALOG_MAGIC, Damage, HEADER, Head};

pub(crate) use retention::{Free, Retention, Rule, cutoff, selects};
pub(crate) use series::Named;
pub(crate) use tables::{Database, Policy, Table, put_database};

pub const CATALOG: &str = "catalog.twl";

/// The problem and the remedy of a truncated catalog.
pub const LACKS: &str = "it lacks topics that files of samples have";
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

    /// Whether both would share a table and a block layout: the QoS may differ.
    pub(crate) fn same_type(&self, other: &Self) -> bool {
        self.name == other.name
            && self.type_name == other.type_name
            && self.keyed == other.keyed
            && match (&self.descriptor, &other.descriptor) {
                (Some(ours), Some(theirs)) => ours.is_same(theirs),
                (ours, theirs) => ours.is_none() && theirs.is_none(),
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
    /// Whether its catalog record is lost.
    pub fn is_lost(&self) -> bool {
        self.topic == TopicId(u32::MAX)
    }
}

#[derive(Clone, Debug, Default)]
pub struct Catalog {
    pub topics: Vec<Arc<TopicMeta>>,
    pub series: Vec<SeriesMeta>,
    /// The highest journal seq that may have been assigned.
    pub reserved: u64,
    pub damage: Vec<Damage>,
    /// Bytes of a torn tail.
    pub torn: u64,
    /// Length of the file up to its last whole record.
    pub len: u64,
}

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
            Head::Good { .. } => {}
            Head::Short => return Ok(Self { torn: bytes.len() as u64, ..Self::default() }),
            Head::Bad(what) => return Err(StoreError::damaged(&path, 0, what)),
        }
        Ok(Self::of(&bytes))
    }

    /// Parses the records of a catalog, ignoring its header.
    pub fn of(bytes: &[u8]) -> Self {
        let mut catalog = Self::default();
        if bytes.len() < HEADER {
            return Self { torn: bytes.len() as u64, ..catalog };
        }
        let mut damage = Vec::new();
        let walk = segment::walk(bytes, HEADER, 0, None, |offset, record| {
            if let Err(what) = catalog.apply(record) {
                damage.push(Damage { offset, what, lost: 0 });
            }
        });
        // The last topics may be lost while their series are not. Their ids must not be reused.
        let named = catalog.series.iter().map(|series| series.topic.0).filter(|id| *id < MAX_ID);
        if let Some(last) = named.max() {
            while catalog.topics.len() <= last as usize {
                catalog.topics.push(lost_topic(catalog.topics.len()));
            }
        }
        catalog.damage = walk.damage;
        catalog.damage.append(&mut damage);
        catalog.torn = walk.torn;
        catalog.len = walk.end;
        catalog
    }

    /// Prevents the reuse of series ids up to `last`.
    pub fn reserve(&mut self, last: Option<u32>) {
        let len = last.filter(|last| *last < MAX_ID).map_or(0, |last| last as usize + 1);
        while self.series.len() < len {
            self.series.push(lost_series());
        }
    }

    /// Restores missing topics and series from a sample file, so that their ids are not reused. Returns whether any were missing.
    pub fn adopt(&mut self, named: &[Named]) -> bool {
        let mut lacks = false;
        let named = named.iter().filter(|named| named.id < MAX_ID && named.topic < MAX_ID);
        for Named { id, topic, name, point } in named {
            let (id, topic) = (*id as usize, *topic as usize);
            while self.topics.len() <= topic {
                self.topics.push(lost_topic(self.topics.len()));
            }
            if self.topics.get(topic).is_some_and(|known| known.name == lost_topic(topic).name) {
                self.topics[topic] = Arc::new(TopicMeta::raw(name.clone(), ""));
            }
            while self.series.len() <= id {
                self.series.push(lost_series());
            }
            if self.series[id].is_lost() {
                self.series[id] =
                    SeriesMeta { topic: TopicId(topic as u32), point: point.as_str().into() };
                lacks = true;
            }
        }
        lacks
    }

    fn apply(&mut self, record: Record<'_>) -> Result<(), String> {
        match record {
            Record::Topic { id, json } => {
                let meta: TopicMeta = serde_json::from_slice(json)
                    .map_err(|e| format!("topic {id} cannot be read: {e}"))?;
                let meta = Arc::new(meta);
                place(&mut self.topics, id, meta, lost_topic)
            }
            Record::Series { id, topic, point } => {
                let series = SeriesMeta { topic: TopicId(topic), point: point.into() };
                place(&mut self.series, id, series, |_| lost_series())
            }
            Record::Reserve { through } => {
                self.reserved = self.reserved.max(through);
                Ok(())
            }
            Record::Sample { .. } | Record::Rows { .. } | Record::Mark { .. } => {
                Err("the catalog contains a journal record".into())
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

    /// Series by (topic, point).
    pub fn index(&self) -> HashMap<(TopicId, Arc<str>), u32> {
        let pairs = self.series.iter().enumerate();
        pairs.map(|(id, s)| ((s.topic, s.point.clone()), id as u32)).collect()
    }
}

pub fn put_topic(out: &mut Vec<u8>, id: u32, meta: &TopicMeta) {
    let json = serde_json::to_vec(meta).expect("plain data with string keys serialises");
    record::put_topic(out, id, &json);
}

/// The placeholder for a series whose record is damaged.
fn lost_series() -> SeriesMeta {
    SeriesMeta { topic: TopicId(u32::MAX), point: "".into() }
}

/// The placeholder for a topic whose record is damaged.
fn lost_topic(id: usize) -> Arc<TopicMeta> {
    Arc::new(TopicMeta::raw(format!("(lost topic {id})"), ""))
}

/// Larger ids are damage: they would make a small file allocate gigabytes.
const MAX_ID: u32 = 1 << 24;

fn place<T>(list: &mut Vec<T>, id: u32, value: T, hole: impl Fn(usize) -> T) -> Result<(), String> {
    if id >= MAX_ID {
        return Err(format!("id {id} is out of range"));
    }
    let id = id as usize;
    while list.len() < id {
        list.push(hole(list.len()));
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
    let types = meta.descriptor.as_ref().map(|it| serde_json::to_vec(&it.types));
    types.map_or(0, |types| crc32fast::hash(&types.unwrap_or_default()))
}
