//! Replica repair and shared state in a cluster: damaged Raft logs and files, tokens, settings, and
//! restoring from a backup.
//!
//! Each [`Node`] is a `tidewire serve` process on this host, and the rows are those of the table
//! `pump`. [`flip`] damages a file, and [`files`] lists the largest file first.

use std::io::{Read, Write};
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;
use tidewire_tests::{
    CommandOutput, EPOCH, Groups, Node, Server, SmallDisk, TIMEOUT, cli, cluster, files, text,
    until, with_secret,
};

use crate::damage::flip;

/// A TLS handshake record whose ClientHello is empty, and so invalid.
const EMPTY_CLIENT_HELLO: [u8; 9] = [22, 3, 1, 0, 4, 1, 0, 0, 0];
const TLS_ALERT_HEADER: [u8; 3] = [21, 3, 3];

/// Starts three replicas and waits until all vote. Their folders must outlive them.
fn start_three_replicas(options: &[&str]) -> ([TempDir; 3], Vec<Node<'static>>) {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let nodes = cluster(None, &dirs, options);
    await_voters(&nodes[0], 3);
    (dirs, nodes)
}

fn members(node: &Node<'_>) -> Vec<Value> {
    node.endpoint().status()["recorders"].as_array().cloned().unwrap_or_default()
}

fn await_voters(node: &Node<'_>, count: usize) {
    let is_live_voter = |member: &&Value| member["votes"] == true && member["answers"] == true;
    until("all members are voters", || members(node).iter().filter(is_live_voter).count() == count);
}

/// Writes random values below 1, each at [`EPOCH`] plus its row number, until that is acknowledged.
fn write_rows(node: &Node<'_>, rows: std::ops::Range<i64>) {
    let lines: String =
        rows.map(|row| format!("pump v={} {}\n", rand::random::<f64>(), EPOCH + row)).collect();
    until("the write is acknowledged", || {
        node.endpoint().write(&format!("{}", rand::random::<u64>()), &lines)
    });
}

fn stop_cleanly(node: &mut Node<'_>) {
    node.server.take().unwrap().stop();
}

fn damage_all_parts(node: &Node<'_>) {
    for file in files(&node.dir.join("parts")) {
        flip(&file);
    }
}

