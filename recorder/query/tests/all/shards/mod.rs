//! Queries over three groups, compared with those of one store that has all rows.
//!
//! The groups `a`, `b` and `c` (0 to 2) of a sharded cluster each own a part of the series, and
//! `alone` is the store that has everything. Most tests use the 20 minutes of data of [`plant`].

pub mod cluster;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::Value as Json;
use tidewire_influxql::result::{Epoch, QueryResult, json};
use tidewire_influxql::{Options, Scan};
use tidewire_query::rollup::{Builder, Spec};
use tidewire_query::{ClusterFeed, Engine, Live, QueryError, ReadScope};
use tidewire_store::replication::shards::{Assignment, Move, Owners, Sharding, Share};
use tidewire_store::{DATABASE, Rollup, StoreError, TableName, Value};

use crate::common::{MS, NOON, SECOND, run_sql};
use cluster::{Cluster, Recorder};

const MINUTE: i64 = 60 * SECOND;
/// Group `a` owns everything until 12:05. Then all three share the series, and at 12:12 `b` and `c`
/// swap theirs.
const EPOCHS: [i64; 2] = [NOON + 5 * MINUTE, NOON + 12 * MINUTE];

/// 20 minutes from noon. No two series have a row at the same time.
fn times(series: i64, step: i64) -> impl Iterator<Item = i64> {
    (NOON + series * MS..NOON + 20 * MINUTE).step_by(step as usize)
}

/// Nine series in each of the tables `cpu` and `disk` and the topic `pumps`, partly in files.
fn plant() -> Cluster {
    let cluster = Cluster::new(EPOCHS);
    for series in 0..9 {
        let point = format!("p{series}");
        let host = ["x", "y", "z z"][series as usize % 3];
        cluster.write("cpu", &[("point", &point), ("host", host)], times(series, SECOND), |time| {
            cpu_fields(series, time)
        });
        let disk = format!("d{series}");
        cluster.write("disk", &[("name", &disk)], times(series, MINUTE), |time| {
            vec![("used", Value::Integer((time - NOON) / MINUTE + series))]
        });
        cluster.record_pumps("pumps", &point, times(series, 10 * SECOND));
        if series == 5 {
            cluster.stores().for_each(|store| store.seal().unwrap());
        }
    }

    write_to_single_groups(&cluster);
    cluster.groups[0].store.seal().unwrap();
    cluster
}

fn cpu_fields(series: i64, time: i64) -> Vec<(&'static str, Value<'static>)> {
    let number = (time - NOON) / SECOND * 7 % 101 + series;
    let mut fields = vec![("idle", Value::Float(number as f64 / 4.0))];
    if number % 3 == 0 {
        fields.push(("note", Value::Text(["u", "vv"][number as usize % 2])));
    }

    fields
}

/// Writes what only one group has: a tag, a field, each kind of a field, a table and a topic.
fn write_to_single_groups(cluster: &Cluster) {
    let late = || times(20, SECOND).filter(|time| *time > EPOCHS[1]).take(50);
    let [a, b, c] = [0, 1, 2].map(|group| cluster.point_of(group, EPOCHS[1]));
    cluster.write("cpu", &[("point", &b), ("rack", "r")], late(), |_| {
        vec![("fan", Value::Boolean(true))]
    });
    cluster
        .write("mixed", &[("point", &a)], late(), |time| vec![("level", Value::Integer(time % 7))]);
    cluster.write("mixed", &[("point", &b)], late().map(|time| time + 1), |_| {
        vec![("level", Value::Float(0.5))]
    });
    cluster.write("mixed", &[("point", &c)], late().map(|time| time + 2), |_| {
        vec![("level", Value::Text("low"))]
    });
    cluster.write("lone", &[("point", &c)], late(), |_| vec![("value", Value::Unsigned(3))]);
    cluster.record_pumps("rt/scan", &b, late());
}

// Several tests use these statements of `SQL`.
const COUNT_CPU: &str = "SELECT count(*), min(time), max(time) FROM cpu";
const BY_HOST: &str =
    "SELECT host, count(note), max(note), avg(idle) FROM cpu GROUP BY host ORDER BY host";
const BY_BUCKET: &str = "SELECT date_bin(INTERVAL '7 minutes', time) AS t, point, sum(idle) \
                         FROM cpu GROUP BY t, point ORDER BY t, point";
