//! Converts the policies that Cyclone DDS has discovered into ours.
//!
//! Each of Cyclone's `dds_qget_*` functions returns whether its policy is present, and writes the
//! value through pointers. Strings and arrays come as copies that the caller must free.

use std::ffi::{CStr, c_char, c_void};
use std::ptr;

use cyclors as c;
use tidewire_qos::policy::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, LivelinessKind, Ownership,
    Reliability,
};
use tidewire_qos::{Liveliness, Presentation, Qos};

use crate::endpoint::EndpointRole;
use crate::sys::from_nanos;

/// The policies that a remote endpoint announced. History and resource limits are not announced.
///
/// # Safety
/// `c_qos` is valid.
pub(crate) unsafe fn announced(c_qos: *const c::dds_qos_t, role: EndpointRole) -> Qos {
    let mut qos = match role {
        EndpointRole::Writer => Qos::default_writer(),
        EndpointRole::Reader => Qos::default_reader(),
    };
    // SAFETY: the caller guarantees that `c_qos` is valid.
    unsafe {
        read_kinds(c_qos, &mut qos);
        read_scalars(c_qos, &mut qos);
        qos.partition = partitions(c_qos);
        qos.data_representation = representations(c_qos);
        qos.user_data = octets(c_qos, c::dds_qget_userdata);
        qos.topic_data = octets(c_qos, c::dds_qget_topicdata);
        qos.group_data = octets(c_qos, c::dds_qget_groupdata);
    }
    qos
}

/// Copies the policies that have a kind into `qos`. Absent ones keep their values.
///
/// # Safety
/// `c_qos` is valid.
unsafe fn read_kinds(c_qos: *const c::dds_qos_t, qos: &mut Qos) {
    let mut kind = 0;
    let mut nanos = 0;
    // SAFETY: `c_qos` is valid, and all results are written to variables of the right types.
    unsafe {
        if c::dds_qget_reliability(c_qos, &mut kind, &mut nanos) {
            qos.reliability = if kind == c::dds_reliability_kind_DDS_RELIABILITY_RELIABLE {
                Reliability::Reliable { max_blocking_time: from_nanos(nanos) }
            } else {
                Reliability::BestEffort
            };
        }
        if c::dds_qget_durability(c_qos, &mut kind) {
            qos.durability = durability(kind);
        }
        if c::dds_qget_liveliness(c_qos, &mut kind, &mut nanos) {
            qos.liveliness = Liveliness { kind: liveliness_kind(kind), lease: from_nanos(nanos) };
        }
        if c::dds_qget_ownership(c_qos, &mut kind)
            && kind == c::dds_ownership_kind_DDS_OWNERSHIP_EXCLUSIVE
        {
            qos.ownership = Ownership::Exclusive;
        }
        if c::dds_qget_destination_order(c_qos, &mut kind)
            && kind == c::dds_destination_order_kind_DDS_DESTINATIONORDER_BY_SOURCE_TIMESTAMP
        {
            qos.destination_order = DestinationOrder::BySourceTimestamp;
        }

        let mut coherent_access = false;
        let mut ordered_access = false;
        if c::dds_qget_presentation(c_qos, &mut kind, &mut coherent_access, &mut ordered_access) {
            qos.presentation =
                Presentation { access_scope: access_scope(kind), coherent_access, ordered_access };
        }
    }
}

/// Copies the policies that are one duration, number or flag into `qos`. Absent ones keep their
/// values.
///
/// # Safety
/// `c_qos` is valid.
unsafe fn read_scalars(c_qos: *const c::dds_qos_t, qos: &mut Qos) {
    let mut nanos = 0;
    let mut number = 0;
    let mut autodispose = false;
    // SAFETY: `c_qos` is valid, and all results are written to variables of the right types.
    unsafe {
        if c::dds_qget_deadline(c_qos, &mut nanos) {
            qos.deadline = from_nanos(nanos);
        }
        if c::dds_qget_latency_budget(c_qos, &mut nanos) {
            qos.latency_budget = from_nanos(nanos);
        }
        if c::dds_qget_lifespan(c_qos, &mut nanos) {
            qos.lifespan = from_nanos(nanos);
        }
        if c::dds_qget_time_based_filter(c_qos, &mut nanos) {
            qos.time_based_filter = from_nanos(nanos);
        }
        if c::dds_qget_ownership_strength(c_qos, &mut number) {
            qos.ownership_strength = number;
        }
        if c::dds_qget_transport_priority(c_qos, &mut number) {
            qos.transport_priority = number;
        }
        if c::dds_qget_writer_data_lifecycle(c_qos, &mut autodispose) {
            qos.writer_data_lifecycle.autodispose_unregistered_instances = autodispose;
        }
    }
}

