//! InfluxQL and SQL return the same results for a recording.
//!
//! InfluxQL sees a topic as a measurement whose tags are the key members. The fixtures are `motors`
//! (see [`machines`]) and `plant/pumps`, which has 100 samples of two pumps, a millisecond apart.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::json;
use tidewire_idl::cdr::KeyReader;
use tidewire_idl::{TypeHandle, Value, encode};
use tidewire_query::{Engine, Table};
use tidewire_store::{Store, TopicId, TopicMeta};

use crate::common::{
    MS, NOON, SeenSamples, open_store, parse_type, pumps, query_while_writing, record_pumps,
    register_pumps, sample, truncated_pumps,
};

const MOTOR: &str =
    "struct Motor { @key string<63> point; @key long axis; double load; float heat; };";

fn motor_type() -> TypeHandle {
    parse_type(MOTOR, "Motor")
}

fn register_motors(store: &Store) -> TopicId {
    let descriptor = Some((*motor_type()).clone());
    let meta = TopicMeta { keyed: true, descriptor, ..TopicMeta::raw("motors", "Motor") };
    store.register_topic(&meta).unwrap()
}

struct MotorSample {
    ms_after_noon: i64,
    point: &'static str,
    axis: i32,
    load: f64,
    has_key_hash: bool,
}

impl MotorSample {
    fn east(ms_after_noon: i64, axis: i32, load: f64) -> Self {
        Self { ms_after_noon, point: "east", axis, load, has_key_hash: true }
    }
}

fn append_motor(store: &Store, topic: TopicId, motor: MotorSample) {
    let MotorSample { ms_after_noon, point, axis, load, has_key_hash } = motor;
    let ty = motor_type();
    let value = json!({ "point": point, "axis": axis, "load": load, "heat": 0.1 });
    let value = Value::from_json(&ty, &value).unwrap();
    let mut sample =
        sample(point, NOON + ms_after_noon * MS, encode(&ty, &value, Default::default()).unwrap());
    if has_key_hash {
        sample.info.key = KeyReader::new(&ty).unwrap().key_hash(&sample.payload).unwrap();
    }
    store.append(topic, &sample).unwrap();
}

/// The topic `motors` with five axes at two points, 300 ms long. The last third is in the journal,
/// and every other sample has no key hash.
fn machines() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_motors(&store);

    for ms in 0..300 {
        for (point, axis) in [("east", 1), ("east", 2), ("west", 1), ("west", 2), ("west", 30)] {
            let load = f64::from(axis) + ms as f64;
            let has_key_hash = ms % 2 == 0;
            let motor = MotorSample { ms_after_noon: ms, point, axis, load, has_key_hash };
            append_motor(&store, topic, motor);
        }
        if ms == 200 {
            store.seal().unwrap();
        }
    }
    store.sync().unwrap();
    store.abandon();
    dir
}

fn query(dir: &Path, text: &str) -> Table {
    Engine::open(dir).unwrap().influxql(text).unwrap_or_else(|error| panic!("{text}\n{error}"))
}

/// Asserts that InfluxQL has each cell that SQL has. Numbers may differ by the order of their
/// additions.
fn assert_same_result(dir: &Path, influxql: &str, sql: &str) {
    let found = query(dir, influxql).to_json();
    let expected = Engine::open(dir).unwrap().sql_blocking(sql).unwrap().to_json();
    let found = found.as_array().unwrap();
    let expected = expected.as_array().unwrap();

    assert_eq!(found.len(), expected.len(), "{influxql}\n{found:?}\n{expected:?}");
    assert!(!found.is_empty(), "{influxql}");

    for (found, expected) in found.iter().zip(expected) {
        for (column, expected) in expected.as_object().unwrap() {
            let found = &found[column];
            let is_equal = match (found.as_f64(), expected.as_f64()) {
                (Some(a), Some(b)) => (a - b).abs() <= 1e-7 * b.abs().max(1.0),
                _ => found == expected,
            };
            assert!(is_equal, "{influxql}\n{column}: {found} for {expected}");
        }
    }
}

