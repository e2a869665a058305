//! Retention keeps the last samples of latched topics.

use crate::engine::Shared;
use crate::index::Kind;
use crate::reader::latched::Latest;
use crate::samples::block::encode::encode;
use crate::samples::{Block, OpenBlock, SampleFile, Sealed, unpack};

impl Shared {
    /// New blocks with the latched samples in those blocks of a file that expire. A series with later samples has none.
    pub fn latched(
        &self,
        file: &SampleFile,
        expires: &dyn Fn(&Block) -> bool,
    ) -> Vec<(u32, Sealed)> {
        let mut kept = Vec::new();
        for series in &file.directory.series {
            let meta = self.state.lock().topics.meta(series.topic);
            let last = file
                .directory
                .of(series.id)
                .max_by_key(|at| file.directory.blocks[*at].header.max_time);
            let Some((meta, at)) = meta.zip(last) else { continue };
            let block = &file.directory.blocks[at];
            if !expires(block)
                || !meta.is_latched()
                || self.has_later(series.id, block.header.max_time)
            {
                continue;
            }
            let (plan, mut latest) = (self.plan_of(series.id), Latest::new(&meta));
            // A damaged block expires as any other.
            let Ok(rows) = file.rows(at, plan.as_deref()) else { continue };
            unpack(&rows, series.id, &block.header, |head, payload| {
                latest.push(head.writer, head.state, || (*head, payload.to_vec()));
            });
            let mut rest = OpenBlock::new(series.id, (0, 0));
            latest.all.iter().for_each(|(_, (head, payload))| rest.push(head, payload));
            kept.extend((rest.len() > 0).then(|| (series.id, encode(&rest, plan.as_deref()))));
        }
        kept
    }

    fn has_later(&self, series: u32, time: i64) -> bool {
        let listed = self.listed_files();
        let later =
            listed.into_iter().filter(|entry| entry.kind == Kind::Samples && entry.max > time);
        let mut files = later.filter_map(|entry| SampleFile::open(&self.dir, entry, false).ok());
        files.any(|file| file.totals.iter().any(|total| total.series == series && total.max > time))
    }
}
