//! The Raft state machine: applies committed entries to the store.
//!
//! The Raft log makes entries durable, so applying does not wait for the store's journal.
//! [`Checkpointer`] periodically does, and saves the applied index. After a crash everything from
//! there on is applied again, which is idempotent (`docs/decisions/0013-raft-replication.md`). Only
//! what precedes a volume or a correction is not: see [`contained`].
//!
//! This file is the side that openraft calls. [`commands`] has what each command does.

mod commands;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::Duration;

use openraft::storage::RaftStateMachine;
use openraft::{
    BasicNode, EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, SnapshotMeta,
    StorageIOError, StoredMembership,
};
use parking_lot::{Mutex, RwLock};
use tidewire_store::{Store, StoreError};
use tokio::sync::watch;
use tokio::task::block_in_place;

use super::applied::AppliedState;
use super::idempotency::IdempotencyKeys;
use super::log::RaftLog;
use super::replay::ReplayFilter;
use super::share::OwnShare;
use super::unapplied::Unapplied;
use super::writers::SeenWriters;
use super::{Entry, LogId, StorageError, Types, contained, files};
use crate::ClusterError;
use crate::checksums::ChecksumReplica;
use crate::command::{Applied, DecodeError};
use crate::correction::CorrectionState;
use crate::file_shipping::SeqIndex;
use crate::leader_state::LeaderState;
use crate::snapshot::SetAside;
use crate::volumes::SharedPlacement;
use crate::volumes::history::RewriteHistory;

/// Pause between attempts while the store refuses writes.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Why an entry cannot be applied. Raft stops then.
#[derive(Debug, thiserror::Error)]
enum ApplyError {
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The parts of the state machine that the recorder's other tasks use too.
pub struct StateMachineHandles {
    pub applied_index: watch::Receiver<u64>,
    pub writers: Arc<RwLock<SeenWriters>>,
    pub volumes: Arc<SharedPlacement>,
    pub corrections: Arc<Mutex<CorrectionState>>,
    pub leader_state: Arc<Mutex<LeaderState>>,
    pub seq_index: Arc<Mutex<SeqIndex>>,
    pub share: Arc<OwnShare>,
    pub unapplied: Arc<Unapplied>,
    pub checksums: Arc<ChecksumReplica>,
    /// Once this is set, the rest of a batch of entries is left to the next start.
    pub is_stopped: Arc<AtomicBool>,
}

pub struct StateMachine {
    store: Arc<Store>,
    state: AppliedState,
    keys: IdempotencyKeys,
    /// Other tasks read this, so it is kept outside `state`, and copied into that for each
    /// snapshot.
    writers: Arc<RwLock<SeenWriters>>,
    /// These three are kept outside `state` in the same way.
    volumes: Arc<SharedPlacement>,
    corrections: Arc<Mutex<CorrectionState>>,
    leader_state: Arc<Mutex<LeaderState>>,
    seq_index: Arc<Mutex<SeqIndex>>,
    share: Arc<OwnShare>,
    unapplied: Arc<Unapplied>,
    checksums: Arc<ChecksumReplica>,
    is_stopped: Arc<AtomicBool>,
    /// This is set while the recording may already have the samples of the next entry.
    replay: Option<ReplayFilter>,
    checkpointer: Checkpointer,
    /// It announces the index of each applied entry.
    applied: watch::Sender<u64>,
}

/// Builds a snapshot: syncs the store and writes `applied.json`.
#[derive(Clone)]
pub struct Checkpointer {
    store: Arc<Store>,
    file: PathBuf,
    /// The state that the next snapshot saves.
    state: AppliedState,
    last_saved: Arc<Mutex<Option<AppliedState>>>,
}

impl StateMachine {
    /// Resumes from the last snapshot in a cluster folder. `last_index` is the last entry that the
    /// log has had.
    pub fn open(
        store: Arc<Store>,
        dir: &Path,
        log: &RaftLog,
        last_index: u64,
    ) -> Result<Self, ClusterError> {
        let file = dir.join(AppliedState::FILE);
        let saved: Option<AppliedState> = files::read(&file)?;
        let mut state = saved.clone().unwrap_or_default();
        let writers = Arc::new(RwLock::new(std::mem::take(&mut state.writers)));
        let corrections = Arc::new(Mutex::new(std::mem::take(&mut state.corrections)));
        let leader_state = Arc::new(Mutex::new(std::mem::take(&mut state.leader_state)));

        // The recording may be ahead of the snapshot.
        state.ahead = state.ahead.max(last_index);
        contained::note_contained(store.dir(), log, &mut state)?;
        let replay = ReplayFilter::open(&store, state.applied_index(), state.ahead)?;
        let volumes = Arc::new(share_placement(&mut state, dir)?);

        let applied = watch::Sender::new(state.applied_index());
        let checkpointer = Checkpointer {
            store: store.clone(),
            file,
            state: state.clone(),
            last_saved: Arc::new(Mutex::new(saved)),
        };
        let keys = IdempotencyKeys::read(&store)?;
        let share = OwnShare::open(store.dir(), state.share.as_ref())?.into();
        Ok(Self {
            keys,
            store,
            state,
            writers,
            volumes,
            corrections,
            leader_state,
            seq_index: Arc::default(),
            share,
            unapplied: Arc::default(),
            checksums: Arc::default(),
            is_stopped: Arc::default(),
            replay,
            checkpointer,
            applied,
        })
    }

