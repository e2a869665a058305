//! `tidewire backup`, `restore` and `prune`: under load, to S3, and with damaged files.
//!
//! In each test `live` is the recording, with rows in the table `load`, and `target` is the
//! repository of its backups.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use serde_json::Value;
use tidewire_tests::{
    Child, CommandOutput, EPOCH, Peer, Server, StopOnDrop, TIMEOUT, cli, files, text, tidewire,
    until,
};

const ROWS_PER_WRITE: u64 = 200;

fn backup(dir: &Path, target: &Path) -> Value {
    cli(&["backup", "-d", text(dir), "--to", text(target), "--json"]).succeeds().json()
}

/// The rows of a query's result, without the header.
fn query_csv(dir: &Path, sql: &str) -> String {
    let csv = cli(&["query", "-d", text(dir), "--format", "csv", sql]).succeeds().out;
    csv.lines().skip(1).collect()
}

/// Writes rows whose `n` counts up from 0, and keeps the number of stored ones in `acknowledged`.
fn write_numbered_rows(http: &str, acknowledged: &AtomicU64, stop: &AtomicBool) {
    let mut client = Server::client(http);
    for write in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let rows = write * ROWS_PER_WRITE..(write + 1) * ROWS_PER_WRITE;
        let line = |row| format!("load,host=h{} n={row}i {}\n", row % 5, EPOCH + row as i64);
        assert!(Server::write(&mut client, &rows.clone().map(line).collect::<String>()));
        acknowledged.store(rows.end, Ordering::Release);
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Keeps the recording's files changing: a delete moves the journal's rows into files, which
/// compaction then replaces.
fn delete_repeatedly(http: &str, stop: &AtomicBool) {
    let mut client = Server::client(http);
    while !stop.load(Ordering::Relaxed) {
        assert!(Server::write(&mut client, "other v=1 1\nother v=1 2"));
        let delete = [("q", "DELETE FROM other WHERE time < 2")];
        assert_eq!(client.post("/query", &delete, b"").unwrap().0, 200);
        std::thread::sleep(Duration::from_millis(150));
    }
}

#[test]
fn fifty_backups_under_load_each_restore_every_acknowledged_row() {
    let scratch = tempfile::tempdir().unwrap();
    let live = scratch.path().join("live");
    let target = scratch.path().join("backups");
    let server = Server::serve(&live);
    let http = &server.http;
    let acknowledged = AtomicU64::new(0);
    let stop = AtomicBool::new(false);

    // Each backup is noted with the number of rows that were acknowledged before it began.
    let backups: Vec<(Value, u64)> = std::thread::scope(|scope| {
        let _stop_writers = StopOnDrop(&stop);
        scope.spawn(|| write_numbered_rows(http, &acknowledged, &stop));
        scope.spawn(|| delete_repeatedly(http, &stop));
        until("rows are written", || acknowledged.load(Ordering::Acquire) > 0);

        let back_up_soon = |_| {
            std::thread::sleep(Duration::from_millis(rand::random_range(0..100)));
            let rows = acknowledged.load(Ordering::Acquire);
            (backup(&live, &target), rows)
        };
        (0..50).map(back_up_soon).collect()
    });
    drop(server);

    for (backup, rows) in backups {
        let id = backup["id"].as_str().unwrap();
        let dir = scratch.path().join("restored");
        cli(&["restore", "--from", text(&target), "--id", id, "-d", text(&dir)]).succeeds();
        let found = query_csv(&dir, &format!("SELECT count(*), sum(n) FROM load WHERE n < {rows}"));
        assert_eq!(found, format!("{rows},{}", rows * (rows - 1) / 2), "{id}");
        std::fs::remove_dir_all(dir).unwrap();
    }
}

/// A closed recording with 5,000 rows.
fn make_recording(dir: &Path) {
    let server = Server::serve(dir);
    let lines: String =
        (0..5_000).map(|row| format!("load v={} {row}\n", rand::random::<f64>())).collect();
    server.write_lines(lines);
    server.stop();
}

#[test]
fn s3_backups_are_incremental_and_restore_rows_and_tokens() {
    back_up_to_bucket("serve");
}

#[test]
fn a_bucket_with_object_lock_takes_backups() {
    back_up_to_bucket("serve-locked");
}

/// `kind_of_store` is a mode of `tests/interop/object_peer.py`, which stands in for S3.
fn back_up_to_bucket(kind_of_store: &str) {
    let scratch = tempfile::tempdir().unwrap();
    let live = scratch.path().join("live");
    let restored = scratch.path().join("restored");
    make_recording(&live);
    cli(&["token", "add", "grafana", "--read", "*", "-d", text(&live)]).succeeds();
    let object_store =
        Child::spawn(Peer::python("object_peer.py").args([kind_of_store, "backups"]));
    let url = object_store.line(TIMEOUT);
    let run_with_bucket = |args: &[&str]| {
        let bucket = [
            ("AWS_ACCESS_KEY_ID", "key"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_ENDPOINT_URL", &url),
        ];
        CommandOutput::of(tidewire(args).arg("--json").envs(bucket)).succeeds().json()
    };
    let target = "s3://backups/plant";

    let [first, second] =
        [(); 2].map(|()| run_with_bucket(&["backup", "-d", text(&live), "--to", target]));
    assert!(first["new_bytes"].as_u64() > Some(20_000), "{first}");
    assert_eq!(second["new_bytes"], 0, "{second}");

    let listed = run_with_bucket(&["restore", "--from", target, "--list"]);
    assert_eq!(listed["backups"].as_array().unwrap().len(), 2);

    let pruned = run_with_bucket(&["prune", "--repository", target, "--keep-last", "1"]);
    assert_eq!(pruned["removed"][0], first["id"]);

    let report = run_with_bucket(&["restore", "--from", target, "-d", text(&restored)]);
    assert_eq!(report["id"], second["id"]);
    let sql = "SELECT count(*), min(v), max(v) FROM load";
    assert_eq!(query_csv(&restored, sql), query_csv(&live, sql));
    assert!(cli(&["token", "list", "-d", text(&restored)]).succeeds().out.contains("grafana"));
}

#[test]
fn a_damaged_backup_is_refused_and_no_recording_is_overwritten() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, target, restored] =
        ["live", "backups", "restored"].map(|name| scratch.path().join(name));
    make_recording(&live);
    backup(&live, &target);

    // Nothing is written into the recording, not even through a symbolic link.
    cli(&["restore", "--from", text(&target), "-d", text(&live)]).fails_with(1, &[text(&live)]);
    let link = scratch.path().join("link");
    std::os::unix::fs::symlink(&live, &link).unwrap();
    cli(&["backup", "-d", text(&live), "--to", text(&link.join("inner"))]).fails(1);
    assert!(!live.join("inner").exists());

    // One flipped bit in any file of the backup stops a restore.
    for file in files(&target) {
        let whole = std::fs::read(&file).unwrap();
        let mut damaged = whole.clone();
        damaged[whole.len() / 2] ^= 1;
        std::fs::write(&file, damaged).unwrap();
        cli(&["restore", "--from", text(&target), "--dry-run"]).fails(1);
        cli(&["restore", "--from", text(&target), "-d", text(&restored)]).fails(1);
        assert!(files(&restored).is_empty(), "{}", file.display());
        std::fs::write(&file, whole).unwrap();
    }

    cli(&["restore", "--from", text(&target), "-d", text(&restored)]).succeeds();
    assert_eq!(query_csv(&restored, "SELECT count(*) FROM load"), "5000");
}

