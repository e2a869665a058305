//! Tests that a compaction keeps the order of overwrites, on a table with one series and field.

use std::ops::ControlFlow;

use tidewire_store::{Kind, Store, StoreOptions, TableName, Value, Want};

const DAY: i64 = 86_400_000_000_000;

/// Writes rows of times and levels to a file of their own.
fn write_file(store: &Store, levels: impl IntoIterator<Item = (i64, f64)>) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("tide"));
    let column = rows.column("level", Kind::Float);
    for (time, level) in levels {
        rows.set(column, Value::Float(level));
        rows.end(rows.series([]), time);
    }
    store.write(batch).unwrap();
    store.seal().unwrap();
}

#[test]
fn a_correction_survives_when_the_file_that_it_corrects_reaches_into_newer_ones() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    // The level at time 0 is wrong. The next file corrects it to sin(0), which is 0.
    write_file(&store, [(0, -1.0), (20 * DAY, 0.0)]);
    // The correction is too large to be merged with the small files around it.
    write_file(&store, (0..5000).map(|time| (time, (time as f64).sin())));
    for time in 1..=4 {
        write_file(&store, [(20 * DAY + time, 0.0)]);
    }

    while store.compact_once().unwrap() {}

    let view = store.tables().view(&TableName::new("tide"), &(0..=0)).unwrap().unwrap();
    let mut is_corrected = Vec::new();
    let want = Want { times: 0..=0, ..Want::new(&[0], &[0]) };
    let read = view.read(&want, &mut |_, piece| {
        is_corrected.push(piece.cells[0].unwrap().get(piece.rows.start) == Some(Value::Float(0.0)));
        ControlFlow::Continue(())
    });
    read.unwrap();
    assert_eq!(is_corrected, [true], "the first row has its corrected level");
}
