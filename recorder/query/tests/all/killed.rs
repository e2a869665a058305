//! Kill -9 while files are compacted and rollups are built: every acknowledged row and sample is
//! there once, and rollups agree with the rows.
//!
//! The victim is this test binary itself, started again with a folder in its environment.
//! `TIDEWIRE_KILLS=300` kills it more often.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;
use tidewire_query::Engine;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_skip::{ChildProgram, kill_after};
use tidewire_store::{Kind, Store, StoreOptions, TableName, Value, verify};

use crate::common::{MS, NOON, pump_payload, pump_values, register_pumps, sample};

const DIR_VARIABLE: &str = "TIDEWIRE_ROLLUPS_VICTIM";
const START_VARIABLE: &str = "TIDEWIRE_ROLLUPS_START";

/// So many samples, and as many rows, are acknowledged together.
const BATCH: i64 = 50;

/// How many samples the topic `plant/pumps` has, and how many rows the table `numbers`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Counts {
    samples: i64,
    rows: i64,
}

impl Counts {
    fn to_text(self) -> String {
        format!("{} {}", self.samples, self.rows)
    }

    fn parse(text: &str) -> Self {
        let (samples, rows) = text.split_once(' ').unwrap();
        Self { samples: samples.parse().unwrap(), rows: rows.parse().unwrap() }
    }
}

fn rollup_builder(store: &Arc<Store>) -> Builder {
    let spec = Spec { tables: "*".into(), every: Duration::from_secs(1), keep: None };
    Builder::new(store.clone(), vec![spec])
}

/// Writes numbered rows and samples for ever, and prints how many are on disk.
fn victim() {
    let dir = std::env::var(DIR_VARIABLE).unwrap();
    let mut written = Counts::parse(&std::env::var(START_VARIABLE).unwrap());

    // Files are small, and there are many to compact.
    let options = StoreOptions {
        segment_bytes: 16 << 10,
        block_age: Duration::from_millis(1),
        block_bytes: 2_000,
        max_unsealed_bytes: 40 << 10,
        fsync: false,
        ..StoreOptions::default()
    };
    let store = Arc::new(Store::open(&dir, options).unwrap());
    assert_eq!(store.recovery().problems, []);

    let topic = register_pumps(&store, "plant/pumps");
    let mut builder = rollup_builder(&store);
    std::thread::spawn(move || {
        loop {
            builder.run_once().unwrap();
        }
    });

    loop {
        for i in written.samples..written.samples + BATCH {
            let payload = pump_payload(&pump_values("east", i));
            store.append(topic, &sample("east", NOON + i * 100 * MS, payload)).unwrap();
        }
        write_rows(&store, written.rows);
        store.sync().unwrap();
        written.samples += BATCH;
        written.rows += BATCH;

        // This bypasses the harness's capture. One write keeps the line whole or absent.
        let mut out = std::io::stdout();
        let line = format!("acknowledged {}\n", written.to_text());
        out.write_all(line.as_bytes()).unwrap();
        out.flush().unwrap();
    }
}

/// Writes a batch of rows from number `first` on. Those of one site are 20 s late.
fn write_rows(store: &Store, first: i64) {
    let mut batch = store.batch();
    let table = batch.rows(&TableName::new("numbers"));
    let column = table.column("x", Kind::Float);

    for i in first..first + BATCH {
        let (site, late) = if i % 2 == 0 { ("oslo", 0) } else { ("bergen", 20_000 * MS) };
        let series = table.series([("site", site)]);
        table.set(column, Value::Float(i as f64 / 4.0));
        table.end(series, NOON + i * 100 * MS - late);
    }
    store.wait(store.write(batch).unwrap()).unwrap();
}

/// Kills the victim after `life`, and returns the last counts that it has acknowledged.
fn run_victim(program: &ChildProgram, dir: &Path, from: Counts, life: Duration) -> Counts {
    let mut victim = program.command();
    victim.env(DIR_VARIABLE, dir).env(START_VARIABLE, from.to_text());

    let mut reported = from;
    for line in kill_after(&mut victim, life) {
        if let Some((_, counts)) = line.rsplit_once("acknowledged ") {
            reported = Counts::parse(counts);
        }
    }

    reported
}

