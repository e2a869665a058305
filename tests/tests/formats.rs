//! Compatibility with recordings of every released format: the same rows, counts and replayed
//! samples. Each is in `tests/formats/<version>`, with the query results of the release that wrote
//! it.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;
use tidewire_bus::InstanceState;
use tidewire_bus::testing::free_domain;
use tidewire_store::StoreReader;
use tidewire_tests::{Child, Server, cli, query, root, text, tidewire, until};

/// Query and result file for each topic of the recording of format 1.
const FORMAT_1: [(&str, &str); 3] = [
    (r#"SELECT * FROM "depot/wagon" ORDER BY time, plate, trips"#, "wagon.json"),
    ("SELECT * FROM seal ORDER BY id", "seal.json"),
    ("SELECT * FROM mill ORDER BY time, field, tags", "mill.json"),
];

fn unpack(archive: &str, to: &Path) {
    let compressed = std::fs::read(root().join("tests/formats").join(archive)).unwrap();
    let plain = zstd::decode_all(&compressed[..]).unwrap();
    let mut tar = Command::new("tar")
        .args(["-x", "-C", text(to)])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| panic!("tar: {error}"));
    tar.stdin.take().unwrap().write_all(&plain).unwrap();
    assert!(tar.wait().unwrap().success());
}

fn read_json(path: PathBuf) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

/// Compares a query's rows with the stored result, except for columns added since.
fn assert_same_rows(dir: &Path, sql: &str, expected: &Value) {
    let found = query(dir, sql);
    let found = found.as_array().unwrap();
    let expected = expected.as_array().unwrap();
    assert_eq!(found.len(), expected.len(), "{sql}");
    for (row, (found, expected)) in found.iter().zip(expected).enumerate() {
        for (column, value) in expected.as_object().unwrap() {
            assert_eq!(&found[column], value, "{column} of row {row}: {sql}");
        }
    }
}

/// Compares each query with the file in the folder `results` that is named beside it.
fn assert_same_results(dir: &Path, queries: &[(&str, &str)], results: &Path) {
    for (sql, file) in queries {
        assert_same_rows(dir, sql, &read_json(results.join(file)));
    }
}

/// Has a recorder open the recording for writing, and close it again.
fn continue_recording(dir: &Path) {
    let domain = free_domain().to_string();
    cli(&["record", "-o", text(dir), "--for", "200ms", "--domain", &domain]).succeeds();
}

#[test]
fn a_recording_of_format_1_is_read_and_played_whole() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("1/mixed.tar.zst", scratch.path());
    let dir = scratch.path().join("format-1/mixed");
    let results = scratch.path().join("format-1/answers");

    assert_same_results(&dir, &FORMAT_1, &results);

    let info = cli(&["info", text(&dir), "--json"]).succeeds().json();
    let stored = read_json(results.join("info-rec.json"));
    for (found, stored) in
        info["topics"].as_array().unwrap().iter().zip(stored["topics"].as_array().unwrap())
    {
        for (field, value) in stored.as_object().unwrap() {
            assert_eq!(&found[field], value, "{field} of {}", stored["topic"]);
        }
    }
    assert_eq!(info["topics"].as_array().unwrap().len(), 3);
    cli(&["verify", text(&dir)]).succeeds();

    // A recording of its replay has the same samples.
    let again = scratch.path().join("again");
    let domain = free_domain().to_string();
    let mut recorder =
        Child::spawn(&mut tidewire(&["record", "-o", text(&again), "--domain", &domain]));
    let fast = ["--rate", "inf", "--keep-timestamps", "--wait", "20"];
    let play = [&["replay", text(&dir), "--json", "--domain", &domain][..], &fast].concat();
    let written = played_samples(&dir);
    assert_eq!(cli(&play).succeeds().json()["samples"], written.len());
    until("all is recorded again", || {
        again.exists() && played_samples(&again).len() >= written.len()
    });
    recorder.stop(libc::SIGINT);
    assert!(played_samples(&again) == written, "the bytes, keys and times that were played");
}

/// What a replay preserves of a sample.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Played {
    topic: String,
    /// This is 0 for a dispose or an unregister, which is stamped when it is replayed.
    time: i64,
    state: u8,
    key: [u8; 16],
    payload: Vec<u8>,
}

