//! Repairs shards of format 1: a damaged one is rewritten with every readable block.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_table::part::flipped;

use super::journal::spread;
use super::{Damage, Repair};
use crate::base::StoreError;
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::{PageError, PageFile};
use crate::maintenance::verify::VerifyReport;
use crate::maintenance::verify::shard::{check_rows, verify as verify_shard};
use crate::samples::block::decode;
use crate::samples::{BlockHeader, Encoding};
use crate::v1::key::INDEX;
use crate::v1::{
    BLOCK, BlockKey, Content, SERIES, ShardKey, WATERMARK, Watermark, path, series_of,
};

impl Repair<'_> {
    pub fn shards(&mut self) -> Result<(), StoreError> {
        for key in path::list(self.dir, self.period_ns, true)? {
            let dir = key.dir(self.dir, self.period_ns);
            let mut report = VerifyReport::default();
            let catalog = Some(&self.catalog);
            let bytes = verify_shard(&dir, &key, catalog, &mut Default::default(), &mut report);
            self.advance(bytes);
            if !report.is_clean() {
                self.shard(&dir, &key, &report)?;
            }
        }
        Ok(())
    }

    fn shard(
        &mut self,
        dir: &Path,
        key: &ShardKey,
        report: &VerifyReport,
    ) -> Result<(), StoreError> {
        let path = dir.join(DATA);
        let (kept, mut damage) = match PageFile::past_damage(&path) {
            Ok(file) => self.read_shard(&path, &file)?,
            Err(PageError::Io(error)) => return Err(StoreError::io(&path, "read")(error)),
            Err(PageError::Bad(page)) => {
                let mut lost = Damage::new(&path, page.offset, page.what).uncounted();
                let start = key.period.saturating_mul(self.period_ns);
                spread(&mut lost, start);
                spread(&mut lost, start.saturating_add(self.period_ns - 1));
                (Content::default(), vec![lost])
            }
        };
        let lacks_type = |it: &crate::base::Problem| it.what.contains("its topic has no type");
        if damage.is_empty() && report.problems.iter().all(lacks_type) {
            return Ok(());
        }
        if damage.is_empty() {
            // Its parts do not agree with each other, and all can be read.
            let found = report.problems.iter();
            damage.extend(found.map(|it| Damage::new(&path, it.offset, it.what.clone())));
        }
        if !self.quarantine(&path, damage)? {
            return Ok(());
        }
        kept.put(self.dir, dir)
    }

    fn read_shard(
        &self,
        path: &Path,
        file: &PageFile,
    ) -> Result<(Content, Vec<Damage>), StoreError> {
        let (mut headers, mut data, mut marks) =
            (BTreeMap::new(), BTreeMap::new(), BTreeMap::<u32, Watermark>::new());
        let mut kept = Content::default();
        let pages = file.salvage(&|_| true, &mut |key, value, offset| match (
            key.first(),
            BlockKey::read(key),
        ) {
            (Some(&INDEX), Some(key)) => {
                headers.extend(BlockHeader::read(value).ok().map(|header| (key, header)));
            }
            (Some(&BLOCK), Some(key)) => drop(data.insert(key, (offset, value.to_vec()))),
            (Some(&SERIES), _) => {
                kept.names.extend(series_of(key).map(|series| (series, value.to_vec())));
            }
            (Some(&WATERMARK), _) => {
                marks.extend(series_of(key).zip(Watermark::read(value).ok()));
            }
            _ => {}
        });
        let pages = match pages {
            Ok(pages) => pages,
            Err(PageError::Io(error)) => return Err(StoreError::io(path, "read")(error)),
            Err(PageError::Bad(page)) => vec![page],
        };
        let mut damage: Vec<Damage> =
            pages.into_iter().map(|page| Damage::new(path, page.offset, page.what)).collect();
        // What a page had is known as far as the watermarks are.
        let is_known =
            !kept.names.is_empty() && kept.names.keys().all(|own| marks.contains_key(own));
        damage.iter_mut().for_each(|page| page.uncounted = !is_known);
        for (key, header) in headers {
            if let Some(mark) = marks.get_mut(&key.series) {
                mark.samples = mark.samples.saturating_sub(header.count.into());
            }
            let (offset, found) = data.remove(&key).unwrap_or_default();
            match self.block(&key, &header, found) {
                Ok(found) => drop(kept.blocks.insert(key, (header, found))),
                Err(what) => {
                    let mut lost = Damage::new(path, offset, what);
                    lost.names.extend(self.name_of(key.series));
                    lost.samples = header.count.into();
                    (lost.first, lost.last) = (Some(header.min_time), Some(header.max_time));
                    damage.push(lost);
                }
            }
        }
        for (series, mark) in marks.into_iter().filter(|(_, mark)| mark.samples > 0) {
            let mut lost = Damage::new(path, 0, "blocks are missing, or their headers are");
            lost.names.extend(self.name_of(series));
            lost.samples = mark.samples;
            (lost.first, lost.last) = (Some(mark.min_time), Some(mark.max_time));
            damage.push(lost);
        }
        Ok((kept, damage))
    }

    /// A block's bytes if they are readable, with a flipped bit corrected.
    fn block(
        &self,
        key: &BlockKey,
        header: &BlockHeader,
        mut data: Vec<u8>,
    ) -> Result<Vec<u8>, String> {
        if data.is_empty() {
            return Err("a block is missing".into());
        }
        if let Some((at, mask)) = flipped(&data, header.data_crc) {
            data[at] ^= mask;
        }
        let plan = self.plan_of(key.series);
        if plan.is_none() && header.encoding == Encoding::Columnar {
            // Keep it: it is readable once the type is known again.
            return match crc32fast::hash(&data) == header.data_crc {
                true => Ok(data),
                false => Err("the block's checksum is wrong".into()),
            };
        }
        let rows = decode::rows(header, &data, plan.as_ref())?;
        check_rows(header, &rows).map(|_| data)
    }
}
