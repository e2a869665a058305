//! Rollups give the results of the raw rows, also after these have expired.

use crate::common;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value as Json;
use tidewire_query::Engine;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_store::{Kind, Rollup, Store, StoreOptions, TableName, Value};

const SECOND: i64 = 1_000_000_000;
const MINUTE: i64 = 60 * SECOND;

/// The beginning of an hour some hours ago.
fn begin() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as i64;
    now / (60 * MINUTE) * (60 * MINUTE) - 300 * MINUTE
}

/// Rows of two pumps, one every 7 s; of one of them no pressure is known.
fn write(store: &Store, from: i64, until: i64, add: f64) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("pump"));
    let (celsius, bar) = (rows.column("celsius", Kind::Float), rows.column("bar", Kind::Integer));
    for site in ["oslo", "bergen"] {
        let series = rows.series([("site", site)]);
        let mut time = from;
        while time < until {
            let number = time / SECOND % 1009;
            rows.set(celsius, Value::Float(number as f64 / 4.0 + add));
            if site == "oslo" {
                rows.set(bar, Value::Integer(number % 13));
            }
            rows.end(series, time);
            time += 7 * SECOND;
        }
    }
    store.wait(store.write(batch).unwrap()).unwrap();
}

fn rollup_spec(every: u64) -> Spec {
    Spec { tables: "pu*".into(), every: Duration::from_secs(every), keep: None }
}

fn query(engine: &Engine, sql: &str) -> Vec<Vec<Json>> {
    let table = engine.sql_blocking(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    table.rows().collect()
}

/// Whether two results are equal, with `is_close` for their numbers.
fn equal_by(one: &[Vec<Json>], other: &[Vec<Json>], is_close: fn(f64, f64) -> bool) -> bool {
    let equal =
        |(a, b): (&Json, &Json)| a.as_f64().zip(b.as_f64()).map_or(a == b, |(a, b)| is_close(a, b));
    one.len() == other.len()
        && one.iter().zip(other).all(|(a, b)| a.len() == b.len() && a.iter().zip(b).all(equal))
}

/// Equal but for the order in which numbers were added.
fn same(one: &[Vec<Json>], other: &[Vec<Json>]) -> bool {
    equal_by(one, other, |a, b| (a - b).abs() <= 1e-9 * a.abs().max(1.0))
}

#[test]
fn results_equal_those_of_the_raw_rows() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = begin();
    write(&store, begin, begin + 120 * MINUTE, 0.0);
    let engine = Engine::open(dir.path()).unwrap();
    let at = |minute: i64| format!("to_timestamp_nanos({})", begin + minute * MINUTE + 11);
    let queries = [
        "SELECT date_bin(INTERVAL '10 minutes', time) AS t, site, avg(celsius), count(bar), max(bar) FROM pump GROUP BY t, site ORDER BY t, site".to_owned(),
        "SELECT count(celsius) AS n, sum(bar), min(celsius), avg(bar) FROM pump".to_owned(),
        format!("SELECT site, sum(celsius) FROM pump AS p WHERE time > {} AND time < {} GROUP BY site ORDER BY site", at(13), at(71)),
        "SELECT date_trunc('hour', time) AS t, max(celsius) FROM pump WHERE site = 'oslo' GROUP BY t ORDER BY t".to_owned(),
    ];
    let influx = [
        "SELECT mean(celsius), count(bar), max(bar) FROM pump GROUP BY time(10m), site fill(none)",
        "SELECT max(celsius) FROM pump",
        "SELECT sum(bar), min(celsius) FROM pump WHERE site = 'oslo' GROUP BY time(1h) fill(none)",
    ];
    let all = |engine: &Engine| -> Vec<Vec<Vec<Json>>> {
        let sql = queries.iter().map(|sql| query(engine, sql));
        let influx = influx.iter().map(|text| engine.influxql(text).unwrap().rows().collect());
        sql.chain(influx).collect()
    };
    let plain = all(&engine);
    let mut builder = Builder::new(store.clone(), vec![rollup_spec(60), rollup_spec(300)]);
    assert_eq!(builder.run_once().unwrap(), 2 * 120 + 2 * 24);
    assert_eq!(builder.run_once().unwrap(), 0);
    let explain = |sql: &str| {
        query(&engine, &format!("EXPLAIN {sql}"))
            .concat()
            .iter()
            .map(Json::to_string)
            .collect::<String>()
    };
    for sql in &queries {
        assert!(explain(sql).contains("rollup_5m.pump"), "{sql}\n{}", explain(sql));
    }
    for (with, without) in all(&engine).iter().zip(&plain) {
        assert!(same(with, without), "{with:?}\n{without:?}");
    }
    // Windows that do not fit, and single rows, are read as they are.
    for sql in [
        "SELECT date_bin(INTERVAL '90 seconds', time) AS t, max(bar) FROM pump GROUP BY t",
        "SELECT celsius FROM pump",
        "SELECT max(bar) FROM pump WHERE celsius > 3",
    ] {
        assert!(!explain(sql).contains("rollup"), "{sql}");
    }

    // Late rows count at once, and are in the rollups after the next turn.
    write(&store, begin + 30 * MINUTE, begin + 31 * MINUTE, 1000.0);
    let late = all(&engine);
    assert!(!same(&late[0], &plain[0]));
    assert_eq!(builder.run_once().unwrap(), 2 * 2);
    for (with, without) in all(&engine).iter().zip(&late) {
        assert!(same(with, without), "{with:?}\n{without:?}");
    }

    // The rows expire, and the results stay.
    drop(builder);
    let earlier = store.rollups();
    let fixed = earlier.iter().map(|own| Rollup { fixed: begin + 120 * MINUTE, ..own.clone() });
    store.set_rollups(fixed.collect()).unwrap();
    let view =
        store.tables().view(&TableName::new("pump"), &(i64::MIN..=i64::MAX)).unwrap().unwrap();
    let series = view.series_in(&(i64::MIN..=i64::MAX));
    store.delete(&TableName::new("pump"), &series, &(i64::MIN..=begin + 119 * MINUTE)).unwrap();
    let now = all(&engine);
    for at in [0, 1, 3, 4, 6] {
        assert!(same(&now[at], &late[at]), "{at}: {:?}\n{:?}", now[at], late[at]);
    }
    // Of the greatest value only the window is known.
    assert_eq!(now[5][0][1], late[5][0][1]);
}

