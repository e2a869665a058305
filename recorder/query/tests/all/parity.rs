//! The same data as a topic and as a row table: every feature must give the same result for both.
//!
//! A topic holds samples of an IDL type, and a row table holds tags and fields. Each test builds
//! one [`Fixture`] of either kind, in which the topic's key members are the table's tags.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tidewire_idl::{Encoding, encode};
use tidewire_influxql::result::{Epoch, json as to_json};
use tidewire_query::influxql::Influx;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_query::{Engine, Live, QueryError, ReadScope, Table};
use tidewire_store::{Store, TableName, TopicMeta, Value};

use crate::common::{NOON, SECOND, open_store, parse_type, sample};
use crate::distributed::Cluster;

const IDL: &str = "struct Pump { @key string point; @key string site; \
                   long long bar; double celsius; string note; boolean running; };";

/// The point and the site of each series.
const SERIES: [(&str, &str); 3] = [("p1", "bergen"), ("p1", "oslo"), ("p2", "oslo")];

/// What a sample and a row have in common.
struct Reading<'a> {
    point: &'a str,
    site: &'a str,
    time: i64,
    bar: i64,
    celsius: f64,
    note: &'static str,
    running: bool,
}

/// One reading a second for each series. No two have the same time.
fn readings<'a>(series: &[(&'a str, &'a str)], seconds: std::ops::Range<i64>) -> Vec<Reading<'a>> {
    let mut readings = Vec::new();
    for second in seconds {
        for (index, &(point, site)) in (0..).zip(series) {
            readings.push(Reading {
                point,
                site,
                time: NOON + second * SECOND + index,
                bar: second * (index + 1),
                celsius: (second * 7 + index) as f64 % 101.0 / 4.0,
                note: ["low", "high"][second as usize % 2],
                running: second % 3 > 0,
            });
        }
    }

    readings
}

/// A recording with one topic or row table, `pump`.
struct Fixture {
    is_topic: bool,
    engine: Engine,
    store: Arc<Store>,
    dir: tempfile::TempDir,
}

impl Fixture {
    /// Five minutes of three series. The last minute is still in the journal.
    fn new(is_topic: bool) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(open_store(dir.path()));
        let fixture = Self { is_topic, engine: Engine::open(dir.path()).unwrap(), store, dir };
        fixture.write(&SERIES, 0..240);
        fixture.store.seal().unwrap();
        fixture.write(&SERIES, 240..300);
        fixture
    }

    /// Writes one row a second for each series.
    fn write(&self, series: &[(&str, &str)], seconds: std::ops::Range<i64>) {
        let readings = readings(series, seconds);
        if self.is_topic {
            self.write_samples(readings);
        } else {
            self.write_rows(readings);
        }
        self.store.sync().unwrap();
    }

    fn write_samples(&self, readings: Vec<Reading<'_>>) {
        let ty = parse_type(IDL, "Pump");
        let descriptor = Some((*ty).clone());
        let meta = TopicMeta { keyed: true, descriptor, ..TopicMeta::raw("pump", "Pump") };
        let topic = self.store.register_topic(&meta).unwrap();

        for Reading { point, site, time, bar, celsius, note, running } in readings {
            let values = json!({
                "point": point, "site": site,
                "bar": bar, "celsius": celsius, "note": note, "running": running,
            });
            let value = tidewire_idl::Value::from_json(&ty, &values).unwrap();
            let payload = encode(&ty, &value, Encoding::default()).unwrap();
            self.store.append(topic, &sample(point, time, payload)).unwrap();
        }
    }

    fn write_rows(&self, readings: Vec<Reading<'_>>) {
        let mut batch = self.store.batch();
        for Reading { point, site, time, bar, celsius, note, running } in readings {
            let rows = batch.rows(&TableName::new("pump"));
            let tags = [("point", point), ("site", site)];
            let series = rows.series(tags.into_iter().filter(|(_, value)| !value.is_empty()));
            for (name, value) in [
                ("bar", Value::Integer(bar)),
                ("celsius", Value::Float(celsius)),
                ("note", Value::Text(note)),
                ("running", Value::Boolean(running)),
            ] {
                let column = rows.column(name, value.kind());
                rows.set(column, value);
            }
            rows.end(series, time);
        }
        self.store.write(batch).unwrap();
    }

    fn sql(&self, sql: &str) -> String {
        csv(sql, self.engine.sql_blocking(sql))
    }

    fn influxql(&self, text: &str) -> String {
        csv(text, self.engine.influxql(text))
    }

    /// Runs InfluxQL as the server does.
    fn serve(&self, text: &str) -> String {
        let statement = &tidewire_influxql::parse(text).unwrap()[0];
        let result = Influx::new(self.store.clone()).run(statement, None, &Default::default());
        String::from_utf8(to_json(&[result], Epoch::Seconds)).unwrap()
    }

    fn build_rollups(&self) -> u64 {
        let spec = Spec { tables: "pump".into(), every: Duration::from_secs(60), keep: None };
        Builder::new(self.store.clone(), vec![spec]).run_once().unwrap()
    }
}

