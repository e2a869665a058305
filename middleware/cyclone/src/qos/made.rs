//! Converts our policies into Cyclone's, for creating topics, writers and readers.

use std::ffi::{CString, c_char};

use cyclors as c;
use tidewire_qos::policy::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, History, LivelinessKind,
    Ownership, Reliability, ResourceLimits, TypeConsistencyKind,
};
use tidewire_qos::{Duration, Qos};

use super::CQos;
use crate::batch::Batch;
use crate::error::{CycloneError, c_string};
use crate::sys::to_nanos;

fn resource_limit(limit: Option<u32>) -> i32 {
    limit.map_or(c::DDS_LENGTH_UNLIMITED, |limit| i32::try_from(limit).unwrap_or(i32::MAX))
}

/// The kind and the depth.
fn history(history: History) -> (c::dds_history_kind_t, i32) {
    match history {
        History::KeepAll => (c::dds_history_kind_DDS_HISTORY_KEEP_ALL, c::DDS_LENGTH_UNLIMITED),
        History::KeepLast(depth) => (
            c::dds_history_kind_DDS_HISTORY_KEEP_LAST,
            i32::try_from(depth).unwrap_or(i32::MAX).max(1),
        ),
    }
}

/// What a topic is given: `topic_data` alone; everything else is the endpoint's.
pub(crate) fn topic(qos: &Qos) -> CQos {
    let c_qos = CQos::new();
    if !qos.topic_data.is_empty() {
        // SAFETY: the bytes are copied.
        unsafe {
            c::dds_qset_topicdata(c_qos.0, qos.topic_data.as_ptr().cast(), qos.topic_data.len());
        }
    }
    c_qos
}

/// A writer's policies. It uses KEEP_ALL, because Cyclone DDS would drop replaced samples before
/// every RELIABLE reader has them. The depth applies to late joiners, per instance.
pub(crate) fn writer(qos: &Qos) -> Result<CQos, CycloneError> {
    let c_qos = common(qos)?;
    let (late_joiner_history, limits) = qos.for_late_joiners();
    let ResourceLimits { max_samples, max_instances, max_samples_per_instance } = limits;
    let (kind, depth) = history(late_joiner_history);
    // A writer offers only the representation that it writes.
    let offered = [qos.representations()[0].id()];
    // SAFETY: values and ranges are valid, and copied.
    unsafe {
        c::dds_qset_history(
            c_qos.0,
            c::dds_history_kind_DDS_HISTORY_KEEP_ALL,
            c::DDS_LENGTH_UNLIMITED,
        );
        // Cyclone takes the history for late joiners from this policy.
        c::dds_qset_durability_service(
            c_qos.0,
            to_nanos(qos.durability_service.service_cleanup_delay),
            kind,
            depth,
            resource_limit(max_samples),
            resource_limit(max_instances),
            resource_limit(max_samples_per_instance),
        );
        c::dds_qset_lifespan(c_qos.0, to_nanos(qos.lifespan));
        c::dds_qset_writer_batching(c_qos.0, Batch::budget(qos).is_some());
        c::dds_qset_transport_priority(c_qos.0, qos.transport_priority);
        c::dds_qset_ownership_strength(c_qos.0, qos.ownership_strength);
        c::dds_qset_writer_data_lifecycle(
            c_qos.0,
            qos.writer_data_lifecycle.autodispose_unregistered_instances,
        );
        c::dds_qset_data_representation(c_qos.0, 1, offered.as_ptr());
    }
    Ok(c_qos)
}

/// The representations that a reader accepts. Payloads are not decoded here, so the default is
/// both.
pub(crate) fn accepted_representations(qos: &Qos) -> Vec<DataRepresentation> {
    if qos.data_representation.is_empty() {
        return vec![DataRepresentation::Xcdr1, DataRepresentation::Xcdr2];
    }
    qos.data_representation.clone()
}

/// A reader's policies, without a history limit: the bus implements that.
pub(crate) fn reader(qos: &Qos) -> Result<CQos, CycloneError> {
    let c_qos = common(qos)?;
    let accepted: Vec<i16> = accepted_representations(qos)
        .into_iter()
        .map(|representation| representation.id())
        .collect();
    let consistency = &qos.type_consistency;
    let lifecycle = &qos.reader_data_lifecycle;
    let kind = match consistency.kind {
        TypeConsistencyKind::AllowTypeCoercion => {
            c::dds_type_consistency_kind_DDS_TYPE_CONSISTENCY_ALLOW_TYPE_COERCION
        }
        TypeConsistencyKind::DisallowTypeCoercion => {
            c::dds_type_consistency_kind_DDS_TYPE_CONSISTENCY_DISALLOW_TYPE_COERCION
        }
    };
    // SAFETY: values and ranges are valid, and copied.
    unsafe {
        c::dds_qset_history(
            c_qos.0,
            c::dds_history_kind_DDS_HISTORY_KEEP_ALL,
            c::DDS_LENGTH_UNLIMITED,
        );
        c::dds_qset_time_based_filter(c_qos.0, to_nanos(qos.time_based_filter));
        c::dds_qset_reader_data_lifecycle(
            c_qos.0,
            to_nanos(lifecycle.autopurge_nowriter_samples_delay),
            to_nanos(lifecycle.autopurge_disposed_samples_delay),
        );
        c::dds_qset_type_consistency(
            c_qos.0,
            kind,
            consistency.ignore_sequence_bounds,
            consistency.ignore_string_bounds,
            consistency.ignore_member_names,
            consistency.prevent_type_widening,
            consistency.force_type_validation,
        );
        c::dds_qset_data_representation(c_qos.0, accepted.len() as u32, accepted.as_ptr());
    }
    Ok(c_qos)
}

