//! Maintenance of a recording: the output, effects and refusals of `delete`, `compact` and
//! `repair`.
//!
//! The commands run on a [`Recording`] with the table `cpu` and the topic `tide`.

use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::Value as Json;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_store::{Kind, Store, StoreOptions, TableName, TopicMeta, Value};
use tidewire_tests::process::{command, exits_with, json_of, tidewire};

const SECOND: i64 = 1_000_000_000;

/// Writes 50 rows for each of two hosts, one a second since 1970. `usage` counts the seconds.
fn write_cpu_rows(store: &Store) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("cpu"));
    let usage = rows.column("usage", Kind::Float);

    for host in ["a", "b"] {
        let series = rows.series([("host", host)]);
        for time in 0..50 {
            rows.set(usage, Value::Float(time as f64));
            rows.end(series, time * SECOND);
        }
    }

    store.write(batch).unwrap();
}

/// Writes 50 samples, one a second since 1970.
fn write_tide_samples(store: &Store) {
    let topic = store.register_topic(&TopicMeta::raw("tide", "Tide")).unwrap();
    for time in 0..50 {
        let info = SampleInfo {
            source_time: time * SECOND,
            reception_time: time * SECOND,
            writer: Default::default(),
            sequence: time as u64 + 1,
            key: Default::default(),
            state: Default::default(),
            point: "pier".into(),
        };
        store.append(topic, &Sample { info, payload: vec![0, 1, 0, 0, 7].into() }).unwrap();
    }
}

/// A closed recording of 100 rows and 50 samples, in a temporary folder.
struct Recording {
    dir: String,
    _scratch: tempfile::TempDir,
}

/// What `tidewire info` counts. A table or topic that it does not list has `None`.
#[derive(Debug, PartialEq)]
struct Counts {
    rows: Option<u64>,
    samples: Option<u64>,
}

const UNTOUCHED: Counts = Counts { rows: Some(100), samples: Some(50) };

const FAILURE: i32 = 1;
const WRONG_USAGE: i32 = 2;

impl Recording {
    fn new() -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let dir = scratch.path().join("run1").display().to_string();
        let store = Store::open(&dir, StoreOptions::default()).unwrap();
        write_cpu_rows(&store);
        write_tide_samples(&store);
        store.close().unwrap();
        Self { dir, _scratch: scratch }
    }

    fn counts(&self) -> Counts {
        let info = json_of(&tidewire(&["info", &self.dir, "--json"]));
        Counts {
            rows: info["tables"][0]["rows"].as_u64(),
            samples: info["topics"][0]["samples"].as_u64(),
        }
    }

    fn try_delete(&self, table: &str, options: &[&str]) -> Output {
        let mut delete = command(&["delete", "-d", &self.dir, "--json", "--table", table]);
        delete.args(options).output().unwrap()
    }

    /// Deletes, and returns the command's report.
    fn delete(&self, table: &str, options: &[&str]) -> Json {
        json_of(&self.try_delete(table, options))
    }

    fn delete_dry_run(&self, table: &str, options: &[&str]) -> Json {
        self.delete(table, &[options, &["--dry-run"]].concat())
    }

    /// Overwrites 20 bytes of the file that holds the samples, and returns its path.
    fn damage_sample_file(&self) -> PathBuf {
        let parts = std::fs::read_dir(Path::new(&self.dir).join("parts")).unwrap();
        let mut parts = parts.map(|entry| entry.unwrap().path());
        let file = parts.find(|path| path.extension().is_some_and(|kind| kind == "tws")).unwrap();

        let mut bytes = std::fs::read(&file).unwrap();
        bytes[20..40].fill(0x55);
        std::fs::write(&file, bytes).unwrap();
        file
    }
}

#[track_caller]
fn assert_refused(output: &Output, code: i32, expected: &str) {
    let error = exits_with(code, output);
    assert!(error.contains(expected), "`{expected}` is not in: {error}");
}

