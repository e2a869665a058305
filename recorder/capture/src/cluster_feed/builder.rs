//! Encodes pending samples as one proposal to the cluster's replicated log.
//!
//! Most samples are proposed byte for byte. Samples of line protocol become rows of tables. The
//! store's write hook may reject a sample, and may report *findings*, which are rows as well.
//!
//! A batch of rows names the samples that it stands for as *spans*: runs of one writer's sequence
//! numbers. Those samples count as committed with the batch, even if they gave no row.

use tidewire_idl::{Guid, Sample};
use tidewire_store::replication::{Captured, Change, ReplicatedLog, Samples, Span};
use tidewire_store::{Batch, Store, StoreError, TopicId};

use super::proposer::Proposal;
use super::queue::WriterQueue;
use crate::rows::{self, RowError, RowSample};
use crate::topic::TopicRecorder;

/// A proposal takes no more samples once it has reached either size.
const MAX_PROPOSAL_BYTES: usize = 1 << 20;
const MAX_PROPOSAL_ROWS: usize = 8192;

/// A pending sample that cannot be converted to a row.
pub(crate) struct InvalidRow {
    /// The index of the sample's topic in the recorder's list.
    pub topic: usize,
    pub error: RowError,
    pub writer: Guid,
    pub queue_position: usize,
}

pub(super) struct ProposalBuilder<'a> {
    store: &'a Store,
    log: &'a dyn ReplicatedLog,
    /// The samples that are stored byte for byte, already encoded.
    verbatim: Samples,
    row_samples: Vec<RowSample>,
    /// Where each of `row_samples` is in the queue of its writer.
    row_positions: Vec<usize>,
    /// The write hook creates this batch when it first inspects a sample.
    hook_findings: Option<Batch>,
    hook_rejected: Vec<Span>,
    /// The payload bytes of the samples that were added and are not in `verbatim`.
    other_bytes: usize,
    topics: Vec<usize>,
}

impl<'a> ProposalBuilder<'a> {
    pub fn new(store: &'a Store, log: &'a dyn ReplicatedLog) -> Self {
        Self {
            store,
            log,
            verbatim: Samples::default(),
            row_samples: Vec::new(),
            row_positions: Vec::new(),
            hook_findings: None,
            hook_rejected: Vec::new(),
            other_bytes: 0,
            topics: Vec::new(),
        }
    }

    /// Adds those of the first `count` samples of a queue that are not proposed yet, as far as
    /// there is room, and marks them as proposed. Returns whether it has added any.
    pub fn add_queue(
        &mut self,
        queue: &mut WriterQueue,
        count: usize,
        skips_committed: bool,
    ) -> bool {
        let mut has_added = false;
        for (position, pending) in queue.pending.iter_mut().enumerate().take(count) {
            if self.is_full() {
                break;
            }
            if pending.is_proposed || pending.is_evicted {
                continue;
            }
            if skips_committed && pending.is_committed(self.log) {
                pending.is_proposed = true;
                continue;
            }

            if let Some(store_id) = queue.store_id {
                if self.add_verbatim(store_id, &pending.sample).is_err() {
                    // The sample stays unproposed, so the next proposal tries it again.
                    continue;
                }
            } else {
                self.add_row(queue.topic, position, &pending.sample);
            }
            pending.is_proposed = true;
            has_added = true;
        }

        if has_added {
            self.topics.push(queue.topic);
        }
        has_added
    }

    fn is_full(&self) -> bool {
        self.verbatim.len() + self.other_bytes >= MAX_PROPOSAL_BYTES
            || self.row_samples.len() >= MAX_PROPOSAL_ROWS
    }

    /// Adds a sample byte for byte, or only its identity if the write hook rejects it.
    fn add_verbatim(&mut self, store_id: TopicId, sample: &Sample) -> Result<(), StoreError> {
        let is_accepted = self.store.inspect(store_id, sample, &mut self.hook_findings)?;
        if is_accepted {
            return self.verbatim.add(self.store, store_id, sample);
        }

        self.other_bytes += sample.payload.len();
        self.hook_rejected.push(span_of(sample));
        Ok(())
    }

    fn add_row(&mut self, topic: usize, queue_position: usize, sample: &Sample) {
        self.other_bytes += sample.payload.len();
        self.row_samples.push((topic, sample.clone()));
        self.row_positions.push(queue_position);
    }

    /// Returns the proposal, and those of its samples that cannot be converted to rows.
    pub fn finish(
        mut self,
        registrations: Vec<Change>,
        topics: &[TopicRecorder],
    ) -> (Proposal, Vec<InvalidRow>) {
        let mut batches = Vec::new();
        if !self.verbatim.is_empty() {
            let verbatim = std::mem::take(&mut self.verbatim);
            batches.push(Captured::Samples(verbatim.into_bytes()));
        }
        if let Some(findings) = self.hook_findings.take()
            && (!findings.is_empty() || !self.hook_rejected.is_empty())
        {
            let rejected = std::mem::take(&mut self.hook_rejected);
            batches.push(self.encode_rows(findings, rejected));
        }
        let invalid_rows = self.convert_rows(topics, &mut batches);

        (Proposal { registrations, batches, topics: self.topics }, invalid_rows)
    }

    /// Appends the row samples to `batches`. Returns those that cannot be converted.
    fn convert_rows(
        &self,
        topics: &[TopicRecorder],
        batches: &mut Vec<Captured>,
    ) -> Vec<InvalidRow> {
        let mut invalid_rows = Vec::new();
        let mut start = 0;
        while start < self.row_samples.len() {
            let remaining = &self.row_samples[start..];
            let mut batch = self.store.routed_batch();
            let taken = rows::fill_batch(
                &mut batch,
                self.store,
                remaining,
                |topic| &topics[topic].table,
                &mut |offset, error| invalid_rows.push(self.invalid_row(start + offset, error)),
            );
            batches.push(self.encode_rows(batch, merged_spans(&remaining[..taken])));
            start += taken;
        }
        invalid_rows
    }

    fn invalid_row(&self, index: usize, error: RowError) -> InvalidRow {
        let (topic, sample) = &self.row_samples[index];
        let queue_position = self.row_positions[index];
        InvalidRow { topic: *topic, error, writer: sample.info.writer, queue_position }
    }

    /// Encodes rows together with the samples that they stand for.
    fn encode_rows(&self, batch: Batch, samples: Vec<Span>) -> Captured {
        let encoded = match self.store.pack(batch) {
            Ok(encoded) => encoded.unwrap_or_default(),
            Err(error) => {
                tracing::error!(%error, "samples are not recorded");
                Vec::new()
            }
        };
        Captured::Rows { batch: encoded, from: samples }
    }
}

fn span_of(sample: &Sample) -> Span {
    Span::of(&sample.info.writer, sample.info.sequence)
}

/// The identities of some samples, with one span for each run of consecutive sequence numbers.
fn merged_spans(samples: &[RowSample]) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for (_, sample) in samples {
        let next = span_of(sample);
        match spans.last_mut() {
            Some(run) if run.writer == next.writer && run.last + 1 == next.first => {
                run.last = next.last;
            }
            _ => spans.push(next),
        }
    }
    spans
}
