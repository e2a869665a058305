//! Tiering of old rows and samples to a directory or an object store: query results stay the same.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_store::{Kind, TableName};
use tidewire_tests::{
    Child, CommandOutput, EPOCH, Peer, Recording, Server, TIMEOUT, files, text, tidewire, until,
};
use tidewire_types::sensor::Vibration;

const HOUR: i64 = 3_600_000_000_000;

/// Half a week of a topic and two tables.
fn record(dir: &Path) {
    let store = Recording::open(dir);
    Recording::append(&store, "plant/vibration", 4_000, HOUR / 50, |i| Vibration {
        point: format!("pump{}", i % 3),
        x: i as f32,
        ..Default::default()
    });
    for (table, every) in [("weather", HOUR / 10), ("tide", HOUR)] {
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new(table));
        let (level, note) = (rows.column("level", Kind::Float), rows.column("note", Kind::Text));
        for at in 0..84 * HOUR / every {
            let series = rows.series([("gauge", ["pier", "lock"][at as usize % 2])]);
            rows.set(level, tidewire_store::Value::Float(at as f64 / 4.0));
            if at % 7 == 0 {
                rows.set(note, tidewire_store::Value::Text("high"));
            }
            rows.end(series, EPOCH + at * every);
        }
        store.write(batch).unwrap();
    }
    store.close().unwrap();
}

const QUERIES: [&str; 6] = [
    "SELECT count(*) AS n, min(time) AS first, max(time) AS last FROM weather",
    "SELECT gauge, date_trunc('day', time) AS day, avg(level) AS level, count(note) AS notes FROM weather GROUP BY 1, 2 ORDER BY 1, 2",
    "SELECT * FROM tide WHERE time BETWEEN '2026-01-02T10:00:00Z' AND '2026-01-02T14:00:00Z' ORDER BY time",
    "SELECT point, count(*) AS n, sum(x) AS x FROM \"plant/vibration\" GROUP BY point ORDER BY point",
    "SELECT time, x FROM \"plant/vibration\" WHERE x > 1500 AND x < 1504 ORDER BY time",
    "SHOW TABLES",
];

/// A command with the credentials of a bucket, if there is one.
fn run(args: &[&str], bucket: Option<&str>) -> CommandOutput {
    let mut command: Command = tidewire(args);
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("AWS_")) {
        command.env_remove(name);
    }
    if let Some(url) = bucket {
        let known = [
            ("AWS_ACCESS_KEY_ID", "key"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_ENDPOINT_URL", url),
        ];
        command.envs(known);
    }
    CommandOutput::of(&mut command)
}

fn results(dir: &Path, bucket: Option<&str>) -> Vec<Value> {
    let select =
        |sql: &&str| run(&["query", "-d", text(dir), sql, "--json"], bucket).succeeds().json();
    QUERIES.iter().map(select).collect()
}

/// The number of Parquet files in a tier.
fn objects(archive: &Path) -> usize {
    files(archive).iter().filter(|file| file.extension().is_some_and(|it| it == "parquet")).count()
}

#[test]
fn every_command_reads_data_tiered_to_s3() {
    let dir = tempfile::tempdir().unwrap();
    let plant = dir.path().join("plant");
    record(&plant);
    let export = |name: &str, bucket: Option<&str>| {
        let file = dir.path().join(name);
        run(&["export", "-d", text(&plant), "-o", text(&file)], bucket).succeeds();
        std::fs::read(file).unwrap()
    };
    let samples = export("before.mcap", None);
    let before = results(&plant, None);
    let info = run(&["info", text(&plant), "--json"], None).succeeds().json();

    let object_store = Child::spawn(Peer::python("object_peer.py").args(["serve", "archive"]));
    let url = object_store.line(TIMEOUT);
    let keys = || -> Vec<String> {
        object_store.send_line("");
        serde_json::from_str(&object_store.line(TIMEOUT)).unwrap()
    };
    let target = "s3://archive/plant/line1";
    let send = ["tier", "-d", text(&plant), "--to", target, "--older", "1d", "--json"];
    run(&send, None).fails_with(1, &[target, "AWS_ACCESS_KEY_ID"]);
    let moved = run(&send, Some(&url)).succeeds().json();
    // Four days of each; the second one is a rest.
    assert_eq!(
        (&moved["rows"], &moved["samples"], &moved["objects"]),
        (&json!(924), &json!(4000), &json!(12))
    );
    let sent = keys();
    assert!(
        sent.iter()
            .any(|key| key.starts_with("plant/line1/table=plant%2Fvibration/date=2026-01-03/")),
        "{sent:?}"
    );
    assert_eq!(sent.len(), 13, "and a list of them: {sent:?}");

    // The catalog is available without the bucket; objects are fetched once.
    let report = run(&["info", text(&plant), "--json"], None).succeeds().json();
    assert_eq!((&report["topics"], &report["tables"]), (&info["topics"], &info["tables"]));
    assert_eq!(report["moved"][0]["place"], target);
    let lacking = run(&["query", "-d", text(&plant), QUERIES[1]], None).fails(1);
    lacking.stderr_contains(&[target, "AWS_ACCESS_KEY_ID"]);
    assert_eq!(results(&plant, Some(&url)), before);
    assert_eq!(results(&plant, None), before, "now it is in the cache");
    run(&["verify", text(&plant)], Some(&url)).succeeds();
    let secret = files(&plant)
        .into_iter()
        .find(|file| std::fs::read(file).unwrap().windows(6).any(|part| part == b"secret"));
    assert_eq!(secret, None, "credentials are written nowhere");

    assert!(export("after.mcap", Some(&url)) == samples, "byte for byte");

    run(&["tier", "-d", text(&plant), "--back"], Some(&url)).succeeds();
    assert_eq!(keys(), [""; 0]);
    assert_eq!(results(&plant, None), before);
}