    pub fn handles(&self) -> StateMachineHandles {
        StateMachineHandles {
            applied_index: self.applied.subscribe(),
            writers: self.writers.clone(),
            volumes: self.volumes.clone(),
            corrections: self.corrections.clone(),
            leader_state: self.leader_state.clone(),
            seq_index: self.seq_index.clone(),
            share: self.share.clone(),
            unapplied: self.unapplied.clone(),
            is_stopped: self.is_stopped.clone(),
            checksums: self.checksums.clone(),
        }
    }

    /// Applies one entry, and returns the outcome of each of its commands.
    fn apply_entry(&mut self, entry: Entry) -> Result<Vec<Applied>, ApplyError> {
        let id = entry.log_id;
        let outcomes = match entry.payload {
            EntryPayload::Blank => Vec::new(),
            EntryPayload::Membership(members) => {
                self.corrections
                    .lock()
                    .able_members
                    .retain(|node| members.get_node(node).is_some());
                self.state.members = StoredMembership::new(Some(id), members);
                Vec::new()
            }
            EntryPayload::Normal(batch) => self.apply_commands(batch.commands()?, id.index)?,
        };

        self.seq_index.lock().note(id.index, self.store.last_seq());
        self.state.applied = Some(id);
        if self.replay.as_ref().is_some_and(|replay| replay.is_over(id.index)) {
            self.replay = None;
        }
        Ok(outcomes)
    }
}

/// Takes what concerns volumes out of a saved state.
fn share_placement(state: &mut AppliedState, dir: &Path) -> Result<SharedPlacement, ClusterError> {
    // Each rewrite has raised that index, also in the releases that kept no history.
    let empty_history = || RewriteHistory::beginning_after(state.rollups_changed);
    let history = state.rewrites.take().unwrap_or_else(empty_history);
    Ok(SharedPlacement {
        placement: RwLock::new(std::mem::take(&mut state.placement)),
        // IMPORTANT: contained entries are skipped, so a volume that is fetched must have had them.
        last_rewrite: state.contained_index().into(),
        last_correction: state.contained_index().into(),
        history: Mutex::new(history),
        set_aside: Mutex::new(SetAside::list(dir)?),
        ..SharedPlacement::default()
    })
}

/// Retries `work` while the store cannot take it for now, since a committed entry cannot be
/// refused.
fn retry_until_accepted<T>(
    mut work: impl FnMut() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let mut warned = false;
    loop {
        match work() {
            Err(
                error @ (StoreError::Busy { .. }
                | StoreError::DiskFull { .. }
                | StoreError::Refusing { .. }
                | StoreError::Unlent { .. }),
            ) => {
                if !warned {
                    warned = true;
                    tracing::warn!(%error, "this recorder lags: it cannot apply committed entries");
                }
                sleep(RETRY_INTERVAL);
            }
            other => return other,
        }
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = Checkpointer;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId>, StoredMembership<u64, BasicNode>), StorageError> {
        Ok((self.state.applied, self.state.members.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Vec<Applied>>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut outcomes = Vec::new();
        let failure = block_in_place(|| {
            for entry in entries {
                let id = entry.log_id;
                if self.is_stopped.load(Ordering::Relaxed) {
                    return Some((id, "the recorder has stopped".to_owned()));
                }
                match self.apply_entry(entry) {
                    Ok(applied) => outcomes.push(applied),
                    Err(error) => {
                        tracing::error!("this recorder can no longer apply the Raft log: {error}");
                        return Some((id, error.to_string()));
                    }
                }
                self.applied.send_replace(id.index);
            }
            None
        });
        match failure {
            Some((id, what)) => Err(StorageIOError::apply(id, &std::io::Error::other(what)).into()),
            None => Ok(outcomes),
        }
    }

    async fn get_snapshot_builder(&mut self) -> Checkpointer {
        let mut state = self.state.clone();
        state.writers = self.writers.read().clone();
        state.placement = self.volumes.placement.read().clone();
        state.rewrites = Some(self.volumes.history.lock().clone());
        state.corrections = self.corrections.lock().clone();
        state.leader_state = self.leader_state.lock().clone();
        Checkpointer { state, ..self.checkpointer.clone() }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<AppliedState>, StorageError> {
        Err(snapshot_refusal())
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta<u64, BasicNode>,
        _: Box<AppliedState>,
    ) -> Result<(), StorageError> {
        Err(snapshot_refusal())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError> {
        Ok(self.checkpointer.last_saved.lock().clone().map(snapshot))
    }
}

/// openraft never receives a snapshot itself: `crate::snapshot` installs them before it starts.
fn snapshot_refusal() -> StorageError {
    StorageIOError::write_snapshot(None, &std::io::Error::other("not while the recorder runs"))
        .into()
}

fn snapshot(saved: AppliedState) -> Snapshot<Types> {
    Snapshot { meta: saved.meta(), snapshot: Box::new(saved) }
}

impl RaftSnapshotBuilder<Types> for Checkpointer {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError> {
        let saved = block_in_place(|| {
            // IMPORTANT: the store is synced first, since the log up to here may be purged
            // afterwards.
            retry_until_accepted(|| self.store.sync()).map_err(std::io::Error::other)?;
            files::retry_while_full(|| files::write(&self.file, &self.state))
        });
        saved.map_err(|error| StorageIOError::write_snapshot(None, &error))?;
        *self.last_saved.lock() = Some(self.state.clone());
        Ok(snapshot(self.state.clone()))
    }
}
