//! The flag that stops a node or a command.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

/// The exit code that shells use for a process that SIGINT has ended: 128 + 2.
const INTERRUPTED_EXIT_CODE: i32 = 130;

/// A signal handler only sets the flag and wakes no thread, so waiting means polling.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Asks a node to stop, from any thread or signal. All clones share one flag.
#[derive(Clone, Debug, Default)]
pub struct Stop(Arc<AtomicBool>);

impl Stop {
    /// A flag that SIGINT, SIGTERM and SIGHUP set.
    pub fn on_signals() -> anyhow::Result<Self> {
        let stop = Self::default();
        for signal in [SIGINT, SIGTERM, SIGHUP] {
            signal_hook::flag::register(signal, stop.0.clone())?;
        }
        Ok(stop)
    }

    /// A flag that SIGINT and SIGTERM set. A second signal exits at once, so that a user can end a
    /// node that hangs.
    pub fn at_keyboard() -> anyhow::Result<Self> {
        let stop = Self::default();
        for signal in [SIGINT, SIGTERM] {
            // The handlers run in this order, so the first signal finds the flag unset.
            signal_hook::flag::register_conditional_shutdown(
                signal,
                INTERRUPTED_EXIT_CODE,
                stop.0.clone(),
            )?;
            signal_hook::flag::register(signal, stop.0.clone())?;
        }
        Ok(stop)
    }

    pub fn set(&self) {
        self.0.store(true, Ordering::Release);
    }

    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    /// The flag, for libraries that take one.
    pub fn flag(&self) -> &AtomicBool {
        &self.0
    }

    /// Sleeps until the flag is set or `done` returns true.
    pub fn wait_or(&self, mut done: impl FnMut() -> bool) {
        while !self.is_set() && !done() {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
