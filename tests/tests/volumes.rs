//! Volumes: shards of old rows that only some recorders of a cluster store, and all can query.

use std::fmt::Write;
use std::mem::MaybeUninit;
use std::ops::Range;

use rustix::fs::inotify;
use serde_json::Value;
use tidewire_tests::{Node, Server, cli, text, until};

/// Rows of each part, one a second.
const ROWS: u64 = 60_000;

/// A value that does not compress well.
fn value(row: u64) -> u64 {
    let mixed = (row + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ (mixed >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 44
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
        let addresses = nodes.iter().map(|node| node.options[3].clone()).collect();
        Self { nodes, addresses }
    }

    fn cli(&self, at: usize, args: &[&str]) -> tidewire_tests::CommandOutput {
        let url = format!("http://{}", self.nodes[at].http);
        cli(&[&["cluster"], args, &["--server", &url]].concat())
    }

    /// Writes rows of 2020 to the first recorder.
    fn write_old(&self, rows: Range<u64>) {
        let rows: Vec<u64> = rows.collect();
        for rows in rows.chunks(ROWS as usize) {
            let mut lines = String::new();
            for row in rows {
                let time = 1_600_000_000 + row;
                let (one, other) = (value(*row), value(row + 7));
                writeln!(lines, "load,host=h{} value={one}i,other={other}i {time}", row % 3)
                    .unwrap();
            }
            let params = [("db", "tidewire"), ("precision", "s")];
            let response =
                Server::client(&self.nodes[0].http).post("/write", &params, lines.as_bytes());
            assert_eq!(response.unwrap().0, 204);
        }
    }

    fn volumes(&self, at: usize) -> Vec<Value> {
        let output = self.cli(at, &["volumes", "--json"]).succeeds().json();
        output["volumes"].as_array().unwrap().clone()
    }

    /// Waits until rebalancing has ended, and each volume has `copies` replicas.
    fn settle(&self, at: usize, copies: usize) -> Vec<Value> {
        let mut volumes = Vec::new();
        // Files are written ten seconds after the last row.
        until("a volume is created", || !self.volumes(at).is_empty());
        until("rebalancing ends", || {
            volumes = self.volumes(at);
            let status = self.cli(at, &["status", "--json"]).json();
            let recorders = status["recorders"].as_array().unwrap();
            let kept = |placement: &Value| placement["keepers"].as_array().unwrap().len() == copies;
            !volumes.is_empty()
                && volumes.iter().all(kept)
                && recorders.iter().all(|it| it["moving"] == 0)
        });
        volumes
    }

    /// Checks that each running recorder returns all rows, in SQL and InfluxQL.
    fn check(&self, rows: &[u64], what: &str) {
        let (count, sum) = (rows.len() as u64, rows.iter().map(|row| value(*row)).sum::<u64>());
        for node in self.nodes.iter().filter(|node| node.server.is_some()) {
            let sql = "SELECT count(*) AS n, sum(value) AS s FROM load";
            let (status, body) = Server::get_csv(&node.http, sql).unwrap();
            assert_eq!((status, &*body), (200, &*format!("n,s\n{count},{sum}\n")), "{what}");
            let response = node.influxql("SELECT count(value), sum(value) FROM load");
            let values = &response[0]["values"][0];
            assert_eq!((&values[1], &values[2]), (&count.into(), &sum.into()), "{what}");
        }
    }
}

#[test]
fn old_rows_are_stored_on_some_recorders_and_queried_on_all() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(dir.path(), "1MB");
    cluster.cli(0, &["copies", "0"]).fails(2);
    cluster.cli(0, &["copies", "2", "--after", "1s"]).succeeds();
    cluster.write_old(0..3 * ROWS);
    let mut rows: Vec<u64> = (0..3 * ROWS).collect();
    let volumes = cluster.settle(0, 2);
    println!("{volumes:#?}");
    cluster.check(&rows, "shared");
    let table = cluster.cli(1, &["volumes"]).succeeds().out;
    assert!(table.contains("REPLICAS") && table.contains("2020-09-13"), "{table}");

    // A delete also applies on recorders that had fetched the rows from others.
    cluster.nodes[2].influxql("DELETE FROM load WHERE host = 'h1' AND time < 1600030000s");
    rows.retain(|row| row % 3 != 1 || *row >= 30_000);
    until("all have applied the delete", || {
        cluster.nodes.iter().all(|node| {
            let counted = node.influxql("SELECT count(value) FROM load");
            counted[0]["values"][0][1] == rows.len()
        })
    });
    cluster.check(&rows, "after a deletion");

    // A replica dies after others have fetched a part of its files.
    let others = |http: &str| {
        let (status, body) = Server::get_csv(http, "SELECT sum(other) AS s FROM load").unwrap();
        let sum: u64 = rows.iter().map(|row| value(row + 7)).sum();
        assert_eq!((status, &*body), (200, &*format!("s\n{sum}\n")));
    };
    for at in 0..4 {
        cluster.nodes[at].kill();
        let living = cluster.nodes.iter().filter(|node| node.server.is_some());
        living.for_each(|node| others(&node.http));
        cluster.nodes[at].start();
        // What was fetched is cached until the next change.
        cluster.nodes[at].influxql("DELETE FROM other");
        cluster.settle(at, 2);
        cluster.check(&rows, "one is back");
        cluster.nodes[at].kill();
        cluster.check(&rows, &format!("without recorder {at}"));
        cluster.nodes[at].start();
        until("it serves queries again", || {
            cluster.nodes[at].endpoint().influxql("SHOW DATABASES").is_ok()
        });
    }
    cluster.settle(0, 2);
    cluster.check(&rows, "after all have died once");

    // Manual moves, valid and invalid.
    let replicas = |placement: &Value| -> Vec<String> {
        let replicas = placement["keepers"].as_array().unwrap().iter();
        replicas.map(|it| it.as_str().unwrap().to_owned()).collect()
    };
    let volume = &cluster.volumes(0)[0];
    let (id, from) = (volume["volume"].to_string(), replicas(volume)[0].clone());
    let to = cluster.addresses.iter().find(|address| !replicas(volume).contains(address)).unwrap();
    cluster.cli(0, &["move", &id, &from, to]).succeeds();
    cluster.cli(0, &["move", &id, &from, to]).fails_with(1, &["has no replica of volume"]);
    cluster.cli(0, &["move", "1", &from, to]).fails_with(1, &["no volume 1"]);
    cluster.cli(0, &["drain", "127.0.0.1:1"]).fails_with(1, &["no recorder at 127.0.0.1:1"]);
    cluster.settle(0, 2);
    cluster.check(&rows, "after a move");

    // One leaves for good.
    let gone = cluster.addresses[3].clone();
    cluster.cli(0, &["drain", &gone]).succeeds();
    until("nothing is left on it", || {
        let volumes = cluster.settle(0, 2);
        volumes.iter().all(|placement| !replicas(placement).contains(&gone))
    });
    assert!(cluster.cli(0, &["status"]).succeeds().out.contains("0, drained"));
    cluster.nodes[3].kill();
    until("the removal is committed", || cluster.cli(0, &["remove", &gone]).code == Some(0));
    cluster.check(&rows, "without one for good");

    // A query on its directory alone reports what is missing.
    let alone = cli(&["query", "-d", text(&cluster.nodes[3].dir), "SELECT count(*) FROM load"]);
    alone.fails_with(1, &["on other recorders of the cluster", "2020-09-13", "/api/v1/sql"]);
    cli(&["verify", text(&cluster.nodes[3].dir)]).succeeds();
}