#[test]
fn rows_and_functions_agree_with_sql() {
    let dir = pumps();
    assert_same_result(
        dir.path(),
        r#"SELECT "accel.x", motorCurrent, total, "on", note, codes, state FROM "plant/pumps"
           WHERE point = 'pump2' AND time >= '2026-01-31T12:00:00.070Z' AND motorCurrent < 40"#,
        r#"SELECT time, accel.x, motorCurrent, total, on, note, state FROM "plant/pumps"
           WHERE point = 'pump2' AND time >= '2026-01-31T12:00:00.070Z' AND motorCurrent < 40
           ORDER BY time"#,
    );

    for (window, interval) in [("25ms", "25 milliseconds"), ("7ms", "7 milliseconds")] {
        assert_same_result(
            dir.path(),
            &format!(
                r#"SELECT count(motorCurrent) AS n, mean("accel.x") AS mean,
                   sum(motorCurrent) AS sum, min("position[1]") AS low,
                   max(motorCurrent) AS high FROM "plant/pumps"
                   WHERE time >= '2026-01-31T12:00:00.003Z' GROUP BY time({window}), point"#
            ),
            &format!(
                r#"SELECT point, date_bin(interval '{interval}', time) AS time, count(*) AS n,
                   avg(accel.x) AS mean, sum(motorCurrent) AS sum, min(position[1]) AS low,
                   max(motorCurrent) AS high FROM "plant/pumps"
                   WHERE time >= '2026-01-31T12:00:00.003Z' GROUP BY 1, 2 ORDER BY 1, 2"#
            ),
        );
    }

    // A single selector keeps the time of its row.
    for (function, order) in [("max", "DESC"), ("min", "ASC")] {
        assert_same_result(
            dir.path(),
            &format!(r#"SELECT {function}(motorCurrent) AS c FROM "plant/pumps" GROUP BY point"#),
            &format!(
                r#"(SELECT point, time, motorCurrent AS c FROM "plant/pumps" WHERE point = 'pump1'
                    ORDER BY c {order} LIMIT 1) UNION ALL
                   (SELECT point, time, motorCurrent AS c FROM "plant/pumps" WHERE point = 'pump2'
                    ORDER BY c {order} LIMIT 1) ORDER BY point"#
            ),
        );
    }
}

#[test]
fn keys_are_tags() {
    let dir = machines();
    let csv = |text: &str| query(dir.path(), text).to_csv();
    assert_eq!(csv("SHOW MEASUREMENTS"), "name\nmotors\n");
    assert_eq!(csv("SHOW TAG KEYS FROM motors"), "tagKey\naxis\npoint\n");
    assert_eq!(csv("SHOW FIELD KEYS"), "fieldKey,fieldType\nheat,float\nload,float\n");
    assert_eq!(
        csv("SHOW SERIES WHERE point = 'west'"),
        "key\n\"motors,axis=1,point=west\"\n\"motors,axis=2,point=west\"\n\
         \"motors,axis=30,point=west\"\n"
    );
    assert_eq!(
        csv("SELECT last(load), heat FROM motors GROUP BY point, axis"),
        "axis,point,time,last,heat\n\
         1,east,2026-01-31T12:00:00.299000000Z,300,0.1\n\
         1,west,2026-01-31T12:00:00.299000000Z,300,0.1\n\
         2,east,2026-01-31T12:00:00.299000000Z,301,0.1\n\
         2,west,2026-01-31T12:00:00.299000000Z,301,0.1\n\
         30,west,2026-01-31T12:00:00.299000000Z,329,0.1\n"
    );
    assert_same_result(
        dir.path(),
        "SELECT mean(load) AS load, count(heat) AS n FROM motors
         WHERE time >= '2026-01-31T12:00:00Z' AND axis != '1' GROUP BY axis, time(40ms)",
        "SELECT CAST(axis AS VARCHAR) AS axis,
         date_bin(interval '40 milliseconds', time) AS time, avg(load) AS load, count(*) AS n
         FROM motors WHERE axis <> 1 GROUP BY 1, 2 ORDER BY 1, 2",
    );
    assert_same_result(
        dir.path(),
        "SELECT load FROM motors WHERE axis = '30' ORDER BY time DESC LIMIT 150 OFFSET 20",
        "SELECT time, load FROM motors WHERE axis = 30 ORDER BY time DESC LIMIT 150 OFFSET 20",
    );
}

/// If the series of a point do not fit into memory, they are read one after the other.
#[test]
fn little_memory_is_enough_for_functions() {
    let dir = machines();
    let engine = Engine::open_within(dir.path(), 32 << 10).unwrap();

    for text in [
        "SELECT sum(load), count(load), first(load), max(heat) FROM motors",
        "SELECT mean(load), spread(load) FROM motors GROUP BY time(70ms), point",
        "SELECT load FROM motors WHERE load > 300 ORDER BY time DESC LIMIT 20",
    ] {
        let found = engine.influxql(text).unwrap_or_else(|error| panic!("{text}\n{error}"));
        assert!(!found.is_empty());
        assert_eq!(found.to_csv(), query(dir.path(), text).to_csv(), "{text}");
    }

    let error = engine.influxql("SELECT * FROM motors").unwrap_err().to_string();
    assert!(error.contains("`--memory`"), "{error}");
}

