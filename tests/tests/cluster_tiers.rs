//! Tiers in a cluster: each replica moves its own copy.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tidewire_tests::{
    EPOCH, Node, Recording, Server, cli, cluster, files, free_address, query, scratch, text, until,
    with_secret,
};
use tidewire_types::sensor::Temperature;

const DAY: i64 = 86_400_000_000_000;

/// The number of rows, and their sum.
pub const SQL: &str = "SELECT count(*) AS n, sum(value) AS s FROM load";

/// Three days of rows from the points `p0` to `p19`. The value is the number of the point.
pub fn old_rows() -> String {
    let line =
        |at: i64| format!("load,point=p{0} value={0}i {1}\n", at % 20, EPOCH + at * (DAY / 20));
    (0..60).map(line).collect()
}

/// The result of [`SQL`] after the points before `first` were deleted.
pub fn expected(first: u64) -> String {
    format!("{},{}", 3 * (20 - first), 3 * (first..20).sum::<u64>())
}

/// Writes old rows. A delete puts them into files at once.
fn write_old(node: &Node<'_>) {
    until("the cluster accepts writes", || node.endpoint().write("old", &old_rows()));
    node.web().write_lines("load,point=flush value=0i 1");
    delete(node, "point = 'flush'");
}

fn delete(node: &Node<'_>, condition: &str) {
    let statement = format!("DELETE FROM load WHERE {condition}");
    until("the delete is committed", || {
        let response = Server::client(&node.http).post("/query", &[("q", &statement)], b"");
        response.is_ok_and(|(status, body)| {
            status == 200 && !String::from_utf8_lossy(&body).contains("error")
        })
    });
}

#[track_caller]
pub fn await_result(node: &Node<'_>, first: u64) {
    let csv = format!("n,s\n{}\n", expected(first));
    until(&format!("{} has {csv}", node.dir.display()), || {
        Server::get_csv(&node.http, SQL).is_ok_and(|(_, body)| body == csv)
    });
}

fn json(path: PathBuf) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap_or_default()).unwrap_or_default()
}

/// A recorder's objects with rows of `load`.
pub fn objects(node: &Node<'_>, archive: &Path) -> Vec<PathBuf> {
    let id = json(node.dir.join("cluster/node.json"))["node"].take();
    files(&archive.join(format!("recorder={id}/table=load")))
}

/// Waits until a recorder has its old rows in its own tier only, without orphaned objects.
#[track_caller]
pub fn await_tiered(node: &Node<'_>, archive: &Path) {
    until(&format!("{} has moved its rows", node.dir.display()), || {
        let volume = json(node.dir.join("volumes.json"))["volumes"][0].clone();
        let manifest = node.dir.join(format!("tiers/{}.json", volume["id"]));
        volume["away"].is_object()
            && manifest.exists()
            && !manifest.with_extension("outdated").exists()
            && objects(node, archive).len() == 3
    });
}

/// Deletes rows while a recorder is stopped, and starts that once it needs a snapshot.
fn miss_a_delete(nodes: &mut [Node<'_>], at: usize, condition: &str) {
    nodes[at].kill();
    let others: Vec<&Node<'_>> = nodes.iter().filter(|node| node.server.is_some()).collect();
    delete(others[0], condition);
    let state = |node: &Node<'_>, file: &str| json(node.dir.join("cluster").join(file));
    let (mut row, mut deleted) = (0, None);
    until("the log is purged", || {
        row += 1;
        others[0].web().call("POST /write", &[], format!("other value={row}"));
        let purged = others.iter().map(|node| state(node, "purged.json")["index"].as_u64()).min();
        let applied = state(&nodes[at], "applied.json")["applied"]["index"].as_u64();
        let changed = state(others[0], "applied.json")["rollups_changed"].as_u64();
        deleted = deleted.or(changed.filter(|_| changed > applied));
        deleted.is_some() && purged.flatten() > deleted
    });
    nodes[at].start();
}

fn start(dir: &Path, archive: &Path) -> Vec<Node<'static>> {
    let (dirs, tier) = (["n0", "n1", "n2"].map(|it| dir.join(it)), format!("{}=1s", text(archive)));
    let nodes = cluster(None, &dirs, &["--tier", &tier, "--keep-log", "1KB"]);
    until("all vote", || {
        let members = nodes[0].endpoint().status()["recorders"].take();
        members.as_array().into_iter().flatten().filter(|it| it["votes"] == true).count() == 3
    });
    write_old(&nodes[0]);
    nodes.iter().for_each(|node| await_tiered(node, archive));
    nodes
}

