//! Volumes: shards of old rows that only some recorders of a cluster store, and all can query.
//!
//! The fixture is a [`Cluster`] of four recorders with rows of 2020 in the table `load`. The
//! recorders that store a volume are its replicas, which the JSON calls `keepers`.

use std::fmt::Write;
use std::mem::MaybeUninit;
use std::ops::Range;

use rustix::fs::inotify;
use serde_json::Value;
use tidewire_tests::{Node, Server, cli, text, until};

/// The rows of one write. They are a second apart.
const BATCH_ROWS: u64 = 60_000;

const RECORDERS: usize = 4;

/// Returns the column `value` of a row: a hash of its number, which does not compress well.
fn value(row: u64) -> u64 {
    let mixed = (row + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ (mixed >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 44
}

/// Returns the column `other` of a row.
fn other_value(row: u64) -> u64 {
    value(row + 7)
}

/// Returns the Raft addresses of the recorders that store a volume.
fn replicas(placement: &Value) -> Vec<String> {
    let replicas = placement["keepers"].as_array().unwrap().iter();
    replicas.map(|address| address.as_str().unwrap().to_owned()).collect()
}

struct Cluster<'a> {
    nodes: Vec<Node<'a>>,
    /// The Raft address of each.
    addresses: Vec<String>,
}

impl Cluster<'_> {
    /// Starts four recorders in `dir`, and waits until they accept writes.
    fn start(dir: &std::path::Path, keep_log: &str) -> Self {
        let dirs = ["n0", "n1", "n2", "n3"].map(|name| dir.join(name));
        let nodes = tidewire_tests::cluster(None, &dirs, &["--keep-log", keep_log]);
        until("the cluster accepts writes", || nodes[3].endpoint().write("first", "other value=1"));
        let addresses = nodes.iter().map(|node| node.option("--cluster").to_owned()).collect();
        Self { nodes, addresses }
    }

    /// Runs `tidewire cluster` against the recorder with this index.
    fn cli(&self, recorder: usize, args: &[&str]) -> tidewire_tests::CommandOutput {
        let url = format!("http://{}", self.nodes[recorder].http);
        cli(&[&["cluster"], args, &["--server", &url]].concat())
    }

    /// Writes rows of 2020 to the first recorder.
    fn write_old(&self, rows: Range<u64>) {
        let rows: Vec<u64> = rows.collect();
        for rows in rows.chunks(BATCH_ROWS as usize) {
            let mut lines = String::new();
            for row in rows {
                let time = 1_600_000_000 + row;
                let one = value(*row);
                let other = other_value(*row);
                writeln!(lines, "load,host=h{} value={one}i,other={other}i {time}", row % 3)
                    .unwrap();
            }
            let params = [("db", "tidewire"), ("precision", "s")];
            let response =
                Server::client(&self.nodes[0].http).post("/write", &params, lines.as_bytes());
            assert_eq!(response.unwrap().0, 204);
        }
    }

    fn volumes(&self, recorder: usize) -> Vec<Value> {
        let output = self.cli(recorder, &["volumes", "--json"]).succeeds().json();
        output["volumes"].as_array().unwrap().clone()
    }

    /// Waits until rebalancing has ended and each volume has `copies` replicas, as seen by
    /// `recorder`. Returns the volumes.
    fn await_balance(&self, recorder: usize, copies: usize) -> Vec<Value> {
        let mut volumes = Vec::new();
        // Files are written ten seconds after the last row.
        until("a volume is created", || !self.volumes(recorder).is_empty());
        until("rebalancing ends", || {
            volumes = self.volumes(recorder);
            let status = self.cli(recorder, &["status", "--json"]).json();
            let recorders = status["recorders"].as_array().unwrap();
            let has_all_copies =
                |placement: &Value| placement["keepers"].as_array().unwrap().len() == copies;
            !volumes.is_empty()
                && volumes.iter().all(has_all_copies)
                && recorders.iter().all(|member| member["moving"] == 0)
        });
        volumes
    }

    /// Checks that each running recorder returns all rows, in SQL and InfluxQL.
    fn assert_all_return(&self, rows: &[u64], what: &str) {
        let count = rows.len() as u64;
        let sum = rows.iter().map(|row| value(*row)).sum::<u64>();
        for node in self.nodes.iter().filter(|node| node.server.is_some()) {
            let sql = "SELECT count(*) AS n, sum(value) AS s FROM load";
            let (status, body) = Server::get_csv(&node.http, sql).unwrap();
            assert_eq!((status, &*body), (200, &*format!("n,s\n{count},{sum}\n")), "{what}");
            let response = node.influxql("SELECT count(value), sum(value) FROM load");
            let values = &response[0]["values"][0];
            assert_eq!(values[1], count, "{what}");
            assert_eq!(values[2], sum, "{what}");
        }
    }
}