/// Within one percent, the accuracy of percentiles from rollups.
fn near(one: &[Vec<Json>], other: &[Vec<Json>]) -> bool {
    equal_by(one, other, |a, b| (a - b).abs() <= 0.010_001 * b.abs())
}

#[test]
fn percentiles_stay_exact_until_the_rows_expire() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = begin();
    write(&store, begin, begin + 120 * MINUTE, 0.0);
    let engine = Engine::open(dir.path()).unwrap();
    let mut builder = Builder::new(store.clone(), vec![rollup_spec(60)]);
    builder.run_once().unwrap();
    // A late row changes them, too.
    write(&store, begin + 5 * MINUTE, begin + 6 * MINUTE, -700.0);
    assert_eq!(builder.run_once().unwrap(), 2);
    let by = "FROM pump GROUP BY t, site ORDER BY t, site";
    let times = "SELECT date_bin(INTERVAL '10 minutes', time) AS t, site";
    let exact = [
        format!(
            "{times}, median(celsius), percentile_cont(0.95) WITHIN GROUP (ORDER BY bar), avg(celsius) {by}"
        ),
        "SELECT percentile_cont(0.3) WITHIN GROUP (ORDER BY celsius DESC) AS p FROM pump"
            .to_owned(),
    ];
    let approximate = [
        format!(
            "{times}, approx_median(celsius), approx_percentile_cont(0.95) WITHIN GROUP (ORDER BY bar), avg(celsius) {by}"
        ),
        "SELECT approx_percentile_cont(0.3) WITHIN GROUP (ORDER BY celsius DESC) AS p FROM pump"
            .to_owned(),
    ];
    let influx = [
        "SELECT median(celsius), percentile(bar, 95), max(bar) FROM pump GROUP BY time(10m), site fill(none)",
        "SELECT percentile(celsius, 30) FROM pump GROUP BY site",
    ];
    let influxql = |text: &str| {
        let table = engine.influxql(text).unwrap();
        (table.rows().collect::<Vec<_>>(), table.notes().join("; "))
    };
    let explain = |sql: &str| format!("{:?}", query(&engine, &format!("EXPLAIN {sql}")));
    let plain: Vec<_> = exact.iter().map(|sql| query(&engine, sql)).collect();
    let beside = "SELECT date_trunc('hour', time AT TIME ZONE 'Asia/Kolkata') AS t, site, median(celsius), first_value(celsius ORDER BY time),
        last_value(celsius ORDER BY time), count(*) FROM pump GROUP BY t, site ORDER BY t, site";
    let plain_beside = query(&engine, beside);
    let earlier: Vec<_> = influx.iter().map(|text| influxql(text)).collect();
    assert!(earlier.iter().all(|(_, notes)| notes.is_empty()), "{earlier:?}");
    for ((exact, approximate), plain) in exact.iter().zip(&approximate).zip(&plain) {
        assert!(!explain(exact).contains("rollup"), "{}", explain(exact));
        assert!(explain(approximate).contains("approx_percentile_of_rollup"), "{approximate}");
        let found = query(&engine, approximate);
        assert!(near(&found, plain), "{found:?}\n{plain:?}");
    }

    // The rows of the first hour expire; those of the second might have.
    drop(builder);
    let told_before = store.rollups();
    let all = told_before.iter().map(|own| Rollup { fixed: begin + 120 * MINUTE, ..own.clone() });
    store.set_rollups(all.collect()).unwrap();
    let (name, every) = (TableName::new("pump"), i64::MIN..=i64::MAX);
    let series = store.tables().view(&name, &every).unwrap().unwrap().series_in(&every);
    store.delete(&name, &series, &(i64::MIN..=begin + 60 * MINUTE - 1)).unwrap();
    for (sql, plain) in exact.iter().zip(&plain) {
        let table = engine.sql_blocking(sql).unwrap();
        assert!(table.notes().join("; ").contains("within 1 %"), "{:?}", table.notes());
        let found: Vec<Vec<Json>> = table.rows().collect();
        assert!(near(&found, plain), "{found:?}\n{plain:?}");
        assert!(explain(sql).contains("approx_percentile_of_rollup"), "{}", explain(sql));
        if plain.len() == 24 {
            assert!(same(&found[12..], &plain[12..]), "{found:?}\n{plain:?}");
        }
    }
    let found = query(&engine, beside);
    assert!(near(&found, &plain_beside), "{found:?}\n{plain_beside:?}");
    for (text, (plain, _)) in influx.iter().zip(&earlier) {
        let (found, notes) = influxql(text);
        assert!(notes.contains("within 1 %"), "{notes}");
        let values = |rows: &[Vec<Json>]| -> Vec<Vec<Json>> {
            // A percentile without windows has no row, and so no time of its own.
            let skip = if plain.len() == 24 { 0 } else { 2 };
            rows.iter().map(|row| row[skip..].to_vec()).collect()
        };
        assert!(near(&values(&found), &values(plain)), "{text}\n{found:?}\n{plain:?}");
        if plain.len() == 24 {
            assert_eq!(found[6..12], plain[6..12]);
        }
    }

    // Earlier releases built rollups without sketches. That gives a warning, and other functions still work.
    let old =
        store.rollups().into_iter().map(|own| Rollup { sketched: begin + 120 * MINUTE, ..own });
    store.set_rollups(old.collect()).unwrap();
    let table = engine.sql_blocking(&exact[0]).unwrap();
    assert!(table.notes().join("; ").contains("made without"), "{:?}", table.notes());
    let found: Vec<Vec<Json>> = table.rows().collect();
    assert!(near(&found, &plain[0]), "{found:?}");
    let without = "SELECT approx_percentile_of_rollup(min_celsius, max_celsius, NULL, 0.5) FROM tidewire.rollup_1m.pump";
    assert_eq!(query(&engine, without), [[Json::Null]]);
    let (found, notes) = influxql(influx[0]);
    assert!(notes.contains("made without"), "{notes}");
    let greatest = |rows: &[Vec<Json>]| -> Vec<Json> {
        rows.iter().filter_map(|row| row.last().filter(|max| !max.is_null())).cloned().collect()
    };
    assert_eq!(greatest(&found), greatest(&earlier[0].0));
}