/// The journal hands over more rows at once than a chunk has.
#[test]
fn the_latest_of_many_rows_come_first() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_motors(&store);

    for ms in 0..70_000 {
        append_motor(&store, topic, MotorSample::east(ms, 1, ms as f64));
    }
    store.sync().unwrap();
    store.abandon();

    let csv = |text: &str| query(dir.path(), text).to_csv();
    assert_eq!(
        csv("SELECT load FROM motors ORDER BY time DESC LIMIT 2"),
        "time,load\n2026-01-31T12:01:09.999000000Z,69999\n2026-01-31T12:01:09.998000000Z,69998\n"
    );
    assert_eq!(
        csv("SELECT last(load) FROM motors"),
        "time,last\n2026-01-31T12:01:09.999000000Z,69999\n"
    );
}

/// Writes three rounds of `motors` whose times overlap, each with its number as the load. Each
/// round also repeats the same 50 samples of `pumps`.
fn overlapping_rounds() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_motors(&store);
    let pumps = register_pumps(&store, "pumps");

    for (round, milliseconds) in [(0, 0..200), (1, 100..300), (2, 150..160)] {
        for ms in milliseconds {
            for axis in [1, 2] {
                append_motor(&store, topic, MotorSample::east(ms, axis, f64::from(round)));
            }
        }
        record_pumps(&store, pumps, &["east"], 0..50);
        if round < 2 {
            store.seal().unwrap();
        }
    }
    store.sync().unwrap();
    store.abandon();
    dir
}

/// Late samples come where they belong, and the last one at an instant is the one that counts.
#[test]
fn late_and_repeated_samples_are_ordered_and_merged() {
    let dir = overlapping_rounds();

    for order in ["ASC", "DESC"] {
        let text = format!("SELECT load FROM motors WHERE axis = '2' ORDER BY time {order}");
        let table = query(dir.path(), &text);
        assert_eq!(table.len(), 300);
        for (row, found) in table.to_json().as_array().unwrap().iter().enumerate() {
            let ms = if order == "ASC" { row } else { 299 - row };
            let round = match ms {
                150..160 => 2.0,
                100.. => 1.0,
                _ => 0.0,
            };
            assert_eq!(found["time"], format!("2026-01-31T12:00:00.{ms:03}000000Z"));
            assert_eq!(found["load"].as_f64(), Some(round), "at {ms}");
        }
    }

    let total = query(dir.path(), "SELECT count(load) AS n, sum(load) AS sum FROM motors");
    assert_eq!(total.value(0, "n"), Some(json!(600)));
    assert_eq!(total.value(0, "sum"), Some(json!(420.0)));

    let total = query(dir.path(), "SELECT count(motorCurrent) AS n FROM pumps");
    assert_eq!(total.value(0, "n"), Some(json!(50)));
}

#[test]
fn errors_have_a_remedy() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    for (text, message) in [
        // Unknown topics.
        (
            r#"SELECT note FROM "plant/pump""#,
            "no topic or table \"plant/pump\" in this recording (did you mean \"plant/pumps\"?); \
             it has \"plant/pumps\"",
        ),
        (
            r#"SHOW SERIES FROM nothing"#,
            r#"no topic or table "nothing" in this recording; it has "plant/pumps""#,
        ),
        // Unknown fields and tags.
        (
            r#"SELECT mean(motorcurent) FROM "plant/pumps""#,
            "there is no field or tag `motorcurent`; did you mean `motorCurrent`? there are: ",
        ),
        (
            r#"SELECT note FROM "plant/pumps" WHERE pont = 'pump1'"#,
            "there is no field or tag `pont`; did you mean `point`? ",
        ),
        (
            r#"SELECT note FROM "plant/pumps" WHERE point = pump1"#,
            "there is no field or tag `pump1`; write 'pump1' if it is a string; there are: ",
        ),
        (
            r#"SELECT mean(motorCurrent) FROM "plant/pumps" GROUP BY state"#,
            "there is no tag `state`; there are: point",
        ),
        // Statements that cannot run.
        ("SELECT note FROM plant/pumps", "InfluxQL syntax error at line 1, column 23: "),
        (
            r#"DROP MEASUREMENT "plant/pumps""#,
            "a recording is read-only: SELECT and SHOW work, DROP does not",
        ),
        (
            r#"DELETE FROM "plant/pumps""#,
            "a recording is read-only: SELECT and SHOW work, DELETE does not",
        ),
        ("SHOW MEASUREMENTS; SHOW SERIES", "these are 2 statements\n  hint: run them one by one"),
    ] {
        let error = engine.influxql(text).expect_err(text).to_string();
        assert!(error.starts_with(message), "{text}\n{error}");
    }

    assert_eq!(query(dir.path(), "SHOW DATABASES").to_csv(), "name\ntidewire\n");

    let error = engine.influxql("SELECT note FROM plant/pumps").unwrap_err().to_string();
    assert!(error.ends_with("quote the topic's name: \"plant/pumps\""), "{error}");
}

