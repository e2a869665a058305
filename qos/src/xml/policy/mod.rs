//! Reads the policy elements of an entity, such as the `<history>` in a `<datawriter_qos>`.
//!
//! Each element is validated now, and becomes a [`PolicySetting`]: a closure that later overwrites
//! just those fields of a [`QosDraft`] that the file gives. The other fields keep what they have
//! inherited.

mod draft;
mod enumerators;
mod placement;

use std::sync::Arc;

use roxmltree::Node;

pub(crate) use draft::QosDraft;
pub(super) use placement::{allowed_policies, first_owner};

use super::document::is_base_list;
use super::reader::{XmlReader, child_elements, has_child_elements};
use super::value::Enumerators;
use super::{EntityKind, PolicySetting};
use crate::policy::{Durability, ResourceLimits};
use crate::{Duration, Qos};

fn setting(apply: impl Fn(&mut QosDraft) + Send + Sync + 'static) -> PolicySetting {
    Arc::new(apply)
}

/// The setting of a policy that has one value, which goes into `field`.
fn single_value<T>(value: Option<T>, field: fn(&mut Qos) -> &mut T) -> PolicySetting
where
    T: Clone + Send + Sync + 'static,
{
    setting(move |draft| set_if_given(field(&mut draft.qos), &value))
}

fn set_if_given<T: Clone>(target: &mut T, value: &Option<T>) {
    if let Some(value) = value {
        target.clone_from(value);
    }
}

/// Sets TRANSIENT_LOCAL, for a dialect in which that is the default.
pub(super) fn transient_local() -> PolicySetting {
    setting(|draft| draft.qos.durability = Durability::TransientLocal)
}

/// The limits that an element gives. The inner `None` is LENGTH_UNLIMITED.
struct GivenLimits {
    max_samples: Option<Option<u32>>,
    max_instances: Option<Option<u32>>,
    max_samples_per_instance: Option<Option<u32>>,
}

impl GivenLimits {
    fn apply(&self, limits: &mut ResourceLimits) {
        set_if_given(&mut limits.max_samples, &self.max_samples);
        set_if_given(&mut limits.max_instances, &self.max_instances);
        set_if_given(&mut limits.max_samples_per_instance, &self.max_samples_per_instance);
    }
}

