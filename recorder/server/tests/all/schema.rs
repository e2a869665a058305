//! `/api/v1/schema`, and the search for tag values.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_idl::{Sample, SampleInfo, TypeRegistry};
use tidewire_query::rollup::{Builder, Spec};
use tidewire_rules::{RuleEngine, Rules};
use tidewire_server::{Listener, ServerOptions};
use tidewire_store::{Store, TopicMeta};

use crate::support::TestServer;

const ARM: &str = r#"module arms { module msg { module dds_ { enum Mode { IDLE, BUSY }; @final struct Arm_ {
    @key long joint; @unit("A") float current[2]; Mode mode; boolean on; @unit("rad") sequence<double> path; sequence<octet> raw;
}; }; }; };"#;

/// Records samples of joints 7 and 17 on the topic `rt/arm`.
pub fn record_arm(store: &Store) {
    let (mut types, name) = (TypeRegistry::new(), "arms::msg::dds_::Arm_");
    types.add_str("arm.idl", ARM).unwrap();
    let descriptor = Some((*types.get(name).unwrap()).clone());
    let meta = TopicMeta { keyed: true, descriptor, ..TopicMeta::raw("rt/arm", name) };
    let topic = store.register_topic(&meta).unwrap();
    for joint in [7, 17] {
        let info = SampleInfo {
            source_time: i64::from(joint) * 1000,
            reception_time: 0,
            writer: Default::default(),
            sequence: joint.into(),
            key: Default::default(),
            state: Default::default(),
            point: "Left".into(),
        };
        let payload = [&[0, 1, 0, 0, joint][..], &[0; 27]].concat().into();
        store.append(topic, &Sample { info, payload }).unwrap();
    }
    store.sync().unwrap();
}

fn tables(db: &TestServer) -> Vec<Value> {
    db.get("/api/v1/schema").json()["tables"].as_array().unwrap().clone()
}

#[test]
fn topics_and_tables_are_described() {
    let db = TestServer::open();
    assert_eq!(db.get("/api/v1/schema").json(), json!({"tables": []}));
    record_arm(&db.store);
    db.store.register_topic(&TopicMeta::raw("opaque", "vendor::Secret")).unwrap();
    assert_eq!(db.write("cpu,host=a use=1,n=2i,s=\"x\" 1500\ncpu,host=b use=2 2500").status, 204);
    let hours = Spec { tables: "*".into(), every: Duration::from_secs(3600), keep: None };
    assert!(Builder::new(db.store.clone(), vec![hours]).run_once().unwrap() > 0);
    db.store.sync().unwrap();
    let expected = json!([
        {"name": "opaque", "sql": "\"opaque\"", "kind": "topic", "type": "vendor::Secret", "rows": 0, "tags": ["point"], "fields": []},
        {"name": "rt/arm", "sql": "\"rt/arm\"", "kind": "topic", "type": "arms/msg/Arm", "alias": "/arm",
         "rows": 2, "from": 7, "to": 17, "tags": ["point", "joint"], "fields": [
            {"name": "current[0]", "type": "float", "unit": "A"},
            {"name": "current[1]", "type": "float", "unit": "A"},
            {"name": "mode", "type": "string"},
            {"name": "on", "type": "boolean"},
            {"name": "path", "type": "list", "unit": "rad"},
            {"name": "raw", "type": "bytes"},
        ]},
        {"name": "cpu", "sql": "\"cpu\"", "kind": "table", "rows": 2, "from": 1, "to": 3, "tags": ["host"], "fields": [
            {"name": "n", "type": "integer"}, {"name": "s", "type": "string"}, {"name": "use", "type": "float"},
        ]},
    ]);
    let mut all = tables(&db);
    all[..2].sort_by_key(|it| it["name"].to_string());
    assert_eq!(json!(all), expected);
}