const ENDS_BY_POINT: &str = "SELECT point, first_value(idle ORDER BY time), \
                             last_value(idle ORDER BY time) \
                             FROM cpu WHERE rack IS NULL GROUP BY point ORDER BY point";
const SUM_OF_MIXED: &str = "SELECT sum(level), min(level), count(level_string) FROM mixed";

const SQL: [&str; 27] = [
    // Scans and aggregates.
    COUNT_CPU,
    "SELECT count(*), min(time), max(time) FROM pumps",
    "SELECT * FROM cpu WHERE idle > 25 OR fan ORDER BY time",
    BY_HOST,
    BY_BUCKET,
    ENDS_BY_POINT,
    "SELECT count(DISTINCT idle), median(idle) FROM cpu WHERE idle > 1",
    // Conditions and limits.
    "SELECT sum(idle) FROM cpu WHERE time < '2026-01-31T12:04:59Z' OR time IS NULL",
    "SELECT count(idle) FROM cpu WHERE point IN ('p1', 'p4') AND time >= '2026-01-31T12:04:00Z'",
    "SELECT count(*) FROM cpu WHERE upper(host) = 'X' AND note LIKE 'v%'",
    "SELECT count(*) FROM cpu WHERE point = 'nowhere'",
    "SELECT count(*) FROM (SELECT idle FROM cpu LIMIT 5000)",
    "SELECT time, idle FROM cpu ORDER BY time DESC LIMIT 4",
    "SELECT time, idle FROM cpu ORDER BY idle DESC NULLS LAST, time LIMIT 4",
    // Functions that follow a series from one owner to the next.
    "SELECT time, lag(CASE WHEN idle > 25 THEN idle END) IGNORE NULLS OVER w, \
     lead(CASE WHEN idle > 25 THEN idle END, 2) IGNORE NULLS OVER w \
     FROM cpu WHERE point = 'p2' AND host = 'z z' WINDOW w AS (ORDER BY time) ORDER BY time",
    "SELECT time, idle - lag(idle) OVER (PARTITION BY point ORDER BY time) \
     FROM cpu WHERE point = 'p2' AND host = 'z z' ORDER BY time",
    "SELECT point, rate(idle, time), integral(idle, time) \
     FROM cpu WHERE host = 'x' GROUP BY point ORDER BY point",
    // Several scans in one statement.
    "SELECT count(*) FROM cpu WHERE idle > (SELECT avg(idle) FROM cpu)",
    "SELECT 'cpu' AS t, count(idle) FROM cpu \
     UNION ALL SELECT 'disk', sum(used) FROM disk ORDER BY t",
    "SELECT count(*), sum(idle) \
     FROM pumps p ASOF JOIN cpu c MATCH_CONDITION (p.time >= c.time) ON p.point = c.point",
    // The other tables and the topics.
    "SELECT sum(used) FROM disk WHERE name = 'd3'",
    "SELECT * FROM mixed ORDER BY time",
    SUM_OF_MIXED,
    "SELECT * FROM lone ORDER BY time",
    "SELECT * FROM pumps WHERE \"motorCurrent\" > 60 ORDER BY time",
    "SELECT point, sum(codes[1]), max(_reception_time) FROM pumps GROUP BY point ORDER BY point",
    "SELECT count(*) FROM \"rt/scan\"",
];

// Several tests use these statements of `INFLUXQL`.
const LEAST_IDLE: &str = "SELECT min(idle) FROM cpu";
const SUM_OF_ONE_DISK: &str = "SELECT sum(used) FROM disk WHERE \"name\" = 'd3'";
const ALL_OF_MIXED: &str = "SELECT * FROM mixed";

