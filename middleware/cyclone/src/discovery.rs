//! Reads Cyclone's built-in discovery topics into the discovery state.
//!
//! Cyclone publishes the participants, writers and readers that it knows, including ours, as
//! samples of three topics. A sample that is *alive* announces one. Any other says that it is gone,
//! and has only its key. The callbacks here run on Cyclone's threads, so they only update the
//! participant's tables, and leave the observers to the event thread.

use std::ffi::{CStr, c_char, c_void};
use std::sync::Arc;

use cyclors::{
    DDS_BUILTIN_TOPIC_DCPSPARTICIPANT, DDS_BUILTIN_TOPIC_DCPSPUBLICATION,
    DDS_BUILTIN_TOPIC_DCPSSUBSCRIPTION, dds_builtintopic_endpoint_t,
    dds_builtintopic_participant_t, dds_entity_t, dds_instance_handle_t,
    dds_instance_state_DDS_IST_ALIVE, dds_sample_info,
};
use tidewire_idl::Guid;
use tidewire_qos::WriterDataLifecycle;
use tidewire_transport::Prefix;
use tidewire_transport::dds::{DdsEvent, RemoteEndpoint, RemoteParticipant};

use crate::callback;
use crate::endpoint::EndpointRole;
use crate::error::{CycloneError, check};
use crate::listener::{Listener, state_of};
use crate::name::from_wire;
use crate::security;
use crate::shared::{EventMessage, ParticipantState};
use crate::sys::{guid_from_api, vendor_of};
use crate::types::TypeInfo;
use crate::writer::IMPATIENT_NAME;
use crate::{alias, first_sample, qos, types};

/// How many discovery samples one call takes.
const TAKE_BATCH: usize = 32;

/// The listeners of the discovery readers; the readers go with their participant.
pub(crate) struct DiscoveryReaders {
    _listeners: [Listener; 3],
}

/// The callback of a discovery reader. Its second argument is that of a [`Listener`].
type OnDataAvailable = unsafe extern "C" fn(dds_entity_t, *mut c_void);

impl DiscoveryReaders {
    /// Reads the existing discovery data, and listens for more.
    pub fn start(
        participant: dds_entity_t,
        shared: &Arc<ParticipantState>,
    ) -> Result<Self, CycloneError> {
        let listeners = [
            start_reader(participant, shared, DDS_BUILTIN_TOPIC_DCPSPARTICIPANT, on_participants)?,
            start_reader(participant, shared, DDS_BUILTIN_TOPIC_DCPSPUBLICATION, on_writers)?,
            start_reader(participant, shared, DDS_BUILTIN_TOPIC_DCPSSUBSCRIPTION, on_readers)?,
        ];
        Ok(Self { _listeners: listeners })
    }
}

/// Creates the reader of one discovery topic. The listener must be kept until the participant is
/// deleted.
fn start_reader(
    participant: dds_entity_t,
    shared: &Arc<ParticipantState>,
    topic: dds_entity_t,
    on_data: OnDataAvailable,
) -> Result<Listener, CycloneError> {
    let listener = Listener::new(shared);
    // SAFETY: the listener is valid, and its argument lives until the participant has gone.
    unsafe {
        cyclors::dds_lset_data_available(listener.as_ptr(), Some(on_data));
        let default_qos = std::ptr::null();
        let reader =
            check(cyclors::dds_create_reader(participant, topic, default_qos, listener.as_ptr()))?;
        shared.type_matching.bind(reader);
        // Data from before the reader existed triggers no callback.
        on_data(reader, Arc::as_ptr(shared).cast_mut().cast());
    }
    Ok(listener)
}

