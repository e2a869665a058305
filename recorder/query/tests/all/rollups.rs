//! Rollups give the results of the raw rows, also after these have expired.
//!
//! A rollup is a table with the aggregates of each window of another table, and queries use it on
//! their own. The tests note results from the raw rows, build rollups, and then imitate expiry:
//! they mark the rollups as `fixed` up to a time, and delete rows before it.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value as Json;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_query::{Engine, Table};
use tidewire_store::deletion::Deletion;
use tidewire_store::{Kind, Rollup, Store, StoreOptions, TableName, Value};

use crate::common::{
    SECOND, open_store, parse_type, publish, record_pumps, register_pumps, run_sql,
};

const MINUTE: i64 = 60 * SECOND;
const ALL_TIMES: std::ops::RangeInclusive<i64> = i64::MIN..=i64::MAX;

type Rows = Vec<Vec<Json>>;

/// The beginning of an hour some hours ago.
fn hours_ago() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as i64;
    now / (60 * MINUTE) * (60 * MINUTE) - 300 * MINUTE
}

/// Writes a row to `pump` every 7 s for two sites. Only Oslo has the pressure `bar`. `offset` is
/// added to the temperature.
fn write_rows(store: &Store, from: i64, until: i64, offset: f64) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("pump"));
    let celsius = rows.column("celsius", Kind::Float);
    let bar = rows.column("bar", Kind::Integer);

    for site in ["oslo", "bergen"] {
        let series = rows.series([("site", site)]);
        let mut time = from;
        while time < until {
            let number = time / SECOND % 1009;
            rows.set(celsius, Value::Float(number as f64 / 4.0 + offset));
            if site == "oslo" {
                rows.set(bar, Value::Integer(number % 13));
            }
            rows.end(series, time);
            time += 7 * SECOND;
        }
    }
    store.wait(store.write(batch).unwrap()).unwrap();
}

fn rollup_spec(window_seconds: u64) -> Spec {
    Spec { tables: "pu*".into(), every: Duration::from_secs(window_seconds), keep: None }
}

/// Writes rows of so many minutes, and returns the time of the first.
fn write_minutes(store: &Store, minutes: i64) -> i64 {
    let begin = hours_ago();
    write_rows(store, begin, begin + minutes * MINUTE, 0.0);
    begin
}

/// Tells the rollups that rows before `until` may have expired.
fn fix_rollups(store: &Store, until: i64) {
    let fixed = store.rollups().into_iter().map(|rollup| Rollup { fixed: until, ..rollup });
    store.set_rollups(fixed.collect()).unwrap();
}

/// Deletes the rows of `pump` up to and including the time `last`.
fn delete_rows_through(store: &Store, last: i64) {
    let pump = TableName::new("pump");
    let series = store.tables().view(&pump, &ALL_TIMES).unwrap().unwrap().series_in(&ALL_TIMES);
    store.delete(&pump, &series, &(i64::MIN..=last)).unwrap();
}

fn query(engine: &Engine, sql: &str) -> Rows {
    run_sql(engine, sql).rows().collect()
}

fn explain(engine: &Engine, sql: &str) -> String {
    format!("{:?}", query(engine, &format!("EXPLAIN {sql}")))
}

/// The rows of a result, and its notes in one text.
#[derive(Debug)]
struct Answer {
    rows: Rows,
    notes: String,
}

impl Answer {
    fn new(table: &Table) -> Self {
        Self { rows: table.rows().collect(), notes: table.notes().join("; ") }
    }

    fn of_sql(engine: &Engine, sql: &str) -> Self {
        Self::new(&run_sql(engine, sql))
    }

    fn of_influxql(engine: &Engine, text: &str) -> Self {
        Self::new(&engine.influxql(text).unwrap())
    }
}

/// Whether two results are equal, with `is_close` for their numbers.
fn equal_by(one: &[Vec<Json>], other: &[Vec<Json>], is_close: fn(f64, f64) -> bool) -> bool {
    let equal =
        |(a, b): (&Json, &Json)| a.as_f64().zip(b.as_f64()).map_or(a == b, |(a, b)| is_close(a, b));
    one.len() == other.len()
        && one.iter().zip(other).all(|(a, b)| a.len() == b.len() && a.iter().zip(b).all(equal))
}