/// The first test keeps this many replicas of each volume.
const COPIES: usize = 2;

#[test]
fn old_rows_are_stored_on_some_recorders_and_queried_on_all() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(dir.path(), "1MB");
    cluster.cli(0, &["copies", "0"]).fails(2);
    cluster.cli(0, &["copies", "2", "--after", "1s"]).succeeds();

    cluster.write_old(0..3 * BATCH_ROWS);
    let mut rows: Vec<u64> = (0..3 * BATCH_ROWS).collect();
    let volumes = cluster.await_balance(0, COPIES);
    println!("{volumes:#?}");
    cluster.assert_all_return(&rows, "shared");
    let table = cluster.cli(1, &["volumes"]).succeeds().out;
    assert!(table.contains("REPLICAS") && table.contains("2020-09-13"), "{table}");

    delete_some_rows(&cluster, &mut rows);
    kill_each_recorder_in_turn(&mut cluster, &rows);
    move_a_volume(&cluster, &rows);
    remove_last_recorder(&mut cluster, &rows);

    // A query on the removed recorder's directory alone reports what is missing.
    let alone = cli(&["query", "-d", text(&cluster.nodes[3].dir), "SELECT count(*) FROM load"]);
    alone.fails_with(1, &["on other recorders of the cluster", "2020-09-13", "/api/v1/sql"]);
    cli(&["verify", text(&cluster.nodes[3].dir)]).succeeds();
}

/// A delete also applies on recorders that had fetched the rows from others.
fn delete_some_rows(cluster: &Cluster<'_>, rows: &mut Vec<u64>) {
    cluster.nodes[2].influxql("DELETE FROM load WHERE host = 'h1' AND time < 1600030000s");
    rows.retain(|row| row % 3 != 1 || *row >= 30_000);

    until("all have applied the delete", || {
        cluster.nodes.iter().all(|node| {
            let counted = node.influxql("SELECT count(value) FROM load");
            counted[0]["values"][0][1] == rows.len()
        })
    });
    cluster.assert_all_return(rows, "after a deletion");
}

/// Queries the column `other`, which the usual check does not make a recorder fetch.
fn assert_sum_of_other(http: &str, rows: &[u64]) {
    let (status, body) = Server::get_csv(http, "SELECT sum(other) AS s FROM load").unwrap();
    let sum: u64 = rows.iter().map(|row| other_value(*row)).sum();
    assert_eq!((status, &*body), (200, &*format!("s\n{sum}\n")));
}

/// A replica dies after others have fetched a part of its files.
fn kill_each_recorder_in_turn(cluster: &mut Cluster<'_>, rows: &[u64]) {
    for recorder in 0..RECORDERS {
        cluster.nodes[recorder].kill();
        for node in cluster.nodes.iter().filter(|node| node.server.is_some()) {
            assert_sum_of_other(&node.http, rows);
        }

        cluster.nodes[recorder].start();
        // What was fetched is cached until the next change.
        cluster.nodes[recorder].influxql("DELETE FROM other");
        cluster.await_balance(recorder, COPIES);
        cluster.assert_all_return(rows, "one is back");

        cluster.nodes[recorder].kill();
        cluster.assert_all_return(rows, &format!("without recorder {recorder}"));
        cluster.nodes[recorder].start();
        until("it serves queries again", || {
            cluster.nodes[recorder].endpoint().influxql("SHOW DATABASES").is_ok()
        });
    }
    cluster.await_balance(0, COPIES);
    cluster.assert_all_return(rows, "after all have died once");
}

