//! Files of others: written and read by ROS 2's own Python packages.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rand::Rng;
use serde_json::{Value, json};
use tidewire_tests::{Peer, binary, files, say, text};

fn peer(how: &str, file: &Path) -> String {
    run("mcap_peer.py", &[how, text(file)])
}

fn run(peer: &str, args: &[&str]) -> String {
    let output = Peer::python(peer).args(args).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn messages(file: &Path) -> Vec<Value> {
    let mut all: Vec<Value> =
        peer("read", file).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    all.sort_by_key(|it| (it["published"].as_i64(), it["topic"].to_string()));
    all
}

#[test]
fn messages_of_ros_come_into_a_recording_and_out_again() {
    let dir = tempfile::tempdir().unwrap();
    let (file, run, out) =
        (dir.path().join("drive.mcap"), dir.path().join("run"), dir.path().join("out.mcap"));
    peer("write", &file);
    let import = || say(&["import", text(&file), "-d", text(&run), "--json"]).succeeds().json();
    let told = import();
    assert_eq!((&told[0]["messages"], &told[0]["known"]), (&30.into(), &0.into()), "{told}");
    assert_eq!(told[0]["topics"][0]["name"], Value::Null);
    assert_eq!(told[0]["topics"][0]["topic"], "rt/chatter");
    assert_eq!(told[0]["topics"][0]["opaque"], Value::Null, "{told}");
    let told = import();
    assert_eq!((&told[0]["messages"], &told[0]["known"]), (&0.into(), &30.into()), "{told}");

    let sql = r#"SELECT count(*) AS n, max("position.x") AS x FROM "rt/place""#;
    let answer = say(&["query", "-d", text(&run), sql, "--json"]).succeeds().json();
    assert_eq!((&answer[0]["n"], answer[0]["x"].as_f64()), (&10.into(), Some(9.0)), "{answer}");

    let told = say(&["export", "-d", text(&run), "-o", text(&out), "--json"]).succeeds().json();
    assert_eq!(told["messages"], 30, "{told}");
    assert_eq!(messages(&out), messages(&file));
}

#[test]
fn what_cannot_be_taken_in_is_told() {
    let dir = tempfile::tempdir().unwrap();
    let (file, run) = (dir.path().join("drive.mcap"), dir.path().join("run"));
    peer("write", &file);
    let bytes = std::fs::read(&file).unwrap();
    // Its end is missing: what stands before that comes.
    std::fs::write(&file, &bytes[..bytes.len() - 20]).unwrap();
    let told = say(&["import", text(&file), "-d", text(&run), "--json"]).succeeds().json();
    assert_eq!(told[0]["messages"], 30, "{told}");
    // It is the same file once it is whole.
    std::fs::write(&file, &bytes).unwrap();
    let told = say(&["import", text(&file), "-d", text(&run), "--json"]).succeeds().json();
    assert_eq!((&told[0]["messages"], &told[0]["known"]), (&0.into(), &30.into()), "{told}");

    // So is one that a copy had made room for.
    let (large, copy) = (dir.path().join("large.mcap"), dir.path().join("copy"));
    self::run("bag_peer.py", &["many", text(&large)]);
    let whole = std::fs::read(&large).unwrap();
    let mut part = whole.clone();
    part[whole.len() / 2..].fill(0);
    let import = |bytes: &[u8]| {
        std::fs::write(&large, bytes).unwrap();
        say(&["import", text(&large), "-d", text(&copy), "--json"]).succeeds().json()[0]["messages"]
            .as_u64()
            .unwrap()
    };
    let first = import(&part);
    assert_eq!((first > 0, first + import(&whole)), (true, 40_000));

    // A length that no record can have, behind the magic and the header's kind.
    let mut broken = bytes.clone();
    broken[9..17].fill(0xff);
    std::fs::write(&file, &broken).unwrap();
    let told = say(&["import", text(&file), "-d", text(&run), "--json"]).succeeds().json();
    assert!(told[0]["left_out"][0]["why"].as_str().unwrap().contains("from here on"), "{told}");

    say(&["import", "nowhere.mcap", "-d", text(&run)])
        .fails(1)
        .stderr_contains(&["there is no nowhere.mcap"]);
    let bag = dir.path().join("bag");
    std::fs::create_dir(&bag).unwrap();
    say(&["import", text(&bag), "-d", text(&run)]).fails(1).stderr_contains(&["no MCAP file"]);
    std::fs::write(bag.join("bag_0.db3"), "SQLite format 3\0").unwrap();
    say(&["import", text(&bag), "-d", text(&run)])
        .fails(1)
        .stderr_contains(&["bag_0.db3", "not a database"]);
    // It costs only itself.
    std::fs::write(bag.join("bag_1.mcap"), &bytes).unwrap();
    let told = say(&["import", text(&bag), "-d", text(&run), "--json"]).succeeds().json();
    assert_eq!(told[0]["known"], 30, "{told}");
    assert!(told[0]["left_out"][0]["why"].as_str().unwrap().contains("bag_0.db3"), "{told}");
}

/// The answer's first row.
fn ask(run: &Path, sql: &str) -> Value {
    say(&["query", "-d", text(run), sql, "--json"]).succeeds().json()[0].clone()
}

#[test]
fn bags_in_sqlite_files_come_whole_and_stay_as_they_are() {
    let dir = tempfile::tempdir().unwrap();
    let list = |bag: &Path| {
        let files = std::fs::read_dir(bag).unwrap().map(|file| file.unwrap());
        let mut files: Vec<_> =
            files.map(|file| (file.path(), std::fs::read(file.path()).unwrap())).collect();
        files.sort();
        files
    };
    // The last ten messages of the torn one are in SQLite's log alone.
    for how in ["", "message", "file", "humble", "torn"] {
        let (bag, run_dir) =
            (dir.path().join(format!("bag{how}")), dir.path().join(format!("run{how}")));
        run("bag_peer.py", &["bag", text(&bag), how]);
        let before = list(&bag);
        for known in [0, 40] {
            let told =
                say(&["import", text(&bag), "-d", text(&run_dir), "--json"]).succeeds().json();
            assert_eq!(told[0]["messages"], 40 - known, "{how}: {told}");
            assert_eq!(
                (&told[0]["known"], &told[0]["left_out"]),
                (&known.into(), &json!([])),
                "{how}: {told}"
            );
            assert_eq!(told[0]["topics"][0]["opaque"], Value::Null, "{how}: {told}");
        }
        let sql = r#"SELECT count(*) AS n, cast(max(time) AS BIGINT) AS last, max(data) AS data FROM "rt/chatter""#;
        let last = 1_700_000_000_029_000_000_i64;
        assert_eq!(ask(&run_dir, sql), json!({"n": 30, "last": last, "data": "hello 9"}), "{how}");
        assert_eq!(
            ask(&run_dir, r#"SELECT max(x) AS x FROM "rt/place""#)["x"].as_f64(),
            Some(13.5)
        );
        assert!(list(&bag) == before, "{how}: its folder has changed");
    }
}

#[test]
fn a_services_events_have_their_fields() {
    let dir = tempfile::tempdir().unwrap();
    let (file, run_dir) = (dir.path().join("calls.mcap"), dir.path().join("run"));
    run("bag_peer.py", &["events", text(&file)]);
    let told = say(&["import", text(&file), "-d", text(&run_dir), "--json"]).succeeds().json();
    assert_eq!(told[0]["topics"][0]["opaque"], Value::Null, "{told}");
    let sql = r#"SELECT "info.stamp.sec" AS sec, request, response FROM "rt/add/_service_event" ORDER BY time"#;
    let answer = say(&["query", "-d", text(&run_dir), sql, "--json"]).succeeds().json();
    let calls = json!([
        {"sec": 7, "request": [{"a": 2, "b": 3}], "response": []},
        {"sec": 7, "request": [], "response": [{"sum": 5}]},
    ]);
    assert_eq!(answer, calls);
}

#[test]
fn messages_in_protobuf_and_json_have_columns_and_others_their_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let (file, run_dir) = (dir.path().join("plant.mcap"), dir.path().join("run"));
    run("bag_peer.py", &["protobuf", text(&file)]);
    let told = say(&["import", text(&file), "-d", text(&run_dir), "--json"]).succeeds().json();
    assert_eq!(
        (&told[0]["messages"], &told[0]["topics"][1]["type"]),
        (&5.into(), &"plant::Pump".into())
    );
    let lacks = told[0]["left_out"][0]["why"].as_str().unwrap();
    assert!(lacks.starts_with("/pump: its field `plant.Pump.spare` is left out"), "{told}");
    let sql = r#"SELECT "stamp.seconds" AS s, pressure, state, valves, limits, fault, speed FROM "/pump" ORDER BY time"#;
    let answer = say(&["query", "-d", text(&run_dir), sql, "--json"]).succeeds().json();
    let pumps = json!([
        {"s": 7, "pressure": 2.5, "state": "ON", "valves": [{"open": true}, {"open": false}],
         "limits": [{"key": "low", "value": 0.5}], "fault": null, "speed": -3},
        {"s": 0, "pressure": 4.0, "state": "OFF", "valves": [], "limits": [], "fault": "dry", "speed": null},
        {"s": 0, "pressure": 0.0, "state": "9", "valves": [], "limits": [], "fault": null, "speed": null},
    ]);
    assert_eq!(answer, pumps);
    assert_eq!(ask(&run_dir, r#"SELECT data FROM "/raw""#)["data"], "010203");
}

#[test]
fn an_import_that_is_killed_goes_on_where_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let (file, run_dir) = (dir.path().join("many.mcap"), dir.path().join("run"));
    run("bag_peer.py", &["many", text(&file)]);
    let size =
        || files(&run_dir).iter().map(|file| file.metadata().map_or(0, |it| it.len())).sum::<u64>();
    let mut random = rand::rng();
    for _ in 0..5 {
        // Each time it has written a little more.
        let until = size() + random.random_range(1..2 << 20);
        let mut import = Command::new(binary());
        let import = import.args(["import", text(&file), "-d", text(&run_dir), "--json"]);
        let mut import = import.stdout(Stdio::null()).spawn().unwrap();
        while size() < until && import.try_wait().unwrap().is_none() {
            std::thread::sleep(Duration::from_millis(1));
        }
        import.kill().unwrap();
        import.wait().unwrap();
    }
    let told = say(&["import", text(&file), "-d", text(&run_dir), "--json"]).succeeds().json();
    let [new, known] = ["messages", "known"].map(|name| told[0][name].as_u64().unwrap());
    assert!(new > 0 && known > 0 && new + known == 40_000, "{told}");
    for topic in ["rt/even", "rt/odd"] {
        let sql = format!(r#"SELECT count(*) AS n, count(DISTINCT data) AS texts FROM "{topic}""#);
        assert_eq!(ask(&run_dir, &sql), json!({"n": 20_000, "texts": 20_000}));
    }
}