/// Equal but for the order in which numbers were added.
fn is_same(one: &[Vec<Json>], other: &[Vec<Json>]) -> bool {
    equal_by(one, other, |a, b| (a - b).abs() <= 1e-9 * a.abs().max(1.0))
}

/// Within one percent, the accuracy of percentiles from rollups.
fn is_near(one: &[Vec<Json>], other: &[Vec<Json>]) -> bool {
    equal_by(one, other, |a, b| (a - b).abs() <= 0.010_001 * b.abs())
}

#[track_caller]
fn assert_all_same(found: &[Rows], expected: &[Rows]) {
    for (found, expected) in found.iter().zip(expected) {
        assert!(is_same(found, expected), "{found:?}\n{expected:?}");
    }
}

/// Statements that a rollup of five minutes can answer.
fn aggregate_statements(begin: i64) -> [String; 4] {
    let just_after = |minute: i64| format!("to_timestamp_nanos({})", begin + minute * MINUTE + 11);
    [
        "SELECT date_bin(INTERVAL '10 minutes', time) AS t, site, avg(celsius), \
         count(bar), max(bar) FROM pump GROUP BY t, site ORDER BY t, site"
            .to_owned(),
        "SELECT count(celsius) AS n, sum(bar), min(celsius), avg(bar) FROM pump".to_owned(),
        format!(
            "SELECT site, sum(celsius) \
             FROM pump AS p WHERE time > {} AND time < {} GROUP BY site ORDER BY site",
            just_after(13),
            just_after(71)
        ),
        "SELECT date_trunc('hour', time) AS t, max(celsius) \
         FROM pump WHERE site = 'oslo' GROUP BY t ORDER BY t"
            .to_owned(),
    ]
}

const INFLUXQL_AGGREGATES: [&str; 3] = [
    "SELECT mean(celsius), count(bar), max(bar) FROM pump GROUP BY time(10m), site fill(none)",
    "SELECT max(celsius) FROM pump",
    "SELECT sum(bar), min(celsius) FROM pump WHERE site = 'oslo' GROUP BY time(1h) fill(none)",
];

// These are the positions in `aggregate_results` of the two results that expiry changes.
const RANGE_THAT_CUTS_WINDOWS: usize = 2;
const MAXIMUM_WITH_ITS_TIME: usize = 5;

fn aggregate_results(engine: &Engine, begin: i64) -> Vec<Rows> {
    let of_sql = aggregate_statements(begin).map(|sql| query(engine, &sql));
    let of_influxql = INFLUXQL_AGGREGATES.map(|text| Answer::of_influxql(engine, text).rows);
    of_sql.into_iter().chain(of_influxql).collect()
}

#[test]
fn results_equal_those_of_the_raw_rows() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = write_minutes(&store, 120);
    let engine = Engine::open(dir.path()).unwrap();

    let raw = aggregate_results(&engine, begin);

    // Each of the two sites has 120 windows of one minute, and 24 of five.
    let mut builder = Builder::new(store.clone(), vec![rollup_spec(60), rollup_spec(300)]);
    assert_eq!(builder.run_once().unwrap(), 2 * 120 + 2 * 24);
    assert_eq!(builder.run_once().unwrap(), 0);

    for sql in aggregate_statements(begin) {
        let plan = explain(&engine, &sql);
        assert!(plan.contains("rollup_5m.pump"), "{sql}\n{plan}");
    }

    assert_all_same(&aggregate_results(&engine, begin), &raw);

    // Windows that do not fit, and single rows, are read as they are.
    for sql in [
        "SELECT date_bin(INTERVAL '90 seconds', time) AS t, max(bar) FROM pump GROUP BY t",
        "SELECT celsius FROM pump",
        "SELECT max(bar) FROM pump WHERE celsius > 3",
    ] {
        assert!(!explain(&engine, sql).contains("rollup"), "{sql}");
    }

    // Late rows count at once, and are in the rollups after the next turn.
    write_rows(&store, begin + 30 * MINUTE, begin + 31 * MINUTE, 1000.0);
    let late = aggregate_results(&engine, begin);
    assert!(!is_same(&late[0], &raw[0]));
    assert_eq!(builder.run_once().unwrap(), 2 * 2);
    assert_all_same(&aggregate_results(&engine, begin), &late);

    // The rows expire, and the results stay.
    drop(builder);
    fix_rollups(&store, begin + 120 * MINUTE);
    delete_rows_through(&store, begin + 119 * MINUTE);

    for (index, (found, expected)) in
        aggregate_results(&engine, begin).iter().zip(&late).enumerate()
    {
        match index {
            RANGE_THAT_CUTS_WINDOWS => {}
            // The value stays, but of its time only the window is known.
            MAXIMUM_WITH_ITS_TIME => assert_eq!(found[0][1], expected[0][1]),
            _ => assert!(is_same(found, expected), "{index}: {found:?}\n{expected:?}"),
        }
    }
}

