//! The callbacks by which Cyclone DDS reports the matches and statuses of our endpoints.
//!
//! A callback must not delete entities, which an observer might do. So each only notes what has
//! happened, and posts a message to the participant's event thread.

use std::ffi::c_void;
use std::sync::Arc;

use cyclors::{dds_entity_t, dds_listener_t};
use tidewire_transport::dds::DdsStatus;

use crate::shared::{EventMessage, ParticipantState};

/// A Cyclone DDS listener and the argument of its callbacks. It must outlive its entity.
pub(crate) struct Listener {
    listener: *mut dds_listener_t,
    /// A strong reference from `Arc::into_raw`, which is released with the listener. It is null
    /// after [`take`](Self::take).
    shared: *const ParticipantState,
}

// SAFETY: both pointers are owned; `ParticipantState` is `Sync`, and Cyclone copies listeners.
unsafe impl Send for Listener {}
// SAFETY: as above.
unsafe impl Sync for Listener {}

impl Listener {
    /// A listener without any callbacks yet.
    pub fn new(shared: &Arc<ParticipantState>) -> Self {
        let shared = Arc::into_raw(shared.clone());
        // SAFETY: the argument lives as long as the listener, and that as long as its entity.
        let listener = unsafe { cyclors::dds_create_listener(shared.cast_mut().cast()) };
        Self { listener, shared }
    }

    pub fn as_ptr(&self) -> *mut dds_listener_t {
        self.listener
    }

    /// Listens for a reader's matches, incompatible QoS and the liveliness of its writers.
    pub fn for_reader(shared: &Arc<ParticipantState>) -> Self {
        let listener = Self::new(shared);
        // SAFETY: the listener is valid, and so are the functions' types.
        unsafe {
            cyclors::dds_lset_subscription_matched(listener.as_ptr(), Some(subscription_matched));
            cyclors::dds_lset_requested_incompatible_qos(
                listener.as_ptr(),
                Some(requested_incompatible_qos),
            );
            cyclors::dds_lset_liveliness_changed(listener.as_ptr(), Some(liveliness_changed));
        }
        listener
    }

    /// Listens for a writer's matches, incompatible QoS, lost liveliness and missed deadlines.
    pub fn for_writer(shared: &Arc<ParticipantState>) -> Self {
        let listener = Self::new(shared);
        // SAFETY: the listener is valid, and so are the functions' types.
        unsafe {
            cyclors::dds_lset_publication_matched(listener.as_ptr(), Some(publication_matched));
            cyclors::dds_lset_offered_incompatible_qos(
                listener.as_ptr(),
                Some(offered_incompatible_qos),
            );
            cyclors::dds_lset_liveliness_lost(listener.as_ptr(), Some(liveliness_lost));
            cyclors::dds_lset_offered_deadline_missed(listener.as_ptr(), Some(deadline_missed));
        }
        listener
    }

    /// Moves the listener out, and leaves one whose drop does nothing.
    pub fn take(&mut self) -> Self {
        let taken = Self { listener: self.listener, shared: self.shared };
        self.listener = std::ptr::null_mut();
        self.shared = std::ptr::null();
        taken
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if !self.shared.is_null() {
            // SAFETY: both come from `new`, and the entity that used them is gone.
            unsafe {
                cyclors::dds_delete_listener(self.listener);
                drop(Arc::from_raw(self.shared));
            }
        }
    }
}

/// The participant's state behind the argument of a callback.
///
/// # Safety
/// `argument` belongs to one of our listeners.
pub(crate) unsafe fn state_of<'a>(argument: *mut c_void) -> &'a ParticipantState {
    // SAFETY: the listener keeps it while its entity exists.
    unsafe { &*argument.cast::<ParticipantState>() }
}

unsafe extern "C" fn subscription_matched(
    entity: dds_entity_t,
    status: cyclors::dds_subscription_matched_status_t,
    argument: *mut c_void,
) {
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    // Cyclone calls this for each single change, so the last writer is the one that changed.
    shared.matches.changed(entity, status.last_publication_handle, status.current_count_change);
    shared.post(EventMessage::Review(entity));
}

unsafe extern "C" fn publication_matched(
    entity: dds_entity_t,
    status: cyclors::dds_publication_matched_status_t,
    argument: *mut c_void,
) {
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    shared.matches.changed(entity, status.last_subscription_handle, status.current_count_change);
    shared.post(EventMessage::Review(entity));
}

unsafe extern "C" fn requested_incompatible_qos(
    entity: dds_entity_t,
    _status: cyclors::dds_requested_incompatible_qos_status_t,
    argument: *mut c_void,
) {
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    shared.post(EventMessage::Review(entity));
}

unsafe extern "C" fn offered_incompatible_qos(
    entity: dds_entity_t,
    _status: cyclors::dds_offered_incompatible_qos_status_t,
    argument: *mut c_void,
) {
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    shared.post(EventMessage::Review(entity));
}

unsafe extern "C" fn liveliness_changed(
    entity: dds_entity_t,
    status: cyclors::dds_liveliness_changed_status_t,
    argument: *mut c_void,
) {
    // Cyclone calls this for each single change: one writer was matched, lost or regained its
    // liveliness, or left.
    let is_alive = match (status.alive_count_change, status.not_alive_count_change) {
        (_, 1..) => Some(false),
        (1.., _) => Some(true),
        _ => None,
    };
    let changed = DdsStatus::LivelinessChanged {
        // The event thread looks the writer up by its handle.
        writer: None,
        is_alive,
        alive: status.alive_count,
        not_alive: status.not_alive_count,
    };
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    shared.post(EventMessage::Status {
        entity,
        status: changed,
        writer_handle: status.last_publication_handle,
    });
}

unsafe extern "C" fn liveliness_lost(
    entity: dds_entity_t,
    status: cyclors::dds_liveliness_lost_status_t,
    argument: *mut c_void,
) {
    let lost = DdsStatus::LivelinessLost { total: status.total_count };
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    shared.post(EventMessage::Status { entity, status: lost, writer_handle: 0 });
}

unsafe extern "C" fn deadline_missed(
    entity: dds_entity_t,
    status: cyclors::dds_offered_deadline_missed_status_t,
    argument: *mut c_void,
) {
    let missed = DdsStatus::OfferedDeadlineMissed { total: status.total_count };
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    shared.post(EventMessage::Status { entity, status: missed, writer_handle: 0 });
}
