//! Translates the policies that discovery announces between Tidewire's [`Qos`] and RustDDS's types.
//!
//! The two have nearly the same names, so those of RustDDS are written with `policy::`. The `to_`
//! functions convert to RustDDS, and the `from_` functions back.

use rustdds::policy;
use rustdds::{QosPolicies, QosPolicyBuilder};
use tidewire_qos::policy::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, History, Liveliness,
    LivelinessKind, Ownership, Presentation, Reliability,
};
use tidewire_qos::{Duration, Qos};

/// Readers and writers have different defaults for the policies that they do not announce.
#[derive(Clone, Copy)]
pub(crate) enum EndpointRole {
    Reader,
    Writer,
}

pub(super) fn to_duration(value: Duration) -> rustdds::Duration {
    match value.to_std() {
        Some(value) => rustdds::Duration::from_std(value),
        None => rustdds::Duration::INFINITE,
    }
}

fn from_duration(value: rustdds::Duration) -> Duration {
    if value == rustdds::Duration::INFINITE {
        return Duration::INFINITE;
    }
    // The wire counts in 2^-32 s and both conversions round down, so 20 ms would come back a
    // nanosecond short.
    let below = Duration::from_nanos(value.to_nanoseconds().max(0) as u64);
    let above = Duration::from_nanos(below.nanos().unwrap_or(0) + 1);
    if to_duration(above) == value { above } else { below }
}

/// Sets the policies that both readers and writers announce. History and limits are not announced,
/// and are left to the caller.
pub(super) fn announced_policies(qos: &Qos) -> QosPolicyBuilder {
    let ownership = match qos.ownership {
        Ownership::Shared => policy::Ownership::Shared,
        Ownership::Exclusive => policy::Ownership::Exclusive { strength: qos.ownership_strength },
    };
    let destination_order = match qos.destination_order {
        DestinationOrder::ByReceptionTimestamp => policy::DestinationOrder::ByReceptionTimestamp,
        DestinationOrder::BySourceTimestamp => policy::DestinationOrder::BySourceTimeStamp,
    };

    QosPolicyBuilder::new()
        .reliability(to_reliability(qos.reliability))
        .durability(to_durability(qos.durability))
        .deadline(policy::Deadline(to_duration(qos.deadline)))
        .latency_budget(policy::LatencyBudget { duration: to_duration(qos.latency_budget) })
        .lifespan(policy::Lifespan { duration: to_duration(qos.lifespan) })
        .liveliness(to_liveliness(&qos.liveliness))
        .ownership(ownership)
        .destination_order(destination_order)
        .presentation(to_presentation(&qos.presentation))
}

fn to_reliability(reliability: Reliability) -> policy::Reliability {
    match reliability {
        Reliability::BestEffort => policy::Reliability::BestEffort,
        Reliability::Reliable { max_blocking_time } => {
            policy::Reliability::Reliable { max_blocking_time: to_duration(max_blocking_time) }
        }
    }
}

fn to_durability(durability: Durability) -> policy::Durability {
    match durability {
        Durability::Volatile => policy::Durability::Volatile,
        Durability::TransientLocal => policy::Durability::TransientLocal,
        Durability::Transient => policy::Durability::Transient,
        Durability::Persistent => policy::Durability::Persistent,
    }
}

fn to_liveliness(liveliness: &Liveliness) -> policy::Liveliness {
    let lease_duration = to_duration(liveliness.lease);
    match liveliness.kind {
        LivelinessKind::Automatic => policy::Liveliness::Automatic { lease_duration },
        LivelinessKind::ManualByParticipant => {
            policy::Liveliness::ManualByParticipant { lease_duration }
        }
        LivelinessKind::ManualByTopic => policy::Liveliness::ManualByTopic { lease_duration },
    }
}

fn to_presentation(presentation: &Presentation) -> policy::Presentation {
    policy::Presentation {
        access_scope: match presentation.access_scope {
            AccessScope::Instance => policy::PresentationAccessScope::Instance,
            AccessScope::Topic => policy::PresentationAccessScope::Topic,
            AccessScope::Group => policy::PresentationAccessScope::Group,
        },
        coherent_access: presentation.coherent_access,
        ordered_access: presentation.ordered_access,
    }
}

