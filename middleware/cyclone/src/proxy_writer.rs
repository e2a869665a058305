//! Cyclone's state of a remote writer, as far as flow control has to change it.
//!
//! Cyclone DDS has no call that slows down one writer. It lets a full reader block the receive
//! thread, which would stall all other topics, the acknowledgments for our own writers, and
//! discovery. So this module sets the fields by which Cyclone decides whether to accept a sample
//! and whether to send an ACKNACK. The structures follow `ddsi_entity.h`, `ddsi_proxy_endpoint.h`
//! and `ddsi__endpoint_match.h` of Cyclone DDS 11.0.1 with security, which the workspace pins.
//!
//! Cyclone calls that state a *proxy writer*. An ACKNACK both acknowledges samples (ACK) and
//! requests missing ones (NACK). A thread is *awake* while it has told Cyclone's garbage collector
//! that it uses entities. See `docs/decisions/0033-back-pressure.md` for the levels of pressure.

use std::ffi::{c_int, c_void};

use cyclors::{
    ddsi_guid, ddsi_xlocator, ddsrt_avl_node, ddsrt_avl_tree, ddsrt_avl_treedef, ddsrt_mtime_t,
};
use tidewire_idl::Guid;
use tidewire_transport::dds::Pressure;

use crate::sys::{self, DomainState};

/// Whether the layouts below are known to hold.
pub(crate) const IS_SUPPORTED: bool =
    cfg!(all(target_os = "linux", target_pointer_width = "64", target_endian = "little"));

/// Later than any monotonic time, and early enough to add delays to it.
const FAR_FUTURE: i64 = i64::MAX / 2;

/// The writer's bit `deliver_synchronously`: its samples are delivered under its lock.
const DELIVERS_SYNCHRONOUSLY: u32 = 1 << 0;

/// The writer's bit `local_matching_inprogress`. While it is set, Cyclone ignores the writer's DATA
/// and DATA_FRAG.
const IGNORES_DATA: u32 = 1 << 2;

/// A reader's bits `ack_requested` and `heartbeat_since_ack`. With both, the next ACKNACK event
/// sends an acknowledgment.
const ACK_IS_DUE: u32 = 1 << 0 | 1 << 1;

/// A reader's bit `nack_sent_on_nackdelay`. It makes even a heartbeat that is addressed to the
/// reader wait for the NACK delay.
const WAITS_FOR_NACK_DELAY: u32 = 1 << 4;

unsafe extern "C" {
    static ddsi_pwr_readers_treedef: ddsrt_avl_treedef;
    fn ddsi_entidx_lookup_proxy_writer_guid(
        index: *const c_void,
        guid: *const ddsi_guid,
    ) -> *mut ProxyWriter;
    fn ddsi_resched_xevent_if_earlier(event: *mut c_void, time: ddsrt_mtime_t) -> c_int;
    fn ddsrt_mutex_lock(mutex: *mut libc::pthread_mutex_t);
    fn ddsrt_mutex_unlock(mutex: *mut libc::pthread_mutex_t);
}

/// The beginning of `struct ddsi_proxy_writer`.
#[repr(C)]
struct ProxyWriter {
    // `struct ddsi_entity_common`.
    kind: c_int,
    guid: ddsi_guid,
    updated: i64,
    instance_id: u64,
    instance: *mut c_void,
    lock: libc::pthread_mutex_t,
    only_local: bool,
    domain: *mut c_void,
    entities_node: ddsrt_avl_node,
    qos_lock: libc::pthread_mutex_t,
    // `struct ddsi_proxy_endpoint_common`.
    links: [*mut c_void; 5],
    unicast: ddsi_xlocator,
    group: ddsi_guid,
    vendor: [u8; 2],
    discovery_sequence: u64,
    types: *mut c_void,
    security: [u32; 2],
    // The members of `struct ddsi_proxy_writer` itself.
    readers: ddsrt_avl_tree,
    reader_counts: [i32; 2],
    /// The highest number that the writer is known to have used.
    last_sequence: u64,
    last_fragment: u32,
    nackfrag_count: u32,
    next_delivered: u32,
    flags: u32,
}

