//! SQL queries return what was recorded.
//!
//! The topic `plant/pumps` has the samples 0 to 99 of `pump1` and `pump2`. Sample `i` is `i` ms
//! after noon, and has the `accel.x` i / 2, the `position` [i, 2i, 3i] and the `motorCurrent` i -
//! 50.

use serde_json::{Value, json};
use tidewire_idl::Definition;
use tidewire_query::{Engine, Table};
use tidewire_store::TopicMeta;

use crate::common::{MS, NOON, open_store, pump_type, pump_values, pumps, record_pumps, run_sql};

fn query(sql: &str) -> Table {
    let dir = pumps();
    run_sql(&Engine::open(dir.path()).unwrap(), sql)
}

fn query_json(sql: &str) -> Value {
    query(sql).to_json()
}

#[test]
fn every_column_of_every_row_is_as_written() {
    let table = query(r#"SELECT * FROM "plant/pumps" ORDER BY time, point"#);
    assert_eq!(
        table.columns(),
        [
            "time",
            "point",
            "state",
            "accel.x",
            "accel.y",
            "position[0]",
            "position[1]",
            "position[2]",
            "motorCurrent",
            "total",
            "on",
            "codes",
            "note",
        ]
    );
    assert_eq!(table.len(), 200);

    for (row, found) in table.to_json().as_array().unwrap().iter().enumerate() {
        let i = row as i64 / 2;
        let point = ["pump1", "pump2"][row % 2];
        let written = pump_values(point, i);

        assert_eq!(found["point"], point);
        assert_eq!(found["time"], format!("2026-01-31T12:00:00.{:03}000000Z", i));
        assert_eq!(found["state"], written["state"]);
        assert_eq!(found["accel.x"].as_f64(), written["accel"]["x"].as_f64());
        for axis in 0..3 {
            let written = written["position"][axis].as_f64();
            assert_eq!(found[format!("position[{axis}]")].as_f64(), written);
        }
        for column in ["motorCurrent", "total", "on", "codes", "note"] {
            assert_eq!(found[column], written[column], "{column}");
        }
    }
}

#[test]
fn members_need_no_quotes_whatever_their_spelling() {
    let table = query_json(
        r#"SELECT p.accel.x AS a, position[2] AS b, MotorCurrent AS c FROM "plant/pumps" p
           WHERE motorcurrent = 10 AND p.point = 'pump2'"#,
    );
    assert_eq!(table, json!([{ "a": 30.0, "b": 180.0, "c": 10 }]));
}

#[test]
fn time_ranges_and_points_select_exactly() {
    let from = NOON + 70 * MS;
    for (filter, expected) in [
        // Bounds of the time.
        ("time >= '2026-01-31T12:00:00.070Z'", 60),
        ("time > '2026-01-31T12:00:00.070Z'", 58),
        ("time < '2026-01-31T12:00:00.070Z'", 140),
        ("time <= '2026-01-31T12:00:00.070Z'", 142),
        ("time = '2026-01-31T12:00:00.070Z'", 2),
        ("time BETWEEN '2026-01-31T12:00:00.070Z' AND '2026-01-31T12:00:00.089Z'", 40),
        ("time >= '2026-01-31T12:00:00.0705Z' AND point = 'pump1'", 29),
        // Points.
        ("point IN ('pump1', 'nobody')", 100),
        ("point = 'nobody'", 0),
        ("point = 'pump1' AND point = 'pump2'", 0),
        ("point = 'pump1' OR time < '2026-01-31T12:00:00.010Z'", 110),
        // Values.
        ("point LIKE 'pump%' AND accel.x >= 35 AND accel.x < 36", 4),
        ("accel.x > 1000", 0),
        ("NOT accel.x < 49", 4),
    ] {
        let count =
            query_json(&format!(r#"SELECT count(*) AS n FROM "plant/pumps" WHERE {filter}"#));
        assert_eq!(count, json!([{ "n": expected }]), "{filter}");
        let table = query(&format!(r#"SELECT time, note FROM "plant/pumps" WHERE {filter}"#));
        assert_eq!(table.len(), expected, "{filter}");
    }

    let first = query_json(&format!(
        r#"SELECT min(time) AS t FROM "plant/pumps" WHERE time >= to_timestamp_nanos({from})"#
    ));
    assert_eq!(first, json!([{ "t": "2026-01-31T12:00:00.070000000Z" }]));
}

#[test]
fn times_are_printed_in_the_zone_asked_for() {
    let sql = r#"SELECT time AT TIME ZONE 'America/New_York' AS winter,
                 (time + interval '5 months') AT TIME ZONE 'America/New_York' AS summer,
                 time AT TIME ZONE '+05:30' AS offset,
                 to_local_time(time AT TIME ZONE 'Asia/Tokyo') AS wall,
                 time, [time AT TIME ZONE 'Asia/Tokyo'] AS list
                 FROM "plant/pumps" WHERE time > '2026-01-31T12:00:00.098Z' LIMIT 1"#;
    let table = query(sql);
    let times = [
        ("winter", "2026-01-31T07:00:00.099000000-05:00"),
        ("summer", "2026-06-30T08:00:00.099000000-04:00"),
        ("offset", "2026-01-31T17:30:00.099000000+05:30"),
        ("wall", "2026-01-31T21:00:00.099000000"),
        ("time", "2026-01-31T12:00:00.099000000Z"),
    ];
    let text = table.to_text(None);
    let csv = table.to_csv();

    for (column, time) in times {
        assert_eq!(table.value(0, column), Some(json!(time)));
        assert!(text.contains(&format!("{time}  ")), "{text}");
        assert!(csv.contains(&format!("{time},")), "{csv}");
    }

    assert_eq!(table.value(0, "list"), Some(json!(["2026-01-31T21:00:00.099000000+09:00"])));
}

#[test]
fn aggregates_agree_with_the_model() {
    let table = query_json(
        r#"SELECT point, count(*) AS n, avg(accel.x) AS mean, sum(motorCurrent) AS total,
                  min(position[1]) AS low, max(position[1]) AS high,
                  stddev_pop(motorCurrent) AS sd,
                  approx_percentile_cont(0.5) WITHIN GROUP (ORDER BY position[0]) AS median
           FROM "plant/pumps" GROUP BY point ORDER BY point"#,
    );

    for (row, point) in ["pump1", "pump2"].into_iter().enumerate() {
        let row = &table[row];
        assert_eq!(row["point"], point);
        assert_eq!(row["n"], 100);
        assert_eq!(row["mean"], 24.75);
        assert_eq!(row["total"], -50);
        assert_eq!((row["low"].as_f64(), row["high"].as_f64()), (Some(0.0), Some(198.0)));

        // The variance of n consecutive integers is (n² - 1) / 12.
        let sd = row["sd"].as_f64().unwrap();
        let model = ((100.0f64 * 100.0 - 1.0) / 12.0).sqrt();
        assert!((sd - model).abs() < 1e-9);
        assert!((row["median"].as_f64().unwrap() - 49.5).abs() < 1.0);
    }
}

#[test]
fn time_bins_windows_and_joins_work() {
    let bins = query_json(
        r#"SELECT date_bin(interval '25 milliseconds', time) AS t, count(*) AS n
           FROM "plant/pumps" GROUP BY t ORDER BY t"#,
    );
    assert_eq!(bins.as_array().unwrap().len(), 4);
    assert_eq!(bins[3], json!({ "t": "2026-01-31T12:00:00.075000000Z", "n": 50 }));

    let steps = query_json(
        r#"SELECT DISTINCT motorCurrent - lag(motorCurrent) OVER w AS step FROM "plant/pumps"
           WINDOW w AS (PARTITION BY point ORDER BY time) ORDER BY step"#,
    );
    assert_eq!(steps, json!([{ "step": 1 }, { "step": null }]));

    let joined = query_json(
        r#"SELECT count(*) AS n FROM "plant/pumps" a
           JOIN "plant/pumps" b ON a.time = b.time WHERE a.point < b.point"#,
    );
    assert_eq!(joined, json!([{ "n": 100 }]));
}

#[test]
fn counting_and_extreme_times_are_read_from_the_index() {
    let plan =
        query(r#"EXPLAIN SELECT count(*), min(time), max(time) FROM "plant/pumps""#).to_text(None);
    assert!(!plan.contains("TopicScan"), "{plan}");

    let table =
        query_json(r#"SELECT count(*) AS n, min(time) AS a, max(time) AS b FROM "plant/pumps""#);
    assert_eq!(
        table,
        json!([{
            "n": 200,
            "a": "2026-01-31T12:00:00.000000000Z",
            "b": "2026-01-31T12:00:00.099000000Z",
        }])
    );

    let plan = query(
        r#"EXPLAIN SELECT count(*) FROM "plant/pumps"
           WHERE time > '2026-01-31T12:00:00Z' AND point = 'pump1'"#,
    );
    let plan = plan.to_text(None);
    assert!(plan.contains("columns=[]") && !plan.contains("FilterExec"), "{plan}");
}

#[test]
fn a_limit_reads_no_more_than_it_needs() {
    let plan = query(r#"EXPLAIN SELECT time FROM "plant/pumps" LIMIT 5"#).to_text(None);
    assert!(plan.contains("limit=5"), "{plan}");
    assert_eq!(query(r#"SELECT * FROM "plant/pumps" LIMIT 5"#).len(), 5);
    assert_eq!(query(r#"SELECT * FROM "plant/pumps" LIMIT 0"#).len(), 0);
}

#[test]
fn tables_and_columns_can_be_listed() {
    let table = query_json("SHOW TABLES");
    assert_eq!(table[0]["topic"], "plant/pumps");
    assert_eq!(table[0]["type"], "plant::Pump");
    assert_eq!(table[0]["samples"], 200);
    assert_eq!(table[0]["points"], "pump1 pump2");

    let columns = query_json(r#"DESCRIBE "plant/pumps""#);
    assert_eq!(columns[3]["column_name"], "accel.x");

    let catalog =
        query_json("SELECT table_name FROM information_schema.tables ORDER BY table_name");
    assert!(catalog.to_string().contains("plant/pumps"));
}

/// Other programs choose the names of topics and members, and results are shown on terminals.
#[test]
fn control_characters_in_names_are_not_printed() {
    let mut ty = (*pump_type()).clone();
    let pump = ty.types.get_mut("plant::Pump").unwrap();
    let Definition::Struct { members, .. } = pump else { panic!("it is a struct") };
    members.iter_mut().find(|member| member.name == "note").unwrap().name = "no\u{1b}[2Jte".into();
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let meta = TopicMeta {
        keyed: true,
        descriptor: Some(ty),
        ..TopicMeta::raw("Plant\u{1b}[2J", "plant::Pump")
    };
    let topic = store.register_topic(&meta).unwrap();
    record_pumps(&store, topic, &["pump1"], 0..3);
    store.sync().unwrap();
    store.abandon();

    let engine = Engine::open(dir.path()).unwrap();

    let table = engine.sql_blocking("SELECT * FROM \"plant\u{1b}[2J\"").unwrap();
    assert!(table.columns().iter().any(|name| name == "no\u{1b}[2Jte"), "{:?}", table.columns());

    let text = table.to_text(None);
    assert!(text.contains("note: \"plant\u{fffd}[2J\" is recorded as \"Plant\u{fffd}[2J\"\n"));
    assert!(text.contains("no\u{fffd}[2Jte"), "{text:?}");
    assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text:?}");
}

#[test]
fn nan_and_infinities_hide_no_other_value() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let values = "VALUES (1, '1'), (1, 'NaN'), (1, '3'), (1, 'NaN'), \
                  (2, '-inf'), (3, 'inf'), (4, 'NaN'), (5, NULL)";
    for ty in ["FLOAT", "DOUBLE"] {
        let with =
            format!("WITH t AS (SELECT column1 AS g, CAST(column2 AS {ty}) AS v FROM ({values}))");
        let csv = |sql: &str| engine.sql_blocking(&format!("{with} {sql}")).unwrap().to_csv();
        let extremes = csv("SELECT min(v) AS a, max(v) AS b FROM t GROUP BY g ORDER BY g");
        assert_eq!(extremes, "a,b\n1,NaN\n-inf,-inf\ninf,inf\nNaN,NaN\n,\n");
        assert_eq!(
            csv("SELECT DISTINCT v FROM t ORDER BY v DESC NULLS LAST LIMIT 2"),
            "v\nNaN\ninf\n"
        );
    }
}