#[test]
fn a_killed_move_loses_and_duplicates_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (plant, archive) = (dir.path().join("plant"), dir.path().join("archive"));
    record(&plant);
    let before = results(&plant, None);
    let send = ["tier", "-d", text(&plant), "--to", text(&archive), "--older", "1d", "--json"];
    let mut interrupted = 0;
    for attempt in 0..40 {
        let command = &mut tidewire(&send);
        let mut child = command.stdout(std::process::Stdio::null()).spawn().unwrap();
        std::thread::sleep(Duration::from_millis(rand::random_range(0..400)));
        let ended = child.try_wait().unwrap().is_some();
        child.kill().unwrap();
        child.wait().unwrap();
        interrupted += usize::from(!ended && !files(&archive).is_empty());
        if attempt % 4 == 0 {
            assert_eq!(results(&plant, None), before, "after attempt {attempt}");
        }
        if ended || interrupted == 4 {
            break;
        }
    }
    run(&send, None).succeeds();
    assert_eq!(results(&plant, None), before);
    // Nothing is there that the recording does not know.
    let held = run(&["tier", "-d", text(&plant), "--json"], None).succeeds().json();
    assert_eq!(held["places"][0]["objects"], objects(&archive));

    let tables = Peer::run_python("object_peer.py", &["read", text(&archive)]);
    let names: Vec<&str> = tables.iter().filter_map(|table| table["table"].as_str()).collect();
    assert_eq!(names, ["table=plant%2Fvibration", "table=tide", "table=weather"]);
    let impairment = &tables[2];
    assert_eq!(
        (&impairment["rows"], &impairment["first"], &impairment["compression"]),
        (&json!(840), &json!(EPOCH), &json!("ZSTD"))
    );
    assert_eq!(impairment["statistics"], true);
    assert_eq!(
        impairment["columns"],
        json!({
            "time": "timestamp[ns, tz=UTC]",
            "gauge": "dictionary<values=string, indices=int32, ordered=0>",
            "level": "double",
            "note": "string",
        })
    );
    assert_eq!((&tables[0]["rows"], &tables[0]["columns"]["x"]), (&json!(4000), &json!("float")));
}

#[test]
fn a_server_tiers_old_rows_and_deletes_expired_objects() {
    let dir = tempfile::tempdir().unwrap();
    let (plant, archive) = (dir.path().join("plant"), dir.path().join("archive"));
    let tier = format!("{}=1s", text(&archive));
    let mut server = Server::serve_with(&plant, &["--http", "127.0.0.1:0", "--tier", &tier]);
    let lines = |day: i64| -> String {
        (0..50)
            .map(|at| format!("pump,site=oslo bar={at} {}\n", EPOCH + 24 * HOUR * day + at))
            .collect()
    };
    let sql = "SELECT count(*) AS n, sum(bar) AS bar FROM pump";
    let select = |server: &Server| Server::get_csv(&server.http, sql).unwrap().1;
    server.write_lines(lines(0));
    // Rows go to files when there are enough, or when the server ends.
    server.process.signal(libc::SIGINT);
    server.process.wait(TIMEOUT);
    drop(server);
    let server = Server::serve_with(&plant, &["--http", "127.0.0.1:0", "--tier", &tier]);
    until("old rows are moved", || objects(&archive) == 1);
    until("the local files are evicted", || plant.join("tiers/1.json").exists());
    server.write_lines(lines(2));
    assert_eq!(select(&server), "n,bar\n100,2450\n");
    drop(server);

    let server = Server::serve_with(&plant, &["--http", "127.0.0.1:0", "--keep", "30d"]);
    until("expired objects are deleted", || objects(&archive) == 0);
    until("results leave them out", || !select(&server).contains("100"));
}

#[test]
fn tiered_rows_survive_a_second_import_a_lost_index_and_a_lost_object() {
    let dir = tempfile::tempdir().unwrap();
    let [file, recording, archive] =
        ["tide.lp", "run", "archive"].map(|name| dir.path().join(name));
    let lines = (0..30).map(|row| format!("tide level={row} {}\n", 1_700_006_400 + row * 8640));
    std::fs::write(&file, lines.collect::<String>()).unwrap();
    let (file, at) = (text(&file), text(&recording));
    let run = |args: &[&str]| run(args, None);
    let count = || {
        run(&["query", "-d", at, "SELECT count(level) AS n FROM tide", "--json"]).succeeds().json()
            [0]["n"]
            .clone()
    };
    for moved in [30, 0] {
        run(&["import", file, "-d", at]).succeeds();
        run(&["tier", "-d", at, "--to", file, "--older", "1d"]).fails_with(1, &["it is a file"]);
        let report = run(&["tier", "-d", at, "--to", text(&archive), "--older", "30d", "--json"]);
        assert_eq!(report.succeeds().json()["rows"], moved);
    }

    std::fs::remove_dir_all(recording.join("index")).unwrap();
    assert!(run(&["repair", at]).succeeds().out.contains("index"));
    assert_eq!(count(), 30);

    std::fs::remove_dir_all(archive.join("table=tide/date=2023-11-16")).unwrap();
    assert!(run(&["repair", at]).fails(1).out.contains("--give-up"));
    let away = dir.path().join("away");
    std::fs::rename(&archive, &away).unwrap();
    run(&["tier", "-d", at, "--give-up"]).fails_with(1, &["object store is unreachable"]);
    std::fs::rename(&away, &archive).unwrap();
    assert!(run(&["tier", "-d", at, "--give-up"]).succeeds().out.contains("10 rows"));
    run(&["tier", "-d", at, "--back"]).succeeds();
    assert_eq!(count(), 20);
}
