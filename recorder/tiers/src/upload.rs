//! Uploads the objects of a volume, and verifies each by reading it back.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use rand::random;
use tidewire_store::volumes::{Item, TopicName};
use tidewire_store::{PartitionBy, TableName, TopicMeta};

use crate::cache::Memory;
use crate::format::{rows, samples};
use crate::heads::{self, Head, Heads};
use crate::intent_log::IntentLog;
use crate::manifest::{Manifest, Object};
use crate::owner::Owner;
use crate::{ObjectStorage, TierError, schema_object};

/// A day in ns. No object spans two days.
pub const DAY: i64 = 86_400_000_000_000;

/// Objects of one volume that are being written.
#[derive(Debug)]
pub struct Upload<'a> {
    dir: &'a Path,
    place: &'a ObjectStorage,
    intent_log: IntentLog,
    /// The prefix of their names. Each attempt has a new one, so that nothing is ever overwritten.
    stem: String,
    volume: u64,
    seq: u64,
    pub objects: Vec<Object>,
    heads: Vec<u8>,
    written: u64,
}

impl<'a> Upload<'a> {
    pub fn new(
        dir: &'a Path,
        place: &'a ObjectStorage,
        volume: u64,
        seq: u64,
    ) -> Result<Self, TierError> {
        // A copied recording must detect that it is a copy before it has objects of its own.
        Owner::of(dir)?;
        let stem = format!("{volume}-{:08x}", random::<u32>());
        let (intent_log, objects) = (IntentLog::of(dir, volume), Vec::new());
        Ok(Self {
            dir,
            place,
            intent_log,
            stem,
            volume,
            seq,
            objects,
            heads: Vec::new(),
            written: 0,
        })
    }

    /// Writes rows of a table into its folder.
    pub fn rows(
        &mut self,
        table: &TableName,
        folder: &str,
        encoded: rows::Encoded,
    ) -> Result<(), TierError> {
        let rows::Encoded { bytes, times: (first, last), sum } = encoded;
        let item =
            Item { first, last, rows: sum.rows(), tables: vec![table.into()], ..self.item(&bytes) };
        self.put(folder, item, None, bytes, |_, blocks| {
            let own = rows::sum(Arc::new(Memory(blocks)));
            Ok(own.map_err(|error| error.to_string())?.matches(&sum))
        })
    }

    pub fn samples(
        &mut self,
        topic: &TopicMeta,
        encoded: samples::Encoded,
    ) -> Result<(), TierError> {
        let samples::Encoded { bytes, times: (first, last), received, series, sum } = encoded;
        let rows = series.iter().map(|own| own.samples).sum();
        let topics = vec![(0, TopicName::of(topic))];
        let item = Item { samples: true, first, last, rows, topics, series, ..self.item(&bytes) };
        self.put(&folder(&topic.name), item, Some(received), bytes, |back, _| {
            let mut own = samples::Fingerprint::default();
            let read = samples::decode(back, &mut |_, sample| {
                own.add(&sample);
            });
            read.map_err(|error| error.to_string())?;
            Ok(own.matches(&sum))
        })
    }

    fn item(&self, bytes: &[u8]) -> Item {
        Item { number: self.written, bytes: bytes.len() as u64, ..Item::default() }
    }

    /// Writes an object, and verifies that it reads back as the same data.
    fn put(
        &mut self,
        folder: &str,
        item: Item,
        received: Option<i64>,
        bytes: Bytes,
        is_same: impl FnOnce(Bytes, Vec<u8>) -> Result<bool, String>,
    ) -> Result<(), TierError> {
        let name =
            format!("{folder}/date={}/{}-{}.parquet", date(item.first), self.stem, self.written);
        self.written += 1;
        // IMPORTANT: logged first, so that a crash leaves no orphaned object.
        self.intent_log.add(self.place, [&*name])?;
        let head = Head { received, ..Head::default() };
        let mut object = Object { name, crc: crc32fast::hash(&bytes), head, item };
        self.place.put(&object.name, bytes)?;
        let back = object.fetch(self.place)?;
        let address = self.place.of(&object.name);
        let damaged = |what| TierError::Damaged { object: address.clone(), what };
        let blocks = object.blocks(back.clone(), self.seq).map_err(damaged)?;
        let head = heads::add(&mut self.heads, &blocks, if object.item.samples { 32 } else { 24 });
        object.head = Head { received, ..head };
        if !is_same(back.clone(), blocks).map_err(damaged)? {
            return Err(TierError::Differs { object: address });
        }
        schema_object::add(self.dir, self.place, folder, back)?;
        self.objects.push(object);
        Ok(())
    }

    /// Carries over an existing object.
    pub fn keep(&mut self, object: &Object, heads: Option<&Heads>) {
        let known = heads.and_then(|heads| heads.read(&object.head).ok()).unwrap_or_default();
        let head = Head { at: self.heads.len() as u64, size: known.len() as u64, ..object.head };
        self.heads.extend(known);
        self.objects.push(Object { head, ..object.clone() });
    }

    /// Commits by writing the manifest: to the object store, and then to the recording.
    pub fn end(self, dir: &Path) -> Result<Manifest, TierError> {
        let name = format!("_tidewire/{}.json", self.stem);
        let heads = format!("{}.heads", self.stem);
        let place = self.place.address().to_owned();
        let (volume, seq, objects) = (self.volume, self.seq, self.objects);
        let manifest = Manifest { format: 1, place, volume, seq, name, heads, objects };
        self.intent_log.add(self.place, [&*manifest.name])?;
        self.place.put(&manifest.name, manifest.bytes().into())?;
        Heads::write(dir, &manifest.heads, &self.heads)?;
        manifest.write(dir)?;
        Heads::remove(dir, self.volume, Some(&manifest.heads));
        Ok(manifest)
    }
}

/// The folder of a table or topic, from its display name.
pub fn folder(title: &str) -> String {
    format!("table={}", PartitionBy::Point.name(title))
}

/// The day of a time, as folders have it: `2026-12-24`.
pub fn date(time: i64) -> String {
    let time = Timestamp::from_nanosecond(time.into()).unwrap_or_default();
    time.strftime("%Y-%m-%d").to_string()
}
