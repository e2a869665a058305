//! The state behind the engine's lock. Each part is defined in the folder of its owner.
//!
//! A *seq* is the number that the journal gives each write. A *seal* writes buffered samples to
//! files, and a *flush* does that for rows.
//!
//! All parts share one lock, because an invariant or a wait spans each of them:
//!
//! - A write gets its seq, its journal record, its place in a buffer and its feed event in one
//!   step. So all of them are in seq order, and a seal or flush that takes "everything up to this
//!   seq" misses nothing.
//! - A new series or seq reservation enters `topics` in that step too, and the commit thread takes
//!   both queues at once. So the catalog reaches the disk before any record that depends on it.
//! - A journal segment is removed by the smallest seq in `samples` and `tables` together.
//! - A volume begins at the current seq, closes the open blocks, and requests a seal and a flush.
//! - Backpressure waits on one condition variable for the journal backlog, the sample buffers and
//!   the memtables.
//!
//! Lock order: `Shared::deletion_lock`, `Shared::rewrite_lock`, `Shared::index`, then this one.

use tidewire_memory::Charge;

use super::feed::Subscribers;
use crate::journal::queue::CommitQueue;
use crate::rows::{FlushControl, TableState};
use crate::samples::{DeferredFiles, SampleBuffers, Topics};

#[derive(Debug)]
pub struct EngineState {
    /// The records that wait for the next group commit.
    pub journal: CommitQueue,
    pub topics: Topics,
    /// The samples that are not in a file yet.
    pub samples: SampleBuffers,
    /// The sample files with blocks that still have to be compressed.
    pub deferred: DeferredFiles,
    /// What the journal's backlog and the sample buffers hold of the process's memory budget.
    pub charge: Charge,
    /// The memtables, row files and metadata of tables.
    pub tables: TableState,
    pub flush: FlushControl,
    pub subscribers: Subscribers,
    /// The store takes no more writes, and its threads finish their work.
    pub closing: bool,
}

impl EngineState {
    /// Assigns `count` seqs and returns the first.
    pub fn take_seqs(&mut self, count: u64) -> u64 {
        let first = self.journal.assign_seqs(count);
        self.topics.reserve_seqs(self.journal.last_seq());
        first
    }

    /// Books the memory in use. Call it after the journal's backlog or the sample buffers have
    /// changed.
    pub fn update_charge(&mut self) {
        self.charge.set(self.journal.backlog() + self.samples.bytes());
    }

    /// Sets all buffered samples aside for the next seal. Later samples go into later files.
    pub fn cut_samples(&mut self) {
        self.samples.cut(self.journal.last_seq());
    }

    /// The smallest seq that is not in a file.
    pub fn first_unsealed(&self) -> u64 {
        let first = self.samples.first_seq().into_iter().chain(self.tables.first_unsealed());
        first.min().unwrap_or(self.journal.last_seq() + 1)
    }

    pub fn is_all_in_files(&self) -> bool {
        self.first_unsealed() > self.journal.last_seq()
    }

    /// Whether the commit thread has journal or catalog records to write.
    pub fn has_uncommitted(&self) -> bool {
        !self.journal.is_empty() || self.topics.has_pending()
    }

    /// Whether the seal thread and the flush thread have exited.
    pub fn has_stopped_writing_files(&self) -> bool {
        self.samples.worker.has_exited() && self.flush.worker.has_exited()
    }
}
