//! How the recorder's thread moves samples from the readers towards the store.
//!
//! A sample takes the first of these ways that applies:
//!
//! 1. In snapshot mode it goes to the snapshot buffer. A ring holds back what exceeds its budget.
//! 2. In a cluster it goes to the cluster feed, which replicates it.
//! 3. If its topic has an ID in the store, it is appended at once.
//! 4. Otherwise it is line protocol. It waits in the row buffer, and becomes a row of a table.

use tidewire_bus::{Sample, now_ns};
use tidewire_store::{StoreError, TopicId};

use super::RecorderWorker;
use super::persist::{persist, persist_samples};
use crate::cluster_feed::ClusterFeed;
use crate::error::CaptureError;
use crate::rows::{self, RowError, RowSample};
use crate::snapshots::buffer::BufferedSample;
use crate::topic::{Appended, AppendedPrefix, NO_CUTOFF, TopicRecorder};

/// A batch of rows that was handed to the store.
struct WrittenRows<'a> {
    samples: &'a [RowSample],
    /// The ascending positions in `samples` of those that gave no row, each with the reason.
    errors: Vec<(usize, RowError)>,
    /// What has become of all the others.
    outcome: Appended,
}

impl RecorderWorker {
    /// Polls every topic once. Returns how many samples the readers have delivered.
    pub(super) fn drain(&mut self) -> Result<usize, CaptureError> {
        let cutoff_ns = self.shared.stop_request().map_or(NO_CUTOFF, |stop| stop.cutoff_ns);
        let mut taken = 0;
        for index in 0..self.topics.len() {
            if self.cluster_feed.as_ref().is_some_and(ClusterFeed::is_behind) {
                break;
            }
            taken += self.drain_topic(index, cutoff_ns)?;
        }

        if self.row_buffer.is_due() {
            self.write_rows()?;
        }
        Ok(taken)
    }

    #[inline]
    fn drain_topic(&mut self, index: usize, cutoff_ns: i64) -> Result<usize, CaptureError> {
        let topic = &mut self.topics[index];
        let is_durable = topic.is_durable;

        // Only the store takes several samples at once. The buffers take one in each call.
        let mut append = |store_id: Option<TopicId>, samples: &[Sample]| {
            let first = &samples[0];
            let mut samples = samples;
            if let Some(ring) = &mut self.ring {
                if !ring.admits(index, store_id, first, is_durable) {
                    return Ok(AppendedPrefix { count: 1, outcome: Appended::Later });
                }
                samples = &samples[..1];
            }
            let outcome = if let Some(snapshot_buffer) = &mut self.snapshot_buffer {
                snapshot_buffer.add(BufferedSample {
                    topic: index,
                    store_id,
                    sample: first.clone(),
                    is_durable: is_durable && store_id.is_some(),
                });
                Appended::Later
            } else if let Some(cluster_feed) = &mut self.cluster_feed {
                cluster_feed.add(index, store_id, first)
            } else if let Some(store_id) = store_id {
                return persist_samples(&self.shared, &self.store, store_id, samples);
            } else {
                self.row_buffer.add(index, first);
                Appended::Later
            };
            Ok(AppendedPrefix { count: 1, outcome })
        };

        let taken = topic.drain(cutoff_ns, &mut self.ros, self.durability.as_ref(), &mut append)?;
        if taken > 0 && tidewire_log::sync::is_urgent_type(&topic.stats.type_name) {
            self.store.sync_soon();
        }
        topic.source_clocks.report_late_rows(&self.store, &topic.table);
        Ok(taken)
    }

    /// Proposes pending samples to the cluster. Returns whether the cluster has made progress.
    pub(super) fn replicate(&mut self) -> bool {
        let Some(cluster_feed) = &mut self.cluster_feed else { return false };
        if self.shared.stop_request().is_some() {
            cluster_feed.begin_shutdown();
        }

        let outcome = cluster_feed.poll(&mut self.topics, &self.participant);
        if let Some(result) = outcome.proposal_result {
            self.publish_proposal_result(result);
        }
        for row in outcome.invalid_rows {
            if let Some(problem) = row_problem(&self.topics[row.topic], &row.error) {
                self.report(problem);
            }
        }
        outcome.has_progressed
    }

