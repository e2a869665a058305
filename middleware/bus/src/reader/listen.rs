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

type Callback = Box<dyn FnMut() + Send>;

/// A reader's callback. Any thread may trigger it, but its calls never overlap.
#[derive(Default)]
pub(super) struct DataListener {
    /// A reader without a listener pays only for this flag.
    is_set: AtomicBool,
    /// Counts the arrivals since the listener was last idle. The thread that raises it from zero
    /// makes the calls.
    pending: AtomicU32,
    slot: Mutex<CallbackSlot>,
}

#[derive(Default)]
struct CallbackSlot {
    /// The callback is taken out while it runs, so that it runs without the lock.
    callback: Option<Callback>,
    /// Detects that the listener was replaced during a call.
    generation: u64,
}

impl DataListener {
    pub(super) fn set(&self, callback: Option<Callback>) {
        let mut slot = self.slot.lock();
        slot.generation += 1;
        self.is_set.store(callback.is_some(), Ordering::Release);
        let previous = std::mem::replace(&mut slot.callback, callback);
        drop(slot);
        // A callback is dropped outside the lock, because its captures may then run arbitrary code.
        drop(previous);
    }

    /// Calls the listener, or leaves that to the thread that is already inside it. Returns false if
    /// none is set.
    #[inline]
    pub fn on_arrival(&self) -> bool {
        if !self.is_set() {
            return false;
        }
        self.run();
        true
    }

    #[inline]
    pub fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }

    fn run(&self) {
        let is_running = self.pending.fetch_add(1, Ordering::AcqRel) > 0;
        if is_running {
            return;
        }
        loop {
            let seen = self.pending.load(Ordering::Acquire);
            self.call_once();
            // An arrival during the call makes the exchange fail, and so gets another call.
            if self.pending.compare_exchange(seen, 0, Ordering::AcqRel, Ordering::Acquire).is_ok() {
                return;
            }
        }
    }

    fn call_once(&self) {
        let mut slot = self.slot.lock();
        let generation = slot.generation;
        let Some(mut callback) = slot.callback.take() else { return };
        drop(slot);
        let outcome = catch_unwind(AssertUnwindSafe(&mut callback));
        let mut slot = self.slot.lock();
        if slot.generation != generation {
            // The listener was replaced or removed.
            drop(slot);
            drop(callback);
        } else if outcome.is_ok() {
            slot.callback = Some(callback);
        } else {
            self.is_set.store(false, Ordering::Release);
            tracing::error!("a listener has panicked: it is no longer called");
        }
    }
}

impl ReaderCore {
    fn listen(
        self: &Arc<Self>,
        mut callback: impl FnMut(Arc<Self>) + Send + 'static,
    ) -> Result<(), BusError> {
        if self.participant.shm.is_some() {
            self.participant.start_listening()?;
        }

        // The reader owns the callback, so a strong reference would keep it alive for ever.
        let weak = Arc::downgrade(self);
        let thread_refs = self.participant.thread_refs.clone();
        self.incoming.listener.set(Some(Box::new(move || {
            // While this guard lives, dropping the participant waits for the call.
            let _guard = thread_refs.hold();
            if let Some(reader) = weak.upgrade() {
                callback(reader);
            }
        })));
        self.set_has_listener(true);
        // The first call is for the samples that arrived earlier.
        self.call_listener();
        Ok(())
    }

    fn no_listener(&self) {
        self.set_has_listener(false);
        self.incoming.listener.set(None);
    }

    fn set_has_listener(&self, has_listener: bool) {
        if let Some(dds) = &self.dds {
            dds.set_called(has_listener);
        }
    }

    /// Calls the listener for samples that may have arrived through shared memory.
    pub fn call_listener(&self) {
        self.incoming.listener.on_arrival();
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
        self.core.listen(move |core| listener(&Self::from_core(core)))
    }

    /// Removes the listener. A call in progress on another thread may still finish.
    pub fn no_listener(&self) {
        self.core.no_listener();
    }
}

impl RawReader {
    /// Calls `listener` when samples may have arrived, under the rules of [`Reader::on_data`].
    ///
    /// # Errors
    /// [`BusError::Thread`] if the thread that calls it for shared memory cannot be started.
    pub fn on_data(
        &self,
        mut listener: impl FnMut(&Self) + Send + 'static,
    ) -> Result<(), BusError> {
        self.core.listen(move |core| listener(&Self { core }))
    }

    /// Removes the listener. A call in progress on another thread may still finish.
    pub fn no_listener(&self) {
        self.core.no_listener();
    }
}