/// Makes one manual move, and tries invalid ones.
fn move_a_volume(cluster: &Cluster<'_>, rows: &[u64]) {
    let volume = &cluster.volumes(0)[0];
    let id = volume["volume"].to_string();
    let from = replicas(volume)[0].clone();
    let to = cluster.addresses.iter().find(|address| !replicas(volume).contains(address)).unwrap();

    cluster.cli(0, &["move", &id, &from, to]).succeeds();
    cluster.cli(0, &["move", &id, &from, to]).fails_with(1, &["has no replica of volume"]);
    cluster.cli(0, &["move", "1", &from, to]).fails_with(1, &["no volume 1"]);
    cluster.cli(0, &["drain", "127.0.0.1:1"]).fails_with(1, &["no recorder at 127.0.0.1:1"]);

    cluster.await_balance(0, COPIES);
    cluster.assert_all_return(rows, "after a move");
}

fn remove_last_recorder(cluster: &mut Cluster<'_>, rows: &[u64]) {
    let gone = cluster.addresses[3].clone();
    cluster.cli(0, &["drain", &gone]).succeeds();
    until("nothing is left on it", || {
        let volumes = cluster.await_balance(0, COPIES);
        volumes.iter().all(|placement| !replicas(placement).contains(&gone))
    });
    assert!(cluster.cli(0, &["status"]).succeeds().out.contains("0, drained"));

    cluster.nodes[3].kill();
    until("the removal is committed", || cluster.cli(0, &["remove", &gone]).code == Some(0));
    cluster.assert_all_return(rows, "without one for good");
}

/// Returns the index of the Raft log that a recorder has saved in `file`, or 0 if there is none.
fn saved_log_index(node: &Node<'_>, file: &str) -> u64 {
    let text = std::fs::read(node.dir.join("cluster").join(file));
    let json = serde_json::from_slice::<Value>(&text.unwrap_or_default()).unwrap_or_default();
    json["index"].as_u64().or_else(|| json["applied"]["index"].as_u64()).unwrap_or(0)
}

/// Writes to `node` until it has purged its log well past the present, so that a recorder that is
/// down now will need a snapshot.
fn write_until_log_is_purged(node: &Node<'_>) {
    let known = saved_log_index(node, "applied.json");
    let mut row = 0;
    until("the log is purged", || {
        row += 1;
        node.endpoint().write(&format!("k{row}"), "other value=1");
        saved_log_index(node, "purged.json") > known + 100
    });
}

#[test]
fn the_only_replica_of_a_volume_survives_installing_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(dir.path(), "1KB");
    cluster.cli(0, &["copies", "1", "--after", "1s"]).succeeds();
    cluster.write_old(0..BATCH_ROWS * 3);
    let volume = &cluster.await_balance(0, 1)[0];
    let replica = volume["keepers"][0].as_str().unwrap();
    let replica = cluster.addresses.iter().position(|address| address == replica).unwrap();
    let rows: Vec<u64> = (0..BATCH_ROWS * 3).collect();
    cluster.assert_all_return(&rows, "one has it");

    // Without its only replica, the volume is unavailable.
    cluster.nodes[replica].kill();
    let other = (replica + 1) % RECORDERS;
    // After this change, only files that are fetched again are valid.
    until("a quorum commits the delete", || {
        cluster.nodes[other].endpoint().influxql("DELETE FROM other").is_ok()
    });
    let (status, body) = Server::client(&cluster.nodes[other].http)
        .get("/api/v1/sql", &[("q", "SELECT count(*) FROM load")])
        .unwrap();
    let body = String::from_utf8_lossy(&body);
    assert!(status == 503 && body.contains("are unavailable now"), "{status} {body}");

    write_until_log_is_purged(&cluster.nodes[other]);
    // The replica keeps its files in the folder `before`, which may exist too briefly for polling.
    let events =
        inotify::init(inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC).unwrap();
    let watched = cluster.nodes[replica].dir.join("cluster");
    inotify::add_watch(&events, &watched, inotify::WatchFlags::DELETE).unwrap();
    cluster.nodes[replica].start();

    until("the volume is back", || {
        let counted = cluster.nodes[other].endpoint().influxql("SELECT count(value) FROM load");
        counted.is_ok_and(|counted| counted[0]["values"][0][1] == rows.len())
    });
    cluster.await_balance(0, 1);
    cluster.assert_all_return(&rows, "after it has installed a snapshot");

    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut events = inotify::Reader::new(events, &mut buffer);
    until("it removes the files that it kept beside the snapshot", || {
        while let Ok(event) = events.next() {
            if event.file_name() == Some(c"before") {
                return true;
            }
        }
        false
    });
}
