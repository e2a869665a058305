//! The step of a repair for the LMDB environments of format 1. A damaged one is rewritten with
//! every readable block.
//!
//! Such a v1 environment is an LMDB file with the samples of one period. A block's header and its
//! data are separate entries. Each series also has a name, and a *watermark* with the totals of its
//! blocks.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_table::part::flipped;

use super::{Damage, Repair};
use crate::base::{Problem, StoreError};
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::{PageError, PageFile};
use crate::maintenance::verify::VerifyReport;
use crate::maintenance::verify::block::{BlockFault, check_block_data};
use crate::maintenance::verify::v1_env::verify_v1_env;
use crate::samples::block::decode::MISSING_TYPE;
use crate::samples::{BlockHeader, Encoding};
use crate::v1::key::INDEX;
use crate::v1::{
    BLOCK, BlockKey, SERIES, V1EnvContent, V1EnvKey, WATERMARK, Watermark, path, series_of,
};

/// The readable entries of a v1 environment.
#[derive(Default)]
struct V1EnvEntries {
    headers: BTreeMap<BlockKey, BlockHeader>,
    /// The data of each block, after its offset in the file.
    data: BTreeMap<BlockKey, (u64, Vec<u8>)>,
    names: BTreeMap<u32, Vec<u8>>,
    watermarks: BTreeMap<u32, Watermark>,
}

impl V1EnvEntries {
    /// Takes an entry, unless it is malformed.
    fn add(&mut self, key: &[u8], value: &[u8], offset: u64) {
        match (key.first(), BlockKey::read(key)) {
            (Some(&INDEX), Some(block)) => {
                if let Ok(header) = BlockHeader::read(value) {
                    self.headers.insert(block, header);
                }
            }
            (Some(&BLOCK), Some(block)) => {
                self.data.insert(block, (offset, value.to_vec()));
            }
            (Some(&SERIES), _) => {
                if let Some(series) = series_of(key) {
                    self.names.insert(series, value.to_vec());
                }
            }
            (Some(&WATERMARK), _) => {
                if let (Some(series), Ok(watermark)) = (series_of(key), Watermark::read(value)) {
                    self.watermarks.insert(series, watermark);
                }
            }
            _ => {}
        }
    }

    fn has_all_watermarks(&self) -> bool {
        !self.names.is_empty()
            && self.names.keys().all(|series| self.watermarks.contains_key(series))
    }
}

impl Repair<'_> {
    pub fn repair_v1_envs(&mut self) -> Result<(), StoreError> {
        for key in path::list(self.dir, self.period_ns, true)? {
            let dir = key.dir(self.dir, self.period_ns);
            let mut report = VerifyReport::default();
            let catalog = Some(&self.catalog);
            let bytes = verify_v1_env(&dir, &key, catalog, &mut Default::default(), &mut report);
            self.advance(bytes);
            if !report.is_clean() {
                self.repair_v1_env(&dir, &key, &report)?;
            }
        }
        Ok(())
    }

    fn repair_v1_env(
        &mut self,
        dir: &Path,
        key: &V1EnvKey,
        report: &VerifyReport,
    ) -> Result<(), StoreError> {
        let path = dir.join(DATA);
        let (kept, mut damage) = match PageFile::past_damage(&path) {
            Ok(file) => self.read_v1_env(&path, &file)?,
            Err(PageError::Io(error)) => return Err(StoreError::io(&path, "read")(error)),
            Err(PageError::Bad(page)) => {
                let first = key.period.saturating_mul(self.period_ns);
                let last = first.saturating_add(self.period_ns - 1);
                let lost =
                    Damage::new(&path, page.offset, page.what).uncounted().between(first, last);
                (V1EnvContent::default(), vec![lost])
            }
        };

        if damage.is_empty() {
            // Rewriting the v1 environment would not bring a lost type back.
            let lacks_type = |problem: &Problem| problem.what.contains(MISSING_TYPE);
            if report.problems.iter().all(lacks_type) {
                return Ok(());
            }
            // All entries can be read, but they do not agree with each other.
            for problem in &report.problems {
                damage.push(Damage::new(&path, problem.offset, problem.what.clone()));
            }
        }
        if !self.quarantine(&path, damage)? {
            return Ok(());
        }
        kept.put(self.dir, dir)
    }

    /// Returns what can be kept of a v1 environment, and what is lost.
    fn read_v1_env(
        &self,
        path: &Path,
        file: &PageFile,
    ) -> Result<(V1EnvContent, Vec<Damage>), StoreError> {
        let mut entries = V1EnvEntries::default();
        let salvaged =
            file.salvage(&|_| true, &mut |key, value, offset| entries.add(key, value, offset));
        let bad_pages = match salvaged {
            Ok(pages) => pages,
            Err(PageError::Io(error)) => return Err(StoreError::io(path, "read")(error)),
            Err(PageError::Bad(page)) => vec![page],
        };

        // Only the watermarks tell how many samples the bad pages had.
        let uncounted = !entries.has_all_watermarks();
        let mut damage = Vec::new();
        for page in bad_pages {
            damage.push(Damage { uncounted, ..Damage::new(path, page.offset, page.what) });
        }

        let mut kept = V1EnvContent { names: entries.names, ..V1EnvContent::default() };
        for (key, header) in entries.headers {
            if let Some(watermark) = entries.watermarks.get_mut(&key.series) {
                watermark.samples = watermark.samples.saturating_sub(header.count.into());
            }
            let (offset, mut data) = entries.data.remove(&key).unwrap_or_default();
            if let Err(fault) = self.mend_block(key.series, &header, &mut data) {
                let lost = Damage::new(path, offset, fault.to_string());
                damage.push(lost.losing_block(self.topic_name(key.series), &header));
            } else {
                kept.blocks.insert(key, (header, data));
            }
        }

        // The samples that a watermark still counts are those that no header accounts for.
        for (series, watermark) in entries.watermarks {
            if watermark.samples > 0 {
                let mut lost = Damage::new(path, 0, "blocks are missing, or their headers are");
                lost.names.extend(self.topic_name(series));
                lost.samples = watermark.samples;
                damage.push(lost.between(watermark.min_time, watermark.max_time));
            }
        }
        Ok((kept, damage))
    }

    /// Corrects a flipped bit in a block's data, and checks that the block is readable.
    fn mend_block(
        &self,
        series: u32,
        header: &BlockHeader,
        data: &mut [u8],
    ) -> Result<(), BlockFault> {
        if data.is_empty() {
            return Err(BlockFault::Missing);
        }
        if let Some((offset, mask)) = flipped(data, header.data_crc) {
            data[offset] ^= mask;
        }

        let plan = self.plan_of(series);
        if plan.is_none() && header.encoding == Encoding::Columnar {
            // An intact block is kept: it is readable once its type is known again.
            let is_intact = crc32fast::hash(data) == header.data_crc;
            return if is_intact { Ok(()) } else { Err(BlockFault::WrongChecksum) };
        }
        check_block_data(header, data, plan.as_ref()).map(drop)
    }
}