const INFLUXQL: [&str; 24] = [
    // Scans, aggregates and selectors.
    "SELECT * FROM cpu WHERE time > '2026-01-31T12:11:50Z' AND time < '2026-01-31T12:12:10Z'",
    "SELECT mean(idle), count(note) \
     FROM cpu WHERE time < '2026-01-31T12:20:00Z' GROUP BY time(7m), host",
    "SELECT sum(idle) \
     FROM cpu WHERE time < '2026-01-31T12:20:00Z' GROUP BY time(1d) tz('Asia/Kolkata')",
    "SELECT max(idle) FROM cpu GROUP BY point",
    LEAST_IDLE,
    "SELECT first(idle), last(note) FROM cpu GROUP BY *",
    "SELECT last(*) FROM cpu GROUP BY point",
    "SELECT last(idle) FROM cpu WHERE idle < 3 GROUP BY point",
    // Limits, and results that depend on the order of the rows.
    "SELECT idle FROM cpu ORDER BY time DESC LIMIT 7 OFFSET 2",
    "SELECT note FROM cpu GROUP BY point LIMIT 150 SLIMIT 3 SOFFSET 2",
    "SELECT difference(idle) FROM cpu WHERE point = 'p2'",
    "SELECT idle FROM cpu WHERE point =~ /^(p1|p3)$/ ORDER BY time DESC",
    "SELECT percentile(idle, 90), integral(idle), spread(idle) \
     FROM cpu WHERE point = 'p4' OR point = 'p5' GROUP BY point",
    "SELECT max(m) FROM (SELECT mean(idle) AS m FROM cpu WHERE host = 'y' GROUP BY point)",
    // The other tables, the topics and the catalog.
    "SELECT count(*) FROM /cpu|disk|lone/",
    SUM_OF_ONE_DISK,
    ALL_OF_MIXED,
    "SELECT sum(level), max(level) FROM mixed",
    "SELECT mean(\"accel.x\"), last(state) FROM pumps GROUP BY point",
    "SELECT count(note) FROM \"/scan\"",
    "SHOW MEASUREMENTS",
    "SHOW FIELD KEYS",
    "SHOW TAG VALUES WITH KEY IN (host, rack, point)",
    "SHOW SERIES FROM cpu WHERE time < '2026-01-31T12:06:00Z'",
];

fn influxql(
    recorder: &Recorder,
    text: &str,
    scope: &ReadScope,
) -> Result<QueryResult, tidewire_influxql::QueryError> {
    let statement = tidewire_influxql::parse(text).unwrap().remove(0);
    recorder.influx.run_for(&statement, None, &Options::default(), scope, &|| false)
}

/// Equal but for the order in which numbers were added.
fn is_same(one: &Json, other: &Json) -> bool {
    match (one, other) {
        (Json::Array(one), Json::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(a, b)| is_same(a, b))
        }
        (Json::Object(one), Json::Object(other)) => {
            one.keys().eq(other.keys())
                && one.values().zip(other.values()).all(|(a, b)| is_same(a, b))
        }
        _ => match one.as_f64().zip(other.as_f64()) {
            Some((a, b)) => (a - b).abs() <= 1e-9 * a.abs().max(1.0),
            None => one == other,
        },
    }
}

fn sql_as_json(recorder: &Recorder, text: &str) -> Json {
    let table = run_sql(&recorder.engine, text);
    assert!(!table.is_empty(), "{text}");

    table.rows().map(Json::from).chain([table.columns().into()]).collect()
}

fn influxql_as_json(recorder: &Recorder, text: &str) -> Json {
    let result = influxql(recorder, text, &ReadScope::all())
        .unwrap_or_else(|error| panic!("{text}\n{error}"));
    assert!(!result.series.is_empty(), "{text}");

    serde_json::from_slice(&json(&[Ok(result)], Epoch::Nanoseconds)).unwrap()
}

/// Asserts that statements in SQL and in InfluxQL have rows, and the same ones as without shards.
fn assert_same_as_alone(cluster: &Cluster, statements: &[&str], influx: &[&str]) {
    let check = |text: &str, run: fn(&Recorder, &str) -> Json| {
        // The length of the text spreads the statements over the groups.
        let sharded = run(&cluster.groups[text.len() % 3], text);
        let alone = run(&cluster.alone, text);
        assert!(
            is_same(&sharded, &alone),
            "{text}\nsharded: {:.1500}\nalone:   {:.1500}",
            sharded.to_string(),
            alone.to_string()
        );
    };

    for text in statements {
        check(text, sql_as_json);
    }

    for text in influx {
        check(text, influxql_as_json);
    }
}

/// The name, the row count, the times and the points of each table.
fn table_listing(engine: &Engine) -> Vec<Vec<Json>> {
    let mut rows: Vec<Vec<Json>> = run_sql(engine, "SHOW TABLES").rows().collect();

    // The size in bytes depends on how the rows are spread.
    for row in &mut rows {
        row.remove(3);
    }

    rows.sort_by_key(|row| row[0].to_string());
    rows
}

