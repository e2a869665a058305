//! Kill -9 while rows are written, flushed, compacted, deleted and expired: every acknowledged row is there exactly once.
//!
//! The victim is this test binary itself, started again with a folder in its environment.

use std::io::Write;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use crate::common::fast;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_skip::{ChildProgram, kill_after};
use tidewire_store::tables::Tables;
use tidewire_store::{Store, StoreOptions, StoreReader, TableName, Value, Want, verify};

const DIR: &str = "TIDEWIRE_TABLES_VICTIM";
const START: &str = "TIDEWIRE_TABLES_START";
const ALL: std::ops::RangeInclusive<i64> = i64::MIN..=i64::MAX;
const MINUTE: i64 = 60_000_000_000;

/// Writes numbered rows for ever, and prints which are acknowledged and which are deleted. Row i is of
/// host i % 7, at minute i, with the value i. A scratch table is dropped again and again beside it.
fn victim() {
    let dir = std::env::var(DIR).unwrap();
    let start: i64 = std::env::var(START).unwrap().parse().unwrap();
    let options = StoreOptions {
        segment_bytes: 16 << 10,
        block_age: Duration::from_millis(1),
        max_unsealed_bytes: 40 << 10,
        ..fast()
    };
    let store = Store::open(&dir, options).unwrap();
    assert_eq!(store.recovery().problems, []);
    let report = |text: String| {
        // Past the test harness's capture: a line must be whole or absent.
        let mut out = std::io::stdout();
        out.write_all(text.as_bytes()).unwrap();
        out.flush().unwrap();
    };
    let name = TableName::new("numbers");
    for first in (start..).step_by(50) {
        let mut batch = store.batch();
        for table in ["numbers", "scratch"] {
            let rows = batch.rows(&TableName::new(table));
            let value = rows.column("i", Value::Integer(0).kind());
            for i in first..first + 50 {
                let host = format!("{}", i % 7);
                let series = rows.series([("host", host.as_str())]);
                rows.set(value, Value::Integer(i));
                rows.end(series, i * MINUTE);
            }
        }
        let seq = store.write(batch).unwrap();
        store.wait(seq).unwrap();
        report(format!("acknowledged {}\n", first + 49));
        if first % 700 == 0 && first > 0 {
            // Host 3 of the oldest rows goes.
            let view = store.tables().view(&name, &ALL).unwrap().unwrap();
            let three = view.all_series().with(0, "3");
            report(format!("deleting {}\n", first / 2));
            store.delete(&name, &three, &(0..=first / 2 * MINUTE)).unwrap();
            report(format!("deleted {}\n", first / 2));
            store.drop_table(&TableName::new("scratch")).unwrap();
        }
    }
}

fn numbers(tables: &Tables) -> Vec<i64> {
    let mut numbers = Vec::new();
    let Some(view) = tables.view(&TableName::new("numbers"), &ALL).unwrap() else { return numbers };
    view.read(&Want::new(&view.series_in(&ALL), &[0]), &mut |series, piece| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let Some(Value::Integer(i)) = piece.cells[0].unwrap().get(row) else {
                panic!("no value")
            };
            assert_eq!(*time, i * MINUTE);
            assert_eq!(view.all_series().value(series, 0), (i % 7).to_string());
            numbers.push(i);
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    numbers.sort_unstable();
    numbers
}

/// Runs the victim for a while; returns the last number that it printed of each kind.
fn kill(program: &ChildProgram, dir: &Path, from: i64, life: Duration) -> [i64; 3] {
    let mut victim = program.command();
    victim.env(DIR, dir).env(START, from.to_string());
    let mut reported = [-1; 3];
    for line in kill_after(&mut victim, life) {
        for (word, last) in ["acknowledged ", "deleting ", "deleted "].iter().zip(&mut reported) {
            if let Some((_, number)) = line.rsplit_once(word) {
                *last = number.parse().unwrap();
            }
        }
    }
    reported
}

#[test]
fn killed_at_200_random_moments_no_acknowledged_row_is_lost_or_duplicated() {
    let program = ChildProgram::new(victim);
    let dir = tempfile::tempdir().unwrap();
    let mut random = StdRng::seed_from_u64(14);
    let (mut next, mut acknowledged, mut begun, mut gone) = (0, -1, -1, -1);
    for round in 0..200 {
        let life = Duration::from_millis(random.random_range(2..90));
        let reported = kill(&program, dir.path(), next, life);
        acknowledged = acknowledged.max(reported[0]);
        begun = begun.max(reported[1]);
        gone = gone.max(reported[2]);
        if !dir.path().join("tidewire.json").exists() {
            continue;
        }
        if round % 10 == 0 {
            assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, [], "round {round}");
        }
        // A reader alone sees what the next writer will take over.
        let reader = StoreReader::open(dir.path()).unwrap();
        assert_eq!(reader.problems(), [], "round {round}");
        let found = numbers(&reader.tables());
        assert!(found.windows(2).all(|pair| pair[0] < pair[1]), "doubled in round {round}");
        let has = |i: i64| found.binary_search(&i).is_ok();
        for i in 0..=acknowledged {
            // A deletion that had begun may be done in part.
            let deleted = |until: i64| i % 7 == 3 && i <= until;
            assert!(
                has(i) || deleted(begun),
                "round {round} lost {i}, acknowledged {acknowledged}"
            );
            assert!(!has(i) || !deleted(gone), "round {round}: {i} is back, deleted up to {gone}");
        }
        next = found.last().map_or(0, |last| last + 1);
        assert_eq!(next % 50, 0, "a batch is there as a whole, or not at all");
    }
    assert!(acknowledged > 1000, "the victim lived long enough to say something");
    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems, []);
    store.close().unwrap();
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}
