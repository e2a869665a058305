//! The Raft state machine: applies committed entries to the store.
//!
//! The Raft log makes entries durable, so applying does not wait for the store's journal. [`Checkpointer`] periodically does, and
//! saves the applied index. After a crash everything from there on is applied again, which is idempotent
//! (`docs/decisions/0013-raft-replication.md`). Only what precedes a volume or a correction is not: see [`contained`].

use std::borrow::Cow;
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use openraft::storage::RaftStateMachine;
use openraft::{
    BasicNode, EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, SnapshotMeta,
    StorageIOError, StoredMembership,
};
use parking_lot::{Mutex, RwLock};
use tidewire_store::activity::Work;
use tidewire_store::replication::shards::Share;
use tidewire_store::replication::{Change, IdempotencyKey, WriteOutcome};
use tidewire_store::{Store, StoreError};
use tokio::sync::watch;
use tokio::task::block_in_place;

use super::applied::AppliedState;
use super::idempotency::{IdempotencyKeys, Verdict};
use super::log::Log;
use super::replay::ReplayFilter;
use super::share::OwnShare;
use super::unapplied::Unapplied;
use super::writers::SeenWriters;
use super::{Entry, LogId, StorageError, Types, contained, files};
use crate::ClusterError;
use crate::checksums::Replica;
use crate::command::{Applied, Command, CommandHeader};
use crate::file_shipping::SeqIndex;
use crate::volumes::{Effect, SharedPlacement};

/// Pause between attempts while the store refuses writes.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// What the proposer reads of the state machine.
pub struct Shared {
    pub applied_index: watch::Receiver<u64>,
    pub writers: Arc<RwLock<SeenWriters>>,
    pub volumes: Arc<SharedPlacement>,
    pub seq_index: Arc<Mutex<SeqIndex>>,
    pub share: Arc<OwnShare>,
    pub unapplied: Arc<Unapplied>,
    pub checksums: Arc<Replica>,
    /// Once this is set, the rest of a batch of entries is left to the next start.
    pub is_stopped: Arc<AtomicBool>,
}

pub struct StateMachine {
    store: Arc<Store>,
    state: AppliedState,
    keys: IdempotencyKeys,
    /// Shared with the proposer. It is copied into `state` for each snapshot.
    writers: Arc<RwLock<SeenWriters>>,
    /// Shared in the same way.
    volumes: Arc<SharedPlacement>,
    seq_index: Arc<Mutex<SeqIndex>>,
    share: Arc<OwnShare>,
    unapplied: Arc<Unapplied>,
    checksums: Arc<Replica>,
    is_stopped: Arc<AtomicBool>,
    replay: Option<ReplayFilter>,
    checkpointer: Checkpointer,
    applied: watch::Sender<u64>,
}

/// Builds a snapshot: syncs the store and writes `applied.json`.
#[derive(Clone)]
pub struct Checkpointer {
    store: Arc<Store>,
    file: PathBuf,
    state: AppliedState,
    last: Arc<Mutex<Option<AppliedState>>>,
}

impl StateMachine {
    /// `last` is the last entry of the log.
    pub fn open(store: Arc<Store>, dir: &Path, log: &Log, last: u64) -> Result<Self, ClusterError> {
        let file = dir.join(AppliedState::FILE);
        let saved: Option<AppliedState> = files::read(&file)?;
        let mut state = saved.clone().unwrap_or_default();
        let writers = Arc::new(RwLock::new(std::mem::take(&mut state.writers)));
        let placement = RwLock::new(std::mem::take(&mut state.placement));
        let volumes = Arc::new(SharedPlacement { placement, ..SharedPlacement::default() });
        state.ahead = state.ahead.max(last);
        let newest = contained::newest_volume(store.dir(), log, state.applied_index())?;
        state.contained_volume = state.contained_volume.max(newest);
        let corrected = contained::newest_correction(store.dir(), log, state.applied_index())?;
        state.contained_correction = corrected.or(state.contained_correction);
        let replay = ReplayFilter::open(&store, state.applied_index(), state.ahead)?;
        let (last, applied) =
            (Arc::new(Mutex::new(saved)), watch::Sender::new(state.applied_index()));
        let checkpointer = Checkpointer { store: store.clone(), file, state: state.clone(), last };
        let (keys, seq_index) = (IdempotencyKeys::read(&store)?, Arc::default());
        let share = OwnShare::open(store.dir(), state.share.as_ref())?.into();
        Ok(Self {
            keys,
            store,
            state,
            writers,
            volumes,
            seq_index,
            share,
            unapplied: Arc::default(),
            checksums: Arc::default(),
            is_stopped: Arc::default(),
            replay,
            checkpointer,
            applied,
        })
    }

