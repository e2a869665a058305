//! `tidewire backup` and `tidewire restore`.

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

fn query_csv(dir: &Path, sql: &str) -> String {
    let csv = cli(&["query", "-d", text(dir), "--format", "csv", sql]).succeeds().out;
    csv.lines().skip(1).collect()
}

#[test]
fn fifty_backups_under_load_each_restore_every_acknowledged_row() {
    let scratch = tempfile::tempdir().unwrap();
    let (live, target) = (scratch.path().join("live"), scratch.path().join("backups"));
    let server = Server::serve(&live);
    let http = &server.http;
    let (acknowledged, stop) = (AtomicU64::new(0), AtomicBool::new(false));
    let made: Vec<(Value, u64)> = std::thread::scope(|scope| {
        let _end = StopOnDrop(&stop);
        scope.spawn(|| {
            let mut client = Server::client(http);
            for write in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                let rows = write * ROWS_PER_WRITE..(write + 1) * ROWS_PER_WRITE;
                let line =
                    |row| format!("load,host=h{} n={row}i {}\n", row % 5, EPOCH + row as i64);
                assert!(Server::write(&mut client, &rows.clone().map(line).collect::<String>()));
                acknowledged.store(rows.end, Ordering::Release);
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        // A delete moves the journal's rows into files, which compaction then replaces.
        scope.spawn(|| {
            let mut client = Server::client(http);
            while !stop.load(Ordering::Relaxed) {
                assert!(Server::write(&mut client, "other v=1 1\nother v=1 2"));
                let delete = [("q", "DELETE FROM other WHERE time < 2")];
                assert_eq!(client.post("/query", &delete, b"").unwrap().0, 200);
                std::thread::sleep(Duration::from_millis(150));
            }
        });
        until("rows are written", || acknowledged.load(Ordering::Acquire) > 0);
        let make = |_| {
            std::thread::sleep(Duration::from_millis(rand::random_range(0..100)));
            let rows = acknowledged.load(Ordering::Acquire);
            (backup(&live, &target), rows)
        };
        (0..50).map(make).collect()
    });
    drop(server);
    for (backup, rows) in made {
        let (id, dir) = (backup["id"].as_str().unwrap(), scratch.path().join("restored"));
        cli(&["restore", "--from", text(&target), "--id", id, "-d", text(&dir)]).succeeds();
        let found = query_csv(&dir, &format!("SELECT count(*), sum(n) FROM load WHERE n < {rows}"));
        assert_eq!(found, format!("{rows},{}", rows * (rows - 1) / 2), "{id}");
        std::fs::remove_dir_all(dir).unwrap();
    }
}

/// A closed recording with 5,000 rows.
fn record(dir: &Path) {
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

fn back_up_to_bucket(kind_of_store: &str) {
    let scratch = tempfile::tempdir().unwrap();
    let (live, restored) = (scratch.path().join("live"), scratch.path().join("restored"));
    record(&live);
    cli(&["token", "add", "grafana", "--read", "*", "-d", text(&live)]).succeeds();
    let object_store =
        Child::spawn(Peer::python("object_peer.py").args([kind_of_store, "backups"]));
    let url = object_store.line(TIMEOUT);
    let run = |args: &[&str]| {
        let bucket = [
            ("AWS_ACCESS_KEY_ID", "key"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_ENDPOINT_URL", &url),
        ];
        CommandOutput::of(tidewire(args).arg("--json").envs(bucket)).succeeds().json()
    };
    let target = "s3://backups/plant";
    let [first, second] = [(); 2].map(|()| run(&["backup", "-d", text(&live), "--to", target]));
    assert!(first["new_bytes"].as_u64() > Some(20_000), "{first}");
    assert_eq!(second["new_bytes"], 0, "{second}");
    assert_eq!(
        run(&["restore", "--from", target, "--list"])["backups"].as_array().unwrap().len(),
        2
    );
    assert_eq!(
        run(&["prune", "--repository", target, "--keep-last", "1"])["removed"][0],
        first["id"]
    );
    assert_eq!(run(&["restore", "--from", target, "-d", text(&restored)])["id"], second["id"]);
    let sql = "SELECT count(*), min(v), max(v) FROM load";
    assert_eq!(query_csv(&restored, sql), query_csv(&live, sql));
    assert!(cli(&["token", "list", "-d", text(&restored)]).succeeds().out.contains("grafana"));
}

#[test]
fn a_damaged_backup_is_refused_and_no_recording_is_overwritten() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, target, restored] =
        ["live", "backups", "restored"].map(|it| scratch.path().join(it));
    record(&live);
    backup(&live, &target);
    cli(&["restore", "--from", text(&target), "-d", text(&live)]).fails_with(1, &[text(&live)]);
    let link = scratch.path().join("link");
    std::os::unix::fs::symlink(&live, &link).unwrap();
    cli(&["backup", "-d", text(&live), "--to", text(&link.join("inner"))]).fails(1);
    assert!(!live.join("inner").exists());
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

fn prune(target: &Path, options: &[&str]) -> CommandOutput {
    CommandOutput::of(tidewire(&["prune", "--json", "--repository", text(target)]).args(options))
}

/// Adds a backup of a recording that shares no data file with the one before.
fn back_up_anew(live: &Path, target: &Path) -> Value {
    let _ = std::fs::remove_dir_all(live);
    record(live);
    backup(live, target)["id"].take()
}

#[test]
fn a_prune_frees_what_only_old_backups_of_the_same_recording_have() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, other, target] = ["live", "other", "backups"].map(|it| scratch.path().join(it));
    prune(&target, &["--keep-last", "1"]).fails_with(1, &["has no backup"]);
    assert!(!target.exists());
    let ids = [&other, &live, &live, &live].map(|dir| back_up_anew(dir, &target));
    prune(&target, &[]).fails_with(2, &["--keep-last"]);
    prune(&target, &["--keep-daily", "0"]).fails(2);

    let size = || files(&target).iter().map(|file| file.metadata().unwrap().len()).sum::<u64>();
    let before = size();
    let planned = prune(&target, &["--keep-last", "2", "--dry-run"]).succeeds().json();
    assert_eq!(size(), before);
    let pruned = prune(&target, &["--keep-last", "2"]).succeeds().json();
    assert_eq!(pruned["removed"], serde_json::json!([ids[1]]));
    assert_eq!(pruned["freed_bytes"], planned["freed_bytes"]);
    assert!(before - size() > 20_000, "{pruned}");
    for id in [0, 2, 3].map(|at| ids[at].as_str().unwrap()) {
        cli(&["restore", "--repository", text(&target), "--id", id, "--dry-run"]).succeeds();
    }
}

#[test]
fn a_damaged_manifest_keeps_a_prune_from_removing_anything() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, target] = ["live", "backups"].map(|it| scratch.path().join(it));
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
    let [live, target] = ["live", "backups"].map(|it| scratch.path().join(it));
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
    let [live, target] = ["live", "backups"].map(|it| scratch.path().join(it));
    let server = Server::serve(&live);
    (0..10).for_each(|row| server.write_lines(format!("load v=1 {row}")));
    drop(server);
    crate::damage::flip(&files(&live.join("journal"))[0]);
    cli(&["backup", "-d", text(&live), "--to", text(&target)]).fails_with(1, &["journal"]);
    cli(&["restore", "--from", text(&target), "--dry-run"]).fails_with(1, &["journal"]);
}
