//! Request/offered matching of a writer's and a reader's QoS, with reasons (DDS 1.4, 2.2.3, RxO).
//!
//! A writer *offers* its QoS, and a reader *requests* one. They communicate only if, in each
//! policy, the offer is at least as strong as the request.
//!
//! ```
//! use tidewire_qos::{Qos, matching::check};
//! let found = check(&Qos::sensor_data(), &Qos::event());
//! assert_eq!(found.len(), 2);
//! assert_eq!(
//!     found[0].to_string(),
//!     "RELIABILITY: offered BEST_EFFORT, requested RELIABLE; \
//!      write RELIABLE, or read BEST_EFFORT if sample loss is acceptable"
//! );
//! ```

use std::fmt;

use serde::Serialize;

use crate::fnmatch::{fnmatch, has_wildcard};
use crate::policy::{
    DataRepresentation, DestinationOrder, Durability, Liveliness, Ownership, Policy, Presentation,
    Reliability, TypeConsistencyKind,
};
use crate::{Duration, Qos};

/// One policy in which a writer and a reader are incompatible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Mismatch {
    pub policy: Policy,
    /// The writer's value.
    pub offered: String,
    /// The reader's value.
    pub requested: String,
    /// What to change so that this policy matches.
    pub remedy: String,
}

impl Mismatch {
    fn new(policy: Policy, offered: impl ToString, requested: impl ToString, remedy: &str) -> Self {
        Self {
            policy,
            offered: offered.to_string(),
            requested: requested.to_string(),
            remedy: remedy.to_owned(),
        }
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { policy, offered, requested, remedy } = self;
        write!(f, "{policy}: offered {offered}, requested {requested}; {remedy}")
    }
}

/// Every policy that keeps a writer with `offered` from matching a reader with `requested`; empty
/// if they match.
pub fn check(offered: &Qos, requested: &Qos) -> Vec<Mismatch> {
    let mismatches = [
        check_reliability(offered.reliability, requested.reliability),
        check_durability(offered.durability, requested.durability),
        check_at_most(Policy::Deadline, "period", offered.deadline, requested.deadline),
        check_at_most(
            Policy::LatencyBudget,
            "duration",
            offered.latency_budget,
            requested.latency_budget,
        ),
        check_liveliness(offered.liveliness, requested.liveliness),
        check_ownership(offered.ownership, requested.ownership),
        check_destination_order(offered.destination_order, requested.destination_order),
        check_presentation(offered.presentation, requested.presentation),
        check_representation(offered.representations(), requested.representations()),
        check_partition(&offered.partition, &requested.partition),
    ];
    mismatches.into_iter().flatten().collect()
}

fn check_reliability(offered: Reliability, requested: Reliability) -> Option<Mismatch> {
    if offered.is_reliable() || !requested.is_reliable() {
        return None;
    }
    let remedy = "write RELIABLE, or read BEST_EFFORT if sample loss is acceptable";
    Some(Mismatch::new(Policy::Reliability, offered, requested, remedy))
}

fn check_durability(offered: Durability, requested: Durability) -> Option<Mismatch> {
    if offered >= requested {
        return None;
    }
    let remedy =
        format!("write {requested} or stronger, or read {offered} and do without older samples");
    Some(Mismatch::new(Policy::Durability, offered, requested, &remedy))
}

/// Checks a policy in which a shorter duration is the stronger. `field` is its name in the policy.
fn check_at_most(
    policy: Policy,
    field: &str,
    offered: Duration,
    requested: Duration,
) -> Option<Mismatch> {
    if offered <= requested {
        return None;
    }
    let remedy = format!("offer a {field} of at most {requested}, or request {offered} or more");
    Some(Mismatch::new(policy, offered, requested, &remedy))
}

fn check_liveliness(offered: Liveliness, requested: Liveliness) -> Option<Mismatch> {
    let mut remedies = Vec::new();
    if offered.kind < requested.kind {
        remedies.push(format!("write {} or stronger, or read {}", requested.kind, offered.kind));
    }
    if offered.lease > requested.lease {
        remedies.push(format!(
            "offer a lease of at most {}, or request {} or more",
            requested.lease, offered.lease
        ));
    }

    if remedies.is_empty() {
        return None;
    }
    Some(Mismatch::new(Policy::Liveliness, offered, requested, &remedies.join("; ")))
}

