//! Tracks the references that background threads hold to a participant.
//!
//! If a background thread dropped the last reference, the participant would shut down on that
//! thread. A program that exits meanwhile would leave its shared-memory files behind until another
//! participant joins. So dropping a participant waits for these threads.

use std::any::Any;
use std::ops::Deref;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tidewire_transport::dds::Waiters;

use super::core::ParticipantCore;

/// Far longer than a background thread holds a reference.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct ThreadRefs {
    counts: Mutex<Counts>,
    changed: Condvar,
}

#[derive(Default)]
struct Counts {
    threads: usize,
    /// The endpoints that they hold, which also keep the participant alive, with a count each.
    endpoints: Vec<(Weak<dyn Any + Send + Sync>, usize)>,
}

impl Counts {
    fn is_kept_by_others(&self, core: &Weak<ParticipantCore>) -> bool {
        let alone = |(endpoint, times): &&(Weak<_>, usize)| endpoint.strong_count() <= *times;
        core.strong_count() > self.threads + self.endpoints.iter().filter(alone).count()
    }

    fn position(&mut self, endpoint: &Weak<dyn Any + Send + Sync>) -> Option<usize> {
        self.endpoints.iter().position(|(other, _)| other.ptr_eq(endpoint))
    }
}

impl ThreadRefs {
    /// Upgrades `core` for a background thread.
    pub fn borrow(self: &Arc<Self>, core: &Weak<ParticipantCore>) -> Option<ParticipantRef> {
        // Count first, so that a concurrent drop waits.
        let hold = self.hold();
        core.upgrade().map(|core| ParticipantRef { core, _hold: hold })
    }

    pub fn with(
        self: &Arc<Self>,
        core: &Weak<ParticipantCore>,
        work: impl FnOnce(&ParticipantCore),
    ) -> bool {
        self.borrow(core).map(|core| work(&core)).is_some()
    }

    /// Counts the calling thread until the guard is dropped.
    pub fn hold(self: &Arc<Self>) -> ThreadGuard {
        self.counts.lock().threads += 1;
        ThreadGuard(self.clone())
    }

    /// Upgrades `endpoints` for a background thread. Each is counted before it is returned.
    pub fn keep<T: Any + Send + Sync>(
        self: &Arc<Self>,
        endpoints: impl Iterator<Item = Weak<T>>,
    ) -> EndpointRefs<T> {
        let mut counts = self.counts.lock();
        let keep = |weak: Weak<T>| {
            let endpoint = weak.upgrade()?;
            let weak: Weak<dyn Any + Send + Sync> = weak;
            match counts.position(&weak) {
                Some(position) => counts.endpoints[position].1 += 1,
                None => counts.endpoints.push((weak, 1)),
            }
            Some(endpoint)
        };
        EndpointRefs { endpoints: endpoints.filter_map(keep).collect(), thread_refs: self.clone() }
    }

    /// Waits until no background thread holds the participant, unless other references keep it
    /// alive anyway. Returns false on timeout.
    pub fn wait(&self, core: &Weak<ParticipantCore>) -> bool {
        let deadline = Instant::now() + SHUTDOWN_TIMEOUT;
        let mut counts = self.counts.lock();
        while counts.threads > 0 && !counts.is_kept_by_others(core) {
            if self.changed.wait_until(&mut counts, deadline).timed_out() {
                return false;
            }
        }
        true
    }
}

/// A counted reference: the participant shuts down before the program exits, even if this is the last one.
pub(crate) struct ParticipantRef {
    // Dropped before the guard, whose drop signals the release.
    core: Arc<ParticipantCore>,
    _hold: ThreadGuard,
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
            let weak: Weak<dyn Any + Send + Sync> = Arc::<T>::downgrade(&endpoint);
            // This may be the last reference, so it stays counted until it is dropped.
            drop(endpoint);
            let mut counts = self.thread_refs.counts.lock();
            if let Some(position) = counts.position(&weak) {
                counts.endpoints[position].1 -= 1;
                if counts.endpoints[position].1 == 0 {
                    counts.endpoints.swap_remove(position);
                }
            }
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
        assert!(thread_refs.wait(&weak), "we keep it");
        drop(core);
        assert!(!thread_refs.wait(&weak), "the thread alone does");
        drop(end);
        assert!(thread.join().unwrap());
        assert!(thread_refs.wait(&weak));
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