/// The beginning of `struct ddsi_pwr_rd_match`: what one of our readers has told the writer.
#[repr(C)]
struct ReaderMatch {
    node: ddsrt_avl_node,
    reader: ddsi_guid,
    created: i64,
    counts: [u32; 2],
    heartbeat_times: [i64; 2],
    last_nack_time: i64,
    last_ack_time: i64,
    last_sequence: u64,
    /// The number after the last one that was requested again.
    requested_until: u64,
    /// The number after the last one that was acknowledged.
    acknowledged_until: u64,
    requested_fragments: [u32; 2],
    /// Null for a BEST_EFFORT reader.
    acknack_event: *mut c_void,
    sync_state: c_int,
    flags: u32,
}

/// Applies a pressure to a remote writer. Returns the last sequence number that it is known to have
/// used, or `None` if it is gone.
///
/// It must not be called from a callback, which may hold the writer's lock.
///
/// # Safety
/// The domain is alive.
pub(crate) unsafe fn apply(domain: DomainState, writer: Guid, pressure: Pressure) -> Option<u64> {
    // SAFETY: the domain is alive, and Cyclone frees no entity while a thread is awake. The fields
    // are used under their lock.
    unsafe {
        domain.awake(|| {
            let proxy = find(domain, writer)?;
            ddsrt_mutex_lock(&raw mut (*proxy).lock);
            apply_locked(proxy, pressure);
            let last_written = (*proxy).last_sequence;
            ddsrt_mutex_unlock(&raw mut (*proxy).lock);
            Some(last_written)
        })
    }
}

/// Acknowledges a remote writer's samples without being asked.
///
/// # Safety
/// This thread is delivering a sample of that writer to a reader of the domain.
pub(crate) unsafe fn acknowledge_during_delivery(domain: DomainState, writer: Guid) {
    // SAFETY: this thread is delivering, and holds the lock of what is found.
    unsafe {
        if let Some(proxy) = find_locked_by_delivery(domain, writer) {
            update_readers(proxy, |reader| {
                reader.flags |= ACK_IS_DUE;
                true
            });
        }
    }
}

/// Ignores a remote writer's samples from the next one on, until [`apply`] lowers the pressure.
///
/// # Safety
/// This thread is delivering a sample of that writer to a reader of the domain.
pub(crate) unsafe fn refuse_during_delivery(domain: DomainState, writer: Guid) {
    // SAFETY: this thread is delivering, and holds the lock of what is found.
    unsafe {
        if let Some(proxy) = find_locked_by_delivery(domain, writer) {
            apply_locked(proxy, Pressure::Refusing);
        }
    }
}

/// Looks up the remote writer whose sample is being delivered, if this thread holds its lock.
///
/// # Safety
/// This thread is delivering a sample of that writer, and uses the result only as long as that
/// lasts.
unsafe fn find_locked_by_delivery(domain: DomainState, writer: Guid) -> Option<*mut ProxyWriter> {
    // SAFETY: a thread that delivers is awake. The bit never changes, so it needs no lock.
    unsafe {
        let proxy = find(domain, writer)?;
        let flags = (&raw const (*proxy).flags).read_volatile();
        (flags & DELIVERS_SYNCHRONOUSLY != 0).then_some(proxy)
    }
}

/// Looks up a remote writer. `None` if it is gone, or this platform's layouts are unknown.
///
/// # Safety
/// This thread is awake in the domain, and uses the result only as long as that lasts.
unsafe fn find(domain: DomainState, writer: Guid) -> Option<*mut ProxyWriter> {
    if !IS_SUPPORTED {
        return None;
    }
    // SAFETY: the caller guarantees it, and the layouts are those of this platform.
    unsafe {
        let proxy = ddsi_entidx_lookup_proxy_writer_guid(
            domain.entity_index(),
            &sys::guid_to_internal(writer),
        );
        if proxy.is_null() {
            return None;
        }
        assert_eq!((*proxy).domain, domain.as_ptr(), "not the Cyclone DDS that is pinned");
        Some(proxy)
    }
}

