//! Carrying out what all have agreed on: the store takes it in.
//!
//! The log is the truth until the store has it on disk, so nothing waits for the store's journal here. From time to time
//! [`Saver`] does, and writes down how far it has come. After a crash everything from there on is carried out again, which
//! changes nothing (`docs/decisions/0013-cluster.md`).

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::Duration;

use openraft::storage::RaftStateMachine;
use openraft::{
    BasicNode, EntryPayload, OptionalSend, RaftSnapshotBuilder, Snapshot, SnapshotMeta,
    StorageIOError, StoredMembership,
};
use parking_lot::{Mutex, RwLock};
use tidewire_store::agree::{Change, Told};
use tidewire_store::{Store, StoreError};
use tokio::sync::watch;
use tokio::task::block_in_place;

use super::again::Again;
use super::keys::{Keys, Verdict};
use super::saved::Saved;
use super::writers::Writers;
use super::{Entry, LogId, StorageError, Types, files};
use crate::ClusterError;
use crate::order::{Done, Order};
use crate::packed::Marks;
use crate::volumes::{Held, Then};

/// Pause between attempts while the disk refuses.
const RETRY: Duration = Duration::from_millis(100);

/// How far the recording has come.
const FILE: &str = "applied.json";

pub struct Machine {
    store: Arc<Store>,
    state: Saved,
    keys: Keys,
    /// What is known of samples: those who bring them look here, too. `state` has it when it is written down.
    writers: Arc<RwLock<Writers>>,
    /// Who keeps which volume, in the same way.
    held: Arc<Held>,
    marks: Arc<Mutex<Marks>>,
    again: Option<Again>,
    saver: Saver,
    /// The last entry that was carried out.
    reached: watch::Sender<u64>,
}

/// Writes down how far the recording has come.
#[derive(Clone)]
pub struct Saver {
    store: Arc<Store>,
    file: PathBuf,
    state: Saved,
    last: Arc<Mutex<Option<Saved>>>,
}

impl Machine {
    /// `last` is the last entry of the log.
    pub fn open(
        store: Arc<Store>,
        dir: PathBuf,
        last: u64,
        reached: watch::Sender<u64>,
    ) -> Result<Self, ClusterError> {
        let file = dir.join(FILE);
        let saved: Option<Saved> = files::read(&file)?;
        let mut state = saved.clone().unwrap_or_default();
        let writers = Arc::new(RwLock::new(std::mem::take(&mut state.writers)));
        let placement = RwLock::new(std::mem::take(&mut state.placement));
        let held = Arc::new(Held { placement, ..Held::default() });
        let applied = state.applied.map_or(0, |id| id.index);
        reached.send_replace(applied);
        state.ahead = state.ahead.max(last);
        let again = Again::open(&store, applied, state.ahead)?;
        let last = Arc::new(Mutex::new(saved));
        let saver = Saver { store: store.clone(), file, state: Saved::default(), last };
        let (keys, marks) = (Keys::read(&store)?, Arc::default());
        Ok(Self { keys, store, state, writers, held, marks, again, saver, reached })
    }

    /// Which samples of the bus have come through the log.
    pub fn writers(&self) -> Arc<RwLock<Writers>> {
        self.writers.clone()
    }

    /// Who keeps old rows and samples.
    pub fn held(&self) -> Arc<Held> {
        self.held.clone()
    }

    /// Where the entries are in the store's journal.
    pub fn marks(&self) -> Arc<Mutex<Marks>> {
        self.marks.clone()
    }

