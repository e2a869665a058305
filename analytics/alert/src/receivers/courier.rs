//! A thread that carries what is in an outbox to one receiver, and tries again after growing pauses.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use tidewire_text::duration::Backoff;

use super::post::{Post, Reply};
use crate::error::AlertError;
use crate::status::ReceiverStatus;

/// The pauses between tries: each is twice as long as the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pauses {
    /// The first one.
    pub first: Duration,
    /// The longest.
    pub most: Duration,
}

impl Default for Pauses {
    fn default() -> Self {
        Self { first: Duration::from_secs(1), most: Duration::from_secs(60) }
    }
}

/// What one receiver is to be told.
pub(super) trait Outbox: Send + 'static {
    /// The next request, if there is one at `now`.
    fn next(&mut self, now: Instant) -> Option<Vec<u8>>;
    /// When there will be one although nothing new comes.
    fn wakes(&self) -> Option<Instant>;
    /// The last request has been taken, or refused for good.
    fn settle(&mut self, taken: bool, now: Instant);
    /// Alerts that wait, and alerts that were dropped.
    fn counts(&self) -> (usize, u64);
}

pub(super) struct Courier<O>(Arc<Shared<O>>);

struct Shared<O> {
    place: String,
    state: Mutex<State<O>>,
    bell: Condvar,
}

struct State<O> {
    outbox: O,
    stopping: bool,
    ended: bool,
    trouble: Option<String>,
}

impl<O: Outbox> Courier<O> {
    pub fn start(outbox: O, post: Post, pauses: Pauses) -> Result<Self, AlertError> {
        let state = State { outbox, stopping: false, ended: false, trouble: None };
        let shared =
            Shared { place: post.place.clone(), state: state.into(), bell: Condvar::new() };
        let shared = Arc::new(shared);
        let work = shared.clone();
        let carry = move || {
            work.carry(&post, pauses);
            work.state.lock().ended = true;
            work.bell.notify_all();
        };
        thread::Builder::new().name("alerts".into()).spawn(carry).map_err(AlertError::Thread)?;
        Ok(Self(shared))
    }

    /// Changes what is in the outbox.
    pub fn change(&self, change: impl FnOnce(&mut O)) {
        change(&mut self.0.state.lock().outbox);
        self.0.bell.notify_all();
    }

    /// Looks at what is in the outbox.
    pub fn look<T>(&self, look: impl FnOnce(&O) -> T) -> T {
        look(&self.0.state.lock().outbox)
    }

    pub fn status(&self) -> ReceiverStatus {
        let state = self.0.state.lock();
        let (waiting, dropped) = state.outbox.counts();
        ReceiverStatus {
            to: self.0.place.clone(),
            waiting,
            dropped,
            trouble: state.trouble.clone(),
        }
    }

    /// Asks the thread to end after one more try.
    pub fn stop(&self) {
        self.0.state.lock().stopping = true;
        self.0.bell.notify_all();
    }

    /// Waits for the end of the thread.
    pub fn wait(&self, until: Instant) {
        let mut state = self.0.state.lock();
        while !state.ended && !self.0.bell.wait_until(&mut state, until).timed_out() {}
    }
}

impl<O: Outbox> Shared<O> {
    fn carry(&self, post: &Post, pauses: Pauses) {
        let backoff = Backoff { initial: pauses.first, max: pauses.most };
        let mut retries = 0u32;
        let mut state = self.state.lock();
        loop {
            let Some(body) = state.outbox.next(Instant::now()) else {
                if state.stopping {
                    return;
                }
                match state.outbox.wakes() {
                    Some(time) => drop(self.bell.wait_until(&mut state, time)),
                    None => self.bell.wait(&mut state),
                }
                continue;
            };
            let reply = MutexGuard::unlocked(&mut state, || post.send(&body));
            let (trouble, taken) = match reply {
                Reply::Taken => (None, true),
                Reply::Refused(why) => (Some(why), false),
                Reply::NotNow(why) => {
                    self.tell(&mut state, Some(why));
                    if state.stopping {
                        return;
                    }
                    let until = Instant::now() + backoff.delay(retries);
                    while !state.stopping && !self.bell.wait_until(&mut state, until).timed_out() {}
                    retries = retries.saturating_add(1);
                    continue;
                }
            };
            state.outbox.settle(taken, Instant::now());
            self.tell(&mut state, trouble);
            retries = 0;
        }
    }

    /// Says once when a receiver stops taking alerts, and once when it takes them again.
    fn tell(&self, state: &mut State<O>, trouble: Option<String>) {
        let (to, (waiting, dropped)) = (&self.place, state.outbox.counts());
        match (&state.trouble, &trouble) {
            (None, Some(why)) => {
                tracing::warn!(waiting, dropped, "{to} takes no alerts: {why}")
            }
            (Some(_), None) => tracing::warn!(waiting, dropped, "{to} takes alerts again"),
            _ => {}
        }
        state.trouble = trouble;
    }
}
