//! A thread that sends an outbox to one receiver, and retries with exponential backoff.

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

/// The way to one receiver.
pub(super) trait Transport: Send + 'static {
    /// Names the receiver in messages, and so must contain no secret.
    fn receiver(&self) -> String;
    fn send(&self, body: &[u8]) -> Reply;
}

pub(super) enum Reply {
    Accepted,
    /// A permanent failure, with the reason.
    Rejected(String),
    /// A transient failure: the request is retried.
    Retry(String),
}

/// The pending notifications of one receiver.
pub(super) trait Outbox: Send + 'static {
    /// The body of the next request, if one is due at `now`.
    fn next(&mut self, now: Instant) -> Option<Vec<u8>>;
    /// When the next request is due even if no alert changes.
    fn next_due(&self) -> Option<Instant>;
    /// Records that the last request was accepted, or permanently rejected.
    fn acknowledge(&mut self, accepted: bool, now: Instant);
    /// The numbers of waiting and of dropped alerts.
    fn counts(&self) -> (usize, u64);
}

pub(super) struct Sender<O>(Arc<Shared<O>>);

struct Shared<O> {
    receiver: String,
    state: Mutex<State<O>>,
    wakeup: Condvar,
}

struct State<O> {
    outbox: O,
    stopping: bool,
    ended: bool,
    /// The messages that the receiver has accepted.
    sent: u64,
    trouble: Option<String>,
}

impl<O: Outbox> Sender<O> {
    pub fn start(outbox: O, transport: impl Transport, pauses: Pauses) -> Result<Self, AlertError> {
        let state = State { outbox, stopping: false, ended: false, sent: 0, trouble: None };
        let shared =
            Shared { receiver: transport.receiver(), state: state.into(), wakeup: Condvar::new() };
        let shared = Arc::new(shared);
        let work = shared.clone();
        let send_loop = move || {
            work.send_loop(&transport, pauses);
            work.state.lock().ended = true;
            work.wakeup.notify_all();
        };
        thread::Builder::new()
            .name("alerts".into())
            .spawn(send_loop)
            .map_err(AlertError::Thread)?;
        Ok(Self(shared))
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

    pub fn sent(&self) -> u64 {
        self.0.state.lock().sent
    }

    /// Asks the thread to exit after one more attempt.
    pub fn stop(&self) {
        self.0.state.lock().stopping = true;
        self.0.wakeup.notify_all();
    }

    /// Waits for the thread to exit.
    pub fn wait(&self, until: Instant) {
        let mut state = self.0.state.lock();
        while !state.ended && !self.0.wakeup.wait_until(&mut state, until).timed_out() {}
    }
}

impl<O: Outbox> Shared<O> {
    fn send_loop(&self, transport: &impl Transport, pauses: Pauses) {
        let backoff = Backoff { initial: pauses.first, max: pauses.most };
        let mut retries = 0u32;
        let mut state = self.state.lock();
        loop {
            let Some(body) = state.outbox.next(Instant::now()) else {
                if state.stopping {
                    return;
                }
                match state.outbox.next_due() {
                    Some(time) => drop(self.wakeup.wait_until(&mut state, time)),
                    None => self.wakeup.wait(&mut state),
                }
                continue;
            };
            let reply = MutexGuard::unlocked(&mut state, || transport.send(&body));
            let (trouble, accepted) = match reply {
                Reply::Accepted => (None, true),
                Reply::Rejected(why) => (Some(why), false),
                Reply::Retry(why) => {
                    self.log_health(&mut state, Some(why));
                    if state.stopping {
                        return;
                    }
                    let until = Instant::now() + backoff.delay(retries);
                    while !state.stopping && !self.wakeup.wait_until(&mut state, until).timed_out()
                    {
                    }
                    retries = retries.saturating_add(1);
                    continue;
                }
            };
            state.sent += u64::from(accepted);
            state.outbox.acknowledge(accepted, Instant::now());
            self.log_health(&mut state, trouble);
            retries = 0;
        }
    }

    /// Logs once when a receiver starts failing, and once when it recovers.
    fn log_health(&self, state: &mut State<O>, trouble: Option<String>) {
        let (to, (waiting, dropped)) = (&self.receiver, state.outbox.counts());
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