#[test]
fn a_pattern_reads_the_topics_of_all_groups() {
    let cluster = plant();

    // Only the owner of this point knows the topic.
    cluster.record_pumps("pumps2", "p1", times(0, 10 * SECOND));
    let by_topic =
        r#"SELECT topic, point, count(*), avg(accel.x) FROM "pump*" GROUP BY 1, 2 ORDER BY 1, 2"#;
    assert_same_as_alone(
        &cluster,
        &[by_topic, r#"SELECT count(*) FROM "pump*" WHERE topic = 'pumps2'"#],
        &[],
    );
}

#[test]
fn results_equal_those_of_one_store() {
    let cluster = plant();

    assert_same_as_alone(&cluster, &SQL, &INFLUXQL);

    let engine = &cluster.groups[0].engine;
    let alone = &cluster.alone.engine;
    assert_eq!(table_listing(engine), table_listing(alone));
    assert_eq!(engine.topics().unwrap(), alone.topics().unwrap());

    let text = "SELECT count(idle) FROM cpu WHERE point = 'p1' GROUP BY time(5m)";
    assert_eq!(engine.influxql(text).unwrap().to_csv(), alone.influxql(text).unwrap().to_csv());

    let scope = ReadScope::only(["lone".to_owned()]);
    assert!(matches!(
        engine.sql_for("SELECT * FROM cpu", &scope),
        Err(QueryError::UnknownTable { .. })
    ));

    // A series that needs several pages.
    cluster.write("long", &[("point", "p1")], times(0, 6 * MS), |time| {
        vec![("v", Value::Integer(time / MS % 999))]
    });
    assert_same_as_alone(
        &cluster,
        &[],
        &[
            "SELECT sum(v), count(v) FROM long WHERE v > 5",
            "SELECT elapsed(v) FROM long WHERE v < 3",
        ],
    );
}

#[test]
fn aggregates_run_in_the_groups() {
    let cluster = plant();

    let engine = &cluster.groups[0].engine;
    let plan = run_sql(engine, &format!("EXPLAIN {BY_HOST}")).to_csv();
    assert!(
        plan.contains("Recorders: a:1, b:1, c:1") && plan.contains("groups=[a, b, c] of 3"),
        "{plan}"
    );

    // If a task failed, the rows would be read on a connection for each partition. The tasks take
    // one for each group.
    run_sql(engine, COUNT_CPU);
    let before = cluster.connections();

    for text in [BY_HOST, BY_BUCKET, ENDS_BY_POINT] {
        run_sql(engine, text);
    }

    assert_eq!(cluster.connections() - before, 9);

    // The replicas of a group share a large scan.
    let early = times(0, MS / 2).take_while(|time| *time < EPOCHS[0]);
    cluster.write("long", &[("point", "p1")], early, |time| {
        vec![("v", Value::Integer(time / MS % 999))]
    });
    let text = "SELECT sum(v), count(v) FROM long WHERE v > 5";
    let plan = run_sql(engine, &format!("EXPLAIN {text}")).to_csv();
    assert!(plan.contains("Recorders: a:1, a:2"), "{plan}");
    assert_same_as_alone(&cluster, &[text], &[]);
}

#[test]
fn zeros_of_both_signs_in_several_groups_are_one_value() {
    let cluster = Cluster::new(EPOCHS);
    for (group, level) in (0..).zip([0.0, -0.0, 1.0]) {
        let point = cluster.point_of(group, EPOCHS[1]);
        let time = EPOCHS[1] + SECOND;
        cluster.write("tanks", &[("point", &point)], [time].into_iter(), |_| {
            vec![("level", Value::Float(level))]
        });
    }

    let engine = &cluster.groups[0].engine;
    for (text, expected) in [
        ("SELECT count(*) AS n FROM tanks GROUP BY level ORDER BY n", "n\n1\n2\n"),
        ("SELECT count(DISTINCT level) AS n FROM tanks", "n\n2\n"),
        ("SELECT count(*) AS n FROM tanks WHERE level = 0", "n\n2\n"),
    ] {
        assert_eq!(run_sql(engine, text).to_csv(), expected, "{text}");
    }
}

#[test]
fn a_condition_on_the_key_asks_one_group() {
    let cluster = plant();

    let recorder = &cluster.groups[0];
    let point = cluster.point_of(1, EPOCHS[1]);
    let late = "time >= '2026-01-31T12:12:00Z'";

    for (condition, groups) in [
        (format!("cpu WHERE point = '{point}' AND {late}"), "[b]"),
        (format!("pumps WHERE point = '{point}' AND {late}"), "[b]"),
        (format!("cpu WHERE point = '{point}'"), "[a, b, c]"),
        ("cpu WHERE time < '2026-01-31T12:05:00Z'".to_owned(), "[a]"),
        (format!("cpu WHERE host = 'x' AND {late}"), "[a, b, c]"),
    ] {
        let plan =
            run_sql(&recorder.engine, &format!("EXPLAIN SELECT * FROM {condition}")).to_csv();
        assert!(plan.contains(&format!("groups={groups} of 3")), "{condition}\n{plan}");
    }

    let plan = run_sql(
        &recorder.engine,
        &format!("EXPLAIN SELECT * FROM disk WHERE name = 'd1' AND {late}"),
    )
    .to_csv();
    assert!(
        ["a", "b", "c"].iter().any(|group| plan.contains(&format!("groups=[{group}]"))),
        "{plan}"
    );

    assert_other_groups_are_not_asked(&cluster, &point, late);
    assert_new_tables_and_columns_are_seen(&cluster, late);
}

/// Group `b` owns `point` at the times of the condition `late`.
fn assert_other_groups_are_not_asked(cluster: &Cluster, point: &str, late: &str) {
    let recorder = &cluster.groups[0];

    // Now and then a query also refreshes the descriptions of the others, so it gets several tries.
    let text = format!("SELECT count(idle) FROM cpu WHERE point = '{point}' AND {late}");
    let asks_one = |run: &dyn Fn()| {
        (0..20).any(|_| {
            run();
            cluster.take_asked_groups() == [false, true, false]
        })
    };
    assert!(asks_one(&|| drop(run_sql(&recorder.engine, &text))));
    assert!(asks_one(&|| drop(influxql(recorder, &text, &ReadScope::all()).unwrap())));
}

fn assert_new_tables_and_columns_are_seen(cluster: &Cluster, late: &str) {
    let other = cluster.point_of(2, EPOCHS[1]);
    for (table, field) in [("new", "v"), ("cpu", "extra")] {
        assert_same_as_alone(cluster, &[SUM_OF_MIXED], &[SUM_OF_ONE_DISK]);
        cluster.write(table, &[("point", &other)], EPOCHS[1]..EPOCHS[1] + 1, |_| {
            vec![(field, Value::Float(1.0))]
        });
        let text = format!("SELECT sum({field}) FROM {table} WHERE point = '{other}' AND {late}");
        assert_same_as_alone(cluster, &[&text], &[&text]);
    }
}

#[test]
fn a_query_that_needs_a_failed_group_names_it() {
    let cluster = plant();

    assert_same_as_alone(&cluster, &SQL[..4], &INFLUXQL[..2]);

    // Lost connections are made again.
    cluster.disconnect(2);
    assert_same_as_alone(&cluster, &SQL[..4], &INFLUXQL[..2]);

    cluster.set_down(&[2]);
    assert_queries_of_group_c_fail(&cluster.groups[0]);
    assert_other_groups_still_answer(&cluster);

    let text = "SELECT count(idle) AS n FROM cpu";
    assert_partial_count_lacks_group_c(&cluster, text);

    cluster.set_down(&[]);
    assert_same_as_alone(&cluster, &[text, SUM_OF_MIXED], &[text, ALL_OF_MIXED]);
}

fn blames_group_c(error: &StoreError) -> bool {
    matches!(error, StoreError::GroupUnavailable { group, .. } if group == "c")
}

fn assert_queries_of_group_c_fail(recorder: &Recorder) {
    for text in [
        COUNT_CPU,
        BY_HOST,
        "SELECT * FROM lone",
        "SELECT level_string FROM mixed",
        "SHOW TABLES",
        "DESCRIBE cpu",
    ] {
        let result = recorder.engine.sql_past_damage(text);
        assert!(
            matches!(&result, Err(QueryError::Store { source, .. }) if blames_group_c(source)),
            "{text}: {result:?}"
        );
    }

    for text in [
        LEAST_IDLE,
        "SELECT * FROM lone",
        "SELECT level_string FROM mixed",
        "SHOW MEASUREMENTS",
        "DELETE FROM cpu",
    ] {
        let error = influxql(recorder, text, &ReadScope::all()).expect_err(text);
        let source = std::error::Error::source(&error).and_then(|source| source.downcast_ref());
        assert!(source.is_some_and(blames_group_c), "{text}: {error}");
    }

    // Reading series fails even if partial results are allowed.
    let partial = ReadScope::all().partial(true);
    let read = recorder.influx.read_series(
        DATABASE,
        &partial,
        |_| true,
        |_, _| ControlFlow::<()>::Continue(()),
    );
    assert!(read.is_err());
}

fn assert_other_groups_still_answer(cluster: &Cluster) {
    let point = cluster.point_of(1, EPOCHS[1]);
    let text = format!(
        "SELECT count(idle) FROM cpu WHERE point = '{point}' AND time > '2026-01-31T12:12:00Z'"
    );
    let others = [&text, "SELECT count(idle) FROM cpu WHERE time < '2026-01-31T12:05:00Z'"];
    assert_same_as_alone(cluster, &others, &others);
}

/// `text` counts the rows of `cpu` as `n`, in both languages.
fn assert_partial_count_lacks_group_c(cluster: &Cluster, text: &str) {
    let recorder = &cluster.groups[0];
    let partial = ReadScope::all().partial(true);
    let tables_of_c = cluster.groups[2].store.tables();
    let rows_of_c = tables_of_c
        .view(&TableName::new("cpu"), &(0..=i64::MAX))
        .unwrap()
        .unwrap()
        .count()
        .unwrap();

    // Nine series have a row in each of 1,200 seconds.
    let expected = 9 * 1200 - rows_of_c;

    let table = recorder.engine.sql_for(text, &partial).unwrap();
    assert_eq!(table.value(0, "n"), Some(expected.into()));

    let unavailable = "group c of the cluster is unavailable";
    assert!(matches!(table.damaged(), [message] if message.starts_with(unavailable)));

    let result = influxql(recorder, text, &partial).unwrap();
    assert_eq!(result.series[0].values[1], tidewire_influxql::Value::Integer(expected as i64));
    assert!(
        matches!(&result.warnings[..], [message] if message.contains("group c")),
        "{:?}",
        result.warnings
    );
    assert_eq!(recorder.engine.listing(&partial).unwrap().missing.len(), 1);
}

#[test]
fn a_folder_without_its_cluster_says_what_it_lacks() {
    let cluster = plant();

    let dir = cluster.groups[0].store.dir();
    Share { group: 0, map: (*cluster.map()).clone() }.write(dir).unwrap();
    let engine = Engine::open(dir).unwrap();

    for error in
        [engine.sql_blocking(COUNT_CPU).unwrap_err(), engine.influxql(LEAST_IDLE).unwrap_err()]
    {
        assert!(error.to_string().contains("on other recorders, in group b, c"), "{error}");
    }

    assert!(engine.count("cpu").is_err());
}

#[test]
fn rows_count_once_while_they_move() {
    let cluster = plant();

    // The range cuts blocks, and two epochs.
    let times = NOON + 7 * MINUTE + 1..=NOON + 15 * MINUTE;
    let to = Assignment { sharding: Sharding::default(), owners: Owners::all(0).balanced(&[0, 2]) };
    cluster.change_map(|map| map.moving = Some(Move { times, to }));
    cluster.copy_moved();
    cluster.groups[2].store.seal().unwrap();
    assert_each_row_counts_once(&cluster);

    let old = cluster.map();
    cluster.change_map(|map| map.finish_move());
    for (id, group) in (0..).zip(&cluster.groups) {
        group.store.apply_map(&old, &cluster.map(), id).unwrap();
    }

    assert_each_row_counts_once(&cluster);
}

fn assert_each_row_counts_once(cluster: &Cluster) {
    // The copies give group `a` the other kinds of `mixed` in an order of their own, which can
    // change the names of its columns.
    let without_mixed = |statements: &[&'static str]| {
        statements.iter().copied().filter(|text| !text.contains("mixed")).collect::<Vec<_>>()
    };
    assert_same_as_alone(cluster, &without_mixed(&SQL), &without_mixed(&INFLUXQL));
    assert_eq!(table_listing(&cluster.groups[1].engine), table_listing(&cluster.alone.engine));

    let counts = |recorder: &Recorder| {
        recorder.engine.topics().unwrap().iter().map(|topic| topic.samples).collect::<Vec<_>>()
    };
    assert_eq!(counts(&cluster.groups[1]), counts(&cluster.alone));
}

#[test]
fn deletes_and_drops_find_what_only_another_group_has() {
    let cluster = plant();

    for text in [
        "DELETE FROM cpu WHERE rack = 'r'",
        "DELETE FROM pumps WHERE point = 'p3' AND time > '2026-01-31T12:03:00Z'",
        "DELETE FROM \"/scan\" WHERE time > '2026-01-31T12:12:30Z'",
        "DROP MEASUREMENT lone",
    ] {
        let before = table_listing(&cluster.alone.engine);
        for recorder in [&cluster.groups[0], &cluster.alone] {
            influxql(recorder, text, &ReadScope::all())
                .unwrap_or_else(|error| panic!("{text}\n{error}"));
        }
        assert_ne!(table_listing(&cluster.alone.engine), before, "{text}");
        assert_eq!(
            table_listing(&cluster.groups[1].engine),
            table_listing(&cluster.alone.engine),
            "{text}"
        );
    }
}

/// Reads all series, and returns their times as they came, by table and tag values.
fn read_times_by_series(recorder: &Recorder) -> BTreeMap<(String, Vec<String>), Vec<i64>> {
    let mut times_by_series = BTreeMap::<_, Vec<i64>>::new();
    let read_table = |name: &str, table: &dyn tidewire_influxql::Table| {
        let times = i64::MIN..=i64::MAX;
        table.prepare(&times).unwrap();
        let series = &table.alive();
        let scan = Scan {
            series,
            fields: &[0],
            times,
            newest_first: false,
            enough: None,
            sketches: false,
        };
        let scanned = table.scan(&scan, &mut |series, chunk| {
            let tags: Vec<_> =
                (0..table.tags().len()).map(|tag| table.tag(series, tag).to_owned()).collect();
            times_by_series.entry((name.to_owned(), tags)).or_default().extend(chunk.times);
            ControlFlow::Continue(())
        });
        scanned.map_or_else(ControlFlow::Break, ControlFlow::Continue)
    };

    let read = recorder.influx.read_series(DATABASE, &ReadScope::all(), |_| true, read_table);
    assert!(read.unwrap().is_continue());

    times_by_series
}

#[test]
fn series_are_read_in_order_for_prometheus() {
    let cluster = plant();

    let sharded = read_times_by_series(&cluster.groups[1]);

    // `cpu`, `disk` and `pumps` have nine series each, and six more are in single groups.
    assert_eq!(sharded.len(), 3 * 9 + 6);
    assert!(sharded == read_times_by_series(&cluster.alone));
}

/// Leaves only the rollups of the rows of `cpu` before `until`, in each store on its own.
fn expire_cpu(cluster: &Cluster, until: i64) {
    let cpu = TableName::new("cpu");
    for store in cluster.stores() {
        let replicator = store.replicator();
        store.set_replicator(None);
        let fixed = store.rollups().into_iter().map(|rollup| Rollup { fixed: until, ..rollup });
        store.set_rollups(fixed.collect()).unwrap();
        let series =
            store.tables().view(&cpu, &(0..=until)).unwrap().unwrap().series_in(&(0..=until));
        store.delete(&cpu, &series, &(i64::MIN..=until - 1)).unwrap();
        store.set_replicator(replicator);
    }
}

#[test]
fn rollups_of_all_groups_replace_expired_rows() {
    let cluster = plant();

    // Some windows have rows of two groups.
    let spec = || Spec { tables: "cpu".into(), every: Duration::from_secs(120), keep: None };
    let statements = [
        "SELECT date_bin(INTERVAL '4 minutes', time) AS t, host, avg(idle), count(idle) \
         FROM cpu WHERE host IS NOT NULL GROUP BY t, host ORDER BY t, host",
        "SELECT sum(idle), min(idle) FROM cpu WHERE point = 'p1'",
        "SELECT count(idle) \
         FROM cpu WHERE time >= '2026-01-31T12:04:00Z' AND time < '2026-01-31T12:06:00Z'",
    ];
    let influx = [
        "SELECT mean(idle), count(idle) \
         FROM cpu WHERE time < '2026-01-31T12:20:00Z' GROUP BY time(4m), point",
        "SELECT sum(idle) FROM cpu WHERE point = 'p1'",
        "SELECT max(idle), min(idle) FROM cpu GROUP BY host",
    ];
    let results = |recorder: &Recorder| -> Json {
        statements
            .iter()
            .map(|text| run_sql(&recorder.engine, text).rows().collect::<Json>())
            .collect()
    };
    let raw = results(&cluster.alone);

    // At first only one group has rollups.
    for store in cluster.stores() {
        assert!(Builder::new(store.clone(), vec![spec()]).run_once().unwrap() > 0);
        cluster.alone.store.sync().unwrap();
        assert_same_as_alone(&cluster, &statements, &influx);
    }

    let plan = run_sql(&cluster.groups[0].engine, &format!("EXPLAIN {}", statements[0])).to_csv();
    assert_eq!(plan.matches("ShardScan: \"\"tidewire.rollup_2m.cpu\"\"").count(), 3, "{plan}");

    // The nine series keep the rows of their last six minutes.
    expire_cpu(&cluster, NOON + 14 * MINUTE);
    let remaining = run_sql(&cluster.groups[0].engine, "SELECT idle FROM cpu");
    assert_eq!(remaining.len(), 9 * 6 * 60);
    assert!(is_same(&results(&cluster.groups[0]), &raw));
    assert_same_as_alone(&cluster, &statements, &influx);

    let part_of_window = "SELECT count(idle) FROM cpu \
                          WHERE time >= '2026-01-31T12:04:00Z' AND time < '2026-01-31T12:04:30Z'";
    assert_same_as_alone(
        &cluster,
        &[part_of_window],
        &[part_of_window, "SELECT percentile(idle, 50) FROM cpu", "SELECT stddev(idle) FROM cpu"],
    );
}

#[test]
fn a_feed_has_the_rows_and_samples_of_all_groups() {
    let cluster = Cluster::new(EPOCHS);
    let store = &cluster.groups[0].store;
    let feed = ClusterFeed::new(store);
    let mut live = Live::default();
    let mut seen = Vec::new();
    let points = [0, 1, 2].map(|group| cluster.point_of(group, EPOCHS[1]));

    for point in &points {
        let times = EPOCHS[1]..EPOCHS[1] + 2;
        cluster.write("cpu", &[("point", point)], times.clone(), |_| {
            vec![("idle", Value::Float(1.0))]
        });
        cluster.record_pumps("pumps", point, times);
    }

    // Each of the three groups has two rows and two samples.
    while seen.len() < 12 {
        let events = feed.next(Duration::from_secs(30)).unwrap();
        for table in live.tables(&events, &store.catalog(), &|_| true, 100) {
            let points = tidewire_query::arrow::array::as_string_array(table.rows.column(1));
            seen.extend(points.iter().flatten().map(|point| format!("{} {point}", table.name)));
        }
    }

    let expected = points
        .iter()
        .flat_map(|point| ["cpu", "cpu", "pumps", "pumps"].map(|name| format!("{name} {point}")));
    let mut expected: Vec<String> = expected.collect();
    seen.sort();
    expected.sort();
    assert_eq!(seen, expected);
    assert_eq!(feed.take_lost(), 0);
    assert!(feed.missing().is_empty());

    // The feed gets 30 seconds to notice that a group has gone.
    cluster.set_down(&[1]);
    let reports_loss = || feed.next(Duration::from_millis(10)).is_none() && feed.take_lost() > 0;
    assert!((0..3000).any(|_| reports_loss()));
    assert_eq!(feed.missing(), ["b"]);
}

#[test]
fn the_rows_of_a_wide_table_are_bundled_on_the_coordinator() {
    static FIELDS: LazyLock<Vec<String>> =
        LazyLock::new(|| (0..260).map(|field| format!("v{field:03}")).collect());
    let cluster = Cluster::new(EPOCHS);

    for series in 0..6 {
        let point = format!("p{series}");
        cluster.write("wide", &[("point", &point)], times(series, 4 * MINUTE), |time| {
            let values = ((time - NOON) / MS..).map(Value::Integer);
            FIELDS.iter().map(String::as_str).zip(values).collect()
        });
    }

    let statements = [
        "SELECT * EXCLUDE (v050) FROM wide ORDER BY v100 DESC LIMIT 4",
        "SELECT DISTINCT * FROM wide ORDER BY time",
    ];
    assert_same_as_alone(&cluster, &statements, &[]);
}
