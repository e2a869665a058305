//! Generated statements have the same results with each shortcut as without any, and as in DuckDB.
//!
//! A [`Shortcut`] is an optimisation that an engine can be told to do without, such as answering
//! from the statistics of blocks. The tests also look at plans, to make sure that the shortcuts are
//! taken at all.
//!
//! `TIDEWIRE_SQL_SEED` gives other data and statements, and `TIDEWIRE_SQL_STATEMENTS` more of them.

use std::path::Path;
use std::process::Command;

use serde_json::{Value as Json, json};
use tidewire_idl::{Encoding, encode};
use tidewire_query::{Encoder, Engine, EngineOptions, Shortcut, Table};
use tidewire_store::{Kind, Store, StoreOptions, TableName, TopicMeta, Value};

use crate::common::{MS, NOON, Random, parse_type, publish, run_sql, sample};

const SHORTCUTS: [Shortcut; 5] =
    [Shortcut::Runs, Shortcut::Statistics, Shortcut::Ends, Shortcut::TopK, Shortcut::Order];

const STATEMENTS: usize = 400;

/// All tables span this many seconds from noon on, and have the columns `point`, `site`, `x`, `n`
/// and `up`.
const SECONDS: i64 = 20_000;

struct Reading {
    time: i64,
    x: f64,
    n: i64,
    up: bool,
}

/// Times differ between series, so that first and last values are unambiguous. Sums of the values
/// are exact.
fn random_reading(random: &mut Random, series: i64, ms: i64) -> Reading {
    let trend = ms / 1_000_000 * (series - 1);
    Reading {
        time: NOON + ms * MS + series,
        x: (trend + random.below(40)) as f64 / 4.0,
        n: random.below(2000) - 1000,
        up: random.below(4) > 0,
    }
}

/// Writes one series of a table. The times are milliseconds after noon.
fn write_rows(
    store: &Store,
    random: &mut Random,
    table: &str,
    series: i64,
    times: impl Iterator<Item = i64>,
) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(table));
    let point = format!("p{series}");
    let site = ["oslo", "bergen", ""][series as usize % 3];
    let tags = [("point", &*point), ("site", site)];
    let number = rows.series(tags.into_iter().filter(|(_, value)| !value.is_empty()));

    for ms in times {
        let Reading { time, x, n, up } = random_reading(random, series, ms);
        // `x` has gaps in one series, and ends early in another.
        let has_x = !(series == 1 && n % 5 == 0 || series == 2 && ms > 7_000_000);
        let values = [("n", Value::Integer(n)), ("up", Value::Boolean(up)), ("x", Value::Float(x))];
        for (name, value) in &values[..2 + usize::from(has_x)] {
            let column = rows.column(name, value.kind());
            rows.set(column, *value);
        }
        rows.end(number, time);
    }
    store.write(batch).unwrap();
}

/// Writes the samples of one point of a topic, which has many instances.
fn write_samples(
    store: &Store,
    random: &mut Random,
    topic: &str,
    series: i64,
    times: impl Iterator<Item = i64>,
) {
    let ty = parse_type(
        "@final struct T { float x; long n; boolean up; @key short unit; @key string site; };",
        "T",
    );
    let meta = TopicMeta { descriptor: Some((*ty).clone()), ..TopicMeta::raw(topic, "T") };
    let id = store.register_topic(&meta).unwrap();

    for ms in times {
        let Reading { time, x, n, up } = random_reading(random, series, ms);
        let site_count = if series == 0 { 300 } else { 2 };
        let site = format!("s{}", ms / 5000 % site_count);
        let values = json!({ "x": x, "n": n, "up": up, "unit": n % 3, "site": site });
        let value = tidewire_idl::Value::from_json(&ty, &values).unwrap();
        let mut payload = encode(&ty, &value, Encoding::XCDR1).unwrap();
        if (series, ms) == (1, 5_000_000) {
            // This sample does not decode, though its numbers are in the block's statistics.
            // It gets a huge `x`, and an `up` that is neither false nor true.
            payload[4..8].copy_from_slice(&1e6_f32.to_le_bytes());
            payload[12] = 7;
        }
        store.append(id, &sample(&format!("p{series}"), time, payload)).unwrap();
    }
}