/// The policies that readers and writers both have.
fn common(qos: &Qos) -> Result<CQos, CycloneError> {
    let c_qos = CQos::new();
    // `names` owns the strings that `partitions` points to.
    let names: Vec<CString> =
        qos.partition.iter().map(|name| c_string(name)).collect::<Result<_, _>>()?;
    let mut partitions: Vec<*const c_char> = names.iter().map(|name| name.as_ptr()).collect();
    let (reliability_kind, blocking_time) = reliability(qos.reliability);

    // SAFETY: values and ranges are valid, and copied.
    unsafe {
        c::dds_qset_reliability(c_qos.0, reliability_kind, to_nanos(blocking_time));
        c::dds_qset_durability(c_qos.0, durability(qos.durability));
        c::dds_qset_deadline(c_qos.0, to_nanos(qos.deadline));
        c::dds_qset_latency_budget(c_qos.0, to_nanos(qos.latency_budget));
        c::dds_qset_liveliness(
            c_qos.0,
            liveliness(qos.liveliness.kind),
            to_nanos(qos.liveliness.lease),
        );
        c::dds_qset_ownership(c_qos.0, ownership(qos.ownership));
        c::dds_qset_destination_order(c_qos.0, destination_order(qos.destination_order));
        c::dds_qset_presentation(
            c_qos.0,
            access_scope(qos.presentation.access_scope),
            qos.presentation.coherent_access,
            qos.presentation.ordered_access,
        );
        if !partitions.is_empty() {
            c::dds_qset_partition(c_qos.0, partitions.len() as u32, partitions.as_mut_ptr());
        }
        c::dds_qset_userdata(c_qos.0, qos.user_data.as_ptr().cast(), qos.user_data.len());
        c::dds_qset_groupdata(c_qos.0, qos.group_data.as_ptr().cast(), qos.group_data.len());
    }
    Ok(c_qos)
}

/// The kind and the `max_blocking_time`.
fn reliability(reliability: Reliability) -> (c::dds_reliability_kind_t, Duration) {
    match reliability {
        Reliability::BestEffort => {
            (c::dds_reliability_kind_DDS_RELIABILITY_BEST_EFFORT, Duration::ZERO)
        }
        Reliability::Reliable { max_blocking_time } => {
            (c::dds_reliability_kind_DDS_RELIABILITY_RELIABLE, max_blocking_time)
        }
    }
}

fn durability(kind: Durability) -> c::dds_durability_kind_t {
    match kind {
        Durability::Volatile => c::dds_durability_kind_DDS_DURABILITY_VOLATILE,
        Durability::TransientLocal => c::dds_durability_kind_DDS_DURABILITY_TRANSIENT_LOCAL,
        Durability::Transient => c::dds_durability_kind_DDS_DURABILITY_TRANSIENT,
        Durability::Persistent => c::dds_durability_kind_DDS_DURABILITY_PERSISTENT,
    }
}

fn ownership(kind: Ownership) -> c::dds_ownership_kind_t {
    match kind {
        Ownership::Shared => c::dds_ownership_kind_DDS_OWNERSHIP_SHARED,
        Ownership::Exclusive => c::dds_ownership_kind_DDS_OWNERSHIP_EXCLUSIVE,
    }
}

fn destination_order(kind: DestinationOrder) -> c::dds_destination_order_kind_t {
    match kind {
        DestinationOrder::ByReceptionTimestamp => {
            c::dds_destination_order_kind_DDS_DESTINATIONORDER_BY_RECEPTION_TIMESTAMP
        }
        DestinationOrder::BySourceTimestamp => {
            c::dds_destination_order_kind_DDS_DESTINATIONORDER_BY_SOURCE_TIMESTAMP
        }
    }
}

fn access_scope(kind: AccessScope) -> c::dds_presentation_access_scope_kind_t {
    match kind {
        AccessScope::Instance => c::dds_presentation_access_scope_kind_DDS_PRESENTATION_INSTANCE,
        AccessScope::Topic => c::dds_presentation_access_scope_kind_DDS_PRESENTATION_TOPIC,
        AccessScope::Group => c::dds_presentation_access_scope_kind_DDS_PRESENTATION_GROUP,
    }
}

fn liveliness(kind: LivelinessKind) -> c::dds_liveliness_kind_t {
    match kind {
        LivelinessKind::Automatic => c::dds_liveliness_kind_DDS_LIVELINESS_AUTOMATIC,
        LivelinessKind::ManualByParticipant => {
            c::dds_liveliness_kind_DDS_LIVELINESS_MANUAL_BY_PARTICIPANT
        }
        LivelinessKind::ManualByTopic => c::dds_liveliness_kind_DDS_LIVELINESS_MANUAL_BY_TOPIC,
    }
}
