//! The checksums that replicas compare depend on their rows alone.

use std::time::Duration;

use tempfile::TempDir;
use tidewire_store::replication::checksum::Scope;
use tidewire_store::store::now_ns;
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Store, StoreOptions, TableName, TopicMeta, Value};

use crate::common::{HOUR, sample};

/// The value of the tag `host`, the time, and one field.
type Row<'a> = (&'a str, i64, &'a str, Value<'a>);

fn replica() -> (TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    store.expire_by_log();
    (dir, store)
}

fn write(store: &Store, (host, time, field, value): Row<'_>) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("cpu"));
    let series = rows.series([("host", host)]);
    let column = rows.column(field, value.kind());
    rows.set(column, value);
    rows.end(series, time);
    store.write(batch).unwrap();
}

fn sums_in(store: &Store, scope: &Scope) -> Vec<(u64, u64)> {
    let checksums = store.replica_snapshot(scope).unwrap().checksums(&|| false).unwrap();
    checksums.iter().map(|checksum| (checksum.rows, checksum.sum)).collect()
}

fn sums(store: &Store) -> Vec<(u64, u64)> {
    sums_in(store, &store.checksum_scope(now_ns()).unwrap())
}

#[test]
fn files_and_compaction_change_no_checksum() {
    let values = [
        Value::Integer(1),
        Value::Float(-0.0),
        Value::Text("on"),
        Value::Float(f64::NAN),
        Value::Float(0.25),
        Value::Unsigned(7),
        Value::Boolean(true),
    ];
    let [(_one_dir, one), (_other_dir, other)] = [replica(), replica()];
    let topics = [&one, &other].map(|it| it.register_topic(&TopicMeta::raw("t", "T")).unwrap());
    for step in 0..210 {
        let host = ["a", "b", ""][step % 3];
        let row = (host, step as i64 % 20, ["v", "w"][step / 3 % 2], values[step % values.len()]);
        let sample = sample(host, row.1, step as u64 + 1, &step.to_le_bytes());
        for (store, topic) in [&one, &other].into_iter().zip(topics) {
            write(store, row);
            store.append(topic, &sample).unwrap();
        }
        if step % 11 == 0 {
            other.seal().unwrap();
        }
    }
    assert_eq!(Vec::from_iter(sums(&one).iter().map(|(rows, _)| *rows)), [60, 210]);
    assert_eq!(sums(&one), sums(&other));
    other.seal().unwrap();
    other.maintain().unwrap();
    assert_eq!(sums(&one), sums(&other));
}

#[test]
fn a_table_that_is_dropped_during_a_comparison_does_not_pass_for_an_empty_one() {
    let (_dir, store) = replica();
    write(&store, ("a", 1, "v", Value::Integer(1)));
    let snapshot = store.replica_snapshot(&store.checksum_scope(now_ns()).unwrap()).unwrap();
    store.drop_table(&TableName::new("cpu")).unwrap();
    assert_eq!(snapshot.checksums(&|| false).unwrap()[0].start, i64::MAX);
}

#[test]
fn every_part_of_a_row_counts() {
    let variants = [
        ("a", 1, "v", Value::Integer(1)),
        ("b", 1, "v", Value::Integer(1)),
        ("a", 2, "v", Value::Integer(1)),
        ("a", 1, "w", Value::Integer(1)),
        ("a", 1, "v", Value::Integer(2)),
        ("a", 1, "v", Value::Unsigned(1)),
    ];
    let mut all = variants.map(|row| {
        let (_dir, store) = replica();
        write(&store, row);
        sums(&store)
    });
    all.sort();
    assert!(all.windows(2).all(|pair| pair[0] != pair[1]), "{all:?}");
}

#[test]
fn what_one_replica_has_expired_is_left_out_also_under_a_longer_retention() {
    let [(one_dir, one), (_other_dir, other)] = [replica(), replica()];
    let now = now_ns();
    for store in [&one, &other] {
        for time in [now - 1_000 * HOUR, now] {
            write(store, ("a", time, "v", Value::Integer(1)));
            store.flush().unwrap();
        }
    }
    let rules = vec![Rule { tables: "*".into(), age: Duration::from_secs(3_600) }];
    one.set_retention(Retention { rules, ..Retention::default() });
    one.maintain().unwrap();
    assert_eq!(one.stats().rows, 2, "a replica waits for the log");
    one.apply_expiry(one.expiry_order().unwrap());
    one.maintain().unwrap();
    assert_eq!(one.stats().rows, 1);
    one.close().unwrap();

    let one = Store::open(one_dir.path(), StoreOptions::default()).unwrap();
    let mut scope = other.checksum_scope(now).unwrap();
    scope.narrow_to(&one.checksum_scope(now).unwrap());
    assert_eq!(sums_in(&one, &scope), sums_in(&other, &scope));
    assert_eq!(sums_in(&other, &scope)[0].0, 1);
}