pub(super) fn to_representations(list: &[DataRepresentation]) -> policy::DataRepresentation {
    policy::DataRepresentation {
        value: list.iter().map(|representation| representation.id()).collect(),
    }
}

/// The policies that a remote endpoint announced. Those that RustDDS does not read keep their
/// defaults.
pub(crate) fn from_policies(policies: &QosPolicies, role: EndpointRole) -> Qos {
    let mut qos = match role {
        EndpointRole::Reader => Qos::default_reader(),
        EndpointRole::Writer => Qos::default_writer(),
    };

    if let Some(reliability) = policies.reliability() {
        qos.reliability = from_reliability(reliability);
    }
    qos.durability = policies.durability().map_or(Durability::Volatile, from_durability);
    if let Some(history) = policies.history() {
        qos.history = from_history(history);
    }

    if let Some(policy::Deadline(period)) = policies.deadline() {
        qos.deadline = from_duration(period);
    }
    if let Some(budget) = policies.latency_budget() {
        qos.latency_budget = from_duration(budget.duration);
    }
    if let Some(lifespan) = policies.lifespan() {
        qos.lifespan = from_duration(lifespan.duration);
    }
    if let Some(filter) = policies.time_based_filter() {
        qos.time_based_filter = from_duration(filter.minimum_separation);
    }

    if let Some(liveliness) = policies.liveliness() {
        qos.liveliness = from_liveliness(liveliness);
    }
    if let Some(policy::Ownership::Exclusive { strength }) = policies.ownership() {
        qos.ownership = Ownership::Exclusive;
        qos.ownership_strength = strength;
    }
    if policies.destination_order() == Some(policy::DestinationOrder::BySourceTimeStamp) {
        qos.destination_order = DestinationOrder::BySourceTimestamp;
    }
    if let Some(presentation) = policies.presentation() {
        qos.presentation = from_presentation(presentation);
    }
    if let Some(list) = policies.data_representation() {
        qos.data_representation =
            list.value.iter().filter_map(|id| DataRepresentation::from_id(*id)).collect();
    }
    qos
}

fn from_reliability(reliability: policy::Reliability) -> Reliability {
    match reliability {
        policy::Reliability::BestEffort => Reliability::BestEffort,
        policy::Reliability::Reliable { max_blocking_time } => {
            Reliability::Reliable { max_blocking_time: from_duration(max_blocking_time) }
        }
    }
}

fn from_durability(durability: policy::Durability) -> Durability {
    match durability {
        policy::Durability::Volatile => Durability::Volatile,
        policy::Durability::TransientLocal => Durability::TransientLocal,
        policy::Durability::Transient => Durability::Transient,
        policy::Durability::Persistent => Durability::Persistent,
    }
}

fn from_history(history: policy::History) -> History {
    match history {
        policy::History::KeepAll => History::KeepAll,
        policy::History::KeepLast { depth } => History::KeepLast(u32::try_from(depth).unwrap_or(1)),
    }
}

fn from_liveliness(liveliness: policy::Liveliness) -> Liveliness {
    Liveliness {
        kind: match liveliness {
            policy::Liveliness::Automatic { .. } => LivelinessKind::Automatic,
            policy::Liveliness::ManualByParticipant { .. } => LivelinessKind::ManualByParticipant,
            policy::Liveliness::ManualByTopic { .. } => LivelinessKind::ManualByTopic,
        },
        lease: from_duration(liveliness.duration()),
    }
}

fn from_presentation(presentation: policy::Presentation) -> Presentation {
    Presentation {
        access_scope: match presentation.access_scope {
            policy::PresentationAccessScope::Instance => AccessScope::Instance,
            policy::PresentationAccessScope::Topic => AccessScope::Topic,
            policy::PresentationAccessScope::Group => AccessScope::Group,
        },
        coherent_access: presentation.coherent_access,
        ordered_access: presentation.ordered_access,
    }
}
