//! Assigns the journal's sequence numbers (*seqs*), and collects records for the next group commit.
//!
//! Writers push records under the engine's lock. The commit thread takes them as one
//! [`CommitBatch`], and writes it behind a *mark*, a record that says which seqs were on disk
//! before. Under heavy load a batch of samples may *bypass* the journal: the seal thread then
//! writes it straight to a sample file.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::record::{
    MARK_BODY, PREFIX, SampleHead, add_sample_checksums, mark, put_sample, sample_len,
};
use crate::base::{Refusal, WorkerStatus};

/// Space for the mark at the head of every group commit.
pub const MARK: usize = PREFIX + MARK_BODY;

/// The records of one group commit.
#[derive(Debug, Default)]
pub struct CommitBatch {
    /// Space for a mark, then journal records. Empty if there is nothing to commit.
    pub bytes: Vec<u8>,
    /// The records that `bytes` lacks, in order.
    shared: Vec<SharedRecord>,
    /// The size that those records will have in the journal.
    shared_bytes: usize,
    pub first_seq: u64,
    pub last_seq: u64,
    /// When the first record was queued.
    pub since: Option<Instant>,
}

/// A large sample, whose payload its block holds too. It is copied and checksummed only if the
/// batch goes to the journal.
#[derive(Debug)]
struct SharedRecord {
    /// Where the record belongs in [`CommitBatch::bytes`].
    offset: usize,
    head: SampleHead,
    payload: Bytes,
}

impl CommitBatch {
    /// The size of the mark and all records.
    pub fn size(&self) -> usize {
        self.bytes.len() + self.shared_bytes
    }

    /// Adds the checksums of samples, and the mark with `durable`, the last seq on disk. A batch
    /// that bypasses the journal needs neither.
    pub fn complete(&mut self, durable: u64) {
        if !self.bytes.is_empty() {
            self.bytes[..MARK].copy_from_slice(&mark(durable));
            add_sample_checksums(&mut self.bytes);
        }
    }

    /// The mark and all records of a completed batch, as the journal stores them.
    pub fn records(&self) -> Cow<'_, [u8]> {
        if self.shared.is_empty() {
            return Cow::Borrowed(&self.bytes);
        }

        let mut records = Vec::with_capacity(self.size());
        let mut copied = 0;
        for SharedRecord { offset, head, payload } in &self.shared {
            records.extend_from_slice(&self.bytes[copied..*offset]);
            put_sample(&mut records, head, payload);
            copied = *offset;
        }
        records.extend_from_slice(&self.bytes[copied..]);
        Cow::Owned(records)
    }
}

/// After this many consecutive small commits, the buffers shrink.
const SHRINK_AFTER_COMMITS: u32 = 100;

/// The buffer of the last batch, for the next one. A backlog grows it, and it shrinks once that has
/// passed.
#[derive(Debug, Default)]
pub struct SpareBuffer {
    bytes: Vec<u8>,
    /// How many commits in a row have been small.
    small_commits: u32,
}

impl SpareBuffer {
    /// Keeps the buffer of a finished commit. The commit was small if it had at most `usual_bytes`.
    pub fn put(&mut self, mut bytes: Vec<u8>, usual_bytes: usize) {
        self.small_commits =
            if bytes.len() > usual_bytes { 0 } else { self.small_commits.saturating_add(1) };
        bytes.clear();
        if self.small_commits >= SHRINK_AFTER_COMMITS {
            bytes.shrink_to(usual_bytes);
        }
        self.bytes = bytes;
    }

    /// Shrinks the buffers with the next small commits. An idle store has too few of them to wait
    /// for.
    pub fn shrink_soon(&mut self) {
        self.small_commits = SHRINK_AFTER_COMMITS;
    }

    pub fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }
}

/// The journal's part of the engine state.
#[derive(Debug, Default)]
pub struct CommitQueue {
    /// The status of the commit thread. The requests to it are topic registrations.
    pub worker: WorkerStatus,
    /// How long a commit that no thread waits for may stay unsynced.
    pub sync_interval: Duration,
    last_seq: u64,
    /// The last seq of the last group commit, whether or not that is synced.
    written_seq: u64,
    batch: CommitBatch,
    /// Bytes that are not written yet, including the batch that is being written.
    backlog: usize,
    /// Bytes queued since the store was opened.
    total_bytes: u64,
    /// A thread waits for the next commit: do not wait for the interval.
    is_urgent: bool,
    /// The next commit is synced, whatever the sync interval is.
    wants_sync: bool,
    /// The last batch went to sample files instead of the journal.
    is_bypassed: bool,
    /// The seal thread may list samples up to this seq although the journal lacks them.
    left_to_files: u64,
    /// This is set while free space is below `StoreOptions::min_free_bytes`.
    low_space: Option<Refusal>,
    /// When the free space was last checked, and `total_bytes` then.
    pub space_checked: Option<(Instant, u64)>,
}

impl CommitQueue {
    /// An empty queue that assigns seqs from `last_seq + 1` on.
    pub fn after(last_seq: u64) -> Self {
        Self { last_seq, written_seq: last_seq, ..Self::default() }
    }

    /// The last seq that was assigned.
    pub fn last_seq(&self) -> u64 {
        self.last_seq
    }

    /// The last seq that readers of the journal can see.
    pub fn written_seq(&self) -> u64 {
        self.written_seq
    }