#[test]
fn a_restore_is_repeated_that_was_interrupted_while_it_moved_its_files() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, target, restored] =
        ["live", "backups", "restored"].map(|name| scratch.path().join(name));
    make_recording(&live);
    backup(&live, &target);
    for folder in [".restoring", "parts"] {
        std::fs::create_dir_all(restored.join(folder)).unwrap();
    }
    std::fs::write(restored.join(".restoring/.moving"), "parts\njournal\ntidewire.json").unwrap();
    let restore = || cli(&["restore", "--from", text(&target), "-d", text(&restored)]);

    let notes = restored.join("notes.txt");
    std::fs::write(&notes, "a user's file").unwrap();
    restore().fails_with(1, &["not empty"]);
    std::fs::remove_file(notes).unwrap();

    restore().succeeds();
    assert_eq!(query_csv(&restored, "SELECT count(*) FROM load"), "5000");
}

fn prune(target: &Path, options: &[&str]) -> CommandOutput {
    CommandOutput::of(tidewire(&["prune", "--json", "--repository", text(target)]).args(options))
}

/// Adds a backup of a recording that shares no data file with the one before.
fn back_up_anew(live: &Path, target: &Path) -> Value {
    let identity = live.join("tidewire.json");
    let known = std::fs::read(&identity);
    let _ = std::fs::remove_dir_all(live);
    make_recording(live);
    if let Ok(known) = known {
        std::fs::write(identity, known).unwrap();
    }
    backup(live, target)["id"].take()
}

