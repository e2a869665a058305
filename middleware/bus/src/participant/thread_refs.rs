//! Tracks the references that background threads hold to a participant.
//!
//! If a background thread dropped the last reference, the participant would shut down on that
//! thread. A program that exits meanwhile would leave its shared-memory files behind until another
//! participant joins. So dropping a participant waits for these threads.
//!
//! Such a thread keeps only weak references, and upgrades them through [`ThreadRefs`], which counts
//! them. Strong references beyond those counts are the application's.

use std::any::Any;
use std::ops::Deref;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tidewire_transport::dds::Waiters;

use super::core::ParticipantCore;

/// How long a drop waits at most. That is far longer than a background thread holds a reference.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a drop waits at most for a thread that has dropped the last reference, and is leaving
/// the domain. The transports then wait for threads of their own, RustDDS alone for two seconds.
const LEAVING_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct ThreadRefs {
    counts: Mutex<HeldReferences>,
    changed: Condvar,
}

#[derive(Default)]
struct HeldReferences {
    /// The number of [`ThreadGuard`]s.
    threads: usize,
    /// The endpoints that threads hold. Each has one reference to the participant.
    endpoints: Vec<HeldEndpoint>,
}

/// A reader or a writer. Only its identity and its reference count matter.
type AnyEndpoint = Weak<dyn Any + Send + Sync>;

struct HeldEndpoint {
    endpoint: AnyEndpoint,
    /// How many [`EndpointRefs`] contain the endpoint.
    holders: usize,
}

impl HeldReferences {
    /// Whether the participant would stay alive if all background threads let go of it.
    fn is_kept_by_others(&self, core: &Weak<ParticipantCore>) -> bool {
        let references = core.strong_count();
        let kept_only_by_threads =
            self.endpoints.iter().filter(|held| held.endpoint.strong_count() <= held.holders);
        references > self.threads + kept_only_by_threads.count()
    }

    fn add_holder(&mut self, endpoint: AnyEndpoint) {
        match self.position(&endpoint) {
            Some(position) => self.endpoints[position].holders += 1,
            None => self.endpoints.push(HeldEndpoint { endpoint, holders: 1 }),
        }
    }

    fn remove_holder(&mut self, endpoint: &AnyEndpoint) {
        let Some(position) = self.position(endpoint) else { return };
        self.endpoints[position].holders -= 1;
        if self.endpoints[position].holders == 0 {
            self.endpoints.swap_remove(position);
        }
    }

    fn position(&self, endpoint: &AnyEndpoint) -> Option<usize> {
        self.endpoints.iter().position(|held| held.endpoint.ptr_eq(endpoint))
    }
}

impl ThreadRefs {
    /// Upgrades `core` for a background thread.
    pub fn borrow(self: &Arc<Self>, core: &Weak<ParticipantCore>) -> Option<ParticipantRef> {
        // Count first, so that a concurrent drop waits.
        let guard = self.hold();
        core.upgrade().map(|core| ParticipantRef { core, _guard: guard })
    }

    /// Runs `work` on the participant. Returns false if that is gone.
    pub fn with(
        self: &Arc<Self>,
        core: &Weak<ParticipantCore>,
        work: impl FnOnce(&ParticipantCore),
    ) -> bool {
        let Some(core) = self.borrow(core) else { return false };
        work(&core);
        true
    }

    /// Counts the calling thread until the guard is dropped.
    pub fn hold(self: &Arc<Self>) -> ThreadGuard {
        self.counts.lock().threads += 1;
        ThreadGuard(self.clone())
    }

    /// Upgrades `endpoints` for a background thread. Each is counted before it is returned.
    pub fn borrow_endpoints<T: Any + Send + Sync>(
        self: &Arc<Self>,
        endpoints: impl Iterator<Item = Weak<T>>,
    ) -> EndpointRefs<T> {
        let mut counts = self.counts.lock();
        let mut upgraded = Vec::new();
        for weak in endpoints {
            if let Some(endpoint) = weak.upgrade() {
                counts.add_holder(weak);
                upgraded.push(endpoint);
            }
        }
        EndpointRefs { endpoints: upgraded, thread_refs: self.clone() }
    }

    /// Waits until no background thread holds the participant, unless other references keep it
    /// alive anyway. Returns false on timeout.
    pub fn wait_for_release(&self, core: &Weak<ParticipantCore>) -> bool {
        let start = Instant::now();
        let mut counts = self.counts.lock();
        while counts.threads > 0 && !counts.is_kept_by_others(core) {
            let is_leaving = core.strong_count() == 0;
            let timeout = if is_leaving { LEAVING_TIMEOUT } else { SHUTDOWN_TIMEOUT };
            if start.elapsed() >= timeout {
                return false;
            }
            self.changed.wait_until(&mut counts, start + timeout);
        }
        true
    }
}

/// A counted reference: the participant shuts down before the program exits, even if this is the
/// last one.
pub(crate) struct ParticipantRef {
    // This field is dropped before the guard, whose drop signals the release.
    core: Arc<ParticipantCore>,
    _guard: ThreadGuard,
}

impl Deref for ParticipantRef {
    type Target = ParticipantCore;

    fn deref(&self) -> &ParticipantCore {
        &self.core
    }
}

