//! Recordings as they come: of unknown types, damaged samples, changed types, still being written.
//!
//! Most tests write samples of a pump. Sample `i` is `i` ms after noon and has the `motorCurrent` i
//! - 50.

use serde_json::{Value, json};
use tidewire_idl::InstanceState;
use tidewire_query::{Engine, Format};
use tidewire_store::TopicMeta;

use crate::common::{
    MS, NOON, SeenSamples, open_store, parse_type, pump_payload, pump_values, pumps,
    query_while_writing, record_pumps, register_pumps, sample, truncated_pumps,
};

#[test]
fn an_unknown_type_is_a_table_of_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = store.register_topic(&TopicMeta::raw("Square", "ShapeType")).unwrap();

    for i in 0..10u8 {
        let bytes = vec![0, 1, 0, 0, i, 0xff];
        store.append(topic, &sample("cyclone", NOON + i64::from(i), bytes)).unwrap();
    }
    store.close().unwrap();

    let engine = Engine::open(dir.path()).unwrap();

    let table = engine.sql_blocking("SELECT * FROM square ORDER BY time LIMIT 1").unwrap();
    assert_eq!(
        table.to_json(),
        json!([{
            "time": "2026-01-31T12:00:00.000000000Z",
            "point": "cyclone",
            "size": 6,
            "payload": "0001000000ff",
        }])
    );
    assert_eq!(engine.count("Square").unwrap(), 10);
}

#[test]
fn an_undecodable_sample_is_a_row_of_nulls_with_a_note() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_pumps(&store, "pumps");
    record_pumps(&store, topic, &["pump1"], 0..3);
    let mut torn = pump_payload(&pump_values("pump1", 3));
    torn.truncate(torn.len() / 2);
    store.append(topic, &sample("pump1", NOON + 3 * MS, torn)).unwrap();
    record_pumps(&store, topic, &["pump1"], 4..6);
    store.close().unwrap();

    let engine = Engine::open(dir.path()).unwrap();

    let table = engine.sql_blocking("SELECT motorCurrent AS c FROM pumps ORDER BY time").unwrap();
    let currents: Vec<Value> = table.rows().map(|row| row[0].clone()).collect();
    assert_eq!(currents, [json!(-50), json!(-49), json!(-48), Value::Null, json!(-46), json!(-45)]);
    assert!(table.notes()[0].contains("1 samples of \"pumps\""), "{:?}", table.notes());
}

#[test]
fn disposes_are_no_rows() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_pumps(&store, "pumps");
    record_pumps(&store, topic, &["pump1"], 0..5);
    let mut dispose = sample("pump1", NOON + 10 * MS, vec![0, 1, 0, 0]);
    dispose.info.state = InstanceState::Disposed;
    store.append(topic, &dispose).unwrap();
    store.seal().unwrap();
    record_pumps(&store, topic, &["pump1"], 5..7);
    store.append(topic, &dispose).unwrap();
    store.close().unwrap();

    let engine = Engine::open(dir.path()).unwrap();

    for sql in
        ["SELECT count(*) FROM pumps", "SELECT count(*) FROM pumps WHERE time > '2000-01-01'"]
    {
        assert_eq!(engine.sql_blocking(sql).unwrap().value(0, "count(*)"), Some(json!(7)), "{sql}");
    }

    assert_eq!(engine.sql_blocking("SELECT note FROM pumps").unwrap().len(), 7);

    let last = engine.sql_blocking("SELECT max(time) AS t FROM pumps").unwrap();
    assert_eq!(last.value(0, "t"), Some(json!("2026-01-31T12:00:00.006000000Z")));
    assert_eq!(engine.count("pumps").unwrap(), 7);
}

#[test]
fn a_type_that_changed_keeps_the_columns_both_have() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let old = register_pumps(&store, "pumps");
    record_pumps(&store, old, &["pump1"], 0..2);

    let next = parse_type(
        "struct Next { @key string<63> point; double level; long motorCurrent; };",
        "Next",
    );
    let descriptor = Some((*next).clone());
    let meta = TopicMeta { descriptor, keyed: true, ..TopicMeta::raw("pumps", "Next") };
    let new = store.register_topic(&meta).unwrap();
    let value = json!({ "point": "pump1", "level": 0.5, "motorCurrent": 7 });
    let value = tidewire_idl::Value::from_json(&next, &value).unwrap();
    let bytes = tidewire_idl::encode(&next, &value, Default::default()).unwrap();
    store.append(new, &sample("pump1", NOON + 5 * MS, bytes)).unwrap();
    store.close().unwrap();

    let engine = Engine::open(dir.path()).unwrap();

    let table =
        engine.sql_blocking("SELECT level, motorCurrent AS c FROM pumps ORDER BY time").unwrap();
    assert_eq!(
        table.to_json(),
        json!([
            { "level": null, "c": -50 },
            { "level": null, "c": -49 },
            { "level": 0.5, "c": 7 },
        ])
    );
}