/// Calls `on_sample` with every queued sample of a discovery topic, its instance handle, and
/// whether it is alive. `T` must be the topic's type.
fn take_all<T>(reader: dds_entity_t, mut on_sample: impl FnMut(&T, dds_instance_handle_t, bool)) {
    loop {
        let mut samples = [std::ptr::null_mut::<c_void>(); TAKE_BATCH];
        // SAFETY: the structure has only numbers, for which zero is a value.
        let mut infos: [dds_sample_info; TAKE_BATCH] = unsafe { std::mem::zeroed() };
        // SAFETY: both arrays have `TAKE_BATCH` places. With null in them Cyclone lends the
        // samples, which are of the discovery topic's type, `T`.
        unsafe {
            let loans = samples.as_mut_ptr();
            let count =
                cyclors::dds_take(reader, loans, infos.as_mut_ptr(), TAKE_BATCH, TAKE_BATCH as u32);
            let Ok(count) = usize::try_from(count) else { return };
            if count == 0 {
                return;
            }
            for (sample, info) in samples.iter().zip(&infos).take(count) {
                let is_alive =
                    info.valid_data && info.instance_state == dds_instance_state_DDS_IST_ALIVE;
                on_sample(&*sample.cast::<T>(), info.instance_handle, is_alive);
            }
            cyclors::dds_return_loan(reader, loans, count as i32);
        }
    }
}

unsafe extern "C" fn on_participants(reader: dds_entity_t, argument: *mut c_void) {
    let _inside = callback::enter();
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    take_all(reader, |participant: &dds_builtintopic_participant_t, _, is_alive| {
        let prefix = guid_from_api(&participant.key).prefix();
        if prefix == shared.prefix {
            // When credentials expire, Cyclone DDS deletes the participant and its endpoints. Their
            // handles must not be used again.
            if !is_alive && shared.is_secured {
                shared.fail(security::EXPIRED);
            }
        } else if is_alive {
            // SAFETY: the sample is alive.
            unsafe { participant_found(shared, prefix, participant) };
        } else {
            participant_lost(shared, prefix);
        }
    });
}

/// # Safety
/// `participant` is a sample that is alive.
unsafe fn participant_found(
    shared: &ParticipantState,
    prefix: Prefix,
    participant: &dds_builtintopic_participant_t,
) {
    // SAFETY: a sample that is alive has policies.
    let name = unsafe { qos::entity_name(participant.qos) };
    // SAFETY: as above.
    let locators = unsafe { qos::discovery_locators(participant.qos) };
    let vendor = vendor_of(&prefix);

    // We send some messages to Fast DDS ourselves. That is of no use under DDS Security, where it
    // ignores what is not signed.
    if vendor == first_sample::FAST_DDS && !shared.is_secured {
        let locators = first_sample::user_locators(&locators.unwrap_or_default());
        shared.fast_dds_locators.lock().insert(prefix, locators);
    }

    let found = RemoteParticipant { prefix, name: name.map(Into::into), vendor };
    shared.discover(DdsEvent::ParticipantFound(found));
}

fn participant_lost(shared: &ParticipantState, prefix: Prefix) {
    shared.types.lock().retain(|guid, _| guid.prefix() != prefix);
    shared.fast_dds_locators.lock().remove(&prefix);
    shared.discover(DdsEvent::ParticipantLost(prefix));
}

unsafe extern "C" fn on_writers(reader: dds_entity_t, argument: *mut c_void) {
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    take_endpoints(reader, shared, EndpointRole::Writer);
}

unsafe extern "C" fn on_readers(reader: dds_entity_t, argument: *mut c_void) {
    // SAFETY: Cyclone passes the argument of our listener.
    let shared = unsafe { state_of(argument) };
    take_endpoints(reader, shared, EndpointRole::Reader);
}

fn take_endpoints(reader: dds_entity_t, shared: &ParticipantState, role: EndpointRole) {
    let _inside = callback::enter();
    take_all(reader, |endpoint: &dds_builtintopic_endpoint_t, handle, is_alive| {
        if is_alive {
            // SAFETY: the sample is alive.
            unsafe { endpoint_found(shared, endpoint, handle, role) };
        } else {
            endpoint_lost(shared, guid_from_api(&endpoint.key), handle);
        }
    });
}

