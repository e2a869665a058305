//! Generated statements have the same results with each shortcut as without any, and as in DuckDB.
//!
//! `TIDEWIRE_SQL_SEED` gives other data and statements, and `TIDEWIRE_SQL_STATEMENTS` more of them.

use std::path::Path;
use std::process::Command;

use serde_json::{Value as Json, json};
use tidewire_idl::{Encoding, TypeRegistry, encode};
use tidewire_query::{Encoder, Engine, Shortcut, Table};
use tidewire_store::{Kind, Store, StoreOptions, TableName, TopicMeta, Value};

use crate::common::{MS, NOON, Random, sample};

const ALL: [Shortcut; 5] =
    [Shortcut::Runs, Shortcut::Statistics, Shortcut::Ends, Shortcut::TopK, Shortcut::Order];

const STATEMENTS: usize = 400;

/// All tables span this many seconds from noon on, and have the columns `point`, `site`, `x`, `n` and `up`.
const SECONDS: i64 = 20_000;

/// Times differ between series, so that first and last values are unambiguous. Sums of the values are exact.
fn row(random: &mut Random, series: i64, ms: i64) -> (i64, f64, i64, bool) {
    let x = (ms / 1_000_000 * (series - 1) + random.below(40)) as f64 / 4.0;
    (NOON + ms * MS + series, x, random.below(2000) - 1000, random.below(4) > 0)
}