#[test]
fn topics_have_rollups_of_each_instance() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(common::open(dir.path()));
    let topic = common::register(&store, "plant/pumps", true);
    // The first are in a file, the others in the journal.
    common::record(&store, topic, &["east", "west"], 0..1500);
    store.seal().unwrap();
    common::record(&store, topic, &["east", "west"], 1500..4000);
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    let sql = r#"SELECT date_bin(INTERVAL '2 seconds', time) AS t, point, avg("motorCurrent"), max("accel.x"), count("position[1]")
        FROM "plant/pumps" GROUP BY t, point ORDER BY t, point"#;
    let influx = r#"SELECT mean("motorCurrent"), min("accel.x") FROM "plant/pumps" GROUP BY time(2s), point fill(none)"#;
    let all = || (query(&engine, sql), engine.influxql(influx).unwrap().rows().collect::<Vec<_>>());
    let plain = all();
    let rollup_spec = Spec { tables: "plant/*".into(), ..rollup_spec(1) };
    let mut builder = Builder::new(store.clone(), vec![rollup_spec]);
    assert_eq!(builder.run_once().unwrap(), 2 * 4);
    let plan = format!("{:?}", query(&engine, &format!("EXPLAIN {sql}")));
    assert!(plan.contains("rollup_1s.plant/pumps"), "{plan}");
    let rolled = all();
    assert!(same(&rolled.0, &plain.0), "{rolled:?}\n{plain:?}");
    assert!(same(&rolled.1, &plain.1), "{rolled:?}\n{plain:?}");
    // One sample more changes one window of one instance.
    common::record(&store, topic, &["east"], 4001..4002);
    store.sync().unwrap();
    assert_eq!(builder.run_once().unwrap(), 1);
}

