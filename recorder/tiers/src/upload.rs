//! Uploads the objects of a volume, and verifies each by reading it back.
//!
//! Each object is downloaded again, decoded, and compared with a fingerprint of the original. It is
//! also converted to the data file that a query would get. That file's *head*, which is its header
//! and directory, is kept for the recording. No reader knows of the objects until
//! [`Upload::finish`] writes the manifest.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use rand::random;
use tidewire_store::volumes::{Item, TopicName};
use tidewire_store::{PartitionBy, TableName, TopicMeta};

use crate::cache::MemoryFile;
use crate::format::{SampleFingerprint, rows, samples};
use crate::heads::{self, Head, HeadsFile};
use crate::intent_log::IntentLog;
use crate::manifest::{FORMAT, Manifest, Object};
use crate::owner::Owner;
use crate::{ObjectStorage, TierError, schema_object};

/// A day in ns. No object spans two days.
pub const DAY_NS: i64 = 86_400_000_000_000;

/// Objects of one volume that are being written.
#[derive(Debug)]
pub struct Upload<'a> {
    /// The recording's folder.
    dir: &'a Path,
    storage: &'a ObjectStorage,
    intent_log: IntentLog,
    /// The prefix of the objects' file names. Each attempt has a new one, so that nothing is ever
    /// overwritten.
    stem: String,
    volume: u64,
    /// The last journal sequence number in the volume.
    seq: u64,
    pub objects: Vec<Object>,
    /// The heads of `objects`, one after the other.
    heads: Vec<u8>,
    /// The number that follows the stem in the name of the next object.
    next_number: u64,
}

impl<'a> Upload<'a> {
    pub fn new(
        dir: &'a Path,
        storage: &'a ObjectStorage,
        volume: u64,
        seq: u64,
    ) -> Result<Self, TierError> {
        // A copied recording must detect that it is a copy before it has objects of its own.
        Owner::of(dir)?;
        Ok(Self {
            dir,
            storage,
            intent_log: IntentLog::of(dir, volume),
            stem: format!("{volume}-{:08x}", random::<u32>()),
            volume,
            seq,
            objects: Vec::new(),
            heads: Vec::new(),
            next_number: 0,
        })
    }

    /// Writes rows of a table into its folder.
    pub fn put_rows(
        &mut self,
        table: &TableName,
        folder: &str,
        encoded: rows::EncodedRows,
    ) -> Result<(), TierError> {
        let item = Item {
            first: encoded.first_time,
            last: encoded.last_time,
            rows: encoded.fingerprint.rows(),
            tables: vec![table.into()],
            ..self.next_item(&encoded.bytes)
        };
        self.put(folder, item, None, encoded.bytes, |_, data_file| {
            let read_back = rows::fingerprint(Arc::new(MemoryFile(data_file)))?;
            Ok(read_back.matches(&encoded.fingerprint))
        })
    }

    /// Writes samples of a topic into its folder.
    pub fn put_samples(
        &mut self,
        topic: &TopicMeta,
        encoded: samples::EncodedSamples,
    ) -> Result<(), TierError> {
        let samples::EncodedSamples { bytes, summary } = encoded;
        let item = Item {
            samples: true,
            first: summary.first_time,
            last: summary.last_time,
            rows: summary.series.iter().map(|series| series.samples).sum(),
            // An object has a single topic, which its series know by the number 0.
            topics: vec![(0, TopicName::of(topic))],
            series: summary.series,
            ..self.next_item(&bytes)
        };
        self.put(&folder(&topic.name), item, Some(summary.last_received), bytes, |parquet, _| {
            let mut read_back = SampleFingerprint::default();
            samples::decode(parquet, &mut |_, sample| read_back.add(&sample))?;
            Ok(read_back.matches(&summary.fingerprint))
        })
    }

    fn next_item(&self, bytes: &[u8]) -> Item {
        Item { number: self.next_number, bytes: bytes.len() as u64, ..Item::default() }
    }

    /// Writes an object, and verifies that it reads back as the same data. `is_same` decides that,
    /// given the downloaded Parquet and the data file rebuilt from it. `received` is the last
    /// reception time of samples.
    fn put(
        &mut self,
        folder: &str,
        item: Item,
        received: Option<i64>,
        bytes: Bytes,
        is_same: impl FnOnce(Bytes, Vec<u8>) -> Result<bool, Box<dyn Error>>,
    ) -> Result<(), TierError> {
        let name = format!(
            "{folder}/date={}/{}-{}.parquet",
            date(item.first),
            self.stem,
            self.next_number
        );
        self.next_number += 1;

        // IMPORTANT: the name is logged first, so that a crash leaves no orphaned object.
        self.intent_log.add(self.storage, [&*name])?;
        let head = Head { received, ..Head::default() };
        let mut object = Object { name, crc: crc32fast::hash(&bytes), head, item };
        self.storage.put(&object.name, bytes)?;

        let downloaded = object.fetch(self.storage)?;
        let address = self.storage.of(&object.name);
        let damaged = |what| TierError::Damaged { object: address.clone(), what };
        let data_file = object.blocks(downloaded.clone(), self.seq).map_err(damaged)?;
        let head = heads::append(&mut self.heads, &data_file, object.item.samples);
        object.head = Head { received, ..head };
        if !is_same(downloaded.clone(), data_file).map_err(|error| damaged(error.to_string()))? {
            return Err(TierError::Differs { object: address });
        }

        schema_object::add(self.dir, self.storage, folder, downloaded)?;
        self.objects.push(object);
        Ok(())
    }

    /// Carries over an existing object, with its head from the old `heads`. If that cannot be read,
    /// the object has no head from now on, and queries fetch it instead.
    pub fn keep(&mut self, object: &Object, heads: Option<&HeadsFile>) {
        let head_bytes = heads.and_then(|heads| heads.read(&object.head).ok()).unwrap_or_default();
        let head =
            Head { at: self.heads.len() as u64, size: head_bytes.len() as u64, ..object.head };
        self.heads.extend(head_bytes);
        self.objects.push(Object { head, ..object.clone() });
    }

    /// Commits by writing the manifest: to the object store, and then to the recording.
    pub fn finish(self) -> Result<Manifest, TierError> {
        let manifest = Manifest {
            format: FORMAT,
            place: self.storage.address().to_owned(),
            volume: self.volume,
            seq: self.seq,
            name: format!("_tidewire/{}.json", self.stem),
            heads: format!("{}.heads", self.stem),
            objects: self.objects,
        };
        self.intent_log.add(self.storage, [&*manifest.name])?;
        self.storage.put(&manifest.name, manifest.bytes().into())?;

        // In this order, the heads file that the current manifest names exists at every moment.
        HeadsFile::write(self.dir, &manifest.heads, &self.heads)?;
        manifest.write(self.dir)?;
        HeadsFile::remove(self.dir, self.volume, Some(&manifest.heads));
        Ok(manifest)
    }
}

/// The folder of a table or topic, from its display name.
pub fn folder(title: &str) -> String {
    // This escapes slashes and other characters that do not belong in a folder's name.
    format!("table={}", PartitionBy::Point.name(title))
}

/// The day of a time, as folders have it: `2026-12-24`.
pub fn date(time: i64) -> String {
    let time = Timestamp::from_nanosecond(time.into()).unwrap_or_default();
    time.strftime("%Y-%m-%d").to_string()
}
