//! Kill -9 while rows are written, flushed, compacted, deleted and expired: every acknowledged row
//! is there exactly once.
//!
//! The victim is this test binary itself, started again with a folder in its environment.

use std::io::Write;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_skip::{ChildProgram, kill_after};
use tidewire_store::tables::Tables;
use tidewire_store::{Kind, Store, StoreOptions, StoreReader, TableName, Value, Want, verify};

use crate::common::{ALL, fast};

const DIR_VARIABLE: &str = "TIDEWIRE_TABLES_VICTIM";
const START_VARIABLE: &str = "TIDEWIRE_TABLES_START";
const MINUTE: i64 = 60_000_000_000;
const BATCH_ROWS: i64 = 50;
const HOSTS: i64 = 7;
/// The victim deletes the older half of this host's rows now and then.
const DELETED_HOST: i64 = 3;

/// The highest row numbers that victims have reported, or -1 before the first report.
#[derive(Clone, Copy)]
struct Progress {
    acknowledged: i64,
    /// A deletion up to this row has begun.
    deleting: i64,
    /// A deletion up to this row has ended.
    deleted: i64,
}

/// Prints in one write, which bypasses the test harness's capture and leaves no half line.
fn report(text: String) {
    let mut out = std::io::stdout();
    out.write_all(text.as_bytes()).unwrap();
    out.flush().unwrap();
}

/// Durably writes a batch of rows to both tables. A row's host, time and value follow from its
/// number.
fn write_batch(store: &Store, first: i64) {
    let mut batch = store.batch();
    for table in ["numbers", "scratch"] {
        let rows = batch.rows(&TableName::new(table));
        let value = rows.column("i", Kind::Integer);
        for number in first..first + BATCH_ROWS {
            let host = format!("{}", number % HOSTS);
            let series = rows.series([("host", host.as_str())]);
            rows.set(value, Value::Integer(number));
            rows.end(series, number * MINUTE);
        }
    }
    let seq = store.write(batch).unwrap();
    store.wait(seq).unwrap();
}

/// Writes and deletes numbered rows for ever, and prints its progress. It also drops a scratch
/// table again and again.
fn victim() {
    let dir = std::env::var(DIR_VARIABLE).unwrap();
    let start: i64 = std::env::var(START_VARIABLE).unwrap().parse().unwrap();
    let options = StoreOptions {
        segment_bytes: 16 << 10,
        block_age: Duration::from_millis(1),
        max_unsealed_bytes: 40 << 10,
        ..fast()
    };
    let store = Store::open(&dir, options).unwrap();
    assert_eq!(store.recovery().problems, []);

    let name = TableName::new("numbers");
    for first in (start..).step_by(BATCH_ROWS as usize) {
        write_batch(&store, first);
        report(format!("acknowledged {}\n", first + BATCH_ROWS - 1));

        if first % 700 == 0 && first > 0 {
            let view = store.tables().view(&name, &ALL).unwrap().unwrap();
            let series = view.all_series().with(0, &DELETED_HOST.to_string());
            report(format!("deleting {}\n", first / 2));
            store.delete(&name, &series, &(0..=first / 2 * MINUTE)).unwrap();
            report(format!("deleted {}\n", first / 2));
            store.drop_table(&TableName::new("scratch")).unwrap();
        }
    }
}

/// Returns the sorted numbers of all rows, and checks the time and host of each.
fn read_numbers(tables: &Tables) -> Vec<i64> {
    let mut numbers = Vec::new();
    let Some(view) = tables.view(&TableName::new("numbers"), &ALL).unwrap() else { return numbers };
    view.read(&Want::new(&view.series_in(&ALL), &[0]), &mut |series, piece| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let Some(Value::Integer(number)) = piece.cells[0].unwrap().get(row) else {
                panic!("no value")
            };
            assert_eq!(*time, number * MINUTE);
            assert_eq!(view.all_series().value(series, 0), (number % HOSTS).to_string());
            numbers.push(number);
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    numbers.sort_unstable();
    numbers
}

impl Progress {
    /// Takes in a line of a victim's output.
    fn update(&mut self, line: &str) {
        let counters = [
            ("acknowledged ", &mut self.acknowledged),
            ("deleting ", &mut self.deleting),
            ("deleted ", &mut self.deleted),
        ];
        for (word, highest) in counters {
            if let Some((_, number)) = line.rsplit_once(word) {
                *highest = i64::max(*highest, number.parse().unwrap());
            }
        }
    }

    /// Asserts that `found` has each acknowledged row once, and no deleted one.
    fn assert_matches(self, found: &[i64], round: usize) {
        let Self { acknowledged, deleting, deleted } = self;
        assert!(found.windows(2).all(|pair| pair[0] < pair[1]), "doubled in round {round}");
        let has = |number: i64| found.binary_search(&number).is_ok();
        for number in 0..=acknowledged {
            // A deletion that had begun may be done in part.
            let is_deleted_by = |until: i64| number % HOSTS == DELETED_HOST && number <= until;
            assert!(
                has(number) || is_deleted_by(deleting),
                "round {round} lost {number}, acknowledged {acknowledged}"
            );
            assert!(
                !has(number) || !is_deleted_by(deleted),
                "round {round}: {number} is back, deleted up to {deleted}"
            );
        }
    }
}

/// Runs the victim from row `from` for `life`, and returns the lines that it has printed.
fn run_and_kill(program: &ChildProgram, dir: &Path, from: i64, life: Duration) -> Vec<String> {
    let mut victim = program.command();
    victim.env(DIR_VARIABLE, dir).env(START_VARIABLE, from.to_string());
    kill_after(&mut victim, life)
}

#[test]
fn killed_at_200_random_moments_no_acknowledged_row_is_lost_or_duplicated() {
    let program = ChildProgram::new(victim);
    let dir = tempfile::tempdir().unwrap();
    let mut random = StdRng::seed_from_u64(14);
    let mut next = 0;
    let mut progress = Progress { acknowledged: -1, deleting: -1, deleted: -1 };

    for round in 0..200 {
        let life = Duration::from_millis(random.random_range(2..90));
        for line in run_and_kill(&program, dir.path(), next, life) {
            progress.update(&line);
        }
        if !dir.path().join("tidewire.json").exists() {
            // The victim died before it had created the recording.
            continue;
        }

        if round % 10 == 0 {
            assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, [], "round {round}");
        }
        // A reader alone sees what the next writer will take over.
        let reader = StoreReader::open(dir.path()).unwrap();
        assert_eq!(reader.problems(), [], "round {round}");
        let found = read_numbers(&reader.tables());
        progress.assert_matches(&found, round);
        next = found.last().map_or(0, |last| last + 1);
        assert_eq!(next % BATCH_ROWS, 0, "a batch is there as a whole, or not at all");
    }

    assert!(progress.acknowledged > 1000, "the victim lived long enough to say something");
    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems, []);
    store.close().unwrap();
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}