/// Blocks of one series and of many, in several files, with overwritten and late rows, and rows
/// that are in no file yet.
fn recording(dir: &Path, random: &mut Random) -> Store {
    let store =
        Store::open(dir, StoreOptions { block_bytes: 20_000, ..StoreOptions::default() }).unwrap();

    for (from, until) in [(0, 9000), (9000, 18_500), (18_500, SECONDS)] {
        store.seal().unwrap();
        let every = |ms: usize| (from * 1000..until * 1000).step_by(ms);
        write_rows(&store, random, "single", 0, every(250));
        for series in 0..3 {
            write_rows(&store, random, "dense", series, every(1000));
            write_samples(&store, random, "topic", series, every(5000));
            write_samples(&store, random, "late", series, every(10_000));
        }
        for series in 0..20 {
            write_rows(&store, random, "sparse", series, every(100_000));
        }
        if from == 9000 {
            write_rows(&store, random, "dense", 0, (100_000..110_000).step_by(500));
            write_samples(&store, random, "late", 0, (100_001..5_000_000).step_by(100_000));
        }
    }
    store.sync().unwrap();
    store
}

/// The first three are row tables, and the others are topics.
const TABLES: [&str; 5] = ["single", "dense", "sparse", "topic", "late"];

fn random_condition(random: &mut Random, table: &str) -> String {
    let mut time = |operator| {
        let ns = NOON + random.below(SECONDS) * 1000 * MS + random.below(3);
        format!("{table}.time {operator} to_timestamp_nanos({ns})")
    };
    let times = [time(">="), time("<"), format!("{} AND {}", time(">"), time("<="))];
    let times = random.pick(&["true", "true", "true", &times[0], &times[1], &times[2]]);
    let others = [
        "T.point = 'p1'",
        "T.point IN ('p0', 'p2', 'p0', 'none')",
        "T.point <> 'p0'",
        "T.up",
        "T.x > 9",
        "(T.n < -990 OR T.point = 'p2')",
        "T.x > 1e7",
    ];
    let other = if random.below(2) == 0 { "true" } else { random.pick(&others) };
    format!("{times} AND {}", other.replace("T.", &format!("{table}.")))
}

/// Aggregates that the statistics of blocks can answer.
const STATISTICS_CALLS: &[&str] = &[
    "count(*)",
    "count(x)",
    "sum(x)",
    "sum(n)",
    "avg(x)",
    "avg(n)",
    "min(x)",
    "max(x)",
    "min(n)",
    "max(time)",
    "min(time)",
    "count(up)",
];

/// Aggregates that need only the first or last rows of a series.
const END_CALLS: &[&str] = &[
    "first(x)",
    "last(x)",
    "last(up)",
    "first_value(x ORDER BY time)",
    "last_value(x ORDER BY time)",
    "first_value(n ORDER BY time DESC)",
    "last(x + n)",
    "last(x) FILTER (WHERE n > 990)",
    "first(n) FILTER (WHERE NOT up)",
    "max(time)",
];

const OTHER_CALLS: &[&str] = &[
    "sum(x * n)",
    "count(DISTINCT n)",
    "max(point)",
    "median(n)",
    "sum(n) FILTER (WHERE up)",
    "last(x) FILTER (WHERE n > 900)",
    "round(stddev(n), 4)",
    "vwap(x, abs(n))",
    "count(*)",
    "last(x)",
    "arg_min(n, time)",
];

const BUCKETS: &[&str] = &[
    "date_bin(INTERVAL '1 day', time)",
    "date_bin(INTERVAL '3 hours', time, '2026-01-31T11:30:00Z')",
    "date_bin(INTERVAL '7 minutes', time)",
    "date_bin(INTERVAL '3 seconds', time)",
    "date_bin(INTERVAL '1 month', time)",
    "date_trunc('hour', time)",
    "date_trunc('week', time)",
    "time_bucket(INTERVAL '1 day', time, 'Asia/Tokyo')",
    "time_bucket_gapfill(INTERVAL '2 hours', time)",
];

