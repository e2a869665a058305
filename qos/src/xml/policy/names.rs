//! The enumerators of DDS-XML.

use crate::policy::*;
use crate::xml::EntityKind;
use crate::xml::value::Enumerators;

pub(super) const RELIABILITY: Enumerators<Reliability> = Enumerators {
    suffix: "_RELIABILITY_QOS",
    values: &[("BEST_EFFORT", Reliability::BestEffort), ("RELIABLE", Reliability::reliable())],
};
pub(super) const DURABILITY: Enumerators<Durability> = Enumerators {
    suffix: "_DURABILITY_QOS",
    values: &[
        ("VOLATILE", Durability::Volatile),
        ("TRANSIENT_LOCAL", Durability::TransientLocal),
        ("TRANSIENT", Durability::Transient),
        ("PERSISTENT", Durability::Persistent),
    ],
};
pub(super) const HISTORY: Enumerators<History> = Enumerators {
    suffix: "_HISTORY_QOS",
    values: &[("KEEP_LAST", History::KeepLast(1)), ("KEEP_ALL", History::KeepAll)],
};
pub(super) const LIVELINESS: Enumerators<LivelinessKind> = Enumerators {
    suffix: "_LIVELINESS_QOS",
    values: &[
        ("AUTOMATIC", LivelinessKind::Automatic),
        ("MANUAL_BY_PARTICIPANT", LivelinessKind::ManualByParticipant),
        ("MANUAL_BY_TOPIC", LivelinessKind::ManualByTopic),
    ],
};
pub(super) const OWNERSHIP: Enumerators<Ownership> = Enumerators {
    suffix: "_OWNERSHIP_QOS",
    values: &[("SHARED", Ownership::Shared), ("EXCLUSIVE", Ownership::Exclusive)],
};
pub(super) const DESTINATION_ORDER: Enumerators<DestinationOrder> = Enumerators {
    suffix: "_DESTINATIONORDER_QOS",
    values: &[
        ("BY_RECEPTION_TIMESTAMP", DestinationOrder::ByReceptionTimestamp),
        ("BY_SOURCE_TIMESTAMP", DestinationOrder::BySourceTimestamp),
    ],
};
pub(super) const ACCESS_SCOPE: Enumerators<AccessScope> = Enumerators {
    suffix: "_PRESENTATION_QOS",
    values: &[
        ("INSTANCE", AccessScope::Instance),
        ("TOPIC", AccessScope::Topic),
        ("GROUP", AccessScope::Group),
    ],
};
/// AUTO selects the endpoint's default.
pub(super) const DATA_REPRESENTATION: Enumerators<Option<DataRepresentation>> = Enumerators {
    suffix: "_DATA_REPRESENTATION",
    values: &[
        ("XCDR", Some(DataRepresentation::Xcdr1)),
        ("XCDR1", Some(DataRepresentation::Xcdr1)),
        ("XML", Some(DataRepresentation::Xml)),
        ("XCDR2", Some(DataRepresentation::Xcdr2)),
        ("AUTO", None),
    ],
};
pub(super) const TYPE_CONSISTENCY: Enumerators<TypeConsistencyKind> = Enumerators {
    suffix: "_TYPE_COERCION",
    values: &[
        ("DISALLOW", TypeConsistencyKind::DisallowTypeCoercion),
        ("ALLOW", TypeConsistencyKind::AllowTypeCoercion),
        ("AUTO", TypeConsistencyKind::AllowTypeCoercion),
    ],
};

/// Whether a vendor uses this policy name on this entity for settings of its own.
pub(super) fn is_foreign(kind: EntityKind, name: &str) -> bool {
    match kind {
        EntityKind::Participant => matches!(name, "resource_limits" | "partition"),
        EntityKind::Reader => matches!(name, "property" | "transport_priority"),
        _ => name == "property",
    }
}

/// Policy elements of each entity (DDS 1.4, table in 2.2.3, column "Concerns").
pub(in crate::xml) const fn allowed(kind: EntityKind) -> &'static [&'static str] {
    match kind {
        EntityKind::Writer => &[
            "reliability",
            "durability",
            "durability_service",
            "history",
            "resource_limits",
            "deadline",
            "latency_budget",
            "lifespan",
            "liveliness",
            "ownership",
            "ownership_strength",
            "destination_order",
            "transport_priority",
            "user_data",
            "writer_data_lifecycle",
            "data_representation",
            "representation",
        ],
        EntityKind::Reader => &[
            "reliability",
            "durability",
            "history",
            "resource_limits",
            "deadline",
            "latency_budget",
            "liveliness",
            "ownership",
            "time_based_filter",
            "destination_order",
            "user_data",
            "reader_data_lifecycle",
            "data_representation",
            "representation",
            "type_consistency",
            "type_consistency_enforcement",
        ],
        EntityKind::Topic => &[
            "reliability",
            "durability",
            "durability_service",
            "history",
            "resource_limits",
            "deadline",
            "latency_budget",
            "lifespan",
            "liveliness",
            "ownership",
            "destination_order",
            "transport_priority",
            "topic_data",
            "data_representation",
            "representation",
        ],
        EntityKind::Publisher | EntityKind::Subscriber => {
            &["presentation", "partition", "group_data", "entity_factory"]
        }
        EntityKind::Participant => &["user_data", "entity_factory", "property"],
    }
}