fn csv(query: &str, result: Result<Table, QueryError>) -> String {
    result.unwrap_or_else(|error| panic!("{query}\n{error}")).to_csv()
}

/// The topic and the row table.
fn fixtures() -> [Fixture; 2] {
    [true, false].map(Fixture::new)
}

/// Asserts that each query returns rows, and the same ones for both.
fn assert_same(both: &[Fixture; 2], queries: &[&str], run: impl Fn(&Fixture, &str) -> String) {
    for query in queries {
        let [topic, table] = both.each_ref().map(|fixture| run(fixture, query));
        assert!(topic.lines().count() > 1, "{query} returns no rows: {topic}");
        assert_eq!(topic, table, "{query}");
    }
}

const MAX_BY_SITE: &str =
    "SELECT p.site, max(p.bar) FROM pump p WHERE p.point LIKE '%1' GROUP BY p.site ORDER BY 1";

/// Statements that a rollup can answer, and that recorders can share.
const AGGREGATES: [&str; 8] = [
    "SELECT sum(bar) FROM pump WHERE site = 'oslo'",
    MAX_BY_SITE,
    "SELECT point, sum(bar) \
     FROM pump WHERE site <> 'bergen' AND time < '2026-01-31T12:04:45Z' GROUP BY 1 ORDER BY 1",
    "SELECT sum(bar), min(celsius), max(celsius), count(bar) FROM pump",
    "SELECT point, avg(celsius) FROM pump GROUP BY point ORDER BY point",
    "SELECT point, site, sum(bar) FROM pump GROUP BY point, site ORDER BY point, site",
    "SELECT date_bin(INTERVAL '2 minutes', time) AS t, site, max(celsius) \
     FROM pump GROUP BY t, site ORDER BY t, site",
    "SELECT sum(bar) FROM pump WHERE point = 'p1' AND time >= '2026-01-31T12:00:30Z'",
];

const WARM_ROWS: &str = "SELECT * FROM pump WHERE site = 'oslo' AND celsius > 20";
const MINUTES_BY_SITE: &str =
    "SELECT mean(celsius), count(bar), max(bar) FROM pump GROUP BY time(1m), site";
const ENDS_OF_SERIES: &str =
    "SELECT first(note), last(running) FROM pump WHERE point =~ /1$/ GROUP BY point, site";
const SHOW_SITES: &str = "SHOW TAG VALUES FROM pump WITH KEY = site";

const INFLUXQL: [&str; 13] = [
    WARM_ROWS,
    "SELECT bar FROM pump GROUP BY * ORDER BY time DESC LIMIT 2 OFFSET 1",
    MINUTES_BY_SITE,
    ENDS_OF_SERIES,
    "SELECT percentile(celsius, 90), spread(bar) FROM pump GROUP BY point",
    "SELECT derivative(bar, 1m) FROM pump WHERE point = 'p2' LIMIT 3",
    "SELECT max(s) FROM (SELECT sum(bar) AS s FROM /^pu/ GROUP BY site)",
    "SELECT count(bar) FROM pump GROUP BY time(1d) tz('Europe/Oslo')",
    "SHOW MEASUREMENTS",
    "SHOW TAG KEYS FROM pump",
    "SHOW FIELD KEYS FROM pump",
    SHOW_SITES,
    "SHOW SERIES",
];

