//! Packets of several samples, sent by the thread that fills them.
//!
//! Cyclone DDS sends the packets of a writer with a LATENCY_BUDGET from an extra thread. With few
//! CPUs that thread competes with the writing one, which cost a third of the throughput. So such
//! writers have their own packer, as `dds_writecdr` has internally.

use std::ffi::c_void;

use cyclors::{
    DDS_RETCODE_ALREADY_DELETED, dds_entity_kind_DDS_KIND_WRITER, dds_entity_t, dds_return_t,
    ddsi_serdata, ddsi_serdata_unref, ddsi_sertype,
};
use parking_lot::Mutex;

use crate::sys::{self, DomainState};

/// Collects samples in a packet. Closing or dropping it sends what is left.
pub(crate) struct Packer {
    domain: DomainState,
    /// Cyclone's `struct ddsi_xpack`, or null once it is closed. It is used only under the lock.
    pack: Mutex<*mut c_void>,
}

// SAFETY: the packer is used by one thread at a time, under its lock, and bound to none; the domain
// is only handed to functions that threads may share it between.
unsafe impl Send for Packer {}
// SAFETY: as above.
unsafe impl Sync for Packer {}

impl Packer {
    /// Creates a packer for the writers of the domain that `ty` belongs to.
    ///
    /// # Safety
    /// `ty` is the type of a topic entity, whose domain lives until the packer is closed.
    pub unsafe fn new(ty: *const ddsi_sertype) -> Self {
        // SAFETY: a type is bound to its domain when its topic is made.
        let domain = unsafe { DomainState::of(ty) };
        // SAFETY: the domain lives.
        let pack = unsafe { sys::ddsi_xpack_new(domain.as_ptr(), false) };
        Self { domain, pack: Mutex::new(pack) }
    }

    /// Writes like `dds_forwardcdr`, but the sample stays until the packet is full or flushed.
    ///
    /// # Safety
    /// `serdata` is of the writer's type, and Cyclone's from now on, whatever the result.
    pub unsafe fn write(&self, entity: dds_entity_t, serdata: *mut ddsi_serdata) -> dds_return_t {
        let pack = self.pack.lock();
        let mut writer = std::ptr::null_mut();
        // SAFETY: a writer that is gone gives an error, and what is locked stays until unlocked.
        unsafe {
            let lock_result = if pack.is_null() {
                DDS_RETCODE_ALREADY_DELETED
            } else {
                sys::dds_entity_lock(entity, dds_entity_kind_DDS_KIND_WRITER, &mut writer)
            };
            if lock_result < 0 {
                ddsi_serdata_unref(serdata);
                return lock_result;
            }

            let flush = false;
            let result = sys::dds_writecdr_impl(writer, *pack, serdata, flush);
            sys::dds_entity_unlock(writer);
            result
        }
    }

    /// Sends the pending samples.
    pub fn flush(&self) {
        let pack = self.pack.lock();
        self.send_locked(*pack);
    }

    /// Flushes without blocking. Returns false if another thread holds the packer, and may be
    /// waiting for readers.
    pub fn try_flush(&self) -> bool {
        let Some(pack) = self.pack.try_lock() else { return false };
        self.send_locked(*pack);
        true
    }

    /// Sends the packet. The caller holds its lock.
    fn send_locked(&self, pack: *mut c_void) {
        if !pack.is_null() {
            // SAFETY: the packer is not closed, so the domain lives.
            unsafe { self.domain.awake(|| sys::ddsi_xpack_send(pack, true)) };
        }
    }

    /// Sends the pending samples, and rejects further writes.
    pub fn close(&self) {
        let pack = std::mem::replace(&mut *self.pack.lock(), std::ptr::null_mut());
        if !pack.is_null() {
            // SAFETY: the domain is still alive, and no other thread can reach the packer any more.
            unsafe {
                self.domain.awake(|| {
                    sys::ddsi_xpack_send(pack, true);
                    sys::ddsi_xpack_free(pack);
                });
            }
        }
    }
}

impl Drop for Packer {
    fn drop(&mut self) {
        self.close();
    }
}
