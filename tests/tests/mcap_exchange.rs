//! What other programs get from Tidewire's MCAP files, bags and WebSocket: the definitions that fit
//! the messages, and all that an imported file had.
//!
//! `tests/interop/exchange_peer.py` writes the fixtures and reads the exports. Its fixture
//! `earlier` is a bag of an older ROS 2 release, and `mixed` is an MCAP file with several channels,
//! attachments and metadata.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tidewire_idl::{Codec, Encoding, TypeDescriptor};
use tidewire_store::TopicMeta;
use tidewire_tests::{Child, CommandOutput, Peer, Server, TIMEOUT, cli, query, root, text};

/// Runs a command of `exchange_peer.py`, and returns the last JSON line that it prints.
fn run_peer(args: &[&str]) -> Value {
    Peer::run_python("exchange_peer.py", args).pop().unwrap_or_default()
}

/// Returns all that an independent reader finds in an MCAP file.
fn read_mcap(file: &Path) -> Value {
    run_peer(&["content", text(file)])
}

/// Imports a file, and asserts that nothing is left out.
fn import_completely(file: &Path, dir: &Path) {
    let report = cli(&["import", text(file), "-d", text(dir), "--json"]).succeeds().json();
    assert_eq!(report[0]["left_out"], json!([]));
}

/// Exports the recording in `dir`, and returns the report.
fn export(dir: &Path, output: &Path, options: &[&str]) -> Value {
    let args = ["export", "-d", text(dir), "-o", text(output), "--json"];
    cli(&[&args, options].concat()).succeeds().json()
}

/// Runs a command that is given a file in place of a recording, with its cache beside that file.
fn run_on_file(command: &str, file: &Path, options: &[&str]) -> CommandOutput {
    let mut command = tidewire_tests::tidewire(&[&[command, "-d", text(file)], options].concat());
    CommandOutput::of(command.env("XDG_CACHE_HOME", file.with_file_name("cache"))).succeeds()
}

#[test]
fn messages_of_earlier_releases_are_exported_with_their_own_definitions() {
    let scratch = tempfile::tempdir().unwrap();
    for release in ["foxy", "humble", "kilted"] {
        let file = scratch.path().join(format!("{release}.db3"));
        let bag = scratch.path().join(release);
        let hashes = run_peer(&["earlier", text(&file), release]);

        let report = run_on_file("export", &file, &["-o", text(&bag), "--bag", "--json"]).json();

        assert_eq!(report["left_out"], json!([]), "{release}");
        let expected = json!({"hashes": hashes, "range": 2.5, "text": "text"});
        assert_eq!(run_peer(&["decode", text(&bag)]), expected, "{release}");
    }
}

/// Fails when a message that has changed becomes built-in: it then needs an earlier definition.
#[test]
fn the_built_in_messages_that_have_changed_are_known() {
    let types = tidewire_types::registry();
    let mut changed: Vec<String> = serde_json::from_value(run_peer(&["changed", "foxy"])).unwrap();
    changed.retain(|name| types.get(name).is_some());

    let known = [
        "rmw_dds_common/msg/Gid",
        "sensor_msgs/msg/Range",
        "shape_msgs/msg/SolidPrimitive",
        "visualization_msgs/msg/Marker",
    ];
    assert_eq!(changed, known);
}

#[test]
fn a_foxglove_client_decodes_a_message_of_humble() {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("humble.db3");
    let dir = scratch.path().join("run");
    run_peer(&["earlier", text(&file), "humble"]);
    import_completely(&file, &dir);

    let server = Server::serve(&dir);
    let url = format!("ws://{}", server.http);
    let client = Child::spawn(Peer::python("foxglove_peer.py").args([&url, "/sonar"]));
    client.event("ready", TIMEOUT);

    client.send_line("play");
    let message = client.event("message", TIMEOUT);

    assert_eq!(message["value"]["range"], 2.5);
    assert_eq!(message["value"]["variance"], 0.0);
}

#[test]
fn channels_attachments_and_metadata_survive_from_file_to_file() {
    let scratch = tempfile::tempdir().unwrap();
    let output = scratch.path().join("out.mcap");
    for layout in ["chunks", "plain"] {
        let file = scratch.path().join(format!("{layout}.mcap"));
        run_peer(&["mixed", text(&file), layout]);

        run_on_file("export", &file, &["-o", text(&output)]);

        assert_eq!(read_mcap(&output), read_mcap(&file), "{layout}");
    }
}