#[test]
fn backups_belong_to_their_recording_wherever_that_is() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, moved, restored, target] =
        ["live", "moved", "restored", "backups"].map(|name| scratch.path().join(name));
    make_recording(&live);
    let of_first = backup(&live, &target)["id"].take();
    std::fs::rename(&live, &moved).unwrap();
    let after_move = backup(&moved, &target)["id"].take();
    // Another robot has its recording at the same path.
    make_recording(&live);
    backup(&live, &target);

    let restore = ["restore", "--repository", text(&target), "-d", text(&restored)];
    let id = after_move.as_str().unwrap();
    cli(&restore).fails_with(1, &["several recordings", id]);
    let output = cli(&[&restore[..], &["--id", id]].concat()).succeeds();
    assert!(output.to_string().contains(text(&moved)), "{output}");
    backup(&restored, &target);

    let pruned = prune(&target, &["--keep-last", "1"]).succeeds().json();
    let removed = pruned["removed"].as_array().unwrap();
    assert!(
        removed.len() == 2 && removed.contains(&of_first) && removed.contains(&after_move),
        "{pruned}"
    );
}

#[test]
fn a_restored_copy_does_not_push_out_the_backups_of_its_original() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, copy, target] = ["live", "copy", "backups"].map(|name| scratch.path().join(name));
    make_recording(&live);
    backup(&live, &target);
    cli(&["restore", "--repository", text(&target), "-d", text(&copy)]).succeeds();
    let last_of_each = [&live, &copy].map(|dir| backup(dir, &target)["id"].take());

    let pruned = prune(&target, &["--keep-last", "1"]).succeeds().json();
    assert_eq!(pruned["kept"], serde_json::json!(last_of_each));
}

#[test]
fn a_prune_frees_what_only_old_backups_of_the_same_recording_have() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, other, target] = ["live", "other", "backups"].map(|name| scratch.path().join(name));
    prune(&target, &["--keep-last", "1"]).fails_with(1, &["has no backup"]);
    assert!(!target.exists());

    let ids = [&other, &live, &live, &live].map(|dir| back_up_anew(dir, &target));
    prune(&target, &[]).fails_with(2, &["--keep-last"]);
    prune(&target, &["--keep-daily", "0"]).fails(2);

    let size = || files(&target).iter().map(|file| file.metadata().unwrap().len()).sum::<u64>();
    let before = size();
    let planned = prune(&target, &["--keep-last", "2", "--dry-run"]).succeeds().json();
    assert_eq!(size(), before);

    // Only the oldest backup of `live` goes. That of `other` is older, but the last of its
    // recording.
    let pruned = prune(&target, &["--keep-last", "2"]).succeeds().json();
    assert_eq!(pruned["removed"], serde_json::json!([ids[1]]));
    assert_eq!(pruned["freed_bytes"], planned["freed_bytes"]);
    assert!(before - size() > 20_000, "{pruned}");
    for id in [0, 2, 3].map(|index| ids[index].as_str().unwrap()) {
        cli(&["restore", "--repository", text(&target), "--id", id, "--dry-run"]).succeeds();
    }
}

#[test]
fn a_damaged_manifest_keeps_a_prune_from_removing_anything() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, target] = ["live", "backups"].map(|name| scratch.path().join(name));
    let ids = [(); 3].map(|()| back_up_anew(&live, &target));
    let manifest = format!("backups/{}.json", ids[2].as_str().unwrap());
    crate::damage::flip(&target.join(&manifest));
    let before = files(&target);

    prune(&target, &["--keep-last", "1"]).fails_with(1, &["damaged"]);

    assert_eq!(files(&target), before);
}

#[test]
fn backups_stay_whole_beside_prunes() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, target] = ["live", "backups"].map(|name| scratch.path().join(name));
    back_up_anew(&live, &target);

    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&stop);
        scope.spawn(|| {
            while !stop.load(Ordering::Relaxed) {
                prune(&target, &["--keep-last", "1"]).succeeds();
            }
        });
        for _ in 0..12 {
            back_up_anew(&live, &target);
            cli(&["restore", "--repository", text(&target), "--dry-run"]).succeeds();
        }
    });
}

#[test]
fn a_backup_names_a_damaged_journal() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, target] = ["live", "backups"].map(|name| scratch.path().join(name));
    let server = Server::serve(&live);
    for row in 0..10 {
        server.write_lines(format!("load v=1 {row}"));
    }
    // The server is killed, so that its rows stay in the journal.
    drop(server);
    crate::damage::flip(&files(&live.join("journal"))[0]);

    cli(&["backup", "-d", text(&live), "--to", text(&target)]).fails_with(1, &["journal"]);
    cli(&["restore", "--from", text(&target), "--dry-run"]).fails_with(1, &["journal"]);
}