/// The topic `flow`, with one sample of each of three versions of its type.
fn changing_flow() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let idl = [
        "long long level; float flow; string state; double gone; long long id;",
        "unsigned long long level; double flow; \
         boolean state; @key long line; unsigned long long id;",
        "double level; float flow; long state; unsigned long long id;",
    ];
    let values = [
        json!({ "level": -3, "flow": 0.5, "state": "open", "gone": 1.5, "id": -1 }),
        json!({ "level": 7, "flow": 0.1, "state": true, "line": 2, "id": u64::MAX }),
        json!({ "level": 0.25, "flow": 2.5, "state": 4, "id": 5 }),
    ];

    for ((members, value), version) in idl.iter().zip(&values).zip(0..) {
        let ty = parse_type(&format!("struct Flow {{ {members} }};"), "Flow");
        let descriptor = Some((*ty).clone());
        let meta = TopicMeta { descriptor, keyed: version == 1, ..TopicMeta::raw("flow", "Flow") };
        let topic = store.register_topic(&meta).unwrap();
        let value = tidewire_idl::Value::from_json(&ty, value).unwrap();
        let bytes = tidewire_idl::encode(&ty, &value, Default::default()).unwrap();
        store.append(topic, &sample("pump1", NOON + version * MS, bytes)).unwrap();
        store.seal().unwrap();
    }

    // A recorder that does not know the type adds nothing, and takes nothing away.
    store.register_topic(&TopicMeta::raw("flow", "Flow")).unwrap();
    store.close().unwrap();
    dir
}

#[test]
fn a_topic_shows_every_column_there_ever_was() {
    let dir = changing_flow();
    let engine = Engine::open(dir.path()).unwrap();

    let table = engine.sql_blocking("SELECT * FROM flow ORDER BY time").unwrap();
    let rows = table.to_json();
    let row = |version: usize| {
        let mut row = rows[version].clone();
        row.as_object_mut().unwrap().retain(|name, _| name != "time" && name != "point");
        row
    };

    // Numbers widen into one column. A value of another kind gets a column with a suffix.
    assert_eq!(
        row(0),
        json!({
            "level": -3.0, "flow": 0.5, "state": null, "line": null, "state_boolean": null,
            "state_string": "open", "gone": 1.5, "id": null,
        })
    );
    assert_eq!(
        row(1),
        json!({
            "level": 7.0, "flow": 0.1, "state": null, "line": 2, "state_boolean": true,
            "state_string": null, "gone": null, "id": u64::MAX,
        })
    );
    assert_eq!(
        row(2),
        json!({
            "level": 0.25, "flow": 2.5, "state": 4, "line": null, "state_boolean": null,
            "state_string": null, "gone": null, "id": 5,
        })
    );

    let sum = engine.sql_blocking("SELECT sum(level) AS s FROM flow WHERE level > -10").unwrap();
    assert_eq!(sum.value(0, "s"), Some(json!(4.25)));

    let result = engine.influxql("SELECT sum(level), max(flow) FROM flow");
    assert!(format!("{result:?}").contains("4.25"), "{result:?}");
}

#[test]
fn each_statement_sees_one_snapshot_of_a_recording_being_written() {
    query_while_writing(|engine| {
        // The index, the chunks' headers and the decoded rows must show the same snapshot.
        let table = engine
            .sql_blocking(
                "SELECT (SELECT count(*) FROM pumps) AS indexed, count(note) AS decoded,
                        count(DISTINCT position[0]) AS distinct_i, max(position[0]) AS last
                 FROM pumps WHERE point = 'pump1'",
            )
            .unwrap();
        let number = |name| table.value(0, name).and_then(|cell| cell.as_f64()).unwrap() as u64;
        let decoded = number("decoded");
        assert_eq!(number("distinct_i"), decoded);
        // The snapshot may fall between the samples of the two pumps.
        assert!(number("indexed") == 2 * decoded || number("indexed") == 2 * decoded - 1);
        SeenSamples { count: decoded, last_position: number("last") }
    });
}

