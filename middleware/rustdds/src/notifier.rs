//! A reader's notifier: the waker that RustDDS calls on its own thread when a sample arrives.
//!
//! Waking the receive thread, which then wakes the waiters, would cost one more wake-up than plain
//! RustDDS. So waiting threads are woken directly and fetch the samples themselves, polling threads
//! find the notifier fired, and the receive thread is woken only if there is neither.
//!
//! RustDDS calls a waker only once, so a notifier goes through these states:
//!
//! | state | meaning |
//! |---|---|
//! | *armed* | RustDDS has the waker, and calls it at the next arrival. |
//! | *fired* | There may be samples, and further arrivals are not reported. |
//! | fired and *seen* | A thread has taken the samples, and left the re-arming to the next. |
//!
//! A *check* is any look for samples. Whenever the next check is uncertain, the participant's timer
//! is armed, so that the receive thread makes it. See `docs/decisions/0011-rustdds-wakers.md`.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::task::Wake;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_transport::now_ns;

use crate::inbox::Inbox;
use crate::poll::ReceiveCommand;
use crate::state::ParticipantState;

/// A thread that polled within this time is expected to poll again.
const POLLER_TIMEOUT: Duration = Duration::from_millis(1);

/// Pollers check at least this often without a notification. RustDDS sends none for samples that it
/// releases after giving up on earlier ones.
const RECHECK_PERIOD: Duration = Duration::from_millis(1);

pub(crate) struct Notifier {
    /// Identifies the reader in commands to the receive thread.
    token: usize,
    inbox: Weak<Inbox>,
    participant: Arc<ParticipantState>,
    siblings: Siblings,
    /// Whether it fired since the last [`take_fired`](Self::take_fired). RustDDS fires it once per
    /// arming.
    fired: AtomicBool,
    /// Whether a thread has checked since then without re-arming it.
    seen: AtomicBool,
    /// Whether the reader's inbox is in the queue of the waiting threads.
    queued: AtomicBool,
    /// Whether a listener gets the samples, on the receive thread.
    has_listener: AtomicBool,
    /// When the notifier was last taken to be re-armed, in ns since the Unix epoch.
    rearmed_at: AtomicI64,
    /// When a thread last polled the reader, in ns since the Unix epoch.
    polled_at: AtomicI64,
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

    /// Whether the group has another handle than this one. Each reader holds one, from before it
    /// joins until it is dropped.
    pub fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    fn is_single(&self) -> bool {
        self.0.lock().len() < 2
    }