/// Up to three expressions to group by.
fn random_keys(random: &mut Random, table: &str) -> Vec<&'static str> {
    let bucket = random.pick(BUCKETS);
    let is_row_table = TABLES[..3].contains(&table);
    let key_member = if is_row_table { "site" } else { "unit" };
    let tag = random.pick(&["point", "upper(point)", "up", "abs(n) % 7", "site", key_member]);
    let adds_site = tag != "site" && random.below(2) != 0;

    let mut keys = Vec::new();
    for key in [tag, bucket] {
        if random.below(2) == 0 {
            keys.push(key);
        }
    }

    if adds_site {
        keys.push("site");
    }

    keys
}

fn random_aggregate(random: &mut Random, table: &str) -> String {
    let calls = random.pick(&[STATISTICS_CALLS, END_CALLS, OTHER_CALLS]);
    let functions: Vec<String> =
        (0..=random.below(3)).map(|index| format!("{} AS a{index}", random.pick(calls))).collect();
    let keys = random_keys(random, table);

    let group =
        if keys.is_empty() { String::new() } else { format!("GROUP BY {}", keys.join(", ")) };
    let columns: Vec<&str> =
        keys.iter().copied().chain(functions.iter().map(String::as_str)).collect();
    format!(
        "SELECT {} FROM {table} WHERE {} {group}",
        columns.join(", "),
        random_condition(random, table)
    )
}

/// The first or last rows of each group.
fn random_end_rows(random: &mut Random, table: &str, condition: &str) -> String {
    let key = random.pick(&["point", "point", "site", "up"]);
    let order = random.pick(&["time", "time DESC"]);
    let rows = format!("FROM {table} WHERE {condition}");
    if random.below(3) == 0 {
        return format!("SELECT DISTINCT ON ({key}) {key}, x, n {rows} ORDER BY {key}, {order}");
    }

    let rank = random.pick(&["row_number()", "rank()"]);
    let limit = random.pick(&["= 1", "= 2", "<= 40", "< 3"]);
    let ranked = format!("SELECT *, {rank} OVER (PARTITION BY {key} ORDER BY {order}) AS r {rows}");
    format!("SELECT time, x, n, r FROM ({ranked}) WHERE r {limit}")
}

fn random_top_rows(random: &mut Random, table: &str, condition: &str) -> String {
    let key = random.pick(&["x", "n", "time"]);
    let limit = random.pick(&[1, 10, 300]);
    let order = random.pick(&["", "DESC", "DESC NULLS LAST", "NULLS FIRST"]);
    let time_column = random.pick(&["", ", time AS t"]);
    let offset = random.pick(&[0, 0, 500]);
    let time_key = if time_column.is_empty() { "" } else { ", t" };
    format!(
        "SELECT {key}{time_column} FROM {table} WHERE {condition} \
         ORDER BY {key} {order}{time_key} LIMIT {limit} OFFSET {offset}"
    )
}

/// A window function, whose results are summed up to a checksum for each point.
fn random_window(random: &mut Random, table: &str, condition: &str) -> String {
    let function = random.pick(&["lag(n)", "lead(n, 3)", "row_number()", "sum(n)"]);
    let partition =
        random.pick(&["PARTITION BY point", "PARTITION BY point", "PARTITION BY up", ""]);
    let rows = format!(
        "SELECT point, n, {function} OVER ({partition} ORDER BY time) AS w \
         FROM {table} WHERE {condition}"
    );
    format!("SELECT point, count(w), sum(n * CAST(w AS BIGINT)) FROM ({rows}) GROUP BY point")
}

fn random_asof_join(random: &mut Random, table: &str, condition: &str) -> String {
    let other = random.pick(&TABLES);
    let operator = random.pick(&[">=", ">", "<=", "<"]);
    let on =
        if random.below(4) > 0 { format!("ON {table}.point = b.point") } else { String::new() };
    let join = format!(
        "{table} ASOF JOIN {other} b MATCH_CONDITION ({table}.time {operator} b.time) {on}"
    );
    format!(
        "SELECT {table}.point, count(b.x), sum({table}.n * b.n) \
         FROM {join} WHERE {condition} GROUP BY 1"
    )
}