/// Every sample of a recording.
fn played_samples(dir: &Path) -> Vec<Played> {
    let Ok(reader) = StoreReader::open(dir) else { return Vec::new() };
    let topics: Vec<String> = reader.topics().iter().map(|topic| topic.meta.name.clone()).collect();
    let samples = reader.merged(&topics, None, None).unwrap().map(|item| {
        let (topic, sample) = item.unwrap();
        let info = &sample.info;
        Played {
            topic: topics[topic].clone(),
            time: if info.state == InstanceState::Alive { info.source_time } else { 0 },
            state: info.state as u8,
            key: info.key.0,
            payload: sample.payload.to_vec(),
        }
    });
    let mut samples: Vec<_> = samples.collect();
    samples.sort();
    samples
}

#[test]
fn a_recording_of_format_1_is_continued() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("1/mixed.tar.zst", scratch.path());
    let dir = scratch.path().join("format-1/mixed");
    // Copies leave out empty folders.
    std::fs::remove_dir(dir.join("journal")).unwrap();

    continue_recording(&dir);

    assert_same_results(&dir, &FORMAT_1, &scratch.path().join("format-1/answers"));
}

/// Query and result file for the recording of format 2.
const FORMAT_2: [(&str, &str); 4] = [
    ("SELECT * FROM mill ORDER BY time, line", "mill.json"),
    ("SELECT * FROM late ORDER BY time", "late.json"),
    ("SELECT * FROM temperature ORDER BY time", "temperature.json"),
    (
        "SELECT point, count(*) AS n, min(x) AS low, max(z) AS high FROM vibration GROUP BY point",
        "vibration.json",
    ),
];

#[test]
fn a_recording_of_format_2_is_read_and_continued() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("2/mixed.tar.zst", scratch.path());
    let dir = scratch.path().join("format-2/mixed");
    let results = scratch.path().join("format-2/answers");

    assert_same_results(&dir, &FORMAT_2, &results);

    let mut info = cli(&["info", text(&dir), "--json"]).succeeds().json();
    for table in info["tables"].as_array_mut().unwrap() {
        // Later releases added this field.
        table.as_object_mut().unwrap().remove("name").unwrap();
    }
    let stored = read_json(results.join("info.json"));
    assert_eq!(info["topics"], stored["topics"]);
    assert_eq!(info["tables"], stored["tables"]);
    cli(&["verify", text(&dir)]).succeeds();

    continue_recording(&dir);
    assert_same_results(&dir, &FORMAT_2, &results);
}

/// Query and result file for the recordings of format 3.
const FORMAT_3: [(&str, &str); 2] = [
    ("SELECT * FROM mill ORDER BY time, line", "mill.json"),
    (
        "SELECT point, count(*) AS n, min(x) AS low, max(z) AS high FROM vibration GROUP BY point",
        "vibration.json",
    ),
];

/// `kept` has all of its volumes. Some of those of `lent` are on other recorders of a cluster.
#[test]
fn recordings_of_format_3_are_read_and_continued() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("3/mixed.tar.zst", scratch.path());
    let path_of = |name: &str| scratch.path().join("format-3").join(name);

    for dir in [path_of("kept"), path_of("lent")] {
        cli(&["verify", text(&dir)]).succeeds();
        continue_recording(&dir);
    }

    for (sql, expected) in FORMAT_3 {
        assert_same_rows(&path_of("kept"), sql, &read_json(path_of("answers").join(expected)));
        // The error names the volumes that are on other recorders.
        let lent = cli(&["query", "-d", text(&path_of("lent")), "--format", "json", sql]).fails(1);
        lent.stderr_contains(&["2023-11-14T22:13:20Z", "on other recorders of the cluster"]);
    }

    let info = cli(&["info", text(&path_of("kept")), "--json"]).succeeds().json();
    let stored = read_json(path_of("answers").join("info.json"));
    assert_eq!(info["topics"], stored["topics"]);
    assert_eq!(info["tables"], stored["tables"]);

    // A missing volume is also reported if it has only samples, and no rows.
    let volumes = path_of("lent").join("volumes.json");
    let known = std::fs::read_to_string(&volumes).unwrap();
    std::fs::write(&volumes, known.replace("\"rows\":600", "\"rows\":0")).unwrap();
    cli(&["info", text(&path_of("lent"))]).fails_with(1, &["on other recorders of the cluster"]);
}

