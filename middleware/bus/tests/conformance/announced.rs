//! Octets that endpoints announce for others to read (DDS 1.4, 2.2.3.1 to 2.2.3.3).
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use tidewire_qos::Qos;
use tidewire_qos::policy::Policy;

use crate::common::lossless_qos;
use crate::conformance::cases::Finding;
use crate::conformance::harness::Combination;
use crate::conformance::refusals::{BOTH_SIDES, assert_refused};

/// Each side finds what the other has announced, whatever bytes they are.
fn announced_data(
    cell: &Combination<'_>,
    policy: Policy,
    set: fn(&mut Qos, Vec<u8>),
    get: fn(&Qos) -> &[u8],
) -> Finding {
    let qos_with = |octets: Vec<u8>| {
        let mut qos = lossless_qos();
        set(&mut qos, octets);
        qos
    };

    if cell.is_rustdds() {
        return assert_refused(cell, policy, &qos_with(vec![1]), BOTH_SIDES);
    }

    // This is too much to announce.
    assert_refused(cell, policy, &qos_with(vec![1; 5_000]), BOTH_SIDES);

    let every_byte: Vec<u8> = (0..=255).cycle().take(3_000).collect();
    let _writer = cell.writer("told", &qos_with(every_byte.clone())).unwrap();
    let _reader = cell.reader("told", &qos_with(b"\0line 4".to_vec())).unwrap();

    let (offered, requested) = cell.announced("told");
    assert_eq!((get(&offered), get(&requested)), (&*every_byte, &b"\0line 4"[..]));
    Finding::kept()
}

pub fn user_data(cell: &Combination<'_>) -> Finding {
    announced_data(
        cell,
        Policy::UserData,
        |qos, octets| qos.user_data = octets,
        |qos| &qos.user_data,
    )
}

pub fn topic_data(cell: &Combination<'_>) -> Finding {
    announced_data(
        cell,
        Policy::TopicData,
        |qos, octets| qos.topic_data = octets,
        |qos| &qos.topic_data,
    )
}

pub fn group_data(cell: &Combination<'_>) -> Finding {
    announced_data(
        cell,
        Policy::GroupData,
        |qos, octets| qos.group_data = octets,
        |qos| &qos.group_data,
    )
}