fn random_statement(random: &mut Random) -> String {
    let table = random.pick(&TABLES);
    let condition = random_condition(random, table);
    match random.below(9) {
        0..4 => random_aggregate(random, table),
        4 | 5 => random_top_rows(random, table, &condition),
        6 => random_window(random, table, &condition),
        7 => random_asof_join(random, table, &condition),
        _ => random_end_rows(random, table, &condition),
    }
}

/// The rows, sorted unless the statement orders them.
fn result_lines(engine: &Engine, sql: &str) -> Vec<String> {
    lines(&run_sql(engine, sql), sql)
}

fn save_as_arrow(table: &Table, path: &Path) {
    let mut encoder = Encoder::new(tidewire_query::Encoding::Arrow, table.schema()).unwrap();
    let batches: Vec<_> = table.batches().iter().map(|batch| encoder.put(batch).unwrap()).collect();
    std::fs::write(path, [batches.concat(), encoder.end().unwrap()].concat()).unwrap();
}

fn lines(table: &Table, sql: &str) -> Vec<String> {
    let mut rows: Vec<String> = table.rows().map(|row| Json::from(row).to_string()).collect();
    if !sql.contains(" LIMIT ") {
        rows.sort_unstable();
    }

    rows
}

#[test]
fn results_do_not_depend_on_shortcuts_and_equal_those_of_duckdb() {
    let dir = tempfile::tempdir().unwrap();
    let mut random = Random::from_env();
    let _store = recording(dir.path(), &mut random);
    let without = |shortcuts: &[Shortcut]| Engine::open(dir.path()).unwrap().without(shortcuts);
    let with_all = without(&[]);
    let with_none = without(&SHORTCUTS);
    let all_but_one = SHORTCUTS.map(|shortcut| without(&[shortcut]));
    let mut with_rows = 0;
    let count =
        std::env::var("TIDEWIRE_SQL_STATEMENTS").map_or(STATEMENTS, |count| count.parse().unwrap());

    // DuckDB gets the tables, the statements and our results as files.
    let saved = tempfile::tempdir().unwrap();
    for table in TABLES {
        let all_rows = run_sql(&with_none, &format!("SELECT * FROM {table}"));
        save_as_arrow(&all_rows, &saved.path().join(format!("{table}.table")));
    }

    for number in 0..count {
        let sql = random_statement(&mut random);
        let expected = run_sql(&with_none, &sql);
        save_as_arrow(&expected, &saved.path().join(format!("{number}.result")));
        std::fs::write(saved.path().join(format!("{number}.sql")), &sql).unwrap();

        let expected = lines(&expected, &sql);
        with_rows += usize::from(!expected.is_empty());
        for engine in [&with_all, &all_but_one[number % SHORTCUTS.len()]] {
            let found = result_lines(engine, &sql);
            let differs = found.iter().zip(&expected).find(|(found, expected)| found != expected);
            assert!(
                found == expected,
                "{sql}\n{} rows for {}: {differs:?}",
                found.len(),
                expected.len()
            );
        }
    }

    assert!(with_rows > count * 3 / 4, "only {with_rows} statements have rows");
    assert_duckdb_agrees(saved.path());
}

fn assert_duckdb_agrees(saved: &Path) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/all/duckdb_peer.py");
    let mut python = Command::new(tidewire_skip::venv().join("bin/python"));
    let status = python.arg(script).arg(saved).status();
    assert!(status.expect("run deploy/setup.sh test (make test does)").success());
}

