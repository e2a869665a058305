//! Tests rules as the write hook of a store: quarantine, and what they remember across restarts and
//! dropped tables. `values` lists what the store has of one field, by series and then by time.

use std::path::Path;
use std::sync::Arc;

use crate::support::{engine, read, values};
use tidewire_points::Heads;
use tidewire_rules::{QUARANTINE, RuleEngine};
use tidewire_store::{Store, TableName};

fn open_with_rules(dir: &Path, rules: &str) -> (Store, Arc<RuleEngine>) {
    let store = Store::open(dir, Default::default()).unwrap();
    let engine = engine(rules, dir);
    store.set_write_hook(engine.clone());
    (store, engine)
}

/// Writes line protocol and waits for it. `heads` caches series, so each opened store needs its
/// own.
fn write(store: &Store, heads: &Heads, lines: &str) {
    store.wait(store.write(read(store.batch(), heads, lines)).unwrap()).unwrap();
}

#[test]
fn rates_survive_a_crash_and_quarantined_rows_can_be_put_back() {
    let dir = tempfile::tempdir().unwrap();
    let rules = "rules: [{table: m, field: t, convert: {factor: 2}}, {field: t, rate: {max: 10}}]";
    let heads = Heads::default();
    let (store, engine) = open_with_rules(dir.path(), rules);

    write(&store, &heads, "m,p=a t=1 0\nm,p=b t=50 0\nother t=1 0\nm,p=a t=2 1000000000\n");
    write(&store, &heads, "m,p=a t=60 2000000000\nm,p=a t=70 2000000000\n");
    assert_eq!(values(&store, "m", "t"), ["2", "4", "100"]);

    // Quarantine keeps both rows of the same time, as they were before the conversion.
    let bad = ["m,p=a t=60 2000000000", "m,p=a t=70 2000000000"];
    assert_eq!(values(&store, QUARANTINE, "row"), bad);
    assert_eq!(
        values(&store, QUARANTINE, "reason")[0],
        "t went from 4 to 120 in 1s, more than 10 in 1s"
    );

    // The counters are those of `convert`, of `rate`, and of the implicit check of types.
    assert_eq!(
        engine.counts().iter().map(|count| (count.changed, count.failed)).collect::<Vec<_>>(),
        [(5, 0), (0, 2), (0, 0)]
    );
    store.abandon();

    // After the crash, the jump of series `a` is still measured from its stored value.
    let heads = Heads::default();
    let (store, _) = open_with_rules(dir.path(), rules);
    write(&store, &heads, "m,p=a t=90 3000000000\nm,p=b t=51 3000000000\n");
    assert_eq!(values(&store, "m", "t"), ["2", "4", "100", "102"]);

    // Dropping the table forgets that value, so the same jump passes.
    store.drop_table(&TableName::new("m")).unwrap();
    write(&store, &heads, "m,p=a t=90 4000000000\n");
    assert_eq!(values(&store, "m", "t"), ["180"]);
    store.close().unwrap();

    // Under other rules, the quarantined lines can be written again.
    let (store, _) =
        open_with_rules(dir.path(), "rules: [{table: m, field: t, range: {max: 1000}}]");
    let quarantined = values(&store, QUARANTINE, "row").join("\n");
    write(&store, &Heads::default(), &quarantined);
    assert_eq!(values(&store, "m", "t"), ["70", "90", "180"]);
}

/// A recreated table has new series IDs, here in another order.
#[test]
fn nothing_is_remembered_of_a_dropped_table() {
    let dir = tempfile::tempdir().unwrap();
    let files = tempfile::tempdir().unwrap();
    std::fs::write(files.path().join("pumps.csv"), "pump,site\na,oslo\nb,bergen\n").unwrap();
    let rules = "
rules:
- {table: old, rename: {table: new}}
- {table: new, lookup: {file: pumps.csv, tag: pump}}
- table: new
  script: |
    memo.rows = (memo.rows ?? 0) + 1;
    said = `${pump} of ${site}: ${memo.rows}`;
";
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let heads = Heads::default();
    store.set_write_hook(engine(rules, files.path()));

    let lines = "old,pump=a v=1 1\nold,pump=b v=1 1\nold,pump=b v=1 2\nnew,pump=b v=1 3\n";
    write(&store, &heads, lines);
    let said = |store: &Store| {
        let mut said = values(store, "new", "said");
        said.sort();
        said
    };
    // Rows that are written to `old` and to `new` have separate state, even of the same pump.
    let expected = ["a of oslo: 1", "b of bergen: 1", "b of bergen: 1", "b of bergen: 2"];
    assert_eq!(said(&store), expected);

    // Dropping `new` resets its state, but not that of the rows which are written to `old`.
    store.drop_table(&TableName::new("new")).unwrap();
    write(&store, &heads, "new,pump=b v=1 4\nnew,pump=a v=1 4\nold,pump=b v=1 5\n");
    assert_eq!(said(&store), ["a of oslo: 1", "b of bergen: 1", "b of bergen: 3"]);
}

/// The last value may be some rows back, and rejected rows do not count.
#[test]
fn rates_find_the_last_value_after_a_restart() {
    let rules = "rules: [{field: t, rate: {max: 1, per: 1s}}]";
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open_with_rules(dir.path(), rules);
    let heads = Heads::default();
    write(&store, &heads, "m t=10 0\nm x=1 1000000000\nm t=99 2000000000\nm x=2 3000000000\n");
    store.close().unwrap();

    let (store, _) = open_with_rules(dir.path(), rules);
    write(&store, &Heads::default(), "m t=16 4000000000\nm t=14 5000000000\n");

    assert_eq!(values(&store, "m", "t"), ["10", "14"]);
    assert_eq!(
        values(&store, QUARANTINE, "reason"),
        [
            "t went from 10 to 99 in 2s, more than 1 in 1s",
            "t went from 10 to 16 in 4s, more than 1 in 1s"
        ]
    );
}

#[test]
fn the_type_of_a_shared_field_binds_only_the_series_that_have_had_it() {
    let rules = "rules: [{field: v, range: {max: 100}}]";
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open_with_rules(dir.path(), rules);
    write(&store, &Heads::default(), "m,id=flow v=1 1\nm,id=lot v=\"a\" 1\n");
    store.close().unwrap();

    // The series `flow` has had a number in `v`, `lot` a string, and `on` nothing yet.
    let (store, _) = open_with_rules(dir.path(), rules);
    write(
        &store,
        &Heads::default(),
        "m,id=flow v=\"off\" 2\nm,id=lot v=\"b\" 2\nm,id=on v=true 2\n",
    );

    assert_eq!(values(&store, "m", "v_string"), ["a", "b"]);
    assert_eq!(values(&store, "m", "v_boolean").len(), 1);
    assert_eq!(values(&store, QUARANTINE, "row"), ["m,id=flow v=\"off\" 2"]);
}
