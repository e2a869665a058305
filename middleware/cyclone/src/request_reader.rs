//! Makes the reader of a ROS 2 service fetch the requests that overtook their writer's
//! announcement.
//!
//! The client of a script sends in the instant of its match, and never tries again. `first_sample`
//! recovers such a sample only if its thread gets the CPU in time
//! (`docs/decisions/0023-first-sample-of-fast-dds.md`).
//!
//! Cyclone DDS has no option for this, so a private flag of its reader is set.

use std::ffi::c_void;

use cyclors::{dds_entity_t, ddsi_guid};

use crate::proxy_writer::IS_SUPPORTED;
use crate::sys::{self, DomainState};

/// The topics of requests in ROS 2 begin with this.
pub(crate) const TOPIC_PREFIX: &str = "rq/";

/// The bit `handle_as_transient_local`. Cyclone reads it when it matches a writer, and does not
/// announce it.
const FETCHES_EARLIER_SAMPLES: u32 = 1 << 1;

unsafe extern "C" {
    fn ddsi_entidx_lookup_reader_guid(
        index: *const c_void,
        guid: *const ddsi_guid,
    ) -> *mut DdsiReader;
}

/// The beginning of `struct ddsi_reader`, in `ddsi_endpoint.h` of the Cyclone DDS that the
/// workspace pins.
#[repr(C)]
struct DdsiReader {
    /// The members of every endpoint, and the status callback.
    common: [u8; 240],
    cache: *mut c_void,
    qos: *mut c_void,
    flags: u32,
}

/// Has a reader request all that a new writer still holds, as the readers of Fast DDS do. The
/// writer sends a GAP for what it wrote before the match.
///
/// # Safety
/// The reader is alive in that domain, and was created with `cache`.
pub(crate) unsafe fn fetch_from_start(
    domain: DomainState,
    reader: dds_entity_t,
    cache: *mut c_void,
) {
    // The layout of Cyclone's reader is known on some platforms only.
    if !IS_SUPPORTED {
        return;
    }
    let Some(guid) = sys::guid_of_entity(reader) else { return };

    // SAFETY: Cyclone frees no entity while a thread is awake, and writes these flags only while it
    // creates the reader.
    unsafe {
        domain.awake(|| {
            let reader =
                ddsi_entidx_lookup_reader_guid(domain.entity_index(), &sys::guid_to_internal(guid));
            if reader.is_null() {
                return;
            }
            // Finding our cache at its offset confirms the layout before anything is written.
            assert_eq!((*reader).cache, cache, "not the Cyclone DDS that is pinned");
            (*reader).flags |= FETCHES_EARLIER_SAMPLES;
        });
    }
}