    /// Assigns `count` seqs and returns the first. The caller reserves them in the catalog.
    pub fn assign_seqs(&mut self, count: u64) -> u64 {
        let first = self.last_seq + 1;
        self.last_seq += count;
        first
    }

    /// Lets `put` append a record to the next group commit, which is due early once it has
    /// `full_bytes`. Returns whether to wake the commit thread.
    pub fn push(&mut self, seq: u64, full_bytes: usize, put: impl FnOnce(&mut Vec<u8>)) -> bool {
        self.push_with(seq, full_bytes, |batch| put(&mut batch.bytes))
    }

    /// Queues a sample like [`Self::push`], but without copying its payload.
    pub fn push_shared(&mut self, head: &SampleHead, full_bytes: usize, payload: Bytes) -> bool {
        self.push_with(head.seq, full_bytes, |batch| {
            batch.shared_bytes += sample_len(payload.len());
            batch.shared.push(SharedRecord { offset: batch.bytes.len(), head: *head, payload });
        })
    }

    fn push_with(
        &mut self,
        seq: u64,
        full_bytes: usize,
        put: impl FnOnce(&mut CommitBatch),
    ) -> bool {
        let batch = &mut self.batch;
        let is_first = batch.bytes.is_empty();
        if is_first {
            batch.bytes.resize(MARK, 0);
            batch.first_seq = seq;
            batch.since = Some(Instant::now());
        }
        batch.last_seq = seq;

        let size_before = batch.size();
        put(batch);
        let size = batch.size();
        self.backlog += size - size_before;
        self.total_bytes += (size - size_before) as u64;

        // The first record starts the commit interval, through which the commit thread sleeps. A
        // full batch wakes it once.
        let has_become_full = size >= full_bytes && size_before < full_bytes;
        is_first || has_become_full
    }

    /// The records of the next group commit.
    pub fn batch(&self) -> &CommitBatch {
        &self.batch
    }

    pub fn is_empty(&self) -> bool {
        self.batch.bytes.is_empty()
    }

    pub fn total_bytes(&self) -> u64 {
        self.total_bytes
    }

    /// Whether a record of `bytes` has to wait. An empty backlog accepts any record, however large.
    pub fn is_backlogged(&self, bytes: usize, max_bytes: usize) -> bool {
        self.backlog > 0 && self.backlog + bytes > max_bytes
    }

    /// Asks for the next commit to start without waiting for the interval, and to be synced.
    pub fn hurry(&mut self) {
        self.is_urgent = true;
    }

    pub fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    /// Asks for the next commit to be synced, but lets it wait for more records as usual.
    pub fn request_sync(&mut self) {
        self.wants_sync = true;
    }

    pub fn wants_sync(&self) -> bool {
        self.wants_sync || self.is_urgent
    }

    /// Hands the batch to the commit thread. The next one reuses the empty `buffer`.
    pub fn take(&mut self, buffer: Vec<u8>) -> CommitBatch {
        self.is_urgent = false;
        self.wants_sync = false;
        std::mem::replace(&mut self.batch, CommitBatch { bytes: buffer, ..CommitBatch::default() })
    }

    /// Removes a batch that is written from the backlog. `last_seq` was the last one assigned when
    /// it was taken.
    pub fn committed(&mut self, batch: &CommitBatch, last_seq: u64) {
        self.written_seq = last_seq;
        // The backlog has never counted the mark.
        self.backlog -= batch.size().saturating_sub(MARK);
        if self.is_bypassed {
            // Threads that waited for this batch must not cut the next one short. A thread that
            // still waits asks again.
            self.is_urgent = false;
        }
    }

    pub fn backlog(&self) -> usize {
        self.backlog
    }

    pub fn is_bypassed(&self) -> bool {
        self.is_bypassed
    }

    pub fn set_bypassed(&mut self, is_bypassed: bool) {
        self.is_bypassed = is_bypassed;
    }

    pub fn left_to_files(&self) -> u64 {
        self.left_to_files
    }

    /// Lets the seal thread list files with samples up to `seq`, which bypass the journal.
    pub fn leave_to_files(&mut self, seq: u64) {
        self.left_to_files = seq;
    }

    /// Records whether free space is low, and returns the previous value.
    pub fn set_low_space(&mut self, refusal: Option<Refusal>) -> Option<Refusal> {
        std::mem::replace(&mut self.low_space, refusal)
    }

    /// Why new records are refused, if they are. Low space does not stop a writer that may use the
    /// reserve of `StoreOptions::min_free_bytes`.
    pub fn refusal(&self, may_use_reserve: bool) -> Option<&Refusal> {
        let low_space = if may_use_reserve { None } else { self.low_space.as_ref() };
        self.worker.refusal().or(low_space)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_buffers_shrink_once_a_backlog_has_passed() {
        let (mut queue, mut spare) = (CommitQueue::default(), SpareBuffer::default());
        let mut commit = |bytes: usize| {
            queue.push(1, usize::MAX, |batch| batch.resize(bytes, 0));
            let batch = queue.take(spare.take());
            spare.put(batch.bytes, 1000);
            [queue.batch.bytes.capacity(), spare.bytes.capacity()]
        };
        for _ in 0..2 {
            commit(9000);
            for _ in 0..SHRINK_AFTER_COMMITS - 2 {
                commit(100);
            }
        }
        assert_eq!(commit(100).map(|capacity| capacity >= 9000), [true; 2], "kept between bursts");
        commit(100);
        assert_eq!(commit(100), [1000; 2]);
    }
}
