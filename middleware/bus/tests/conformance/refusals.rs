//! Policies that are not supported. Making the endpoint fails with the policy's name and a remedy.
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use tidewire_bus::{BusError, now_ns};
use tidewire_qos::policy::{AccessScope, DataRepresentation, Policy, TypeConsistencyKind};
use tidewire_qos::support::Support;
use tidewire_qos::{Duration, Qos};

use crate::common::lossless_qos;
use crate::conformance::cases::Finding;
use crate::conformance::harness::{Combination, Ending, Instance};

#[derive(Clone, Copy, Debug)]
pub enum Side {
    Writer,
    Reader,
}

pub const BOTH_SIDES: &[Side] = &[Side::Writer, Side::Reader];

/// Asserts that each of `sides` refuses `qos` because of `policy`. The last remedy becomes the
/// note.
pub fn assert_refused(
    cell: &Combination<'_>,
    policy: Policy,
    qos: &Qos,
    sides: &[Side],
) -> Finding {
    let mut note = String::new();
    for side in sides {
        let error = match side {
            Side::Writer => cell.writer("refused", qos).err(),
            Side::Reader => cell.reader("refused", qos).err(),
        };
        match error {
            Some(BusError::Policy { policy: named, remedy, .. }) => {
                assert_eq!(named, policy);
                note = remedy.into();
            }
            other => panic!("a {side:?} of {qos} gave {other:?}"),
        }
    }
    Finding { support: Support::Refused, note }
}

/// Limits by instance need a reader that keeps instances, and a writer that knows them.
pub fn max_instances(cell: &Combination<'_>) -> Finding {
    let mut qos = lossless_qos();
    qos.resource_limits.max_instances = Some(2);
    if !cell.keyed {
        cell.assert_compatible("one", &lossless_qos(), &qos);
        return Finding::not_applicable("a topic without a key has one instance");
    }
    if !cell.typed {
        return assert_refused(cell, Policy::ResourceLimits, &qos, BOTH_SIDES);
    }

    // A typed writer keeps the limit: it refuses a third instance and goes on with the others.
    let (writer, reader) = cell.matched_pair("two", &qos, &lossless_qos()).unwrap();
    writer.write(Instance(1), 1);
    writer.write(Instance(2), 2);
    let third = writer.try_write(Instance(3), 3, now_ns()).unwrap_err().to_string();
    assert!(third.contains("max_instances"), "{third}");
    writer.write(Instance(2), 4);
    assert_eq!(reader.take_values_up_to(4), [1, 2, 4]);
    if writer.end(Instance(1), Ending::Unregister).is_ok() {
        writer.write(Instance(3), 5);
        assert_eq!(reader.take_values_up_to(5), [5], "one has freed a slot");
    }

    assert_refused(cell, Policy::ResourceLimits, &qos, &[Side::Reader])
}

/// Only the Cyclone backend can compare types by more than their names.
pub fn strict_types(cell: &Combination<'_>) -> Finding {
    let mut qos = lossless_qos();
    qos.type_consistency.kind = TypeConsistencyKind::DisallowTypeCoercion;
    if !cell.is_cyclone() {
        return assert_refused(cell, Policy::TypeConsistency, &qos, &[Side::Reader]);
    }
    cell.assert_compatible("the same type", &lossless_qos(), &qos);
    if cell.typed {
        Finding::mostly("against writers that announce a type; others by name")
    } else {
        Finding::mostly("by name: a raw endpoint announces no type")
    }
}

pub fn group(cell: &Combination<'_>) -> Finding {
    let mut qos = Qos::reliable();
    qos.presentation.access_scope = AccessScope::Group;
    assert_refused(cell, Policy::Presentation, &qos, BOTH_SIDES)
}

pub fn coherent(cell: &Combination<'_>) -> Finding {
    let mut qos = Qos::reliable();
    qos.presentation.coherent_access = true;
    assert_refused(cell, Policy::Presentation, &qos, BOTH_SIDES)
}

pub fn autopurge(cell: &Combination<'_>) -> Finding {
    let mut qos = Qos::reliable();
    qos.reader_data_lifecycle.autopurge_disposed_samples_delay = Duration::from_secs(1);
    assert_refused(cell, Policy::ReaderDataLifecycle, &qos, &[Side::Reader])
}

pub fn entity_factory(cell: &Combination<'_>) -> Finding {
    let mut qos = Qos::reliable();
    qos.entity_factory.autoenable_created_entities = false;
    assert_refused(cell, Policy::EntityFactory, &qos, BOTH_SIDES)
}

pub fn xml(cell: &Combination<'_>) -> Finding {
    let qos = Qos { data_representation: vec![DataRepresentation::Xml], ..Qos::reliable() };
    assert_refused(cell, Policy::DataRepresentation, &qos, BOTH_SIDES)
}
