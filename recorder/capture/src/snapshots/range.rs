//! Finds what a recording has of a range of time, for the snapshots of a ring and for requests.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_bus::origin::Origin;
use tidewire_idl::{Guid, SampleInfo};
use tidewire_store::{Order, Store, StoreError, StoreReader};
use tidewire_text::hex;

use super::entry::SnapshotState;
use super::list;
use super::listed::ListedSnapshot;

/// The pause after a snapshot could not be listed, as on a full disk.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Counts the sequence numbers that the writers of a topic have skipped.
#[derive(Default)]
struct Gaps {
    last_sequences: HashMap<Guid, u64>,
    skipped: u64,
}

impl Gaps {
    fn note(&mut self, info: &SampleInfo) {
        let last = self.last_sequences.entry(info.writer).or_insert(info.sequence);
        self.skipped += info.sequence.saturating_sub(*last).saturating_sub(1);
        *last = info.sequence.max(*last);
    }
}

/// Counts the samples of the selected topics between a snapshot's start and end, by the reader's
/// order, and the state that latched topics had at its start. Damaged blocks are left out. Returns
/// how many samples of each topic are missing between those.
pub(crate) fn measure(
    reader: &StoreReader,
    snapshot: &mut ListedSnapshot,
    selects: &dyn Fn(&str) -> bool,
) -> Result<BTreeMap<String, u64>, StoreError> {
    let start = Some(snapshot.start_ns);
    let end = snapshot.end_ns.checked_add(1);
    let mut gaps_by_topic = BTreeMap::new();
    snapshot.latched = Some(BTreeMap::new());
    for topic in reader.topics().iter().filter(|topic| selects(&topic.meta.name)) {
        let meta = &topic.meta;
        let offers = meta.offers();
        let is_bridged: Vec<bool> =
            offers.all().iter().map(|qos| Origin::of(qos).is_some()).collect();
        let is_bridged = |writer: &Guid| is_bridged.get(offers.index_of(writer)) == Some(&true);

        let states = if meta.is_latched() { reader.latest(meta, None, start)? } else { Vec::new() };
        for state in states.iter().filter(|state| !is_bridged(&state.info.writer)) {
            let latched = snapshot.latched.get_or_insert_default();
            latched.entry(hex(&state.info.writer.0)).or_insert(state.info.sequence);
            snapshot.count(&meta.name, state);
        }

        let mut gaps = Gaps::default();
        for (_, sample) in reader.merged_at(&[&meta.name], None, start, end)?.flatten() {
            if is_bridged(&sample.info.writer) {
                snapshot.bridged_writers.insert(hex(&sample.info.writer.0));
            } else {
                snapshot.count(&meta.name, &sample);
                gaps.note(&sample.info);
            }
        }
        if gaps.skipped > 0 {
            gaps_by_topic.insert(meta.name.clone(), gaps.skipped);
        }
    }
    Ok(gaps_by_topic)
}

/// Counts the samples of a ring's snapshot. Sync the store first.
pub(super) fn measure_in_ring(
    store: &Store,
    snapshot: &mut ListedSnapshot,
) -> Result<(), StoreError> {
    let mut reader = store.reader_without_peers()?;
    reader.set_order(Order::Reception);
    measure(&reader, snapshot, &|_| true).map(drop)
}

/// A snapshot that has ended and is listed, or why one is not.
type Outcome = Result<ListedSnapshot, StoreError>;

/// The thread that lists the snapshots of a ring. Measuring one reads all its samples, for which the
/// bus cannot wait.
pub(crate) struct RangeLister {
    /// The thread ends when the channel closes.
    changed: Option<Sender<ListedSnapshot>>,
    finished: Receiver<Outcome>,
    thread: Option<JoinHandle<()>>,
}

impl RangeLister {
    pub fn start(store: Arc<Store>) -> io::Result<Self> {
        let (changed, queue) = channel();
        let (outcomes, finished) = channel();
        let run = move || list_until_closed(&store, &queue, &outcomes);
        let thread = std::thread::Builder::new().name("tidewire-ranges".into()).spawn(run)?;
        Ok(Self { changed: Some(changed), finished, thread: Some(thread) })
    }

    pub fn add(&self, snapshot: ListedSnapshot) {
        if let Some(changed) = &self.changed {
            // This fails only after a panic of the thread, which `finish` reports.
            let _ = changed.send(snapshot);
        }
    }

    pub fn take_finished(&self) -> Option<Outcome> {
        self.finished.try_recv().ok()
    }

    /// Waits until all that was added is listed, and releases the store.
    pub fn finish(&mut self) {
        self.changed = None;
        if self.thread.take().is_some_and(|thread| thread.join().is_err()) {
            tracing::error!("the listing of snapshots has panicked");
        }
    }
}

impl Drop for RangeLister {
    fn drop(&mut self) {
        self.finish();
    }
}

/// A snapshot that cannot be written is tried again. If it is still open at the end, the next start
/// finishes it.
fn list_until_closed(store: &Store, queue: &Receiver<ListedSnapshot>, outcomes: &Sender<Outcome>) {
    let mut waiting = VecDeque::new();
    loop {
        let timeout = if waiting.is_empty() { Duration::MAX } else { RETRY_DELAY };
        let next = queue.recv_timeout(timeout);
        let is_closed = matches!(next, Err(RecvTimeoutError::Disconnected));
        waiting.extend(next.ok());

        while let Some(snapshot) = waiting.front() {
            let written = put(store, snapshot.clone());
            let has_failed = written.is_err();
            if let Some(outcome) = written.unwrap_or_else(|error| Some(Err(error))) {
                let _ = outcomes.send(outcome);
            }
            if has_failed {
                break;
            }
            waiting.pop_front();
        }
        if is_closed {
            return;
        }
    }
}

/// Lists a snapshot. One that has ended has an outcome.
fn put(store: &Store, mut snapshot: ListedSnapshot) -> Result<Option<Outcome>, StoreError> {
    if snapshot.state == SnapshotState::Open {
        return list::put(store.dir(), &snapshot).map(|()| None);
    }
    store.sync()?;
    // It is listed even if it cannot be read, or it would hold up the upload of all later ones.
    let measured = measure_in_ring(store, &mut snapshot);
    list::put(store.dir(), &snapshot)?;
    tracing::debug!(id = snapshot.id, samples = snapshot.samples(), "listed a snapshot");
    Ok(Some(measured.and_then(|()| list::compact(store.dir())).map(|()| snapshot)))
}
