//! Import and export of MCAP files and ROS 2 bags, written and read by ROS 2's own Python packages.
//!
//! `mcap_peer.py` and `bag_peer.py` in `tests/interop` write the files. An import's report counts
//! new `messages`, and `known` ones that the recording already had.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rand::Rng;
use serde_json::{Value, json};
use tidewire_tests::{CommandOutput, Peer, binary, cli, files, query, text};

/// Writes a file with 30 messages, ten of them on `rt/place`.
fn write_mcap(file: &Path) {
    CommandOutput::of(Peer::python("mcap_peer.py").args(["write", text(file)])).succeeds();
}

fn bag_peer(args: &[&str]) {
    CommandOutput::of(Peer::python("bag_peer.py").args(args)).succeeds();
}

/// Imports a file or a bag, and returns the report.
fn import(path: &Path, dir: &Path) -> Value {
    cli(&["import", text(path), "-d", text(dir), "--json"]).succeeds().json()
}

fn read_messages(file: &Path) -> Vec<Value> {
    let mut messages = Peer::run_python("mcap_peer.py", &["read", text(file)]);
    messages.sort_by_key(|message| (message["published"].as_i64(), message["topic"].to_string()));
    messages
}

#[test]
fn ros_messages_round_trip_through_import_and_export() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("drive.mcap");
    let run = dir.path().join("run");
    let out = dir.path().join("out.mcap");
    write_mcap(&file);

    let report = import(&file, &run);
    assert_eq!(report[0]["messages"], 30, "{report}");
    assert_eq!(report[0]["known"], 0, "{report}");
    assert_eq!(report[0]["topics"][0]["name"], Value::Null);
    assert_eq!(report[0]["topics"][0]["topic"], "rt/chatter");
    assert_eq!(report[0]["topics"][0]["opaque"], Value::Null, "{report}");

    let report = import(&file, &run);
    assert_eq!(report[0]["messages"], 0, "{report}");
    assert_eq!(report[0]["known"], 30, "{report}");

    let sql = r#"SELECT count(*) AS n, max("position.x") AS x FROM "rt/place""#;
    let rows = query(&run, sql);
    assert_eq!(rows[0]["n"], 10, "{rows}");
    assert_eq!(rows[0]["x"].as_f64(), Some(9.0), "{rows}");

    let report = cli(&["export", "-d", text(&run), "-o", text(&out), "--json"]).succeeds().json();
    assert_eq!(report["messages"], 30, "{report}");
    assert_eq!(read_messages(&out), read_messages(&file));
}

#[test]
fn truncated_and_invalid_files_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("drive.mcap");
    let run = dir.path().join("run");
    write_mcap(&file);
    let bytes = std::fs::read(&file).unwrap();

    // A truncated file is imported up to the cut.
    std::fs::write(&file, &bytes[..bytes.len() - 20]).unwrap();
    let report = import(&file, &run);
    assert_eq!(report[0]["messages"], 30, "{report}");

    // The complete file is recognised as the same one.
    std::fs::write(&file, &bytes).unwrap();
    let report = import(&file, &run);
    assert_eq!(report[0]["messages"], 0, "{report}");
    assert_eq!(report[0]["known"], 30, "{report}");

    check_partly_copied_file(&dir);

    // The length of the first record, after the 8 magic bytes and its opcode, is made impossible.
    let mut broken = bytes.clone();
    broken[9..17].fill(0xff);
    std::fs::write(&file, &broken).unwrap();
    cli(&["import", text(&file), "-d", text(&run)])
        .fails_with(1, &["none of its messages", "past this position"]);

    cli(&["import", "nowhere.mcap", "-d", text(&run)]).fails_with(1, &["there is no nowhere.mcap"]);
    let bag = dir.path().join("bag");
    std::fs::create_dir(&bag).unwrap();
    cli(&["import", text(&bag), "-d", text(&run)]).fails_with(1, &["no MCAP file"]);
    std::fs::write(bag.join("bag_0.db3"), "SQLite format 3\0").unwrap();
    cli(&["import", text(&bag), "-d", text(&run)]).fails_with(1, &["bag_0.db3", "not a database"]);

    // A bad file does not affect the others.
    std::fs::write(bag.join("bag_1.mcap"), &bytes).unwrap();
    let report = import(&bag, &run);
    assert_eq!(report[0]["known"], 30, "{report}");
    assert!(report[0]["left_out"][0]["why"].as_str().unwrap().contains("bag_0.db3"), "{report}");
}

/// A preallocated file whose second half is still zero is imported as far as it goes, and completed
/// by a later import.
fn check_partly_copied_file(dir: &tempfile::TempDir) {
    let large = dir.path().join("large.mcap");
    let copy = dir.path().join("copy");
    bag_peer(&["many", text(&large)]);
    let whole = std::fs::read(&large).unwrap();
    let mut part = whole.clone();
    part[whole.len() / 2..].fill(0);
    let import_large = |bytes: &[u8]| {
        std::fs::write(&large, bytes).unwrap();
        import(&large, &copy)[0]["messages"].as_u64().unwrap()
    };

    let first = import_large(&part);
    let second = import_large(&whole);

    assert!(first > 0);
    assert_eq!(first + second, 40_000);
}

fn folder_contents(bag: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let files = std::fs::read_dir(bag).unwrap().map(|file| file.unwrap());
    let mut files: Vec<_> =
        files.map(|file| (file.path(), std::fs::read(file.path()).unwrap())).collect();
    files.sort();
    files
}

