//! Repairs the catalog from the sample files and shards, which also name their series.

use std::fs;
use std::io::ErrorKind;

use super::journal::FLIPPED;
use super::{Damage, Repair, log};
use crate::base::StoreError;
use crate::catalog::{self, Catalog, Named};
use crate::files::{OsFiles, replace};
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::PageFile;
use crate::index::{Kind, Listing};
use crate::journal::record::{Record, array_at};
use crate::journal::segment::{self, CATALOG_MAGIC, HEADER, Head};
use crate::maintenance::verify::journal::Segment;
use crate::samples::SampleFile;
use crate::v1::{SERIES, WATERMARK, Watermark, path, series_of};

impl Repair<'_> {
    pub fn catalog(&mut self, segments: &[Segment], listing: &Listing) -> Result<(), StoreError> {
        let path = catalog::path(self.dir);
        let (mut bytes, mut damage) = (Vec::new(), Vec::new());
        match fs::read(&path) {
            Ok(found) => bytes = found,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(StoreError::io(&path, "read")(error)),
        }
        let (flips, has_file) = (log::correct_bit_flips(&mut bytes), !bytes.is_empty());
        damage.extend(flips.iter().map(|at| Damage::new(&path, *at, FLIPPED)));
        if let Head::Bad(what) = segment::read_header(&bytes, CATALOG_MAGIC) {
            damage.push(Damage::new(&path, 0, what));
        }
        self.catalog = Catalog::of(&bytes);
        let gaps = self.catalog.damage.iter();
        damage.extend(gaps.map(|gap| Damage::new(&path, gap.offset, gap.what.clone())));
        if self.catalog.torn > 0 {
            let what = format!("the last {} bytes are not a complete record", self.catalog.torn);
            damage.push(Damage::new(&path, self.catalog.len, what));
        }
        let mut named = Vec::new();
        for entry in listing.parts.iter().filter(|entry| entry.kind == Kind::Samples) {
            if let Ok(file) = SampleFile::open(self.dir, *entry, false) {
                named.extend(file.directory.series.iter().cloned());
            }
        }
        let (own, highest) = self.named_in_shards()?;
        named.extend(own);
        if self.catalog.adopt(&named) {
            let what = if has_file { catalog::LACKS } else { "it is missing" };
            damage.push(Damage::new(&path, 0, what));
        }
        damage.extend(self.types(&path, listing)?);
        if damage.is_empty() {
            return Ok(());
        }
        // The series ids and seqs that were lost with it must not be reused.
        let mut last = named.iter().map(|own| own.id).max();
        let mut seq = self.catalog.reserved.max(listing.through).max(listing.sealed).max(highest);
        for segment in segments {
            segment::walk(&segment.bytes, HEADER, 0, None, |_, record| {
                seq = seq.max(record.seq().unwrap_or_default());
                if let Record::Sample { head, .. } = record {
                    last = last.max(Some(head.series));
                }
            });
        }
        self.catalog.reserve(last);
        self.catalog.reserved = seq;
        if self.quarantine(&path, damage)? {
            let image = self.catalog.image();
            replace(&OsFiles, &path, &image).map_err(StoreError::io(&path, "write"))?;
        }
        Ok(())
    }

    /// The series of the shards that a recording of format 1 has, and the highest seq in them.
    fn named_in_shards(&self) -> Result<(Vec<Named>, u64), StoreError> {
        let (mut named, mut highest) = (Vec::new(), 0);
        for key in path::list(self.dir, self.period_ns, true)? {
            let data = key.dir(self.dir, self.period_ns).join(DATA);
            let Ok(file) = PageFile::past_damage(&data) else { continue };
            let _ =
                file.salvage(&|key| key.first() == Some(&SERIES), &mut |key, value, _| match key
                    .first()
                {
                    Some(&SERIES) => named.extend(series_of(key).and_then(|id| name(id, value))),
                    Some(&WATERMARK) => {
                        highest = highest.max(Watermark::read(value).map_or(0, |mark| mark.seq));
                    }
                    _ => {}
                });
        }
        Ok((named, highest))
    }
}

/// Decodes the name record of a series.
fn name(id: u32, value: &[u8]) -> Option<Named> {
    let topic = u32::from_le_bytes(array_at(value.get(..4)?, 0));
    let (name, point) = std::str::from_utf8(&value[4..]).ok()?.split_once('\0')?;
    Some(Named { id, topic, name: name.to_owned(), point: point.to_owned() })
}
