//! The replicated log, through which a store in a cluster sends all its writes.
//!
//! An *entry* of the log is one write, and its *index* is its position. It is *committed* once a
//! quorum has it, and *applied* once a replica's store has it.

use std::fmt::Debug;
use std::sync::Arc;

use tidewire_idl::SampleInfo;
use tidewire_table::Batch;

use super::command::{Captured, Change, IdempotencyKey, WriteOutcome};
use super::restore;
use super::shards::Shards;
use crate::base::StoreError;
use crate::correction::Correction;
use crate::deletion::predicate::Deletion;
use crate::rows::to_bytes;

/// Commits writes on all replicas. A write that returns an error, as without a quorum, may be
/// applied all the same.
///
/// Only [`Self::commit_rows`] and [`Self::commit_change`] are required.
pub trait ReplicatedLog: Debug + Send + Sync {
    /// Returns once a batch of rows (`docs/development/file-formats.md` has its bytes) is committed
    /// and this store has applied it. A batch whose key is known is skipped.
    fn commit_rows(
        &self,
        batch: Vec<u8>,
        key: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError>;

    /// Encodes a batch and commits it as [`Self::commit_rows`] does. A sharded cluster splits it
    /// first.
    fn commit_batch(
        &self,
        batch: Batch,
        key: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError> {
        match to_bytes(batch)? {
            Some(encoded) => self.commit_rows(encoded, key),
            None => Ok(WriteOutcome::Written),
        }
    }

    /// Replicates a change of databases, tables or topics.
    fn commit_change(&self, change: Change) -> Result<(), StoreError>;

    /// Replicates a deletion. `resolved` is its effect on this recorder now, for replicas that do
    /// not support predicates.
    fn commit_deletion(&self, deletion: Deletion, resolved: Vec<Change>) -> Result<(), StoreError> {
        let _ = deletion;
        resolved.into_iter().try_for_each(|change| self.commit_change(change))
    }

    /// Checks a correction on all replicas, and then replicates it.
    #[doc(hidden)]
    fn commit_correction(&self, correction: &Correction) -> Result<(), StoreError> {
        let what = format!("the replicas do not accept corrections ({correction})");
        Err(StoreError::uncorrectable(what, "send the statement to a running recorder"))
    }

    /// Adds a checked part of another recording, in the groups that own it.
    #[doc(hidden)]
    fn commit_restore(&self, part: restore::Part) -> Result<(), StoreError> {
        let _ = part;
        Err(restore::invalid("the replicas do not accept a restore"))
    }

    /// Replicates rollup rows that were computed when [`Self::applied_index`] was
    /// `basis`, and returns the basis for further ones. Returns `None` and skips them if rows were
    /// deleted or other rollups written since.
    fn commit_rollups(&self, batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError> {
        self.commit_rows(batch, None).map(|_| Some(basis))
    }

    /// Returns once samples that this recorder has captured from the bus are committed, with the
    /// number of duplicates that other recorders had submitted before.
    fn commit_captured(&self, captured: Captured) -> Result<u64, StoreError> {
        let _ = captured;
        Err(StoreError::Alone { what: "the replicas do not accept samples".to_owned() })
    }

    /// The length of the prefix of one writer's samples that is committed already.
    fn committed_prefix(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        let _ = samples;
        0
    }

    /// How many recorders precede this one in submitting a topic's samples. It changes with the
    /// live members.
    fn rank(&self, topic: &str) -> usize {
        let _ = topic;
        0
    }

    /// The replica groups among which writes are routed, if the cluster supports sharding.
    #[doc(hidden)]
    fn shards(&self) -> Option<Arc<dyn Shards>> {
        None
    }

    /// Whether this recorder has left the cluster, so that no write will ever commit.
    fn is_stopped(&self) -> bool {
        false
    }

    /// Why writes fail now, if they do.
    fn error(&self) -> Option<String> {
        None
    }

    /// The index of the last log entry that this store has applied.
    fn applied_index(&self) -> u64 {
        0
    }

    /// The index of the last log entry that this recorder has acknowledged to a client.
    #[doc(hidden)]
    fn acknowledged_index(&self) -> u64 {
        0
    }

    /// Waits until an entry is applied. Returns `false` on timeout.
    fn wait_for(&self, index: u64) -> bool {
        let _ = index;
        true
    }

    /// Waits, with a timeout, until this store has applied what any peer has applied now.
    fn catch_up(&self) {}

    /// Waits until this store has all that its group has committed. Unlike [`Self::catch_up`], it
    /// fails if that is not certain.
    #[doc(hidden)]
    fn require_current(&self) -> Result<(), StoreError> {
        self.catch_up();
        Ok(())
    }

    /// How many entries this store has yet to apply. It may ask the peers.
    fn entries_behind(&self) -> u64 {
        0
    }
}