/// Query and result file for the recording of format 5.
const FORMAT_5: [(&str, &str); 2] = [
    ("SELECT * FROM trades ORDER BY time", "trades.json"),
    (
        "SELECT symbol, count(*) AS n, sum(price * size) AS turnover \
         FROM trades GROUP BY symbol ORDER BY symbol",
        "sums.json",
    ),
];

#[test]
fn a_recording_of_format_5_is_read_and_knows_its_imports() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("5/events.tar.zst", scratch.path());
    let path_of = |name: &str| scratch.path().join("format-5").join(name);
    let dir = path_of("events");
    let file = path_of("second.csv");
    cli(&["verify", text(&dir)]).succeeds();

    // The recording already has this file, so its results stay the same.
    cli(&["import", text(&file), "--table", "trades", "--tag", "symbol", "-d", text(&dir)])
        .succeeds();

    assert_same_results(&dir, &FORMAT_5, &path_of("answers"));
}

#[test]
fn a_recording_of_format_6_has_its_timestamps_and_lists() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("6/fields.tar.zst", scratch.path());
    let path_of = |name: &str| scratch.path().join("format-6").join(name);
    let dir = path_of("fields");
    let file = path_of("second.parquet");
    cli(&["verify", text(&dir)]).succeeds();

    // The recording already has this file.
    let import = ["import", text(&file), "--table", "books", "--tag", "symbol", "--json"];
    let imported = cli(&[&import[..], &["-d", text(&dir)]].concat()).succeeds().json();
    assert_eq!(imported[0]["rows"], 0);

    let sql =
        "SELECT *, CAST(time - sent AS BIGINT) AS delay, bids[1] AS best FROM books ORDER BY time";
    assert_same_rows(&dir, sql, &read_json(path_of("answers").join("books.json")));
}

/// Query and result file for the recording of format 6 that has a block by instance.
const FORMAT_6_INSTANCES: [(&str, &str); 2] = [
    ("SELECT * FROM carts WHERE hall = 'south' AND id = 13 ORDER BY time", "cart.json"),
    (
        "SELECT hall, id, count(*) AS n, max(time) AS latest, last(trip) AS trip \
         FROM carts GROUP BY hall, id ORDER BY hall, id",
        "latest.json",
    ),
];

#[test]
fn a_block_by_instance_of_format_6_is_read_by_key_and_in_order() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("6/instances.tar.zst", scratch.path());
    let dir = scratch.path().join("format-6/instances");
    let results = scratch.path().join("format-6/answers");

    cli(&["verify", text(&dir)]).succeeds();
    assert_same_results(&dir, &FORMAT_6_INSTANCES, &results);

    let reader = StoreReader::open(&dir).unwrap();
    let mut trips = Vec::new();
    for item in reader.merged(&["carts"], None, None).unwrap() {
        let (_, sample) = item.unwrap();
        let payload = sample.payload.to_vec();
        // A payload ends with `trip`, four bytes of padding and a double.
        let trip = &payload[payload.len() - 16..][..4];
        trips.push(i32::from_le_bytes(trip.try_into().unwrap()));
    }
    assert!(trips.into_iter().eq(0..8000), "all samples, in the order of the imported file");
}

#[test]
fn a_wrong_rollup_of_the_last_release_is_corrected_and_its_expired_windows_stay() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("2/rollups.tar.zst", scratch.path());
    let dir = scratch.path().join("rollups");
    let query = "SELECT max(v), sum(v) FROM m";
    let before = cli(&["query", "-d", text(&dir), "--format", "csv", query]).succeeds().out;
    assert_eq!(before.lines().last(), Some("1,192"));

    // Rows that are about to expire are compared, too.
    let server =
        Server::serve_with(&dir, &["--http", "127.0.0.1:0", "--rollup", "1h", "--keep", "m=1d"]);
    let rollup = r#"SELECT max(max_v), count(*) FROM "tidewire.rollup_1h.m""#;
    until("the rollup is built again", || server.sql(rollup) == "1,48");
    assert_eq!(server.sql(query), "1,192");
}