/// Each table is a job of its own, and the removal of its window outdates the attempt of the others.
#[test]
fn one_run_catches_up_with_deletions_in_many_tables() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let tables = Vec::from_iter((0..30).map(|number| TableName::new(format!("pump{number}"))));
    let [deleted, kept] = [0, 10 * MINUTE].map(|offset| hours_ago() + offset);
    let mut batch = store.batch();
    for table in &tables {
        let rows = batch.rows(table);
        let celsius = rows.column("celsius", Kind::Float);
        let series = rows.series([("site", "oslo")]);
        for time in [deleted, kept] {
            rows.set(celsius, Value::Float(20.0));
            rows.end(series, time);
        }
    }
    store.wait(store.write(batch).unwrap()).unwrap();
    let mut builder = Builder::new(store.clone(), vec![rollup_spec(60)]);
    assert_eq!(builder.run_once().unwrap(), 2 * 30);

    for table in &tables {
        store.delete(table, &[0], &(deleted..=deleted)).unwrap();
    }
    builder.run_once().unwrap();

    for table in &tables {
        let rollup = Rollup::new("pu*", MINUTE).table(table);
        let windows = store.tables().windows(&rollup, MINUTE, deleted..kept + MINUTE).unwrap();
        assert_eq!(windows, [kept].into(), "{table:?}");
    }
}

/// The first statement has windows and the second one has none, as in the two lists below.
const EXACT_PERCENTILES: [&str; 2] = [
    "SELECT date_bin(INTERVAL '10 minutes', time) AS t, site, median(celsius), \
     percentile_cont(0.95) WITHIN GROUP (ORDER BY bar), avg(celsius) \
     FROM pump GROUP BY t, site ORDER BY t, site",
    "SELECT percentile_cont(0.3) WITHIN GROUP (ORDER BY celsius DESC) AS p FROM pump",
];
const APPROXIMATE_PERCENTILES: [&str; 2] = [
    "SELECT date_bin(INTERVAL '10 minutes', time) AS t, site, approx_median(celsius), \
     approx_percentile_cont(0.95) WITHIN GROUP (ORDER BY bar), avg(celsius) \
     FROM pump GROUP BY t, site ORDER BY t, site",
    "SELECT approx_percentile_cont(0.3) WITHIN GROUP (ORDER BY celsius DESC) AS p FROM pump",
];
const INFLUXQL_PERCENTILES: [&str; 2] = [
    "SELECT median(celsius), percentile(bar, 95), max(bar) \
     FROM pump GROUP BY time(10m), site fill(none)",
    "SELECT percentile(celsius, 30) FROM pump GROUP BY site",
];
const MEDIAN_BESIDE_OTHERS: &str = "SELECT date_trunc('hour',
                                    time AT TIME ZONE 'Asia/Kolkata') AS t, site,
                                    median(celsius), first_value(celsius ORDER BY time),
                                    last_value(celsius ORDER BY time), count(*)
                                    FROM pump GROUP BY t, site ORDER BY t, site";

/// Two sites have twelve windows of ten minutes each.
const WINDOWED_ROWS: usize = 24;

/// The results of the statements above while all rows are there.
struct ExactResults {
    sql: [Rows; 2],
    beside_others: Rows,
    influxql: [Answer; 2],
}

