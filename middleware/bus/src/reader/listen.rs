//! Listeners: callbacks on the thread that receives the samples, which saves a wake-up.
//!
//! ```
//! use std::sync::mpsc;
//! use std::time::Duration;
//! use tidewire_bus::Participant;
//! use tidewire_qos::Qos;
//! use tidewire_types::bench::Block64;
//!
//! let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
//! let reader = bus.reader::<Block64>("blocks", &Qos::reliable())?;
//! let (found, heard) = mpsc::channel();
//! reader.on_data(move |reader| {
//!     while let Ok(Some(sample)) = reader.take() {
//!         let _ = found.send(sample.data.data[0]);
//!     }
//! })?;
//! let writer = bus.writer::<Block64>("blocks", &Qos::reliable())?;
//! writer.wait_for_readers(1, Duration::from_secs(10))?;
//! writer.write(&Block64 { data: [7; 64] })?;
//! assert_eq!(heard.recv_timeout(Duration::from_secs(10))?, 7);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use parking_lot::Mutex;
use tidewire_idl::TypeSupport;

use super::core::ReaderCore;
use super::raw::RawReader;
use super::typed::Reader;
use crate::error::BusError;

type Call = Box<dyn FnMut() + Send>;

#[derive(Default)]
pub(super) struct Listener {
    /// Fast path: a reader without a listener pays only for this flag.
    set: AtomicBool,
    /// Arrivals that no call has been made for yet.
    pending: AtomicU32,
    slot: Mutex<Slot>,
}

#[derive(Default)]
struct Slot {
    /// `None` while it runs.
    call: Option<Call>,
    /// Detects that the listener was replaced during a call.
    generation: u64,
}

impl Listener {
    pub(super) fn set(&self, call: Option<Call>) {
        let mut slot = self.slot.lock();
        slot.generation += 1;
        self.set.store(call.is_some(), Ordering::Release);
        let before = std::mem::replace(&mut slot.call, call);
        drop(slot);
        // Its captures may run arbitrary code when dropped, so not under the lock.
        drop(before);
    }

    /// Calls the listener, or leaves that to the thread that is already inside it. Returns false if
    /// none is set.
    #[inline]
    pub fn arrived(&self) -> bool {
        self.set.load(Ordering::Acquire) && self.run()
    }

    pub fn is_set(&self) -> bool {
        self.set.load(Ordering::Acquire)
    }

    fn run(&self) -> bool {
        // One call at a time, without blocking: an arrival during a call triggers another call.
        if self.pending.fetch_add(1, Ordering::AcqRel) > 0 {
            return true;
        }
        loop {
            let seen = self.pending.load(Ordering::Acquire);
            self.call();
            if self.pending.compare_exchange(seen, 0, Ordering::AcqRel, Ordering::Acquire).is_ok() {
                return true;
            }
        }
    }

    fn call(&self) {
        let (call, generation) = {
            let mut slot = self.slot.lock();
            (slot.call.take(), slot.generation)
        };
        let Some(mut call) = call else { return };
        let ended = catch_unwind(AssertUnwindSafe(&mut call));
        let mut slot = self.slot.lock();
        if slot.generation != generation {
            // The listener was replaced or removed.
            drop(slot);
            drop(call);
        } else if ended.is_ok() {
            slot.call = Some(call);
        } else {
            self.set.store(false, Ordering::Release);
            tracing::error!("a listener has panicked: it is no longer called");
        }
    }
}

impl ReaderCore {
    fn listen(
        self: &Arc<Self>,
        mut call: impl FnMut(Arc<Self>) + Send + 'static,
    ) -> Result<(), BusError> {
        if self.participant.shm.is_some() {
            self.participant.start_listening()?;
        }
        let (weak, thread_refs) = (Arc::downgrade(self), self.participant.thread_refs.clone());
        self.incoming.listener.set(Some(Box::new(move || {
            let _hold = thread_refs.hold();
            if let Some(reader) = weak.upgrade() {
                call(reader);
            }
        })));
        self.set_called(true);
        // For samples that arrived earlier.
        self.call_listener();
        Ok(())
    }

    fn no_listener(&self) {
        self.set_called(false);
        self.incoming.listener.set(None);
    }

    fn set_called(&self, called: bool) {
        if let Some(dds) = &self.dds {
            dds.set_called(called);
        }
    }

    /// Calls the listener for samples that may have arrived through shared memory.
    pub fn call_listener(&self) {
        self.incoming.listener.arrived();
    }
}

impl<T: TypeSupport> Reader<T> {
    /// Calls `listener` when samples may have arrived: `on_data_available` of a DataReaderListener
    /// (DDS 1.4, 2.2.2.5.7). It replaces the previous listener, and is called once immediately. It
    /// should take until nothing is left, and may find nothing. Calls never overlap.
    ///
    /// For DDS samples it runs on the receive thread, which all readers of the participant share.
    /// It must therefore be brief, and must not wait for samples or acknowledgments: a RELIABLE
    /// write that finds its window full fails only after `max_blocking_time`. For shared memory, a
    /// thread of the participant calls it.
    ///
    /// # Errors
    /// [`BusError::Thread`] if that thread cannot be started.
    pub fn on_data(
        &self,
        mut listener: impl FnMut(&Self) + Send + 'static,
    ) -> Result<(), BusError> {
        self.core.listen(move |core| listener(&Self::of(core)))
    }

    /// Removes the listener. A call in progress on another thread may still finish.
    pub fn no_listener(&self) {
        self.core.no_listener();
    }
}

impl RawReader {
    /// As [`Reader::on_data`].
    ///
    /// # Errors
    /// As for [`Reader::on_data`].
    pub fn on_data(
        &self,
        mut listener: impl FnMut(&Self) + Send + 'static,
    ) -> Result<(), BusError> {
        self.core.listen(move |core| listener(&Self { core }))
    }

    /// As [`Reader::no_listener`].
    pub fn no_listener(&self) {
        self.core.no_listener();
    }
}