fn check_ownership(offered: Ownership, requested: Ownership) -> Option<Mismatch> {
    if offered == requested {
        return None;
    }
    let remedy = match offered {
        Ownership::Shared => "read SHARED, or write EXCLUSIVE with an ownership_strength",
        Ownership::Exclusive => "read EXCLUSIVE too: both sides must use the same kind",
    };
    Some(Mismatch::new(Policy::Ownership, offered, requested, remedy))
}

fn check_destination_order(
    offered: DestinationOrder,
    requested: DestinationOrder,
) -> Option<Mismatch> {
    if offered >= requested {
        return None;
    }
    let remedy = format!("write {requested}, or read {offered}");
    Some(Mismatch::new(Policy::DestinationOrder, offered, requested, &remedy))
}

fn check_presentation(offered: Presentation, requested: Presentation) -> Option<Mismatch> {
    let mut remedies = Vec::new();
    if offered.access_scope < requested.access_scope {
        remedies.push(format!(
            "write with access_scope {} or wider, or read with {}",
            requested.access_scope, offered.access_scope
        ));
    }
    for (name, is_offered, is_requested) in [
        ("coherent_access", offered.coherent_access, requested.coherent_access),
        ("ordered_access", offered.ordered_access, requested.ordered_access),
    ] {
        if is_requested && !is_offered {
            remedies.push(format!("set {name} on the writer, or clear it on the reader"));
        }
    }

    if remedies.is_empty() {
        return None;
    }
    Some(Mismatch::new(Policy::Presentation, offered, requested, &remedies.join("; ")))
}

/// A writer uses only the first of its representations, and a reader accepts any of its own.
fn check_representation(
    offered: &[DataRepresentation],
    requested: &[DataRepresentation],
) -> Option<Mismatch> {
    let used = offered.first()?;
    if requested.contains(used) {
        return None;
    }
    let accepted = requested.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ");
    let remedy = format!("put {accepted} first on the writer, or let the reader accept {used} too");
    Some(Mismatch::new(Policy::DataRepresentation, used, accepted, &remedy))
}

fn check_partition(offered: &[String], requested: &[String]) -> Option<Mismatch> {
    if partitions_match(offered, requested) {
        return None;
    }
    let remedy = "give both sides one partition name in common, or a pattern on one of them that \
                  matches a plain name of the other (two patterns never match)";
    Some(Mismatch::new(
        Policy::Partition,
        partition_text(offered),
        partition_text(requested),
        remedy,
    ))
}

/// Whether two partition lists have a name in common (DDS 1.4, 2.2.3.13): names with wildcards are
/// `fnmatch` patterns, a pattern matches plain names only, and an empty list is the one name `""`.
pub fn partitions_match(offered: &[String], requested: &[String]) -> bool {
    let requested = partition_names(requested);
    partition_names(offered)
        .into_iter()
        .any(|offered| requested.iter().any(|requested| partition_names_match(offered, requested)))
}

fn partition_names(list: &[String]) -> Vec<&str> {
    if list.is_empty() { vec![""] } else { list.iter().map(String::as_str).collect() }
}

fn partition_names_match(offered: &str, requested: &str) -> bool {
    match (has_wildcard(offered), has_wildcard(requested)) {
        (false, false) => offered == requested,
        (true, false) => fnmatch(offered, requested),
        (false, true) => fnmatch(requested, offered),
        (true, true) => false,
    }
}

fn partition_text(partition: &[String]) -> String {
    if partition.iter().all(String::is_empty) {
        "the default partition".to_owned()
    } else {
        partition.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
    }
}

/// Hints for a match whose types might still be refused: type consistency is the reader's alone to
/// enforce and not matched as request and offer (DDS-XTypes 1.3, 7.6.3.4).
pub fn type_hints(requested: &Qos) -> Vec<String> {
    let consistency = &requested.type_consistency;
    let mut hints = Vec::new();
    if consistency.kind == TypeConsistencyKind::DisallowTypeCoercion {
        hints.push(
            "the reader has DISALLOW_TYPE_COERCION: the writer's type must equal its own exactly"
                .to_owned(),
        );
    }
    if consistency.force_type_validation {
        hints.push(
            "the reader has force_type_validation: a writer that sends no type information is \
             refused"
                .to_owned(),
        );
    }
    if consistency.prevent_type_widening {
        hints.push(
            "the reader has prevent_type_widening: the writer's type must have every member of \
             its own"
                .to_owned(),
        );
    }
    hints
}
