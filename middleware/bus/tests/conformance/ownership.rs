//! Several writers of one instance, of which only the owner is delivered.
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use tidewire_qos::Qos;
use tidewire_qos::policy::{History, Ownership};

use crate::common::{lossless_qos, until};
use crate::conformance::cases::Finding;
use crate::conformance::harness::{AnyReader, AnyWriter, Combination, Ending, Instance};

fn exclusive_with_strength(strength: i32) -> Qos {
    Qos { ownership: Ownership::Exclusive, ownership_strength: strength, ..lossless_qos() }
}

/// Writes to instance 1, which a stronger writer owns, and asserts that nothing is delivered.
fn assert_not_heard(cell: &Combination<'_>, weak: &AnyWriter, reader: &AnyReader) {
    if cell.keyed {
        weak.write(Instance(1), 100);
        weak.write(Instance(2), 101);
        assert_eq!(reader.take_values_up_to(101), [101], "only another instance has another owner");
    } else {
        // The topic has one instance, so no later sample of this writer can arrive.
        cell.deliver_to(reader, || weak.write(Instance(1), 100));
        weak.wait_for_acknowledgments();
        assert_eq!(reader.drain(), [], "the weaker is not heard");
    }
}

/// Readers that cannot distinguish instances are refused.
fn assert_reader_is_refused(cell: &Combination<'_>) -> Finding {
    let error = cell.reader("refused", &exclusive_with_strength(0)).err().unwrap().to_string();
    assert!(error.contains("OWNERSHIP"), "{error}");
    Finding::refused("a reader that does not know the key cannot tell owners apart")
}

/// While a stronger writer is alive, a weaker one is delivered only on its own instances.
pub fn exclusive(cell: &Combination<'_>) -> Finding {
    if cell.key_is_unknown() {
        return assert_reader_is_refused(cell);
    }
    let (weak, reader) = cell
        .matched_pair("owned", &exclusive_with_strength(1), &exclusive_with_strength(0))
        .unwrap();
    let strong = cell.writer("owned", &exclusive_with_strength(2)).unwrap();
    strong.wait_for_matches(1);
    reader.wait_for_matches(2);

    weak.write(Instance(1), 1);
    assert_eq!(reader.take_values_up_to(1), [1], "no stronger writer has written");

    strong.write(Instance(1), 2);
    assert_eq!(reader.take_values_up_to(2), [2], "the stronger takes over");
    assert_not_heard(cell, &weak, &reader);
    assert_eq!(reader.lost(), 0);

    check_idle_keep_last_reader(cell);
    Finding::kept()
}

/// A non-owner's sample replaces nothing in an idle KEEP_LAST reader.
fn check_idle_keep_last_reader(cell: &Combination<'_>) {
    let last = Qos { history: History::KeepLast(1), ..exclusive_with_strength(0) };
    let (strong, reader) =
        cell.matched_pair("owned/last", &exclusive_with_strength(2), &last).unwrap();
    let weak = cell.writer("owned/last", &exclusive_with_strength(1)).unwrap();
    weak.wait_for_matches(1);
    reader.wait_for_matches(2);

    cell.deliver_to(&reader, || strong.write(Instance(1), 1));
    cell.deliver_to(&reader, || weak.write(Instance(1), 2));
    assert_eq!(reader.take_values_up_to(1), [1]);

    cell.deliver_to(&reader, || strong.write(Instance(1), 3));
    cell.deliver_to(&reader, || strong.write(Instance(1), 4));
    assert_eq!(reader.take_values_up_to(4), [4], "the owner's own do");
}

/// When the strongest goes, the next takes over.
pub fn hand_over(cell: &Combination<'_>) -> Finding {
    if cell.key_is_unknown() {
        return assert_reader_is_refused(cell);
    }
    let (weak, reader) = cell
        .matched_pair("inherited", &exclusive_with_strength(-5), &exclusive_with_strength(0))
        .unwrap();
    let strong = cell.writer("inherited", &exclusive_with_strength(7)).unwrap();
    strong.wait_for_matches(1);
    reader.wait_for_matches(2);

    strong.write(Instance(1), 1);
    assert_eq!(reader.take_values_up_to(1), [1]);
    assert_not_heard(cell, &weak, &reader);

    // An owner gives up an instance by unregistering it, and regains it by writing.
    if cell.keyed && cell.is_shm() {
        strong.end(Instance(1), Ending::Unregister).unwrap();
        until("the end", || reader.take_next().is_some());
        assert_eq!(reader.drain(), []);
        weak.write(Instance(1), 3);
        assert_eq!(reader.take_values_up_to(3), [3], "the owner has left the instance");
        strong.write(Instance(1), 4);
        assert_eq!(reader.take_values_up_to(4), [4]);
    }

    strong.leave(cell.reading());
    until("the end of the strong writer", || reader.matched_writers() == 1);
    weak.write(Instance(1), 5);
    assert_eq!(reader.take_values_up_to(5), [5]);
    Finding::kept()
}