/// The first row of a query's result.
fn first_row(run: &Path, sql: &str) -> Value {
    query(run, sql)[0].take()
}

#[test]
fn sqlite_bags_are_imported_completely_and_left_unchanged() {
    let dir = tempfile::tempdir().unwrap();

    // The bags are plain, compressed by message or by file, without type definitions as in Humble,
    // and torn: the last ten messages of that one are in SQLite's log alone.
    for variant in ["", "message", "file", "humble", "torn"] {
        let bag = dir.path().join(format!("bag{variant}"));
        let run_dir = dir.path().join(format!("run{variant}"));
        bag_peer(&["bag", text(&bag), variant]);
        let before = folder_contents(&bag);

        for known in [0, 40] {
            let report = import(&bag, &run_dir);
            assert_eq!(report[0]["messages"], 40 - known, "{variant}: {report}");
            assert_eq!(report[0]["known"], json!(known), "{variant}: {report}");
            assert_eq!(report[0]["left_out"], json!([]), "{variant}: {report}");
            assert_eq!(report[0]["topics"][0]["opaque"], Value::Null, "{variant}: {report}");
        }

        let sql = r#"SELECT count(*) AS n, cast(max(time) AS BIGINT) AS last, max(data) AS data
                     FROM "rt/chatter""#;
        let last = 1_700_000_000_029_000_000_i64;
        assert_eq!(
            first_row(&run_dir, sql),
            json!({"n": 30, "last": last, "data": "hello 9"}),
            "{variant}"
        );
        assert_eq!(
            first_row(&run_dir, r#"SELECT max(x) AS x FROM "rt/place""#)["x"].as_f64(),
            Some(13.5)
        );
        assert!(folder_contents(&bag) == before, "{variant}: its folder has changed");
    }
}

#[test]
fn a_services_events_have_their_fields() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("calls.mcap");
    let run_dir = dir.path().join("run");
    bag_peer(&["events", text(&file)]);

    let report = import(&file, &run_dir);

    assert_eq!(report[0]["topics"][0]["opaque"], Value::Null, "{report}");
    let sql = r#"SELECT "info.stamp.sec" AS sec, request, response
                 FROM "rt/add/_service_event" ORDER BY time"#;
    let rows = query(&run_dir, sql);
    let calls = json!([
        {"sec": 7, "request": [{"a": 2, "b": 3}], "response": []},
        {"sec": 7, "request": [], "response": [{"sum": 5}]},
    ]);
    assert_eq!(rows, calls);
}

#[test]
fn messages_in_protobuf_and_json_have_columns_and_others_their_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("plant.mcap");
    let run_dir = dir.path().join("run");
    bag_peer(&["protobuf", text(&file)]);

    let report = import(&file, &run_dir);

    assert_eq!(report[0]["messages"], 5);
    assert_eq!(report[0]["topics"][1]["type"], "plant::Pump");
    let reason = report[0]["left_out"][0]["why"].as_str().unwrap();
    assert!(reason.starts_with("/pump: its field `plant.Pump.spare` is left out"), "{report}");

    let sql = r#"SELECT "stamp.seconds" AS s, pressure, state, valves, limits, fault, speed
                 FROM "/pump" ORDER BY time"#;
    let rows = query(&run_dir, sql);
    let pumps = json!([
        {"s": 7, "pressure": 2.5, "state": "ON", "valves": [{"open": true}, {"open": false}],
         "limits": [{"key": "low", "value": 0.5}], "fault": null, "speed": -3},
        {"s": 0, "pressure": 4.0, "state": "OFF", "valves": [], "limits": [], "fault": "dry", "speed": null},
        {"s": 0, "pressure": 0.0, "state": "9", "valves": [], "limits": [], "fault": null, "speed": null},
    ]);
    assert_eq!(rows, pumps);
    assert_eq!(first_row(&run_dir, r#"SELECT data FROM "/raw""#)["data"], "010203");
}

#[test]
fn a_killed_import_resumes_without_duplicates() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("many.mcap");
    let run_dir = dir.path().join("run");
    bag_peer(&["many", text(&file)]);
    let size = || {
        files(&run_dir)
            .iter()
            .map(|file| file.metadata().map_or(0, |metadata| metadata.len()))
            .sum::<u64>()
    };

    let mut random = rand::rng();
    for _ in 0..5 {
        // Each time it has written a little more.
        let kill_at_size = size() + random.random_range(1..2 << 20);
        let mut import = Command::new(binary());
        let import = import.args(["import", text(&file), "-d", text(&run_dir), "--json"]);
        let mut import = import.stdout(Stdio::null()).spawn().unwrap();
        while size() < kill_at_size && import.try_wait().unwrap().is_none() {
            std::thread::sleep(Duration::from_millis(1));
        }
        import.kill().unwrap();
        import.wait().unwrap();
    }
    let report = import(&file, &run_dir);

    let [new, known] = ["messages", "known"].map(|name| report[0][name].as_u64().unwrap());
    assert!(new > 0 && known > 0 && new + known == 40_000, "{report}");
    for topic in ["rt/even", "rt/odd"] {
        let sql = format!(r#"SELECT count(*) AS n, count(DISTINCT data) AS texts FROM "{topic}""#);
        assert_eq!(first_row(&run_dir, &sql), json!({"n": 20_000, "texts": 20_000}));
    }
}