#[test]
fn percentiles_stay_exact_until_the_rows_expire() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = write_minutes(&store, 120);
    let engine = Engine::open(dir.path()).unwrap();

    let mut builder = Builder::new(store.clone(), vec![rollup_spec(60)]);
    builder.run_once().unwrap();

    // A late row changes them, too.
    write_rows(&store, begin + 5 * MINUTE, begin + 6 * MINUTE, -700.0);
    assert_eq!(builder.run_once().unwrap(), 2);

    let exact = ExactResults {
        sql: EXACT_PERCENTILES.map(|sql| query(&engine, sql)),
        beside_others: query(&engine, MEDIAN_BESIDE_OTHERS),
        influxql: INFLUXQL_PERCENTILES.map(|text| Answer::of_influxql(&engine, text)),
    };
    assert!(exact.influxql.iter().all(|answer| answer.notes.is_empty()), "{:?}", exact.influxql);
    assert_only_approximations_use_the_rollup(&engine, &exact);

    // The rows of the first hour expire; those of the second might have.
    drop(builder);
    fix_rollups(&store, begin + 120 * MINUTE);
    delete_rows_through(&store, begin + 60 * MINUTE - 1);
    assert_sql_estimates_the_first_hour(&engine, &exact);
    assert_influxql_estimates_the_first_hour(&engine, &exact);

    // Earlier releases built rollups without the sketches that percentiles come from.
    let old = store
        .rollups()
        .into_iter()
        .map(|rollup| Rollup { sketched: begin + 120 * MINUTE, ..rollup });
    store.set_rollups(old.collect()).unwrap();
    assert_missing_sketches_get_a_note(&engine, &exact);
}

fn assert_only_approximations_use_the_rollup(engine: &Engine, exact: &ExactResults) {
    for (index, expected) in exact.sql.iter().enumerate() {
        let plan = explain(engine, EXACT_PERCENTILES[index]);
        assert!(!plan.contains("rollup"), "{plan}");

        let sql = APPROXIMATE_PERCENTILES[index];
        assert!(explain(engine, sql).contains("approx_percentile_of_rollup"), "{sql}");
        let found = query(engine, sql);
        assert!(is_near(&found, expected), "{found:?}\n{expected:?}");
    }
}

fn assert_sql_estimates_the_first_hour(engine: &Engine, exact: &ExactResults) {
    for (sql, raw) in EXACT_PERCENTILES.iter().zip(&exact.sql) {
        let Answer { rows: found, notes } = Answer::of_sql(engine, sql);
        assert!(notes.contains("within 1 %"), "{notes}");
        assert!(is_near(&found, raw), "{found:?}\n{raw:?}");

        let plan = explain(engine, sql);
        assert!(plan.contains("approx_percentile_of_rollup"), "{plan}");
        if raw.len() == WINDOWED_ROWS {
            // The second hour is still exact.
            assert!(is_same(&found[12..], &raw[12..]), "{found:?}\n{raw:?}");
        }
    }

    let found = query(engine, MEDIAN_BESIDE_OTHERS);
    assert!(is_near(&found, &exact.beside_others), "{found:?}\n{:?}", exact.beside_others);
}

fn assert_influxql_estimates_the_first_hour(engine: &Engine, exact: &ExactResults) {
    for (text, Answer { rows: raw, .. }) in INFLUXQL_PERCENTILES.iter().zip(&exact.influxql) {
        let Answer { rows: found, notes } = Answer::of_influxql(engine, text);
        assert!(notes.contains("within 1 %"), "{notes}");

        // A percentile without windows has no row, and so no time of its own.
        let has_windows = raw.len() == WINDOWED_ROWS;
        let skip = if has_windows { 0 } else { 2 };
        let values =
            |rows: &Rows| -> Rows { rows.iter().map(|row| row[skip..].to_vec()).collect() };
        assert!(is_near(&values(&found), &values(raw)), "{text}\n{found:?}\n{raw:?}");
        if has_windows {
            // The first site's second hour is still exact.
            assert_eq!(found[6..12], raw[6..12]);
        }
    }
}