/// Lets transport threads wake the participant's waiting threads.
pub(crate) struct WaiterNotifier {
    pub core: Weak<ParticipantCore>,
    pub thread_refs: Arc<ThreadRefs>,
}

impl Waiters for WaiterNotifier {
    fn ring(&self) -> bool {
        self.thread_refs.borrow(&self.core).is_some_and(|core| core.wakeups.wake_pollers())
    }
}

/// Counts a thread as holding the participant, until it is dropped.
pub(crate) struct ThreadGuard(Arc<ThreadRefs>);

impl Drop for ThreadGuard {
    fn drop(&mut self) {
        self.0.counts.lock().threads -= 1;
        self.0.changed.notify_all();
    }
}

/// Counted references to endpoints of a participant.
pub(crate) struct EndpointRefs<T: Any + Send + Sync> {
    endpoints: Vec<Arc<T>>,
    thread_refs: Arc<ThreadRefs>,
}

impl<T: Any + Send + Sync> Deref for EndpointRefs<T> {
    type Target = [Arc<T>];

    fn deref(&self) -> &Self::Target {
        &self.endpoints
    }
}

impl<T: Any + Send + Sync> Drop for EndpointRefs<T> {
    fn drop(&mut self) {
        for endpoint in self.endpoints.drain(..) {
            let weak: AnyEndpoint = Arc::<T>::downgrade(&endpoint);
            // This may be the last reference, so it stays counted until it is dropped.
            drop(endpoint);
            self.thread_refs.counts.lock().remove_holder(&weak);
        }
        self.thread_refs.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use crossbeam_channel::bounded;
    use tidewire_qos::Qos;

    use super::*;
    use crate::{Participant, RawTopic};

    fn core() -> Arc<ParticipantCore> {
        ParticipantCore::start("p".into(), 1, [1; 12], None, None, Vec::new())
    }

    #[test]
    fn dropping_a_participant_waits_for_threads_that_hold_it() {
        let core = core();
        let (weak, thread_refs) = (Arc::downgrade(&core), core.thread_refs.clone());
        let (here, there) = bounded(1);
        let thread = std::thread::spawn(move || {
            thread_refs.with(&weak, |_| {
                here.send(()).unwrap();
                std::thread::sleep(Duration::from_millis(50));
            })
        });
        there.recv().unwrap();
        let weak = Arc::downgrade(&core);
        drop(Participant::new(core));
        assert!(weak.upgrade().is_none(), "it has left");
        assert!(thread.join().unwrap());
    }

    #[test]
    fn a_thread_that_keeps_an_endpoint_keeps_the_participant() {
        let participant = Participant::new(core());
        let (weak, thread_refs) =
            (Arc::downgrade(&participant.core), participant.core.thread_refs.clone());
        let reader =
            participant.raw_reader(&RawTopic::new("t", "T", false), &Qos::reliable()).unwrap();
        let (here, there) = bounded(1);
        let (kept, refs_of_thread) = (weak.clone(), thread_refs.clone());
        let thread = std::thread::spawn(move || {
            refs_of_thread.with(&kept, |core| {
                let _readers = core.readers();
                here.send(()).unwrap();
                std::thread::sleep(Duration::from_millis(50));
            })
        });
        there.recv().unwrap();
        let start = Instant::now();
        let another = participant.clone();
        drop(another);
        assert!(weak.upgrade().is_some() && start.elapsed() < SHUTDOWN_TIMEOUT, "we keep both");
        drop(reader);
        drop(participant);
        assert!(weak.upgrade().is_none(), "it has left");
        assert!(thread.join().unwrap());
        assert!(thread_refs.counts.lock().endpoints.is_empty());
    }

    #[test]
    fn only_the_last_drop_waits() {
        let core = core();
        let (weak, thread_refs) = (Arc::downgrade(&core), core.thread_refs.clone());
        let (here, there) = bounded(0);
        let (end, ended) = bounded::<()>(0);
        let (kept, refs_of_thread) = (weak.clone(), thread_refs.clone());
        let thread = std::thread::spawn(move || {
            refs_of_thread.with(&kept, |_| {
                here.send(()).unwrap();
                let _ = ended.recv();
            })
        });
        there.recv().unwrap();
        assert!(thread_refs.wait_for_release(&weak), "we keep it");
        drop(core);
        assert!(!thread_refs.wait_for_release(&weak), "the thread alone does");
        drop(end);
        assert!(thread.join().unwrap());
        assert!(thread_refs.wait_for_release(&weak));
    }

    #[test]
    fn a_drop_outwaits_a_thread_that_is_slow_to_leave_the_domain() {
        let core = core();
        let (weak, thread_refs) = (Arc::downgrade(&core), core.thread_refs.clone());
        let guard = thread_refs.hold();
        let thread = std::thread::spawn(move || {
            drop(core);
            std::thread::sleep(SHUTDOWN_TIMEOUT + Duration::from_millis(200));
            drop(guard);
        });
        tidewire_skip::until("it is leaving", || weak.strong_count() == 0);

        assert!(thread_refs.wait_for_release(&weak));
        thread.join().unwrap();
    }

    #[test]
    fn it_leaves_at_once_though_async_readers_have_waited() {
        for _ in 0..20 {
            let core = core();
            let weak = Arc::downgrade(&core);
            core.async_notify().unwrap();
            drop(Participant::new(core));
            assert!(weak.upgrade().is_none(), "it has left");
        }
    }
}