#[test]
fn deleting_the_last_sample_of_a_block_hides_no_other_from_a_rollup() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(common::open(dir.path()));
    let topic = common::register(&store, "pumps", true);
    let mut builder =
        Builder::new(store.clone(), vec![Spec { tables: "pumps".into(), ..rollup_spec(1) }]);
    common::record(&store, topic, &["east"], 0..1);
    assert_eq!(builder.run_once().unwrap(), 1);
    common::record(&store, topic, &["east"], 1000..1001);
    common::record(&store, topic, &["east"], 2000..2001);
    store.sync().unwrap();
    let last = tidewire_store::StoreReader::open(dir.path()).unwrap().topics()[0].last.unwrap();
    let delete =
        tidewire_influxql::parse(&format!("DELETE FROM pumps WHERE time = {last}")).unwrap();
    tidewire_query::influxql::Influx::new(store.clone())
        .run(&delete[0], None, &Default::default())
        .unwrap();
    assert_eq!(builder.run_once().unwrap(), 1, "the window of the second sample");
}

#[test]
fn a_table_has_its_own_fields_alone() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = begin();
    write(&store, begin, begin + 2 * MINUTE, 0.0);
    Builder::new(store, vec![rollup_spec(60)]).run_once().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    let fields = |from: &str| {
        let table = engine.influxql(&format!("SHOW FIELD KEYS{from}")).unwrap();
        table.rows().map(|row| row[0].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    for from in ["", " FROM pump", " FROM /pu/"] {
        assert_eq!(fields(from), ["bar", "celsius"], "{from}");
    }
    assert!(fields(" FROM rollup_1m.pump").contains(&"count_bar".to_owned()));
}

/// Two pumps for two hours, with rollups of one and of five minutes.
fn pumps() -> (tempfile::TempDir, Arc<Store>, Engine, i64) {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = begin();
    write(&store, begin, begin + 120 * MINUTE, 0.0);
    Builder::new(store.clone(), vec![rollup_spec(60), rollup_spec(300)]).run_once().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, store, engine, begin)
}

