//! Tiering of old rows and samples to a directory or an object store: query results stay the same.
//!
//! A test notes the results of [`QUERIES`] on a recording, moves its data, and compares.
//! `object_peer.py` provides an S3 server on loopback, and reads the Parquet files of a tier.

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

/// Records half a week: 4,000 samples of a topic, 840 rows of `weather` and 84 of `tide`.
fn record_plant(dir: &Path) {
    let store = Recording::open(dir);
    Recording::append(&store, "plant/vibration", 4_000, HOUR / 50, |i| Vibration {
        point: format!("pump{}", i % 3),
        x: i as f32,
        ..Default::default()
    });

    for (table, period) in [("weather", HOUR / 10), ("tide", HOUR)] {
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new(table));
        let level = rows.column("level", Kind::Float);
        let note = rows.column("note", Kind::Text);
        for row in 0..84 * HOUR / period {
            let series = rows.series([("gauge", ["pier", "lock"][row as usize % 2])]);
            rows.set(level, tidewire_store::Value::Float(row as f64 / 4.0));
            if row % 7 == 0 {
                rows.set(note, tidewire_store::Value::Text("high"));
            }
            rows.end(series, EPOCH + row * period);
        }
        store.write(batch).unwrap();
    }
    store.close().unwrap();
}

const DAILY_WEATHER: &str = "\
    SELECT gauge, date_trunc('day', time) AS day, avg(level) AS level, count(note) AS notes \
    FROM weather GROUP BY 1, 2 ORDER BY 1, 2";

const QUERIES: [&str; 6] = [
    "SELECT count(*) AS n, min(time) AS first, max(time) AS last FROM weather",
    DAILY_WEATHER,
    "SELECT * FROM tide \
     WHERE time BETWEEN '2026-01-02T10:00:00Z' AND '2026-01-02T14:00:00Z' ORDER BY time",
    "SELECT point, count(*) AS n, sum(x) AS x FROM \"plant/vibration\" \
     GROUP BY point ORDER BY point",
    "SELECT time, x FROM \"plant/vibration\" WHERE x > 1500 AND x < 1504 ORDER BY time",
    "SHOW TABLES",
];

/// Runs `tidewire` with the credentials of the S3 server at `endpoint`, or else without any.
fn run(args: &[&str], endpoint: Option<&str>) -> CommandOutput {
    let mut command: Command = tidewire(args);
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("AWS_")) {
        command.env_remove(name);
    }
    if let Some(url) = endpoint {
        let credentials = [
            ("AWS_ACCESS_KEY_ID", "key"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_ENDPOINT_URL", url),
        ];
        command.envs(credentials);
    }
    CommandOutput::of(&mut command)
}

fn results(dir: &Path, endpoint: Option<&str>) -> Vec<Value> {
    let select =
        |sql: &&str| run(&["query", "-d", text(dir), sql, "--json"], endpoint).succeeds().json();
    QUERIES.iter().map(select).collect()
}

/// The number of Parquet files in a tier.
fn count_objects(archive: &Path) -> usize {
    files(archive)
        .iter()
        .filter(|file| file.extension().is_some_and(|extension| extension == "parquet"))
        .count()
}

/// Asks the S3 server for the keys in its bucket.
fn list_keys(object_store: &Child) -> Vec<String> {
    object_store.send_line("");
    serde_json::from_str(&object_store.line(TIMEOUT)).unwrap()
}

fn assert_no_file_has_the_secret(dir: &Path) {
    let secret = files(dir)
        .into_iter()
        .find(|file| std::fs::read(file).unwrap().windows(6).any(|part| part == b"secret"));
    assert_eq!(secret, None, "credentials are written nowhere");
}

