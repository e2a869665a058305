//! Several writers of one instance, of which only the owner is delivered.

use tidewire_qos::Qos;
use tidewire_qos::policy::{History, Ownership};
use tidewire_qos::support::Support;

use crate::common::{everything, settle, until};
use crate::conformance::cases::Found;
use crate::conformance::harness::{Combination, R};

fn exclusively(strength: i32) -> Qos {
    Qos { ownership: Ownership::Exclusive, ownership_strength: strength, ..everything() }
}

fn values(reader: &R) -> Vec<u32> {
    settle();
    reader.drain().iter().map(|it| it.value).collect()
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
    weak.put(1, 3);
    assert_eq!(values(&reader), [0; 0], "the weaker is not heard");
    if c.keyed {
        weak.put(2, 4);
        assert_eq!(reader.up_to(4), [4], "another instance has another owner");
    }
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
    assert_eq!(values(&reader), [1]);
    strong.put(1, 3);
    strong.put(1, 4);
    strong.is_acknowledged();
    assert_eq!(values(&reader), [4], "the owner's own do");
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
    weak.put(1, 2);
    assert_eq!(values(&reader), [0; 0]);
    if c.keyed && c.is_shm() {
        strong.end(1, false).unwrap();
        assert_eq!(values(&reader).len(), 1, "the end");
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
