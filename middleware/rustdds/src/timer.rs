//! A timer that makes the receive thread check the readers soon, without waking it now.
//!
//! An application thread that waits or polls takes its samples itself, which saves a wake-up. But
//! it may not come back for the next ones. This timer is the safety net for that case.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};

use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};

/// The longest time for which samples wait until the receive thread takes over.
const DELAY_NS: i64 = 1_000_000;

/// A one-shot timer among the receive thread's events. Arming it costs a system call, but at most
/// one per [`DELAY_NS`].
pub(crate) struct PollTimer {
    timer: OwnedFd,
    is_armed: AtomicBool,
}

impl PollTimer {
    pub fn new(registry: &Registry, token: Token) -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
        registry.register(&mut SourceFd(&timer.as_raw_fd()), token, Interest::READABLE)?;
        Ok(Self { timer, is_armed: AtomicBool::new(false) })
    }

    /// Starts the timer unless it runs already. Call it after the change that the receive thread
    /// must see.
    pub fn arm(&self) {
        if self.is_armed.swap(true, Ordering::SeqCst) {
            return;
        }

        let once = Itimerspec {
            it_interval: Timespec { tv_sec: 0, tv_nsec: 0 },
            it_value: Timespec { tv_sec: 0, tv_nsec: DELAY_NS },
        };
        // It cannot fail on our own timer.
        let _ = timerfd_settime(&self.timer, TimerfdTimerFlags::empty(), &once);
    }

    /// The receive thread calls this before it checks the readers, so that any later change arms
    /// the timer again.
    pub fn acknowledge_expiry(&self) {
        // Reading the count of expiries resets the descriptor.
        let _ = rustix::io::read(&self.timer, &mut [0; 8]);
        self.is_armed.store(false, Ordering::SeqCst);
    }
}
