//! Objects on their way out: named, written, read back and compared.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use rand::random;
use tidewire_store::volumes::{Item, TopicName};
use tidewire_store::{PartitionBy, TableName, TopicMeta};

use crate::cache::Memory;
use crate::form::{rows, samples};
use crate::heads::{self, Head, Heads};
use crate::manifest::{Manifest, Object};
use crate::notes::Notes;
use crate::owner::Owner;
use crate::{Place, TierError, columns};

/// A day in ns: no object has rows of two.
pub const DAY: i64 = 86_400_000_000_000;

/// Objects of one volume that are being written.
#[derive(Debug)]
pub struct Load<'a> {
    dir: &'a Path,
    place: &'a Place,
    notes: Notes,
    /// Begins their names. Each attempt has another one, so that nothing is ever written over.
    stem: String,
    volume: u64,
    seq: u64,
    pub objects: Vec<Object>,
    heads: Vec<u8>,
    written: u64,
}

impl<'a> Load<'a> {
    pub fn new(dir: &'a Path, place: &'a Place, volume: u64, seq: u64) -> Result<Self, TierError> {
        // A copy has to know that it is one before it has objects of its own.
        Owner::of(dir)?;
        let stem = format!("{volume}-{:08x}", random::<u32>());
        let (notes, objects) = (Notes::of(dir, volume), Vec::new());
        Ok(Self { dir, place, notes, stem, volume, seq, objects, heads: Vec::new(), written: 0 })
    }

    /// Writes rows of a table into its folder.
    pub fn rows(
        &mut self,
        table: &TableName,
        folder: &str,
        made: rows::Made,
    ) -> Result<(), TierError> {
        let rows::Made { bytes, times: (first, last), sum } = made;
        let item =
            Item { first, last, rows: sum.rows(), tables: vec![table.into()], ..self.item(&bytes) };
        self.put(folder, item, bytes, |_, blocks| {
            let own = rows::sum(Arc::new(Memory(blocks)));
            Ok(own.map_err(|error| error.to_string())?.is(&sum))
        })
    }

    /// Writes samples of a topic.
    pub fn samples(&mut self, topic: &TopicMeta, made: samples::Made) -> Result<(), TierError> {
        let samples::Made { bytes, times: (first, last), series, sum } = made;
        let rows = series.iter().map(|own| own.samples).sum();
        let topics = vec![(0, TopicName::of(topic))];
        let item = Item { samples: true, first, last, rows, topics, series, ..self.item(&bytes) };
        self.put(&folder(&topic.name), item, bytes, |back, _| {
            let mut own = samples::Sum::default();
            let read = samples::unpack(back, &mut |_, sample| {
                own.add(&sample);
            });
            read.map_err(|error| error.to_string())?;
            Ok(own.is(&sum))
        })
    }

    fn item(&self, bytes: &[u8]) -> Item {
        Item { number: self.written, bytes: bytes.len() as u64, ..Item::default() }
    }

    /// Writes an object, and looks whether it gives back what it should.
    fn put(
        &mut self,
        folder: &str,
        item: Item,
        bytes: Bytes,
        is_same: impl FnOnce(Bytes, Vec<u8>) -> Result<bool, String>,
    ) -> Result<(), TierError> {
        let name =
            format!("{folder}/date={}/{}-{}.parquet", date(item.first), self.stem, self.written);
        self.written += 1;
        // IMPORTANT: first, so that a crash leaves no object that nobody knows of.
        self.notes.add(self.place, [&*name])?;
        let mut object = Object { name, crc: crc32fast::hash(&bytes), head: Head::default(), item };
        self.place.put(&object.name, bytes)?;
        let back = object.fetch(self.place)?;
        let address = self.place.of(&object.name);
        let damaged = |what| TierError::Damaged { object: address.clone(), what };
        let blocks = object.blocks(back.clone(), self.seq).map_err(damaged)?;
        object.head =
            heads::add(&mut self.heads, &blocks, if object.item.samples { 32 } else { 24 });
        if !is_same(back.clone(), blocks).map_err(damaged)? {
            return Err(TierError::Differs { object: address });
        }
        columns::add(self.dir, self.place, folder, back)?;
        self.objects.push(object);
        Ok(())
    }

    /// Takes an object over that was there before.
    pub fn keep(&mut self, object: &Object, heads: Option<&Heads>) {
        let known = heads.and_then(|heads| heads.read(&object.head).ok()).unwrap_or_default();
        let head = Head { at: self.heads.len() as u64, size: known.len() as u64, ..object.head };
        self.heads.extend(known);
        self.objects.push(Object { head, ..object.clone() });
    }

    /// Writes last which objects there are, there and then in the recording.
    pub fn end(self, dir: &Path) -> Result<Manifest, TierError> {
        let name = format!("_tidewire/{}.json", self.stem);
        let heads = format!("{}.heads", self.stem);
        let place = self.place.address().to_owned();
        let (volume, seq, objects) = (self.volume, self.seq, self.objects);
        let manifest = Manifest { format: 1, place, volume, seq, name, heads, objects };
        self.notes.add(self.place, [&*manifest.name])?;
        self.place.put(&manifest.name, manifest.bytes().into())?;
        Heads::write(dir, &manifest.heads, &self.heads)?;
        manifest.write(dir)?;
        Heads::remove(dir, self.volume, Some(&manifest.heads));
        Ok(manifest)
    }
}

/// The folder of a table or topic, by what people call it.
pub fn folder(title: &str) -> String {
    format!("table={}", PartitionBy::Point.name(title))
}

/// The day of a time, as folders have it: `2026-12-24`.
pub fn date(time: i64) -> String {
    let time = Timestamp::from_nanosecond(time.into()).unwrap_or_default();
    time.strftime("%Y-%m-%d").to_string()
}
