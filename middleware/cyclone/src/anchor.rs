//! Pins the single instance that samples share when Cyclone DDS need not distinguish instances.
//!
//! Cyclone DDS looks up each sample's instance in a map of the domain, and removes an instance with
//! its last user. If no sample is kept, the instance is created and freed for every sample, and
//! freeing waits for another thread. All received samples, and those of writers without history or
//! deadlines, share one instance. The first of them pins it until the domain is deleted.

use std::ffi::c_void;
use std::sync::atomic::{AtomicBool, Ordering};

use cyclors::{dds_entity_t, dds_instance_handle_t};

use crate::sys;

/// Pins the shared instance of one domain, once.
#[derive(Default)]
pub(crate) struct InstanceAnchor {
    is_pinned: AtomicBool,
}

impl InstanceAnchor {
    /// Returns true to the first caller only, who must then pin the instance.
    fn claim(&self) -> bool {
        // This runs for each received sample. The load spares all but the first a swap.
        !self.is_pinned.load(Ordering::Relaxed) && !self.is_pinned.swap(true, Ordering::Relaxed)
    }

    /// Pins the instance by registering it with a new writer.
    pub fn pin_by_writer(&self, writer: dds_entity_t) {
        if self.claim() {
            let mut handle: dds_instance_handle_t = 0;
            let key = 0u8;
            // SAFETY: `handle` is writable, and our operations never read the key. Registering is
            // local (DDS 1.4, 2.2.2.4.2.5). A failure only makes samples slower.
            unsafe {
                cyclors::dds_register_instance(writer, &mut handle, (&raw const key).cast());
            }
        }
    }

    /// Pins the instance of a received sample.
    ///
    /// # Safety
    /// `instance` is a `ddsi_tkmap_instance` that Cyclone holds for the length of the call.
    pub unsafe fn pin_by_sample(&self, instance: *mut c_void) {
        if self.claim() {
            // SAFETY: the caller guarantees it.
            unsafe { sys::ddsi_tkmap_instance_ref(instance) }
        }
    }
}