    fn living(&self) -> Vec<Arc<Notifier>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Notifier {
    /// It starts as fired, so that the first check arms it.
    pub fn new(
        token: usize,
        inbox: Weak<Inbox>,
        participant: Arc<ParticipantState>,
        siblings: Siblings,
    ) -> Self {
        Self {
            token,
            inbox,
            participant,
            siblings,
            fired: AtomicBool::new(true),
            seen: AtomicBool::new(false),
            queued: AtomicBool::new(false),
            has_listener: AtomicBool::new(false),
            rearmed_at: AtomicI64::new(0),
            polled_at: AtomicI64::new(0),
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
        // The load spares an idle poller the cost of the swap.
        let fired = self.has_fired() && self.fired.swap(false, Ordering::SeqCst);
        if fired {
            self.seen.store(false, Ordering::Relaxed);
            self.rearmed_at.store(now_ns(), Ordering::Relaxed);
        }
        fired
    }

    /// Like [`take_fired`](Self::take_fired), but without re-arming. Unless another check follows,
    /// the receive thread makes one.
    pub fn peek_fired(&self) -> bool {
        let fired = self.has_fired();
        if fired {
            self.seen.store(true, Ordering::Relaxed);
            self.participant.timer.arm();
        }
        fired
    }

    /// Marks it as fired and seen, when samples arrive too fast to re-arm it.
    pub fn leave_fired(&self) {
        self.force_check();
        self.participant.timer.arm();
    }

    /// Whether a check has already put off the re-arming. Call it with the inbox locked.
    pub fn was_seen(&self) -> bool {
        self.seen.load(Ordering::Relaxed)
    }

    /// Forces the next check to fetch and re-arm at once. No notification is in progress that it
    /// could race with.
    pub fn force_check(&self) {
        self.seen.store(true, Ordering::Relaxed);
        self.fired.store(true, Ordering::SeqCst);
    }

    pub fn set_has_listener(&self, has_listener: bool) {
        self.has_listener.store(has_listener, Ordering::SeqCst);
    }

    pub fn has_listener(&self) -> bool {
        self.has_listener.load(Ordering::SeqCst)
    }

    /// Marks it as removed from the waiters' queue.
    pub fn mark_dequeued(&self) {
        self.queued.store(false, Ordering::SeqCst);
    }

    /// Notes that a thread is polling, and forces a check if the last one was too long ago.
    pub fn note_poll(&self) {
        let now = now_ns();
        self.polled_at.store(now, Ordering::Relaxed);
        if !is_within(now, self.rearmed_at.load(Ordering::Relaxed), RECHECK_PERIOD) {
            self.force_check();
        }
    }

    /// Whether a thread is polling, and will find new samples by itself. It may be preempted right
    /// now, for example by a thread of RustDDS.
    fn is_polled(&self) -> bool {
        is_within(now_ns(), self.polled_at.load(Ordering::Relaxed), POLLER_TIMEOUT)
    }

    /// RustDDS holds its waker's lock during this call, so it must not touch a reader.
    fn fire(&self) {
        self.notify(&self.siblings.living());
    }

    /// Notifies the siblings after samples were found. RustDDS may have reported released samples
    /// only to this reader, and while its notifier was not armed.
    pub fn notify_siblings(&self) {
        if self.siblings.is_single() {
            return;
        }
        let mut unfired = self.siblings.living();
        unfired
            .retain(|notifier| !std::ptr::eq(Arc::as_ptr(notifier), self) && !notifier.has_fired());
        if !unfired.is_empty() {
            self.notify(&unfired);
        }
    }

    /// Marks the notifiers as fired, and sees to it that some thread drains each reader.
    fn notify(&self, notifiers: &[Arc<Self>]) {
        // All are queued before the waiters wake, so that these find them.
        for notifier in notifiers {
            notifier.fired.store(true, Ordering::SeqCst);
            if !notifier.has_listener() {
                notifier.queue_for_waiters();
            }
        }
        let has_waiters = self.participant.wake_waiters();

        for notifier in notifiers {
            let needs_receive_thread =
                notifier.has_listener() || (!has_waiters && !notifier.is_polled());
            if needs_receive_thread {
                self.participant.send(ReceiveCommand::Drain(notifier.token));
            } else if !has_waiters {
                // The samples are left to a poller, which may never poll again.
                self.participant.timer.arm();
            }
        }
    }

    fn queue_for_waiters(&self) {
        let was_queued = self.queued.swap(true, Ordering::SeqCst);
        if !was_queued {
            self.participant.queue(&self.inbox);
        }
    }
}

/// Compares two times of the wall clock in either direction, since that clock may be set back.
fn is_within(now: i64, time: i64, limit: Duration) -> bool {
    u128::from(now.saturating_sub(time).unsigned_abs()) < limit.as_nanos()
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
    fn two_siblings() -> (mio::Poll, [Arc<Notifier>; 2], Receiver<ReceiveCommand>) {
        let poll = mio::Poll::new().unwrap();
        let (sender, commands) = crossbeam_channel::unbounded();
        let participant = Arc::new(ParticipantState::new(poll.registry(), sender).unwrap());
        let siblings = Siblings::default();
        let notifiers = [7, 8].map(|token| {
            let notifier =
                Arc::new(Notifier::new(token, Weak::new(), participant.clone(), siblings.clone()));
            siblings.join(&notifier);
            assert!(notifier.take_fired(), "it starts as fired");
            notifier
        });
        (poll, notifiers, commands)
    }

    fn drained_tokens(commands: &Receiver<ReceiveCommand>) -> Vec<usize> {
        let tokens = commands.try_iter().map(|command| match command {
            ReceiveCommand::Drain(token) => token,
            _ => panic!("something else than an arrival"),
        });
        tokens.collect()
    }

    #[test]
    fn the_readers_of_a_topic_are_notified_together() {
        let (_poll, [a, b], commands) = two_siblings();
        a.wake_by_ref();
        assert_eq!(drained_tokens(&commands), [7, 8]);
        assert!(a.has_fired() && b.has_fired());
    }

    #[test]
    fn finding_samples_notifies_siblings_that_have_not_fired() {
        let (_poll, [a, b], commands) = two_siblings();
        a.notify_siblings();
        assert_eq!(drained_tokens(&commands), [8]);
        // Both are already fired, so neither notifies the other again.
        assert!(b.has_fired());
        a.wake_by_ref();
        drained_tokens(&commands);
        a.notify_siblings();
        assert!(drained_tokens(&commands).is_empty());
    }

    #[test]
    fn a_notifier_that_was_seen_is_rearmed_at_the_next_check() {
        let (_poll, [a, _b], _commands) = two_siblings();
        assert!(!a.peek_fired() && !a.was_seen());
        a.wake_by_ref();
        assert!(a.peek_fired() && a.was_seen() && a.has_fired());
        assert!(a.take_fired() && !a.was_seen() && !a.has_fired());
    }

    #[test]
    fn a_group_is_kept_while_its_first_reader_is_being_created() {
        let poll = mio::Poll::new().unwrap();
        let (sender, _commands) = crossbeam_channel::unbounded();
        let participant = ParticipantState::new(poll.registry(), sender).unwrap();
        let not_joined_yet = participant.siblings("speed");
        assert!(Arc::ptr_eq(&not_joined_yet.0, &participant.siblings("speed").0));

        let group = Arc::downgrade(&not_joined_yet.0);
        drop(not_joined_yet);
        participant.siblings("torque");
        assert!(group.upgrade().is_none(), "an unused group is removed");
    }
}
