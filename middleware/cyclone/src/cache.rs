//! A reader's history cache that keeps nothing: what arrives goes to the sink at once.
//!
//! Cyclone DDS lets a reader supply its own cache. The bus implements history, filters and
//! ownership itself, alike on every transport, and must see each change with its sequence number.
//! Cyclone's own cache merges state changes and hides the numbers.
//!
//! The *sink* is the bus's side of the reader. Cyclone calls [`store`] for each sample, usually on
//! a receive thread. It requires the other operations too, most of which have nothing to do.

use std::ffi::c_void;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cyclors::{dds_return_t, ddsi_serdata};
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_transport::dds::{DdsSample, Pressure, Sink};

use crate::alias::TopicNaming;
use crate::serdata::Serdata;
use crate::shared::{EventMessage, ParticipantState};
use crate::sys::{CacheOps, DomainState, WriterInfo, guid_from_internal};
use crate::{callback, proxy_writer};

/// A writer of Cyclone DDS asks for an acknowledgment only when its window of 500 kB is full, and
/// then stands still until it has one. A reader that sends one after this many bytes keeps the
/// window open.
const ACKNOWLEDGED_BYTES: usize = 128 << 10;

/// About what a writer counts for a sample beside its payload.
const SAMPLE_OVERHEAD_BYTES: usize = 80;

/// One reader's cache. It begins with the operations, so that Cyclone can use it as a `struct
/// dds_rhc`.
#[repr(C)]
pub(crate) struct ForwardingCache {
    ops: *const CacheOps,
    sink: Arc<dyn Sink>,
    keyed: bool,
    naming: TopicNaming,
    shared: Arc<ParticipantState>,
    domain: DomainState,
    /// The bytes received from all writers together since an acknowledgment was last sent unasked.
    received_bytes: AtomicUsize,
}

static OPS: CacheOps = CacheOps {
    store,
    unregister_wr,
    relinquish_ownership,
    free,
    peek: read_nothing,
    read: read_nothing,
    take: read_nothing,
    add_readcondition,
    remove_readcondition,
    associate,
};

impl ForwardingCache {
    /// Allocates a cache for a new reader. Cyclone frees it with the reader.
    pub fn allocate(
        sink: Arc<dyn Sink>,
        keyed: bool,
        naming: TopicNaming,
        shared: Arc<ParticipantState>,
        domain: DomainState,
    ) -> *mut cyclors::dds_rhc {
        let received_bytes = AtomicUsize::new(0);
        let cache = Self { ops: &OPS, sink, keyed, naming, shared, domain, received_bytes };
        Box::into_raw(Box::new(cache)).cast()
    }

    /// Frees a cache whose reader could not be created.
    ///
    /// # Safety
    /// `cache` comes from [`allocate`](Self::allocate), and is not used again.
    pub unsafe fn discard(cache: *mut cyclors::dds_rhc) {
        // SAFETY: the caller guarantees it.
        unsafe { free(cache.cast()) }
    }

    fn deliver(&self, writer: &WriterInfo, serdata: &Serdata) {
        let writer = guid_from_internal(&writer.guid);
        if self.sink.ignores(&writer) {
            return;
        }
        // An alias (see `alias`) listens only to earlier releases. What other aliases write arrives
        // under the plain name too.
        if self.naming != TopicNaming::Plain
            && !self.shared.escaped_endpoints.lock().contains(&writer)
        {
            return;
        }

        let state = serdata.instance_state();
        let payload = serdata.payload();
        let key = self.key_of(serdata, state, &payload);
        let mut sample = DdsSample {
            writer,
            sequence: serdata.sequence,
            source_time: serdata.source_time(),
            key,
            state,
            payload,
        };

        // `dds_writedispose` sends an instance's last value and its end in one. They are delivered
        // as two samples, of which the value gets the sequence number.
        if state != InstanceState::Alive && serdata.is_value() {
            self.sink.deliver(DdsSample { state: InstanceState::Alive, ..sample.clone() });
            let payload = self.sink.key_payload(&sample.payload).unwrap_or_default();
            sample = DdsSample { sequence: 0, payload, ..sample };
        }
        let bytes = sample.payload.len();
        self.sink.deliver(sample);

        // Waiting threads are woken once per datagram, if the sink allows that.
        let can_defer_flush = serdata.is_followed && self.sink.takes_batches();
        if !can_defer_flush {
            self.sink.flush();
        }
        self.control_flow(writer, bytes);
    }

