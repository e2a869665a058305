//! Bags that other programs wrote, and the types that Tidewire ships.

use serde_json::{Value, json};
use tidewire_tests::{Peer, Server, cli, query, text, until};

use super::{bag, imported};

#[test]
fn messages_of_one_time_keep_the_order_of_the_file() {
    let scratch = tempfile::tempdir().unwrap();
    let (file, copy) = (bag(scratch.path(), "ties"), scratch.path().join("copy.mcap"));
    let dir = scratch.path().join("run");
    cli(&["import", &file, "-d", text(&dir)]).succeeds();
    let exported = |more: &[&str]| -> Vec<u32> {
        cli(&[&["export", "-d", text(&dir), "-o", text(&copy)], more].concat()).succeeds();
        let read = Peer::run_python("mcap_peer.py", &["read", text(&copy)]);
        read.iter().map(|it| it["value"]["data"].as_str().unwrap().parse().unwrap()).collect()
    };
    assert_eq!(exported(&[]), (0..20).collect::<Vec<_>>());
    assert_eq!(exported(&["--order", "source"]), (0..20).rev().collect::<Vec<_>>());
}

#[test]
fn a_schema_that_leaves_most_of_a_message_unread_is_rejected() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    cli(&["import", &bag(scratch.path(), "short"), "-d", text(&dir)])
        .stderr_contains(&["does not fit"]);
    let line = query(&dir, r#"SELECT level, msg FROM "/rosout""#);
    assert_eq!(line, json!([{ "level": 20, "msg": "hello" }]));
}

#[test]
fn a_bag_has_each_type_of_a_topic_and_one_without_fields() {
    let (scratch, dir) = imported("fieldless");
    cli(&["import", &bag(scratch.path(), "latched"), "-d", text(&dir)]).succeeds();
    let copy = scratch.path().join("copy");
    cli(&["export", "-d", text(&dir), "-o", text(&copy), "--bag", "--topic", "/chatter"])
        .succeeds();
    let read = Peer::run_python("bag_peer.py", &["read", text(&copy)]);
    let count = |ty: &str| read.iter().filter(|message| message[1] == ty).count();
    assert_eq!(["demo/msg/Tick", "std_msgs/msg/String"].map(count), [3, 20]);
}

#[test]
fn a_short_message_with_an_empty_schema_keeps_its_payload() {
    let (_scratch, dir) = imported("undefined");
    assert_eq!(query(&dir, r#"SELECT count(payload) n FROM "/level""#), json!([{ "n": 1 }]));
}

#[test]
fn retention_keeps_the_static_transforms() {
    let (_scratch, dir) = imported("mounts");
    cli(&["compact", text(&dir)]).succeeds();
    let count =
        |topic: &str| query(&dir, &format!(r#"SELECT count(*) n FROM "{topic}""#))[0]["n"].take();
    let _server = Server::serve_with(&dir, &["--http", "127.0.0.1:0", "--keep", "/*=1d"]);
    until("the strings have expired", || count("/chatter") == 0);
    assert_eq!(count("/tf_static"), 2);
}

#[test]
fn a_part_of_a_bag_has_the_static_transforms() {
    let (scratch, dir) = imported("mounts");
    let part = scratch.path().join("part");
    let from = "2023-11-14T22:13:21Z";
    cli(&["export", "-d", text(&dir), "-o", text(&part), "--bag", "--from", from]).succeeds();
    let topics: Vec<Value> = Peer::run_python("bag_peer.py", &["read", text(&part)])
        .iter()
        .map(|it| it[0].clone())
        .collect();
    assert_eq!(topics, ["/tf_static", "/tf_static", "/chatter"]);
    assert_eq!(
        query(&dir, r#"SELECT max("/chatter".data) AS "last" FROM "/chatter""#),
        json!([{ "last": "9" }])
    );
}

#[test]
fn the_shipped_messages_have_the_hashes_of_ros() {
    let (types, mut compared) = (tidewire_types::registry(), 0);
    for package in std::fs::read_dir(Peer::ros_prefix("kilted").join("share")).unwrap() {
        let files = std::fs::read_dir(package.unwrap().path().join("msg")).into_iter().flatten();
        for file in files.map(|it| it.unwrap().path()).filter(|it| text(it).ends_with(".json")) {
            let own: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
            let own = &own["type_hashes"][0];
            let name = own["type_name"].as_str().unwrap();
            // Discovery data is matched without a hash.
            if let Some(ty) = types.get(name).filter(|_| !name.starts_with("rmw_dds_common/")) {
                assert_eq!(
                    json!(tidewire_types::ros::type_hash(&ty)),
                    own["hash_string"],
                    "{}",
                    ty.name
                );
                compared += 1;
            }
        }
    }
    assert!(compared >= 100, "{compared} types");
}

#[test]
fn every_query_language_takes_the_name_that_ros_has_for_a_topic() {
    let (_scratch, dir) = imported("latched");
    let server = Server::serve(&dir);
    let count = r#"SELECT count(data) FROM "/chatter""#;
    let flux = r#"from(bucket: "tidewire") |> range(start: 0)
        |> filter(fn: (r) => r._measurement == "/chatter" and r._field == "data")
        |> count() |> keep(columns: ["_value", "_measurement"])"#;
    for (request, kind, query, expected) in [
        ("POST /api/v1/sql", "text/plain", count, ":20}"),
        ("POST /query?db=tidewire", "application/vnd.influxql", count, ",20]"),
        ("POST /api/v2/query", "application/vnd.flux", flux, "20,/chatter"),
    ] {
        let (status, body) = server.call(request, &[&format!("content-type: {kind}")], query);
        assert!(status == 200 && body.contains(expected), "{request}: {body}");
    }
}
