//! Decides which thread *drains* a reader: moves its samples from RustDDS to the reader's sink.
//!
//! Three kinds of thread may do that: the participant's receive thread, an application thread that
//! waits for samples, and one that polls. They share the reader's [`Inbox`]. The move itself is in
//! `delivery`, under the inbox's lock.
//!
//! To drain, a thread normally only tries that lock. If it must not miss samples, it first sets a
//! *drain request*. Whoever holds the lock checks for a request after unlocking, and drains again.
//!
//! RustDDS reports an arrival by *firing* the reader's notifier, which then has to be *re-armed*.
//! Each thread *parks* the samples of a writer that is not discovered yet, until the receive thread
//! has brought discovery up to date. See `docs/decisions/0011-rustdds-wakers.md`.

mod delivery;

use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::task::Waker;

use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_transport::dds::{DdsEvent, Discovered};

use crate::failure::BackendFailure;
use crate::notifier::{Notifier, Siblings};
use crate::poll::ReceiveCommand;
use crate::state::ParticipantState;
pub(crate) use delivery::ReaderDelivery;

/// When to re-arm a notifier that has fired.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rearm {
    Now,
    /// The first drain after the firing leaves it to the second. RustDDS holds the waker's lock
    /// while it fires, and a thread that has just been woken would contend for that lock.
    Lazily,
}

pub(crate) struct Inbox {
    delivery: Mutex<ReaderDelivery>,
    is_drain_requested: AtomicBool,
    pub notifier: Arc<Notifier>,
    /// The notifier, as RustDDS takes it.
    waker: Waker,
}

impl Inbox {
    /// Creates the inbox of the reader `token`, and adds it to the other readers of its topic.
    pub fn new(
        token: usize,
        participant: &Arc<ParticipantState>,
        siblings: Siblings,
        delivery: ReaderDelivery,
    ) -> Arc<Self> {
        Arc::new_cyclic(|inbox| {
            let notifier =
                Notifier::new(token, inbox.clone(), participant.clone(), siblings.clone());
            let notifier = Arc::new(notifier);
            siblings.join(&notifier);
            let waker = Waker::from(notifier.clone());
            Self {
                delivery: Mutex::new(delivery),
                is_drain_requested: AtomicBool::new(false),
                notifier,
                waker,
            }
        })
    }

    /// Drains on the receive thread, or leaves that to the thread that holds the lock.
    ///
    /// If the receive thread waited for the lock, pollers would have to hand it over and then stall
    /// until that thread gets a CPU. That takes milliseconds when pollers occupy all cores.
    pub fn drain_on_receive_thread(&self, participant: &ParticipantState) {
        self.request_drain();
        while let Some(mut delivery) = self.delivery.try_lock() {
            self.drain_and_report_parked(&mut delivery, participant);
            drop(delivery);
            if !self.has_drain_request() {
                return;
            }
        }
    }

    /// Takes over on the receive thread if no other thread has re-armed the notifier.
    pub fn drain_if_unarmed(&self, participant: &ParticipantState) {
        if self.notifier.has_fired() {
            self.drain_on_receive_thread(participant);
        }
    }

    /// The writers of the samples that are parked now.
    pub fn parked_writers(&self, participant: &ParticipantState) -> HashSet<Guid> {
        let writers = self.delivery.lock().parked_writers();
        self.serve_drain_request(participant);
        writers
    }

    /// Delivers the parked samples on the receive thread. It must have updated discovery since it
    /// got `writers` from [`parked_writers`](Self::parked_writers).
    pub fn deliver_parked(&self, writers: HashSet<Guid>, participant: &ParticipantState) {
        // No other thread can deliver them, so this one waits for the lock.
        let mut delivery = self.delivery.lock();
        delivery.accept_unknown(writers, &participant.discovered);
        self.drain_and_report_parked(&mut delivery, participant);
        drop(delivery);
        self.serve_drain_request(participant);
    }

    fn drain_and_report_parked(
        &self,
        delivery: &mut ReaderDelivery,
        participant: &ParticipantState,
    ) {
        self.drain_locked(delivery, &participant.discovered, Rearm::Now);
        if delivery.has_parked() {
            participant.send(ReceiveCommand::DeliverParked(self.notifier.token()));
        }
    }

