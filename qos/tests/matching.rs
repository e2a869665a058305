//! Tests of when the QoS that a writer offers satisfies the QoS that a reader requests, policy by
//! policy (DDS 1.4, 2.2.3). `check(offered, requested)` returns the mismatches.

use tidewire_qos::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, Duration, History, Liveliness,
    LivelinessKind, Ownership, Policy, Presentation, Qos, Reliability, check, partitions_match,
};

/// Both sides start from this QoS, which matches itself.
const BASE: Qos = Qos::default_reader();

/// Tries every pair of values, which `set` puts into a QoS. An offer must match exactly when it is
/// not weaker than the request.
fn assert_ordered<T: Copy + std::fmt::Debug>(
    policy: Policy,
    weak_to_strong: &[T],
    set: impl Fn(&mut Qos, T),
) {
    for (offer_rank, &offer) in weak_to_strong.iter().enumerate() {
        for (request_rank, &request) in weak_to_strong.iter().enumerate() {
            let mut offered = BASE;
            let mut requested = BASE;
            set(&mut offered, offer);
            set(&mut requested, request);

            let mismatches = check(&offered, &requested);

            if offer_rank >= request_rank {
                assert_eq!(mismatches, [], "{policy}: {offer:?} offered, {request:?} requested");
            } else {
                assert_eq!(
                    mismatches.len(),
                    1,
                    "{policy}: {offer:?} offered, {request:?} requested"
                );
                assert_eq!(mismatches[0].policy, policy);
                assert_ne!(mismatches[0].offered, mismatches[0].requested);
                assert!(!mismatches[0].remedy.is_empty());
            }
        }
    }
}

#[test]
fn reliability_is_ordered() {
    assert_ordered(
        Policy::Reliability,
        &[Reliability::BestEffort, Reliability::reliable()],
        |qos, value| qos.reliability = value,
    );
}

#[test]
fn max_blocking_time_is_not_matched() {
    let time = |ms| Reliability::Reliable { max_blocking_time: Duration::from_millis(ms) };
    let offered = Qos { reliability: time(1), ..BASE };
    let requested = Qos { reliability: time(1000), ..BASE };

    assert_eq!(check(&offered, &requested), []);
    assert_eq!(check(&requested, &offered), []);
}

#[test]
fn durability_is_ordered() {
    use Durability::*;
    assert_ordered(
        Policy::Durability,
        &[Volatile, TransientLocal, Transient, Persistent],
        |qos, value| qos.durability = value,
    );
}

/// A shorter duration is the stronger promise.
const LONG_TO_SHORT: [Duration; 4] =
    [Duration::INFINITE, Duration::from_secs(10), Duration::from_millis(1), Duration::ZERO];

#[test]
fn deadline_offered_must_not_be_longer() {
    assert_ordered(Policy::Deadline, &LONG_TO_SHORT[..3], |qos, value| qos.deadline = value);
}

#[test]
fn latency_budget_offered_must_not_be_longer() {
    assert_ordered(Policy::LatencyBudget, &LONG_TO_SHORT, |qos, value| qos.latency_budget = value);
}

#[test]
fn liveliness_kind_and_lease_are_ordered() {
    use LivelinessKind::*;
    assert_ordered(
        Policy::Liveliness,
        &[Automatic, ManualByParticipant, ManualByTopic],
        |qos, value| qos.liveliness.kind = value,
    );
    assert_ordered(Policy::Liveliness, &LONG_TO_SHORT[..3], |qos, value| {
        qos.liveliness.lease = value
    });
}

#[test]
fn liveliness_names_both_remedies_when_both_halves_fail() {
    let offered = BASE;
    let liveliness =
        Liveliness { kind: LivelinessKind::ManualByTopic, lease: Duration::from_secs(1) };

    let mismatches = check(&offered, &Qos { liveliness, ..BASE });

    assert_eq!(
        mismatches[0].to_string(),
        "LIVELINESS: offered AUTOMATIC (lease infinite), requested MANUAL_BY_TOPIC (lease 1s); \
         write MANUAL_BY_TOPIC or stronger, or read AUTOMATIC; \
         offer a lease of at most 1s, or request infinite or more"
    );
}

#[test]
fn ownership_must_be_equal_and_strength_is_free() {
    let exclusive =
        |strength| Qos { ownership: Ownership::Exclusive, ownership_strength: strength, ..BASE };
    assert_eq!(check(&exclusive(1), &exclusive(7)), []);

    for (offered, requested) in [(BASE, exclusive(0)), (exclusive(0), BASE)] {
        let mismatches = check(&offered, &requested);
        assert_eq!(mismatches.len(), 1);
        assert_eq!(mismatches[0].policy, Policy::Ownership);
    }
}

#[test]
fn destination_order_is_ordered() {
    use DestinationOrder::*;
    assert_ordered(
        Policy::DestinationOrder,
        &[ByReceptionTimestamp, BySourceTimestamp],
        |qos, value| qos.destination_order = value,
    );
}