#[test]
fn each_replica_keeps_its_tier_current_through_deletes_snapshots_and_losses() {
    let dir = scratch();
    let archive = dir.path().join("archive");
    let mut nodes = start(dir.path(), &archive);
    until("no volume counts as moving", || {
        let members = nodes[0].endpoint().status()["recorders"].take();
        members.as_array().is_some_and(|all| all.iter().all(|it| it["moving"] == 0))
    });

    // After a start it knows the series from its tier only.
    nodes[1].kill();
    nodes[1].start();
    delete(&nodes[0], "point = 'p0'");
    nodes.iter().for_each(|node| await_result(node, 1));

    miss_a_delete(&mut nodes, 2, "point = 'p1'");
    await_result(&nodes[2], 2);
    await_tiered(&nodes[2], &archive);

    // One loses its disk, and another one an object.
    nodes[1].kill();
    std::fs::remove_dir_all(&nodes[1].dir).unwrap();
    nodes[1].start();
    nodes[0].kill();
    std::fs::remove_file(&objects(&nodes[0], &archive)[0]).unwrap();
    cli(&["tier", "-d", text(&nodes[0].dir), "--give-up"]).succeeds();
    nodes[0].start();
    nodes.iter().for_each(|node| await_tiered(node, &archive));

    // The key of the first write is still known, so the deleted rows stay deleted.
    until("the retry is accepted", || nodes[1].endpoint().write("old", &old_rows()));

    // Each has everything without its peers, and so has a backup.
    nodes.iter_mut().for_each(Node::kill);
    let [backups, restored] = ["backups", "restored"].map(|name| dir.path().join(name));
    with_secret(&["backup", "-d", text(&nodes[2].dir), "--to", text(&backups)]).succeeds();
    cli(&["restore", "--from", text(&backups), "-d", text(&restored)]).succeeds();
    cli(&["tier", "-d", text(&nodes[1].dir), "--back"]).succeeds();
    for dir in nodes.iter().map(|node| &node.dir).chain([&restored]) {
        let result = &query(dir, SQL)[0];
        assert_eq!(format!("{},{}", result["n"], result["s"]), expected(2), "{}", dir.display());
    }

    for node in &mut nodes {
        node.options.extend(["--keep".into(), "30d".into()]);
        node.start();
    }
    until("the objects expire", || nodes.iter().all(|node| objects(node, &archive).is_empty()));
}

#[test]
fn corrections_reach_each_tier_and_volumes_on_other_recorders() {
    let dir = scratch();
    let archive = dir.path().join("archive");
    let mut nodes = start(dir.path(), &archive);
    delete(&nodes[0], "value < 1");
    nodes.iter().for_each(|node| await_result(node, 1));
    nodes.iter().for_each(|node| await_tiered(node, &archive));

    miss_a_delete(&mut nodes, 2, "value = 1");
    await_result(&nodes[2], 2);
    nodes.iter().for_each(|node| await_tiered(node, &archive));

    cli(&["cluster", "copies", "1", "--server", &format!("http://{}", nodes[0].http)]).succeeds();
    let send = |statement: &str| {
        let response = Server::client(&nodes[0].http).post("/query", &[("q", statement)], b"");
        String::from_utf8_lossy(&response.unwrap().1).into_owned()
    };
    until("old rows are no longer tested", || {
        send("DELETE FROM load WHERE value < 0").contains("spread over several recorders")
    });
    for statement in ["ALTER TABLE load RENAME value TO kw", "ALTER TABLE load RENAME TO power"] {
        let response = send(statement);
        assert!(!response.contains("error"), "{response}");
    }
    for node in &nodes {
        until("it has the new names", || {
            let result = Server::get_csv(&node.http, "SELECT count(*), sum(kw) FROM power");
            result.is_ok_and(|(_, body)| body.trim_end().ends_with(&expected(2)))
        });
    }
}

