//! Reads a volume (a partition of old data) whose files are local, so that it can be exported to a
//! tier.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use tidewire_idl::Sample;
use tidewire_table::{Layer, Table};

use super::status::files_of_volume;
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::engine::Shared;
use crate::index::{Entry, FileKind, Volume};
use crate::rows::RowFile;
use crate::samples::block::decode;
use crate::samples::{Plan, SampleFile};

/// An open local volume. It stays readable whatever happens to its files.
#[derive(Debug)]
pub struct Present {
    pub volume: Volume,
    /// The volume's tables, each with the files that have rows of it, the oldest first.
    pub tables: Vec<(Arc<Table>, Vec<Layer>)>,
    /// The volume's topics. One whose type has changed comes more than once.
    pub topics: Vec<Topic>,
    /// The files when it was opened. An export is outdated if the volume has others by then.
    pub(super) entries: Vec<Entry>,
    samples: Vec<Arc<SampleFile>>,
}

/// A topic with samples in a volume.
#[derive(Debug)]
pub struct Topic {
    pub meta: Arc<TopicMeta>,
    /// The ids of its series with their collection points, ordered by point.
    series: Vec<(u32, Arc<str>)>,
    plan: Option<Arc<Plan>>,
}

impl Shared {
    /// Opens all files of a volume. Returns `None` if it does not exist or is not ready.
    pub fn open_volume(&self, id: u64) -> Result<Option<Present>, StoreError> {
        let Some(ready) = self.ready_volume(id) else { return Ok(None) };

        // IMPORTANT: while the index is locked, no listed file is removed.
        let index = self.index.lock();
        let state = self.state.lock();
        let volumes = state.tables.volumes.clone();
        let parts = state.tables.parts.clone();
        drop(state);
        let entries = files_of_volume(&index.listing, &volumes, id);

        let mut tables = BTreeMap::new();
        let mut samples = Vec::new();
        for entry in &entries {
            if entry.kind == FileKind::Samples {
                samples.push(SampleFile::open(&self.dir, *entry, true)?);
                continue;
            }
            let file = parts.files.iter().find(|file| file.entry == *entry).cloned();
            let file = file.unwrap_or_else(|| RowFile::new(&self.dir, *entry));
            for stored in self.open_row_file(&file)?.tables() {
                let table = stored.table();
                let (_, layers) =
                    tables.entry(table.name.clone()).or_insert((table.clone(), Vec::new()));
                layers.push(Layer::Part(stored.clone()));
            }
        }
        drop(index);

        let topics = self.topics_in_files(&samples);
        let tables = tables.into_values().collect();
        Ok(Some(Present { volume: ready.volume, tables, topics, entries, samples }))
    }

    fn topics_in_files(&self, files: &[Arc<SampleFile>]) -> Vec<Topic> {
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
            topic
                .series
                .sort_by(|(a_id, a_point), (b_id, b_point)| (a_point, a_id).cmp(&(b_point, b_id)));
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
            let first = header.min_time.div_euclid(every);
            let last = header.max_time.div_euclid(every);
            windows.extend([first, last]);
            // Only the windows in between need a look at the samples.
            if last - first > 1 {
                let times = file.read(block, |block, data| decode::times(&block.header, data))?;
                windows.extend(times.iter().map(|time| time.div_euclid(every)));
            }
        }
        Ok(windows)
    }

    /// Calls `visit` with batches of a topic's samples in a range of source times, until it breaks.
    /// They come point by point, roughly in time order.
    pub fn samples(
        &self,
        topic: &Topic,
        times: &RangeInclusive<i64>,
        visit: &mut dyn FnMut(Vec<Sample>) -> ControlFlow<()>,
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
                let mut samples = file.rows(block, topic.plan.as_deref())?.into_samples(point);
                samples.retain(|sample| times.contains(&sample.info.source_time));
                if !samples.is_empty() && visit(samples).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// The blocks of a series, each as its file and its position there.
    fn blocks(&self, series: u32) -> impl Iterator<Item = (&Arc<SampleFile>, usize)> {
        self.samples
            .iter()
            .flat_map(move |file| file.directory.of(series).map(move |block| (file, block)))
    }
}
