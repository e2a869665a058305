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

#[derive(Default)]
pub(crate) struct Anchor(AtomicBool);

impl Anchor {
    fn is_new(&self) -> bool {
        !self.0.load(Ordering::Relaxed) && !self.0.swap(true, Ordering::Relaxed)
    }

    pub fn of_writer(&self, writer: dds_entity_t) {
        if self.is_new() {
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
    pub unsafe fn of_sample(&self, instance: *mut c_void) {
        if self.is_new() {
            // SAFETY: the caller guarantees it.
            unsafe { sys::ddsi_tkmap_instance_ref(instance) }
        }
    }
}