#[test]
fn every_command_reads_data_tiered_to_s3() {
    let dir = tempfile::tempdir().unwrap();
    let plant = dir.path().join("plant");
    record_plant(&plant);
    let export = |name: &str, endpoint: Option<&str>| {
        let file = dir.path().join(name);
        run(&["export", "-d", text(&plant), "-o", text(&file)], endpoint).succeeds();
        std::fs::read(file).unwrap()
    };
    let samples = export("before.mcap", None);
    let before = results(&plant, None);
    let info = run(&["info", text(&plant), "--json"], None).succeeds().json();

    let object_store = Child::spawn(Peer::python("object_peer.py").args(["serve", "archive"]));
    let url = object_store.line(TIMEOUT);
    let target = "s3://archive/plant/line1";
    let move_args = ["tier", "-d", text(&plant), "--to", target, "--older", "1d", "--json"];
    run(&move_args, None).fails_with(1, &[target, "AWS_ACCESS_KEY_ID"]);
    let moved = run(&move_args, Some(&url)).succeeds().json();
    // The topic and the two tables each have an object for each of four days.
    assert_eq!(moved["rows"], 924);
    assert_eq!(moved["samples"], 4000);
    assert_eq!(moved["objects"], 12);
    let sent = list_keys(&object_store);
    assert!(
        sent.iter()
            .any(|key| key.starts_with("plant/line1/table=plant%2Fvibration/date=2026-01-03/")),
        "{sent:?}"
    );
    assert_eq!(sent.len(), 13, "and a list of them: {sent:?}");

    // The catalog is available without the bucket; objects are fetched once.
    let report = run(&["info", text(&plant), "--json"], None).succeeds().json();
    assert_eq!(report["topics"], info["topics"]);
    assert_eq!(report["tables"], info["tables"]);
    assert_eq!(report["moved"][0]["place"], target);
    let lacking = run(&["query", "-d", text(&plant), DAILY_WEATHER], None).fails(1);
    lacking.stderr_contains(&[target, "AWS_ACCESS_KEY_ID"]);
    assert_eq!(results(&plant, Some(&url)), before);
    assert_eq!(results(&plant, None), before, "now it is in the cache");
    run(&["verify", text(&plant)], Some(&url)).succeeds();
    assert_no_file_has_the_secret(&plant);
    assert!(export("after.mcap", Some(&url)) == samples, "byte for byte");

    run(&["tier", "-d", text(&plant), "--back"], Some(&url)).succeeds();
    assert_eq!(list_keys(&object_store), [""; 0]);
    assert_eq!(results(&plant, None), before);
}

/// Kills a command at a random time within 400 ms, and returns whether it had already ended.
fn kill_at_random(args: &[&str]) -> bool {
    let mut command = tidewire(args);
    let mut child = command.stdout(std::process::Stdio::null()).spawn().unwrap();
    std::thread::sleep(Duration::from_millis(rand::random_range(0..400)));
    let ended = child.try_wait().unwrap().is_some();
    child.kill().unwrap();
    child.wait().unwrap();
    ended
}

#[test]
fn a_killed_move_loses_and_duplicates_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let plant = dir.path().join("plant");
    let archive = dir.path().join("archive");
    record_plant(&plant);
    let before = results(&plant, None);
    let move_args = ["tier", "-d", text(&plant), "--to", text(&archive), "--older", "1d", "--json"];

    // Go on until a move completes, or four were killed with files in the tier.
    let mut interrupted = 0;
    for attempt in 0..40 {
        let ended = kill_at_random(&move_args);
        if !ended && !files(&archive).is_empty() {
            interrupted += 1;
        }
        if attempt % 4 == 0 {
            assert_eq!(results(&plant, None), before, "after attempt {attempt}");
        }
        if ended || interrupted == 4 {
            break;
        }
    }
    run(&move_args, None).succeeds();

    assert_eq!(results(&plant, None), before);
    // Nothing is there that the recording does not know.
    let held = run(&["tier", "-d", text(&plant), "--json"], None).succeeds().json();
    assert_eq!(held["places"][0]["objects"], count_objects(&archive));
    assert_python_reads_archive(&archive);
}

