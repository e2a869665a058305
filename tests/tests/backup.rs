//! `tidewire backup` and `tidewire restore`.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use serde_json::Value;
use tidewire_tests::{
    Child, CommandOutput, EPOCH, End, Peer, TIMEOUT, Web, files, say, text, tidewire, until,
};

const ROWS_PER_WRITE: u64 = 200;

fn backup(dir: &Path, place: &Path) -> Value {
    say(&["backup", "-d", text(dir), "--to", text(place), "--json"]).succeeds().json()
}

fn query_csv(dir: &Path, sql: &str) -> String {
    let csv = say(&["query", "-d", text(dir), "--format", "csv", sql]).succeeds().out;
    csv.lines().skip(1).collect()
}

#[test]
fn fifty_backups_under_load_each_restore_every_acknowledged_row() {
    let scratch = tempfile::tempdir().unwrap();
    let (live, place) = (scratch.path().join("live"), scratch.path().join("backups"));
    let web = Web::serve(&live);
    let http = &web.http;
    let (acknowledged, stop) = (AtomicU64::new(0), AtomicBool::new(false));
    let made: Vec<(Value, u64)> = std::thread::scope(|scope| {
        let _end = End(&stop);
        scope.spawn(|| {
            let mut client = Web::client(http);
            for write in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                let rows = write * ROWS_PER_WRITE..(write + 1) * ROWS_PER_WRITE;
                let line =
                    |row| format!("load,host=h{} n={row}i {}\n", row % 5, EPOCH + row as i64);
                assert!(Web::write(&mut client, &rows.clone().map(line).collect::<String>()));
                acknowledged.store(rows.end, Ordering::Release);
                std::thread::sleep(Duration::from_millis(10));
            }
        });
        // A delete moves the journal's rows into files, which compaction then replaces.
        scope.spawn(|| {
            let mut client = Web::client(http);
            while !stop.load(Ordering::Relaxed) {
                assert!(Web::write(&mut client, "other v=1 1\nother v=1 2"));
                let delete = [("q", "DELETE FROM other WHERE time < 2")];
                assert_eq!(client.post("/query", &delete, b"").unwrap().0, 200);
                std::thread::sleep(Duration::from_millis(150));
            }
        });
        until("rows are written", || acknowledged.load(Ordering::Acquire) > 0);
        let make = |_| {
            std::thread::sleep(Duration::from_millis(rand::random_range(0..100)));
            let rows = acknowledged.load(Ordering::Acquire);
            (backup(&live, &place), rows)
        };
        (0..50).map(make).collect()
    });
    drop(web);
    for (backup, rows) in made {
        let (id, dir) = (backup["id"].as_str().unwrap(), scratch.path().join("restored"));
        say(&["restore", "--from", text(&place), "--id", id, "-d", text(&dir)]).succeeds();
        let found = query_csv(&dir, &format!("SELECT count(*), sum(n) FROM load WHERE n < {rows}"));
        assert_eq!(found, format!("{rows},{}", rows * (rows - 1) / 2), "{id}");
        std::fs::remove_dir_all(dir).unwrap();
    }
}

/// A closed recording with 5,000 rows.
fn record(dir: &Path) {
    let web = Web::serve(dir);
    let lines: String =
        (0..5_000).map(|row| format!("load v={} {row}\n", rand::random::<f64>())).collect();
    web.write_lines(lines);
    web.stop();
}

#[test]
fn a_bucket_takes_only_what_it_lacks_and_gives_back_rows_and_tokens() {
    let scratch = tempfile::tempdir().unwrap();
    let (live, restored) = (scratch.path().join("live"), scratch.path().join("restored"));
    record(&live);
    say(&["token", "add", "grafana", "--read", "*", "-d", text(&live)]).succeeds();
    let server = Child::spawn(Peer::python("object_peer.py").args(["serve", "backups"]));
    let url = server.line(TIMEOUT);
    let run = |args: &[&str]| {
        let bucket = [
            ("AWS_ACCESS_KEY_ID", "key"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_ENDPOINT_URL", &url),
        ];
        CommandOutput::of(tidewire(args).arg("--json").envs(bucket)).succeeds().json()
    };
    let place = "s3://backups/plant";
    let [first, second] = [(); 2].map(|()| run(&["backup", "-d", text(&live), "--to", place]));
    assert!(first["new_bytes"].as_u64() > Some(20_000), "{first}");
    assert_eq!(second["new_bytes"], 0, "{second}");
    assert_eq!(
        run(&["restore", "--from", place, "--list"])["backups"].as_array().unwrap().len(),
        2
    );
    assert_eq!(run(&["restore", "--from", place, "-d", text(&restored)])["id"], second["id"]);
    let sql = "SELECT count(*), min(v), max(v) FROM load";
    assert_eq!(query_csv(&restored, sql), query_csv(&live, sql));
    assert!(say(&["token", "list", "-d", text(&restored)]).succeeds().out.contains("grafana"));
}

#[test]
fn a_damaged_backup_is_refused_and_no_recording_is_overwritten() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, place, restored] = ["live", "backups", "restored"].map(|it| scratch.path().join(it));
    record(&live);
    backup(&live, &place);
    say(&["restore", "--from", text(&place), "-d", text(&live)]).fails_with(1, &[text(&live)]);
    let link = scratch.path().join("link");
    std::os::unix::fs::symlink(&live, &link).unwrap();
    say(&["backup", "-d", text(&live), "--to", text(&link.join("inner"))]).fails(1);
    assert!(!live.join("inner").exists());
    for file in files(&place) {
        let whole = std::fs::read(&file).unwrap();
        let mut damaged = whole.clone();
        damaged[whole.len() / 2] ^= 1;
        std::fs::write(&file, damaged).unwrap();
        say(&["restore", "--from", text(&place), "--dry-run"]).fails(1);
        say(&["restore", "--from", text(&place), "-d", text(&restored)]).fails(1);
        assert!(files(&restored).is_empty(), "{}", file.display());
        std::fs::write(&file, whole).unwrap();
    }
    say(&["restore", "--from", text(&place), "-d", text(&restored)]).succeeds();
    assert_eq!(query_csv(&restored, "SELECT count(*) FROM load"), "5000");
}

#[test]
fn a_backup_names_a_damaged_journal() {
    let scratch = tempfile::tempdir().unwrap();
    let [live, place] = ["live", "backups"].map(|it| scratch.path().join(it));
    let web = Web::serve(&live);
    (0..10).for_each(|row| web.write_lines(format!("load v=1 {row}")));
    drop(web);
    crate::damage::flip(&files(&live.join("journal"))[0]);
    say(&["backup", "-d", text(&live), "--to", text(&place)]).fails_with(1, &["journal"]);
    say(&["restore", "--from", text(&place), "--dry-run"]).fails_with(1, &["journal"]);
}