/// Statements on a table `T`, each with the text by which its shortcut shows in the plan.
const PLAN_MARKS: &[(&str, &str)] = &[
    (
        "SELECT point, date_bin('1 minute', time), stddev(x) FROM T WHERE up GROUP BY 1, 2",
        "RunAggregate",
    ),
    (
        "SELECT time_bucket('1 day', time, 'Europe/Berlin'), sum(n) FROM T GROUP BY 1",
        "blocks=statistics",
    ),
    ("SELECT site, last(x), avg(n) FROM T GROUP BY site", "RunAggregate"),
    ("SELECT point, last(x) FROM T GROUP BY point", "blocks=ends"),
    ("SELECT point, last(x), max(time) FROM T WHERE up GROUP BY point", "blocks=ends"),
    ("SELECT DISTINCT ON (point) * FROM T ORDER BY point, time DESC", "blocks=ends"),
    (
        "SELECT * FROM T QUALIFY row_number() OVER (PARTITION BY point ORDER BY time DESC) <= 2",
        "SeriesEnds: last=2",
    ),
    ("SELECT point, count(DISTINCT n) FROM T GROUP BY point", "RunAggregate"),
    ("SELECT * FROM T ORDER BY time DESC LIMIT 10", "top=10 by time"),
    ("SELECT time FROM T ORDER BY x LIMIT 10", "top=10 by x"),
    ("SELECT time FROM T ORDER BY x, time LIMIT 10", "top=10 by x"),
    ("SELECT lag(x) OVER (PARTITION BY point ORDER BY time) FROM T", " order=["),
    (
        "SELECT b.x FROM T a ASOF JOIN T b MATCH_CONDITION (a.time > b.time) USING (point)",
        " order=[",
    ),
];

#[test]
fn plans_use_the_shortcuts_for_tables_and_topics() {
    let dir = tempfile::tempdir().unwrap();
    let _store = recording(dir.path(), &mut Random::from_env());
    let with_all = Engine::open(dir.path()).unwrap();
    let with_none = Engine::open(dir.path()).unwrap().without(&SHORTCUTS);
    let plan =
        |engine: &Engine, sql: &str| result_lines(engine, &format!("EXPLAIN {sql}")).concat();

    for table in ["dense", "topic"] {
        for &(sql, mark) in PLAN_MARKS {
            let sql = sql
                .replace(" T ", &format!(" {table} "))
                .replace("FROM T", &format!("FROM {table}"));
            let shortened = plan(&with_all, &sql);
            assert!(
                shortened.contains(mark) && !plan(&with_none, &sql).contains(mark),
                "{sql}\n{shortened}"
            );
            assert!(mark != " order=[" || !shortened.contains("SortExec"), "{sql}\n{shortened}");
        }
    }

    // Late samples break the order, so that a sort is needed.
    let late = plan(&with_all, "SELECT lag(x) OVER (PARTITION BY point ORDER BY time) FROM late");
    assert!(late.contains("SortExec"), "{late}");
}

/// Runs a statement with all shortcuts and with none, and checks that its plan has this mark only
/// with them.
fn assert_same_with_shortcut(dir: &Path, sql: &str, mark: &str) {
    let with_all = Engine::open(dir).unwrap();
    let with_none = Engine::open(dir).unwrap().without(&SHORTCUTS);
    let has_mark = |engine| result_lines(engine, &format!("EXPLAIN {sql}")).concat().contains(mark);
    assert!(has_mark(&with_all) && !has_mark(&with_none), "{sql}");
    assert_eq!(result_lines(&with_all, sql), result_lines(&with_none, sql), "{sql}");
}

/// Conditions on the times of `a` and `b`, each of which bounds one by the other on both ends.
const TIME_RANGES: [&str; 5] = [
    "b.time BETWEEN a.time - INTERVAL '30 seconds' AND a.time",
    "a.time > b.time AND a.time < b.time + INTERVAL '11 seconds'",
    "a.time <= b.until AND a.until >= b.time",
    "b.time >= a.time AND b.time < a.until AND a.n + b.n > 0",
    "b.n BETWEEN a.n AND a.n + 3",
];

