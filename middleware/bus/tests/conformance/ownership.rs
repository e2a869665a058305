//! Several writers of one instance, of which only the owner is delivered.

use tidewire_qos::Qos;
use tidewire_qos::policy::{History, Ownership};
use tidewire_qos::support::Support;

use crate::common::{everything, settle, until};
use crate::conformance::cases::Found;
use crate::conformance::harness::{Combination, R, W};

fn exclusively(strength: i32) -> Qos {
    Qos { ownership: Ownership::Exclusive, ownership_strength: strength, ..everything() }
}

/// Writes to instance 1, which a stronger writer owns, and asserts that nothing is delivered.
fn assert_not_heard(c: &Combination<'_>, weak: &W, reader: &R) {
    weak.put(1, 100);
    if c.keyed {
        weak.put(2, 101);
        assert_eq!(reader.up_to(101), [101], "only another instance has another owner");
    } else {
        // The topic has one instance, so no later sample of this writer can arrive.
        weak.is_acknowledged();
        settle();
        assert_eq!(reader.drain(), [], "the weaker is not heard");
    }
}

/// Readers that cannot distinguish instances are refused.
fn refused(c: &Combination<'_>) -> Option<Found> {
    (!c.typed && c.keyed).then(|| {
        let error = c.reader("refused", &exclusively(0)).err().unwrap().to_string();
        assert!(error.contains("OWNERSHIP"), "{error}");
        let note = "a reader that does not know the key cannot tell owners apart".into();
        Found { support: Support::Refused, note }
    })
}

/// While a stronger writer is alive, a weaker one is delivered only on its own instances.
pub fn exclusive(c: &Combination<'_>) -> Found {
    if let Some(refused) = refused(c) {
        return refused;
    }
    let (weak, reader) = c.matched("owned", &exclusively(1), &exclusively(0)).unwrap();
    let strong = c.writer("owned", &exclusively(2)).unwrap();
    strong.meets(1);
    reader.meets(2);
    weak.put(1, 1);
    assert_eq!(reader.up_to(1), [1], "no stronger writer has written");
    strong.put(1, 2);
    assert_eq!(reader.up_to(2), [2], "the stronger takes over");
    assert_not_heard(c, &weak, &reader);
    assert_eq!(reader.lost(), 0);
    of_the_last(c);
    Found::kept()
}

/// A non-owner's sample replaces nothing in an idle KEEP_LAST reader.
fn of_the_last(c: &Combination<'_>) {
    let last = Qos { history: History::KeepLast(1), ..exclusively(0) };
    let (strong, reader) = c.matched("owned/last", &exclusively(2), &last).unwrap();
    let weak = c.writer("owned/last", &exclusively(1)).unwrap();
    weak.meets(1);
    reader.meets(2);
    strong.put(1, 1);
    strong.is_acknowledged();
    settle();
    weak.put(1, 2);
    weak.is_acknowledged();
    settle();
    assert_eq!(reader.up_to(1), [1]);
    strong.put(1, 3);
    strong.put(1, 4);
    strong.is_acknowledged();
    settle();
    assert_eq!(reader.up_to(4), [4], "the owner's own do");
}

/// When the strongest goes, the next takes over.
pub fn hand_over(c: &Combination<'_>) -> Found {
    if let Some(refused) = refused(c) {
        return refused;
    }
    let (weak, reader) = c.matched("inherited", &exclusively(-5), &exclusively(0)).unwrap();
    let strong = c.writer("inherited", &exclusively(7)).unwrap();
    strong.meets(1);
    reader.meets(2);
    strong.put(1, 1);
    assert_eq!(reader.up_to(1), [1]);
    assert_not_heard(c, &weak, &reader);
    if c.keyed && c.is_shm() {
        strong.end(1, false).unwrap();
        until("the end", || reader.next().is_some());
        assert_eq!(reader.drain(), []);
        weak.put(1, 3);
        assert_eq!(reader.up_to(3), [3], "the owner has left the instance");
        strong.put(1, 4);
        assert_eq!(reader.up_to(4), [4]);
    }
    drop(strong);
    until("the end of the strong writer", || reader.writers() == 1);
    weak.put(1, 5);
    assert_eq!(reader.up_to(5), [5]);
    Found::kept()
}
