//! The background thread that looks after the tier while a recording is written.
//!
//! Each *scan* expires old objects, moves the data that has become old enough, and checks that one
//! object can still be read. A scan that fails is simply repeated by the next.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tidewire_store::Store;
use tidewire_store::activity::Work;
use tidewire_text::duration::{saturating_nanos, system_time_ns};

use crate::expiry::expire;
use crate::offload::{Moved, offload, sweep};
use crate::patrol::Patrol;
use crate::storage::cancel_on;
use crate::upload::DAY_NS;
use crate::{ObjectStorage, TierError};

/// Scans come this often within [`TieringPolicy::after`], as far as the next two limits allow.
const SCANS_PER_AGE: u32 = 8;
const MIN_SCAN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_SCAN_INTERVAL: Duration = Duration::from_secs(60);

const HOUR_NS: i64 = DAY_NS / 24;
const SECOND_NS: i64 = 1_000_000_000;

/// Where old rows and samples are moved, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TieringPolicy {
    /// A folder or a bucket, as [`ObjectStorage::open`] takes it.
    pub to: String,
    /// Data older than this is moved.
    pub after: Duration,
}

/// A background thread that moves old data and expires objects, until this is dropped.
#[derive(Debug)]
pub struct Mover {
    /// Setting this interrupts a scan.
    cancelled: Arc<AtomicBool>,
    /// Dropping this wakes the thread between scans, and ends it.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Mover {
    /// Starts the thread. Without `tiering` nothing is moved, but objects moved earlier still
    /// expire.
    ///
    /// # Errors
    /// The object store's address is invalid, or the thread cannot be spawned.
    pub fn start(store: Arc<Store>, tiering: Option<TieringPolicy>) -> Result<Self, TierError> {
        let storage =
            tiering.as_ref().map(|tiering| ObjectStorage::open(&tiering.to)).transpose()?;
        let cancelled = Arc::new(AtomicBool::new(false));
        let scanner = TierScanner {
            store,
            storage,
            min_age: tiering.map_or(Duration::MAX, |tiering| tiering.after),
            cancelled: cancelled.clone(),
            patrol: Patrol::default(),
        };

        let (stop, stopped) = channel();
        let thread = std::thread::Builder::new()
            .name("tiers".into())
            .spawn(move || scanner.run(&stopped))
            .map_err(TierError::io("start a thread for", Path::new("tiers")))?;
        Ok(Self { cancelled, stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Mover {
    fn drop(&mut self) {
        self.cancelled.store(true, Ordering::Relaxed);
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // The only error is a panic, which is already logged.
            let _ = thread.join();
        }
    }
}

/// The state of the thread.
struct TierScanner {
    store: Arc<Store>,
    /// Where data is moved, if any is.
    storage: Option<ObjectStorage>,
    min_age: Duration,
    cancelled: Arc<AtomicBool>,
    patrol: Patrol,
}

impl TierScanner {
    fn run(mut self, stopped: &Receiver<()>) {
        cancel_on(self.cancelled.clone());
        let interval = (self.min_age / SCANS_PER_AGE).clamp(MIN_SCAN_INTERVAL, MAX_SCAN_INTERVAL);
        // The first scan comes soon after the start.
        let mut delay = MIN_SCAN_INTERVAL;
        let mut last_failure = None;
        while stopped.recv_timeout(delay) == Err(RecvTimeoutError::Timeout) {
            delay = interval;
            let failure = match self.scan() {
                Ok(()) | Err(TierError::Ended) => None,
                // A cancelled request fails like any other.
                Err(_) if self.is_cancelled() => None,
                Err(error) => Some(error.to_string()),
            };
            self.store.activity().note_outcome(Work::TierMove, failure.as_ref());

            // A failure that lasts is logged once.
            if let Some(why) = &failure
                && failure != last_failure
            {
                tracing::warn!("old rows and samples stay here for now: {why}");
            }
            last_failure = failure;
        }
    }

    fn is_cancelled(&self) -> bool {
        self.cancelled.load(Ordering::Relaxed)
    }

    fn scan(&mut self) -> Result<(), TierError> {
        expire(&self.store)?;
        match &self.storage {
            Some(storage) => self.move_old_data(storage)?,
            // A move begins by removing leftovers. Those of earlier moves must go without one too.
            None => sweep(&self.store)?,
        }
        self.patrol.check_next(&self.store)
    }

    fn move_old_data(&self, storage: &ObjectStorage) -> Result<(), TierError> {
        let until = move_boundary(self.min_age);
        let began = Instant::now();
        let moved = offload(&self.store, storage, until, &|| self.is_cancelled(), &mut |_| {})?;
        if moved.objects > 0 {
            let Moved { rows, samples, bytes, .. } = moved;
            let address = storage.address();
            let subject = format_args!("{rows} rows and {samples} samples are in {address} now");
            self.store.activity().report(Work::TierMove, began, bytes, subject);
        }
        // Queries need the object store also while there is nothing to move.
        storage.probe()
    }
}

/// The time before which data is moved now, in ns since the Unix epoch.
///
/// It is rounded down, because whole days give few large objects. If that would add more than half
/// to `min_age`, whole hours or seconds are moved instead.
fn move_boundary(min_age: Duration) -> i64 {
    let age_ns = saturating_nanos(min_age);
    let step = [DAY_NS, HOUR_NS].into_iter().find(|step| age_ns >= 2 * step).unwrap_or(SECOND_NS);
    let exact = system_time_ns().saturating_sub(age_ns);
    exact.div_euclid(step).saturating_mul(step)
}
