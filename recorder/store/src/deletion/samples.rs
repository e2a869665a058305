//! Removes samples of a topic from files.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::engine::Shared;
use crate::index::{Kind, Removal, SampleTest};
use crate::samples::block::by_instance::is_by_instance;
use crate::samples::block::decode;
use crate::samples::block::encode::encode;
use crate::samples::{SampleFile, Sealed, encode_searchable, select};
use crate::v1::{BlockKey, Content, content, path};

/// The series of a topic, each with its description and collection point.
type TopicSeries = HashMap<u32, (Arc<TopicMeta>, Arc<str>)>;

/// Selects the samples to delete.
struct Selection<'a> {
    own: TopicSeries,
    times: &'a RangeInclusive<i64>,
    which: Option<&'a SampleTest<'a>>,
}

impl Shared {
    /// Removes the samples of a topic in a range of source time: all, or those that pass a test. Returns how many there were.
    pub fn remove_samples(
        &self,
        topic: &str,
        times: &RangeInclusive<i64>,
        which: Option<&SampleTest<'_>>,
    ) -> Result<u64, StoreError> {
        let _rewrite = self.rewrite_lock.foreground();
        let (own, through) = {
            let state = self.state.lock();
            let topics = state.topics.all().iter().filter(|own| own.meta.name == topic);
            let series = topics.flat_map(|own| {
                own.series
                    .iter()
                    .map(|(point, series)| (*series, (own.meta.clone(), point.clone())))
            });
            (series.collect(), state.journal.last_seq())
        };
        let selection = Selection { own, times, which };
        let (first, last) = (*times.start(), *times.end());
        let mut gone = self.remove_offloaded(&match which {
            Some(which) => Removal::SomeSamples { topic, first, last, which },
            None => Removal::Samples { topic, first, last },
        })?;
        self.seal_all()?;
        let listed = self.listed_files();
        for entry in listed {
            if entry.kind != Kind::Samples || entry.min > *times.end() || entry.max < *times.start()
            {
                continue;
            }
            let file = SampleFile::open(&self.dir, entry, true)?;
            let (mut kept, mut less) = (Vec::new(), 0);
            for (at, block) in file.directory.blocks.iter().enumerate() {
                if selection.own.contains_key(&block.series) {
                    let rest = self.rest(block.series, &selection, &file.copy(at)?)?;
                    less += u64::from(block.header.count);
                    less -= rest.as_ref().map_or(0, |rest| u64::from(rest.header.count));
                    kept.extend(rest.map(|rest| (block.series, rest)));
                } else {
                    kept.push((block.series, file.copy(at)?));
                }
            }
            if less == 0 {
                continue;
            }
            self.replace_blocks(entry, &kept)?;
            gone += less;
        }
        Ok(gone + self.delete_in_shards(&selection, through)?)
    }

    /// Removes samples from the shards of format 1.
    fn delete_in_shards(&self, selection: &Selection<'_>, through: u64) -> Result<u64, StoreError> {
        let (mut gone, times) = (0, selection.times);
        for key in path::list(&self.dir, self.period_ns, true)? {
            let start = key.period.saturating_mul(self.period_ns);
            if start > *times.end() || start.saturating_add(self.period_ns - 1) < *times.start() {
                continue;
            }
            let dir = key.dir(&self.dir, self.period_ns);
            let Content { blocks, names } = content(&dir)?;
            let (mut left, mut less) = (Content { names, ..Content::default() }, 0);
            for (key, (header, data)) in blocks {
                if !selection.own.contains_key(&key.series) {
                    left.blocks.insert(key, (header, data));
                    continue;
                }
                less += u64::from(header.count);
                let block = Sealed::of_shard(header, data);
                let rest = self.rest(key.series, selection, &block)?;
                if let Some(Sealed { header, data, .. }) = rest {
                    less -= u64::from(header.count);
                    let key = BlockKey { start: header.min_time, seq: header.first_seq, ..key };
                    left.blocks.insert(key, (header, data));
                }
            }
            if less == 0 {
                continue;
            }
            // IMPORTANT: first, or recovery would replay the samples that the shard's watermark no longer covers.
            self.publish(|listing| listing.sealed = listing.sealed.max(through), |_| {})?;
            left.put(&self.dir, &dir)?;
            gone += less;
        }
        Ok(gone)
    }

    fn rest(
        &self,
        series: u32,
        Selection { own, times, which }: &Selection<'_>,
        block: &Sealed,
    ) -> Result<Option<Sealed>, StoreError> {
        let Sealed { header, data, .. } = block;
        if header.min_time > *times.end() || header.max_time < *times.start() {
            return Ok(Some(block.clone()));
        }
        if which.is_none() && times.contains(&header.min_time) && times.contains(&header.max_time) {
            return Ok(None);
        }
        let plan = self.plan_of(series);
        let rows = decode::rows(header, data, plan.as_deref());
        let rows = rows.map_err(|what| StoreError::damaged(&self.dir, 0, what))?;
        let (meta, point) = &own[&series];
        let rest = select(&rows, series, header, |head, payload| {
            !times.contains(&head.source_time) || which.is_some_and(|it| !it(meta, point, payload))
        });
        if rest.len() == 0 {
            return Ok(None);
        }
        // The block may be of a shard of format 1, which cannot hold one by instance.
        Ok(Some(if is_by_instance(data) {
            encode_searchable(&rest, plan.as_deref(), self.options.block_bytes)
        } else {
            encode(&rest, plan.as_deref())
        }))
    }
}
