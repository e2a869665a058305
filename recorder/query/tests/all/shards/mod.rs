//! Queries over three groups, compared with those of one store that has all rows.

pub mod cluster;

use std::ops::ControlFlow;
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::Value as Json;
use tidewire_influxql::result::{Epoch, QueryResult, json};
use tidewire_influxql::{Options, Scan};
use tidewire_query::rollup::{Builder, Spec};
use tidewire_query::{ClusterFeed, Engine, Live, QueryError, ReadScope, Table};
use tidewire_store::replication::shards::{Assignment, Move, Owners, Sharding, Share};
use tidewire_store::{DATABASE, Rollup, StoreError, TableName, Value};

use crate::common::{MS, NOON};
use cluster::{Cluster, Recorder};

const SECOND: i64 = 1000 * MS;
const MINUTE: i64 = 60 * SECOND;
/// When the owners change.
const EPOCHS: [i64; 2] = [NOON + 5 * MINUTE, NOON + 12 * MINUTE];

/// 20 minutes from noon. No two series have a row at the same time.
fn times(series: i64, step: i64) -> impl Iterator<Item = i64> {
    (NOON + series * MS..NOON + 20 * MINUTE).step_by(step as usize)
}

fn plant() -> Cluster {
    let cluster = Cluster::new(EPOCHS);
    for at in 0..9 {
        let (point, host) = (format!("p{at}"), ["x", "y", "z z"][at as usize % 3]);
        cluster.write(("cpu", &[("point", &point), ("host", host)]), times(at, SECOND), |time| {
            let number = (time - NOON) / SECOND * 7 % 101 + at;
            let note = (number % 3 == 0)
                .then_some(("note", Value::Text(["u", "vv"][number as usize % 2])));
            [("idle", Value::Float(number as f64 / 4.0))].into_iter().chain(note).collect()
        });
        let disk = format!("d{at}");
        cluster.write(("disk", &[("name", &disk)]), times(at, MINUTE), |time| {
            vec![("used", Value::Integer((time - NOON) / MINUTE + at))]
        });
        cluster.record("pumps", &point, times(at, 10 * SECOND));
        if at == 5 {
            cluster.stores().for_each(|store| store.seal().unwrap());
        }
    }
    // What only one group has: a tag, a field, the kinds of a field, a table and a topic.
    let late = || times(20, SECOND).filter(|time| *time > EPOCHS[1]).take(50);
    let [a, b, c] = [0, 1, 2].map(|group| cluster.point_of(group, EPOCHS[1]));
    cluster.write(("cpu", &[("point", &b), ("rack", "r")]), late(), |_| {
        vec![("fan", Value::Boolean(true))]
    });
    cluster
        .write(("mixed", &[("point", &a)]), late(), |it| vec![("level", Value::Integer(it % 7))]);
    cluster.write(("mixed", &[("point", &b)]), late().map(|it| it + 1), |_| {
        vec![("level", Value::Float(0.5))]
    });
    cluster.write(("mixed", &[("point", &c)]), late().map(|it| it + 2), |_| {
        vec![("level", Value::Text("low"))]
    });
    cluster.write(("lone", &[("point", &c)]), late(), |_| vec![("value", Value::Unsigned(3))]);
    cluster.record("rt/scan", &b, late());
    cluster.groups[0].store.seal().unwrap();
    cluster
}

