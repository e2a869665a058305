//! Which policy elements may stand in which kind of entity: `<lifespan>` in a `<datawriter_qos>`,
//! for example, but not in a `<datareader_qos>`.

use crate::xml::EntityKind;

/// The first kind of entity that has this policy. `None` if the name is no policy at all.
pub(in crate::xml) fn first_owner(policy: &str) -> Option<EntityKind> {
    EntityKind::ALL.into_iter().find(|kind| allowed_policies(*kind).contains(&policy))
}

/// Whether a vendor uses this policy name on this entity for settings of its own.
pub(super) fn is_vendor_setting(kind: EntityKind, name: &str) -> bool {
    match kind {
        EntityKind::Participant => matches!(name, "resource_limits" | "partition"),
        EntityKind::Reader => matches!(name, "property" | "transport_priority"),
        _ => name == "property",
    }
}

/// The policy elements of an entity (DDS 1.4, table in 2.2.3, column "Concerns"). Data
/// representation and type consistency are each listed in two spellings.
pub(in crate::xml) const fn allowed_policies(kind: EntityKind) -> &'static [&'static str] {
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