#[test]
fn presentation_is_ordered_in_each_part() {
    use AccessScope::*;
    assert_ordered(Policy::Presentation, &[Instance, Topic, Group], |qos, value| {
        qos.presentation.access_scope = value
    });
    assert_ordered(Policy::Presentation, &[false, true], |qos, value| {
        qos.presentation.coherent_access = value
    });
    assert_ordered(Policy::Presentation, &[false, true], |qos, value| {
        qos.presentation.ordered_access = value
    });
}

#[test]
fn a_writer_uses_its_first_representation_and_a_reader_takes_any() {
    use DataRepresentation::*;
    for (offered, requested, matches) in [
        // An empty list means XCDR1.
        (&[][..], &[][..], true),
        (&[], &[Xcdr1], true),
        (&[Xcdr1], &[], true),
        (&[], &[Xcdr2], false),
        (&[Xcdr2], &[], false),
        // Only the first of the writer's list counts.
        (&[Xcdr2], &[Xcdr1, Xcdr2], true),
        (&[Xcdr2, Xcdr1], &[Xcdr1], false),
        (&[Xcdr1, Xcdr2], &[Xcdr1], true),
        (&[Xml], &[Xcdr1, Xcdr2], false),
    ] {
        let qos = |list: &[_]| Qos { data_representation: list.to_vec(), ..BASE };
        let mismatches = check(&qos(offered), &qos(requested));
        assert_eq!(mismatches.is_empty(), matches, "{offered:?} offered, {requested:?} requested");
        assert!(mismatches.iter().all(|mismatch| mismatch.policy == Policy::DataRepresentation));
    }
}

#[test]
fn partitions_match_by_name_and_by_pattern() {
    for (ours, theirs, expected) in [
        // An empty list means the partition with the empty name.
        (&[][..], &[][..], true),
        (&[], &[""], true),
        (&[], &["*"], true),
        (&[], &["a"], false),
        // One common name is enough.
        (&["a"], &["a"], true),
        (&["a"], &["b"], false),
        (&["a", "b"], &["b", "c"], true),
        // Either side may have a pattern.
        (&["plant/*"], &["plant/pump1"], true),
        (&["plant/pump1"], &["plant/pump?"], true),
        (&["plant/[0-9]"], &["plant/x"], false),
        // A pattern matches names, but never another pattern.
        (&["*"], &["*"], false),
        (&["*", "a"], &["*"], true),
    ] {
        let names = |list: &[&str]| list.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let ours = names(ours);
        let theirs = names(theirs);

        assert_eq!(partitions_match(&ours, &theirs), expected, "{ours:?} and {theirs:?}");
        assert_eq!(partitions_match(&theirs, &ours), expected, "{theirs:?} and {ours:?}");
        let mismatches =
            check(&Qos { partition: ours, ..BASE }, &Qos { partition: theirs, ..BASE });
        assert_eq!(mismatches.is_empty(), expected);
    }
}

#[test]
fn every_failing_policy_is_named() {
    let requested = Qos {
        reliability: Reliability::reliable(),
        durability: Durability::Persistent,
        deadline: Duration::from_millis(1),
        latency_budget: Duration::from_millis(1),
        liveliness: Liveliness {
            kind: LivelinessKind::ManualByTopic,
            lease: Duration::from_millis(1),
        },
        ownership: Ownership::Exclusive,
        destination_order: DestinationOrder::BySourceTimestamp,
        presentation: Presentation {
            access_scope: AccessScope::Group,
            coherent_access: true,
            ordered_access: true,
        },
        data_representation: vec![DataRepresentation::Xcdr2],
        partition: vec!["elsewhere".to_owned()],
        ..BASE
    };
    let offered = Qos { latency_budget: Duration::from_secs(1), ..BASE };

    let policies: Vec<_> =
        check(&offered, &requested).iter().map(|mismatch| mismatch.policy.name()).collect();

    assert_eq!(
        policies,
        [
            "RELIABILITY",
            "DURABILITY",
            "DEADLINE",
            "LATENCY_BUDGET",
            "LIVELINESS",
            "OWNERSHIP",
            "DESTINATION_ORDER",
            "PRESENTATION",
            "DATA_REPRESENTATION",
            "PARTITION"
        ]
    );
}

#[test]
fn policies_without_request_and_offer_never_keep_apart() {
    let mut other = Qos {
        history: History::KeepAll,
        lifespan: Duration::from_millis(1),
        time_based_filter: Duration::from_secs(1),
        transport_priority: 9,
        ownership_strength: 9,
        user_data: vec![1],
        topic_data: vec![2],
        group_data: vec![3],
        ..BASE
    };
    other.resource_limits.max_samples = Some(1);
    other.writer_data_lifecycle.autodispose_unregistered_instances = false;
    other.reader_data_lifecycle.autopurge_disposed_samples_delay = Duration::ZERO;
    other.type_consistency.force_type_validation = true;

    assert_eq!(check(&BASE, &other), []);
    assert_eq!(check(&other, &BASE), []);
    assert_eq!(tidewire_qos::matching::type_hints(&other).len(), 1);
}
