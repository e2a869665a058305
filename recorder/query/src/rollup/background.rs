//! Runs a rollup [`Builder`] once a second on a thread of its own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_store::Store;
use tidewire_store::tables::Retention;

use super::builder::{Builder, Spec, patterns};

/// The pause between two runs, and the longest wait for the first one.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Builds rollups on a thread of its own until it is dropped.
#[derive(Debug)]
pub struct BackgroundBuilder {
    /// Setting this ends a run that is under way.
    stopping: Arc<AtomicBool>,
    /// Dropping this wakes the thread between two runs, and ends it.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl BackgroundBuilder {
    /// Starts the thread.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start(store: Arc<Store>, specs: Vec<Spec>) -> std::io::Result<Self> {
        Self::start_and(store, specs, |_| {})
    }

    /// Starts the thread, and sets the store's retention so that no row expires before it is in its
    /// rollups.
    ///
    /// # Errors
    /// A write failed, or no thread can be started.
    pub fn start_keeping(
        store: Arc<Store>,
        specs: Vec<Spec>,
        keep: Retention,
    ) -> std::io::Result<Self> {
        store.configure_rollups(&patterns(&specs), Some(keep)).map_err(std::io::Error::other)?;
        Self::start(store, specs)
    }

    /// Starts the thread, which calls `then` after its first run. If that run is short, it has
    /// finished when this returns.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start_and(
        store: Arc<Store>,
        specs: Vec<Spec>,
        then: impl FnOnce(&Store) + Send + 'static,
    ) -> std::io::Result<Self> {
        // Nothing is sent on these channels. Dropping the sender is the signal.
        let (stop, stopped) = channel();
        let (first_run, first_run_ended) = channel::<()>();
        let mut builder = Builder::new(store, specs);
        let stopping = builder.stopping.clone();

        let run = move || {
            let mut last_logged = String::new();
            run_and_log(&mut builder, &mut last_logged);
            if builder.stopping.load(Ordering::Relaxed) {
                return;
            }
            then(builder.store());
            drop(first_run);

            while stopped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                run_and_log(&mut builder, &mut last_logged);
            }
        };

        let thread = std::thread::Builder::new().name("rollups".into()).spawn(run)?;
        let _ = first_run_ended.recv_timeout(POLL_INTERVAL);
        Ok(Self { stopping, stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for BackgroundBuilder {
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::Relaxed);
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // An error is a panic, which was already logged.
            let _ = thread.join();
        }
    }
}

/// Runs the builder once. A failure that repeats is logged only the first time.
fn run_and_log(builder: &mut Builder, last_logged: &mut String) {
    let Err(error) = builder.run_once() else { return };
    let why = error.to_string();
    if why != *last_logged {
        tracing::warn!(target: "tidewire_query::rollup::builder", "rollups are delayed: {why}");
        *last_logged = why;
    }
}