fn assert_missing_sketches_get_a_note(engine: &Engine, exact: &ExactResults) {
    let Answer { rows: found, notes } = Answer::of_sql(engine, EXACT_PERCENTILES[0]);
    assert!(notes.contains("made without"), "{notes}");
    assert!(is_near(&found, &exact.sql[0]), "{found:?}");

    let without = "SELECT approx_percentile_of_rollup(min_celsius, max_celsius, NULL, 0.5) \
                   FROM tidewire.rollup_1m.pump";
    assert_eq!(query(engine, without), [[Json::Null]]);

    let Answer { rows: found, notes } = Answer::of_influxql(engine, INFLUXQL_PERCENTILES[0]);
    assert!(notes.contains("made without"), "{notes}");

    // The other functions of the statement still work.
    let greatest = |rows: &[Vec<Json>]| -> Vec<Json> {
        rows.iter().filter_map(|row| row.last().filter(|max| !max.is_null())).cloned().collect()
    };
    assert_eq!(greatest(&found), greatest(&exact.influxql[0].rows));
}

#[test]
fn topics_have_rollups_of_each_instance() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(open_store(dir.path()));
    let topic = register_pumps(&store, "plant/pumps");

    // The first are in a file, the others in the journal.
    record_pumps(&store, topic, &["east", "west"], 0..1500);
    store.seal().unwrap();
    record_pumps(&store, topic, &["east", "west"], 1500..4000);
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();

    let sql = r#"SELECT date_bin(INTERVAL '2 seconds', time) AS t, point,
                 avg("motorCurrent"), max("accel.x"), count("position[1]")
                 FROM "plant/pumps" GROUP BY t, point ORDER BY t, point"#;
    let influx = r#"SELECT mean("motorCurrent"), min("accel.x")
                    FROM "plant/pumps" GROUP BY time(2s), point fill(none)"#;
    let results = || [query(&engine, sql), Answer::of_influxql(&engine, influx).rows];
    let raw = results();

    // Each of the two instances has four windows of a second.
    let rollup_spec = Spec { tables: "plant/*".into(), ..rollup_spec(1) };
    let mut builder = Builder::new(store.clone(), vec![rollup_spec]);
    assert_eq!(builder.run_once().unwrap(), 2 * 4);

    let plan = explain(&engine, sql);
    assert!(plan.contains("rollup_1s.plant/pumps"), "{plan}");
    assert_all_same(&results(), &raw);

    // One sample more changes one window of one instance.
    record_pumps(&store, topic, &["east"], 4001..4002);
    store.sync().unwrap();
    assert_eq!(builder.run_once().unwrap(), 1);
}

#[test]
fn deleting_the_last_sample_of_a_block_hides_no_other_from_a_rollup() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(open_store(dir.path()));
    let topic = register_pumps(&store, "pumps");
    let mut builder =
        Builder::new(store.clone(), vec![Spec { tables: "pumps".into(), ..rollup_spec(1) }]);
    record_pumps(&store, topic, &["east"], 0..1);
    assert_eq!(builder.run_once().unwrap(), 1);

    record_pumps(&store, topic, &["east"], 1000..1001);
    record_pumps(&store, topic, &["east"], 2000..2001);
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
    write_minutes(&store, 2);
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

/// Two pumps for two hours, with rollups of one and of five minutes. The number is the time of the
/// first row.
fn pumps_with_rollups() -> (tempfile::TempDir, Arc<Store>, Engine, i64) {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = write_minutes(&store, 120);
    Builder::new(store.clone(), vec![rollup_spec(60), rollup_spec(300)]).run_once().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, store, engine, begin)
}

/// The rows of the first hour expire, and for half of it the shorter rollups, too.
fn expire_first_hour(store: &Store, begin: i64) {
    let expire = |rollup: Rollup| Rollup {
        fixed: begin + 60 * MINUTE,
        from: if rollup.every == MINUTE { begin + 32 * MINUTE } else { rollup.from },
        ..rollup
    };
    store.set_rollups(store.rollups().into_iter().map(expire).collect()).unwrap();
    delete_rows_through(store, begin + 60 * MINUTE - 1);
}