    /// Forgets the checks of writers' types that a discovery event outdates. It runs on the receive
    /// thread.
    pub fn forget_type_checks(&self, event: &DdsEvent, participant: &ParticipantState) {
        self.delivery.lock().forget_type_checks(event);
        self.serve_drain_request(participant);
    }

    /// Wakes the threads that wait on the sink. It ignores drain requests, so it is only for a
    /// participant that has failed.
    pub fn flush_after_failure(&self) {
        self.delivery.lock().context.sink.flush();
    }

    /// Drains on a polling thread, unless the lock is held. Returns whether all known samples were
    /// delivered.
    pub fn poll(&self, participant: &ParticipantState) -> bool {
        self.notifier.note_poll();
        self.drain_on_application_thread(participant, Rearm::Lazily)
    }

    /// Drains on a thread that is about to wait, or leaves that to the lock's holder.
    pub fn poll_before_wait(&self, participant: &ParticipantState) {
        self.notifier.mark_dequeued();
        self.drain_for_waiter(participant, Rearm::Now);
    }

    /// Drains on a thread that was woken, or leaves that to the lock's holder.
    pub fn poll_after_wait(&self, participant: &ParticipantState) {
        self.drain_for_waiter(participant, Rearm::Lazily);
    }

    fn drain_for_waiter(&self, participant: &ParticipantState, rearm: Rearm) {
        // A listener expects to run on the receive thread, which the notifier has woken for it.
        if self.notifier.has_listener() {
            return;
        }
        self.request_drain();
        self.drain_on_application_thread(participant, rearm);
    }

    /// Returns whether all known samples were delivered.
    fn drain_on_application_thread(
        &self,
        participant: &ParticipantState,
        mut rearm: Rearm,
    ) -> bool {
        loop {
            let Some(mut delivery) = self.delivery.try_lock() else { return false };

            // Once samples are parked, the reader is left to the receive thread.
            let had_parked = delivery.has_parked();
            if !had_parked {
                let drain = || self.drain_locked(&mut delivery, &participant.discovered, rearm);
                if catch_unwind(AssertUnwindSafe(drain)).is_err() {
                    participant.fail(BackendFailure::ReaderPanicked);
                    return false;
                }
            }
            let has_parked = delivery.has_parked();
            drop(delivery);

            let is_requested = self.has_drain_request();
            if has_parked {
                // The receive thread learns of newly parked samples, and of a request that this
                // thread cannot serve.
                if !had_parked || is_requested {
                    participant.send(ReceiveCommand::DeliverParked(self.notifier.token()));
                }
                return false;
            }
            if !is_requested {
                return true;
            }

            // The thread that found the lock held may be about to wait, and needs the notifier
            // armed.
            rearm = Rearm::Now;
        }
    }

    /// Drains once, if the notifier has fired or samples are parked.
    fn drain_locked(
        &self,
        delivery: &mut ReaderDelivery,
        discovered: &Mutex<Discovered>,
        rearm: Rearm,
    ) {
        // The request is cleared before the check for samples, so that a later one is not lost.
        if self.is_drain_requested.load(Ordering::SeqCst) {
            self.is_drain_requested.store(false, Ordering::SeqCst);
        }

        let rearms = rearm == Rearm::Now || self.notifier.was_seen();
        let has_fired =
            if rearms { self.notifier.take_fired() } else { self.notifier.peek_fired() };
        if !has_fired && !delivery.has_parked() {
            return;
        }

        let waker = rearms.then_some(&self.waker);
        let outcome = delivery.drain(discovered, waker);
        if rearms && !outcome.is_armed {
            self.notifier.leave_fired();
        }
        if has_fired && outcome.has_new_samples {
            self.notifier.notify_siblings();
        }
    }

    fn request_drain(&self) {
        self.is_drain_requested.store(true, Ordering::SeqCst);
    }

    /// Call after releasing the lock. Only the holder clears the flag, before it drains, so a
    /// thread that finds the lock held can rely on the holder.
    fn has_drain_request(&self) -> bool {
        // The fence keeps the load from moving before the unlock.
        fence(Ordering::SeqCst);
        self.is_drain_requested.load(Ordering::SeqCst)
    }

    /// Drains for the threads that found the lock held by the receive thread.
    fn serve_drain_request(&self, participant: &ParticipantState) {
        if self.has_drain_request() {
            self.drain_on_receive_thread(participant);
        }
    }
}
