//! The step of a repair for the catalog, the log that names all topics and their series.
//!
//! What the catalog has lost is taken from the sample files and the LMDB environments of format 1,
//! which also name the series that they have.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use super::{Damage, Repair, log};
use crate::base::StoreError;
use crate::catalog::{self, Catalog, Named};
use crate::files::{OsFiles, replace};
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::PageFile;
use crate::index::{FileKind, Listing};
use crate::journal::record::{Record, array_at};
use crate::journal::segment::{self, CATALOG_MAGIC, HEADER, SegmentHeader};
use crate::maintenance::verify::journal::Segment;
use crate::samples::SampleFile;
use crate::v1::{SERIES, WATERMARK, Watermark, path, series_of};

impl Repair<'_> {
    /// Fills `self.catalog`, and rewrites the file if anything was wrong with it.
    pub fn repair_catalog(
        &mut self,
        segments: &[Segment],
        listing: &Listing,
    ) -> Result<(), StoreError> {
        let path = catalog::path(self.dir);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(StoreError::io(&path, "read")(error)),
        };
        let has_file = !bytes.is_empty();
        let mut damage = self.load_catalog(&path, bytes);

        let mut named = Vec::new();
        for entry in listing.parts.iter().filter(|entry| entry.kind == FileKind::Samples) {
            if let Ok(file) = SampleFile::open(self.dir, *entry, false) {
                named.extend(file.directory.series.iter().cloned());
            }
        }
        let last_v1_env_seq = self.add_series_of_v1_envs(&mut named)?;
        let lacked_series = self.catalog.adopt(&named);
        if lacked_series {
            let what = if has_file { catalog::LACKS } else { "it is missing" };
            damage.push(Damage::new(&path, 0, what));
        }
        damage.extend(self.recover_types(&path, listing)?);
        if damage.is_empty() {
            return Ok(());
        }

        let last_stored_seq =
            listing.last_row_seq.max(listing.last_sample_seq).max(last_v1_env_seq);
        self.reserve_used_numbers(&named, last_stored_seq, segments);
        if self.quarantine(&path, damage)? {
            let image = self.catalog.image();
            replace(&OsFiles, &path, &image).map_err(StoreError::io(&path, "write"))?;
        }
        Ok(())
    }

    /// Takes all readable records into `self.catalog`, and returns the damage.
    fn load_catalog(&mut self, path: &Path, mut bytes: Vec<u8>) -> Vec<Damage> {
        let mut damage = Vec::new();
        for offset in log::correct_bit_flips(&mut bytes) {
            damage.push(Damage::flipped_bit(path, offset));
        }
        if let SegmentHeader::Bad(what) = segment::read_header(&bytes, CATALOG_MAGIC) {
            damage.push(Damage::new(path, 0, what));
        }

        self.catalog = Catalog::of(&bytes);
        for gap in &self.catalog.damage {
            damage.push(Damage::new(path, gap.offset, gap.what.clone()));
        }
        if self.catalog.torn > 0 {
            let what = format!("the last {} bytes are not a complete record", self.catalog.torn);
            damage.push(Damage::new(path, self.catalog.len, what));
        }
        damage
    }

    /// Keeps the series ids and journal seqs in files and segments from being assigned again. The
    /// records that reserved them may be lost.
    fn reserve_used_numbers(
        &mut self,
        stored_series: &[Named],
        last_stored_seq: u64,
        segments: &[Segment],
    ) {
        let mut last_series = stored_series.iter().map(|series| series.id).max();
        let mut last_seq = self.catalog.reserved.max(last_stored_seq);
        for segment in segments {
            segment::walk(&segment.bytes, HEADER, 0, None, |_, record| {
                last_seq = last_seq.max(record.seq().unwrap_or_default());
                if let Record::Sample { head, .. } = record {
                    last_series = last_series.max(Some(head.series));
                }
            });
        }
        self.catalog.reserve(last_series);
        self.catalog.reserved = last_seq;
    }

    /// Adds the series in the LMDB environments of format 1 to `named`, and returns the highest seq
    /// there.
    fn add_series_of_v1_envs(&self, named: &mut Vec<Named>) -> Result<u64, StoreError> {
        let mut last_seq = 0;
        for v1_env in path::list(self.dir, self.period_ns, true)? {
            let data = v1_env.dir(self.dir, self.period_ns).join(DATA);
            let Ok(file) = PageFile::past_damage(&data) else { continue };
            let is_series = |key: &[u8]| key.first() == Some(&SERIES);
            // A later step reports the damage of v1 environments.
            let _ = file.salvage(&is_series, &mut |key, value, _| {
                if is_series(key) {
                    named.extend(decode_series(key, value));
                } else if key.first() == Some(&WATERMARK)
                    && let Ok(watermark) = Watermark::read(value)
                {
                    last_seq = last_seq.max(watermark.seq);
                }
            });
        }
        Ok(last_seq)
    }
}

/// Decodes a v1 environment's record of a series: topic id u32, topic name, NUL, collection point.
fn decode_series(key: &[u8], value: &[u8]) -> Option<Named> {
    let id = series_of(key)?;
    let topic = u32::from_le_bytes(array_at(value.get(..4)?, 0));
    let (name, point) = std::str::from_utf8(&value[4..]).ok()?.split_once('\0')?;
    Some(Named { id, topic, name: name.to_owned(), point: point.to_owned() })
}