    /// Finds the instance of a sample, which carries a key hash, a whole value or a serialised key.
    #[inline]
    fn key_of(&self, serdata: &Serdata, state: InstanceState, payload: &[u8]) -> KeyHash {
        if !self.keyed {
            KeyHash::default()
        } else if serdata.hash_only {
            serdata.key()
        } else if state == InstanceState::Alive || serdata.is_value() {
            self.sink.key_of(payload)
        } else {
            self.sink.key_of_disposed(payload)
        }
    }

    /// Slows down the writer of a sample that is being delivered, or lets it go on.
    fn control_flow(&self, writer: Guid, bytes: usize) {
        if let Some(gauge) = self.sink.pressure_on(&writer) {
            let is_new = self.shared.throttles.add(writer, gauge);
            if is_new {
                self.shared.post(EventMessage::Throttle);
            }
            // On a busy host, more than fits may arrive before the event thread runs.
            if gauge.get() == Pressure::Refusing {
                // SAFETY: this is called during the delivery of that writer's sample.
                unsafe { proxy_writer::refuse_during_delivery(self.domain, writer) };
            }
            return;
        }
        if !self.sink.acknowledges_early() {
            return;
        }

        // Races between receive threads only shift the next acknowledgment.
        let mut received =
            self.received_bytes.load(Ordering::Relaxed) + bytes + SAMPLE_OVERHEAD_BYTES;
        if received >= ACKNOWLEDGED_BYTES {
            received = 0;
            // SAFETY: this is called during the delivery of that writer's sample.
            unsafe { proxy_writer::acknowledge_during_delivery(self.domain, writer) };
        }
        self.received_bytes.store(received, Ordering::Relaxed);
    }
}

/// Takes one sample from Cyclone. It always returns true, since false would reject the sample.
unsafe extern "C" fn store(
    cache: *mut c_void,
    writer: *const WriterInfo,
    serdata: *mut ddsi_serdata,
    instance: *mut c_void,
) -> bool {
    // SAFETY: Cyclone calls this only on our cache, and holds it for the length of the call.
    let cache = unsafe { &*cache.cast::<ForwardingCache>() };
    // SAFETY: Cyclone holds the writer's description for as long.
    let writer = unsafe { &*writer };
    // SAFETY: the reader's type is ours, so the sample is. Cyclone holds it for as long.
    let serdata = unsafe { Serdata::from_ptr(serdata) };
    // SAFETY: Cyclone holds the instance too, and those received are all one.
    unsafe { cache.shared.anchor.pin_by_sample(instance) };

    let _inside = callback::enter();
    // A panic must not unwind into C.
    if catch_unwind(AssertUnwindSafe(|| cache.deliver(writer, serdata))).is_err() {
        cache.shared.fail("a reader panicked on a receive thread of Cyclone DDS");
    }
    true
}

/// Does nothing, because discovery reports departed writers.
unsafe extern "C" fn unregister_wr(_cache: *mut c_void, _writer: *const WriterInfo) {}

unsafe extern "C" fn relinquish_ownership(_cache: *mut c_void, _writer: u64) {}

unsafe extern "C" fn free(cache: *mut c_void) {
    // The sink may hold the last reference to other endpoints.
    let _inside = callback::enter();
    // SAFETY: this is the last use of what `ForwardingCache::allocate` has made.
    drop(unsafe { Box::from_raw(cache.cast::<ForwardingCache>()) });
}

/// Reading from the cache gives no samples, since it keeps none.
unsafe extern "C" fn read_nothing(
    _cache: *mut c_void,
    _samples: i32,
    _mask: u32,
    _instance: u64,
    _condition: *mut c_void,
    _collect: *mut c_void,
    _argument: *mut c_void,
) -> i32 {
    0
}

unsafe extern "C" fn add_readcondition(_cache: *mut c_void, _condition: *mut c_void) -> bool {
    true
}

unsafe extern "C" fn remove_readcondition(_cache: *mut c_void, _condition: *mut c_void) {}

unsafe extern "C" fn associate(_cache: *mut c_void, _reader: *mut c_void) -> dds_return_t {
    0
}