    pub fn shared(&self) -> Shared {
        Shared {
            applied_index: self.applied.subscribe(),
            writers: self.writers.clone(),
            volumes: self.volumes.clone(),
            seq_index: self.seq_index.clone(),
            share: self.share.clone(),
            unapplied: self.unapplied.clone(),
            is_stopped: self.is_stopped.clone(),
            checksums: self.checksums.clone(),
        }
    }

    fn apply_entry(&mut self, entry: Entry) -> Result<Vec<Applied>, String> {
        let (id, mut done) = (entry.log_id, Vec::new());
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(members) => {
                self.state.members = StoredMembership::new(Some(id), members);
            }
            EntryPayload::Normal(batch) => {
                // The same request may have come to two recorders at once.
                let mut seen = HashSet::new();
                for command in batch.commands()? {
                    let stale = self.state.is_stale(&command.head, id.index);
                    let taken = match command.head.samples {
                        _ if stale => Ok((WriteOutcome::Written, 0)),
                        true => self.apply_samples(command, id.index),
                        false => self.apply_command(command, id.index, &mut seen),
                    };
                    let (outcome, known) = taken.map_err(|error| error.to_string())?;
                    done.push(Applied { index: id.index, outcome, known, stale });
                }
            }
        }
        self.seq_index.lock().note(id.index, self.store.last_seq());
        self.state.applied = Some(id);
        if self.replay.as_ref().is_some_and(|replay| replay.is_over(id.index)) {
            self.replay = None;
        }
        Ok(done)
    }

    /// Whether the recording has the effects of the current command of an entry, since it has a later volume or correction.
    fn is_contained(&self, entry: u64) -> bool {
        if self.state.contained_correction.is_some_and(|position| entry <= position.entry) {
            return true;
        }
        self.state.contained_volume.is_some_and(|volume| {
            // The entry of the volume may have commands after the one that began it.
            let has_begun = || self.volumes.placement.read().volumes.contains_key(&volume);
            entry <= volume && !has_begun()
        })
    }

    /// Changes the recording, unless it contains that change already.
    fn change_store<T>(
        &self,
        entry: u64,
        change: impl Fn(&Store) -> Result<T, StoreError>,
    ) -> Result<(), StoreError> {
        if self.is_contained(entry) {
            return Ok(());
        }
        persist(|| change(&self.store)).map(drop)
    }

    /// As [`Self::change_store`], for a change that rewrites files, which may be damaged.
    fn rewrite_store(
        &self,
        entry: u64,
        change: impl Fn(&Store) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let began = Instant::now();
        let activity = self.store.activity();
        let changed = self.change_store(entry, |store| {
            let attempt = change(store);
            let waits = attempt.as_ref().err().filter(|it| matches!(it, StoreError::Unlent { .. }));
            let failure = waits.map(|error| format!("{error}; all later changes wait for that"));
            activity.note_outcome(Work::RaftApply, failure);
            attempt
        });
        activity.count(Work::RaftApply, began, 0);
        changed.or_else(|error| self.unapplied.note(&self.store, entry, error))
    }

    /// Applies the samples that no recorder has proposed before. Also returns the number of duplicates.
    fn apply_samples(
        &mut self,
        command: Command,
        entry: u64,
    ) -> Result<(WriteOutcome, u64), StoreError> {
        let Command { head, rows: packed } = command;
        if !self.state.is_new(&head, entry) {
            return Ok((WriteOutcome::Written, 0));
        }
        let samples = persist(|| self.store.unpack(packed.clone()))?;
        let mut known = 0;
        for some in samples.chunk_by(|(one, _), (other, _)| one == other) {
            let topic = some[0].0;
            if let Some(replay) = &mut self.replay {
                replay.expect(&self.store, topic, some.iter().map(|(_, sample)| sample))?;
            }
            let is_new: Vec<bool> = {
                let mut writers = self.writers.write();
                let take = |info| match head.captor {
                    _ if head.moved => true,
                    Some(captor) => writers.take_relayed(info, captor, entry),
                    None => writers.take(info, entry),
                };
                some.iter().map(|(_, sample)| &sample.info).map(take).collect()
            };
            for ((_, sample), is_new) in some.iter().zip(is_new) {
                let is_there = self.replay.as_ref().is_some_and(|it| it.has(topic, &sample.info));
                if is_new && !is_there {
                    self.change_store(entry, |store| match head.moved {
                        true => store.apply_moved_sample(topic, sample),
                        false => store.apply_sample(topic, sample),
                    })?;
                }
                known += u64::from(!is_new);
            }
        }
        self.note_samples(&head, entry);
        Ok((WriteOutcome::Written, known))
    }

    /// Notes the samples that a command stands for, and returns the number of duplicate spans.
    fn note_samples(&self, head: &CommandHeader, entry: u64) -> u64 {
        if head.from.is_empty() && head.ends.is_empty() {
            return 0;
        }
        let mut writers = self.writers.write();
        for end in &head.ends {
            writers.take(&end.info(), entry);
        }
        head.from.iter().map(|span| u64::from(!writers.take_span(span, entry))).sum()
    }

    /// Installs a shard map. If that ends a move, the rows that this group does not own are purged.
    fn apply_map(&mut self, new: Share, entry: u64) -> Result<(), StoreError> {
        let old = self.state.share.replace(new.clone()).filter(|old| old.map.moving.is_some());
        self.share.clone().replace(&new, || {
            let Some(old) = old else { return Ok(()) };
            self.volumes.changed.store(entry, Ordering::Release);
            self.state.rollups_changed = entry;
            self.rewrite_store(entry, |store| store.apply_map(&old.map, &new.map, new.group))?;
            self.replay.as_mut().map_or(Ok(()), |replay| replay.refresh(&self.store))
        })
    }

    /// Applies those rows of a request that no earlier request with its key has stored.
    fn apply_keyed_rows(
        &mut self,
        key: &IdempotencyKey,
        head: &CommandHeader,
        rows: &[u8],
        entry: u64,
        seen: &mut HashSet<String>,
    ) -> Result<WriteOutcome, StoreError> {
        let verdict = self.keys.check(key, entry, head.time);
        match verdict {
            Verdict::Duplicate(body) => return Ok(WriteOutcome::Before(body)),
            Verdict::Replayed(body) if seen.contains(&key.text) => {
                return Ok(WriteOutcome::Before(body));
            }
            Verdict::Replayed(_) | Verdict::New => {}
        }
        let mut rows = Cow::Borrowed(rows);
        for (body, scope) in self.keys.earlier_parts(key, entry, head.time) {
            rows = scope.remove_from(&rows)?.into();
            let is_other_request = body.zip(key.body).is_some_and(|(theirs, own)| theirs != own);
            if rows.is_empty() || is_other_request {
                return Ok(WriteOutcome::Before(body));
            }
        }
        seen.insert(key.text.clone());
        self.change_store(entry, |store| store.apply_rows(&rows))?;
        if verdict == Verdict::New {
            let scope = head.key_scope.as_ref();
            persist(|| self.keys.write(&self.store, key, scope, entry, head.time))?;
        }
        Ok(WriteOutcome::Written)
    }

    /// `seen` has the keys of earlier commands in the same entry. Also returns the number of duplicate spans of samples.
    fn apply_command(
        &mut self,
        command: Command,
        entry: u64,
        seen: &mut HashSet<String>,
    ) -> Result<(WriteOutcome, u64), StoreError> {
        let Command { head, rows } = command;
        let position = head.position(entry);
        let mut known = 0;
        let is_new = self.state.is_new(&head, entry);
        if let Some(basis) = head.basis {
            // The proposer of a duplicate cannot know the first outcome, and computes the rollups again.
            if !is_new || basis < self.state.rollups_changed {
                return Ok((WriteOutcome::Before(None), 0));
            }
            self.state.rollups_changed = entry;
        }
        if let Some(key) = &head.key {
            return Ok((self.apply_keyed_rows(key, &head, &rows, entry, seen)?, 0));
        }
        if is_new {
            if !rows.is_empty() {
                self.change_store(entry, |store| {
                    if head.moved {
                        store.apply_moved_rows(&rows)
                    } else if head.basis.is_some() {
                        store.apply_rollups(&rows)
                    } else {
                        store.apply_rows(&rows)
                    }
                })?;
            }
            known = self.note_samples(&head, entry);
            persist(|| self.keys.import(&self.store, &head.moved_keys, entry))?;
            if let Some(marks) = &head.marks {
                self.state.rollups_changed = entry;
                self.change_store(entry, |store| store.apply_moved_marks(marks))?;
            }
            if let Some((map, fence)) = head.map.zip(head.fence) {
                self.apply_map(Share { group: fence.group, map: *map }, entry)?;
            }
            if let Some(placement) = head.placement_command {
                let effect = self.volumes.placement.write().apply(placement, entry);
                match effect {
                    Effect::Begin(until) => persist(|| self.store.begin_volume(entry, until))?,
                    Effect::GiveUp(volume) => persist(|| self.store.discard_volume(volume))?,
                    Effect::Nothing => {}
                }
            }
            // While entries are applied again, the recording has rows that came after these orders.
            if entry > self.state.ahead {
                if let Some(order) = head.expiry {
                    self.store.apply_expiry(order);
                }
                if let Some(order) = &head.checksum {
                    self.checksums.apply(&self.store, order);
                }
            }
            if let Some(deletion) = head.deletion {
                self.volumes.changed.store(entry, Ordering::Release);
                self.state.rollups_changed = entry;
                self.rewrite_store(entry, |store| store.apply_deletion(&deletion))?;
                if let Some(replay) = &mut self.replay {
                    replay.refresh(&self.store)?;
                }
            }
            if let Some(correction) = head.correction {
                self.volumes.changed.store(entry, Ordering::Release);
                self.state.rollups_changed = entry;
                self.rewrite_store(entry, |store| store.apply_correction(&correction, position))?;
                // The entry may have further commands, which the recording lacks.
                self.state.contained_correction.take_if(|contained| *contained == position);
            }
            if let Some(change) = head.change.filter(|_| !head.repeats) {
                // IMPORTANT: first. It invalidates the cached lists of remote files.
                if changes_rows(&change) {
                    self.volumes.changed.store(entry, Ordering::Release);
                    self.state.rollups_changed = entry;
                }
                self.rewrite_store(entry, |store| store.apply_change(change.clone()))?;
            }
        }
        Ok((WriteOutcome::Written, known))
    }
}