#[test]
fn joins_on_ranges_return_the_rows_of_ordinary_joins() {
    let dir = tempfile::tempdir().unwrap();
    let mut random = Random::from_env();
    let _store = recording(dir.path(), &mut random);
    // `until` is NULL, before `time`, or up to eight minutes after it.
    let side = |table: &str, condition: &str| {
        format!(
            "(SELECT time, point, site, n, CASE WHEN n % 7 <> 0 \
             THEN to_timestamp_nanos(CAST(time AS BIGINT) + (n + 900) * 250000000) END AS until \
             FROM {table} WHERE {condition})"
        )
    };
    let keys = ["", "a.point = b.point AND", "a.site = b.site AND a.n % 2 = b.n % 2 AND"];

    for (range, keys) in TIME_RANGES.iter().flat_map(|range| keys.map(|keys| (range, keys))) {
        let mut sides = [side("sparse", "n > 900"), side("dense", "n < -800")];
        sides.rotate_left(random.below(2) as usize);
        let [a, b] = sides;
        let on = format!("{keys} {range}");

        for kind in ["INNER", "LEFT", "RIGHT", "FULL"] {
            let sql =
                format!("SELECT a.time, a.site, b.time, b.n FROM {a} a {kind} JOIN {b} b ON {on}");
            assert_same_with_shortcut(dir.path(), &sql, "RangeJoin");
        }
        for kind in ["LEFT SEMI", "LEFT ANTI"] {
            let sql = format!("SELECT a.time, a.n FROM {a} a {kind} JOIN {b} b ON {on}");
            assert_same_with_shortcut(dir.path(), &sql, "RangeJoin");
        }
    }

    for condition in ["n > 5000", "n > 990"] {
        let join =
            format!("{} a FULL JOIN dense b ON {}", side("sparse", condition), TIME_RANGES[0]);
        let sql = format!("SELECT count(*), count(a.n), count(b.n) FROM {join}");
        assert_same_with_shortcut(dir.path(), &sql, "RangeJoin");
    }
}

#[test]
fn a_sort_by_keys_and_time_does_not_depend_on_shortcuts_or_on_memory() {
    let dir = tempfile::tempdir().unwrap();
    let _store = recording(dir.path(), &mut Random::from_env());

    for sql in [
        "SELECT time, lag(n) OVER (PARTITION BY unit, site ORDER BY time) FROM topic",
        "SELECT time, row_number() OVER (PARTITION BY unit ORDER BY time) FROM late",
        "SELECT time, lag(n) OVER (PARTITION BY up, n ORDER BY time) FROM dense WHERE x > 1e7",
        "SELECT time, rank() OVER (ORDER BY site DESC NULLS LAST, n % 3, time) FROM sparse",
        "SELECT time, rank() OVER (PARTITION BY site ORDER BY CASE WHEN up THEN time END) FROM sparse",
    ] {
        assert_same_with_shortcut(dir.path(), sql, "SeriesSortExec");
    }

    // The rows take 20 MB, which is more than the sorts' share of the memory.
    let copies = "SELECT time, n, copy FROM dense, unnest(range(6)) AS copies (copy)";
    let steps =
        format!("SELECT n * lag(n) OVER (PARTITION BY copy ORDER BY time) AS p FROM ({copies})");
    let sql = format!("SELECT count(p), sum(p) FROM ({steps})");
    let small =
        Engine::open_with(dir.path(), EngineOptions::default().with_memory(48 << 20)).unwrap();
    let with_none = Engine::open(dir.path()).unwrap().without(&SHORTCUTS);
    assert_eq!(result_lines(&small, &sql), result_lines(&with_none, &sql));
}

#[test]
fn distinct_rows_do_not_depend_on_shortcuts_or_on_memory() {
    let dir = tempfile::tempdir().unwrap();
    let _store = recording(dir.path(), &mut Random::from_env());

    for sql in [
        "SELECT site, count(DISTINCT n) FROM dense GROUP BY site",
        "SELECT n % 5, count(DISTINCT point) FROM sparse GROUP BY 1",
        "SELECT DISTINCT n % 5, site, point, round(x / 1e7) FROM sparse",
        "SELECT site, count(DISTINCT n) FROM dense WHERE n * n < 0 GROUP BY site",
        "SELECT site, n FROM sparse UNION SELECT point, n FROM dense",
    ] {
        assert_same_with_shortcut(dir.path(), sql, "DistinctPairsExec");
    }

    // Nearly each row has a string of its own, and these take more than a share of the memory.
    let copies = "SELECT time, site, copy FROM dense, unnest(range(6)) AS copies (copy)";
    let sql = format!(
        "SELECT site, count(DISTINCT concat(CAST(time AS BIGINT), copy % 5)) FROM ({copies}) \
         GROUP BY site"
    );
    let small =
        Engine::open_with(dir.path(), EngineOptions::default().with_memory(48 << 20)).unwrap();
    let with_none = Engine::open(dir.path()).unwrap().without(&SHORTCUTS);
    assert_same_with_shortcut(dir.path(), &sql, "DistinctPairsExec");
    assert_eq!(result_lines(&small, &sql), result_lines(&with_none, &sql));
}

