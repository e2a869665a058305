//! The background threads of a participant. Each starts when an endpoint first needs it.
//!
//! A thread runs its task either periodically or after each wake-up of the participant. It holds
//! the participant only for one round at a time, and ends once that is gone.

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
            for writer in core.writers().iter() {
                writer.serve_late_joiners();
            }
        })
    }

    /// Starts the thread that checks deadlines and liveliness, unless it is running.
    pub fn start_monitor(self: &Arc<Self>) -> Result<(), BusError> {
        self.spawn_periodic(MONITOR_PERIOD, "tidewire-watch", &self.threads.monitor, |core| {
            let now = now_ns();
            let mut must_wake = false;
            for reader in core.readers().iter() {
                must_wake |= reader.monitor(now);
                must_wake |= reader.monitor_liveliness();
            }
            for writer in core.writers().iter() {
                must_wake |= writer.monitor(now);
            }
            if must_wake {
                core.wakeups.wake();
            }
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
        task: fn(&Self),
    ) -> Result<(), BusError> {
        if started.set(()).is_err() {
            return Ok(());
        }
        let weak = Arc::downgrade(self);
        let thread_refs = self.thread_refs.clone();
        std::thread::Builder::new().name(name.into()).spawn(move || {
            loop {
                std::thread::sleep(period);
                let Some(core) = thread_refs.borrow(&weak) else { return };
                task(&core);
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
