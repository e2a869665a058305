//! Summarises the topics of a snapshot without reading a block.
//!
//! The directory of each sample file and the watermarks of each LMDB environment of format 1 have
//! totals per series. Only the samples in the journal's tail, which no file has yet, are counted
//! one by one.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_idl::InstanceState;

use super::snapshot::Snapshot;
use crate::base::StoreError;
use crate::catalog::TopicMeta;

/// What a recording has of one topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicSummary {
    /// The name, type and QoS. If the type changed while recording, this is the last one.
    pub meta: Arc<TopicMeta>,
    /// The number of samples, including disposes and unregisters.
    pub samples: u64,
    /// The number of data samples, which are the rows of the topic's table.
    pub alive: u64,
    /// Payload bytes as received.
    pub bytes: u64,
    /// Smallest source time, ns since the Unix epoch; `None` without samples.
    pub first: Option<i64>,
    pub last: Option<i64>,
    /// The collection points, sorted. They include those that an unreadable v1 environment may
    /// have.
    pub points: Vec<String>,
}

impl TopicSummary {
    fn empty(meta: Arc<TopicMeta>) -> Self {
        Self { meta, samples: 0, alive: 0, bytes: 0, first: None, last: None, points: Vec::new() }
    }

    fn include_time(&mut self, time: i64) {
        self.first = Some(self.first.map_or(time, |first| first.min(time)));
        self.last = Some(self.last.map_or(time, |last| last.max(time)));
    }
}

/// One summary for each topic name, in the order of registration.
pub fn summaries(snapshot: &Snapshot) -> Vec<TopicSummary> {
    let mut builder = SummaryBuilder::new(snapshot);
    builder.add_v1_envs();
    builder.add_files();
    builder.add_tail();
    builder.finish()
}

struct SummaryBuilder<'a> {
    snapshot: &'a Snapshot,
    summaries: Vec<TopicSummary>,
    /// The collection points of each summary.
    points: Vec<BTreeSet<&'a str>>,
    /// The position of the summary for each topic id. A name has an id for each type that it had.
    positions: Vec<usize>,
}

impl<'a> SummaryBuilder<'a> {
    fn new(snapshot: &'a Snapshot) -> Self {
        let mut summaries: Vec<TopicSummary> = Vec::new();
        let mut positions = Vec::with_capacity(snapshot.topics.len());
        for topic in &snapshot.topics {
            match summaries.iter().position(|summary| summary.meta.name == topic.meta.name) {
                Some(position) => {
                    positions.push(position);
                    summaries[position].meta = topic.meta.clone();
                }
                None => {
                    positions.push(summaries.len());
                    summaries.push(TopicSummary::empty(topic.meta.clone()));
                }
            }
        }

        let points = vec![BTreeSet::new(); summaries.len()];
        Self { snapshot, summaries, points, positions }
    }

    /// Lists the collection point of a series, and returns the summary of its topic. There is none
    /// for a series that the catalog has lost.
    fn add_series(&mut self, series: u32) -> Option<&mut TopicSummary> {
        let series = self.snapshot.series.get(series as usize)?;
        let position = *self.positions.get(series.topic.0 as usize)?;
        self.points[position].insert(&series.point);
        Some(&mut self.summaries[position])
    }

    fn add_v1_envs(&mut self) {
        for (key, v1_env) in &self.snapshot.v1_envs {
            if v1_env.damage.is_some() {
                // The contents are unknown. List all points that the v1 environment may have, so
                // that a scan by point reports the damage.
                for series in 0..self.snapshot.series.len() as u32 {
                    if self.snapshot.is_v1_env_of(key, series) {
                        self.add_series(series);
                    }
                }
            }

            for (&series, mark) in &v1_env.marks {
                let Some(summary) = self.add_series(series) else { continue };
                summary.samples += mark.samples;
                summary.alive += mark.alive;
                summary.bytes += mark.payload_bytes;
                summary.include_time(mark.min_time);
                summary.include_time(mark.max_time);
            }
        }
    }

    fn add_files(&mut self) {
        let local = self.snapshot.files.iter().flat_map(|file| &file.totals);
        let remote = self.snapshot.remote_files.iter().flat_map(|file| &file.totals);
        for total in local.chain(remote) {
            let Some(summary) = self.add_series(total.series) else { continue };
            summary.samples += total.samples;
            summary.alive += total.alive;
            summary.bytes += total.bytes;
            summary.include_time(total.min);
            summary.include_time(total.max);
        }
    }

    fn add_tail(&mut self) {
        for (key, samples) in &self.snapshot.tail {
            let Some(summary) = self.add_series(key.series) else { continue };
            for tail in samples.iter() {
                summary.samples += 1;
                summary.alive += u64::from(tail.sample.info.state == InstanceState::Alive);
                summary.bytes += tail.sample.payload.len() as u64;
                summary.include_time(tail.sample.info.source_time);
            }
        }
    }

    fn finish(mut self) -> Vec<TopicSummary> {
        for (summary, points) in self.summaries.iter_mut().zip(self.points) {
            summary.points = points.into_iter().map(str::to_owned).collect();
        }
        self.summaries
    }
}

/// Fails, with the list of all topics, unless the snapshot has one of this name.
pub fn require(snapshot: &Snapshot, topic: &str) -> Result<(), StoreError> {
    if snapshot.topics.iter().any(|known| known.meta.name == topic) {
        return Ok(());
    }

    let names: BTreeSet<&str> =
        snapshot.topics.iter().map(|known| known.meta.name.as_str()).collect();
    let known = names.into_iter().collect::<Vec<_>>().join(", ");
    let known = if known.is_empty() { "no topics".to_owned() } else { known };
    Err(StoreError::UnknownTopic { topic: topic.to_owned(), known })
}
