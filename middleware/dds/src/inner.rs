//! What participant, endpoints and receive thread share.

use std::collections::{HashMap, HashSet, VecDeque};
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock, Weak};

use crossbeam_channel::Sender;
use mio::Registry;
use parking_lot::{Mutex, RwLock};
use tidewire_transport::dds::{DdsEvent, Discovered, Waiters};

use crate::fragments::Fragments;
use crate::inbox::Inbox;
use crate::notifier::Siblings;
use crate::pacing::Pacing;
use crate::poll::{Command, TIMER, WAKE};
use crate::timer::PollTimer;

type Observer = Box<dyn Fn(&DdsEvent) + Send + Sync>;

pub(crate) struct Inner {
    pub discovered: Mutex<Discovered>,
    pub observers: RwLock<Vec<Observer>>,
    pub failed: OnceLock<String>,
    /// How often one of our endpoints was matched.
    pub matches: AtomicU64,
    commands: Sender<Command>,
    waker: mio::Waker,
    pub timer: PollTimer,
    pub pacing: Pacing,
    pub fragments: Arc<Fragments>,
    waiters: OnceLock<Weak<dyn Waiters>>,
    /// The readers that woken threads must drain, and that the next waiter must re-arm.
    fired: Mutex<VecDeque<Weak<Inbox>>>,
    topics: Mutex<HashMap<String, Siblings>>,
    /// Topics that have had a reader.
    read: Mutex<HashSet<String>>,
}

impl Inner {
    /// With a receive thread that takes `commands`, and polls with `registry`.
    pub fn new(registry: &Registry, commands: Sender<Command>) -> io::Result<Self> {
        Ok(Self {
            discovered: Mutex::default(),
            observers: RwLock::default(),
            failed: OnceLock::new(),
            matches: AtomicU64::new(0),
            commands,
            waker: mio::Waker::new(registry, WAKE)?,
            timer: PollTimer::new(registry, TIMER)?,
            pacing: Pacing::default(),
            fragments: Arc::default(),
            waiters: OnceLock::new(),
            fired: Mutex::default(),
            topics: Mutex::default(),
            read: Mutex::default(),
        })
    }

    pub fn command(&self, command: Command) {
        // It fails only after the receive thread has ended, when nothing is left to do.
        if self.commands.send(command).is_ok() {
            let _ = self.waker.wake();
        }
    }

    /// Only the first call has an effect.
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
        self.fired.lock().push_back(inbox.clone());
    }

    /// The queued readers, which stay queued.
    pub fn queued(&self) -> impl Iterator<Item = Arc<Inbox>> {
        let fired = self.fired.lock().clone();
        fired.into_iter().filter_map(|inbox| inbox.upgrade())
    }

    /// Dequeues the queued readers one at a time, so that other woken threads find the rest.
    pub fn dequeue_each(&self, drain: impl Fn(&Inbox)) {
        let count = self.fired.lock().len();
        for _ in 0..count {
            let Some(inbox) = self.fired.lock().pop_front() else { return };
            if let Some(inbox) = inbox.upgrade() {
                drain(&inbox);
            }
        }
    }

    /// Prunes dropped readers.
    pub fn forget_gone(&self) {
        self.fired.lock().retain(|inbox| inbox.strong_count() > 0);
    }

    /// Whether this is the topic's first reader. Later ones find old samples, which RustDDS never
    /// discards.
    pub fn is_first(&self, topic: &str) -> bool {
        self.read.lock().insert(topic.to_owned())
    }

    /// The readers of a topic.
    pub fn siblings(&self, topic: &str) -> Siblings {
        let mut topics = self.topics.lock();
        topics.retain(|_, siblings| !siblings.is_empty());
        topics.entry(topic.to_owned()).or_default().clone()
    }
}
