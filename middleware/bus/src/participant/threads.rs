//! The background threads of a participant. Each starts when an endpoint first needs it.
//!
//! A thread runs its task either periodically or after each wake-up of the participant. It holds
//! the participant only for one round at a time, and ends once that is gone.
//!
//! A periodic thread *rests* while nothing happens: samples and changes of discovery wake the
//! participant, so without a wake-up its task would find nothing new. A task that also depends on
//! the time says so with [`NextRound::Due`].

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tidewire_transport::now_ns;
use tokio::sync::Notify;

use super::core::ParticipantCore;
use crate::error::BusError;

/// How often durable writers check for late joiners on shared memory.
const HISTORY_PERIOD: Duration = Duration::from_millis(20);

/// How often deadlines and the liveliness of writers are checked.
const MONITOR_PERIOD: Duration = Duration::from_millis(5);

/// How often the shared-memory queues of readers that must not block their writers are checked. Two
/// periods are well below the default `max_blocking_time`.
const RELIEF_PERIOD: Duration = Duration::from_millis(20);

/// The longest sleep of the listener and async-notifier threads, which bounds a participant's
/// shutdown.
const LISTEN_PERIOD: Duration = Duration::from_millis(20);

/// A periodic thread rests after this many rounds without a wake-up. It takes more than one round
/// to see that a reader is behind.
const ROUNDS_BEFORE_REST: u32 = 4;

/// A rest lasts at most this many periods, since some findings of a take, such as a lost sample,
/// come with no wake-up.
const MAX_REST_PERIODS: u32 = 400;

/// What a periodic task needs after a round.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NextRound {
    /// It has a timer or unfinished work.
    Due,
    OnWakeup,
}

impl NextRound {
    pub(super) fn due_if(is_due: bool) -> Self {
        if is_due { Self::Due } else { Self::OnWakeup }
    }
}

/// Each field is set by the one caller that goes on to start that thread.
#[derive(Default)]
pub(super) struct StartedThreads {
    late_joiners: OnceLock<()>,
    monitor: OnceLock<()>,
    relief: OnceLock<()>,
    listener: OnceLock<()>,
    async_notify: OnceLock<Arc<Notify>>,
}

impl ParticipantCore {
    /// Starts the thread that sends history to late joiners on shared memory, unless it is running.
    pub fn start_serving_late_joiners(self: &Arc<Self>) -> Result<(), BusError> {
        self.spawn_periodic(HISTORY_PERIOD, "tidewire-late", &self.threads.late_joiners, |core| {
            let mut has_served_all = true;
            for writer in core.writers().iter() {
                has_served_all &= writer.try_serve_late_joiners();
            }
            NextRound::due_if(!has_served_all)
        })
    }

    /// Starts the thread that checks deadlines and liveliness, unless it is running.
    pub fn start_monitor(self: &Arc<Self>) -> Result<(), BusError> {
        self.spawn_periodic(MONITOR_PERIOD, "tidewire-watch", &self.threads.monitor, |core| {
            let now = now_ns();
            let mut must_wake = false;
            let mut has_timers = false;
            for reader in core.readers().iter() {
                must_wake |= reader.monitor(now);
                must_wake |= reader.monitor_liveliness();
                has_timers |= reader.has_timers();
            }
            for writer in core.writers().iter() {
                must_wake |= writer.monitor(now);
                has_timers |= writer.has_deadline();
            }
            if must_wake {
                core.wakeups.wake();
            }
            NextRound::due_if(has_timers)
        })
    }

    /// Starts the thread that keeps readers from holding up local writers, unless it is running.
    pub fn start_relief(self: &Arc<Self>) -> Result<(), BusError> {
        self.spawn_periodic(RELIEF_PERIOD, "tidewire-relief", &self.threads.relief, |core| {
            let mut must_wake = false;
            for reader in core.readers().iter() {
                must_wake |= reader.relieve_writers();
            }
            if must_wake {
                core.wakeups.wake();
            }
            NextRound::OnWakeup
        })
    }

    /// Starts the thread that calls listeners for shared-memory samples, unless it is running.
    pub fn start_listening(self: &Arc<Self>) -> Result<(), BusError> {
        if self.threads.listener.set(()).is_err() {
            return Ok(());
        }
        self.spawn_on_wake("tidewire-listen", |core| {
            for reader in core.readers().iter() {
                reader.call_listener();
            }
        })?;
        Ok(())
    }

    /// What async readers wait on: one thread per participant turns wake-ups into notifications.
    pub fn async_notify(self: &Arc<Self>) -> Result<Arc<Notify>, std::io::Error> {
        if let Some(notify) = self.threads.async_notify.get() {
            return Ok(notify.clone());
        }
        let notify = Arc::new(Notify::new());
        if self.threads.async_notify.set(notify.clone()).is_err() {
            // Another caller was first, and starts the thread.
            return self.async_notify();
        }
        let waiters = notify.clone();
        self.spawn_on_wake("tidewire-async", move |_| waiters.notify_waiters())?;
        Ok(notify)
    }

    /// Runs `task` periodically on a new thread while the participant lives, unless `started` is
    /// set.
    pub(super) fn spawn_periodic(
        self: &Arc<Self>,
        period: Duration,
        name: &str,
        started: &OnceLock<()>,
        task: fn(&Self) -> NextRound,
    ) -> Result<(), BusError> {
        if started.set(()).is_err() {
            // The thread may be resting, and has a new endpoint to look after.
            self.wakeups.wake();
            return Ok(());
        }
        let weak = Arc::downgrade(self);
        let thread_refs = self.thread_refs.clone();
        let wakeups = self.wakeups.clone();
        std::thread::Builder::new().name(name.into()).spawn(move || {
            let mut seen = wakeups.epoch();
            let mut quiet_rounds = 0;
            loop {
                if quiet_rounds >= ROUNDS_BEFORE_REST {
                    wakeups.sleep_since(seen, period * MAX_REST_PERIODS);
                }
                std::thread::sleep(period);

                // The epoch is read first, so that a wake-up during the round prevents the rest.
                let epoch = wakeups.epoch();
                let Some(core) = thread_refs.borrow(&weak) else { return };
                let next_round = task(&core);
                let is_quiet = next_round == NextRound::OnWakeup && epoch == seen;
                quiet_rounds = if is_quiet { ROUNDS_BEFORE_REST.min(quiet_rounds + 1) } else { 0 };
                seen = epoch;
            }
        })?;
        Ok(())
    }

    /// Runs `task` on a new thread after each wake-up, while the participant lives.
    fn spawn_on_wake(
        self: &Arc<Self>,
        name: &str,
        task: impl Fn(&Self) + Send + 'static,
    ) -> std::io::Result<()> {
        let weak = Arc::downgrade(self);
        let thread_refs = self.thread_refs.clone();
        let mut seen = self.wakeups.epoch();
        std::thread::Builder::new().name(name.into()).spawn(move || {
            while let Some(core) = thread_refs.borrow(&weak) {
                core.wait_since(seen, LISTEN_PERIOD);
                // Read the epoch first, so that later arrivals end the next wait.
                seen = core.wakeups.epoch();
                task(&core);
            }
        })?;
        Ok(())
    }
}
