//! Kill -9 while files are compacted and rollups are built: every acknowledged row and sample is there once, and rollups agree
//! with the rows.
//!
//! The victim is this test binary itself, started again with a folder in its environment. `TIDEWIRE_KILLS=300` kills it more often.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::common::{self, MS, NOON, payload, sample, values};
use serde_json::Value as Json;
use tidewire_query::Engine;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_skip::{ChildProgram, kill_after};
use tidewire_store::{Kind, Store, StoreOptions, TableName, Value, verify};

const DIR: &str = "TIDEWIRE_ROLLUPS_VICTIM";
const START: &str = "TIDEWIRE_ROLLUPS_START";

/// What is written together.
const BATCH: i64 = 50;

fn builder(store: &Arc<Store>) -> Builder {
    let wanted = Spec { tables: "*".into(), every: Duration::from_secs(1), keep: None };
    Builder::new(store.clone(), vec![wanted])
}

/// Writes numbered rows and samples for ever, the rows of one site 20 s late, and prints how many are on disk.
fn victim() {
    let dir = std::env::var(DIR).unwrap();
    let start = std::env::var(START).unwrap();
    let (samples, rows) = start.split_once(' ').unwrap();
    let (samples, rows): (i64, i64) = (samples.parse().unwrap(), rows.parse().unwrap());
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
    let topic = common::register(&store, "plant/pumps", true);
    let mut builder = builder(&store);
    std::thread::spawn(move || {
        loop {
            builder.run_once().unwrap();
        }
    });
    for at in (0..).step_by(BATCH as usize) {
        for i in samples + at..samples + at + BATCH {
            let payload = payload(&values("east", i));
            store.append(topic, &sample("east", NOON + i * 100 * MS, payload)).unwrap();
        }
        let mut batch = store.batch();
        let own = batch.rows(&TableName::new("numbers"));
        let column = own.column("x", Kind::Float);
        for i in rows + at..rows + at + BATCH {
            let (site, late) = if i % 2 == 0 { ("oslo", 0) } else { ("bergen", 20_000 * MS) };
            let series = own.series([("site", site)]);
            own.set(column, Value::Float(i as f64 / 4.0));
            own.end(series, NOON + i * 100 * MS - late);
        }
        store.wait(store.write(batch).unwrap()).unwrap();
        store.sync().unwrap();
        // Past the test harness's capture: a line must be whole or absent.
        let mut out = std::io::stdout();
        let line = format!("acknowledged {} {}\n", samples + at + BATCH, rows + at + BATCH);
        out.write_all(line.as_bytes()).unwrap();
        out.flush().unwrap();
    }
}

/// Runs the victim for a while; how many samples and rows it called acknowledged.
fn kill(program: &ChildProgram, dir: &Path, from: [i64; 2], life: Duration) -> [i64; 2] {
    let mut victim = program.command();
    victim.env(DIR, dir).env(START, format!("{} {}", from[0], from[1]));
    let mut reported = from;
    for line in kill_after(&mut victim, life) {
        if let Some((_, counts)) = line.rsplit_once("acknowledged ") {
            let (samples, rows) = counts.split_once(' ').unwrap();
            reported = [samples.parse().unwrap(), rows.parse().unwrap()];
        }
    }
    reported
}

/// How many numbers there are: each once, from the first one on. No rollup can compute this.
fn count(engine: &Engine, sql: &str) -> i64 {
    let rows: Vec<Vec<Json>> = engine.sql_blocking(sql).unwrap().rows().collect();
    let row: Vec<i64> = rows[0].iter().map(|cell| cell.as_f64().unwrap_or(0.0) as i64).collect();
    let [count, different, least, most] = row[..] else { panic!("{row:?}") };
    assert!(count == 0 || (different, least, most) == (count, 0, count - 1), "{sql}: {row:?}");
    count
}

#[test]
fn rollups_and_compaction_survive_kills_at_random_moments() {
    let program = ChildProgram::new(victim);
    let kills = std::env::var("TIDEWIRE_KILLS").map_or(12, |kills| kills.parse().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let (mut next, mut chance) = ([0, 0], 14_u64);
    for round in 0..kills {
        chance =
            chance.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let reported =
            kill(&program, dir.path(), next, Duration::from_millis(50 + (chance >> 33) % 400));
        let Ok(engine) = Engine::open(dir.path()) else {
            assert_eq!(reported, [0, 0], "round {round}");
            continue;
        };
        let tables =
            format!("{:?}", engine.sql_blocking("SHOW TABLES").unwrap().rows().collect::<Vec<_>>());
        let found = [
            ("plant/pumps", r#""motorCurrent" + 50"#),
            ("numbers", "x * 4"),
        ]
        .map(|(table, number)| match tables.contains(&format!("\"{table}\"")) {
            true => count(&engine, &format!(
                "SELECT count(*), count(DISTINCT {number}), min({number}), max({number}) FROM \"{table}\""
            )),
            false => 0,
        });
        assert!(
            found[0] >= reported[0] && found[1] >= reported[1],
            "round {round}: {found:?} of {reported:?}"
        );
        next = found;
    }
    assert!(next[0] > 500 && next[1] > 500, "the victim lived long enough: {next:?}");

    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    assert_eq!(store.recovery().problems, []);
    let mut builder = builder(&store);
    while builder.run_once().unwrap() > 0 {}
    let engine = Engine::open(dir.path()).unwrap();
    let query = |text: &str| -> Vec<Vec<Json>> { engine.influxql(text).unwrap().rows().collect() };
    for (table, field, tag) in [("plant/pumps", "motorCurrent", "point"), ("numbers", "x", "site")]
    {
        let functions = ["count", "min", "max", "sum", "first", "last", "sketch"];
        let all = |join: &dyn Fn(&str) -> String| functions.map(join).join(", ");
        let made = all(&|function| format!("\"{function}_{field}\""));
        let rolled = query(&format!("SELECT {made} FROM \"rollup_1s\".\"{table}\" GROUP BY {tag}"));
        let made = all(&|function| format!("{function}(\"{field}\")"));
        let rows =
            query(&format!("SELECT {made} FROM \"{table}\" GROUP BY time(1s), {tag} fill(none)"));
        assert!(rolled.len() > 40, "{table}: {rolled:?}");
        assert_eq!(rolled, rows, "{table}");
    }
    drop((engine, builder));
    Arc::into_inner(store).unwrap().close().unwrap();
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}