#[test]
fn sql() {
    let both = fixtures();
    assert_same(&both, &AGGREGATES, Fixture::sql);

    let queries = [
        // Scans, limits and conditions.
        "SELECT * FROM pump ORDER BY time",
        "SELECT count(*), min(time), max(time) FROM pump",
        "SELECT count(*) FROM (SELECT bar FROM pump LIMIT 7)",
        "SELECT time, bar \
         FROM pump WHERE celsius > 24 AND running ORDER BY time DESC LIMIT 5 OFFSET 2",
        "SELECT count(*) \
         FROM pump WHERE time BETWEEN '2026-01-31T12:03:50Z' AND '2026-01-31T12:04:10Z'",
        "SELECT count(*) FROM pump WHERE point IN ('p2', 'p9') OR point = 'p8'",
        "SELECT count(*) FROM pump WHERE point LIKE '%1' AND site <> 'oslo'",
        "SELECT count(*) FROM pump WHERE point > 'p9'",
        // Aggregates, windows and functions of time.
        "SELECT DISTINCT ON (point, site) point, site, note \
         FROM pump ORDER BY point, site, time DESC",
        "SELECT median(celsius), count(DISTINCT note) FROM pump",
        "SELECT rate(bar) OVER w, moving_average(celsius, 4) OVER w, \
         lag(note) OVER w, lead(note) IGNORE NULLS OVER w \
         FROM pump WINDOW w AS (PARTITION BY point, site ORDER BY time) ORDER BY time",
        "SELECT integral(celsius, time) FROM pump WHERE point = 'p2'",
        "SELECT time_bucket_gapfill(INTERVAL '2 minutes', time) AS t, locf(max(bar)) \
         FROM pump WHERE time < '2026-01-31T12:10:00Z' GROUP BY t ORDER BY t",
        "SELECT a.time, b.bar FROM pump a ASOF JOIN pump b MATCH_CONDITION (a.time > b.time) \
         ON a.site = b.site WHERE a.point = 'p2' ORDER BY a.time",
        "SELECT date_trunc('day', time AT TIME ZONE 'Europe/Oslo') AS day, count(*) \
         FROM pump GROUP BY day",
        // The columns and their types.
        "SELECT column_name, data_type \
         FROM information_schema.columns WHERE table_name = 'pump' ORDER BY ordinal_position",
    ];
    assert_same(&both, &queries, Fixture::sql);
}