#[test]
fn the_only_replica_of_a_volume_survives_installing_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(dir.path(), "1KB");
    let dirs: Vec<_> = cluster.nodes.iter().map(|node| node.dir.join("cluster")).collect();
    cluster.cli(0, &["copies", "1", "--after", "1s"]).succeeds();
    cluster.write_old(0..ROWS * 3);
    let volume = &cluster.settle(0, 1)[0];
    let replica = volume["keepers"][0].as_str().unwrap();
    let replica = cluster.addresses.iter().position(|address| address == replica).unwrap();
    let index = |file: &str| {
        let text = std::fs::read(dirs[(replica + 1) % 4].join(file));
        let json = serde_json::from_slice::<Value>(&text.unwrap_or_default()).unwrap_or_default();
        json["index"].as_u64().or_else(|| json["applied"]["index"].as_u64()).unwrap_or(0)
    };
    let rows: Vec<u64> = (0..ROWS * 3).collect();
    cluster.check(&rows, "one has it");
    cluster.nodes[replica].kill();
    let other = (replica + 1) % 4;
    // After this change, only files that are fetched again are valid.
    until("a quorum commits the delete", || {
        cluster.nodes[other].endpoint().influxql("DELETE FROM other").is_ok()
    });
    let response = Server::client(&cluster.nodes[other].http)
        .get("/api/v1/sql", &[("q", "SELECT count(*) FROM load")])
        .unwrap();
    let text = String::from_utf8_lossy(&response.1).into_owned();
    assert!(response.0 == 503 && text.contains("are unavailable now"), "{} {text}", response.0);

    // It misses more of the log than is kept.
    let (known, mut row) = (index("applied.json"), 0);
    until("the log is purged", || {
        row += 1;
        cluster.nodes[other].endpoint().write(&format!("k{row}"), "other value=1");
        index("purged.json") > known + 100
    });
    // The folder `before` may exist too briefly for polling.
    let events =
        inotify::init(inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC).unwrap();
    inotify::add_watch(&events, &dirs[replica], inotify::WatchFlags::DELETE).unwrap();
    cluster.nodes[replica].start();
    until("the volume is back", || {
        let counted = cluster.nodes[other].endpoint().influxql("SELECT count(value) FROM load");
        counted.is_ok_and(|counted| counted[0]["values"][0][1] == rows.len())
    });
    cluster.settle(0, 1);
    cluster.check(&rows, "after it has installed a snapshot");
    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut events = inotify::Reader::new(events, &mut buffer);
    until("it removes the files that it kept beside the snapshot", || {
        let mut is_before = || events.next().ok().map(|it| it.file_name() == Some(c"before"));
        std::iter::from_fn(&mut is_before).any(|found| found)
    });
}
