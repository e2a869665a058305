//! The flag that stops a node or a command.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Asks a node to stop, from any thread or signal.
#[derive(Clone, Debug, Default)]
pub struct Stop(Arc<AtomicBool>);

impl Stop {
    /// A flag that SIGINT, SIGTERM and SIGHUP set.
    pub fn on_signals() -> anyhow::Result<Self> {
        let stop = Self::default();
        for signal in
            [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM, signal_hook::consts::SIGHUP]
        {
            signal_hook::flag::register(signal, stop.0.clone())?;
        }
        Ok(stop)
    }

    /// As [`Stop::on_signals`], but a second signal exits at once, so that a user can end a node that hangs.
    pub fn at_keyboard() -> anyhow::Result<Self> {
        let stop = Self::default();
        for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
            // In this order: the first signal finds the flag unset.
            signal_hook::flag::register_conditional_shutdown(signal, 130, stop.0.clone())?;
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
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}
