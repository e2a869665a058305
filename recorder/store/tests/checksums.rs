//! Tests that the checksums which replicas compare depend on their rows and samples alone.
//!
//! The replicas here are separate stores without a cluster. Each test writes to them directly.

use std::time::Duration;

use tempfile::TempDir;
use tidewire_store::replication::checksum::Scope;
use tidewire_store::store::now_ns;
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Store, StoreOptions, TableName, TopicMeta, Value};

use crate::common::{HOUR, sample};

/// A row of the table `cpu` with one field.
#[derive(Clone, Copy)]
struct Row<'a> {
    host: &'a str,
    time: i64,
    field: &'a str,
    value: Value<'a>,
}

const ROW: Row<'static> = Row { host: "a", time: 1, field: "v", value: Value::Integer(1) };

/// The parts of a checksum that must be equal on all replicas.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Sum {
    rows: u64,
    hash: u64,
}

/// Opens a store that expires rows only on an order, as a replica gets it from the cluster's log.
fn open_replica() -> (TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    store.expire_by_log();
    (dir, store)
}

fn write(store: &Store, Row { host, time, field, value }: Row<'_>) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("cpu"));
    let series = rows.series([("host", host)]);
    let column = rows.column(field, value.kind());
    rows.set(column, value);
    rows.end(series, time);
    store.write(batch).unwrap();
}

fn sums_in(store: &Store, scope: &Scope) -> Vec<Sum> {
    let checksums = store.replica_snapshot(scope).unwrap().checksums(&|| false).unwrap();
    checksums.iter().map(|checksum| Sum { rows: checksum.rows, hash: checksum.sum }).collect()
}

fn sums(store: &Store) -> Vec<Sum> {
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
    let [(_one_dir, one), (_other_dir, other)] = [open_replica(), open_replica()];
    let topics =
        [&one, &other].map(|store| store.register_topic(&TopicMeta::raw("t", "T")).unwrap());

    // Both get the same overwrites with changing types, but only one writes files in between.
    for step in 0..210 {
        let host = ["a", "b", ""][step % 3];
        let row = Row {
            host,
            time: step as i64 % 20,
            field: ["v", "w"][step / 3 % 2],
            value: values[step % values.len()],
        };
        let sample = sample(host, row.time, step as u64 + 1, &step.to_le_bytes());
        for (store, topic) in [&one, &other].into_iter().zip(topics) {
            write(store, row);
            store.append(topic, &sample).unwrap();
        }
        if step % 11 == 0 {
            other.seal().unwrap();
        }
    }

    // The table has 3 hosts at 20 times, and the topic keeps every sample.
    assert_eq!(Vec::from_iter(sums(&one).iter().map(|sum| sum.rows)), [60, 210]);
    assert_eq!(sums(&one), sums(&other));

    other.seal().unwrap();
    other.maintain().unwrap();
    assert_eq!(sums(&one), sums(&other));
}

#[test]
fn a_table_that_is_dropped_during_a_comparison_does_not_pass_for_an_empty_one() {
    let (_dir, store) = open_replica();
    write(&store, ROW);
    let snapshot = store.replica_snapshot(&store.checksum_scope(now_ns()).unwrap()).unwrap();

    store.drop_table(&TableName::new("cpu")).unwrap();

    assert_eq!(snapshot.checksums(&|| false).unwrap()[0].start, i64::MAX);
}

#[test]
fn every_part_of_a_row_counts() {
    let variants = [
        ROW,
        Row { host: "b", ..ROW },
        Row { time: 2, ..ROW },
        Row { field: "w", ..ROW },
        Row { value: Value::Integer(2), ..ROW },
        Row { value: Value::Unsigned(1), ..ROW },
    ];

    let mut sums_by_variant = variants.map(|row| {
        let (_dir, store) = open_replica();
        write(&store, row);
        sums(&store)
    });

    sums_by_variant.sort();
    assert!(sums_by_variant.windows(2).all(|pair| pair[0] != pair[1]), "{sums_by_variant:?}");
}

#[test]
fn what_one_replica_has_expired_is_left_out_also_under_a_longer_retention() {
    let [(one_dir, one), (_other_dir, other)] = [open_replica(), open_replica()];
    let now = now_ns();
    for store in [&one, &other] {
        for time in [now - 1_000 * HOUR, now] {
            write(store, Row { time, ..ROW });
            store.flush().unwrap();
        }
    }

    // Only one replica expires the old row.
    let rules = vec![Rule { tables: "*".into(), age: Duration::from_secs(3_600) }];
    one.set_retention(Retention { rules, ..Retention::default() });
    one.maintain().unwrap();
    assert_eq!(one.stats().rows, 2, "a replica waits for the log");
    one.apply_expiry(one.expiry_order().unwrap());
    one.maintain().unwrap();
    assert_eq!(one.stats().rows, 1);
    one.close().unwrap();

    // It restarts without the retention rule, and must still know what it has expired.
    let one = Store::open(one_dir.path(), StoreOptions::default()).unwrap();
    let mut scope = other.checksum_scope(now).unwrap();
    scope.narrow_to(&one.checksum_scope(now).unwrap());
    assert_eq!(sums_in(&one, &scope), sums_in(&other, &scope));
    assert_eq!(sums_in(&other, &scope)[0].rows, 1);
}
