//! A reader's notifier: the waker that RustDDS calls on its own thread when a sample arrives.
//!
//! Waking the receive thread, which then wakes the waiters, would cost one more wake-up than plain
//! RustDDS. So waiting threads are woken directly and fetch the samples themselves, polling threads
//! find the notifier fired, and the receive thread is woken only if there is neither.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::task::Wake;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_transport::now_ns;

use crate::inbox::Inbox;
use crate::inner::Inner;
use crate::poll::Command;

/// A thread that polled within this time is expected to poll again.
const POLLER_TIMEOUT: Duration = Duration::from_millis(1);

/// Pollers check at least this often without a notification. RustDDS sends none for samples that it
/// releases after giving up on earlier ones.
const RECHECK_PERIOD: Duration = Duration::from_millis(1);

pub(crate) struct Notifier {
    token: usize,
    inbox: Weak<Inbox>,
    inner: Arc<Inner>,
    siblings: Siblings,
    /// Whether it fired since the last [`take_fired`](Self::take_fired). RustDDS fires it once per arming.
    fired: AtomicBool,
    /// Whether a thread has checked since then without re-arming it.
    seen: AtomicBool,
    /// Whether it is in the waiters' queue.
    queued: AtomicBool,
    /// Whether a listener gets the samples, on the receive thread.
    called: AtomicBool,
    /// The times of the last check and the last poll, in ns since the Unix epoch.
    checked: AtomicI64,
    polled: AtomicI64,
}

/// The readers of a topic in one participant. They share RustDDS's topic cache. When a missing
/// sample arrives and releases later ones, RustDDS notifies only one of them.
#[derive(Clone, Default)]
pub(crate) struct Siblings(Arc<Mutex<Vec<Weak<Notifier>>>>);

impl Siblings {
    pub fn join(&self, notifier: &Arc<Notifier>) {
        let mut notifiers = self.0.lock();
        notifiers.retain(|other| other.strong_count() > 0);
        notifiers.push(Arc::downgrade(notifier));
    }

    /// Whether all of them are gone.
    pub fn is_empty(&self) -> bool {
        self.0.lock().iter().all(|notifier| notifier.strong_count() == 0)
    }

    fn is_single(&self) -> bool {
        self.0.lock().len() < 2
    }