#[test]
fn push_down_and_statistics() {
    for fixture in fixtures() {
        let plan = |sql: &str| fixture.sql(&format!("EXPLAIN {sql}"));
        let exact = plan(
            "SELECT bar FROM pump WHERE point = 'p1' AND time > '2026-01-31T12:01:00Z' LIMIT 3",
        );
        assert!(
            exact.contains("\"\"pump\"\" columns=[bar]") && exact.contains(" time>="),
            "{exact}"
        );
        assert!(exact.contains(" limit=3") && !exact.contains("FilterExec"), "{exact}");

        let bounded = plan("SELECT bar FROM pump WHERE celsius > 24");
        assert!(bounded.contains("celsius in [24, inf]"), "{bounded}");

        let counted = plan("SELECT count(*), min(time), max(time) FROM pump");
        assert!(!counted.contains("columns=["), "{counted}");

        let pruned = plan("SELECT bar FROM pump WHERE point LIKE '%2'");
        let expected = if fixture.is_topic { r#"points=[""p2""]"# } else { "series=1 of 3" };
        assert!(pruned.contains(expected), "{pruned}");
    }
}

#[test]
fn influxql() {
    let both = fixtures();
    assert_same(&both, &INFLUXQL, Fixture::influxql);

    for text in [
        WARM_ROWS,
        ENDS_OF_SERIES,
        SHOW_SITES,
        "SELECT bar FROM missing",
        "SELECT max(bar) FROM autogen.pump",
    ] {
        assert_eq!(both[0].serve(text), both[1].serve(text), "{text}");
    }

    let errors =
        both.each_ref().map(|fixture| fixture.engine.influxql("SELECT bar FROM pmp").unwrap_err());
    assert_eq!(errors[0].to_string(), errors[1].to_string());
}

#[test]
fn deletion() {
    let both = fixtures();
    for fixture in &both {
        fixture.serve("DELETE FROM pump WHERE site = 'oslo' AND time < '2026-01-31T12:04:30Z'");
        fixture.store.sync().unwrap();

        // Bergen keeps all its rows, and the two series of Oslo their last 30 seconds.
        assert_eq!(fixture.engine.count("pump").unwrap(), 300 + 2 * 30);
    }

    assert_same(&both, &AGGREGATES, Fixture::sql);
}

#[test]
fn table_handles() {
    for Fixture { is_topic, engine, store, dir } in fixtures() {
        drop(store);
        let table = engine.table("pump").unwrap();
        assert_eq!(table.row_noun(), if is_topic { "sample" } else { "row" });
        assert_eq!((table.measurement(), table.was_written()), ("pump".into(), true));
        assert_eq!(table.tags().unwrap(), ["point", "site"]);

        // The handle supplies the table, whichever one the statement names.
        let delete = |text| table.deletion(&tidewire_influxql::parse(text).unwrap()[0]);
        assert!(delete("DELETE FROM other WHERE bar > 1").is_err(), "bar is a field");
        let deletion = delete("DELETE FROM other WHERE site = 'oslo'").unwrap();
        let store = open_store(dir.path());
        let reader = tidewire_store::StoreReader::open(dir.path()).unwrap();
        assert_eq!(table.count_deleted(&deletion, &reader).unwrap(), (600, 0));
        store.delete_where(&deletion).unwrap();
        store.sync().unwrap();
        assert_eq!(engine.count("pump").unwrap(), 300);

        let count_fields = |_: &str, table: &dyn tidewire_influxql::Table| {
            ControlFlow::Break(table.fields().len())
        };
        let read = Influx::new(store.into()).read_series(
            "tidewire",
            &ReadScope::all(),
            |_| true,
            count_fields,
        );
        assert_eq!(read.unwrap(), ControlFlow::Break(4));

        table.drop_from(&open_store(dir.path())).unwrap();
        assert!(
            engine.tables().unwrap().iter().all(|table| engine.count(table.name()).unwrap() == 0)
        );
    }
}

#[test]
fn rollups() {
    let both = fixtures();
    for fixture in &both {
        let results = || {
            (AGGREGATES.map(|text| fixture.sql(text)), INFLUXQL.map(|text| fixture.influxql(text)))
        };
        let raw = results();

        // Three series have five minutes each.
        assert_eq!(fixture.build_rollups(), 3 * 5);
        assert_eq!(results(), raw);
        for sql in AGGREGATES {
            let plan = fixture.sql(&format!("EXPLAIN {sql}"));
            assert!(plan.contains("rollup_1m.pump"), "{sql}\n{plan}");
        }
    }

    let stored = r#"SELECT * FROM "tidewire.rollup_1m.pump" ORDER BY time, point, site"#;
    assert_same(&both, &[stored], Fixture::sql);
}

#[test]
fn continuous_queries() {
    let sql = "SELECT date_bin(INTERVAL '1 minute', time) AS time, site, sum(bar) AS bar \
               FROM pump GROUP BY 1, 2 ORDER BY 1, 2";
    let [topic, table] = fixtures().map(|Fixture { engine, dir: _dir, store: _store, .. }| {
        let query = engine.continuous(sql).unwrap();
        let rows =
            engine.run_continuous(&query, NOON + 60 * SECOND, NOON + 180 * SECOND, 0).unwrap();
        (query, rows)
    });
    let (_, topic_rows) = &topic;
    assert_eq!(topic_rows.len(), 4);
    assert_eq!(topic, table);
}

#[test]
fn read_scopes() {
    for fixture in fixtures() {
        fixture.build_rollups();
        let engine = &fixture.engine;
        let sql = MAX_BY_SITE;
        let text = MINUTES_BY_SITE;
        let [allowed, denied] =
            ["pump", "valve*"].map(|pattern| ReadScope::only([pattern.to_owned()]));

        assert_eq!(csv(sql, engine.sql_for(sql, &allowed)), fixture.sql(sql));
        assert_eq!(csv(text, engine.influxql_for(text, &allowed)), fixture.influxql(text));
        assert_eq!(engine.sql_for("SHOW TABLES", &allowed).unwrap().len(), 1);
        assert_eq!(engine.sql_for("SHOW TABLES", &denied).unwrap().len(), 0);

        // What a scope hides seems not to exist. It also hides the rollup's own table.
        for result in [
            engine.sql_for(sql, &denied),
            engine.influxql_for(text, &denied),
            engine.sql_for("SELECT * FROM tidewire.rollup_1m.pump", &allowed),
            engine.influxql_for("SELECT * FROM rollup_1m.pump", &allowed),
        ] {
            assert!(matches!(result, Err(QueryError::UnknownTable { .. })), "{result:?}");
        }
    }
}

#[test]
fn distributed_queries() {
    for fixture in fixtures() {
        let peers = Arc::new(Cluster::default());
        let engines = [(); 3].map(|()| peers.join(fixture.dir.path()));
        let filtered = "SELECT count(bar) FROM pump WHERE point LIKE '%1' AND celsius > 3";
        for sql in AGGREGATES.into_iter().chain([filtered]) {
            assert_eq!(csv(sql, engines[0].sql_blocking(sql)), fixture.sql(sql), "{sql}");
            let plan = csv(sql, engines[0].sql_blocking(&format!("EXPLAIN {sql}")));
            assert!(plan.contains("Recorders: "), "{plan}");
        }
        assert_eq!(peers.failures(), 0);
    }
}

#[test]
fn listing_and_live_rows() {
    let [topic, table] = fixtures().map(|fixture| {
        let listed = fixture.engine.sql_blocking("SHOW TABLES").unwrap();
        let listed = ["topic", "samples", "first", "last"].map(|column| listed.value(0, column));
        assert_eq!(listed[1], Some(Json::from(900)));

        let feed = fixture.store.subscribe();
        fixture.write(&SERIES[..1], 300..301);
        let events = feed.next(Duration::from_secs(60)).unwrap();
        let live = Live::default().tables(&events, &fixture.store.catalog(), &|_| true, 10);
        (listed, live[0].name.clone(), live[0].rows.columns().to_vec())
    });
    assert_eq!(topic, table);
}

/// The differences that follow from the data models.
#[test]
fn intended_differences() {
    let both = fixtures();

    // A row replaces the one of the same series and time. A sample does so for InfluxQL only.
    for fixture in &both {
        fixture.write(&SERIES[..1], 0..1);
    }

    let counts = both.each_ref().map(|fixture| fixture.sql("SELECT count(bar) AS n FROM pump"));
    assert_eq!(counts, ["n\n901\n", "n\n900\n"]);
    assert_same(&both, &["SELECT count(bar) FROM pump"], Fixture::influxql);

    // A key member can be an empty string, and a tag cannot. Rollups keep the difference.
    for fixture in &both {
        fixture.write(&[("p3", "")], 100..101);
    }

    let sql = "SELECT site IS NULL AS missing, n \
               FROM (SELECT site, count(bar) AS n FROM pump GROUP BY site) ORDER BY n LIMIT 1";
    for _ in 0..2 {
        let found = both.each_ref().map(|fixture| fixture.sql(sql));
        assert_eq!(found, ["missing,n\nfalse,1\n", "missing,n\ntrue,1\n"]);
        for fixture in &both {
            fixture.build_rollups();
        }
    }
}

/// Tags are strings, so a rollup must give other keys their type back.
#[test]
fn rollups_restore_keys_of_other_types() {
    let Fixture { engine, store, dir: _dir, .. } = &Fixture::new(true);
    let ty = parse_type("struct T { @key long line; @key boolean spare; double bar; };", "T");
    let meta = TopicMeta { descriptor: Some((*ty).clone()), ..TopicMeta::raw("lines", "T") };
    let topic = store.register_topic(&meta).unwrap();

    for i in 0..200 {
        let values = json!({"line": i % 12 - 1, "spare": i % 5 == 0, "bar": i});
        let value = tidewire_idl::Value::from_json(&ty, &values).unwrap();
        let payload = encode(&ty, &value, Encoding::default()).unwrap();
        store
            .append(topic, &sample(["p1", ""][i as usize % 2], NOON + i * SECOND, payload))
            .unwrap();
    }
    store.sync().unwrap();
    let sql = "SELECT point, line + 1, spare, n FROM (SELECT point, line, spare, sum(bar) AS n \
               FROM lines WHERE line < 9 AND point <> 'p2' GROUP BY 1, 2, 3) ORDER BY 2, 3";
    let raw = engine.sql_blocking(sql).unwrap().to_json();

    let spec = Spec { tables: "lines".into(), every: Duration::from_secs(60), keep: None };
    Builder::new(store.clone(), vec![spec]).run_once().unwrap();

    assert!(csv(sql, engine.sql_blocking(&format!("EXPLAIN {sql}"))).contains("rollup_1m.lines"));
    assert_eq!(engine.sql_blocking(sql).unwrap().to_json(), raw);
}
