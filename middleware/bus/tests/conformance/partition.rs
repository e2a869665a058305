//! Which endpoints share a partition (DDS 1.4, 2.2.3.13).
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use tidewire_qos::Qos;
use tidewire_qos::policy::Policy;

use crate::common::{lossless_qos, settle};
use crate::conformance::cases::Finding;
use crate::conformance::harness::{Combination, Instance};
use crate::conformance::refusals::{BOTH_SIDES, assert_refused};

fn partitions(names: &[&str]) -> Qos {
    let partition = names.iter().map(|name| (*name).to_owned()).collect();
    Qos { partition, ..lossless_qos() }
}

/// One name in common is enough; none at all is the name "".
pub fn names(cell: &Combination<'_>) -> Finding {
    if cell.is_rustdds() {
        return assert_refused(cell, Policy::Partition, &partitions(&["east"]), BOTH_SIDES);
    }

    cell.assert_compatible("one", &partitions(&["east"]), &partitions(&["east"]));
    cell.assert_compatible(
        "common",
        &partitions(&["north", "east"]),
        &partitions(&["east", "south"]),
    );
    cell.assert_compatible("default", &partitions(&[]), &partitions(&[""]));

    cell.assert_incompatible("other", &partitions(&["east"]), &partitions(&["west"]));
    cell.assert_incompatible("named/default", &partitions(&["east"]), &partitions(&[]));
    cell.assert_incompatible("default/named", &partitions(&[]), &partitions(&["east"]));
    Finding::kept()
}

/// Patterns match names, but not each other.
pub fn patterns(cell: &Combination<'_>) -> Finding {
    if cell.is_rustdds() {
        return assert_refused(cell, Policy::Partition, &partitions(&["ea*"]), BOTH_SIDES);
    }

    cell.assert_compatible("reads", &partitions(&["plant/east"]), &partitions(&["plant/*"]));
    cell.assert_compatible("writes", &partitions(&["plant/eas?"]), &partitions(&["plant/east"]));
    cell.assert_compatible("default", &partitions(&[]), &partitions(&["*"]));
    cell.assert_incompatible("other", &partitions(&["east"]), &partitions(&["w*"]));

    // Two equal patterns do not match. The witness, with a name, shows that the sample was sent.
    let reader = cell.reader("each other", &partitions(&["e*"])).unwrap();
    let witness = cell.reader("each other", &partitions(&["east"])).unwrap();
    let writer = cell.writer("each other", &partitions(&["e*"])).unwrap();
    writer.wait_for_matches(1);
    witness.wait_for_matches(1);
    writer.write(Instance(0), 7);
    assert_eq!(witness.take_values_up_to(7), [7]);
    // The reader matches no writer, so no later sample can reach it.
    settle();
    assert_eq!((reader.drain(), reader.matched_writers()), (vec![], 0));

    if cell.is_shm() {
        cell.assert_compatible("set", &partitions(&["east1"]), &partitions(&["east[12]"]));
        Finding::kept()
    } else {
        assert_refused(cell, Policy::Partition, &partitions(&["east[12]"]), BOTH_SIDES);
        Finding::mostly("`*` and `?`; patterns with `[` are refused")
    }
}