const SQL: [&str; 27] = [
    "SELECT count(*), min(time), max(time) FROM cpu",
    "SELECT count(*), min(time), max(time) FROM pumps",
    "SELECT * FROM cpu WHERE idle > 25 OR fan ORDER BY time",
    "SELECT host, count(note), max(note), avg(idle) FROM cpu GROUP BY host ORDER BY host",
    "SELECT date_bin(INTERVAL '7 minutes', time) AS t, point, sum(idle) FROM cpu GROUP BY t, point ORDER BY t, point",
    "SELECT point, first_value(idle ORDER BY time), last_value(idle ORDER BY time) FROM cpu WHERE rack IS NULL GROUP BY point ORDER BY point",
    "SELECT count(DISTINCT idle), median(idle) FROM cpu WHERE idle > 1",
    "SELECT sum(idle) FROM cpu WHERE time < '2026-01-31T12:04:59Z' OR time IS NULL",
    "SELECT count(idle) FROM cpu WHERE point IN ('p1', 'p4') AND time >= '2026-01-31T12:04:00Z'",
    "SELECT count(*) FROM cpu WHERE upper(host) = 'X' AND note LIKE 'v%'",
    "SELECT count(*) FROM cpu WHERE point = 'nowhere'",
    "SELECT count(*) FROM (SELECT idle FROM cpu LIMIT 5000)",
    "SELECT time, idle FROM cpu ORDER BY time DESC LIMIT 4",
    "SELECT time, idle FROM cpu ORDER BY idle DESC NULLS LAST, time LIMIT 4",
    "SELECT time, lag(CASE WHEN idle > 25 THEN idle END) IGNORE NULLS OVER w, lead(CASE WHEN idle > 25 THEN idle END, 2) IGNORE NULLS OVER w FROM cpu WHERE point = 'p2' AND host = 'z z' WINDOW w AS (ORDER BY time) ORDER BY time",
    "SELECT time, idle - lag(idle) OVER (PARTITION BY point ORDER BY time) FROM cpu WHERE point = 'p2' AND host = 'z z' ORDER BY time",
    "SELECT point, rate(idle, time), integral(idle, time) FROM cpu WHERE host = 'x' GROUP BY point ORDER BY point",
    "SELECT count(*) FROM cpu WHERE idle > (SELECT avg(idle) FROM cpu)",
    "SELECT 'cpu' AS t, count(idle) FROM cpu UNION ALL SELECT 'disk', sum(used) FROM disk ORDER BY t",
    "SELECT count(*), sum(idle) FROM pumps p ASOF JOIN cpu c MATCH_CONDITION (p.time >= c.time) ON p.point = c.point",
    "SELECT sum(used) FROM disk WHERE name = 'd3'",
    "SELECT * FROM mixed ORDER BY time",
    "SELECT sum(level), min(level), count(level_string) FROM mixed",
    "SELECT * FROM lone ORDER BY time",
    "SELECT * FROM pumps WHERE \"motorCurrent\" > 60 ORDER BY time",
    "SELECT point, sum(codes[1]), max(_reception_time) FROM pumps GROUP BY point ORDER BY point",
    "SELECT count(*) FROM \"rt/scan\"",
];

const INFLUXQL: [&str; 24] = [
    "SELECT * FROM cpu WHERE time > '2026-01-31T12:11:50Z' AND time < '2026-01-31T12:12:10Z'",
    "SELECT mean(idle), count(note) FROM cpu WHERE time < '2026-01-31T12:20:00Z' GROUP BY time(7m), host",
    "SELECT sum(idle) FROM cpu WHERE time < '2026-01-31T12:20:00Z' GROUP BY time(1d) tz('Asia/Kolkata')",
    "SELECT max(idle) FROM cpu GROUP BY point",
    "SELECT min(idle) FROM cpu",
    "SELECT first(idle), last(note) FROM cpu GROUP BY *",
    "SELECT last(*) FROM cpu GROUP BY point",
    "SELECT last(idle) FROM cpu WHERE idle < 3 GROUP BY point",
    "SELECT idle FROM cpu ORDER BY time DESC LIMIT 7 OFFSET 2",
    "SELECT note FROM cpu GROUP BY point LIMIT 150 SLIMIT 3 SOFFSET 2",
    "SELECT difference(idle) FROM cpu WHERE point = 'p2'",
    "SELECT idle FROM cpu WHERE point =~ /^(p1|p3)$/ ORDER BY time DESC",
    "SELECT percentile(idle, 90), integral(idle), spread(idle) FROM cpu WHERE point = 'p4' OR point = 'p5' GROUP BY point",
    "SELECT max(m) FROM (SELECT mean(idle) AS m FROM cpu WHERE host = 'y' GROUP BY point)",
    "SELECT count(*) FROM /cpu|disk|lone/",
    "SELECT sum(used) FROM disk WHERE \"name\" = 'd3'",
    "SELECT * FROM mixed",
    "SELECT sum(level), max(level) FROM mixed",
    "SELECT mean(\"accel.x\"), last(state) FROM pumps GROUP BY point",
    "SELECT count(note) FROM \"/scan\"",
    "SHOW MEASUREMENTS",
    "SHOW FIELD KEYS",
    "SHOW TAG VALUES WITH KEY IN (host, rack, point)",
    "SHOW SERIES FROM cpu WHERE time < '2026-01-31T12:06:00Z'",
];

