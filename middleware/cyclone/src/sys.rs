//! The parts of Cyclone's C interface that `cyclors` does not declare, and conversions of GUIDs and
//! durations.
//!
//! The structures follow the headers of Cyclone DDS 11.0.1, which `cyclors` 0.4.0 carries and the
//! workspace pins: `dds/ddsc/dds_rhc.h` and `dds/ddsi/ddsi_rhc.h`. The functions are internals of
//! Cyclone's public calls, and their pointers are opaque here.

use std::ffi::c_void;

use cyclors::{dds_entity_t, dds_guid_t, dds_return_t, ddsi_guid, ddsi_serdata};
use tidewire_idl::Guid;
use tidewire_qos::Duration;
use tidewire_transport::Prefix;

unsafe extern "C" {
    // Inline functions of the headers, which the library also exports.
    pub fn ddsi_serdata_ref(serdata: *const ddsi_serdata) -> *mut ddsi_serdata;
    // `dds/ddsi/ddsi_tkmap.h`.
    pub fn ddsi_tkmap_instance_ref(instance: *mut c_void);
    // `dds/ddsi/ddsi_xmsg.h`; a domain is a `struct ddsi_domaingv`, a pack a `struct ddsi_xpack`.
    pub fn ddsi_xpack_new(domain: *mut c_void, asynchronous: bool) -> *mut c_void;
    pub fn ddsi_xpack_free(pack: *mut c_void);
    pub fn ddsi_xpack_send(pack: *mut c_void, immediately: bool);
    // `dds/ddsi/ddsi_thread.h`.
    pub fn ddsi_lookup_thread_state() -> *mut c_void;
    pub fn ddsi_thread_state_awake(thread: *mut c_void, domain: *const c_void);
    pub fn ddsi_thread_state_asleep(thread: *mut c_void);
    // `dds__entity.h` and `dds__write.h`; what is locked here is a `struct dds_writer`.
    pub fn dds_entity_lock(
        entity: dds_entity_t,
        kind: cyclors::dds_entity_kind_t,
        locked: *mut *mut c_void,
    ) -> dds_return_t;
    pub fn dds_entity_unlock(locked: *mut c_void);
    pub fn dds_writecdr_impl(
        writer: *mut c_void,
        pack: *mut c_void,
        serdata: *mut ddsi_serdata,
        flush: bool,
    ) -> dds_return_t;
}

/// A `struct ddsi_domaingv`: all that Cyclone knows of one domain.
#[derive(Clone, Copy)]
pub struct DomainState(*mut c_void);

// SAFETY: Cyclone shares it between threads itself.
unsafe impl Send for DomainState {}
// SAFETY: as above.
unsafe impl Sync for DomainState {}

impl DomainState {
    /// The domain that a type belongs to.
    ///
    /// # Safety
    /// `ty` is the type of a topic entity, which has bound it to its domain.
    pub unsafe fn of(ty: *const cyclors::ddsi_sertype) -> Self {
        // SAFETY: the caller guarantees it.
        Self(unsafe { (*ty).gv.v } as *mut c_void)
    }

    pub fn as_ptr(self) -> *mut c_void {
        self.0
    }

    /// The index in which Cyclone finds entities by their GUIDs.
    ///
    /// # Safety
    /// The domain is alive, and `proxy_writer::IS_SUPPORTED` holds.
    pub unsafe fn entity_index(self) -> *const c_void {
        /// `offsetof(struct ddsi_domaingv, entity_index)`. Only Cyclone's configuration, of some
        /// hundred members, comes before it.
        const OFFSET: usize = 1040;
        // SAFETY: the caller guarantees it.
        unsafe { self.0.byte_add(OFFSET).cast::<*const c_void>().read() }
    }

    /// Runs `work` with this thread *awake*: Cyclone's garbage collector then frees no entity that
    /// the thread may have looked up.
    ///
    /// # Safety
    /// The domain is alive.
    pub unsafe fn awake<R>(self, work: impl FnOnce() -> R) -> R {
        // SAFETY: every thread has a state, made when it is first asked for; the domain lives.
        unsafe {
            let thread = ddsi_lookup_thread_state();
            ddsi_thread_state_awake(thread, self.0);
            let result = work();
            ddsi_thread_state_asleep(thread);
            result
        }
    }
}