#[test]
fn an_empty_result_reports_the_time_range_of_the_samples() {
    let dir = pumps();
    let table = query(dir.path(), r#"SELECT note FROM "plant/pumps" WHERE time > now() - 1m"#);
    assert!(table.is_empty());
    assert_eq!(
        table.notes(),
        ["\"plant/pumps\" has samples from 2026-01-31T12:00:00.000000000Z to \
          2026-01-31T12:00:00.099000000Z"]
    );
    assert_eq!(table.to_csv(), "time\n");

    // Windows end with the recording, not now.
    let text =
        r#"SELECT count(note) FROM "plant/pumps" WHERE time >= '2026-01-31' GROUP BY time(12h)"#;
    assert_eq!(query(dir.path(), text).len(), 2);
}

#[test]
fn times_are_those_of_the_zone_asked_for() {
    let dir = pumps();
    let text = r#"SELECT note FROM "plant/pumps" LIMIT 1 tz('America/New_York')"#;
    let time = query(dir.path(), text).value(0, "time");
    assert_eq!(time, Some(json!("2026-01-31T07:00:00.000000000-05:00")));
}

/// Only the files with the queried times are read.
#[test]
fn a_damaged_file_does_not_hinder_others() {
    // Each point has 50 samples at noon, and 50 an hour later in a file that is cut off.
    let dir = truncated_pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let count = "SELECT count(note) AS n FROM pumps WHERE point = 'east'";
    let early = format!("{count} AND time < '2026-01-31T12:30:00Z'");
    assert_eq!(engine.influxql(&early).unwrap().value(0, "n"), Some(json!(50)));

    let error = engine.influxql(count).unwrap_err().to_string();
    assert!(error.contains(".tws") && error.contains("tidewire verify"), "{error}");

    let intact_part = engine.influxql_past_damage(count).unwrap();
    assert_eq!((intact_part.value(0, "n"), intact_part.damaged().len()), (Some(json!(50)), 1));

    let intact_part =
        engine.sql_past_damage("SELECT count(note) AS n FROM pumps WHERE point = 'east'").unwrap();
    assert_eq!((intact_part.value(0, "n"), intact_part.damaged().len()), (Some(json!(50)), 1));
}

#[test]
fn each_statement_sees_one_snapshot_of_a_recording_being_written() {
    query_while_writing(|engine| {
        let text = r#"SELECT count("position[0]") AS n, max("position[0]") AS last FROM pumps
                      WHERE point = 'pump1'"#;
        let table = engine.influxql(text).unwrap();
        let number = |name| table.value(0, name).and_then(|cell| cell.as_f64()).unwrap() as u64;
        SeenSamples { count: number("n"), last_position: number("last") }
    });
}

fn unpack_format_1() -> tempfile::TempDir {
    let scratch = tempfile::tempdir().unwrap();
    let formats = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/formats");
    let packed = std::fs::read(formats.join("1/mixed.tar.zst")).unwrap();
    let mut tar = Command::new("tar")
        .args(["-x", "-C"])
        .arg(scratch.path())
        .stdin(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| panic!("tar: {error}"));
    tar.stdin.take().unwrap().write_all(&zstd::decode_all(&packed[..]).unwrap()).unwrap();
    assert!(tar.wait().unwrap().success());

    scratch
}

#[test]
fn a_recording_of_format_1_is_read() {
    let scratch = unpack_format_1();
    let dir = scratch.path().join("format-1/mixed");

    assert_eq!(query(&dir, "SHOW MEASUREMENTS").to_csv(), "name\ndepot/wagon\nmill\nseal\n");
    assert_same_result(
        &dir,
        r#"SELECT count(trips) AS n, max(trips) AS most FROM "depot/wagon" GROUP BY plate"#,
        r#"SELECT plate, count(trips) AS n, max(trips) AS most FROM "depot/wagon"
           GROUP BY plate ORDER BY plate"#,
    );
}