impl XmlReader<'_> {
    /// Reads all policies of an entity in the standard's format.
    pub(super) fn policies(&mut self, node: Node, kind: EntityKind) -> Vec<PolicySetting> {
        self.refuse_text(node);
        let mut seen: Vec<&str> = Vec::new();
        let mut settings = Vec::new();
        for child in child_elements(node).filter(|child| !is_base_list(child)) {
            let name = child.tag_name().name();
            if seen.contains(&name) {
                self.report_duplicate(child);
                continue;
            }
            seen.push(name);

            if allowed_policies(kind).contains(&name) {
                settings.push(self.policy(child, name));
            } else if placement::is_vendor_setting(kind, name) {
                self.ignore(child);
            } else if let Some(owner) = first_owner(name) {
                let place = self.at_element(child);
                let what = format!("<{name}> is not a policy of <{}>", kind.element());
                self.report(place, what, format!("move it to <{}>", owner.element()));
            } else {
                self.report_or_ignore(child, allowed_policies(kind));
            }
        }
        settings
    }

    /// Reads one policy element. `name` is one of the [`allowed_policies`].
    pub(super) fn policy(&mut self, node: Node, name: &str) -> PolicySetting {
        match name {
            "reliability" => self.reliability(node),
            "history" => self.history(node),
            "durability_service" => self.durability_service(node),
            "resource_limits" => self.resource_limits(node),
            "liveliness" => self.liveliness(node),
            "presentation" => self.presentation(node),
            "reader_data_lifecycle" => self.reader_data_lifecycle(node),
            "partition" => self.partition(node),
            "data_representation" | "representation" => self.data_representation(node),

            "durability" => {
                let kind = self.kind_field(node, &enumerators::DURABILITY);
                single_value(kind, |qos| &mut qos.durability)
            }
            "ownership" => {
                let kind = self.kind_field(node, &enumerators::OWNERSHIP);
                single_value(kind, |qos| &mut qos.ownership)
            }
            "destination_order" => {
                let kind = self.kind_field(node, &enumerators::DESTINATION_ORDER);
                single_value(kind, |qos| &mut qos.destination_order)
            }

            "deadline" => {
                single_value(self.duration_field(node, "period"), |qos| &mut qos.deadline)
            }
            "latency_budget" => {
                single_value(self.duration_field(node, "duration"), |qos| &mut qos.latency_budget)
            }
            "lifespan" => {
                single_value(self.duration_field(node, "duration"), |qos| &mut qos.lifespan)
            }
            "time_based_filter" => {
                let separation = self.duration_field(node, "minimum_separation");
                single_value(separation, |qos| &mut qos.time_based_filter)
            }

            "ownership_strength" => {
                single_value(self.integer_field(node), |qos| &mut qos.ownership_strength)
            }
            "transport_priority" => {
                single_value(self.integer_field(node), |qos| &mut qos.transport_priority)
            }

            "user_data" => single_value(self.octets_field(node), |qos| &mut qos.user_data),
            "topic_data" => single_value(self.octets_field(node), |qos| &mut qos.topic_data),
            "group_data" => single_value(self.octets_field(node), |qos| &mut qos.group_data),

            "writer_data_lifecycle" => {
                let value = self.boolean_field(node, "autodispose_unregistered_instances");
                single_value(value, |qos| {
                    &mut qos.writer_data_lifecycle.autodispose_unregistered_instances
                })
            }
            "entity_factory" => {
                let value = self.boolean_field(node, "autoenable_created_entities");
                single_value(value, |qos| &mut qos.entity_factory.autoenable_created_entities)
            }

            "property" => {
                let properties = self.properties(node);
                setting(move |draft| draft.properties.override_with(&properties))
            }
            // The only allowed names that are left are the two spellings of this policy.
            _ => self.type_consistency(node),
        }
    }

    fn reliability(&mut self, node: Node) -> PolicySetting {
        let [kind, blocking_time] = self.fields(node, ["kind", "max_blocking_time"]);
        let kind = self.enumerator(kind, &enumerators::RELIABILITY);
        let blocking_time = self.duration(blocking_time);
        setting(move |draft| {
            set_if_given(&mut draft.qos.reliability, &kind);
            set_if_given(&mut draft.max_blocking_time, &blocking_time);
        })
    }

    fn history(&mut self, node: Node) -> PolicySetting {
        let [kind, depth] = self.fields(node, ["kind", "depth"]);
        let kind = self.enumerator(kind, &enumerators::HISTORY);
        let depth = self.depth(depth);
        setting(move |draft| {
            set_if_given(&mut draft.qos.history, &kind);
            set_if_given(&mut draft.depth, &depth);
        })
    }

    fn durability_service(&mut self, node: Node) -> PolicySetting {
        let names = [
            "service_cleanup_delay",
            "history_kind",
            "history_depth",
            "max_samples",
            "max_instances",
            "max_samples_per_instance",
        ];
        let [delay, kind, depth, limits @ ..] = self.fields(node, names);
        let delay = self.duration(delay);
        let kind = self.enumerator(kind, &enumerators::HISTORY);
        let depth = self.depth(depth);
        let limits = self.limits(limits);

        setting(move |draft| {
            let service = &mut draft.qos.durability_service;
            set_if_given(&mut service.service_cleanup_delay, &delay);
            set_if_given(&mut service.history, &kind);
            limits.apply(&mut service.resource_limits);
            set_if_given(&mut draft.service_depth, &depth);
        })
    }

    fn resource_limits(&mut self, node: Node) -> PolicySetting {
        let fields =
            self.fields(node, ["max_samples", "max_instances", "max_samples_per_instance"]);
        let limits = self.limits(fields);
        setting(move |draft| limits.apply(&mut draft.qos.resource_limits))
    }

    fn limits(&mut self, [samples, instances, per_instance]: [Option<Node>; 3]) -> GivenLimits {
        GivenLimits {
            max_samples: self.limit(samples),
            max_instances: self.limit(instances),
            max_samples_per_instance: self.limit(per_instance),
        }
    }

    fn liveliness(&mut self, node: Node) -> PolicySetting {
        let [kind, lease] = self.fields(node, ["kind", "lease_duration"]);
        let kind = self.enumerator(kind, &enumerators::LIVELINESS);
        let lease = self.duration(lease);
        setting(move |draft| {
            set_if_given(&mut draft.qos.liveliness.kind, &kind);
            set_if_given(&mut draft.qos.liveliness.lease, &lease);
        })
    }

    fn presentation(&mut self, node: Node) -> PolicySetting {
        let [scope, coherent, ordered] =
            self.fields(node, ["access_scope", "coherent_access", "ordered_access"]);
        let scope = self.enumerator(scope, &enumerators::ACCESS_SCOPE);
        let coherent = self.boolean(coherent);
        let ordered = self.boolean(ordered);
        setting(move |draft| {
            set_if_given(&mut draft.qos.presentation.access_scope, &scope);
            set_if_given(&mut draft.qos.presentation.coherent_access, &coherent);
            set_if_given(&mut draft.qos.presentation.ordered_access, &ordered);
        })
    }

    fn reader_data_lifecycle(&mut self, node: Node) -> PolicySetting {
        let names = ["autopurge_nowriter_samples_delay", "autopurge_disposed_samples_delay"];
        let [nowriter, disposed] = self.fields(node, names);
        let nowriter = self.duration(nowriter);
        let disposed = self.duration(disposed);
        setting(move |draft| {
            let lifecycle = &mut draft.qos.reader_data_lifecycle;
            set_if_given(&mut lifecycle.autopurge_nowriter_samples_delay, &nowriter);
            set_if_given(&mut lifecycle.autopurge_disposed_samples_delay, &disposed);
        })
    }

    fn partition(&mut self, node: Node) -> PolicySetting {
        let items = if self.is_fast_dds {
            self.list_field(node, "names", "name")
        } else {
            self.list_field(node, "name", "element")
        };
        let names = items
            .map(|items| items.into_iter().filter_map(|item| self.partition_name(item)).collect());
        single_value(names, |qos| &mut qos.partition)
    }

    fn data_representation(&mut self, node: Node) -> PolicySetting {
        let items = self.list_field(node, "value", "element");
        // AUTO is valid, but adds nothing to the list.
        let read = |item| self.enumerator(Some(item), &enumerators::DATA_REPRESENTATION).flatten();
        let representations = items.map(|items| items.into_iter().filter_map(read).collect());
        single_value(representations, |qos| &mut qos.data_representation)
    }

    fn type_consistency(&mut self, node: Node) -> PolicySetting {
        let names = [
            "kind",
            "ignore_sequence_bounds",
            "ignore_string_bounds",
            "ignore_member_names",
            "prevent_type_widening",
            "force_type_validation",
        ];
        let [kind, flags @ ..] = self.fields(node, names);
        let kind = self.enumerator(kind, &enumerators::TYPE_CONSISTENCY);
        let [sequence_bounds, string_bounds, member_names, widening, validation] =
            flags.map(|flag| self.boolean(flag));

        setting(move |draft| {
            let consistency = &mut draft.qos.type_consistency;
            set_if_given(&mut consistency.kind, &kind);
            set_if_given(&mut consistency.ignore_sequence_bounds, &sequence_bounds);
            set_if_given(&mut consistency.ignore_string_bounds, &string_bounds);
            set_if_given(&mut consistency.ignore_member_names, &member_names);
            set_if_given(&mut consistency.prevent_type_widening, &widening);
            set_if_given(&mut consistency.force_type_validation, &validation);
        })
    }
}

/// Each of these reads the only field of a policy element.
impl XmlReader<'_> {
    fn kind_field<T: Copy>(&mut self, node: Node, enumerators: &Enumerators<T>) -> Option<T> {
        let [kind] = self.fields(node, ["kind"]);
        self.enumerator(kind, enumerators)
    }

    fn duration_field(&mut self, node: Node, name: &str) -> Option<Duration> {
        let [duration] = self.fields(node, [name]);
        self.duration(duration)
    }

    fn boolean_field(&mut self, node: Node, name: &str) -> Option<bool> {
        let [flag] = self.fields(node, [name]);
        self.boolean(flag)
    }

    fn integer_field(&mut self, node: Node) -> Option<i32> {
        // Fast DDS also writes the number without a `<value>` around it.
        if self.is_fast_dds && !has_child_elements(node) {
            return self.integer(Some(node));
        }
        let [value] = self.fields(node, ["value"]);
        self.integer(value)
    }

    fn octets_field(&mut self, node: Node) -> Option<Vec<u8>> {
        let [value] = self.fields(node, ["value"]);
        self.octets(value)
    }
}
