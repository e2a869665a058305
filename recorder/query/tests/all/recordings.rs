//! Recordings as they come: of unknown types, damaged samples, changed types, still being written.

use crate::common::{
    self, MS, NOON, open, payload, record, register, sample, values, while_written,
};
use serde_json::{Value, json};
use tidewire_idl::{InstanceState, TypeRegistry};
use tidewire_query::{Engine, Format};
use tidewire_store::TopicMeta;

#[test]
fn an_unknown_type_is_a_table_of_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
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
    let store = open(dir.path());
    let topic = register(&store, "pumps", true);
    record(&store, topic, &["pump1"], 0..3);
    let mut torn = payload(&values("pump1", 3));
    torn.truncate(torn.len() / 2);
    store.append(topic, &sample("pump1", NOON + 3 * MS, torn)).unwrap();
    record(&store, topic, &["pump1"], 4..6);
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
    let store = open(dir.path());
    let topic = register(&store, "pumps", true);
    record(&store, topic, &["pump1"], 0..5);
    let mut gone = sample("pump1", NOON + 10 * MS, vec![0, 1, 0, 0]);
    gone.info.state = InstanceState::Disposed;
    store.append(topic, &gone).unwrap();
    store.seal().unwrap();
    record(&store, topic, &["pump1"], 5..7);
    store.append(topic, &gone).unwrap();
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
    let store = open(dir.path());
    let old = register(&store, "pumps", true);
    record(&store, old, &["pump1"], 0..2);
    let mut types = TypeRegistry::new();
    types
        .add_str(
            "new.idl",
            "struct Next { @key string<63> point; double level; long motorCurrent; };",
        )
        .unwrap();
    let next = types.get("Next").unwrap();
    let new = store
        .register_topic(&TopicMeta {
            descriptor: Some((*next).clone()),
            keyed: true,
            ..TopicMeta::raw("pumps", "Next")
        })
        .unwrap();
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

#[test]
fn a_topic_shows_every_column_there_ever_was() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let idl = [
        "long long level; float flow; string state; double gone; long long id;",
        "unsigned long long level; double flow; boolean state; @key long line; unsigned long long id;",
        "double level; float flow; long state; unsigned long long id;",
    ];
    let values = [
        json!({ "level": -3, "flow": 0.5, "state": "open", "gone": 1.5, "id": -1 }),
        json!({ "level": 7, "flow": 0.1, "state": true, "line": 2, "id": u64::MAX }),
        json!({ "level": 0.25, "flow": 2.5, "state": 4, "id": 5 }),
    ];
    for ((members, value), at) in idl.iter().zip(&values).zip(0..) {
        let mut types = TypeRegistry::new();
        types.add_str("flow.idl", &format!("struct Flow {{ {members} }};")).unwrap();
        let ty = types.get("Flow").unwrap();
        let descriptor = Some((*ty).clone());
        let meta = TopicMeta { descriptor, keyed: at == 1, ..TopicMeta::raw("flow", "Flow") };
        let topic = store.register_topic(&meta).unwrap();
        let value = tidewire_idl::Value::from_json(&ty, value).unwrap();
        let bytes = tidewire_idl::encode(&ty, &value, Default::default()).unwrap();
        store.append(topic, &sample("pump1", NOON + at * MS, bytes)).unwrap();
        store.seal().unwrap();
    }
    // A recorder that does not know the type adds nothing, and takes nothing away.
    store.register_topic(&TopicMeta::raw("flow", "Flow")).unwrap();
    store.close().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    let table = engine.sql_blocking("SELECT * FROM flow ORDER BY time").unwrap();
    let rows = table.to_json();
    let row = |at: usize| {
        let mut row = rows[at].clone();
        row.as_object_mut().unwrap().retain(|name, _| name != "time" && name != "point");
        row
    };
    let none = Value::Null;
    assert_eq!(
        row(0),
        json!({
            "level": -3.0, "flow": 0.5, "state": none, "line": none, "state_boolean": none,
            "state_string": "open", "gone": 1.5, "id": none,
        })
    );
    assert_eq!(
        row(1),
        json!({
            "level": 7.0, "flow": 0.1, "state": none, "line": 2, "state_boolean": true,
            "state_string": none, "gone": none, "id": u64::MAX,
        })
    );
    assert_eq!(
        row(2),
        json!({
            "level": 0.25, "flow": 2.5, "state": 4, "line": none, "state_boolean": none,
            "state_string": none, "gone": none, "id": 5,
        })
    );
    let sum = engine.sql_blocking("SELECT sum(level) AS s FROM flow WHERE level > -10").unwrap();
    assert_eq!(sum.value(0, "s"), Some(json!(4.25)));
    let result = engine.influxql("SELECT sum(level), max(flow) FROM flow");
    assert!(format!("{result:?}").contains("4.25"), "{result:?}");
}

#[test]
fn each_statement_sees_one_snapshot_of_a_recording_being_written() {
    while_written(|engine| {
        // The index, the chunks' headers and the decoded rows must show the same snapshot.
        let table = engine
            .sql_blocking(
                "SELECT (SELECT count(*) FROM pumps) AS indexed, count(note) AS decoded,
                        count(DISTINCT position[0]) AS distinct_i, max(position[0]) AS last
                 FROM pumps WHERE point = 'pump1'",
            )
            .unwrap();
        let number = |name| table.value(0, name).and_then(|v| v.as_f64()).unwrap() as u64;
        let decoded = number("decoded");
        assert_eq!(number("distinct_i"), decoded);
        assert!(number("indexed") == 2 * decoded || number("indexed") == 2 * decoded - 1);
        [decoded, number("last")]
    });
}

/// `SELECT *` fails where a file cannot be read; a count from the index must not be too low instead.
#[test]
fn a_file_that_cannot_be_read_makes_counts_fail_too() {
    let dir = common::broken();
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
    // What is of other times is whole.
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
    let store = open(&dir);
    let topic = register(&store, "Füllstand", true);
    record(&store, topic, &["Becken/Größe"], 0..3);
    let other = register(&store, "Öl/°C", true);
    record(&store, other, &["Ölpumpe"], 0..2);
    store.close().unwrap();
    let engine = Engine::open(&dir).unwrap();
    let count = |from: &str| {
        let sql = format!("SELECT count(*) AS n FROM {from}");
        engine.sql_blocking(&sql).map(|table| table.value(0, "n")).map_err(|e| e.to_string())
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
    let dir = common::pumps();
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
    let mut none = Vec::new();
    let sql = r#"SELECT 1 AS x FROM "plant/pumps" WHERE point = 'nobody'"#;
    engine.write_blocking(sql, Format::Json, &mut none).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&none).unwrap(), json!([]));
}

#[tokio::test]
async fn the_engine_works_on_and_beside_another_runtime() {
    let dir = common::pumps();
    let engine = Engine::open(dir.path()).unwrap();
    let sql = r#"SELECT count(*) AS n FROM "plant/pumps""#;
    assert_eq!(engine.sql(sql).await.unwrap().value(0, "n"), Some(json!(200)));
    assert_eq!(engine.sql_blocking(sql).unwrap().value(0, "n"), Some(json!(200)));
}
