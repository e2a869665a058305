//! A reader's state, shared by the receive thread, waiting threads and polling threads.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::task::Waker;

use parking_lot::{Mutex, MutexGuard};
use tidewire_idl::Guid;
use tidewire_transport::dds::{DdsSample, Discovered};
use tidewire_transport::{Counter, Prefix};

use crate::cache::CacheSize;
use crate::inner::Inner;
use crate::notifier::{Notifier, Siblings};
use crate::payload::{Context, is_evicted};
use crate::poll::Command;
use crate::reader::Port;

pub(crate) struct Inbox {
    entry: Mutex<Entry>,
    /// Set by a thread that had to drain but found the lock held. The holder then drains again.
    missed: AtomicBool,
    pub notifier: Arc<Notifier>,
    /// The notifier, as RustDDS takes it.
    waker: Waker,
}

impl Inbox {
    pub fn new(token: usize, inner: &Arc<Inner>, siblings: Siblings, entry: Entry) -> Arc<Self> {
        Arc::new_cyclic(|inbox| {
            let notifier = Notifier::new(token, inbox.clone(), inner.clone(), siblings.clone());
            let notifier = Arc::new(notifier);
            siblings.join(&notifier);
            let waker = Waker::from(notifier.clone());
            Self { entry: Mutex::new(entry), missed: AtomicBool::new(false), notifier, waker }
        })
    }

    /// Only before the inbox is shared, or after the participant has failed.
    pub fn lock(&self) -> MutexGuard<'_, Entry> {
        self.entry.lock()
    }

    /// Drains on the receive thread, or leaves that to the thread that holds the lock.
    ///
    /// If the receive thread waited for the lock, pollers would have to hand it over and then stall
    /// until that thread gets a CPU. That takes milliseconds when pollers occupy all cores.
    pub fn arrived(&self, discovered: &Mutex<Discovered>) {
        self.miss();
        while let Some(mut entry) = self.entry.try_lock() {
            self.drain(&mut entry, discovered, None, Rearm::Now);
            drop(entry);
            if !self.was_missed() {
                return;
            }
        }
    }

    /// The receive thread's periodic check of a reader whose notifier may not fire.
    pub fn watch(&self, discovered: &Mutex<Discovered>) {
        if self.notifier.has_fired() {
            self.arrived(discovered);
        }
    }

    /// Delivers the samples that other threads left for the receive thread.
    pub fn take_left(&self, discovered: &Mutex<Discovered>) {
        self.drain(&mut self.entry.lock(), discovered, None, Rearm::Now);
        if self.was_missed() {
            self.arrived(discovered);
        }
    }

    /// Drains on a polling thread, unless the lock is held. Returns whether all known samples were
    /// delivered.
    pub fn poll(&self, inner: &Inner, own: Prefix) -> bool {
        self.notifier.poll();
        self.take(inner, own, Rearm::Lazily)
    }

    /// Drains on a thread that is about to wait, or leaves that to the lock's holder.
    pub fn poll_before_wait(&self, inner: &Inner, own: Prefix) {
        self.notifier.dequeued();
        self.take_all(inner, own, Rearm::Now);
    }

    /// Drains on a thread that was woken, or leaves that to the lock's holder.
    pub fn poll_after_wait(&self, inner: &Inner, own: Prefix) {
        self.take_all(inner, own, Rearm::Lazily);
    }

    /// If the reader has a listener, this notifies the receive thread instead, which calls it.
    fn take_all(&self, inner: &Inner, own: Prefix, rearm: Rearm) {
        if !self.notifier.is_called() {
            self.miss();
            self.take(inner, own, rearm);
        }
    }

    /// Runs on an application thread. Samples that only the receive thread can check are left for it.
    fn take(&self, inner: &Inner, own: Prefix, mut rearm: Rearm) -> bool {
        loop {
            let Some(mut entry) = self.entry.try_lock() else { return false };
            let waited = !entry.parked.is_empty();
            if !waited {
                let run = || self.drain(&mut entry, &inner.discovered, Some(own), rearm);
                if catch_unwind(AssertUnwindSafe(run)).is_err() {
                    let _ = inner.failed.set("a reader panicked inside RustDDS".to_owned());
                    return false;
                }
            }
            let parked = !entry.parked.is_empty();
            drop(entry);
            let missed = self.was_missed();
            if parked && (missed || !waited) {
                inner.command(Command::Drain(self.notifier.token()));
            }
            if parked || !missed {
                return !parked;
            }
            // The thread that found the lock held may be about to wait.
            rearm = Rearm::Now;
        }
    }

    /// Forgets what is known of writers.
    pub fn forget(&self, discovered: &Mutex<Discovered>, stale: impl Fn(&Guid, bool) -> bool) {
        self.entry.lock().same_type.retain(|writer, same| !stale(writer, *same));
        if self.was_missed() {
            self.arrived(discovered);
        }
    }

    fn drain(
        &self,
        entry: &mut Entry,
        discovered: &Mutex<Discovered>,
        poller: Option<Prefix>,
        rearm: Rearm,
    ) {
        // Cleared before the check, so that a later miss is not lost.
        if self.missed.load(Ordering::SeqCst) {
            self.missed.store(false, Ordering::SeqCst);
        }
        let (fired, waker) = match rearm {
            Rearm::Lazily if !self.notifier.was_seen() => (self.notifier.peek_fired(), None),
            _ => (self.notifier.take_fired(), Some(&self.waker)),
        };
        if !fired && entry.parked.is_empty() {
            return;
        }
        let Drained { found, armed } = entry.drain(discovered, poller, waker);
        if waker.is_some() && !armed {
            self.notifier.leave_fired();
        }
        if fired && found {
            self.notifier.notify_siblings();
        }
    }

    fn miss(&self) {
        self.missed.store(true, Ordering::SeqCst);
    }

    /// Call after releasing the lock. Only the holder clears the flag, before it drains, so a
    /// thread that finds the lock held can rely on the holder.
    fn was_missed(&self) -> bool {
        fence(Ordering::SeqCst);
        self.missed.load(Ordering::SeqCst)
    }
}