    /// Shows in the counters whether the cluster refuses samples, and logs when that changes.
    fn publish_proposal_result(&self, result: Result<(), StoreError>) {
        let refusal = match result {
            Ok(()) => None,
            // The error's advice to send again does not apply to samples from the bus.
            Err(StoreError::Alone { what }) => Some(what),
            Err(error) => Some(error.to_string()),
        };

        let mut stats = self.shared.stats.lock();
        if refusal != stats.refusing {
            match &refusal {
                Some(reason) => tracing::error!("recording is blocked: {reason}"),
                None => tracing::info!("the cluster accepts samples again"),
            }
            stats.refusing = refusal;
        }
    }

    /// Empties the row buffer into the store.
    pub(super) fn write_rows(&mut self) -> Result<(), CaptureError> {
        let samples = self.row_buffer.take();
        let mut problems = Vec::new();
        let mut remaining = &samples[..];
        while !remaining.is_empty() {
            match self.write_row_batch(remaining) {
                Ok(written) => {
                    remaining = &remaining[written.samples.len()..];
                    self.count_rows(written, &mut problems);
                }
                Err(error) => {
                    for (topic, _) in remaining {
                        self.topics[*topic].abandoned += 1;
                    }
                    return Err(error);
                }
            }
        }

        for problem in problems {
            self.report(problem);
        }
        Ok(())
    }

    /// Writes as many of the samples as fit into one batch.
    fn write_row_batch<'a>(
        &self,
        samples: &'a [RowSample],
    ) -> Result<WrittenRows<'a>, CaptureError> {
        let mut taken = 0;
        let mut errors = Vec::new();
        // The store consumes a batch even if it refuses it, so each attempt builds a new one.
        let outcome = persist(&self.shared, &mut || {
            let mut batch = self.store.batch();
            errors.clear();
            taken = rows::fill_batch(
                &mut batch,
                &self.store,
                samples,
                |topic| &self.topics[topic].table,
                &mut |position, error| errors.push((position, error)),
            );
            self.store.write(batch)
        })?;
        Ok(WrittenRows { samples: &samples[..taken], errors, outcome })
    }

    /// Adds a batch to the counters of its topics, and its invalid samples to `problems`.
    fn count_rows(&mut self, written: WrittenRows<'_>, problems: &mut Vec<String>) {
        let mut errors = written.errors.into_iter().peekable();
        for (position, (topic, sample)) in written.samples.iter().enumerate() {
            let topic = &mut self.topics[*topic];
            match errors.next_if(|(invalid_position, _)| *invalid_position == position) {
                Some((_, error)) => {
                    problems.extend(row_problem(topic, &error));
                    topic.count(sample, Appended::Rejected);
                }
                None => topic.count(sample, written.outcome),
            }
        }

        let Appended::At(seq) = written.outcome else { return };
        for run in written.samples.chunk_by(|(topic, _), (next_topic, _)| topic == next_topic) {
            let (topic, last) = &run[run.len() - 1];
            // Time in the snapshot buffer does not count as lag.
            let received =
                if self.snapshot_buffer.is_some() { now_ns() } else { last.info.reception_time };
            self.topics[*topic].end_batch(seq, received);
        }
    }
}

/// The problem to report for a sample that gives no row. Once a topic has rejected a sample, only
/// what its writer can change is still reported.
fn row_problem(topic: &TopicRecorder, error: &RowError) -> Option<String> {
    if topic.stats.rejected > 0 && !matches!(error, RowError::Name(_) | RowError::TooManySeries) {
        return None;
    }
    Some(format!("topic \"{}\": a sample is not recorded: {error}", topic.stats.topic))
}