/// Whether a change can alter existing rows.
fn changes_rows(change: &Change) -> bool {
    !matches!(change, Change::CreateDatabase { .. } | Change::Topic { .. })
}

/// Retries until the store accepts it: a committed entry cannot be refused.
fn persist<T>(mut work: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
    let mut warned = false;
    loop {
        match work() {
            Err(
                error @ (StoreError::Busy { .. }
                | StoreError::DiskFull { .. }
                | StoreError::Refusing { .. }
                | StoreError::Unlent { .. }),
            ) => {
                if !std::mem::replace(&mut warned, true) {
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
        let mut all = Vec::new();
        let failure = block_in_place(|| {
            for entry in entries {
                let id = entry.log_id;
                if self.is_stopped.load(Ordering::Relaxed) {
                    return Some((id, "the recorder has stopped".to_owned()));
                }
                match self.apply_entry(entry) {
                    Ok(applied) => all.push(applied),
                    Err(what) => {
                        tracing::error!("this recorder can no longer apply the Raft log: {what}");
                        return Some((id, what));
                    }
                }
                self.applied.send_replace(id.index);
            }
            None
        });
        match failure {
            Some((id, what)) => Err(StorageIOError::apply(id, &std::io::Error::other(what)).into()),
            None => Ok(all),
        }
    }

    async fn get_snapshot_builder(&mut self) -> Checkpointer {
        let mut state = self.state.clone();
        state.writers = self.writers.read().clone();
        state.placement = self.volumes.placement.read().clone();
        Checkpointer { state, ..self.checkpointer.clone() }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<AppliedState>, StorageError> {
        Err(elsewhere())
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta<u64, BasicNode>,
        _: Box<AppliedState>,
    ) -> Result<(), StorageError> {
        Err(elsewhere())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError> {
        Ok(self.checkpointer.last.lock().clone().map(snapshot))
    }
}

/// `crate::snapshot` installs snapshots before openraft starts.
fn elsewhere() -> StorageError {
    StorageIOError::write_snapshot(None, &std::io::Error::other("not while the recorder runs"))
        .into()
}

fn snapshot(saved: AppliedState) -> Snapshot<Types> {
    Snapshot { meta: saved.meta(), snapshot: Box::new(saved) }
}

impl RaftSnapshotBuilder<Types> for Checkpointer {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError> {
        let saved = block_in_place(|| {
            // IMPORTANT: the log up to here may be purged afterwards.
            persist(|| self.store.sync()).map_err(std::io::Error::other)?;
            files::retry_while_full(|| files::write(&self.file, &self.state))
        });
        saved.map_err(|error| StorageIOError::write_snapshot(None, &error))?;
        *self.last.lock() = Some(self.state.clone());
        Ok(snapshot(self.state.clone()))
    }
}