/// When to re-arm a notifier that has fired.
#[derive(Clone, Copy)]
enum Rearm {
    Now,
    /// At the second check. RustDDS holds the waker's lock while it fires, and the woken thread may
    /// get there first.
    Lazily,
}

struct Drained {
    found: bool,
    armed: bool,
}

pub(crate) struct Entry {
    pub port: Port,
    pub context: Arc<Context>,
    pub topic: String,
    pub type_name: String,
    /// The capacity of the receive cache, and the function that grows it.
    pub cache_size: CacheSize,
    pub grow: Box<dyn Fn(i32) + Send>,
    pub foreign: Arc<Counter>,
    /// Whether a writer's type is ours: RustDDS matches by topic name alone.
    pub same_type: HashMap<Guid, bool>,
    /// Samples that a poller found from a writer that the receive thread has not discovered yet,
    /// and all later ones.
    pub parked: Vec<DdsSample>,
}

impl Entry {
    /// Moves all received samples to the sink, and arms the waker, if given. A poller of the
    /// participant `poller` leaves the samples that only the receive thread can check.
    fn drain(
        &mut self,
        discovered: &Mutex<Discovered>,
        poller: Option<Prefix>,
        notifier: Option<&Waker>,
    ) -> Drained {
        let mut batch = std::mem::take(&mut self.parked);
        let parked = batch.len();
        let Self { port, context, topic, .. } = self;
        let armed = context.enter(|| port.take(&mut batch, topic, notifier));
        let waited = batch.len() - parked;
        if batch.is_empty() {
            return Drained { found: false, armed };
        }
        let largest = batch.iter().map(|sample| sample.payload.len()).max().unwrap_or(0);
        if let Some(cache_size) = self.cache_size.grown(waited, largest) {
            (self.grow)(cache_size);
        }
        for sample in batch.into_iter().filter(|sample| !is_evicted(&sample.payload)) {
            if !self.parked.is_empty()
                || poller.is_some_and(|own| !self.is_known(&sample.writer, own, discovered))
            {
                self.parked.push(sample);
                continue;
            }
            if self.is_ours(&sample.writer, discovered) {
                self.context.sink.deliver(sample);
            } else {
                self.foreign.add(1);
            }
        }
        self.context.sink.flush();
        Drained { found: waited > 0, armed }
    }

    fn is_known(&self, writer: &Guid, own: Prefix, discovered: &Mutex<Discovered>) -> bool {
        self.same_type.contains_key(writer)
            || writer.prefix() == own
            || discovered.lock().writer_type(writer).is_some()
    }

    fn is_ours(&mut self, writer: &Guid, discovered: &Mutex<Discovered>) -> bool {
        if let Some(same) = self.same_type.get(writer) {
            return *same;
        }
        let discovered = discovered.lock();
        // A writer of this very participant is not in the table; the bus has made it with a type.
        let Some(theirs) = discovered.writer_type(writer) else {
            return true;
        };
        let same = theirs == self.type_name;
        if !same {
            tracing::warn!(
                topic = self.topic, ours = self.type_name, theirs, %writer,
                "a writer uses another type on this topic: its samples are dropped"
            );
        }
        self.same_type.insert(*writer, same);
        same
    }
}