    fn carry_out(&mut self, entry: Entry) -> Result<Vec<Done>, String> {
        let (id, mut done) = (entry.log_id, Vec::new());
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(members) => {
                self.state.members = StoredMembership::new(Some(id), members);
            }
            EntryPayload::Normal(bundle) => {
                // The same request may have come to two recorders at once.
                let mut seen = HashSet::new();
                for order in bundle.orders()? {
                    let taken = match order.head.samples {
                        true => self.take_samples(order, id.index),
                        false => self.take(order, id.index, &mut seen),
                    };
                    let (told, known) = taken.map_err(|error| error.to_string())?;
                    done.push(Done { index: id.index, told, known });
                }
            }
        }
        self.marks.lock().note(id.index, self.store.last_seq());
        self.state.applied = Some(id);
        if self.again.as_ref().is_some_and(|again| again.is_over(id.index)) {
            self.again = None;
        }
        Ok(done)
    }

    /// Takes each sample that nobody has brought before; also says how many others there were.
    fn take_samples(&mut self, order: Order, entry: u64) -> Result<(Told, u64), StoreError> {
        let Order { head, rows: packed } = order;
        if !self.state.is_new(&head, entry) {
            return Ok((Told::Written, 0));
        }
        let samples = persist(|| self.store.unpack(packed.clone()))?;
        let mut known = 0;
        for some in samples.chunk_by(|(one, _), (other, _)| one == other) {
            let topic = some[0].0;
            if let Some(again) = &mut self.again {
                again.expect(&self.store, topic, some.iter().map(|(_, sample)| sample))?;
            }
            let is_new: Vec<bool> = {
                let mut writers = self.writers.write();
                some.iter().map(|(_, sample)| writers.take(&sample.info, entry)).collect()
            };
            for ((_, sample), is_new) in some.iter().zip(is_new) {
                let is_there = self.again.as_ref().is_some_and(|it| it.has(topic, &sample.info));
                if is_new && !is_there {
                    persist(|| self.store.take_sample(topic, sample))?;
                }
                known += u64::from(!is_new);
            }
        }
        Ok((Told::Written, known))
    }

    /// `seen` has the keys of earlier orders in the same entry. Also says how many spans of samples others had brought.
    fn take(
        &mut self,
        order: Order,
        entry: u64,
        seen: &mut HashSet<String>,
    ) -> Result<(Told, u64), StoreError> {
        let Order { head, rows } = order;
        let mut known = 0;
        let is_new = self.state.is_new(&head, entry);
        if let Some(basis) = head.basis {
            // The sender of one that comes twice cannot know what became of it, and computes it again.
            if !is_new || basis < self.state.rollups_changed {
                return Ok((Told::Before(None), 0));
            }
            self.state.rollups_changed = entry;
        }
        if let Some(key) = &head.key {
            let verdict = match self.keys.judge(key, entry, head.time) {
                Verdict::Again(body) if !seen.insert(key.text.clone()) => Verdict::Before(body),
                verdict => verdict,
            };
            if let Verdict::Before(body) = verdict {
                return Ok((Told::Before(body), 0));
            }
            seen.insert(key.text.clone());
            persist(|| self.store.take_rows(&rows))?;
            if verdict == Verdict::New {
                persist(|| self.keys.write(&self.store, key, entry, head.time))?;
            }
        } else if is_new {
            if !rows.is_empty() {
                persist(|| self.store.take_rows(&rows))?;
            }
            for span in &head.from {
                known += u64::from(!self.writers.write().take_span(span, entry));
            }
            if let Some(step) = head.step {
                let then = self.held.placement.write().take(step, entry);
                match then {
                    Then::Begin(until) => persist(|| self.store.begin_volume(entry, until))?,
                    Then::GiveUp(volume) => persist(|| self.store.give_up(volume))?,
                    Then::Nothing => {}
                }
            }
            if let Some(deletion) = head.deletion {
                self.held.changed.store(entry, Ordering::Release);
                self.state.rollups_changed = entry;
                persist(|| self.store.take_deletion(&deletion))?;
                if let Some(again) = &mut self.again {
                    again.refresh(&self.store)?;
                }
            }
            if let Some(change) = head.change.filter(|_| !head.repeats) {
                // IMPORTANT: first. Files that were borrowed before this do not count any more.
                if changes_rows(&change) {
                    self.held.changed.store(entry, Ordering::Release);
                    self.state.rollups_changed = entry;
                }
                persist(|| self.store.take_change(change.clone()))?;
            }
        }
        Ok((Told::Written, known))
    }
}

/// Whether rows that were there already are others behind it.
fn changes_rows(change: &Change) -> bool {
    !matches!(change, Change::CreateDatabase { .. } | Change::Topic { .. })
}

/// Tries until the disk takes it: what all have agreed on cannot be refused.
fn persist<T>(mut work: impl FnMut() -> Result<T, StoreError>) -> Result<T, StoreError> {
    let mut told = false;
    loop {
        match work() {
            Err(
                error @ (StoreError::Busy { .. }
                | StoreError::DiskFull { .. }
                | StoreError::Refusing { .. }),
            ) => {
                if !std::mem::replace(&mut told, true) {
                    tracing::warn!(%error, "this recorder falls behind the others");
                }
                sleep(RETRY);
            }
            other => return other,
        }
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Saver;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogId>, StoredMembership<u64, BasicNode>), StorageError> {
        Ok((self.state.applied, self.state.members.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Vec<Done>>, StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let done: Result<Vec<Vec<Done>>, (LogId, String)> = block_in_place(|| {
            let carry_out = |entry: Entry| {
                let id = entry.log_id;
                let done = self.carry_out(entry).map_err(|what| (id, what))?;
                self.reached.send_replace(id.index);
                Ok(done)
            };
            entries.into_iter().map(carry_out).collect()
        });
        done.map_err(|(id, what)| {
            tracing::error!("this recorder can no longer follow the others: {what}");
            StorageIOError::apply(id, &std::io::Error::other(what)).into()
        })
    }

    async fn get_snapshot_builder(&mut self) -> Saver {
        let writers = self.writers.read().clone();
        let mut state = self.state.clone();
        state.writers = writers;
        state.placement = self.held.placement.read().clone();
        Saver { state, ..self.saver.clone() }
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<Saved>, StorageError> {
        Err(elsewhere())
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta<u64, BasicNode>,
        _: Box<Saved>,
    ) -> Result<(), StorageError> {
        Err(elsewhere())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError> {
        Ok(self.saver.last.lock().clone().map(snapshot))
    }
}

/// `crate::snapshot` takes in a recording before openraft starts.
fn elsewhere() -> StorageError {
    StorageIOError::write_snapshot(None, &std::io::Error::other("not while the recorder runs"))
        .into()
}

fn snapshot(saved: Saved) -> Snapshot<Types> {
    Snapshot { meta: saved.meta(), snapshot: Box::new(saved) }
}

impl RaftSnapshotBuilder<Types> for Saver {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError> {
        let saved = block_in_place(|| {
            // IMPORTANT: the log before this may go now.
            persist(|| self.store.sync()).map_err(std::io::Error::other)?;
            files::insist(|| files::write(&self.file, &self.state))
        });
        saved.map_err(|error| StorageIOError::write_snapshot(None, &error))?;
        *self.last.lock() = Some(self.state.clone());
        Ok(snapshot(self.state.clone()))
    }
}