/// Records an endpoint of any participant.
///
/// # Safety
/// `endpoint` is a sample that is alive.
unsafe fn endpoint_found(
    shared: &ParticipantState,
    endpoint: &dds_builtintopic_endpoint_t,
    handle: dds_instance_handle_t,
    role: EndpointRole,
) {
    let guid = guid_from_api(&endpoint.key);
    // SAFETY: a sample that is alive has policies.
    let entity_name = unsafe { qos::entity_name(endpoint.qos) };
    // An alias only repeats another endpoint for earlier releases.
    if entity_name.as_deref() == Some(alias::ENTITY_NAME) {
        return;
    }

    // These tables include our own endpoints, since they match each other too.
    shared.matches.found(handle, guid);
    let type_info = types::announced(endpoint);
    // SAFETY: a sample that is alive has data.
    unsafe { shared.type_matching.found(guid, endpoint, type_info.as_ref()) };

    // SAFETY: a sample that is alive has names.
    let wire_topic = unsafe { copy_c_string(endpoint.topic_name) };
    let topic = from_wire(&wire_topic);
    if guid.prefix() == shared.prefix {
        review_counterparts(shared, &topic, role);
        return;
    }

    if entity_name.as_deref() == Some(IMPATIENT_NAME) {
        shared.impatient_writers.lock().insert(guid);
    }
    let type_hash = type_info.as_ref().and_then(TypeInfo::minimal_hash);
    if let Some(type_info) = type_info {
        shared.types.lock().insert(guid, type_info);
    }
    if topic != wire_topic {
        shared.escaped_endpoints.lock().insert(guid);
    }

    // SAFETY: a sample that is alive has names and policies.
    let found = unsafe {
        RemoteEndpoint {
            guid,
            topic: topic.clone(),
            type_name: copy_c_string(endpoint.type_name),
            type_hash,
            qos: qos::announced(endpoint.qos, role),
        }
    };
    report_remote_endpoint(shared, found, role);
    review_counterparts(shared, &topic, role);
}

fn report_remote_endpoint(
    shared: &ParticipantState,
    mut endpoint: RemoteEndpoint,
    role: EndpointRole,
) {
    // Only Cyclone DDS announces this policy. For other vendors it makes up a value that is not the
    // standard's default, and the same writer would have other QoS here than on RustDDS and on
    // shared memory.
    if vendor_of(&endpoint.guid.prefix()) != vendor_of(&shared.prefix) {
        endpoint.qos.writer_data_lifecycle = WriterDataLifecycle::default();
    }
    shared.discover(match role {
        EndpointRole::Writer => DdsEvent::WriterFound(endpoint),
        EndpointRole::Reader => DdsEvent::ReaderFound(endpoint),
    });
}

fn endpoint_lost(shared: &ParticipantState, guid: Guid, handle: dds_instance_handle_t) {
    shared.matches.lost(handle);
    shared.type_matching.lost(&guid);
    if guid.prefix() == shared.prefix {
        return;
    }

    shared.types.lock().remove(&guid);
    shared.escaped_endpoints.lock().remove(&guid);
    shared.impatient_writers.lock().remove(&guid);
    shared.discover(DdsEvent::EndpointLost(guid));
}

/// Has the event thread recheck our endpoints that a new one of this topic and role could match.
/// Cyclone DDS may report a match or an incompatibility before it reports the endpoint.
fn review_counterparts(shared: &ParticipantState, topic: &str, role: EndpointRole) {
    let mut counterparts = Vec::new();
    for (entity, record) in shared.endpoints.lock().iter() {
        if record.role != role && record.topic == topic {
            counterparts.push(*entity);
        }
    }
    for entity in counterparts {
        shared.post(EventMessage::Review(entity));
    }
}

/// Copies a C string. Null gives an empty one.
///
/// # Safety
/// `text` is null or a C string.
unsafe fn copy_c_string(text: *const c_char) -> String {
    if text.is_null() {
        return String::new();
    }
    // SAFETY: the caller guarantees it.
    unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned()
}
