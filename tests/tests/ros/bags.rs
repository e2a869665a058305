//! Import, export and queries of bags that other programs wrote, and the ROS 2 types that Tidewire
//! ships.
//!
//! `tests/interop/bag_peer.py` writes the bags, by these names:
//!
//! | Name | Contents |
//! |---|---|
//! | `latched` | the texts 1 to 20 on `/chatter`, 50 ms apart, and an old `/tf_static` |
//! | `mounts` | the same, with two messages on `/tf_static` |
//! | `ties` | the texts 0 to 19, received at one time and published in reverse order |
//! | `short` | a log message whose schema has only one of its fields |
//! | `fieldless` | three messages without fields on `/chatter` |
//! | `undefined` | a message with an empty schema |

use serde_json::{Value, json};
use tidewire_tests::{Peer, Server, cli, query, text, until};

use super::{count_messages, import_bag, read_bag, write_bag};

#[test]
fn messages_of_one_time_keep_the_order_of_the_file() {
    let scratch = tempfile::tempdir().unwrap();
    let file = write_bag(scratch.path(), "ties");
    let copy = scratch.path().join("copy.mcap");
    let dir = scratch.path().join("run");
    cli(&["import", &file, "-d", text(&dir)]).succeeds();
    let exported = |options: &[&str]| -> Vec<u32> {
        cli(&[&["export", "-d", text(&dir), "-o", text(&copy)], options].concat()).succeeds();
        let read = Peer::run_python("mcap_peer.py", &["read", text(&copy)]);
        read.iter()
            .map(|message| message["value"]["data"].as_str().unwrap().parse().unwrap())
            .collect()
    };

    assert_eq!(exported(&[]), (0..20).collect::<Vec<_>>());
    assert_eq!(exported(&["--order", "source"]), (0..20).rev().collect::<Vec<_>>());
}

#[test]
fn a_schema_that_leaves_most_of_a_message_unread_is_rejected() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");

    cli(&["import", &write_bag(scratch.path(), "short"), "-d", text(&dir)])
        .stderr_contains(&["does not fit"]);

    let line = query(&dir, r#"SELECT level, msg FROM "/rosout""#);
    assert_eq!(line, json!([{ "level": 20, "msg": "hello" }]));
}

#[test]
fn a_bag_has_each_type_of_a_topic_and_one_without_fields() {
    let (scratch, dir) = import_bag("fieldless");
    cli(&["import", &write_bag(scratch.path(), "latched"), "-d", text(&dir)]).succeeds();

    let copy = scratch.path().join("copy");
    cli(&["export", "-d", text(&dir), "-o", text(&copy), "--bag", "--topic", "/chatter"])
        .succeeds();

    let messages = read_bag(&copy);
    let count =
        |type_name: &str| messages.iter().filter(|message| message.type_name == type_name).count();
    assert_eq!(["demo/msg/Tick", "std_msgs/msg/String"].map(count), [3, 20]);
}

#[test]
fn a_short_message_with_an_empty_schema_keeps_its_payload() {
    let (_scratch, dir) = import_bag("undefined");
    assert_eq!(query(&dir, r#"SELECT count(payload) n FROM "/level""#), json!([{ "n": 1 }]));
}

#[test]
fn retention_keeps_the_static_transforms() {
    let (_scratch, dir) = import_bag("mounts");
    cli(&["compact", text(&dir)]).succeeds();

    let _server = Server::serve_with(&dir, &["--http", "127.0.0.1:0", "--keep", "/*=1d"]);

    until("the strings have expired", || count_messages(&dir, "/chatter") == 0);
    assert_eq!(count_messages(&dir, "/tf_static"), 2);
}

#[test]
fn a_part_of_a_bag_has_the_static_transforms() {
    let (scratch, dir) = import_bag("mounts");
    let part = scratch.path().join("part");

    // Only the last text is this late.
    let from = "2023-11-14T22:13:21Z";
    cli(&["export", "-d", text(&dir), "-o", text(&part), "--bag", "--from", from]).succeeds();

    let topics: Vec<Value> = read_bag(&part).into_iter().map(|message| message.topic).collect();
    assert_eq!(topics, ["/tf_static", "/tf_static", "/chatter"]);
    // Texts compare by their characters, so "9" is the greatest.
    assert_eq!(
        query(&dir, r#"SELECT max("/chatter".data) AS "last" FROM "/chatter""#),
        json!([{ "last": "9" }])
    );
}

/// Returns the `type_name` and `hash_string` of each message that ROS 2 Kilted has installed.
fn installed_type_hashes() -> Vec<Value> {
    let mut hashes = Vec::new();
    for package in std::fs::read_dir(Peer::ros_prefix("kilted").join("share")).unwrap() {
        let files = std::fs::read_dir(package.unwrap().path().join("msg")).into_iter().flatten();
        for file in files.map(|entry| entry.unwrap().path()) {
            if text(&file).ends_with(".json") {
                let description: Value =
                    serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
                hashes.push(description["type_hashes"][0].clone());
            }
        }
    }
    hashes
}

#[test]
fn the_shipped_messages_have_the_hashes_of_ros() {
    let types = tidewire_types::registry();
    let mut compared = 0;

    for installed in installed_type_hashes() {
        let name = installed["type_name"].as_str().unwrap();
        let Some(ty) = types.get(name) else { continue };
        // Discovery data is matched without a hash.
        if name.starts_with("rmw_dds_common/") {
            continue;
        }
        let hash = tidewire_types::ros::type_hash(&ty);
        assert_eq!(json!(hash), installed["hash_string"], "{}", ty.name);
        compared += 1;
    }

    assert!(compared >= 100, "{compared} types");
}

#[test]
fn every_query_language_takes_the_name_that_ros_has_for_a_topic() {
    let (_scratch, dir) = import_bag("latched");
    let server = Server::serve(&dir);
    let count = r#"SELECT count(data) FROM "/chatter""#;
    let flux = r#"from(bucket: "tidewire") |> range(start: 0)
        |> filter(fn: (r) => r._measurement == "/chatter" and r._field == "data")
        |> count() |> keep(columns: ["_value", "_measurement"])"#;

    for (request, content_type, query, expected) in [
        ("POST /api/v1/sql", "text/plain", count, ":20}"),
        ("POST /query?db=tidewire", "application/vnd.influxql", count, ",20]"),
        ("POST /api/v2/query", "application/vnd.flux", flux, "20,/chatter"),
    ] {
        let (status, body) =
            server.call(request, &[&format!("content-type: {content_type}")], query);
        assert!(status == 200 && body.contains(expected), "{request}: {body}");
    }
}