/// The rows of the first hour expire, and for half of it the shorter rollups, too.
fn lose(store: &Store, begin: i64) {
    let lose = |own: Rollup| Rollup {
        fixed: begin + 60 * MINUTE,
        from: if own.every == MINUTE { begin + 32 * MINUTE } else { own.from },
        ..own
    };
    store.set_rollups(store.rollups().into_iter().map(lose).collect()).unwrap();
    let (pump, all) = (TableName::new("pump"), i64::MIN..=i64::MAX);
    let series = store.tables().view(&pump, &all).unwrap().unwrap().series_in(&all);
    store.delete(&pump, &series, &(i64::MIN..=begin + 60 * MINUTE - 1)).unwrap();
}

#[test]
fn time_weighted_results_outlive_their_rows() {
    let (_dir, store, engine, begin) = pumps();
    let run = |minute: i64| {
        let range = format!("time >= to_timestamp_nanos({})", begin + minute * MINUTE);
        let sql = format!(
            "SELECT round(time_weighted_avg(celsius), 9), last_before(bar) FROM pump WHERE {range} GROUP BY site ORDER BY site"
        );
        engine.sql_blocking(&sql).unwrap()
    };
    let before = [50, 70].map(|minute| (run(minute).to_csv(), 0));
    lose(&store, begin);
    assert_eq!([50, 70].map(run).map(|result| (result.to_csv(), result.notes().len())), before);
}

#[test]
fn one_more_column_changes_no_other() {
    let (_dir, store, engine, begin) = pumps();
    let all = [
        "SELECT count(*), count(time), avg(celsius), min(bar), min(time) FROM pump",
        "SELECT site, first_value(celsius ORDER BY time), last_value(celsius ORDER BY time), count(*) FROM pump GROUP BY site ORDER BY site",
        "SELECT last_value(bar ORDER BY time DESC), max(time) FROM pump WHERE site = 'oslo'",
        "SELECT date_trunc('hour', time AT TIME ZONE 'Europe/Berlin') AS t, site, count(*), max(bar) FROM pump GROUP BY t, site ORDER BY t, site",
        "SELECT sum(n), min(t) FROM (SELECT date_bin(INTERVAL '150 seconds', time) AS t, count(celsius) AS n FROM pump GROUP BY t)",
    ];
    let plain = all.map(|sql| query(&engine, sql));
    lose(&store, begin);
    for (sql, plain) in all.iter().zip(&plain) {
        let table = engine.sql_blocking(sql).unwrap();
        let found: Vec<Vec<Json>> = table.rows().collect();
        assert!(same(&found, plain), "{sql}\n{found:?}\n{plain:?}");
        let is_told = table.notes().iter().any(|note| note.contains("windows of a rollup begin"));
        let asks = sql.contains("min(time)") || sql.contains("max(time)");
        assert_eq!(is_told, asks, "{sql}: {:?}", table.notes());
    }
    let notes = |sql: &str| engine.sql_blocking(sql).unwrap().notes().join("; ");
    for sql in [
        "SELECT stddev(celsius), avg(celsius) FROM pump",
        "SELECT avg(celsius) FROM pump WHERE bar > 3",
        "SELECT count(*) FROM pump",
    ] {
        assert!(notes(sql).contains("a rollup covers them"), "{sql}: {}", notes(sql));
    }
    let recent = format!(
        "SELECT stddev(celsius) FROM pump WHERE time > to_timestamp_nanos({})",
        begin + 60 * MINUTE
    );
    for sql in ["SELECT avg(celsius) FROM pump", "SELECT * FROM pump", &recent] {
        assert_eq!(notes(sql), "", "{sql}");
    }
}

