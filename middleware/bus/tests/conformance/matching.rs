//! A writer and a reader exchange samples only if the offered QoS satisfies the requested one.
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use tidewire_bus::now_ns;
use tidewire_qos::policy::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, Ownership, Reliability,
};
use tidewire_qos::{Duration, Qos};

use crate::common::{lossless_qos, settle};
use crate::conformance::cases::Finding;
use crate::conformance::harness::Combination;

/// Checks that a `strong` offer serves both requests, and a `weak` offer only the weak one.
fn check_weak_and_strong(cell: &Combination<'_>, weak: &Qos, strong: &Qos) -> Finding {
    cell.assert_compatible("weak/weak", weak, weak);
    cell.assert_compatible("strong/strong", strong, strong);
    cell.assert_compatible("strong/weak", strong, weak);
    cell.assert_incompatible("weak/strong", weak, strong);
    Finding::kept()
}

pub fn reliability(cell: &Combination<'_>) -> Finding {
    let strong = lossless_qos();
    check_weak_and_strong(
        cell,
        &Qos { reliability: Reliability::BestEffort, ..strong.clone() },
        &strong,
    )
}

pub fn durability(cell: &Combination<'_>) -> Finding {
    let weak = lossless_qos();
    check_weak_and_strong(
        cell,
        &weak,
        &Qos { durability: Durability::TransientLocal, ..weak.clone() },
    )
}

pub fn destination_order(cell: &Combination<'_>) -> Finding {
    if cell.key_is_unknown() {
        return Finding::not_applicable(
            "a reader that does not know the key cannot order by source time",
        );
    }
    let weak = lossless_qos();
    let order = DestinationOrder::BySourceTimestamp;
    check_weak_and_strong(cell, &weak, &Qos { destination_order: order, ..weak.clone() })
}

/// Both sides must have the same kind.
pub fn ownership(cell: &Combination<'_>) -> Finding {
    let exclusive = Qos { ownership: Ownership::Exclusive, ..lossless_qos() };
    if cell.key_is_unknown() {
        return Finding::not_applicable(
            "a reader that does not know the key cannot tell owners apart",
        );
    }

    cell.assert_compatible("exclusive/exclusive", &exclusive, &exclusive);
    cell.assert_incompatible("shared/exclusive", &lossless_qos(), &exclusive);
    cell.assert_incompatible("exclusive/shared", &exclusive, &lossless_qos());
    Finding::kept()
}

pub fn presentation(cell: &Combination<'_>) -> Finding {
    let weak = lossless_qos();
    let mut strong = weak.clone();
    strong.presentation.access_scope = AccessScope::Topic;
    check_weak_and_strong(cell, &weak, &strong)
}

pub fn deadline(cell: &Combination<'_>) -> Finding {
    if cell.key_is_unknown() {
        return Finding::not_applicable(
            "a reader that does not know the key cannot watch instances",
        );
    }
    let within = |secs| Qos { deadline: Duration::from_secs(secs), ..lossless_qos() };
    check_weak_and_strong(cell, &within(20), &within(10))
}

pub fn latency_budget(cell: &Combination<'_>) -> Finding {
    let budget = |ms| Qos { latency_budget: Duration::from_millis(ms), ..lossless_qos() };
    check_weak_and_strong(cell, &budget(20), &budget(10));
    if cell.is_cyclone() {
        Finding::hint("matched; small samples may share packets, for up to half of it or 50 ms")
    } else {
        Finding::hint("matched; nothing is delayed on purpose")
    }
}

pub fn data_representation(cell: &Combination<'_>) -> Finding {
    let qos_with = |representations: &[DataRepresentation]| Qos {
        data_representation: representations.into(),
        ..lossless_qos()
    };
    let xcdr1 = [DataRepresentation::Xcdr1];
    let xcdr2 = [DataRepresentation::Xcdr2];
    let both = [DataRepresentation::Xcdr1, DataRepresentation::Xcdr2];

    cell.assert_compatible("1/1", &qos_with(&xcdr1), &qos_with(&xcdr1));
    cell.assert_compatible("2/both", &qos_with(&xcdr2), &qos_with(&both));
    cell.assert_compatible("2/unsaid", &qos_with(&xcdr2), &qos_with(&[]));
    cell.assert_incompatible("1/2", &qos_with(&xcdr1), &qos_with(&xcdr2));
    Finding::kept()
}

/// A writer of another type name serves a witness of that type, and not our reader.
pub fn type_name(cell: &Combination<'_>) -> Finding {
    let reader = cell.reader("types", &lossless_qos()).unwrap();
    let witness = cell.foreign_reader("types");
    let foreign = cell.foreign_writer("types");

    crate::common::until("the other type's reader", || {
        foreign.write(&[0, 1, 0, 0, 1, 0, 0, 0], now_ns(), None).unwrap();
        witness.take().unwrap().is_some()
    });
    // The reader matches no writer, so no later sample can reach it.
    settle();

    assert_eq!(reader.drain(), [], "a sample of another type");
    if cell.is_cyclone() && cell.typed {
        Finding::mostly("against endpoints that announce a type; others by type name alone")
    } else {
        Finding::hint("by type name alone: structures are not compared")
    }
}