/// Sets whether the writer's data is ignored, and what each of its readers answers.
///
/// # Safety
/// This thread holds the writer's lock.
unsafe fn apply_locked(proxy: *mut ProxyWriter, pressure: Pressure) {
    // SAFETY: the caller holds the lock, which guards the flags.
    unsafe {
        if pressure == Pressure::Refusing {
            (*proxy).flags |= IGNORES_DATA;
        } else {
            (*proxy).flags &= !IGNORES_DATA;
        }
        update_readers(proxy, |reader| reader.apply(pressure));
    }
}

/// Updates each RELIABLE reader of a writer. If `update` returns true, the reader sends its ACKNACK
/// now.
///
/// # Safety
/// This thread holds the writer's lock.
unsafe fn update_readers(proxy: *mut ProxyWriter, update: impl Fn(&mut ReaderMatch) -> bool) {
    // SAFETY: the lock guards the tree and its nodes. The tree's definition is a constant.
    unsafe {
        let definition = &raw const ddsi_pwr_readers_treedef;
        let readers = &raw const (*proxy).readers;
        let mut node = cyclors::ddsrt_avl_find_min(definition, readers);
        while let Some(reader) = node.cast::<ReaderMatch>().as_mut() {
            if !reader.acknack_event.is_null() && update(reader) {
                ddsi_resched_xevent_if_earlier(
                    reader.acknack_event,
                    cyclors::ddsrt_time_monotonic(),
                );
            }
            node = cyclors::ddsrt_avl_find_succ(definition, readers, node);
        }
    }
}

impl ReaderMatch {
    /// Cyclone repeats an ACKNACK only after a delay. So one is suppressed by pretending that it
    /// will have been sent in the far future. Returns whether the writer should hear from this
    /// reader at once.
    fn apply(&mut self, pressure: Pressure) -> bool {
        match pressure {
            Pressure::Refusing => {
                // The writer would otherwise resend at full speed what is ignored.
                self.suppress_nacks();
                self.suppress_acks();
                false
            }
            Pressure::Withholding => {
                // The samples that were refused can be requested now.
                let was_refusing = self.are_nacks_suppressed();
                self.resume_nacks();
                self.suppress_acks();
                was_refusing
            }
            Pressure::Relaxed => {
                self.resume_nacks();
                self.resume_acks();
                // A blocked writer may not ask again for seconds.
                self.flags |= ACK_IS_DUE;
                true
            }
        }
    }

    fn are_nacks_suppressed(&self) -> bool {
        self.last_nack_time == FAR_FUTURE
    }

    fn suppress_nacks(&mut self) {
        self.last_nack_time = FAR_FUTURE;
        self.requested_until = u64::MAX;
        self.flags |= WAITS_FOR_NACK_DELAY;
    }

    fn resume_nacks(&mut self) {
        if self.are_nacks_suppressed() {
            self.last_nack_time = 0;
            self.requested_until = 0;
            self.flags &= !WAITS_FOR_NACK_DELAY;
        }
    }

    fn suppress_acks(&mut self) {
        self.last_ack_time = FAR_FUTURE;
        self.acknowledged_until = u64::MAX;
    }

    fn resume_acks(&mut self) {
        if self.last_ack_time == FAR_FUTURE {
            self.last_ack_time = 0;
            self.acknowledged_until = 0;
        }
    }
}

#[cfg(test)]
#[cfg(all(any(target_arch = "x86_64", target_arch = "aarch64"), target_os = "linux"))]
mod tests {
    use std::mem::offset_of;

    use super::*;

    #[test]
    fn the_layouts_are_those_that_a_c_compiler_gives_the_headers() {
        // A mutex has 48 bytes on aarch64, and 40 on x86-64.
        let (domain, readers, next_delivered) =
            if cfg!(target_arch = "aarch64") { (104, 312, 344) } else { (96, 296, 328) };
        assert_eq!(offset_of!(ProxyWriter, lock), 48);
        assert_eq!(offset_of!(ProxyWriter, domain), domain);
        assert_eq!(offset_of!(ProxyWriter, readers), readers);
        assert_eq!(offset_of!(ProxyWriter, next_delivered), next_delivered);
        assert_eq!(offset_of!(ReaderMatch, last_nack_time), 80);
        assert_eq!(offset_of!(ReaderMatch, acknack_event), 128);
    }
}
