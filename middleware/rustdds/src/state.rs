//! The state that a participant shares with its endpoints and its receive thread.
//!
//! It has what discovery has found, the channel of commands to the receive thread, and the link to
//! the *waiters*: the application threads that sleep until samples arrive. When RustDDS notifies a
//! reader, the reader's inbox is queued here and the waiters are woken to take its samples.

use std::collections::{HashMap, HashSet, VecDeque};
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock, Weak};

use crossbeam_channel::Sender;
use mio::Registry;
use parking_lot::{Mutex, RwLock};
use tidewire_transport::dds::{DdsEvent, Discovered, Waiters};

use crate::failure::BackendFailure;
use crate::fragments::Reassembler;
use crate::inbox::Inbox;
use crate::notifier::Siblings;
use crate::pacing::EndpointPacing;
use crate::poll::{COMMAND_EVENT, ReceiveCommand, TIMER_EVENT};
use crate::timer::PollTimer;

type DiscoveryObserver = Box<dyn Fn(&DdsEvent) + Send + Sync>;

pub(crate) struct ParticipantState {
    pub discovered: Mutex<Discovered>,
    pub observers: RwLock<Vec<DiscoveryObserver>>,
    /// Why the participant has stopped receiving, if it has.
    pub failure: OnceLock<BackendFailure>,
    /// How often one of our endpoints was matched. Writers watch it to notice new readers cheaply.
    pub match_count: AtomicU64,
    commands: Sender<ReceiveCommand>,
    command_waker: mio::Waker,
    /// Makes the receive thread look at the readers soon, in case no other thread does.
    pub timer: PollTimer,
    pub pacing: EndpointPacing,
    pub reassembler: Arc<Reassembler>,
    waiters: OnceLock<Weak<dyn Waiters>>,
    /// The readers that woken threads must drain, and that the next waiter must re-arm.
    notified_inboxes: Mutex<VecDeque<Weak<Inbox>>>,
    siblings_by_topic: Mutex<HashMap<String, Siblings>>,
    topics_ever_read: Mutex<HashSet<String>>,
}

impl ParticipantState {
    /// Creates the state for a receive thread that listens to `commands`, and polls the sources of
    /// `registry`.
    pub fn new(registry: &Registry, commands: Sender<ReceiveCommand>) -> io::Result<Self> {
        Ok(Self {
            discovered: Mutex::default(),
            observers: RwLock::default(),
            failure: OnceLock::new(),
            match_count: AtomicU64::new(0),
            commands,
            command_waker: mio::Waker::new(registry, COMMAND_EVENT)?,
            timer: PollTimer::new(registry, TIMER_EVENT)?,
            pacing: EndpointPacing::default(),
            reassembler: Arc::default(),
            waiters: OnceLock::new(),
            notified_inboxes: Mutex::default(),
            siblings_by_topic: Mutex::default(),
            topics_ever_read: Mutex::default(),
        })
    }

    /// Sends a command to the receive thread, and wakes it.
    pub fn send(&self, command: ReceiveCommand) {
        // It fails only after the receive thread has ended, when nothing is left to do.
        if self.commands.send(command).is_ok() {
            let _ = self.command_waker.wake();
        }
    }

    /// Marks the participant as stopped. The first reason stays.
    pub fn fail(&self, failure: BackendFailure) {
        let _ = self.failure.set(failure);
    }

    /// Sets how the waiters are woken. Only the first call has an effect.
    pub fn set_waiters(&self, waiters: Weak<dyn Waiters>) {
        let _ = self.waiters.set(waiters);
    }

    /// Wakes the waiting threads, and returns false if there are none. It runs on a RustDDS thread,
    /// which must never drop the last reference to a reader.
    pub fn wake_waiters(&self) -> bool {
        let waiters = self.waiters.get().and_then(Weak::upgrade);
        waiters.is_some_and(|waiters| waiters.ring())
    }

    /// Queues a reader for the waiting threads to drain.
    pub fn queue(&self, inbox: &Weak<Inbox>) {
        self.notified_inboxes.lock().push_back(inbox.clone());
    }

    /// The queued readers, which stay queued.
    pub fn queued(&self) -> impl Iterator<Item = Arc<Inbox>> {
        let notified_inboxes = self.notified_inboxes.lock().clone();
        notified_inboxes.into_iter().filter_map(|inbox| inbox.upgrade())
    }

    /// Dequeues the queued readers one at a time, so that other woken threads find the rest.
    pub fn dequeue_each(&self, drain: impl Fn(&Inbox)) {
        // The count is fixed first, since a busy reader is queued again at once.
        let count = self.notified_inboxes.lock().len();
        for _ in 0..count {
            let Some(inbox) = self.notified_inboxes.lock().pop_front() else { return };
            if let Some(inbox) = inbox.upgrade() {
                drain(&inbox);
            }
        }
    }

    pub fn unqueue_dropped_readers(&self) {
        self.notified_inboxes.lock().retain(|inbox| inbox.strong_count() > 0);
    }

    /// Notes that a topic gets a reader, and returns whether that is its first ever. Later ones
    /// find old samples, which RustDDS never discards.
    pub fn note_first_reader(&self, topic: &str) -> bool {
        self.topics_ever_read.lock().insert(topic.to_owned())
    }

    /// The group of this participant's readers of a topic. Groups that have no reader left are
    /// removed on the way.
    pub fn siblings(&self, topic: &str) -> Siblings {
        let mut siblings_by_topic = self.siblings_by_topic.lock();
        siblings_by_topic.retain(|_, siblings| siblings.is_in_use());
        siblings_by_topic.entry(topic.to_owned()).or_default().clone()
    }
}