/// Waits until each of the nodes counts exactly `rows`.
fn await_rows(nodes: &[Node<'_>], rows: u64) {
    // The condition is always true, but makes the query read the values.
    let sql = "SELECT count(*) FROM pump WHERE v * v < 2";
    for node in nodes {
        until(&format!("{} has {rows} rows", node.http), || {
            let response = Server::get_csv(&node.http, sql);
            response.is_ok_and(|(_, csv)| csv.lines().nth(1) == Some(&rows.to_string()))
        });
    }
}

#[test]
fn a_leader_with_a_flipped_bit_in_its_log_loses_no_acknowledged_row() {
    let (_dirs, mut nodes) = start_three_replicas(&[]);
    (0..20).for_each(|row| write_rows(&nodes[0], row..row + 1));

    nodes.iter().for_each(|node| node.signal(libc::SIGKILL));
    nodes.iter_mut().for_each(Node::kill);
    flip(&files(&nodes[0].dir.join("cluster/log"))[0]);
    nodes.iter_mut().for_each(Node::start);
    (20..40).for_each(|row| write_rows(&nodes[1], row..row + 1));

    await_rows(&nodes, 40);
}

#[test]
fn a_damaged_file_is_replaced_from_a_replica() {
    let (_dirs, mut nodes) = start_three_replicas(&[]);
    write_rows(&nodes[0], 0..5000);
    await_rows(&nodes, 5000);

    stop_cleanly(&mut nodes[2]);
    flip(&files(&nodes[2].dir.join("parts"))[0]);
    cli(&["verify", text(&nodes[2].dir)]).fails(1);
    nodes[2].start();

    await_rows(&nodes, 5000);
}

#[test]
fn a_delete_that_meets_a_damaged_file_does_not_stop_its_recorder() {
    let (_dirs, mut nodes) = start_three_replicas(&[]);
    write_rows(&nodes[0], 0..5000);
    await_rows(&nodes, 5000);

    stop_cleanly(&mut nodes[2]);
    damage_all_parts(&nodes[2]);
    nodes[0].influxql(&format!("DELETE FROM pump WHERE time < {}", EPOCH + 2000));
    nodes[2].start();

    await_rows(&nodes, 3000);
}

#[test]
fn the_only_recorder_of_a_cluster_reports_a_delete_that_meets_damage_and_goes_on() {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = cluster(None, &[&dir], &[]);
    write_rows(&nodes[0], 0..5000);
    stop_cleanly(&mut nodes[0]);
    damage_all_parts(&nodes[0]);
    nodes[0].start();
    write_rows(&nodes[0], 5000..5001);

    let delete = format!("POST /query?q=DELETE+FROM+pump+WHERE+time+%3C+{}", EPOCH + 2000);
    let (_, response) = nodes[0].web().call(&delete, &[], "");
    assert!(response.contains("error") && response.contains(".twp"), "{response}");

    nodes[0].kill();
    nodes[0].start();
    write_rows(&nodes[0], 5001..5002);
}

fn compare_replicas(node: &Node<'_>) -> CommandOutput {
    cli(&["cluster", "verify", "--json", "--server", &format!("http://{}", node.http)])
}

/// Restarts a recorder without its first 1,000 rows, which its log does not explain.
fn lose_rows(node: &mut Node<'_>) {
    // It must not apply the entry with these rows again. The first position that it saves may have
    // been taken before them.
    for _ in 0..2 {
        let applied = || std::fs::read_to_string(node.dir.join("cluster/applied.json")).ok();
        let before = applied();
        write_rows(node, 0..1);
        until("the recorder has saved its position", || applied() != before);
    }
    stop_cleanly(node);

    let store = tidewire_store::Store::open(&node.dir, Default::default()).unwrap();
    let table = tidewire_store::TableName::new("pump");
    let only_series = [0];
    store.delete(&table, &only_series, &(EPOCH + 1..=EPOCH + 1000)).unwrap();
    store.close().unwrap();
    node.start();
}

#[test]
fn a_replica_that_differs_is_found_and_healed_by_the_majority() {
    let (_dirs, mut nodes) = start_three_replicas(&[]);
    write_rows(&nodes[0], 0..5000);
    await_rows(&nodes, 5000);
    assert_eq!(compare_replicas(&nodes[1]).succeeds().json()["groups"][0]["rows"], 5000);

    lose_rows(&mut nodes[2]);
    let address = nodes[2].option("--cluster").to_owned();
    let report = compare_replicas(&nodes[1]).fails(1).json();

    let difference = &report["groups"][0]["differences"][0];
    assert_eq!(difference["outvoted"], serde_json::json!([address]), "{report}");
    assert_eq!(difference["rows"][&address], 4000, "{report}");
    await_rows(&nodes, 5000);
}

#[test]
fn two_replicas_that_differ_say_so_and_keep_their_rows() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut nodes = cluster(None, &dirs, &[]);
    await_voters(&nodes[0], 2);
    write_rows(&nodes[0], 0..5000);
    await_rows(&nodes, 5000);
    lose_rows(&mut nodes[1]);
    write_rows(&nodes[1], 0..1);

    let report = compare_replicas(&nodes[0]).fails(1).json();
    assert_eq!(report["groups"][0]["differences"][0]["table"], "pump", "{report}");
    for node in &nodes {
        let (_, health) = node.web().call("GET /health", &[], "");
        assert!(health.contains("no majority decides"), "{health}");
    }
    let url = format!("http://{}", nodes[0].http);
    cli(&["cluster", "status", "--server", &url]).fails_with(1, &["differs"]);
    await_rows(&nodes[..1], 5000);
    await_rows(&nodes[1..], 4000);
}

#[test]
fn every_group_is_compared_and_a_missing_replica_is_named() {
    let mut groups = Groups::start(&[("east", 1), ("west", 3)], &[]);
    let lines: String =
        (0..100).map(|point| format!("pump,point=p{point} v=1 {EPOCH}\n")).collect();
    until("the write is acknowledged", || groups.nodes[0].endpoint().write("rows", &lines));

    let report = compare_replicas(&groups.nodes[0]).succeeds().json();
    let rows = [0, 1].map(|group| report["groups"][group]["rows"].as_u64().unwrap());
    assert_eq!(rows[0] + rows[1], 100, "{report}");

    groups.nodes[3].kill();
    let report = compare_replicas(&groups.nodes[0]).fails(1).json();
    let problems = report["groups"][1]["problems"].to_string();
    assert!(problems.contains(groups.nodes[3].option("--cluster")), "{report}");
}

/// Returns the HTTP status of a write with `header`. It uses curl, which tolerates that a member
/// restarts briefly when it adopts the cluster's settings.
fn write_status(node: &Node<'_>, header: &str) -> String {
    let url = format!("http://{}/write", node.http);
    let curl = ["-so", "/dev/null", "-w", "%{http_code}", "-H", header, "-d", "cpu v=1", &url];
    String::from_utf8(Command::new("curl").args(curl).output().unwrap().stdout).unwrap()
}

