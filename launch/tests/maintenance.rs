//! Maintenance of a recording: the output, effects and refusals of `delete`, `compact` and `repair`.

use std::path::Path;

use serde_json::Value as Json;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_store::{Kind, Store, StoreOptions, TableName, TopicMeta, Value};

use crate::common::tidewire;

const SECOND: i64 = 1_000_000_000;

/// 100 rows of two hosts, and 50 samples, one each second since 1970.
fn recording(dir: &Path) {
    let store = Store::open(dir, StoreOptions::default()).unwrap();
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
    store.close().unwrap();
}

fn fine(args: &[&str]) -> Json {
    let out = tidewire(args);
    assert!(out.status.success(), "{args:?}: {}", String::from_utf8_lossy(&out.stderr));
    serde_json::from_slice(&out.stdout).unwrap()
}

/// The exit code, and standard error.
fn refused(args: &[&str]) -> (i32, String) {
    let out = tidewire(args);
    (out.status.code().unwrap(), String::from_utf8(out.stderr).unwrap())
}

#[test]
fn rows_and_samples_are_deleted_as_asked_and_never_by_accident() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run1").display().to_string();
    recording(dir.as_ref());
    let delete = |more: &[&'static str]| -> Vec<String> {
        let all = ["delete", "-d", &dir, "--json", "--table"].into_iter();
        all.chain(more.iter().copied()).map(|word| word.to_string()).collect()
    };
    let words = |all: &[String]| -> Json { fine(&all.iter().map(|it| &**it).collect::<Vec<_>>()) };
    let wrong = |more: &[&'static str], code: i32, says: &str| {
        let all = delete(more);
        let found = refused(&all.iter().map(|it| &**it).collect::<Vec<_>>());
        assert!(found.0 == code && found.1.contains(says), "{more:?}: {found:?}");
    };
    let counts = || {
        let info = fine(&["info", &dir, "--json"]);
        (info["tables"][0]["rows"].as_u64(), info["topics"][0]["samples"].as_u64())
    };
    wrong(&["cpu"], 2, "--all");
    wrong(&["cpu", "--where", "usage > 'high'"], 2, "usage");
    wrong(&["cpu", "--where", "hots = 'a'"], 2, "host");
    wrong(&["cpu", "--where", "host = 'a'; DROP DATABASE x"], 2, "--where");
    wrong(&["cpu", "--before", "yesterday"], 2, "RFC 3339");
    wrong(&["tide", "--where", "host = 'a'"], 2, "there are: point");
    wrong(&["gpu", "--all"], 1, r#"it has "cpu", "tide""#);
    assert_eq!(counts(), (Some(100), Some(50)));

    let some = ["cpu", "--where", "host = 'a'", "--before", "1970-01-01T00:00:10Z"];
    let dry = words(&delete(&[&some[..], &["--dry-run"]].concat()));
    assert_eq!((&dry["rows"], counts()), (&10.into(), (Some(100), Some(50))));
    assert_eq!(words(&delete(&some))["rows"], 10);
    let late = ["tide", "--after", "1970-01-01T00:00:45Z"];
    assert_eq!(words(&delete(&[&late[..], &["--dry-run"]].concat()))["samples"], 5);
    assert_eq!(words(&delete(&late))["samples"], 5);
    assert_eq!(counts(), (Some(90), Some(45)));
    assert_eq!(words(&delete(&["cpu", "--where", "usage >= 47", "--dry-run"]))["rows"], 6);
    assert_eq!(words(&delete(&["cpu", "--where", "usage >= 47"]))["rows"], 6);
    assert_eq!(words(&delete(&["cpu", "--all"]))["rows"], 84);
    assert_eq!(counts(), (None, Some(45)));

    let _writer = Store::open(&dir, StoreOptions::default()).unwrap();
    wrong(&["tide", "--all"], 1, "process");
    for command in ["repair", "compact"] {
        let (code, output) = refused(&[command, &dir]);
        assert!(code == 1 && output.contains("process"), "{output}");
    }
}

#[test]
fn a_damaged_recording_is_repaired_and_losses_are_reported() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run1").display().to_string();
    recording(dir.as_ref());
    assert_eq!(fine(&["repair", &dir, "--json"])["damage"], Json::Array(Vec::new()));
    assert!(fine(&["compact", &dir, "--json"])["bytes_after"].as_u64() > Some(0));
    let parts = std::fs::read_dir(scratch.path().join("run1/parts")).unwrap();
    let mut parts = parts.map(|entry| entry.unwrap().path());
    let file = parts.find(|path| path.extension().is_some_and(|kind| kind == "tws")).unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[20..40].fill(0x55);
    std::fs::write(&file, bytes).unwrap();
    assert_eq!(refused(&["verify", &dir]).0, 1);
    for args in [&["repair", &dir, "--dry-run"][..], &["repair", &dir]] {
        let out = tidewire(args);
        let output = String::from_utf8(out.stdout).unwrap();
        assert_eq!(out.status.code(), Some(1), "{output}");
        assert!(output.contains("lost: 50 samples of tide, 1970-01-01T00:00:00"), "{output}");
    }
    assert_eq!(refused(&["verify", &dir]).0, 0);
    assert!(scratch.path().join("run1/damaged/1/parts").join(file.file_name().unwrap()).exists());
    assert_eq!(refused(&["repair", &dir]).0, 0);
}