#[test]
fn windows_of_any_length_reach_back_as_far_as_rollups() {
    let (_dir, store, engine, begin) = pumps();
    let query = |seconds: i64, from: i64| {
        let text = format!(
            "SELECT min(celsius), max(celsius), count(celsius) FROM pump WHERE time >= {from} AND time < {} GROUP BY time({seconds}s), * fill(none)",
            begin + 120 * MINUTE
        );
        let table = engine.influxql(&text).unwrap();
        let rows: Vec<Vec<Json>> = table.rows().collect();
        let of = |at: usize| rows.iter().map(move |row| row[at].as_f64().unwrap());
        let count: f64 = of(4).sum();
        (of(2).fold(f64::MAX, f64::min), of(3).fold(f64::MIN, f64::max), count)
    };
    let plain = query(600, begin);
    lose(&store, begin);
    for seconds in [20, 60, 97, 299, 301, 450, 600, 1111, 3700, 7000] {
        assert_eq!(query(seconds, begin), plain, "{seconds} s");
        // Minutes later less is requested, but never half of it.
        for minute in [3, 7, 11] {
            let (.., count) = query(seconds, begin + minute * MINUTE);
            assert!(count > plain.2 * 0.85, "{seconds} s from minute {minute}: {count}");
        }
    }

    let one = |text: &str| engine.influxql(text).unwrap();
    let first = one("SELECT first(celsius) FROM pump WHERE site = 'oslo'");
    let number = begin / SECOND % 1009;
    assert_eq!(first.rows().next().unwrap()[1], number as f64 / 4.0, "{first}");
    let both = one("SELECT first(bar), last(bar), mean(celsius) FROM pump WHERE site = 'oslo'");
    assert_eq!(both.rows().next().unwrap()[1], number % 13, "{both}");
    assert_eq!(both.notes().len(), 0, "{both}");
    // One pump is no more, the other one still has its last row.
    let last = || -> Vec<Json> {
        let table = one("SELECT last(celsius) FROM pump GROUP BY site");
        table.rows().map(|row| row[2].clone()).collect()
    };
    let plain = last();
    assert_eq!(plain.len(), 2);
    let fixed = |own: Rollup| Rollup { fixed: begin + 120 * MINUTE, ..own };
    store.set_rollups(store.rollups().into_iter().map(fixed).collect()).unwrap();
    let (pump, all) = (TableName::new("pump"), i64::MIN..=i64::MAX);
    let series = store.tables().view(&pump, &all).unwrap().unwrap().series_in(&all);
    store.delete(&pump, &series[..1], &all).unwrap();
    assert_eq!(last(), plain);
    let gone = one("SELECT stddev(celsius) FROM pump");
    assert!(gone.notes().join("; ").contains("a rollup covers them"), "{gone}");
}

#[test]
fn groups_that_are_filtered_and_sorted_by_a_float_come_from_the_rollup() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = begin();
    write(&store, begin, begin + 30 * MINUTE, 0.0);
    let engine = Engine::open(dir.path()).unwrap();
    let sql = "SELECT date_bin('5 minutes', time) AS t, site, avg(celsius) AS mean FROM pump \
               GROUP BY t, site HAVING max(celsius) > 0 ORDER BY mean DESC, t, site LIMIT 4";
    let raw = query(&engine, sql);
    assert_eq!(raw.len(), 4);

    Builder::new(store.clone(), vec![rollup_spec(60)]).run_once().unwrap();
    assert!(format!("{:?}", query(&engine, &format!("EXPLAIN {sql}"))).contains("rollup_1m"));
    assert!(same(&query(&engine, sql), &raw));
}

#[test]
fn nan_of_a_topic_counts_in_sql_and_not_in_influxql() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(common::open(dir.path()));
    let mut types = tidewire_idl::TypeRegistry::new();
    types.add_str("tank.idl", "struct Tank { double level; };").unwrap();
    let levels = [Json::from(2.0), Json::from("NaN"), Json::from(3.0)];
    let times = (0..).map(|minute| begin() + minute * MINUTE);
    let samples = times.zip(levels.map(|level| serde_json::json!({ "level": level })));
    common::publish(&store, "pumped", &types.get("Tank").unwrap(), samples);
    store.sync().unwrap();
    assert!(Builder::new(store.clone(), vec![rollup_spec(60)]).run_once().unwrap() > 0);

    let engine = Engine::open(dir.path()).unwrap();
    let sql = "SELECT count(level), isnan(sum(level)) FROM pumped";
    assert!(format!("{:?}", query(&engine, &format!("EXPLAIN {sql}"))).contains("rollup_1m"));
    assert_eq!(query(&engine, sql), [[Json::from(3), Json::from(true)]]);
    for field in ["level", "level::integer"] {
        let counted = engine.influxql(&format!("SELECT count({field}) FROM pumped")).unwrap();
        assert_eq!(counted.rows().next().unwrap().last(), Some(&Json::from(2)), "{field}");
    }
}
