//! Reads a local volume, to export it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use tidewire_idl::Sample;
use tidewire_table::{Layer, Table};

use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::engine::Shared;
use crate::index::{Entry, Kind, Volume};
use crate::rows::RowFile;
use crate::samples::block::decode;
use crate::samples::{Plan, SampleFile};

/// An open local volume. It stays readable whatever happens to its files.
#[derive(Debug)]
pub struct Present {
    pub volume: Volume,
    /// Its tables, each with the files that have rows of it, the oldest first.
    pub tables: Vec<(Arc<Table>, Vec<Layer>)>,
    /// Its topics. One whose type has changed comes more than once.
    pub topics: Vec<Topic>,
    pub(super) entries: Vec<Entry>,
    samples: Vec<Arc<SampleFile>>,
}

#[derive(Debug)]
pub struct Topic {
    pub meta: Arc<TopicMeta>,
    /// Series with their points, by points.
    series: Vec<(u32, Arc<str>)>,
    plan: Option<Arc<Plan>>,
}

impl Shared {
    pub fn open_volume(&self, id: u64) -> Result<Option<Present>, StoreError> {
        let all = self.volume_states();
        let Some(own) = all.iter().find(|own| own.volume.id == id && own.is_ready) else {
            return Ok(None);
        };
        // IMPORTANT: while the index is locked, no listed file is removed.
        let index = self.index.lock();
        let (volumes, parts) = {
            let state = self.state.lock();
            (state.tables.volumes.clone(), state.tables.parts.clone())
        };
        let is_own = |entry: &&Entry| volumes.of_file(entry).is_some_and(|it| it.id == id);
        let entries: Vec<Entry> = index.listing.parts.iter().filter(is_own).copied().collect();
        let (mut tables, mut samples) = (BTreeMap::new(), Vec::new());
        for entry in &entries {
            if entry.kind == Kind::Samples {
                samples.push(SampleFile::open(&self.dir, *entry, true)?);
                continue;
            }
            let file = parts.files.iter().find(|file| file.entry == *entry).cloned();
            let file = file.unwrap_or_else(|| RowFile::new(&self.dir, *entry));
            for own in file.open(&self.registry(), &self.cache)?.tables() {
                let table = own.table();
                let known = tables.entry(table.name.clone()).or_insert((table.clone(), Vec::new()));
                known.1.push(Layer::Part(own.clone()));
            }
        }
        drop(index);
        let topics = self.topics_with(&samples);
        let tables = tables.into_values().collect();
        Ok(Some(Present { volume: own.volume, tables, topics, entries, samples }))
    }

    fn topics_with(&self, files: &[Arc<SampleFile>]) -> Vec<Topic> {
        let mut topics: BTreeMap<u32, Topic> = BTreeMap::new();
        let state = self.state.lock();
        for named in files.iter().flat_map(|file| &file.directory.series) {
            let Some(series) = state.topics.catalog().series.get(named.id as usize) else {
                continue;
            };
            let Some(known) = state.topics.of_series(named.id) else { continue };
            let topic = topics.entry(series.topic.0).or_insert_with(|| Topic {
                meta: known.meta.clone(),
                series: Vec::new(),
                plan: known.plan.clone(),
            });
            topic.series.push((named.id, named.point.as_str().into()));
        }
        let mut topics: Vec<Topic> = topics.into_values().collect();
        for topic in &mut topics {
            topic.series.sort_by(|a, b| (&a.1, a.0).cmp(&(&b.1, b.0)));
            topic.series.dedup();
        }
        topics
    }
}

impl Present {
    /// The windows of `every` ns, counted from the Unix epoch, in which a topic has samples.
    pub fn windows(&self, topic: &Topic, every: i64) -> Result<BTreeSet<i64>, StoreError> {
        let mut windows = BTreeSet::new();
        for (file, block) in topic.series.iter().flat_map(|(series, _)| self.blocks(*series)) {
            let header = &file.directory.blocks[block].header;
            let ends = [header.min_time, header.max_time].map(|time| time.div_euclid(every));
            windows.extend(ends);
            if ends[1] - ends[0] > 1 {
                let times = file.read(block, |block, data| decode::times(&block.header, data))?;
                windows.extend(times.iter().map(|time| time.div_euclid(every)));
            }
        }
        Ok(windows)
    }

    /// Calls `take` with batches of a topic's samples in a range of source times, until it breaks. They come point by point,
    /// roughly in time order.
    pub fn samples(
        &self,
        topic: &Topic,
        times: &RangeInclusive<i64>,
        take: &mut dyn FnMut(Vec<Sample>) -> ControlFlow<()>,
    ) -> Result<(), StoreError> {
        for (series, point) in &topic.series {
            let mut blocks: Vec<_> = self.blocks(*series).collect();
            blocks.sort_by_key(|(file, block)| {
                let header = &file.directory.blocks[*block].header;
                (header.min_time, header.first_seq)
            });
            for (file, block) in blocks {
                let header = &file.directory.blocks[block].header;
                if header.max_time < *times.start() || header.min_time > *times.end() {
                    continue;
                }
                let mut some = file.rows(block, topic.plan.as_deref())?.into_samples(point);
                some.retain(|sample| times.contains(&sample.info.source_time));
                if !some.is_empty() && take(some).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn blocks(&self, series: u32) -> impl Iterator<Item = (&Arc<SampleFile>, usize)> {
        self.samples
            .iter()
            .flat_map(move |file| file.directory.of(series).map(move |block| (file, block)))
    }
}