fn write(
    store: &Store,
    random: &mut Random,
    table: &str,
    series: i64,
    times: impl Iterator<Item = i64>,
) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(table));
    let (point, site) = (format!("p{series}"), ["oslo", "bergen", ""][series as usize % 3]);
    let number =
        rows.series([("point", &*point), ("site", site)].into_iter().filter(|it| !it.1.is_empty()));
    for ms in times {
        let (time, x, n, up) = row(random, series, ms);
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

fn publish(
    store: &Store,
    random: &mut Random,
    topic: &str,
    series: i64,
    times: impl Iterator<Item = i64>,
) {
    let mut types = TypeRegistry::new();
    types
        .add_str(
            "t.idl",
            "@final struct T { float x; long n; boolean up; @key short unit; @key string site; };",
        )
        .unwrap();
    let ty = types.get("T").unwrap();
    let meta = TopicMeta { descriptor: Some((*ty).clone()), ..TopicMeta::raw(topic, "T") };
    let id = store.register_topic(&meta).unwrap();
    for ms in times {
        let (time, x, n, up) = row(random, series, ms);
        let (unit, site) = (n % 3, format!("s{}", ms / 5000 % if series == 0 { 300 } else { 2 }));
        let value = tidewire_idl::Value::from_json(
            &ty,
            &json!({ "x": x, "n": n, "up": up, "unit": unit, "site": site }),
        )
        .unwrap();
        let mut payload = encode(&ty, &value, Encoding::XCDR1).unwrap();
        if (series, ms) == (1, 5_000_000) {
            // This sample does not decode, though its numbers are in the block's statistics.
            payload[4..8].copy_from_slice(&1e6_f32.to_le_bytes());
            payload[12] = 7;
        }
        store.append(id, &sample(&format!("p{series}"), time, payload)).unwrap();
    }
}

/// Blocks of one series and of many, in several files, with overwritten and late rows, and rows that are in no file yet.
fn recording(dir: &Path, random: &mut Random) -> Store {
    let store =
        Store::open(dir, StoreOptions { block_bytes: 20_000, ..StoreOptions::default() }).unwrap();
    for (from, until) in [(0, 9000), (9000, 18_500), (18_500, SECONDS)] {
        store.seal().unwrap();
        let every = |ms: usize| (from * 1000..until * 1000).step_by(ms);
        write(&store, random, "single", 0, every(250));
        for series in 0..3 {
            write(&store, random, "dense", series, every(1000));
            publish(&store, random, "topic", series, every(5000));
            publish(&store, random, "late", series, every(10_000));
        }
        for series in 0..20 {
            write(&store, random, "sparse", series, every(100_000));
        }
        if from == 9000 {
            write(&store, random, "dense", 0, (100_000..110_000).step_by(500));
            publish(&store, random, "late", 0, (100_001..5_000_000).step_by(100_000));
        }
    }
    store.sync().unwrap();
    store
}

const TABLES: [&str; 5] = ["single", "dense", "sparse", "topic", "late"];

fn condition(random: &mut Random, table: &str) -> String {
    let mut time = |op| {
        let ns = NOON + random.below(SECONDS) * 1000 * MS + random.below(3);
        format!("{table}.time {op} to_timestamp_nanos({ns})")
    };
    let times = [time(">="), time("<"), format!("{} AND {}", time(">"), time("<="))];
    let times = random.of(&["true", "true", "true", &times[0], &times[1], &times[2]]);
    let others = [
        "T.point = 'p1'",
        "T.point IN ('p0', 'p2', 'p0', 'none')",
        "T.point <> 'p0'",
        "T.up",
        "T.x > 9",
        "(T.n < -990 OR T.point = 'p2')",
        "T.x > 1e7",
    ];
    let other = if random.below(2) == 0 { "true" } else { random.of(&others) };
    format!("{times} AND {}", other.replace("T.", &format!("{table}.")))
}

fn aggregate(random: &mut Random, table: &str) -> String {
    let statistics = [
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
    let ends = [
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
    let others = [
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
    let functions = random.of(&[&statistics[..], &ends, &others]);
    let functions = (0..=random.below(3)).map(|at| format!("{} AS a{at}", random.of(functions)));
    let functions: Vec<String> = functions.collect();
    let bucket = random.of(&[
        "date_bin(INTERVAL '1 day', time)",
        "date_bin(INTERVAL '3 hours', time, '2026-01-31T11:30:00Z')",
        "date_bin(INTERVAL '7 minutes', time)",
        "date_bin(INTERVAL '3 seconds', time)",
        "date_bin(INTERVAL '1 month', time)",
        "date_trunc('hour', time)",
        "date_trunc('week', time)",
        "time_bucket(INTERVAL '1 day', time, 'Asia/Tokyo')",
        "time_bucket_gapfill(INTERVAL '2 hours', time)",
    ]);
    let is_rows = TABLES[..3].contains(&table);
    let key_member = if is_rows { "site" } else { "unit" };
    let tag = random.of(&["point", "upper(point)", "up", "abs(n) % 7", "site", key_member]);
    let second = if tag == "site" || random.below(2) == 0 { None } else { Some("site") };
    let keys: Vec<&str> =
        [tag, bucket].into_iter().filter(|_| random.below(2) == 0).chain(second).collect();
    let group =
        if keys.is_empty() { String::new() } else { format!("GROUP BY {}", keys.join(", ")) };
    let columns: Vec<&str> =
        keys.iter().copied().chain(functions.iter().map(String::as_str)).collect();
    format!("SELECT {} FROM {table} WHERE {} {group}", columns.join(", "), condition(random, table))
}

/// The first or last rows of each group.
fn end_rows(random: &mut Random, table: &str, condition: &str) -> String {
    let key = random.of(&["point", "point", "site", "up"]);
    let order = random.of(&["time", "time DESC"]);
    let rows = format!("FROM {table} WHERE {condition}");
    if random.below(3) == 0 {
        return format!("SELECT DISTINCT ON ({key}) {key}, x, n {rows} ORDER BY {key}, {order}");
    }
    let rank = random.of(&["row_number()", "rank()"]);
    let limit = random.of(&["= 1", "= 2", "<= 40", "< 3"]);
    let ranked = format!("SELECT *, {rank} OVER (PARTITION BY {key} ORDER BY {order}) AS r {rows}");
    format!("SELECT time, x, n, r FROM ({ranked}) WHERE r {limit}")
}

fn statement(random: &mut Random) -> String {
    let table = random.of(&TABLES);
    let condition = condition(random, table);
    match random.below(9) {
        8 => end_rows(random, table, &condition),
        0..4 => aggregate(random, table),
        4 | 5 => {
            let (key, rows) = (random.of(&["x", "n", "time"]), random.of(&[1, 10, 300]));
            let order = random.of(&["", "DESC", "DESC NULLS LAST", "NULLS FIRST"]);
            let (more, offset) = (random.of(&["", ", time AS t"]), random.of(&[0, 0, 500]));
            let then = if more.is_empty() { "" } else { ", t" };
            format!(
                "SELECT {key}{more} FROM {table} WHERE {condition} ORDER BY {key} {order}{then} LIMIT {rows} OFFSET {offset}"
            )
        }
        6 => {
            let function = random.of(&["lag(n)", "lead(n, 3)", "row_number()", "sum(n)"]);
            let by =
                random.of(&["PARTITION BY point", "PARTITION BY point", "PARTITION BY up", ""]);
            let rows = format!(
                "SELECT point, n, {function} OVER ({by} ORDER BY time) AS w FROM {table} WHERE {condition}"
            );
            format!(
                "SELECT point, count(w), sum(n * CAST(w AS BIGINT)) FROM ({rows}) GROUP BY point"
            )
        }
        _ => {
            let (other, op) = (random.of(&TABLES), random.of(&[">=", ">", "<=", "<"]));
            let on = if random.below(4) > 0 {
                format!("ON {table}.point = b.point")
            } else {
                String::new()
            };
            let join = format!(
                "{table} ASOF JOIN {other} b MATCH_CONDITION ({table}.time {op} b.time) {on}"
            );
            format!(
                "SELECT {table}.point, count(b.x), sum({table}.n * b.n) FROM {join} WHERE {condition} GROUP BY 1"
            )
        }
    }
}

/// The rows, sorted unless the statement orders them.
fn result(engine: &Engine, sql: &str) -> Vec<String> {
    lines(&run(engine, sql), sql)
}

fn run(engine: &Engine, sql: &str) -> Table {
    engine.sql_blocking(sql).unwrap_or_else(|error| panic!("{sql}\n{error}"))
}

fn save(table: &Table, path: &Path) {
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
    let (dir, mut random) = (tempfile::tempdir().unwrap(), Random::new());
    let _store = recording(dir.path(), &mut random);
    let without = |shortcuts: &[Shortcut]| Engine::open(dir.path()).unwrap().without(shortcuts);
    let (all, none) = (without(&[]), without(&ALL));
    let all_but_one = ALL.map(|shortcut| without(&[shortcut]));
    let mut with_rows = 0;
    let count =
        std::env::var("TIDEWIRE_SQL_STATEMENTS").map_or(STATEMENTS, |it| it.parse().unwrap());
    let saved = tempfile::tempdir().unwrap();
    for table in TABLES {
        save(
            &run(&none, &format!("SELECT * FROM {table}")),
            &saved.path().join(format!("{table}.table")),
        );
    }
    for number in 0..count {
        let sql = statement(&mut random);
        let wanted = run(&none, &sql);
        save(&wanted, &saved.path().join(format!("{number}.result")));
        std::fs::write(saved.path().join(format!("{number}.sql")), &sql).unwrap();
        let wanted = lines(&wanted, &sql);
        with_rows += usize::from(!wanted.is_empty());
        for engine in [&all, &all_but_one[number % ALL.len()]] {
            let found = result(engine, &sql);
            let differs = found.iter().zip(&wanted).find(|(found, wanted)| found != wanted);
            assert!(
                found == wanted,
                "{sql}\n{} rows for {}: {differs:?}",
                found.len(),
                wanted.len()
            );
        }
    }
    assert!(with_rows > count * 3 / 4, "only {with_rows} statements have rows");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/all/duckdb_peer.py");
    let mut python = Command::new(tidewire_skip::venv().join("bin/python"));
    let status = python.arg(script).arg(saved.path()).status();
    assert!(status.expect("run deploy/setup.sh test (make test does)").success());
}

#[test]
fn plans_use_the_shortcuts_for_tables_and_topics() {
    let dir = tempfile::tempdir().unwrap();
    let _store = recording(dir.path(), &mut Random::new());
    let (all, none) =
        (Engine::open(dir.path()).unwrap(), Engine::open(dir.path()).unwrap().without(&ALL));
    let plan = |engine: &Engine, sql: &str| result(engine, &format!("EXPLAIN {sql}")).concat();
    for table in ["dense", "topic"] {
        for (sql, mark) in [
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
        ] {
            let sql = sql
                .replace(" T ", &format!(" {table} "))
                .replace("FROM T", &format!("FROM {table}"));
            let own = plan(&all, &sql);
            assert!(own.contains(mark) && !plan(&none, &sql).contains(mark), "{sql}\n{own}");
            assert!(mark != " order=[" || !own.contains("SortExec"), "{sql}\n{own}");
        }
    }
    let late = plan(&all, "SELECT lag(x) OVER (PARTITION BY point ORDER BY time) FROM late");
    assert!(late.contains("SortExec"), "{late}");
}

/// Runs a statement with all shortcuts and with none, and checks that its plan has this mark only with them.
fn assert_same_with_shortcut(dir: &Path, sql: &str, mark: &str) {
    let all = Engine::open(dir).unwrap();
    let none = Engine::open(dir).unwrap().without(&ALL);
    let has_mark = |engine| result(engine, &format!("EXPLAIN {sql}")).concat().contains(mark);
    assert!(has_mark(&all) && !has_mark(&none), "{sql}");
    assert_eq!(result(&all, sql), result(&none, sql), "{sql}");
}

#[test]
fn a_search_through_all_strings_finds_the_rows_that_like_finds() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    // Short strings of few letters, so that many occurrences reach from one row into the next.
    for (table, letters) in [("ascii", ["a", "b", "B", "%"]), ("unicode", ["a", "b", "ß", "É"])] {
        let mut random = Random::new();
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new(table));
        let series = rows.series([("host", "edge")]);
        let (text, number) = (rows.column("text", Kind::Text), rows.column("n", Kind::Integer));
        for row in 0..9000 {
            let word: String = (0..random.below(6)).map(|_| random.of(&letters)).collect();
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
    let mut random = Random::new();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("log"));
    let series = ["a", "b"].map(|host| rows.series([("host", host)]));
    let text = rows.column("text", Kind::Text);
    let number = rows.column("n", Kind::Integer);
    for row in 0..9000 {
        // They differ only in their length and their end. A zero byte must not be taken for padding.
        let word = "x".repeat(random.below(40) as usize) + random.of(&["", "\0", "y", "ß", "yy"]);
        if random.below(10) > 0 {
            rows.set(text, Value::Text(&word));
        }
        rows.set(number, Value::Integer(row));
        rows.end(random.of(&series), NOON + row);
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
    let mut types = TypeRegistry::new();
    let idl = "struct Level { long price; long size; };
        struct Book { @key string symbol; long spread; sequence<long> bids; sequence<long> asks; sequence<Level> levels; };";
    types.add_str("book.idl", idl).unwrap();
    let mut random = Random::new();
    let books = (0..3000).map(|at| {
        let mut list = |max| Vec::from_iter((0..random.below(max)).map(|level| at % 50 + level));
        let (bids, asks) = (list(16), list(4));
        let levels: Vec<Json> = asks.iter().map(|it| json!({ "price": it, "size": at })).collect();
        let symbol = format!("s{}", at % 3);
        let book = json!({ "symbol": symbol, "spread": at % 4, "bids": bids, "asks": asks, "levels": levels });
        (NOON + at * 100 * MS, book)
    });
    crate::common::publish(&store, "book", &types.get("Book").unwrap(), books);
    store.close().unwrap();
    for sql in [
        "SELECT count(*), sum(bid) FROM (SELECT unnest(bids) AS bid FROM book)",
        "SELECT symbol, count(*), count(ask), sum(bid * ask) FROM (SELECT symbol, unnest(bids) AS bid, unnest(asks) AS ask FROM book) GROUP BY 1",
        "SELECT date_bin('1 minute', time), spread, max(bid) FROM book, unnest(bids) AS bid WHERE bid > 20 GROUP BY 1, 2",
        "SELECT bid % 5, count(*) FROM book, unnest(bids) AS bid WHERE spread = 1 GROUP BY 1",
        "SELECT symbol, sum(l.price * l.size) FROM book, unnest(levels) AS l GROUP BY 1",
    ] {
        assert_same_with_shortcut(dir.path(), sql, "unnest=");
    }
}
