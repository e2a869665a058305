//! The flag that stops a node or a command, and the sleep that it ends.
//!
//! A *nudge* ends that sleep without a stop, so that the sleeper looks at whatever else it waits for.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::thread::futex;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use tidewire_bus::Waker;

/// The exit code that shells use for a process that SIGINT has ended: 128 + 2.
const INTERRUPTED_EXIT_CODE: i32 = 130;

/// The signals that end a process in order.
pub const STOP_SIGNALS: [i32; 3] = [SIGINT, SIGTERM, SIGHUP];

/// How often a waiting thread checks its condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How often a condition is checked that may not hold for months.
const RARE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Asks a node to stop, from any thread or signal. All clones share one flag.
#[derive(Clone, Default)]
pub struct Stop {
    flag: Arc<AtomicBool>,
    /// This counts the nudges. It is a futex, since a signal handler can wake nothing else.
    nudges: Arc<AtomicU32>,
    /// The participants whose threads have yet to be woken for the stop.
    wakers: Arc<Mutex<Vec<Waker>>>,
}

impl Stop {
    /// A flag that SIGINT, SIGTERM and SIGHUP set.
    pub fn on_signals() -> anyhow::Result<Self> {
        let stop = Self::default();
        for signal in STOP_SIGNALS {
            signal_hook::flag::register(signal, stop.flag.clone())?;
            stop.nudge_on(signal)?;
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
                stop.flag.clone(),
            )?;
            signal_hook::flag::register(signal, stop.flag.clone())?;
            stop.nudge_on(signal)?;
        }
        Ok(stop)
    }

    pub fn set(&self) {
        self.flag.store(true, Ordering::Release);
        self.nudge();
        self.wake_participants();
    }

    pub fn is_set(&self) -> bool {
        self.flag.load(Ordering::Acquire)
    }

    /// The flag, for libraries that take one.
    pub fn flag(&self) -> &AtomicBool {
        &self.flag
    }

    /// Has the stop also wake the threads that wait on a participant. A signal does so only through
    /// a thread that [sleeps](Self::sleep) on this flag.
    pub fn also_wake(&self, waker: Waker) {
        self.wakers.lock().push(waker);
    }

    fn wake_participants(&self) {
        self.wakers.lock().drain(..).for_each(|waker| waker.wake());
    }

    pub fn nudge(&self) {
        nudge(&self.nudges);
    }

    /// Has a signal nudge the sleepers, after the handlers that are registered for it by now.
    pub fn nudge_on(&self, signal: i32) -> std::io::Result<()> {
        let nudges = self.nudges.clone();
        // SAFETY: the handler only adds to an atomic and makes a system call that keeps no state.
        unsafe { signal_hook::low_level::register(signal, move || nudge(&nudges)) }?;
        Ok(())
    }

    /// The count of nudges. Read it before checking a condition, and pass it to [`Self::sleep`].
    pub fn nudges(&self) -> u32 {
        self.nudges.load(Ordering::Acquire)
    }

    /// Sleeps for at most `timeout`, until the count of nudges is no longer `seen`. Setting the flag
    /// is a nudge. Returns whether there was one.
    pub fn sleep(&self, seen: u32, timeout: Duration) -> bool {
        let timeout = futex::Timespec::try_from(timeout).ok();
        // Every outcome is told by the count.
        let _ = futex::wait(&self.nudges, futex::Flags::PRIVATE, seen, timeout.as_ref());
        if self.is_set() {
            self.wake_participants();
        }
        self.nudges() != seen
    }

    /// Sleeps until the flag is set or `done` returns true.
    pub fn wait_or(&self, done: impl FnMut() -> bool) {
        self.poll_every(POLL_INTERVAL, done);
    }

    /// Like [`Self::wait_or`], for the whole life of a node. Only a nudge has `done` checked at once.
    pub fn rest_or(&self, done: impl FnMut() -> bool) {
        self.poll_every(RARE_POLL_INTERVAL, done);
    }

    fn poll_every(&self, interval: Duration, mut done: impl FnMut() -> bool) {
        loop {
            let seen = self.nudges();
            if self.is_set() || done() {
                return;
            }
            self.sleep(seen, interval);
        }
    }
}

impl std::fmt::Debug for Stop {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("Stop").field(&self.flag).finish()
    }
}

fn nudge(nudges: &AtomicU32) {
    const ALL_SLEEPERS: u32 = i32::MAX as u32;
    nudges.fetch_add(1, Ordering::Release);
    // This fails only for an invalid address.
    let _ = futex::wake(nudges, futex::Flags::PRIVATE, ALL_SLEEPERS);
}
