//! Tests that freeing the series whose rows are all deleted changes no other row, whoever is
//! reading or writing. Each series is a numbered pod, and its rows have that number as their value.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_store::deletion::Deletion;
use tidewire_store::{Batch, Kind, Store, StoreOptions, TableName, Tables, Value, Want};

/// This many short-lived pods come and go in a round.
const PODS: usize = 25_000;
/// Only short-lived pods have rows at this time.
const SHORT_LIVED_TIME: i64 = 1_000_000_000;

/// Builds a batch with one row for each pod.
fn batch_of_pods(store: &Store, table: &str, pods: Range<usize>, time: i64) -> Batch {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(table));
    for pod in pods {
        let series = rows.series([("pod", &*format!("pod-{pod}"))]);
        let column = rows.column("number", Kind::Integer);
        rows.set(column, Value::Integer(pod as i64));
        rows.end(series, time);
    }
    batch
}

/// The pod and the time of each row. Its value must still belong to its series.
fn read_rows(tables: &Tables, table: &str) -> BTreeSet<(usize, i64)> {
    let all = i64::MIN..=i64::MAX;
    let view = tables.view(&TableName::new(table), &all).unwrap().unwrap();
    let mut found = BTreeSet::new();
    let read = view.read(&Want::new(&view.series_in(&all), &[0]), &mut |series, piece| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let Some(Value::Integer(pod)) = piece.cells[0].unwrap().get(row) else { panic!() };
            assert_eq!(view.all_series().value(series, 0), format!("pod-{pod}"));
            found.insert((pod as usize, *time));
        }
        ControlFlow::Continue(())
    });
    read.unwrap();
    found
}

fn write_and_delete_pods(store: &Store, round: usize) {
    store
        .write(batch_of_pods(store, "cpu", round * PODS..(round + 1) * PODS, SHORT_LIVED_TIME))
        .unwrap();
    let deletion =
        Deletion::of(&TableName::new("cpu"), false, &(SHORT_LIVED_TIME..=SHORT_LIVED_TIME));
    store.delete_where(&deletion).unwrap();
}

#[test]
fn snapshots_and_batches_from_before_stay_right() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    store.write(batch_of_pods(&store, "cpu", 7..8, 1)).unwrap();
    assert_eq!(store.free_gone_series().unwrap(), 0);
    write_and_delete_pods(&store, 1);
    store.write(batch_of_pods(&store, "cpu", 8..9, 2)).unwrap();

    // These three outlive the freeing. The begun batch has a row of a pod that is gone.
    let snapshot = store.tables();
    let begun = batch_of_pods(&store, "cpu", PODS + 5..PODS + 6, 3);
    let mut empty = store.batch();

    assert_eq!(store.free_gone_series().unwrap(), PODS);
    store.write(batch_of_pods(&store, "disk", 1..2, 4)).unwrap();
    store.write(begun).unwrap();
    let rows = empty.rows(&TableName::new("net"));
    let series = rows.series([("pod", "pod-2")]);
    let column = rows.column("number", Kind::Integer);
    rows.set(column, Value::Integer(2));
    rows.end(series, 5);
    store.write(empty).unwrap();
    store.seal().unwrap();
    store.maintain().unwrap();

    assert_eq!(read_rows(&snapshot, "cpu"), [(7, 1), (8, 2)].into());
    let tables = store.tables();
    assert_eq!(read_rows(&tables, "cpu"), [(7, 1), (8, 2), (PODS + 5, 3)].into());
    assert_eq!(read_rows(&tables, "disk"), [(1, 4)].into());
    assert_eq!(read_rows(&tables, "net"), [(2, 5)].into());
    assert_eq!(tables.table(&TableName::new("cpu")).unwrap().series.read().len(), 3);
}

#[test]
fn a_concurrent_writer_loses_no_row() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    store.write(batch_of_pods(&store, "cpu", 0..3, 0)).unwrap();
    let is_over = AtomicBool::new(false);

    let (freed, last_time) = std::thread::scope(|scope| {
        let sweeper = scope.spawn(|| {
            let mut freed = 0;
            for round in 1..=4 {
                write_and_delete_pods(&store, round);
                freed += store.free_gone_series().unwrap();
            }
            is_over.store(true, Ordering::Release);
            freed
        });
        let mut time = 0;
        while !is_over.load(Ordering::Acquire) && !sweeper.is_finished() {
            time += 1;
            store.wait(store.write(batch_of_pods(&store, "cpu", 0..3, time)).unwrap()).unwrap();
        }
        (sweeper.join().unwrap(), time)
    });

    assert_eq!(freed, 4 * PODS);
    let expected = (0..3).flat_map(|pod| (0..=last_time).map(move |time| (pod, time)));
    assert_eq!(read_rows(&store.tables(), "cpu"), expected.collect());
}
