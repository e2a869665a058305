//! The enumerators of DDS-XML: each is a name and a suffix, as in `RELIABLE_RELIABILITY_QOS`.
//!
//! The blocking time of RELIABLE and the depth of KEEP_LAST are placeholders here. Other elements
//! give them, and they are filled in when the QoS is complete.

use crate::policy::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, History, LivelinessKind,
    Ownership, Reliability, TypeConsistencyKind,
};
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
