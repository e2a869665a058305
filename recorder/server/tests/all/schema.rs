//! Tests `/api/v1/schema` and the search for tag values, on tables and on the topic of a robot arm,
//! whose type is named as in ROS.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_idl::{Sample, SampleInfo, TypeRegistry};
use tidewire_query::rollup::{Builder, Spec};
use tidewire_rules::{RuleEngine, Rules};
use tidewire_server::{Listener, ServerOptions};
use tidewire_store::{Store, TopicMeta};

use crate::support::TestServer;

const ARM: &str = r#"module arms { module msg { module dds_ {
    enum Mode { IDLE, BUSY };
    @final struct Arm_ {
        @key long joint;
        @unit("A") float current[2];
        Mode mode;
        boolean on;
        @unit("rad") sequence<double> path;
        sequence<octet> raw;
    };
}; }; };"#;

/// Records samples of joints 7 and 17 on the topic `rt/arm`.
pub fn record_arm(store: &Store) {
    let name = "arms::msg::dds_::Arm_";
    let mut types = TypeRegistry::new();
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
        // After the CDR header and the low byte of `joint`, all members are zero or empty.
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

    // Times are in µs. The rollups are not listed.
    let expected = json!([
        {
            "name": "opaque", "sql": "\"opaque\"", "kind": "topic", "type": "vendor::Secret",
            "rows": 0, "tags": ["point"], "fields": [],
        },
        {
            "name": "rt/arm", "sql": "\"rt/arm\"", "kind": "topic", "type": "arms/msg/Arm",
            "alias": "/arm", "rows": 2, "from": 7, "to": 17, "tags": ["point", "joint"],
            "fields": [
                {"name": "current[0]", "type": "float", "unit": "A"},
                {"name": "current[1]", "type": "float", "unit": "A"},
                {"name": "mode", "type": "string"},
                {"name": "on", "type": "boolean"},
                {"name": "path", "type": "list", "unit": "rad"},
                {"name": "raw", "type": "bytes"},
            ],
        },
        {
            "name": "cpu", "sql": "\"cpu\"", "kind": "table",
            "rows": 2, "from": 1, "to": 3, "tags": ["host"],
            "fields": [
                {"name": "n", "type": "integer"},
                {"name": "s", "type": "string"},
                {"name": "use", "type": "float"},
            ],
        },
    ]);
    let mut described = tables(&db);
    described[..2].sort_by_key(|table| table["name"].to_string());
    assert_eq!(json!(described), expected);
}

#[test]
fn the_sql_of_a_table_means_that_table_whatever_its_name() {
    let db = TestServer::open();
    record_arm(&db.store);
    let names =
        ["cpu", "CPU", "a.cpu", "rt/arm", "/arm", "qu\"o'te", "Süd\\ 1", "select", "iox.cpu"];
    // Each table gets a value of its own, which identifies it.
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
        tables(&db).iter().filter(|table| table["kind"] == "table").map(value).collect();
    values.sort_unstable();
    assert_eq!(values, Vec::from_iter(1..=11));
}

/// Starts a server that applies these rules, and takes the units of fields from them.
fn server_with_rules(rules: &str) -> TestServer {
    let engine = Arc::new(RuleEngine::new(&Rules::parse("r", rules, ".".as_ref()).unwrap()));
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), Default::default()).unwrap());
    store.set_write_hook(engine.clone());

    let listener = Listener::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let listener = listener.with_units(move |table, field| engine.unit(table, field));
    let server = listener.serve(store.clone(), ServerOptions::default()).unwrap();
    TestServer { dir, store, server }
}

#[test]
fn units_follow_the_rules_through_renames() {
    let rules = "rules:
- {table: raw, field: [t, old], convert: {from: °F, to: °C}}
- {table: raw, rename: {table: room, fields: {t: heat}}}
- {table: room, field: old, convert: {factor: 2}}";
    let db = server_with_rules(rules);
    assert_eq!(db.write("raw t=212,old=1,plain=1 1\nyard heat=1 1").status, 204);

    let units = |table: &Value| {
        Vec::from_iter(
            table["fields"].as_array().unwrap().iter().map(|field| field["unit"].clone()),
        )
    };
    let units_by_table = tables(&db).iter().map(units).collect::<Vec<_>>();
    // `room` has `heat`, `old` and `plain`. The `heat` of `yard` has passed no rule.
    assert_eq!(json!(units_by_table), json!([["°C", null, null], [null]]));
}

/// Returns the matches as "table tag value, …", and whether the limit has cut the list.
fn search_tags(db: &TestServer, query: &str) -> (String, bool) {
    let found = db.get(&format!("/api/v1/schema/tags?{query}")).json();
    let text =
        |entry: &Value| ["table", "tag", "value"].map(|key| entry[key].as_str().unwrap()).join(" ");
    let values: Vec<String> = found["values"].as_array().unwrap().iter().map(text).collect();
    (values.join(", "), found["more"].as_bool().unwrap())
}

#[test]
fn tag_values_are_found_with_exact_matches_first() {
    let db = TestServer::open();
    record_arm(&db.store);
    let hosts = (0..2000).map(|number| format!("cpu,host=web{number},site=Süd v=1 1\n"));
    assert_eq!(db.write(hosts.collect::<String>() + "cpu v=1 1\nzone,host=WEB1 v=1 1").status, 204);

    for (query, values, more) in [
        // The search ignores case, and can be narrowed to a table and a tag.
        ("search=Web1&limit=3", "cpu host web1, zone host WEB1, cpu host web10", true),
        ("search=S%C3%9C&limit=1", "cpu site Süd", false),
        ("table=cpu&tag=site", "cpu site Süd", false),
        // The keys and the point of a topic count as tags.
        ("table=/arm&search=7", "rt/arm joint 7, rt/arm joint 17", false),
        ("search=lef", "rt/arm point Left", false),
        // `%` is no wildcard, and an unknown table is no error.
        ("search=%25", "", false),
        ("table=none", "", false),
    ] {
        assert_eq!(search_tags(&db, query), (values.to_owned(), more), "{query}");
    }

    // The limit is 100 by default.
    assert_eq!(search_tags(&db, "").0.split(", ").count(), 100);
    for limit in ["0", "10001", "-1", "all"] {
        db.get(&format!("/api/v1/schema/tags?limit={limit}")).assert_error(400, "1 to 10000");
    }
}
