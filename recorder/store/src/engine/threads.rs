//! Starts and stops the background threads of an open recording.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;

use parking_lot::Mutex;

use super::commit::Committer;
use super::encoder::{encoder_count, run_encoder};
use super::flush::Flusher;
use super::seal::Sealer;
use super::shared::Shared;
use crate::recovery::RecoveredJournal;

#[derive(Debug)]
pub struct EngineThreads {
    shared: Arc<Shared>,
    running: Mutex<Vec<JoinHandle<()>>>,
}

impl EngineThreads {
    /// Starts all threads, or leaves none running. `maintain` is the body of the maintenance thread.
    pub fn start(
        shared: &Arc<Shared>,
        journal: RecoveredJournal,
        maintain: fn(Arc<Shared>),
    ) -> io::Result<Self> {
        let planned = plan_threads(shared, journal, maintain);
        Self::all_or_none(shared, planned.into_iter().map(PlannedThread::spawn))
    }

    fn all_or_none(
        shared: &Arc<Shared>,
        attempts: impl Iterator<Item = io::Result<JoinHandle<()>>>,
    ) -> io::Result<Self> {
        let threads = Self { shared: shared.clone(), running: Mutex::default() };
        for attempt in attempts {
            match attempt {
                Ok(thread) => threads.running.lock().push(thread),
                Err(error) => {
                    // To finish their work, the threads would wait for the missing ones for ever.
                    // So they stop as in a crash, and the journal keeps what is not in files.
                    shared.abandoned.store(true, Ordering::Release);
                    threads.stop();
                    return Err(error);
                }
            }
        }
        Ok(threads)
    }

    pub fn are_running(&self) -> bool {
        !self.running.lock().is_empty()
    }

    /// Tells the threads that the store is closing, and waits until they have ended.
    pub fn stop(&self) {
        let shared = &self.shared;
        shared.state.lock().closing = true;
        // The encoders are not woken here. The seal thread needs them, and ends them when it exits.
        shared.wake_commit.notify_all();
        shared.wake_seal.notify_all();
        shared.wake_flush.notify_all();
        shared.wake_maintenance.notify_all();
        shared.progress.notify_all();

        for thread in self.running.lock().drain(..) {
            // A panic has been printed already, and the other threads must still be joined.
            let _ = thread.join();
        }
    }
}

struct PlannedThread {
    name: &'static str,
    body: Box<dyn FnOnce() + Send>,
}

impl PlannedThread {
    fn new(name: &'static str, body: impl FnOnce() + Send + 'static) -> Self {
        Self { name, body: Box::new(body) }
    }

    fn spawn(self) -> io::Result<JoinHandle<()>> {
        std::thread::Builder::new().name(self.name.to_owned()).spawn(self.body)
    }
}

/// Lists the threads in the order in which they start.
fn plan_threads(
    shared: &Arc<Shared>,
    journal: RecoveredJournal,
    maintain: fn(Arc<Shared>),
) -> Vec<PlannedThread> {
    let committer = Committer::new(shared.clone(), journal);
    let sealer = Sealer::new(shared.clone());
    let flusher = Flusher::new(shared.clone());
    let maintained = shared.clone();
    let mut threads = vec![
        PlannedThread::new("store-commit", move || committer.run()),
        PlannedThread::new("store-seal", move || sealer.run()),
        PlannedThread::new("store-flush", move || flusher.run()),
        PlannedThread::new("store-merge", move || maintain(maintained)),
    ];
    // IMPORTANT: the encoders start after the seal thread, since only its exit ends them.
    for _ in 0..encoder_count() {
        let shared = shared.clone();
        threads.push(PlannedThread::new("store-encode", move || run_encoder(&shared)));
    }
    threads
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::base::StoreOptions;
    use crate::engine::open::{InitialState, open_folder, recover_state};
    use crate::index::TierAccess;

    fn new_recording(dir: &Path) -> InitialState {
        let options = StoreOptions::default();
        let existed = false;
        let manifest = open_folder(dir, &options, existed).unwrap();
        recover_state(dir.to_owned(), &manifest, options, TierAccess::default(), None).unwrap()
    }

    #[test]
    fn a_thread_that_cannot_start_ends_those_before_it() {
        // The fifth thread is the first encoder.
        for started in 1..=5 {
            let dir = tempfile::tempdir().unwrap();
            let InitialState { shared, journal, .. } = new_recording(dir.path());
            let planned = plan_threads(&shared, journal, |_| {});
            let successes = planned.into_iter().take(started).map(PlannedThread::spawn);
            let failure = Err(io::Error::other("too many threads"));

            let result = EngineThreads::all_or_none(&shared, successes.chain([failure]));

            assert!(result.is_err());
            // A thread that still ran would hold a reference.
            assert_eq!(Arc::strong_count(&shared), 1, "after {started} threads");
        }
    }
}