/// The first member of `struct ddsi_writer_info`; the rest is not looked at.
#[repr(C)]
pub struct WriterInfo {
    pub guid: ddsi_guid,
}

/// The operations of a reader's history cache: `struct dds_rhc_ops`, which begins with `struct
/// ddsi_rhc_ops`. Each takes the cache as its first argument.
#[repr(C)]
pub struct CacheOps {
    pub store: unsafe extern "C" fn(
        *mut c_void,
        *const WriterInfo,
        *mut ddsi_serdata,
        *mut c_void,
    ) -> bool,
    pub unregister_wr: unsafe extern "C" fn(*mut c_void, *const WriterInfo),
    pub relinquish_ownership: unsafe extern "C" fn(*mut c_void, u64),
    pub free: unsafe extern "C" fn(*mut c_void),
    pub peek: ReadTake,
    pub read: ReadTake,
    pub take: ReadTake,
    pub add_readcondition: unsafe extern "C" fn(*mut c_void, *mut c_void) -> bool,
    pub remove_readcondition: unsafe extern "C" fn(*mut c_void, *mut c_void),
    pub associate: unsafe extern "C" fn(*mut c_void, *mut c_void) -> dds_return_t,
}

/// The arguments are the cache, a sample limit, a state mask, an instance, a condition, and a
/// collector with its argument.
pub type ReadTake =
    unsafe extern "C" fn(*mut c_void, i32, u32, u64, *mut c_void, *mut c_void, *mut c_void) -> i32;

/// Converts a GUID as Cyclone holds it inside: four words in host order.
pub fn guid_from_internal(guid: &ddsi_guid) -> Guid {
    let mut bytes = [0; 16];
    // SAFETY: both members of these unions are plain numbers over the same bytes.
    let words = unsafe { [guid.prefix.u[0], guid.prefix.u[1], guid.prefix.u[2], guid.entityid.u] };
    for (target, word) in bytes.as_chunks_mut().0.iter_mut().zip(words) {
        *target = word.to_be_bytes();
    }
    Guid(bytes)
}

/// The reverse of [`guid_from_internal`].
pub fn guid_to_internal(guid: Guid) -> ddsi_guid {
    let (words, _) = guid.0.as_chunks();
    let word = |index: usize| u32::from_be_bytes(words[index]);
    ddsi_guid {
        prefix: cyclors::ddsi_guid_prefix { u: [word(0), word(1), word(2)] },
        entityid: cyclors::ddsi_entityid { u: word(3) },
    }
}

/// Converts a GUID as Cyclone shows it to applications: bytes in network order.
pub fn guid_from_api(guid: &dds_guid_t) -> Guid {
    Guid(guid.v)
}

/// The GUID of one of our entities, or `None` if it was deleted.
pub fn guid_of_entity(entity: dds_entity_t) -> Option<Guid> {
    let mut guid = dds_guid_t { v: [0; 16] };
    // SAFETY: `guid` is writable; a handle that is gone gives an error.
    let result = unsafe { cyclors::dds_get_guid(entity, &mut guid) };
    (result >= 0).then(|| guid_from_api(&guid))
}

/// The vendor whose participant begins with `prefix`: RTPS 2.5, 9.3.1.5 puts its id first.
pub fn vendor_of(prefix: &Prefix) -> [u8; 2] {
    [prefix[0], prefix[1]]
}

/// Durations in Cyclone are ns in an i64, the largest being infinite.
pub fn to_nanos(duration: Duration) -> i64 {
    duration.nanos().and_then(|nanos| i64::try_from(nanos).ok()).unwrap_or(i64::MAX)
}

pub fn from_nanos(nanos: i64) -> Duration {
    if nanos == i64::MAX {
        return Duration::INFINITE;
    }
    Duration::from_nanos(nanos.max(0) as u64)
}