#[test]
fn rows_and_samples_are_deleted_as_asked_and_never_by_accident() {
    let recording = Recording::new();

    invalid_deletes_change_nothing(&recording);
    deletes_remove_what_their_dry_runs_count(&recording);
    a_writer_locks_maintenance_out(&recording);
}

fn invalid_deletes_change_nothing(recording: &Recording) {
    for (table, options, expected) in [
        ("cpu", &[][..], "--all"),
        ("cpu", &["--where", "usage > 'high'"], "usage"),
        ("cpu", &["--where", "hots = 'a'"], "host"),
        ("cpu", &["--where", "host = 'a'; DROP DATABASE x"], "--where"),
        ("cpu", &["--before", "yesterday"], "RFC 3339"),
        ("tide", &["--where", "host = 'a'"], "there are: point"),
    ] {
        assert_refused(&recording.try_delete(table, options), WRONG_USAGE, expected);
    }

    assert_refused(&recording.try_delete("gpu", &["--all"]), FAILURE, r#"it has "cpu", "tide""#);

    assert_eq!(recording.counts(), UNTOUCHED);
}

fn deletes_remove_what_their_dry_runs_count(recording: &Recording) {
    let early_rows = ["--where", "host = 'a'", "--before", "1970-01-01T00:00:10Z"];
    assert_eq!(recording.delete_dry_run("cpu", &early_rows)["rows"], 10);
    assert_eq!(recording.counts(), UNTOUCHED);
    assert_eq!(recording.delete("cpu", &early_rows)["rows"], 10);

    let late_samples = ["--after", "1970-01-01T00:00:45Z"];
    assert_eq!(recording.delete_dry_run("tide", &late_samples)["samples"], 5);
    assert_eq!(recording.delete("tide", &late_samples)["samples"], 5);
    assert_eq!(recording.counts(), Counts { rows: Some(90), samples: Some(45) });

    let high_usage = ["--where", "usage >= 47"];
    assert_eq!(recording.delete_dry_run("cpu", &high_usage)["rows"], 6);
    assert_eq!(recording.delete("cpu", &high_usage)["rows"], 6);

    assert_eq!(recording.delete("cpu", &["--all"])["rows"], 84);
    assert_eq!(recording.counts(), Counts { rows: None, samples: Some(45) });
}

fn a_writer_locks_maintenance_out(recording: &Recording) {
    let _writer = Store::open(&recording.dir, StoreOptions::default()).unwrap();

    assert_refused(&recording.try_delete("tide", &["--all"]), FAILURE, "process");

    for verb in ["repair", "compact"] {
        assert_refused(&tidewire(&[verb, &recording.dir]), FAILURE, "process");
    }
}

#[test]
fn a_damaged_recording_is_repaired_and_losses_are_reported() {
    let recording = Recording::new();
    let dir = recording.dir.as_str();
    assert_eq!(json_of(&tidewire(&["repair", dir, "--json"]))["damage"], Json::Array(Vec::new()));
    assert!(json_of(&tidewire(&["compact", dir, "--json"]))["bytes_after"].as_u64() > Some(0));

    let damaged = recording.damage_sample_file();
    exits_with(FAILURE, &tidewire(&["verify", dir]));

    // Both the dry run and the repair report the loss, also by their exit code.
    for args in [&["repair", dir, "--dry-run"][..], &["repair", dir]] {
        let output = tidewire(args);
        let report = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(FAILURE), "{report}");
        assert!(report.contains("lost: 50 samples of tide, 1970-01-01T00:00:00"), "{report}");
    }

    // The recording is sound again, and the damaged file was set aside.
    exits_with(0, &tidewire(&["verify", dir]));
    assert!(Path::new(dir).join("damaged/1/parts").join(damaged.file_name().unwrap()).exists());

    exits_with(0, &tidewire(&["repair", dir]));
}