fn sql(engine: &Engine, text: &str) -> Table {
    engine.sql_blocking(text).unwrap_or_else(|error| panic!("{text}\n{error}"))
}

fn influxql(
    on: &Recorder,
    text: &str,
    scope: &ReadScope,
) -> Result<QueryResult, tidewire_influxql::QueryError> {
    let statement = tidewire_influxql::parse(text).unwrap().remove(0);
    on.influx.run_for(&statement, None, &Options::default(), scope, &|| false)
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

fn compare(cluster: &Cluster, statements: &[&str], influx: &[&str]) {
    let check = |text: &str, result: &dyn Fn(&Recorder) -> Json| {
        let (all, one) = (result(&cluster.groups[text.len() % 3]), result(&cluster.alone));
        assert!(
            is_same(&all, &one),
            "{text}\nsharded: {:.1500}\nalone:   {:.1500}",
            all.to_string(),
            one.to_string()
        );
    };
    for text in statements {
        check(text, &|on| {
            let table = sql(&on.engine, text);
            assert!(!table.is_empty(), "{text}");
            table.rows().map(Json::from).chain([table.columns().into()]).collect()
        });
    }
    for text in influx {
        check(text, &|on| {
            let result = influxql(on, text, &ReadScope::all())
                .unwrap_or_else(|error| panic!("{text}\n{error}"));
            assert!(!result.series.is_empty(), "{text}");
            serde_json::from_slice(&json(&[Ok(result)], Epoch::Nanoseconds)).unwrap()
        });
    }
}

/// The name, the row count, the times and the points of each table.
fn tables(engine: &Engine) -> Vec<Vec<Json>> {
    let mut rows: Vec<Vec<Json>> = sql(engine, "SHOW TABLES").rows().collect();
    rows.iter_mut().for_each(|row| drop(row.remove(3)));
    rows.sort_by_key(|row| row[0].to_string());
    rows
}

#[test]
fn a_pattern_reads_the_topics_of_all_groups() {
    let cluster = plant();
    // Only the owner of this point knows the topic.
    cluster.record("pumps2", "p1", times(0, 10 * SECOND));
    let by_topic =
        r#"SELECT topic, point, count(*), avg(accel.x) FROM "pump*" GROUP BY 1, 2 ORDER BY 1, 2"#;
    compare(&cluster, &[by_topic, r#"SELECT count(*) FROM "pump*" WHERE topic = 'pumps2'"#], &[]);
}

#[test]
fn results_equal_those_of_one_store() {
    let cluster = plant();
    compare(&cluster, &SQL, &INFLUXQL);
    let (engine, alone) = (&cluster.groups[0].engine, &cluster.alone.engine);
    assert_eq!(tables(engine), tables(alone));
    assert_eq!(engine.topics().unwrap(), alone.topics().unwrap());
    let text = "SELECT count(idle) FROM cpu WHERE point = 'p1' GROUP BY time(5m)";
    assert_eq!(engine.influxql(text).unwrap().to_csv(), alone.influxql(text).unwrap().to_csv());
    let scope = ReadScope::only(["lone".to_owned()]);
    assert!(matches!(
        engine.sql_for("SELECT * FROM cpu", &scope),
        Err(QueryError::UnknownTable { .. })
    ));

    // A series that needs several pages.
    cluster.write(("long", &[("point", "p1")]), times(0, 6 * MS), |it| {
        vec![("v", Value::Integer(it / MS % 999))]
    });
    compare(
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
    let plan = sql(engine, &format!("EXPLAIN {}", SQL[3])).to_csv();
    assert!(
        plan.contains("Recorders: a:1, b:1, c:1") && plan.contains("groups=[a, b, c] of 3"),
        "{plan}"
    );
    // If a task failed, the rows would be read on a connection for each partition. The tasks take one for each group.
    sql(engine, SQL[0]);
    let before = cluster.connections();
    for text in [SQL[3], SQL[4], SQL[5]] {
        sql(engine, text);
    }
    assert_eq!(cluster.connections() - before, 9);

    // The replicas of a group share a large scan.
    let early = times(0, MS / 2).take_while(|time| *time < EPOCHS[0]);
    cluster.write(("long", &[("point", "p1")]), early, |it| {
        vec![("v", Value::Integer(it / MS % 999))]
    });
    let text = "SELECT sum(v), count(v) FROM long WHERE v > 5";
    let plan = sql(engine, &format!("EXPLAIN {text}")).to_csv();
    assert!(plan.contains("Recorders: a:1, a:2"), "{plan}");
    compare(&cluster, &[text], &[]);
}

#[test]
fn zeros_of_both_signs_in_several_groups_are_one_value() {
    let cluster = Cluster::new(EPOCHS);
    for (group, level) in (0..).zip([0.0, -0.0, 1.0]) {
        let point = cluster.point_of(group, EPOCHS[1]);
        let time = EPOCHS[1] + SECOND;
        cluster.write(("tanks", &[("point", &point)]), [time].into_iter(), |_| {
            vec![("level", Value::Float(level))]
        });
    }
    let engine = &cluster.groups[0].engine;
    for (text, right) in [
        ("SELECT count(*) AS n FROM tanks GROUP BY level ORDER BY n", "n\n1\n2\n"),
        ("SELECT count(DISTINCT level) AS n FROM tanks", "n\n2\n"),
        ("SELECT count(*) AS n FROM tanks WHERE level = 0", "n\n2\n"),
    ] {
        assert_eq!(sql(engine, text).to_csv(), right, "{text}");
    }
}

#[test]
fn a_condition_on_the_key_asks_one_group() {
    let cluster = plant();
    let (on, point) = (&cluster.groups[0], cluster.point_of(1, EPOCHS[1]));
    let late = "time >= '2026-01-31T12:12:00Z'";
    for (condition, groups) in [
        (format!("cpu WHERE point = '{point}' AND {late}"), "[b]"),
        (format!("pumps WHERE point = '{point}' AND {late}"), "[b]"),
        (format!("cpu WHERE point = '{point}'"), "[a, b, c]"),
        ("cpu WHERE time < '2026-01-31T12:05:00Z'".to_owned(), "[a]"),
        (format!("cpu WHERE host = 'x' AND {late}"), "[a, b, c]"),
    ] {
        let plan = sql(&on.engine, &format!("EXPLAIN SELECT * FROM {condition}")).to_csv();
        assert!(plan.contains(&format!("groups={groups} of 3")), "{condition}\n{plan}");
    }
    let plan = sql(&on.engine, &format!("EXPLAIN SELECT * FROM disk WHERE name = 'd1' AND {late}"))
        .to_csv();
    assert!(["a", "b", "c"].iter().any(|it| plan.contains(&format!("groups=[{it}]"))), "{plan}");

    // Now and then a query also refreshes the descriptions of the others.
    let text = format!("SELECT count(idle) FROM cpu WHERE point = '{point}' AND {late}");
    let asks_one = |run: &dyn Fn()| {
        (0..20).any(|_| {
            run();
            cluster.asked() == [false, true, false]
        })
    };
    assert!(asks_one(&|| drop(sql(&on.engine, &text))));
    assert!(asks_one(&|| drop(influxql(on, &text, &ReadScope::all()).unwrap())));

    // New tables and columns are seen at once.
    let other = cluster.point_of(2, EPOCHS[1]);
    for (table, field) in [("new", "v"), ("cpu", "extra")] {
        compare(&cluster, &[SQL[22]], &[INFLUXQL[15]]);
        cluster.write((table, &[("point", &other)]), EPOCHS[1]..EPOCHS[1] + 1, |_| {
            vec![(field, Value::Float(1.0))]
        });
        let text = format!("SELECT sum({field}) FROM {table} WHERE point = '{other}' AND {late}");
        compare(&cluster, &[&text], &[&text]);
    }
}

#[test]
fn a_query_that_needs_a_failed_group_names_it() {
    let cluster = plant();
    let (on, partial) = (&cluster.groups[0], ReadScope::all().partial(true));
    compare(&cluster, &SQL[..4], &INFLUXQL[..2]);
    cluster.disconnect(2);
    compare(&cluster, &SQL[..4], &INFLUXQL[..2]);

    cluster.set_down(&[2]);
    let is_c = |error: &StoreError| matches!(error, StoreError::GroupUnavailable { group, .. } if group == "c");
    for text in [
        SQL[0],
        SQL[3],
        "SELECT * FROM lone",
        "SELECT level_string FROM mixed",
        "SHOW TABLES",
        "DESCRIBE cpu",
    ] {
        let result = on.engine.sql_past_damage(text);
        assert!(
            matches!(&result, Err(QueryError::Store { source, .. }) if is_c(source)),
            "{text}: {result:?}"
        );
    }
    for text in [
        INFLUXQL[4],
        "SELECT * FROM lone",
        "SELECT level_string FROM mixed",
        "SHOW MEASUREMENTS",
        "DELETE FROM cpu",
    ] {
        let error = influxql(on, text, &ReadScope::all()).expect_err(text);
        let source = std::error::Error::source(&error).and_then(|it| it.downcast_ref());
        assert!(source.is_some_and(is_c), "{text}: {error}");
    }
    assert!(
        on.influx
            .read_series(DATABASE, &partial, |_| true, |_, _| ControlFlow::<()>::Continue(()))
            .is_err()
    );

    let point = cluster.point_of(1, EPOCHS[1]);
    let text = format!(
        "SELECT count(idle) FROM cpu WHERE point = '{point}' AND time > '2026-01-31T12:12:00Z'"
    );
    let others = [&text, "SELECT count(idle) FROM cpu WHERE time < '2026-01-31T12:05:00Z'"];
    compare(&cluster, &others, &others);

    let text = "SELECT count(idle) AS n FROM cpu";
    let own = |group: &Recorder| {
        group
            .store
            .tables()
            .view(&TableName::new("cpu"), &(0..=i64::MAX))
            .unwrap()
            .unwrap()
            .count()
            .unwrap()
    };
    let expected = 9 * 1200 - own(&cluster.groups[2]);
    let table = on.engine.sql_for(text, &partial).unwrap();
    assert_eq!(table.value(0, "n"), Some(expected.into()));
    assert!(
        matches!(table.damaged(), [what] if what.starts_with("group c of the cluster is unavailable"))
    );
    let result = influxql(on, text, &partial).unwrap();
    assert_eq!(result.series[0].values[1], tidewire_influxql::Value::Integer(expected as i64));
    assert!(
        matches!(&result.warnings[..], [what] if what.contains("group c")),
        "{:?}",
        result.warnings
    );
    assert_eq!(on.engine.listing(&partial).unwrap().missing.len(), 1);

    cluster.set_down(&[]);
    compare(&cluster, &[text, SQL[22]], &[text, INFLUXQL[16]]);
}

#[test]
fn a_folder_without_its_cluster_says_what_it_lacks() {
    let cluster = plant();
    let dir = cluster.groups[0].store.dir();
    Share { group: 0, map: (*cluster.map()).clone() }.write(dir).unwrap();
    let engine = Engine::open(dir).unwrap();
    for error in
        [engine.sql_blocking(SQL[0]).unwrap_err(), engine.influxql(INFLUXQL[4]).unwrap_err()]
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
    // The copies give group `a` the kinds of others, in an order of their own.
    let same_names = |all: &[&'static str]| {
        all.iter().copied().filter(|it| !it.contains("mixed")).collect::<Vec<_>>()
    };
    let check = || {
        compare(&cluster, &same_names(&SQL), &same_names(&INFLUXQL));
        assert_eq!(tables(&cluster.groups[1].engine), tables(&cluster.alone.engine));
        let counts = |on: &Recorder| {
            on.engine.topics().unwrap().iter().map(|it| it.samples).collect::<Vec<_>>()
        };
        assert_eq!(counts(&cluster.groups[1]), counts(&cluster.alone));
    };
    check();
    let old = cluster.map();
    cluster.change_map(|map| map.finish_move());
    (0..)
        .zip(&cluster.groups)
        .for_each(|(id, it)| it.store.apply_map(&old, &cluster.map(), id).unwrap());
    check();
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
        let before = tables(&cluster.alone.engine);
        for on in [&cluster.groups[0], &cluster.alone] {
            influxql(on, text, &ReadScope::all()).unwrap_or_else(|error| panic!("{text}\n{error}"));
        }
        assert_ne!(tables(&cluster.alone.engine), before, "{text}");
        assert_eq!(tables(&cluster.groups[1].engine), tables(&cluster.alone.engine), "{text}");
    }
}

#[test]
fn series_are_read_in_order_for_prometheus() {
    let cluster = plant();
    let read = |on: &Recorder| {
        let mut all = std::collections::BTreeMap::<_, Vec<i64>>::new();
        let read = on.influx.read_series(
            DATABASE,
            &ReadScope::all(),
            |_| true,
            |name, table| {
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
                    let tags: Vec<_> = (0..table.tags().len())
                        .map(|tag| table.tag(series, tag).to_owned())
                        .collect();
                    all.entry((name.to_owned(), tags)).or_default().extend(chunk.times);
                    ControlFlow::Continue(())
                });
                scanned.map_or_else(ControlFlow::Break, ControlFlow::Continue)
            },
        );
        assert!(read.unwrap().is_continue());
        all
    };
    let all = read(&cluster.groups[1]);
    assert!(all.len() == 3 * 9 + 6 && all == read(&cluster.alone));
}

#[test]
fn rollups_of_all_groups_replace_expired_rows() {
    let cluster = plant();
    // Some windows have rows of two groups.
    let spec = || Spec { tables: "cpu".into(), every: Duration::from_secs(120), keep: None };
    let statements = [
        "SELECT date_bin(INTERVAL '4 minutes', time) AS t, host, avg(idle), count(idle) FROM cpu WHERE host IS NOT NULL GROUP BY t, host ORDER BY t, host",
        "SELECT sum(idle), min(idle) FROM cpu WHERE point = 'p1'",
        "SELECT count(idle) FROM cpu WHERE time >= '2026-01-31T12:04:00Z' AND time < '2026-01-31T12:06:00Z'",
    ];
    let influx = [
        "SELECT mean(idle), count(idle) FROM cpu WHERE time < '2026-01-31T12:20:00Z' GROUP BY time(4m), point",
        "SELECT sum(idle) FROM cpu WHERE point = 'p1'",
        "SELECT max(idle), min(idle) FROM cpu GROUP BY host",
    ];
    let results = |on: &Recorder| -> Json {
        statements.iter().map(|it| sql(&on.engine, it).rows().collect::<Json>()).collect()
    };
    let raw = results(&cluster.alone);
    // At first only one group has rollups.
    for store in cluster.stores() {
        assert!(Builder::new(store.clone(), vec![spec()]).run_once().unwrap() > 0);
        cluster.alone.store.sync().unwrap();
        compare(&cluster, &statements, &influx);
    }
    let plan = sql(&cluster.groups[0].engine, &format!("EXPLAIN {}", statements[0])).to_csv();
    assert_eq!(plan.matches("ShardScan: \"\"tidewire.rollup_2m.cpu\"\"").count(), 3, "{plan}");

    let (cpu, until) = (TableName::new("cpu"), NOON + 14 * MINUTE);
    for store in cluster.stores() {
        let replicator = store.replicator();
        store.set_replicator(None);
        store
            .set_rollups(
                store.rollups().iter().map(|it| Rollup { fixed: until, ..it.clone() }).collect(),
            )
            .unwrap();
        let series =
            store.tables().view(&cpu, &(0..=until)).unwrap().unwrap().series_in(&(0..=until));
        store.delete(&cpu, &series, &(i64::MIN..=until - 1)).unwrap();
        store.set_replicator(replicator);
    }
    let left = sql(&cluster.groups[0].engine, "SELECT idle FROM cpu");
    assert_eq!(left.len(), 9 * 6 * 60);
    assert!(is_same(&results(&cluster.groups[0]), &raw));
    compare(&cluster, &statements, &influx);
    let cut = "SELECT count(idle) FROM cpu WHERE time >= '2026-01-31T12:04:00Z' AND time < '2026-01-31T12:04:30Z'";
    compare(
        &cluster,
        &[cut],
        &[cut, "SELECT percentile(idle, 50) FROM cpu", "SELECT stddev(idle) FROM cpu"],
    );
}

#[test]
fn a_feed_has_the_rows_and_samples_of_all_groups() {
    let cluster = Cluster::new(EPOCHS);
    let store = &cluster.groups[0].store;
    let (feed, mut live, mut seen) = (ClusterFeed::new(store), Live::default(), Vec::new());
    let points = [0, 1, 2].map(|group| cluster.point_of(group, EPOCHS[1]));
    for point in &points {
        let times = EPOCHS[1]..EPOCHS[1] + 2;
        cluster.write(("cpu", &[("point", point)]), times.clone(), |_| {
            vec![("idle", Value::Float(1.0))]
        });
        cluster.record("pumps", point, times);
    }
    while seen.len() < 12 {
        let events = feed.next(Duration::from_secs(30)).unwrap();
        for table in live.tables(&events, &store.catalog(), &|_| true, 100) {
            let points = tidewire_query::arrow::array::as_string_array(table.rows.column(1));
            seen.extend(points.iter().flatten().map(|it| format!("{} {it}", table.name)));
        }
    }
    let expected = points
        .iter()
        .flat_map(|it| ["cpu", "cpu", "pumps", "pumps"].map(|name| format!("{name} {it}")));
    let mut expected: Vec<String> = expected.collect();
    [&mut seen, &mut expected].into_iter().for_each(|it| it.sort());
    assert_eq!((seen, feed.take_lost(), feed.missing()), (expected, 0, Vec::new()));

    cluster.set_down(&[1]);
    assert!(
        (0..3000).any(|_| feed.next(Duration::from_millis(10)).is_none() && feed.take_lost() > 0)
    );
    assert_eq!(feed.missing(), ["b"]);
}

#[test]
fn the_rows_of_a_wide_table_are_bundled_on_the_coordinator() {
    static FIELDS: LazyLock<Vec<String>> =
        LazyLock::new(|| (0..260).map(|field| format!("v{field:03}")).collect());
    let cluster = Cluster::new(EPOCHS);
    for series in 0..6 {
        let point = format!("p{series}");
        cluster.write(("wide", &[("point", &point)]), times(series, 4 * MINUTE), |time| {
            let values = ((time - NOON) / MS..).map(Value::Integer);
            FIELDS.iter().map(String::as_str).zip(values).collect()
        });
    }
    let statements = [
        "SELECT * EXCLUDE (v050) FROM wide ORDER BY v100 DESC LIMIT 4",
        "SELECT DISTINCT * FROM wide ORDER BY time",
    ];
    compare(&cluster, &statements, &[]);
}
