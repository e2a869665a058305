//! A thread that delivers notifications to one receiver, and retries with exponential backoff.
//!
//! An [`Outbox`] decides what is sent, and a [`Transport`] how. The thread releases the outbox's
//! lock during each request, so a slow receiver never blocks the evaluation of rules.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use tidewire_text::duration::Backoff;

use crate::error::AlertError;
use crate::status::ReceiverStatus;

/// The delays between retries: each is twice as long as the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pauses {
    /// The first delay.
    pub first: Duration,
    /// The maximum delay.
    pub most: Duration,
}

impl Default for Pauses {
    fn default() -> Self {
        Self { first: Duration::from_secs(1), most: Duration::from_secs(60) }
    }
}

impl Pauses {
    /// The delay after a failure that has followed this many others.
    pub(super) fn after(self, failures: u32) -> Duration {
        Backoff { initial: self.first, max: self.most }.delay(failures)
    }
}

/// A receiver's `Retry-After` is obeyed up to this, so that a wrong clock cannot mute it for good.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(3600);

/// Asks the cluster whether this recorder still leads it.
pub(crate) type LeadCheck = Arc<dyn Fn() -> bool + Send + Sync>;

/// The way to one receiver.
pub(super) trait Transport: Send + 'static {
    /// Names the receiver in messages, and so must contain no secret.
    fn receiver(&self) -> String;
    fn send(&mut self, body: &[u8]) -> DeliveryOutcome;
}

pub(super) enum DeliveryOutcome {
    Accepted,
    /// The receiver does not take this request, but may take another.
    Rejected(String),
    /// The receiver takes no request for now. It may have said for how long.
    Retry {
        why: String,
        after: Option<Duration>,
    },
}

/// The pending notifications of one receiver.
pub(super) trait Outbox: Send + 'static {
    /// The body of the next request, if one is due at `now`.
    fn next(&mut self, now: Instant) -> Option<Vec<u8>>;
    /// What must hold for that request to be sent.
    fn lead_check(&self) -> Option<LeadCheck> {
        None
    }
    /// When the next request is due even if no alert changes.
    fn next_due(&self) -> Option<Instant>;
    /// Records that the last request was accepted or rejected.
    fn acknowledge(&mut self, accepted: bool, now: Instant);
    /// The numbers of waiting and of dropped alerts.
    fn counts(&self) -> (usize, u64);
}

/// The handle of a sender thread. Dropping it does not stop the thread.
pub(super) struct SenderThread<O>(Arc<SenderContext<O>>);

/// What the handle and the thread share.
struct SenderContext<O> {
    receiver: String,
    state: Mutex<SenderState<O>>,
    /// This wakes the thread when it has work or should stop, and the handle when the thread has
    /// ended.
    wakeup: Condvar,
}

struct SenderState<O> {
    outbox: O,
    stopping: bool,
    ended: bool,
    /// The messages that the receiver has accepted.
    sent: u64,
    /// Why the last request failed, if it did.
    trouble: Option<String>,
}

impl<O: Outbox> SenderThread<O> {
    pub fn start(
        outbox: O,
        mut transport: impl Transport,
        pauses: Pauses,
    ) -> Result<Self, AlertError> {
        let state = SenderState { outbox, stopping: false, ended: false, sent: 0, trouble: None };
        let context = SenderContext {
            receiver: transport.receiver(),
            state: state.into(),
            wakeup: Condvar::new(),
        };
        let context = Arc::new(context);

        let thread_context = context.clone();
        let send_loop = move || {
            thread_context.send_loop(&mut transport, pauses);
            thread_context.state.lock().ended = true;
            thread_context.wakeup.notify_all();
        };
        thread::Builder::new()
            .name("alerts".into())
            .spawn(send_loop)
            .map_err(AlertError::Thread)?;
        Ok(Self(context))
    }

    /// Modifies the outbox and wakes the thread.
    pub fn change(&self, change: impl FnOnce(&mut O)) {
        change(&mut self.0.state.lock().outbox);
        self.0.wakeup.notify_all();
    }

    pub fn inspect<T>(&self, inspect: impl FnOnce(&O) -> T) -> T {
        inspect(&self.0.state.lock().outbox)
    }

    pub fn status(&self) -> ReceiverStatus {
        let state = self.0.state.lock();
        let (waiting, dropped) = state.outbox.counts();
        ReceiverStatus {
            to: self.0.receiver.clone(),
            waiting,
            dropped,
            trouble: state.trouble.clone(),
        }
    }

    pub fn forget_trouble(&self) {
        self.0.state.lock().trouble = None;
    }

    pub fn sent(&self) -> u64 {
        self.0.state.lock().sent
    }

    /// Asks the thread to exit after one more attempt.
    pub fn stop(&self) {
        self.0.state.lock().stopping = true;
        self.0.wakeup.notify_all();
    }

    /// Waits for the thread to exit, but not beyond `until`.
    pub fn wait(&self, until: Instant) {
        let mut state = self.0.state.lock();
        self.0.wakeup.wait_while_until(&mut state, |state| !state.ended, until);
    }
}

impl<O: Outbox> SenderContext<O> {
    fn send_loop(&self, transport: &mut impl Transport, pauses: Pauses) {
        let mut retries = 0u32;
        let mut state = self.state.lock();
        loop {
            let Some(body) = state.outbox.next(Instant::now()) else {
                if state.stopping {
                    return;
                }
                match state.outbox.next_due() {
                    Some(time) => {
                        self.wakeup.wait_until(&mut state, time);
                    }
                    None => self.wakeup.wait(&mut state),
                }
                continue;
            };

            let lead_check = state.outbox.lead_check();
            let send = || lead_check.is_none_or(|leads| leads()).then(|| transport.send(&body));
            let Some(reply) = MutexGuard::unlocked(&mut state, send) else {
                if state.stopping {
                    return;
                }
                self.wakeup.wait_for(&mut state, pauses.first);
                continue;
            };
            match reply {
                DeliveryOutcome::Accepted => {
                    state.sent += 1;
                    state.outbox.acknowledge(true, Instant::now());
                    self.set_trouble(&mut state, None);
                    retries = 0;
                }
                DeliveryOutcome::Rejected(why) => {
                    state.outbox.acknowledge(false, Instant::now());
                    self.set_trouble(&mut state, Some(why));
                    retries = 0;
                }
                DeliveryOutcome::Retry { why, after } => {
                    self.set_trouble(&mut state, Some(why));
                    if state.stopping {
                        return;
                    }
                    // New alerts do not cut the pause short. A stop does, for one last attempt.
                    let asked = after.unwrap_or_default().min(MAX_RETRY_AFTER);
                    let until = Instant::now() + pauses.after(retries).max(asked);
                    self.wakeup.wait_while_until(&mut state, |state| !state.stopping, until);
                    if state.stopping && after.is_some() {
                        return;
                    }
                    retries = retries.saturating_add(1);
                }
            }
        }
    }

    /// Notes the outcome of a request. Logs once when a receiver starts failing, and once when it
    /// recovers.
    fn set_trouble(&self, state: &mut SenderState<O>, trouble: Option<String>) {
        let to = &self.receiver;
        let (waiting, dropped) = state.outbox.counts();
        match (&state.trouble, &trouble) {
            (None, Some(why)) => {
                tracing::warn!(waiting, dropped, "cannot deliver alerts to {to}: {why}")
            }
            (Some(_), None) => {
                tracing::warn!(waiting, dropped, "alert delivery to {to} has resumed")
            }
            _ => {}
        }
        state.trouble = trouble;
    }
}