#[test]
fn they_survive_repeated_imports_and_a_backup() {
    let scratch = tempfile::tempdir().unwrap();
    let [file, dir, backups, restored, output] =
        ["in.mcap", "run", "backups", "restored", "out.mcap"].map(|name| scratch.path().join(name));
    run_peer(&["mixed", text(&file)]);
    let expected = read_mcap(&file);
    assert!(Command::new("gzip").arg("--keep").arg(&file).status().unwrap().success());

    import_completely(&file.with_extension("mcap.gz"), &dir);
    import_completely(&file, &dir);

    let rows =
        query(&dir, r#"SELECT max(gap) AS gap, count("tool.id") AS tools FROM "/arm/gripper""#);
    assert_eq!(rows, json!([{"gap": 4.5, "tools": 0}]));

    cli(&["backup", "-d", text(&dir), "--repository", text(&backups)]).succeeds();
    cli(&["restore", "--repository", text(&backups), "-d", text(&restored)]).succeeds();
    assert_eq!(export(&restored, &output, &[])["left_out"], json!([]));
    assert_eq!(read_mcap(&output), expected);
}

#[test]
fn an_export_says_that_protobuf_has_become_cdr() {
    let scratch = tempfile::tempdir().unwrap();
    let file = scratch.path().join("plant.mcap");
    Peer::run_python("bag_peer.py", &["protobuf", text(&file)]);
    let output = scratch.path().join("out.mcap");

    let report = run_on_file("export", &file, &["-o", text(&output), "--json"]).json();

    let why = "/pump: its encoding was `protobuf`, and is now CDR with the same fields";
    assert_eq!(report["left_out"], json!([{"topic": "", "messages": 0, "why": why}]));
}

#[test]
fn topics_are_exported_by_pattern() {
    let scratch = tempfile::tempdir().unwrap();
    let [file, dir, output, tables] =
        ["in.mcap", "run", "out.mcap", "tables"].map(|name| scratch.path().join(name));
    run_peer(&["mixed", text(&file)]);
    import_completely(&file, &dir);

    let overlapping = ["--topic", "/arm/*", "--topic", "/arm/notes", "--topic", "/n?w"];
    assert_eq!(export(&dir, &output, &overlapping)["messages"], 15);

    let report = export(&dir, &tables, &["--format", "csv", "--topic", "/arm/*"]);
    assert_eq!(report["files"].as_array().unwrap().len(), 2, "{report}");

    cli(&["export", "-d", text(&dir), "-o", text(&output), "--topic", "/leg/*"])
        .fails_with(1, &["/leg/* matches nothing", "/arm/gripper"]);
}

#[test]
fn info_takes_files_and_bags() {
    let scratch = tempfile::tempdir().unwrap();
    let [bag, table] = ["bag", "tank.csv"].map(|name| scratch.path().join(name));
    Peer::run_python("bag_peer.py", &["bag", text(&bag)]);

    let info = run_on_file("info", &bag, &["--json"]).json();
    assert_eq!(info["dir"], text(&bag));
    assert_eq!(info["topics"][0]["samples"], 30, "{info}");

    std::fs::write(&table, "time,level\n2026-01-01T00:00:00Z,4.5\n").unwrap();
    assert!(run_on_file("info", &table, &[]).out.contains("level"));
}

/// A message with the schema that exports and the WebSocket give its topic.
fn message_with_schema(topic: &str, ty: &TypeDescriptor, value: &Value) -> Value {
    let meta = TopicMeta { descriptor: Some(ty.clone()), ..TopicMeta::raw(topic, &*ty.name) };
    let schema = meta.schema();
    let codec = Codec::new(ty).unwrap();
    let payload = codec.encode(&codec.value_from_json(value).unwrap(), Encoding::XCDR1).unwrap();
    json!({"name": schema.name, "encoding": schema.encoding, "schema": schema.text, "payload": payload})
}

/// Returns a `Row` with `cell` as its only field, and then a default message of each built-in type.
fn built_in_messages(cell: &Value) -> Vec<Value> {
    let types = tidewire_types::registry();
    let row = types.get("tidewire::line::Row").unwrap();
    let mut messages = vec![message_with_schema("rows", &row, &json!({"fields": [cell]}))];
    for name in types.names() {
        let ty = types.get(&name).unwrap();
        // A ROS 2 type is described in IDL unless its topic is one of ROS 2, too.
        messages.push(message_with_schema("plain", &ty, &json!({})));
        if ty.to_ros().is_some() {
            messages.push(message_with_schema("rt/ros", &ty, &json!({})));
        }
    }
    messages
}

/// Decodes the messages with Foxglove's libraries on Node.js. Each result has a `value` or an
/// `error`.
fn parse_with_foxglove(node: &Path, messages: &[Value]) -> Vec<Value> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!(messages).to_string()).unwrap();
    let mut command = Command::new(node);
    command.env("NODE_PATH", root().join("recorder/server/page/node_modules"));
    command.arg(root().join("tests/interop/foxglove_parser.cjs")).arg(file.path());
    CommandOutput::of(&mut command).succeeds().json_lines()
}

#[test]
fn foxgloves_parsers_read_every_built_in_type() {
    let Some(node) = Peer::program("node") else { return };
    let cell = json!({"name": "state", "value": {"text": "dry"}});
    let messages = built_in_messages(&cell);

    let decoded = parse_with_foxglove(&node, &messages);

    let errors: Vec<&Value> = decoded.iter().filter_map(|line| line.get("error")).collect();
    assert!(errors.is_empty(), "{errors:#?}");
    assert_eq!(decoded.len(), messages.len());
    assert_eq!(decoded[0]["value"]["fields"], json!([cell]));
}
