//! A flipped bit in each kind of file of a recording is found by `tidewire verify`. A server finds
//! damage with its scrub, the background check of its files, and every query language reports it.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tidewire_tests::{
    CommandOutput, EPOCH, Recording, Server, cli, copy, files, free_address, query, text, until,
};
use tidewire_types::sensor::Vibration;

const DAY: i64 = 86_400_000_000_000;

/// Flips a bit of a byte in the first half that is neither zero nor white space.
pub fn flip(file: &Path) {
    let mut bytes = std::fs::read(file).unwrap();
    let used = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    let offset = bytes[..=used / 2].iter().rposition(|byte| !b"\0 \n".contains(byte)).unwrap();
    bytes[offset] ^= 1;
    std::fs::write(file, bytes).unwrap();
}

/// Flips a bit in the last value of each page of LMDB but its two headers: some pages are free.
fn flip_each_page(file: &Path) {
    let mut bytes = std::fs::read(file).unwrap();
    for page in bytes.as_chunks_mut::<4096>().0.iter_mut().skip(2) {
        page[4090] ^= 1;
    }
    std::fs::write(file, bytes).unwrap();
}

/// Writes 5,000 rows to `pump` in five requests, `day` days after [`EPOCH`].
fn write_day(server: &Server, day: i64) {
    for part in 0..5 {
        let line = |row| {
            format!("pump v={} {}\n", rand::random::<f64>(), EPOCH + day * DAY + part * 1000 + row)
        };
        server.write_lines((0..1000).map(line).collect::<String>());
    }
}

/// Makes a recording with samples, tokens, and rows both in files and in the journal. It has a tier
/// if `archive` is given, and the files of a cluster member otherwise.
fn make_recording(dir: &Path, archive: Option<&Path>) {
    let store = Recording::open(dir);
    Recording::append(&store, "vibration", 1000, 1_000_000, |i| Vibration {
        x: i as f32,
        ..Default::default()
    });
    store.close().unwrap();

    let server = Server::serve(dir);
    write_day(&server, 0);
    server.stop();
    cli(&["token", "add", "grafana", "--read", "*", "-d", text(dir)]).succeeds();

    let server = match archive {
        Some(archive) => {
            cli(&["tier", "-d", text(dir), "--to", text(archive), "--older", "1d"]).succeeds();
            Server::serve(dir)
        }
        None => {
            let cluster = free_address();
            Server::serve_with(dir, &["--http", "127.0.0.1:0", "--cluster", &cluster])
        }
    };
    until("it accepts writes", || server.call("POST /write", &[], "first v=1").0 == 204);
    write_day(&server, 1);
    // A member acknowledges rows that are only in its log. With few of them in the journal, the bit
    // would be flipped in its last record, which is taken for a torn write.
    until("the journal has the rows", || {
        let count = format!(
            "SELECT count(*) n FROM pump WHERE time >= to_timestamp_nanos({})",
            EPOCH + DAY
        );
        query(dir, &count)[0]["n"] == 5000
    });
}

#[derive(PartialEq)]
enum Setup {
    WithTier,
    ClusterMember,
}

#[test]
fn verify_finds_a_flipped_bit_in_each_file_of_a_recording_with_a_tier() {
    flip_each_file(
        Setup::WithTier,
        &["catalog.twl", "index", "journal", "tiers", "tokens.json", "volumes.json"],
    );
}

#[test]
fn verify_finds_a_flipped_bit_in_each_file_of_a_cluster_member() {
    flip_each_file(Setup::ClusterMember, &["cluster", "parts"]);
}

/// Damages one file at a time in a copy of a recording, and asserts that `verify` fails each time.
/// `expected_kinds` are the top-level files and folders that must have been among them.
fn flip_each_file(setup: Setup, expected_kinds: &[&str]) {
    let has_tier = setup == Setup::WithTier;
    let scratch = tempfile::tempdir().unwrap();
    let [whole, archive, damaged] =
        ["whole", "archive", "damaged"].map(|name| scratch.path().join(name));
    make_recording(&whole, has_tier.then_some(&archive));
    cli(&["verify", text(&whole)]).succeeds();

    let mut kinds = BTreeSet::new();
    let mut missed = Vec::new();
    for file in files(&whole) {
        let name = file.strip_prefix(&whole).unwrap();
        // These hold no data: a lock, a hint that is dropped when its checksum is wrong, and a list
        // of a tier's columns.
        let is_derived =
            ["lock", "cluster/committed", ".columns"].iter().any(|part| text(name).contains(part));
        // The server was killed, perhaps before it had renamed a draft. Nothing ever reads that.
        let is_draft = name.extension().is_some_and(|extension| extension == "new");
        if is_derived || is_draft || file.metadata().unwrap().len() == 0 {
            continue;
        }

        copy(&whole, &damaged);
        if name.starts_with("index") {
            flip_each_page(&damaged.join(name));
        } else {
            flip(&damaged.join(name));
        }
        let output = tidewire_tests::tidewire(&["verify", text(&damaged)]).output().unwrap();
        if output.status.code() != Some(1) {
            missed.push(name.to_owned());
        }
        kinds.insert(text(name).split('/').next().unwrap().to_owned());
        std::fs::remove_dir_all(&damaged).unwrap();
    }

    assert!(missed.is_empty(), "{missed:?} of {kinds:?}");
    for &kind in expected_kinds {
        assert!(kinds.contains(kind), "{kind} is not among {kinds:?}");
    }
}

#[test]
fn the_scrub_shows_damage_and_every_language_reports_it() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    write_day(&server, 0);
    server.stop();
    flip(&files(&dir.path().join("parts"))[0]);

    let server = Server::serve(dir.path());
    let health = || serde_json::from_str::<Value>(&server.call("GET /health", &[], "").1).unwrap();
    until("the scrub finds it", || health()["status"] == "warn");
    let (_, metrics) = server.call("GET /metrics", &[], "");
    assert!(metrics.replace("{}", "").contains("tidewire_damaged_files 1"));

    let sum = "SELECT sum(v * v) FROM pump";
    let (status, refusal) = server.call("POST /api/v1/sql", &[], sum);
    assert!(status == 500 && refusal.contains("damage"), "{status} {refusal}");
    let url = format!("http://{}", server.http);
    cli(&["query", "--server", &url, sum]).fails_with(1, &["damage"]);

    let influxql = |partial: bool| {
        let request = format!("GET /query?q=SELECT+median(v)+FROM+pump&partial={partial}");
        let response: Value = serde_json::from_str(&server.call(&request, &[], "").1).unwrap();
        response["results"][0].clone()
    };
    assert!(influxql(false)["error"].to_string().contains("damage"));
    assert!(influxql(true)["messages"].to_string().contains("damage"));

    // On request SQL returns the undamaged rows, and reports the damage in a header.
    let mut curl = Command::new("curl");
    curl.args(["-sif", &format!("{url}/api/v1/sql?partial=true"), "-d", sum]);
    let flux = r#"from(bucket: "tidewire") |> range(start: 0) |> map(fn: (r) => ({r with _value: r._value * 2.0}))"#;
    let responses = [
        (200, CommandOutput::of(&mut curl).succeeds().out),
        server.call("GET /query?q=SELECT+median(v)+FROM+pump", &[], ""),
        server.call("POST /api/v2/query", &["content-type: application/vnd.flux"], flux),
    ];
    for (status, response) in responses {
        assert!(response.contains("damage"), "{status} {response:.500}");
    }
}