#[test]
fn subtotals_and_local_hours_do_not_depend_on_shortcuts() {
    let dir = tempfile::tempdir().unwrap();
    let _store = recording(dir.path(), &mut Random::from_env());
    let hour = |zone| format!("date_part('hour', time AT TIME ZONE '{zone}')");

    for table in ["dense", "topic", "dense WHERE x > 1e7"] {
        for sets in [
            "ROLLUP (site, point)".to_owned(),
            "GROUPING SETS ((site), (site), (up, point), (), ())".to_owned(),
            format!("CUBE (site, point, {})", hour("Asia/Kathmandu")),
        ] {
            let calls = "count(*), sum(n), last(x), count(DISTINCT n), grouping(site)";
            let sql = format!("SELECT site, point, {calls} FROM {table} GROUP BY {sets}");
            assert_same_with_shortcut(dir.path(), &sql, "Subtotals");
        }
    }

    for key in [hour("Asia/Kathmandu"), hour("-03:30") + " / 8", "date_part('dow', time)".into()] {
        let sql = format!("SELECT {key}, sum(n), min(time) FROM dense GROUP BY 1");
        assert_same_with_shortcut(dir.path(), &sql, "blocks=statistics");
    }
    let sql = format!("SELECT {}, sum(n), min(time) FROM dense GROUP BY 1", hour("+00:07"));
    assert_same_with_shortcut(dir.path(), &sql, "RunAggregate");
}

#[test]
fn aggregates_over_a_join_by_tags_do_not_depend_on_shortcuts() {
    let dir = tempfile::tempdir().unwrap();
    let _store = recording(dir.path(), &mut Random::from_env());
    // One point has two partners, one has none, and one partner has no rows.
    let models = "(VALUES ('p0', 'old', 1), ('p0', 'new', 2), ('p1', 'new', 3), ('p9', 'rare', 4), \
                  (NULL, 'odd', 5)) m (point, model, power)";
    let calls = "count(*), sum(n), avg(x), max(x * 2), last(x), count(x) FILTER (WHERE up)";

    for table in ["dense", "topic"] {
        for join in [
            format!("{table} t JOIN {models} ON t.point = m.point"),
            format!("{models} JOIN {table} t ON t.point = m.point WHERE x > 3"),
            format!("{table} t LEFT JOIN {models} ON t.point = m.point"),
        ] {
            for keys in ["model", "site, power % 2", "date_bin('1 hour', time), model, up"] {
                let sql = format!("SELECT {keys}, {calls} FROM {join} GROUP BY {keys}");
                assert_same_with_shortcut(dir.path(), &sql, "RunAggregate");
            }
        }
    }

    // Only the rows of `p2`, which has no partner, cannot be cast.
    let cast = "CAST(replace(replace(t.point, 'p2', 'x'), 'p', '') AS INT)";
    let join = format!("dense t JOIN {models} ON t.point = m.point");
    let sql = format!("SELECT model, max({cast}) FROM {join} GROUP BY model");
    let engine = Engine::open(dir.path()).unwrap();
    assert_eq!(result_lines(&engine, &sql), [r#"["new",1]"#, r#"["old",0]"#]);
}

#[test]
fn a_search_through_all_strings_finds_the_rows_that_like_finds() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();

    // Short strings of few letters, so that many occurrences reach from one row into the next.
    for (table, letters) in [("ascii", ["a", "b", "B", "%"]), ("unicode", ["a", "b", "ß", "É"])] {
        let mut random = Random::from_env();
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new(table));
        let series = rows.series([("host", "edge")]);
        let text = rows.column("text", Kind::Text);
        let number = rows.column("n", Kind::Integer);
        for row in 0..9000 {
            let word: String = (0..random.below(6)).map(|_| random.pick(&letters)).collect();
            if random.below(10) > 0 {
                rows.set(text, Value::Text(&word));
            }
            rows.set(number, Value::Integer(row));
            rows.end(series, NOON + row);
        }
        store.write(batch).unwrap();
    }
    store.close().unwrap();

    for table in ["ascii", "unicode"] {
        for operator in ["LIKE", "NOT LIKE", "ILIKE", "NOT ILIKE"] {
            for pattern in ["%aB%", "%%aab%", "%a_ba%", "%ab%b%"] {
                let like = format!("text {operator} '{pattern}'");
                let rows =
                    format!("SELECT count(text), sum(n) FROM {table} WHERE ({like}) IS NOT FALSE");
                assert_same_with_shortcut(dir.path(), &rows, "search(");
            }
        }
    }
}

