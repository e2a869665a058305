//! Removes samples of a topic from wherever they are: offloaded volumes, sample files, and the LMDB
//! environments of format 1.
//!
//! A file that loses samples is replaced. Only the blocks that may lose some of theirs are decoded,
//! and the others are copied or dropped as a whole.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::engine::Shared;
use crate::index::{Entry, FileKind, Removal, SampleTest};
use crate::samples::block::by_instance::is_by_instance;
use crate::samples::block::decode;
use crate::samples::block::encode::encode;
use crate::samples::{SampleFile, Sealed, encode_searchable, select};
use crate::v1::{BlockKey, V1EnvContent, content, path};

/// The series of a topic, each with its description and collection point.
type TopicSeries = HashMap<u32, (Arc<TopicMeta>, Arc<str>)>;

/// The samples to delete.
struct SampleSelection<'a> {
    series: TopicSeries,
    times: &'a RangeInclusive<i64>,
    /// Without a test, all samples of these series and times are selected.
    test: Option<&'a SampleTest<'a>>,
}

impl SampleSelection<'_> {
    fn overlaps(&self, first: i64, last: i64) -> bool {
        first <= *self.times.end() && last >= *self.times.start()
    }
}

impl Shared {
    /// Removes the samples of a topic in a range of source time: all, or those that pass a test.
    /// Returns how many there were.
    pub fn remove_samples(
        &self,
        topic: &str,
        times: &RangeInclusive<i64>,
        test: Option<&SampleTest<'_>>,
    ) -> Result<u64, StoreError> {
        let _rewrite = self.rewrite_lock.foreground();
        let state = self.state.lock();
        let mut series = TopicSeries::new();
        // A topic is registered once for each type that it has had.
        for registered in state.topics.all().iter().filter(|known| known.meta.name == topic) {
            for (point, id) in &registered.series {
                series.insert(*id, (registered.meta.clone(), point.clone()));
            }
        }
        let last_seq = state.journal.last_seq();
        drop(state);
        let selection = SampleSelection { series, times, test };

        let (first, last) = times.clone().into_inner();
        let removal = match test {
            Some(which) => Removal::SomeSamples { topic, first, last, which },
            None => Removal::Samples { topic, first, last },
        };
        let mut removed = self.remove_offloaded(&removal)?;

        // Buffered samples can be removed only once they are in files.
        self.seal_all()?;
        for entry in self.listed_files() {
            if entry.kind == FileKind::Samples && selection.overlaps(entry.min, entry.max) {
                removed += self.remove_from_sample_file(entry, &selection)?;
            }
        }

        for v1_env in path::list(&self.dir, self.period_ns, true)? {
            let start = v1_env.period.saturating_mul(self.period_ns);
            if selection.overlaps(start, start.saturating_add(self.period_ns - 1)) {
                let dir = v1_env.dir(&self.dir, self.period_ns);
                removed += self.remove_from_v1_env(&dir, &selection, last_seq)?;
            }
        }
        Ok(removed)
    }

    fn remove_from_sample_file(
        &self,
        entry: Entry,
        selection: &SampleSelection<'_>,
    ) -> Result<u64, StoreError> {
        let file = SampleFile::open(&self.dir, entry, true)?;
        let mut kept = Vec::new();
        let mut removed = 0;
        for (position, block) in file.directory.blocks.iter().enumerate() {
            removed += u64::from(block.header.count);
            if let Some(rest) =
                self.without_selected(block.series, file.copy(position)?, selection)?
            {
                removed -= u64::from(rest.header.count);
                kept.push((block.series, rest));
            }
        }

        if removed > 0 {
            self.replace_blocks(entry, &kept)?;
        }
        Ok(removed)
    }

    /// Rewrites the v1 environment in `dir`. All samples up to the journal seq `sealed_seq` are in
    /// files or v1 environments.
    fn remove_from_v1_env(
        &self,
        dir: &Path,
        selection: &SampleSelection<'_>,
        sealed_seq: u64,
    ) -> Result<u64, StoreError> {
        let V1EnvContent { blocks, names } = content(dir)?;
        let mut kept = V1EnvContent { names, ..V1EnvContent::default() };
        let mut removed = 0;
        for (key, (header, data)) in blocks {
            if !selection.series.contains_key(&key.series) {
                kept.blocks.insert(key, (header, data));
                continue;
            }
            removed += u64::from(header.count);
            let rest =
                self.without_selected(key.series, Sealed::of_v1_env(header, data), selection)?;
            if let Some(Sealed { header, data, .. }) = rest {
                removed -= u64::from(header.count);
                let key = BlockKey { start: header.min_time, seq: header.first_seq, ..key };
                kept.blocks.insert(key, (header, data));
            }
        }

        if removed > 0 {
            // IMPORTANT: the index goes first, or recovery would replay the samples that the v1
            // environment's watermark no longer covers.
            self.publish_listing(|listing| {
                listing.last_sample_seq = listing.last_sample_seq.max(sealed_seq)
            })?;
            kept.put(&self.dir, dir)?;
        }
        Ok(removed)
    }

    /// What remains of a block, if anything does.
    fn without_selected(
        &self,
        series: u32,
        block: Sealed,
        selection: &SampleSelection<'_>,
    ) -> Result<Option<Sealed>, StoreError> {
        let Some((meta, point)) = selection.series.get(&series) else { return Ok(Some(block)) };
        let SampleSelection { times, test, .. } = selection;
        let Sealed { header, data, .. } = &block;
        if !selection.overlaps(header.min_time, header.max_time) {
            return Ok(Some(block));
        }
        if test.is_none() && times.contains(&header.min_time) && times.contains(&header.max_time) {
            return Ok(None);
        }

        let plan = self.plan_of(series);
        let rows = decode::rows(header, data, plan.as_deref());
        let rows = rows.map_err(|what| StoreError::damaged(&self.dir, 0, what))?;
        let rest = select(&rows, series, header, |head, payload| {
            let is_selected = times.contains(&head.source_time)
                && test.is_none_or(|test| test(meta, point, payload));
            !is_selected
        });
        if rest.len() == 0 {
            return Ok(None);
        }

        // A block is ordered by instance only if it was before: an LMDB environment of format 1
        // cannot hold such a block.
        Ok(Some(if is_by_instance(data) {
            encode_searchable(&rest, plan.as_deref(), self.options.block_bytes)
        } else {
            encode(&rest, plan.as_deref())
        }))
    }
}