    fn all(&self) -> Vec<Arc<Notifier>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Notifier {
    /// It starts as fired, so that the first check arms it.
    pub fn new(token: usize, inbox: Weak<Inbox>, inner: Arc<Inner>, siblings: Siblings) -> Self {
        Self {
            token,
            inbox,
            inner,
            siblings,
            fired: AtomicBool::new(true),
            seen: AtomicBool::new(false),
            queued: AtomicBool::new(false),
            called: AtomicBool::new(false),
            checked: AtomicI64::new(0),
            polled: AtomicI64::new(0),
        }
    }

    pub fn token(&self) -> usize {
        self.token
    }

    /// Whether it has fired and was not re-armed since.
    pub fn has_fired(&self) -> bool {
        self.fired.load(Ordering::SeqCst)
    }

    /// Whether it has fired. If so, the caller must re-arm it and then check for samples.
    pub fn take_fired(&self) -> bool {
        let fired = self.has_fired() && self.fired.swap(false, Ordering::SeqCst);
        if fired {
            self.seen.store(false, Ordering::Relaxed);
            self.checked.store(now_ns(), Ordering::Relaxed);
        }
        fired
    }

    /// Like [`take_fired`](Self::take_fired), but without re-arming. Unless another check follows,
    /// the receive thread makes one.
    pub fn peek_fired(&self) -> bool {
        let fired = self.has_fired();
        if fired {
            self.seen.store(true, Ordering::Relaxed);
            self.inner.timer.arm();
        }
        fired
    }

    /// Marks it as fired and seen, when samples arrive too fast to re-arm it.
    pub fn leave_fired(&self) {
        self.force_check();
        self.inner.timer.arm();
    }

    /// Call with the inbox locked.
    pub fn was_seen(&self) -> bool {
        self.seen.load(Ordering::Relaxed)
    }

    /// Forces the next check to fetch and re-arm at once. No notification is in progress that it
    /// could race with.
    pub fn force_check(&self) {
        self.seen.store(true, Ordering::Relaxed);
        self.fired.store(true, Ordering::SeqCst);
    }

    pub fn set_called(&self, called: bool) {
        self.called.store(called, Ordering::SeqCst);
    }

    pub fn is_called(&self) -> bool {
        self.called.load(Ordering::SeqCst)
    }

    /// Marks it as removed from the waiters' queue.
    pub fn dequeued(&self) {
        self.queued.store(false, Ordering::SeqCst);
    }

    /// Records a poll.
    pub fn poll(&self) {
        let now = now_ns();
        self.polled.store(now, Ordering::Relaxed);
        if !is_within(now, self.checked.load(Ordering::Relaxed), RECHECK_PERIOD) {
            self.force_check();
        }
    }

    /// Whether a thread is polling, and will find new samples by itself. It may be preempted right
    /// now, for example by a thread of RustDDS.
    fn is_polled(&self) -> bool {
        is_within(now_ns(), self.polled.load(Ordering::Relaxed), POLLER_TIMEOUT)
    }

    /// RustDDS holds its waker's lock during this call, so it must not touch a reader.
    fn fire(&self) {
        self.notify(&self.siblings.all());
    }

    /// Notifies the siblings after samples were found. RustDDS may have reported released samples
    /// only to this reader, and while its notifier was not armed.
    pub fn notify_siblings(&self) {
        if self.siblings.is_single() {
            return;
        }
        let mut silent = self.siblings.all();
        silent
            .retain(|notifier| !std::ptr::eq(&raw const **notifier, self) && !notifier.has_fired());
        if !silent.is_empty() {
            self.notify(&silent);
        }
    }

    fn notify(&self, notifiers: &[Arc<Self>]) {
        for notifier in notifiers {
            notifier.fired.store(true, Ordering::SeqCst);
            if !notifier.is_called() && !notifier.queued.swap(true, Ordering::SeqCst) {
                self.inner.queue(&notifier.inbox);
            }
        }
        let attended = self.inner.wake_waiters();
        for notifier in notifiers {
            if notifier.is_called() || !(attended || notifier.is_polled()) {
                self.inner.command(Command::Arrived(notifier.token));
            } else if !attended {
                // In case it does not poll again.
                self.inner.timer.arm();
            }
        }
    }
}

fn is_within(now: i64, time: i64, within: Duration) -> bool {
    u128::from(now.saturating_sub(time).unsigned_abs()) < within.as_nanos()
}

impl Wake for Notifier {
    fn wake(self: Arc<Self>) {
        self.fire();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.fire();
    }
}

#[cfg(test)]
mod tests {
    use crossbeam_channel::Receiver;

    use super::*;

    /// Two armed notifiers of a topic, and the receive thread's commands. No thread waits or polls.
    fn two() -> (mio::Poll, [Arc<Notifier>; 2], Receiver<Command>) {
        let poll = mio::Poll::new().unwrap();
        let (commands, commands_of) = crossbeam_channel::unbounded();
        let inner = Arc::new(Inner::new(poll.registry(), commands).unwrap());
        let siblings = Siblings::default();
        let notifiers = [7, 8].map(|token| {
            let notifier =
                Arc::new(Notifier::new(token, Weak::new(), inner.clone(), siblings.clone()));
            siblings.join(&notifier);
            assert!(notifier.take_fired(), "it starts as fired");
            notifier
        });
        (poll, notifiers, commands_of)
    }

    fn commands_of(commands_of: &Receiver<Command>) -> Vec<usize> {
        let tokens = commands_of.try_iter().map(|command| match command {
            Command::Arrived(token) => token,
            _ => panic!("something else than an arrival"),
        });
        tokens.collect()
    }

    #[test]
    fn the_readers_of_a_topic_are_notified_together() {
        let (_poll, [a, b], commands) = two();
        a.wake_by_ref();
        assert_eq!(commands_of(&commands), [7, 8]);
        assert!(a.has_fired() && b.has_fired());
    }

    #[test]
    fn finding_samples_notifies_siblings_that_have_not_fired() {
        let (_poll, [a, b], commands) = two();
        a.notify_siblings();
        assert_eq!(commands_of(&commands), [8]);
        // Both are already fired, so neither notifies the other again.
        assert!(b.has_fired());
        a.wake_by_ref();
        commands_of(&commands);
        a.notify_siblings();
        assert!(commands_of(&commands).is_empty());
    }

    #[test]
    fn a_notifier_that_was_seen_is_rearmed_at_the_next_check() {
        let (_poll, [a, _b], _commands) = two();
        assert!(!a.peek_fired() && !a.was_seen());
        a.wake_by_ref();
        assert!(a.peek_fired() && a.was_seen() && a.has_fired());
        assert!(a.take_fired() && !a.was_seen() && !a.has_fired());
    }
}