#[test]
fn strings_of_all_lengths_form_the_groups_that_they_form_without_shortcuts() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let mut random = Random::from_env();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("log"));
    let series = ["a", "b"].map(|host| rows.series([("host", host)]));
    let text = rows.column("text", Kind::Text);
    let number = rows.column("n", Kind::Integer);

    for row in 0..9000 {
        // They differ only in their length and their end. A zero byte must not be taken for
        // padding.
        let word = "x".repeat(random.below(40) as usize) + random.pick(&["", "\0", "y", "ß", "yy"]);
        if random.below(10) > 0 {
            rows.set(text, Value::Text(&word));
        }
        rows.set(number, Value::Integer(row));
        rows.end(random.pick(&series), NOON + row);
    }
    store.write(batch).unwrap();
    store.close().unwrap();

    for keys in ["text", "host, text", "host", "upper(text)"] {
        let sql = format!("SELECT {keys}, sum(n) FROM log GROUP BY {keys} ORDER BY ALL");
        assert_same_with_shortcut(dir.path(), &sql, "RunAggregate");
    }
}

#[test]
fn aggregates_of_unnested_lists_do_not_depend_on_shortcuts() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let idl = "
        struct Level { long price; long size; };
        struct Book {
            @key string symbol; long spread;
            sequence<long> bids; sequence<long> asks; sequence<Level> levels;
        };";
    let mut random = Random::from_env();
    let books = (0..3000).map(|i| {
        let mut list = |max| Vec::from_iter((0..random.below(max)).map(|level| i % 50 + level));
        let bids = list(16);
        let asks = list(4);
        let levels: Vec<Json> =
            asks.iter().map(|price| json!({ "price": price, "size": i })).collect();
        let symbol = format!("s{}", i % 3);
        let book = json!({
            "symbol": symbol, "spread": i % 4, "bids": bids, "asks": asks, "levels": levels,
        });
        (NOON + i * 100 * MS, book)
    });
    publish(&store, "book", &parse_type(idl, "Book"), books);
    store.close().unwrap();

    for sql in [
        "SELECT count(*), sum(bid) FROM (SELECT unnest(bids) AS bid FROM book)",
        "SELECT symbol, count(*), count(ask), sum(bid * ask) \
         FROM (SELECT symbol, unnest(bids) AS bid, unnest(asks) AS ask FROM book) GROUP BY 1",
        "SELECT date_bin('1 minute', time), spread, max(bid) \
         FROM book, unnest(bids) AS bid WHERE bid > 20 GROUP BY 1, 2",
        "SELECT bid % 5, count(*) FROM book, unnest(bids) AS bid WHERE spread = 1 GROUP BY 1",
        "SELECT symbol, sum(l.price * l.size) FROM book, unnest(levels) AS l GROUP BY 1",
    ] {
        assert_same_with_shortcut(dir.path(), sql, "unnest=");
    }
}