#[test]
fn a_rollup_that_was_added_after_rows_expired_does_not_hide_the_one_that_has_them() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let begin = write_minutes(&store, 120);
    let build = |seconds| Builder::new(store.clone(), vec![rollup_spec(seconds)]).run_once();
    build(300).unwrap();
    // A deletion waits for the rollup to pass the end of the journal, where its own rows are now.
    build(300).unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    let count = || Answer::of_sql(&engine, "SELECT count(celsius) FROM pump");
    let all_rows = count().rows;

    let first_hour = begin..=begin + 60 * MINUTE - 1;
    let mut expiry = Deletion::of(&TableName::new("pump"), false, &first_hour);
    expiry.targets[0].keeps_rollups = true;
    store.delete_where(&expiry).unwrap();
    // The shorter rollup replaces the other, which is no longer updated.
    build(60).unwrap();

    let answer = count();
    assert_eq!(answer.rows, all_rows);
    assert!(answer.notes.contains("may lack some"), "{answer:?}");
}

#[test]
fn time_weighted_results_outlive_their_rows() {
    let (_dir, store, engine, begin) = pumps_with_rollups();

    let run = |minute: i64| {
        let range = format!("time >= to_timestamp_nanos({})", begin + minute * MINUTE);
        let sql = format!(
            "SELECT round(time_weighted_avg(celsius), 9), last_before(bar) \
             FROM pump WHERE {range} GROUP BY site ORDER BY site"
        );
        engine.sql_blocking(&sql).unwrap()
    };

    // One range starts in the hour that expires, and one after it.
    let start_minutes = [50, 70];
    let before = start_minutes.map(|minute| run(minute).to_csv());

    expire_first_hour(&store, begin);

    for (result, expected) in start_minutes.map(run).iter().zip(before) {
        assert_eq!(result.to_csv(), expected);
        assert_eq!(result.notes().len(), 0);
    }
}