/// Draws a lifetime of 50 to 449 ms from a linear congruential generator.
fn next_lifetime(state: &mut u64) -> Duration {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    Duration::from_millis(50 + (*state >> 33) % 400)
}

fn stored_counts(engine: &Engine) -> Counts {
    let tables =
        format!("{:?}", engine.sql_blocking("SHOW TABLES").unwrap().rows().collect::<Vec<_>>());

    // The victim may have died before it created a table.
    let count = |table: &str, number: &str| {
        if tables.contains(&format!("\"{table}\"")) {
            count_consecutive(engine, table, number)
        } else {
            0
        }
    };
    Counts {
        samples: count("plant/pumps", r#""motorCurrent" + 50"#),
        rows: count("numbers", "x * 4"),
    }
}

/// Counts the rows of a table, and asserts that the expression `number` is 0, 1, 2 and so on, each
/// once. No rollup can answer this query, so it reads the rows themselves.
fn count_consecutive(engine: &Engine, table: &str, number: &str) -> i64 {
    let sql = format!(
        "SELECT count(*), count(DISTINCT {number}), min({number}), max({number}) FROM \"{table}\""
    );
    let rows: Vec<Vec<Json>> = engine.sql_blocking(&sql).unwrap().rows().collect();
    let row: Vec<i64> = rows[0].iter().map(|cell| cell.as_f64().unwrap_or(0.0) as i64).collect();
    let [count, different, least, most] = row[..] else { panic!("{row:?}") };
    assert!(count == 0 || (different, least, most) == (count, 0, count - 1), "{sql}: {row:?}");

    count
}

fn assert_rollups_match_rows(engine: &Engine) {
    let query = |text: &str| -> Vec<Vec<Json>> { engine.influxql(text).unwrap().rows().collect() };
    let functions = ["count", "min", "max", "sum", "first", "last", "sketch"];

    for (table, field, tag) in [("plant/pumps", "motorCurrent", "point"), ("numbers", "x", "site")]
    {
        let columns = functions.map(|function| format!("\"{function}_{field}\"")).join(", ");
        let stored =
            query(&format!("SELECT {columns} FROM \"rollup_1s\".\"{table}\" GROUP BY {tag}"));

        let calls = functions.map(|function| format!("{function}(\"{field}\")")).join(", ");
        let computed =
            query(&format!("SELECT {calls} FROM \"{table}\" GROUP BY time(1s), {tag} fill(none)"));

        assert!(stored.len() > 40, "{table}: {stored:?}");
        assert_eq!(stored, computed, "{table}");
    }
}

#[test]
fn rollups_and_compaction_survive_kills_at_random_moments() {
    let program = ChildProgram::new(victim);
    let kills = std::env::var("TIDEWIRE_KILLS").map_or(12, |kills| kills.parse().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let mut stored = Counts::default();
    let mut random_state = 14;

    for round in 0..kills {
        let reported = run_victim(&program, dir.path(), stored, next_lifetime(&mut random_state));

        let Ok(engine) = Engine::open(dir.path()) else {
            assert_eq!(reported, Counts::default(), "round {round}");
            continue;
        };
        stored = stored_counts(&engine);
        assert!(
            stored.samples >= reported.samples && stored.rows >= reported.rows,
            "round {round}: {stored:?} of {reported:?}"
        );
    }

    assert!(stored.samples > 500 && stored.rows > 500, "the victim lived long enough: {stored:?}");

    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    assert_eq!(store.recovery().problems, []);

    let mut builder = rollup_builder(&store);
    while builder.run_once().unwrap() > 0 {}
    let engine = Engine::open(dir.path()).unwrap();

    assert_rollups_match_rows(&engine);

    drop((engine, builder));
    Arc::into_inner(store).unwrap().close().unwrap();
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}
