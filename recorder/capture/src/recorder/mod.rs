//! The public handles of a running recorder.
//!
//! [`Recorder`] starts and stops the thread that does the work, which is in `worker`.
//! [`StatsHandle`] lets other threads watch it. Both reach the thread through the state in
//! `shared`.

mod shared;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_bus::{Participant, now_ns};
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;
use tidewire_store::Store;
use tidewire_text::duration::saturating_nanos;

use crate::error::CaptureError;
use crate::options::{CaptureOptions, StartOptions};
use crate::snapshots::lister::finish_interrupted;
use crate::stats::CaptureStats;
use shared::RecorderState;
use worker::RecorderWorker;

/// How long a recorder that is dropped without a stop goes on taking samples, at most.
const DRAIN_ON_DROP: Duration = Duration::from_secs(1);

/// A recording in progress.
///
/// Records every topic that its options select, including those that appear later, with or without
/// a known type, from any writer. Nothing is dropped here: when the store is slow or the disk is
/// full the recorder waits, its readers' queues fill and RELIABLE writers block.
///
/// Dropping it ends the recording like [`Recorder::stop`] with a drain time of one second.
pub struct Recorder {
    shared: Arc<RecorderState>,
    /// This is `None` once the thread has been joined.
    thread: Option<JoinHandle<Result<(), CaptureError>>>,
}

/// Flags that the recorder's thread has ended, also on a panic. Otherwise a dead recorder would
/// look alive.
struct ExitGuard(Arc<RecorderState>);

impl Drop for ExitGuard {
    fn drop(&mut self) {
        self.0.has_ended.store(true, Ordering::Release);
    }
}

/// A handle to a recorder's counters that outlives it.
#[derive(Clone)]
pub struct StatsHandle(Arc<RecorderState>);

impl StatsHandle {
    /// Requests a snapshot, like [`Recorder::snapshot`].
    pub fn snapshot(&self) {
        self.0.request_snapshot();
    }

    /// The counters: at most 100 ms old, or 2 s while no sample is recorded.
    pub fn get(&self) -> CaptureStats {
        self.0.stats.lock().clone()
    }

    /// Where DDS looks for writers, such as `by multicast on eth0 (10.0.0.2)`.
    #[doc(hidden)]
    pub fn reach(&self) -> Option<String> {
        self.0.reach.lock().clone()
    }

    /// How many samples [pauses](crate::PauseSwitch) have skipped, for each topic that has some.
    /// They do not count as received.
    pub fn skipped(&self) -> BTreeMap<String, u64> {
        self.0.skipped.lock().clone()
    }
}

impl Recorder {
    /// Starts recording the topics that `options` select into `store`. Types that `types` knows are
    /// recorded with their description, which queries need; a durability service needs it to
    /// distinguish instances. Other types are looked up where the DDS backend reads types from
    /// discovery.
    ///
    /// If the store is replicated, several recorders may record the same topics: each sample is
    /// stored once.
    ///
    /// The recorder closes the store when it ends. If the store is shared, its last owner does.
    pub fn start(
        participant: &Participant,
        store: impl Into<Arc<Store>>,
        options: CaptureOptions,
        types: TypeRegistry,
    ) -> Result<Self, CaptureError> {
        Self::start_with(participant, store, options, types, None)
    }

    /// Like [`Recorder::start`]; every topic is requested with `profile`'s reader QoS instead of
    /// all that its writers offer.
    pub fn start_with(
        participant: &Participant,
        store: impl Into<Arc<Store>>,
        options: CaptureOptions,
        types: TypeRegistry,
        profile: Option<Profile>,
    ) -> Result<Self, CaptureError> {
        let start_options = StartOptions { profile, ..StartOptions::default() };
        Self::start_with_options(participant, store, options, types, start_options)
    }

    /// Like [`Recorder::start`], with further settings.
    pub fn start_with_options(
        participant: &Participant,
        store: impl Into<Arc<Store>>,
        options: CaptureOptions,
        types: TypeRegistry,
        start_options: StartOptions,
    ) -> Result<Self, CaptureError> {
        let store = store.into();
        if let Err(error) = finish_interrupted(&store) {
            tracing::warn!(%error, "an interrupted snapshot stays unlisted");
        }

        let shared = Arc::new(RecorderState::default());
        shared.attach(participant);
        let worker =
            RecorderWorker::new(participant, store, options, types, start_options, shared.clone())?;
        Self::spawn(shared, move || worker.run())
    }

    /// Spawns the recorder's thread to run `work`.
    fn spawn(
        shared: Arc<RecorderState>,
        work: impl FnOnce() -> Result<(), CaptureError> + Send + 'static,
    ) -> Result<Self, CaptureError> {
        let exit_guard = ExitGuard(shared.clone());
        let thread = std::thread::Builder::new()
            .name("tidewire-record".into())
            .spawn(move || {
                let _exit_guard = exit_guard;
                work()
            })
            .map_err(CaptureError::Thread)?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// The counters: at most 100 ms old, or 2 s while no sample is recorded.
    pub fn stats(&self) -> CaptureStats {
        self.shared.stats.lock().clone()
    }

    /// Requests that the snapshot buffer be written, if there is one
    /// ([`CaptureOptions::snapshot`](crate::CaptureOptions)), and returns at once. The counters
    /// show when it is done.
    pub fn snapshot(&self) {
        self.handle().snapshot();
    }

    /// A handle to the counters, for other threads.
    pub fn handle(&self) -> StatsHandle {
        StatsHandle(self.shared.clone())
    }

    /// Whether the recorder ended by itself, on an error or a panic that [`Recorder::stop`]
    /// returns.
    pub fn has_ended(&self) -> bool {
        self.shared.has_ended.load(Ordering::Acquire)
    }

    /// Drains the topics until all are quiet or `drain` has passed, then seals and syncs the
    /// recording. The returned counters are final: every recorded sample is acknowledged.
    pub fn stop(self, drain: Duration) -> Result<CaptureStats, CaptureError> {
        self.stop_by(time_after(drain))
    }

    /// Like [`Recorder::stop`] with an instant, in ns since the Unix epoch: nothing received later
    /// is recorded, even while writers keep writing.
    pub fn stop_by(mut self, cutoff_ns: i64) -> Result<CaptureStats, CaptureError> {
        self.stop_and_join(cutoff_ns)?;
        Ok(self.stats())
    }

    fn stop_and_join(&mut self, cutoff_ns: i64) -> Result<(), CaptureError> {
        let Some(thread) = self.thread.take() else {
            return Ok(());
        };
        self.shared.request_stop(cutoff_ns);
        thread.join().map_err(|_| CaptureError::Panicked)?
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        if let Err(error) = self.stop_and_join(time_after(DRAIN_ON_DROP)) {
            tracing::error!(%error, "the recording did not end cleanly");
        }
    }
}

/// The instant `wait` from now, in ns since the Unix epoch.
fn time_after(wait: Duration) -> i64 {
    now_ns().saturating_add(saturating_nanos(wait))
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_panic_ends_the_recording_with_an_error() {
        let recorder = Recorder::spawn(Arc::default(), || panic!("as any bug may end it")).unwrap();
        let deadline = Instant::now() + Duration::from_secs(20);
        while !recorder.has_ended() {
            assert!(Instant::now() < deadline, "the panic went unnoticed");
            std::thread::sleep(Duration::from_millis(1));
        }
        let error = recorder.stop(Duration::ZERO).unwrap_err();
        assert!(matches!(error, CaptureError::Panicked), "{error}");
    }
}