#[test]
fn the_sql_of_a_table_means_that_table_whatever_its_name() {
    let db = TestServer::open();
    record_arm(&db.store);
    let names =
        ["cpu", "CPU", "a.cpu", "rt/arm", "/arm", "qu\"o'te", "Süd\\ 1", "select", "iox.cpu"];
    let lines = names.iter().zip(1..).map(|(name, value)| format!("{name} v={value}i 1\n"));
    assert_eq!(db.write(lines.collect::<String>()).status, 204);
    assert_eq!(db.post("/api/v2/write?bucket=a", "cpu v=10i 1").status, 204);
    assert_eq!(db.post("/api/v2/write?bucket=Werk+S%C3%BCd", "x.y v=11i 1").status, 204);
    let value = |table: &Value| {
        let sql = format!("SELECT v FROM {}", table["sql"].as_str().unwrap());
        let rows = db.post("/api/v1/sql", &sql).json();
        rows[0]["v"].as_i64().unwrap_or_else(|| panic!("{sql}: {rows}"))
    };
    let mut values: Vec<i64> =
        tables(&db).iter().filter(|it| it["kind"] == "table").map(value).collect();
    values.sort_unstable();
    assert_eq!(values, Vec::from_iter(1..=11));
}

#[test]
fn units_follow_the_rules_through_renames() {
    let rules = "rules:
- {table: raw, field: [t, old], convert: {from: °F, to: °C}}
- {table: raw, rename: {table: room, fields: {t: heat}}}
- {table: room, field: old, convert: {factor: 2}}";
    let engine = Arc::new(RuleEngine::new(&Rules::parse("r", rules, ".".as_ref()).unwrap()));
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), Default::default()).unwrap());
    store.set_write_hook(engine.clone());
    let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = listener.with_units(move |table, field| engine.unit(table, field));
    let server = listener.serve(store.clone(), ServerOptions::default()).unwrap();
    let db = TestServer { dir, store, server };
    assert_eq!(db.write("raw t=212,old=1,plain=1 1\nyard heat=1 1").status, 204);
    let units = |table: &Value| {
        Vec::from_iter(table["fields"].as_array().unwrap().iter().map(|it| it["unit"].clone()))
    };
    let all = tables(&db).iter().map(units).collect::<Vec<_>>();
    assert_eq!(json!(all), json!([["°C", null, null], [null]]));
}

#[test]
fn tag_values_are_found_with_exact_matches_first() {
    let db = TestServer::open();
    record_arm(&db.store);
    let hosts = (0..2000).map(|at| format!("cpu,host=web{at},site=Süd v=1 1\n"));
    assert_eq!(db.write(hosts.collect::<String>() + "cpu v=1 1\nzone,host=WEB1 v=1 1").status, 204);
    let find = |query: &str| {
        let found = db.get(&format!("/api/v1/schema/tags?{query}")).json();
        let text =
            |it: &Value| ["table", "tag", "value"].map(|key| it[key].as_str().unwrap()).join(" ");
        let values: Vec<String> = found["values"].as_array().unwrap().iter().map(text).collect();
        (values.join(", "), found["more"].as_bool().unwrap())
    };
    for (query, values, more) in [
        ("search=Web1&limit=3", "cpu host web1, zone host WEB1, cpu host web10", true),
        ("search=S%C3%9C&limit=1", "cpu site Süd", false),
        ("table=cpu&tag=site", "cpu site Süd", false),
        ("table=/arm&search=7", "rt/arm joint 7, rt/arm joint 17", false),
        ("search=lef", "rt/arm point Left", false),
        ("search=%25", "", false),
        ("table=none", "", false),
    ] {
        assert_eq!(find(query), (values.to_owned(), more), "{query}");
    }
    assert_eq!(find("").0.split(", ").count(), 100);
    for limit in ["0", "10001", "-1", "all"] {
        db.get(&format!("/api/v1/schema/tags?limit={limit}")).assert_error(400, "1 to 10000");
    }
}