#[test]
fn a_recorder_whose_tier_is_lost_shows_that_starts_and_fetches_it_again() {
    let dir = scratch();
    let archive = dir.path().join("archive");
    let mut nodes = start(dir.path(), &archive);
    nodes[2].kill();
    let id = json(nodes[2].dir.join("cluster/node.json"))["node"].take();
    std::fs::remove_dir_all(archive.join(format!("recorder={id}"))).unwrap();
    nodes[2].start();
    delete(&nodes[0], "point = 'p0'");
    let says = |node: &Node<'_>, request: &str, words: &str| {
        until(&format!("{request} says {words}"), || {
            node.web().call(request, &[], "").1.contains(words)
        });
    };
    says(&nodes[2], "GET /health", "raft_apply fails");
    says(&nodes[0], "GET /health", "background work fails on");
    says(&nodes[0], "GET /api/v1/cluster", "background work fails on");

    // The delete is still to be applied.
    nodes[2].kill();
    nodes[2].start();
    says(&nodes[2], "GET /health", "raft_apply fails");

    nodes[2].kill();
    cli(&["tier", "-d", text(&nodes[2].dir), "--give-up"]).succeeds();
    nodes[2].start();
    await_tiered(&nodes[2], &archive);
    await_result(&nodes[2], 1);
    says(&nodes[0], "GET /health", "pass");
    let server = format!("http://{}", nodes[0].http);
    cli(&["cluster", "verify", "--server", &server]).succeeds().stderr_contains(&["not compared"]);
}

#[test]
fn only_replicas_keep_a_tiered_copy_and_the_last_one_survives_a_snapshot() {
    let dir = scratch();
    let archive = dir.path().join("archive");
    let mut nodes = start(dir.path(), &archive);
    cli(&["cluster", "copies", "1", "--server", &format!("http://{}", nodes[0].http)]).succeeds();
    let has_copy = |node: &Node<'_>| !objects(node, &archive).is_empty();
    until("one copy is left", || nodes.iter().filter(|node| has_copy(node)).count() == 1);
    nodes.iter().for_each(|node| await_result(node, 0));

    let replica = nodes.iter().position(has_copy).unwrap();
    delete(&nodes[(replica + 1) % 3], "point = 'p0'");
    nodes.iter().for_each(|node| await_result(node, 1));

    // The delete concerns no old row, but the replica cannot know that.
    nodes[replica].web().write_lines(format!("load,point=new value=0i {}", EPOCH + 36_500 * DAY));
    miss_a_delete(&mut nodes, replica, "time > now() + 1d");
    nodes.iter().for_each(|node| await_result(node, 1));
    await_tiered(&nodes[replica], &archive);
}

#[test]
fn a_recording_with_tiered_samples_begins_a_cluster() {
    let dir = scratch();
    let [first, second, archive] = ["n0", "n1", "archive"].map(|name| dir.path().join(name));
    let store = Recording::open(&first);
    Recording::append(&store, "water", 100, DAY / 40, |at| Temperature {
        point: "pier".into(),
        celsius: at as f64,
    });
    store.close().unwrap();
    cli(&["tier", "-d", text(&first), "--to", text(&archive), "--older", "1d"]).succeeds();

    let address = free_address();
    let first = Node::started(None, first, &["--http", "127.0.0.1:0", "--cluster", &address]);
    let options = ["--http", &free_address(), "--cluster", &free_address(), "--join", &address];
    let mut second = Node::started(None, second, &options);
    until("the second recorder has them on its disk", || {
        let volume = json(second.dir.join("volumes.json"))["volumes"][0].clone();
        volume.is_object() && volume["away"].is_null()
    });
    let sql = "SELECT count(*) AS n, sum(celsius) AS s FROM water";
    assert_eq!(first.web().sql(sql), "100,4950");
    second.kill();
    assert_eq!(query(&second.dir, sql)[0]["s"], 4950.0);
}