#[test]
fn tokens_and_retention_reach_every_member_and_a_new_disk() {
    let (_dirs, mut nodes) = start_three_replicas(&[]);
    let add = ["token", "add", "plc", "--write", "*", "-d", text(&nodes[1].dir), "--json"];
    let header =
        format!("authorization: Bearer {}", cli(&add).succeeds().json()["token"].as_str().unwrap());
    let status = |node: &Node<'_>| write_status(node, &header);
    nodes.iter().for_each(|node| until("the token is known", || status(node) == "204"));

    // One member sets a retention of 400 days, which are 34,560,000 seconds.
    nodes[0].kill();
    nodes[0].options.extend(["--keep".to_owned(), "400d".to_owned()]);
    nodes[0].start();
    await_voters(&nodes[0], 3);

    // Another member loses its disk.
    nodes[2].kill();
    std::fs::remove_dir_all(&nodes[2].dir).unwrap();
    nodes[2].start();
    until("the new disk has the retention", || {
        let settings =
            std::fs::read(nodes[2].dir.join("cluster/settings.json")).unwrap_or_default();
        let settings: Value = serde_json::from_slice(&settings).unwrap_or_default();
        settings["cluster"]["keep"]["value"].to_string().contains("34560000")
    });
    until("the token is known", || status(&nodes[2]) == "204");

    cli(&["token", "revoke", "plc", "-d", text(&nodes[2].dir)]).succeeds();
    nodes.iter().for_each(|node| until("the token is revoked", || status(node) == "401"));
}

/// Asserts that the response to an invalid handshake is a TLS alert.
fn assert_speaks_tls(address: &str) {
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    stream.write_all(&EMPTY_CLIENT_HELLO).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    assert!(response.windows(3).any(|record| record == TLS_ALERT_HEADER), "{response:?}");
}

#[test]
fn a_cluster_with_tls_is_restored_from_one_backup() {
    let (dirs, nodes) = start_three_replicas(&["--cluster-tls"]);
    write_rows(&nodes[0], 0..1000);
    assert_speaks_tls(nodes[0].option("--cluster"));

    let target = dirs[0].path().join("backups");
    with_secret(&["backup", "-d", text(&nodes[2].dir), "--to", text(&target)]).succeeds();
    drop(nodes);

    // Only the first member is restored. The others join with empty folders.
    let new_dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let first: &Path = &new_dirs[0].path().join("recording");
    cli(&["restore", "--from", text(&target), "-d", text(first)]).succeeds();
    let nodes = cluster(None, &new_dirs, &["--cluster-tls"]);
    await_voters(&nodes[0], 3);

    write_rows(&nodes[1], 1000..1001);
    await_rows(&nodes, 1001);
}

#[test]
fn a_token_is_revoked_on_full_disks() {
    let Some(disk) = SmallDisk::mount(200) else { return };
    let nodes = cluster(None, &["n0", "n1"].map(|name| disk.path().join(name)), &[]);
    await_voters(&nodes[0], 2);
    let add = ["token", "add", "plc", "--read", "*", "-d", text(&nodes[0].dir), "--json"];
    let secret = cli(&add).succeeds().json()["token"].take();
    let header = format!("authorization: Bearer {}", secret.as_str().unwrap());
    let status = |node: &Node<'_>| node.web().call("GET /metrics", &[&header], "").0;
    nodes.iter().for_each(|node| until("the token is known", || status(node) == 200));

    let ballast = disk.fill();
    cli(&["token", "revoke", "plc", "-d", text(&nodes[0].dir)]).succeeds();
    nodes.iter().for_each(|node| until("the token is refused", || status(node) == 401));

    std::fs::remove_file(ballast).unwrap();
    for node in &nodes {
        let file = node.dir.join("tokens.json");
        until("the file is rewritten", || !std::fs::read_to_string(&file).unwrap().contains("plc"));
        assert_eq!(status(node), 401);
    }
}

#[test]
fn a_recorder_that_lags_never_hides_its_own_write() {
    let (_dirs, nodes) = start_three_replicas(&[]);
    write_rows(&nodes[0], 0..1);
    let follows = |node: &&Node<'_>| {
        members(node).iter().any(|member| member["here"] == true && member["leads"] == false)
    };
    let behind = nodes.iter().find(follows).unwrap();
    let other = nodes.iter().find(|node| node.http != behind.http).unwrap();

    behind.signal(libc::SIGSTOP);
    // Each deletion rewrites files, so these entries take long to apply.
    for round in 1..100 {
        write_rows(other, round * 1000..(round + 1) * 1000);
        other.influxql(&format!("DELETE FROM pump WHERE time < {}", EPOCH + round * 100));
    }
    behind.signal(libc::SIGCONT);

    until("it acknowledges", || behind.endpoint().write("order", "orders id=1i"));
    until("it has caught up", || {
        let (status, response) = Server::get_csv(&behind.http, "SELECT id FROM orders").unwrap();
        assert!(status == 503 || response == "id\n1\n", "{status} {response}");
        status == 200
    });
}