#[test]
fn the_backlog_in_a_bridge_log_of_release_0_1_is_delivered() {
    let scratch = tempfile::tempdir().unwrap();
    unpack("bridge/log.tar.zst", scratch.path());
    let endpoint = format!("tcp/{}", tidewire_tests::free_address());
    let bridge = |options: &[&str]| {
        let mut command = tidewire(&["bridge", "--domain", &free_domain().to_string()]);
        Child::spawn(command.args(options).current_dir(&scratch))
    };

    let _office = bridge(&["--site", "office", "--listen", &endpoint, "--record", "both"]);
    let _mine = bridge(&["--site", "mine", "--connect", &endpoint, "--durable", "log"]);

    let recording = scratch.path().join("both");
    let sql = "SELECT point, sum(data) AS sum \
               FROM (SELECT point, data FROM level UNION ALL SELECT point, data FROM state) \
               GROUP BY point";
    until("the office has recorded all", || {
        let answer = cli(&["query", "--json", "-d", text(&recording), sql]).out;
        serde_json::from_str(&answer).ok()
            == Some(serde_json::json!([{"point": "mine/driver", "sum": 44}]))
    });
}

/// Reads every sample of the tier of release 0.1, which statistics alone would not.
pub(crate) const TIERED_SAMPLES: &str = "SELECT * FROM level";

/// Unpacks the tier of release 0.1, and returns its recording.
pub(crate) fn unpack_tier(to: &Path) -> PathBuf {
    unpack("tier/tier.tar.zst", to);
    let dir = to.join("plant");
    let manifest_path = dir.join("tiers/1.json");
    let mut manifest = read_json(manifest_path.clone());
    manifest["place"] = text(&to.join("archive")).into();
    // A manifest without a checksum is read unchecked.
    manifest.as_object_mut().unwrap().remove("crc32");
    std::fs::write(manifest_path, manifest.to_string()).unwrap();
    dir
}

pub(crate) fn assert_tiered_samples(rows: &Value) {
    let values: Vec<_> = rows.as_array().unwrap().iter().map(|row| &row["data"]).collect();
    assert_eq!(values, [7; 8]);
}

#[test]
fn the_first_query_of_a_tier_of_release_0_1_succeeds() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = unpack_tier(scratch.path());

    let output = cli(&["query", "-d", text(&dir), "--json", TIERED_SAMPLES]).succeeds();

    assert_tiered_samples(&output.json());
    output.stderr_contains(&["another release has moved data to the tier"]);
}

#[test]
fn a_server_answers_its_first_query_of_a_tier_of_release_0_1_in_influxql() {
    let scratch = tempfile::tempdir().unwrap();
    let server = Server::serve(&unpack_tier(scratch.path()));

    let (_, body) = server.call("GET /query?db=tidewire&q=SELECT+data+FROM+level", &[], "");

    let response: Value = serde_json::from_str(&body).unwrap();
    let rows = response["results"][0]["series"][0]["values"].as_array();
    assert_eq!(rows.map(Vec::len), Some(8), "{body}");
}

#[test]
fn a_tier_of_release_0_1_comes_back_at_the_first_try() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = unpack_tier(scratch.path());

    cli(&["tier", "-d", text(&dir), "--back"]).succeeds();

    std::fs::remove_dir_all(scratch.path().join("archive")).unwrap();
    assert_tiered_samples(&query(&dir, TIERED_SAMPLES));
}

#[test]
fn a_tier_of_release_0_1_is_backed_up_at_the_first_try() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = unpack_tier(scratch.path());
    let backups = scratch.path().join("backups");
    let restored = scratch.path().join("restored");

    cli(&["backup", "-d", text(&dir), "--repository", text(&backups)]).succeeds();

    std::fs::remove_dir_all(scratch.path().join("archive")).unwrap();
    cli(&["restore", "--repository", text(&backups), "-d", text(&restored)]).succeeds();
    assert_tiered_samples(&query(&restored, TIERED_SAMPLES));
}