#[test]
fn one_more_column_changes_no_other() {
    let (_dir, store, engine, begin) = pumps_with_rollups();

    let statements = [
        "SELECT count(*), count(time), avg(celsius), min(bar), min(time) FROM pump",
        "SELECT site, first_value(celsius ORDER BY time), \
         last_value(celsius ORDER BY time), count(*) FROM pump GROUP BY site ORDER BY site",
        "SELECT last_value(bar ORDER BY time DESC), max(time) FROM pump WHERE site = 'oslo'",
        "SELECT date_trunc('hour', time AT TIME ZONE 'Europe/Berlin') AS t, \
         site, count(*), max(bar) FROM pump GROUP BY t, site ORDER BY t, site",
        "SELECT sum(n), min(t) \
         FROM (SELECT date_bin(INTERVAL '150 seconds', time) AS t, count(celsius) AS n \
         FROM pump GROUP BY t)",
    ];
    let raw = statements.map(|sql| query(&engine, sql));
    expire_first_hour(&store, begin);

    for (sql, raw) in statements.iter().zip(&raw) {
        let table = engine.sql_blocking(sql).unwrap();
        let found: Vec<Vec<Json>> = table.rows().collect();
        assert!(is_same(&found, raw), "{sql}\n{found:?}\n{raw:?}");
        let has_note = table.notes().iter().any(|note| note.contains("windows of a rollup begin"));
        let asks_for_time = sql.contains("min(time)") || sql.contains("max(time)");
        assert_eq!(has_note, asks_for_time, "{sql}: {:?}", table.notes());
    }

    // A statement that misses the expired rows says so.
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

/// What the windows of a query have of `celsius` together.
#[derive(Debug, PartialEq)]
struct Summary {
    min: f64,
    max: f64,
    count: f64,
}

fn summarise_windows(engine: &Engine, seconds: i64, from: i64, until: i64) -> Summary {
    let text = format!(
        "SELECT min(celsius), max(celsius), count(celsius) FROM pump \
         WHERE time >= {from} AND time < {until} GROUP BY time({seconds}s), * fill(none)"
    );
    let rows = Answer::of_influxql(engine, &text).rows;

    // The site and the time come first.
    let column = |index: usize| rows.iter().map(move |row| row[index].as_f64().unwrap());
    Summary {
        min: column(2).fold(f64::MAX, f64::min),
        max: column(3).fold(f64::MIN, f64::max),
        count: column(4).sum(),
    }
}

#[test]
fn windows_of_any_length_reach_back_as_far_as_rollups() {
    let (_dir, store, engine, begin) = pumps_with_rollups();

    let end = begin + 120 * MINUTE;
    let raw = summarise_windows(&engine, 600, begin, end);
    expire_first_hour(&store, begin);

    for seconds in [20, 60, 97, 299, 301, 450, 600, 1111, 3700, 7000] {
        assert_eq!(summarise_windows(&engine, seconds, begin, end), raw, "{seconds} s");
        // A start that is some minutes later loses few rows, however long the window is.
        for minute in [3, 7, 11] {
            let count = summarise_windows(&engine, seconds, begin + minute * MINUTE, end).count;
            assert!(count > raw.count * 0.85, "{seconds} s from minute {minute}: {count}");
        }
    }

    assert_first_and_last_outlive_their_rows(&store, &engine, begin);
}

fn assert_first_and_last_outlive_their_rows(store: &Store, engine: &Engine, begin: i64) {
    let influxql = |text: &str| engine.influxql(text).unwrap();
    let first = influxql("SELECT first(celsius) FROM pump WHERE site = 'oslo'");
    let number = begin / SECOND % 1009;
    assert_eq!(first.rows().next().unwrap()[1], number as f64 / 4.0, "{first}");

    let both =
        influxql("SELECT first(bar), last(bar), mean(celsius) FROM pump WHERE site = 'oslo'");
    assert_eq!(both.rows().next().unwrap()[1], number % 13, "{both}");
    assert_eq!(both.notes().len(), 0, "{both}");

    // One pump loses all its rows, while the other one still has its last row.
    let last = || -> Vec<Json> {
        let table = influxql("SELECT last(celsius) FROM pump GROUP BY site");
        table.rows().map(|row| row[2].clone()).collect()
    };
    let raw = last();
    assert_eq!(raw.len(), 2);

    fix_rollups(store, begin + 120 * MINUTE);
    let pump = TableName::new("pump");
    let series = store.tables().view(&pump, &ALL_TIMES).unwrap().unwrap().series_in(&ALL_TIMES);
    store.delete(&pump, &series[..1], &ALL_TIMES).unwrap();
    assert_eq!(last(), raw);

    let incomplete = influxql("SELECT stddev(celsius) FROM pump");
    assert!(incomplete.notes().join("; ").contains("a rollup covers them"), "{incomplete}");
}

#[test]
fn groups_that_are_filtered_and_sorted_by_a_float_come_from_the_rollup() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    write_minutes(&store, 30);
    let engine = Engine::open(dir.path()).unwrap();

    let sql = "SELECT date_bin('5 minutes', time) AS t, site, avg(celsius) AS mean FROM pump \
               GROUP BY t, site HAVING max(celsius) > 0 ORDER BY mean DESC, t, site LIMIT 4";
    let raw = query(&engine, sql);
    assert_eq!(raw.len(), 4);

    Builder::new(store.clone(), vec![rollup_spec(60)]).run_once().unwrap();
    assert!(explain(&engine, sql).contains("rollup_1m"));
    assert!(is_same(&query(&engine, sql), &raw));
}

#[test]
fn nan_of_a_topic_counts_in_sql_and_not_in_influxql() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(open_store(dir.path()));
    let tank = parse_type("struct Tank { double level; };", "Tank");
    let levels = [Json::from(2.0), Json::from("NaN"), Json::from(3.0)];
    let times = (0..).map(|minute| hours_ago() + minute * MINUTE);
    let samples = times.zip(levels.map(|level| serde_json::json!({ "level": level })));
    publish(&store, "pumped", &tank, samples);
    store.sync().unwrap();
    assert!(Builder::new(store.clone(), vec![rollup_spec(60)]).run_once().unwrap() > 0);

    let engine = Engine::open(dir.path()).unwrap();

    let sql = "SELECT count(level), isnan(sum(level)) FROM pumped";
    assert!(explain(&engine, sql).contains("rollup_1m"));
    assert_eq!(query(&engine, sql), [[Json::from(3), Json::from(true)]]);

    for field in ["level", "level::integer"] {
        let counted = engine.influxql(&format!("SELECT count({field}) FROM pumped")).unwrap();
        assert_eq!(counted.rows().next().unwrap().last(), Some(&Json::from(2)), "{field}");
    }
}