/// Asserts that another program finds the fixture's tables in a tier, with plain Parquet types.
fn assert_python_reads_archive(archive: &Path) {
    let tables = Peer::run_python("object_peer.py", &["read", text(archive)]);
    let names: Vec<&str> = tables.iter().filter_map(|table| table["table"].as_str()).collect();
    assert_eq!(names, ["table=plant%2Fvibration", "table=tide", "table=weather"]);

    let weather = &tables[2];
    assert_eq!(weather["rows"], 840);
    assert_eq!(weather["first"], EPOCH);
    assert_eq!(weather["compression"], "ZSTD");
    assert_eq!(weather["statistics"], true);
    assert_eq!(
        weather["columns"],
        json!({
            "time": "timestamp[ns, tz=UTC]",
            "gauge": "dictionary<values=string, indices=int32, ordered=0>",
            "level": "double",
            "note": "string",
        })
    );

    let vibration = &tables[0];
    assert_eq!(vibration["rows"], 4000);
    assert_eq!(vibration["columns"]["x"], "float");
}

#[test]
fn a_server_tiers_old_rows_and_deletes_expired_objects() {
    let dir = tempfile::tempdir().unwrap();
    let plant = dir.path().join("plant");
    let archive = dir.path().join("archive");
    let tier = format!("{}=1s", text(&archive));
    let mut server = Server::serve_with(&plant, &["--http", "127.0.0.1:0", "--tier", &tier]);
    let lines = |day: i64| -> String {
        (0..50)
            .map(|row| format!("pump,site=oslo bar={row} {}\n", EPOCH + 24 * HOUR * day + row))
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
    until("old rows are moved", || count_objects(&archive) == 1);
    until("the local files are evicted", || plant.join("tiers/1.json").exists());
    server.write_lines(lines(2));
    assert_eq!(select(&server), "n,bar\n100,2450\n");
    drop(server);

    let server = Server::serve_with(&plant, &["--http", "127.0.0.1:0", "--keep", "30d"]);
    until("expired objects are deleted", || count_objects(&archive) == 0);
    until("results leave them out", || !select(&server).contains("100"));
}

#[test]
fn tiered_rows_survive_a_second_import_a_lost_index_and_a_lost_object() {
    let dir = tempfile::tempdir().unwrap();
    let [file, recording, archive] =
        ["tide.lp", "run", "archive"].map(|name| dir.path().join(name));
    // Three days of ten rows each, from 2023-11-15 on.
    let lines = (0..30).map(|row| format!("tide level={row} {}\n", 1_700_006_400 + row * 8640));
    std::fs::write(&file, lines.collect::<String>()).unwrap();
    let file = text(&file);
    let folder = text(&recording);
    let run = |args: &[&str]| run(args, None);
    let count = || {
        let output = run(&["query", "-d", folder, "SELECT count(level) AS n FROM tide", "--json"]);
        output.succeeds().json()[0]["n"].clone()
    };

    // The second import of the file leaves nothing to move.
    for moved in [30, 0] {
        run(&["import", file, "-d", folder]).succeeds();
        run(&["tier", "-d", folder, "--to", file, "--older", "1d"])
            .fails_with(1, &["it is a file"]);
        let report =
            run(&["tier", "-d", folder, "--to", text(&archive), "--older", "30d", "--json"]);
        assert_eq!(report.succeeds().json()["rows"], moved);
    }

    std::fs::remove_dir_all(recording.join("index")).unwrap();
    assert!(run(&["repair", folder]).succeeds().out.contains("index"));
    assert_eq!(count(), 30);

    // A lost day can be given up, but not while the whole tier is missing.
    std::fs::remove_dir_all(archive.join("table=tide/date=2023-11-16")).unwrap();
    assert!(run(&["repair", folder]).fails(1).out.contains("--give-up"));
    let away = dir.path().join("away");
    std::fs::rename(&archive, &away).unwrap();
    run(&["tier", "-d", folder, "--give-up"]).fails_with(1, &["object store is unreachable"]);
    std::fs::rename(&away, &archive).unwrap();
    assert!(run(&["tier", "-d", folder, "--give-up"]).succeeds().out.contains("10 rows"));
    run(&["tier", "-d", folder, "--back"]).succeeds();
    assert_eq!(count(), 20);
}
