//! Saves the last samples of latched topics from retention.
//!
//! A *latched* topic, such as a map or `/tf_static`, may be published only once. Its last samples
//! hold however old they are, until later ones replace them.

use crate::catalog::Named;
use crate::engine::Shared;
use crate::index::FileKind;
use crate::reader::latched::Latest;
use crate::samples::block::encode::encode;
use crate::samples::{BlockEntry, OpenBlock, SampleFile, Sealed, unpack};

impl Shared {
    /// New blocks, each with its series, for the latched samples that would go with the expiring
    /// blocks of a file.
    pub fn latched_blocks(
        &self,
        file: &SampleFile,
        expires: &dyn Fn(&BlockEntry) -> bool,
    ) -> Vec<(u32, Sealed)> {
        let mut kept = Vec::new();
        for series in &file.directory.series {
            if let Some(block) = self.latched_block(file, series, expires) {
                kept.push((series.id, block));
            }
        }
        kept
    }

    fn latched_block(
        &self,
        file: &SampleFile,
        series: &Named,
        expires: &dyn Fn(&BlockEntry) -> bool,
    ) -> Option<Sealed> {
        let meta = self.state.lock().topics.meta(series.topic)?;
        let blocks = &file.directory.blocks;
        let last = file
            .directory
            .of(series.id)
            .max_by_key(|&position| blocks[position].header.max_time)?;
        let block = &blocks[last];
        if !expires(block)
            || !meta.is_latched()
            || self.has_later_samples(series.id, block.header.max_time)
        {
            return None;
        }

        let plan = self.plan_of(series.id);
        // A damaged block expires as any other.
        let samples = file.rows(last, plan.as_deref()).ok()?;
        let mut latest = Latest::new(&meta);
        unpack(&samples, series.id, &block.header, |head, payload| {
            latest.push(head.writer, head.state, || (*head, payload.to_vec()));
        });
        if latest.all.is_empty() {
            return None;
        }

        let mut kept = OpenBlock::new(series.id, (0, 0));
        for (_writer, (head, payload)) in &latest.all {
            kept.push(head, payload);
        }
        Some(encode(&kept, plan.as_deref()))
    }

    /// Whether any readable file has samples of a series after a time.
    fn has_later_samples(&self, series: u32, time: i64) -> bool {
        let listed = self.listed_files();
        let later =
            listed.into_iter().filter(|entry| entry.kind == FileKind::Samples && entry.max > time);
        let mut files = later.filter_map(|entry| SampleFile::open(&self.dir, entry, false).ok());
        files.any(|file| file.totals.iter().any(|total| total.series == series && total.max > time))
    }
}