/// `SELECT *` fails where a file cannot be read; a count from the index must not be too low
/// instead.
#[test]
fn a_file_that_cannot_be_read_makes_counts_fail_too() {
    let dir = truncated_pumps();
    let engine = Engine::open(dir.path()).unwrap();

    for sql in [
        "SELECT * FROM pumps",
        "SELECT count(*) FROM pumps",
        "SELECT min(time) FROM pumps",
        "SELECT count(*) FROM pumps WHERE point = 'west'",
        "SELECT count(*) FROM pumps p JOIN pumps q ON p.time = q.time",
    ] {
        let error = engine.sql_blocking(sql).expect_err(sql).to_string();
        assert!(error.contains(".tws") && error.contains("tidewire verify"), "{error}");
        assert!(!error.contains("External error"), "{error}");
    }

    assert!(engine.count("pumps").unwrap_err().to_string().contains(".tws"));

    // The damaged file starts at 13:00, so earlier times can be read.
    let sql = "SELECT count(*) AS n FROM pumps WHERE time < '2026-01-31T12:30:00Z'";
    assert_eq!(engine.sql_blocking(sql).unwrap().value(0, "n"), Some(json!(100)));

    let tables = engine.sql_blocking("SHOW TABLES").unwrap();
    assert_eq!(tables.value(0, "samples"), Some(Value::Null));
    assert!(tables.notes()[0].contains(".tws"), "{:?}", tables.notes());
}

#[test]
fn names_in_any_script_are_found() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().join("Anlage Süd/Füllstände °C");
    let store = open_store(&dir);
    let topic = register_pumps(&store, "Füllstand");
    record_pumps(&store, topic, &["Becken/Größe"], 0..3);
    let other = register_pumps(&store, "Öl/°C");
    record_pumps(&store, other, &["Ölpumpe"], 0..2);
    store.close().unwrap();

    let engine = Engine::open(&dir).unwrap();

    let count = |from: &str| {
        let sql = format!("SELECT count(*) AS n FROM {from}");
        engine
            .sql_blocking(&sql)
            .map(|table| table.value(0, "n"))
            .map_err(|error| error.to_string())
    };

    for name in
        ["Füllstand", "füllstand", "FÜLLSTAND", "\"Füllstand\" WHERE point = 'Becken/Größe'"]
    {
        assert_eq!(count(name), Ok(Some(json!(3))), "{name}");
    }

    assert_eq!(count("\"Öl/°C\""), Ok(Some(json!(2))));

    let error = count("\"Fülstand\"").unwrap_err();
    assert!(error.contains("did you mean \"Füllstand\"?"), "{error}");

    let error = count("Öl/°C").unwrap_err();
    assert!(error.ends_with("quote the topic's name: \"Öl/°C\""), "{error}");
}

#[test]
fn long_results_are_written_as_they_come() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let sql = r#"SELECT time, point, note FROM "plant/pumps" ORDER BY time, point"#;
    let table = engine.sql_blocking(sql).unwrap();
    let mut csv = Vec::new();
    assert_eq!(engine.write_blocking(sql, Format::Csv, &mut csv).unwrap(), 200);

    let csv = String::from_utf8(csv).unwrap();
    assert_eq!(csv, table.to_csv());
    assert!(csv.contains("\"no. 7, \"\"quoted\"\"\"\n"));

    let mut json = Vec::new();
    assert_eq!(engine.write_blocking(sql, Format::Json, &mut json).unwrap(), 200);
    assert_eq!(serde_json::from_slice::<Value>(&json).unwrap(), table.to_json());

    let mut without_rows = Vec::new();
    let sql = r#"SELECT 1 AS x FROM "plant/pumps" WHERE point = 'nobody'"#;
    engine.write_blocking(sql, Format::Json, &mut without_rows).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&without_rows).unwrap(), json!([]));
}

#[tokio::test]
async fn the_engine_works_on_and_beside_another_runtime() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let sql = r#"SELECT count(*) AS n FROM "plant/pumps""#;
    assert_eq!(engine.sql(sql).await.unwrap().value(0, "n"), Some(json!(200)));
    assert_eq!(engine.sql_blocking(sql).unwrap().value(0, "n"), Some(json!(200)));
}