fn durability(kind: c::dds_durability_kind_t) -> Durability {
    match kind {
        c::dds_durability_kind_DDS_DURABILITY_VOLATILE => Durability::Volatile,
        c::dds_durability_kind_DDS_DURABILITY_TRANSIENT_LOCAL => Durability::TransientLocal,
        c::dds_durability_kind_DDS_DURABILITY_TRANSIENT => Durability::Transient,
        _ => Durability::Persistent,
    }
}

fn liveliness_kind(kind: c::dds_liveliness_kind_t) -> LivelinessKind {
    match kind {
        c::dds_liveliness_kind_DDS_LIVELINESS_AUTOMATIC => LivelinessKind::Automatic,
        c::dds_liveliness_kind_DDS_LIVELINESS_MANUAL_BY_PARTICIPANT => {
            LivelinessKind::ManualByParticipant
        }
        _ => LivelinessKind::ManualByTopic,
    }
}

fn access_scope(kind: c::dds_presentation_access_scope_kind_t) -> AccessScope {
    match kind {
        c::dds_presentation_access_scope_kind_DDS_PRESENTATION_INSTANCE => AccessScope::Instance,
        c::dds_presentation_access_scope_kind_DDS_PRESENTATION_TOPIC => AccessScope::Topic,
        _ => AccessScope::Group,
    }
}

/// # Safety
/// `c_qos` is valid.
unsafe fn partitions(c_qos: *const c::dds_qos_t) -> Vec<String> {
    let mut count = 0;
    let mut names = ptr::null_mut::<*mut c_char>();
    // SAFETY: Cyclone returns `count` C strings, which are ours to free as is their array.
    unsafe {
        if !c::dds_qget_partition(c_qos, &mut count, &mut names) || names.is_null() {
            return Vec::new();
        }
        let elements = std::slice::from_raw_parts(names, count as usize);
        let texts = elements.iter().map(|name| take_text(*name)).collect();
        c::dds_free(names.cast());
        texts
    }
}

/// # Safety
/// `c_qos` is valid.
unsafe fn representations(c_qos: *const c::dds_qos_t) -> Vec<DataRepresentation> {
    let mut count = 0;
    let mut ids = ptr::null_mut::<i16>();
    // SAFETY: Cyclone returns `count` ids, which are ours to free.
    unsafe {
        if !c::dds_qget_data_representation(c_qos, &mut count, &mut ids) || ids.is_null() {
            return Vec::new();
        }
        let elements = std::slice::from_raw_parts(ids, count as usize);
        let list = elements.iter().filter_map(|id| DataRepresentation::from_id(*id)).collect();
        c::dds_free(ids.cast());
        list
    }
}

type GetOctets = unsafe extern "C" fn(*const c::dds_qos_t, *mut *mut c_void, *mut usize) -> bool;

/// The user, topic or group data that `get` reads. It is empty if it is absent.
///
/// # Safety
/// `c_qos` is valid.
unsafe fn octets(c_qos: *const c::dds_qos_t, get: GetOctets) -> Vec<u8> {
    let mut bytes = ptr::null_mut::<c_void>();
    let mut size = 0;
    // SAFETY: Cyclone returns `size` bytes, which are ours to free.
    unsafe {
        if !get(c_qos, &mut bytes, &mut size) || bytes.is_null() {
            return Vec::new();
        }
        let copy = std::slice::from_raw_parts(bytes.cast::<u8>(), size).to_vec();
        c::dds_free(bytes);
        copy
    }
}

/// The name an entity has announced.
///
/// # Safety
/// `c_qos` is valid.
pub(crate) unsafe fn entity_name(c_qos: *const c::dds_qos_t) -> Option<String> {
    let mut name = ptr::null_mut::<c_char>();
    // SAFETY: the caller guarantees it.
    let found = unsafe { c::dds_qget_entity_name(c_qos, &mut name) };
    if !found || name.is_null() {
        return None;
    }
    // SAFETY: Cyclone has allocated this C string for us.
    let name = unsafe { take_text(name) };
    if name.is_empty() { None } else { Some(name) }
}

/// A participant's locators for discovery, as text.
///
/// # Safety
/// `c_qos` is valid.
pub(crate) unsafe fn discovery_locators(c_qos: *const c::dds_qos_t) -> Option<String> {
    let name = c"__NetworkAddresses";
    let mut value = ptr::null_mut::<c_char>();
    // SAFETY: the caller guarantees it.
    let found = unsafe { c::dds_qget_prop(c_qos, name.as_ptr(), &mut value) };
    if !found || value.is_null() {
        return None;
    }
    // SAFETY: Cyclone has allocated this C string for us.
    Some(unsafe { take_text(value) })
}

/// Copies a C string, and frees it.
///
/// # Safety
/// `text` is a C string that Cyclone has allocated for us.
unsafe fn take_text(text: *mut c_char) -> String {
    // SAFETY: the caller guarantees it.
    unsafe {
        let copy = CStr::from_ptr(text).to_string_lossy().into_owned();
        c::dds_free(text.cast());
        copy
    }
}
