//! Tiers in a cluster: each replica moves its own copy of old rows into the folder `archive`.
//!
//! Most tests start three recorders with [`old_rows`], and delete the points `p0`, `p1` and so on
//! in that order, so the first remaining point determines the result of [`SQL`]. A volume is a set
//! of old files that moves as a whole, and an object is a file in the tier.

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
        |row: i64| format!("load,point=p{0} value={0}i {1}\n", row % 20, EPOCH + row * (DAY / 20));
    (0..60).map(line).collect()
}

/// The result of [`SQL`] after the points before `first_point` were deleted.
pub fn expected(first_point: u64) -> String {
    format!("{},{}", 3 * (20 - first_point), 3 * (first_point..20).sum::<u64>())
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

/// Waits until a recorder has exactly the rows of the points from `first_point` on.
#[track_caller]
pub fn await_result(node: &Node<'_>, first_point: u64) {
    let csv = format!("n,s\n{}\n", expected(first_point));
    until(&format!("{} has {csv}", node.dir.display()), || {
        Server::get_csv(&node.http, SQL).is_ok_and(|(_, body)| body == csv)
    });
}

/// Returns null for a file that is missing or incomplete.
fn read_json(path: PathBuf) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap_or_default()).unwrap_or_default()
}

/// A recorder's objects with rows of `load`.
pub fn objects(node: &Node<'_>, archive: &Path) -> Vec<PathBuf> {
    let id = read_json(node.dir.join("cluster/node.json"))["node"].take();
    files(&archive.join(format!("recorder={id}/table=load")))
}

/// Waits until a recorder has its old rows in its own tier only, without orphaned objects.
#[track_caller]
pub fn await_tiered(node: &Node<'_>, archive: &Path) {
    until(&format!("{} has moved its rows", node.dir.display()), || {
        let volume = read_json(node.dir.join("volumes.json"))["volumes"][0].clone();
        let manifest = node.dir.join(format!("tiers/{}.json", volume["id"]));
        volume["away"].is_object()
            && manifest.exists()
            && !manifest.with_extension("outdated").exists()
            // There is one object for each day.
            && objects(node, archive).len() == 3
    });
}

/// Deletes rows while a recorder is stopped, and starts that once it needs a snapshot.
fn miss_a_delete(nodes: &mut [Node<'_>], absent: usize, condition: &str) {
    nodes[absent].kill();
    let others: Vec<&Node<'_>> = nodes.iter().filter(|node| node.server.is_some()).collect();
    delete(others[0], condition);
    let state = |node: &Node<'_>, file: &str| read_json(node.dir.join("cluster").join(file));

    // Write until the others have purged the delete from their logs.
    let mut row = 0;
    let mut delete_index = None;
    until("the log is purged", || {
        row += 1;
        others[0].web().call("POST /write", &[], format!("other value={row}"));
        let purged = others.iter().map(|node| state(node, "purged.json")["index"].as_u64()).min();
        let applied = state(&nodes[absent], "applied.json")["applied"]["index"].as_u64();
        let changed = state(others[0], "applied.json")["rollups_changed"].as_u64();
        if delete_index.is_none() && changed > applied {
            delete_index = changed;
        }
        delete_index.is_some() && purged.flatten() > delete_index
    });

    nodes[absent].start();
}

/// Waits until the response to a request contains these words.
fn await_response(node: &Node<'_>, request: &str, words: &str) {
    until(&format!("{request} says {words}"), || {
        node.web().call(request, &[], "").1.contains(words)
    });
}

fn await_results(nodes: &[Node<'_>], first_point: u64) {
    for node in nodes {
        await_result(node, first_point);
    }
}

fn await_all_tiered(nodes: &[Node<'_>], archive: &Path) {
    for node in nodes {
        await_tiered(node, archive);
    }
}

fn keep_one_copy_of_volumes(node: &Node<'_>) {
    cli(&["cluster", "copies", "1", "--server", &format!("http://{}", node.http)]).succeeds();
}

/// Starts three recorders, and returns once each has [`old_rows`] in its tier.
fn start_tiered_cluster(dir: &Path, archive: &Path) -> Vec<Node<'static>> {
    let dirs = ["n0", "n1", "n2"].map(|name| dir.join(name));
    let tier = format!("{}=1s", text(archive));
    let nodes = cluster(None, &dirs, &["--tier", &tier, "--keep-log", "1KB"]);
    until("all vote", || {
        let members = nodes[0].endpoint().status()["recorders"].take();
        members.as_array().into_iter().flatten().filter(|member| member["votes"] == true).count()
            == 3
    });

    write_old(&nodes[0]);
    await_all_tiered(&nodes, archive);
    nodes
}

#[test]
fn each_replica_keeps_its_tier_current_through_deletes_snapshots_and_losses() {
    let dir = scratch();
    let archive = dir.path().join("archive");
    let mut nodes = start_tiered_cluster(dir.path(), &archive);
    until("no volume counts as moving", || {
        let members = nodes[0].endpoint().status()["recorders"].take();
        members.as_array().is_some_and(|members| members.iter().all(|member| member["moving"] == 0))
    });

    // After a start it knows the series from its tier only.
    nodes[1].kill();
    nodes[1].start();
    delete(&nodes[0], "point = 'p0'");
    await_results(&nodes, 1);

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
    await_all_tiered(&nodes, &archive);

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

    // Retention reaches the tiers, too.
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
    let mut nodes = start_tiered_cluster(dir.path(), &archive);

    delete(&nodes[0], "value < 1");
    await_results(&nodes, 1);
    await_all_tiered(&nodes, &archive);

    miss_a_delete(&mut nodes, 2, "value = 1");
    await_result(&nodes[2], 2);
    await_all_tiered(&nodes, &archive);

    // With a single copy, a delete by value is refused, but renaming still works.
    keep_one_copy_of_volumes(&nodes[0]);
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
    let mut nodes = start_tiered_cluster(dir.path(), &archive);

    // A recorder without its objects cannot apply a delete.
    nodes[2].kill();
    let id = read_json(nodes[2].dir.join("cluster/node.json"))["node"].take();
    std::fs::remove_dir_all(archive.join(format!("recorder={id}"))).unwrap();
    nodes[2].start();
    delete(&nodes[0], "point = 'p0'");
    await_response(&nodes[2], "GET /health", "raft_apply fails");
    await_response(&nodes[0], "GET /health", "background work fails on");
    await_response(&nodes[0], "GET /api/v1/cluster", "background work fails on");

    // The delete is still to be applied.
    nodes[2].kill();
    nodes[2].start();
    await_response(&nodes[2], "GET /health", "raft_apply fails");

    // Once it gives up the lost objects, it fetches the rows from its peers.
    nodes[2].kill();
    cli(&["tier", "-d", text(&nodes[2].dir), "--give-up"]).succeeds();
    nodes[2].start();
    await_tiered(&nodes[2], &archive);
    await_result(&nodes[2], 1);
    await_response(&nodes[0], "GET /health", "pass");
    let server = format!("http://{}", nodes[0].http);
    let report = cli(&["cluster", "verify", "--json", "--server", &server]).succeeds().json();
    assert!(report["groups"][0]["rows"].as_u64() >= Some(57), "{report}");
    assert_eq!(report["groups"][0]["uncompared_rows"], 0, "{report}");
}

#[test]
fn a_comparison_names_a_lost_copy_in_a_tier_although_that_is_cached() {
    let dir = scratch();
    let archive = dir.path().join("archive");
    let nodes = start_tiered_cluster(dir.path(), &archive);
    let server = format!("http://{}", nodes[0].http);
    let verify = || cli(&["cluster", "verify", "--json", "--server", &server]).json();
    assert_eq!(verify()["ok"], true);

    let id = read_json(nodes[2].dir.join("cluster/node.json"))["node"].take();
    std::fs::remove_dir_all(archive.join(format!("recorder={id}"))).unwrap();

    let report = verify();
    assert_eq!(report["ok"], false, "{report}");
    let problem = report["groups"][0]["problems"][0].as_str().unwrap();
    let expected = format!("{} cannot read its copy of volume", nodes[2].option("--cluster"));
    assert!(problem.starts_with(&expected), "{report}");
}

#[test]
fn only_replicas_keep_a_tiered_copy_and_the_last_one_survives_a_snapshot() {
    let dir = scratch();
    let archive = dir.path().join("archive");
    let mut nodes = start_tiered_cluster(dir.path(), &archive);

    keep_one_copy_of_volumes(&nodes[0]);
    let has_copy = |node: &Node<'_>| !objects(node, &archive).is_empty();
    until("one copy is left", || nodes.iter().filter(|node| has_copy(node)).count() == 1);
    await_results(&nodes, 0);

    let replica = nodes.iter().position(has_copy).unwrap();
    delete(&nodes[(replica + 1) % 3], "point = 'p0'");
    await_results(&nodes, 1);

    // The delete concerns no old row, but the replica cannot know that.
    nodes[replica].web().write_lines(format!("load,point=new value=0i {}", EPOCH + 36_500 * DAY));
    miss_a_delete(&mut nodes, replica, "time > now() + 1d");
    await_results(&nodes, 1);
    await_tiered(&nodes[replica], &archive);
}

#[test]
fn a_recording_with_tiered_samples_begins_a_cluster() {
    let dir = scratch();
    let [first, second, archive] = ["n0", "n1", "archive"].map(|name| dir.path().join(name));
    let store = Recording::open(&first);
    Recording::append(&store, "water", 100, DAY / 40, |index| Temperature {
        point: "pier".into(),
        celsius: index as f64,
    });
    store.close().unwrap();
    cli(&["tier", "-d", text(&first), "--to", text(&archive), "--older", "1d"]).succeeds();

    let address = free_address();
    let first = Node::started(None, first, &["--http", "127.0.0.1:0", "--cluster", &address]);
    let options = ["--http", &free_address(), "--cluster", &free_address(), "--join", &address];
    let mut second = Node::started(None, second, &options);

    until("the second recorder has them on its disk", || {
        let volume = read_json(second.dir.join("volumes.json"))["volumes"][0].clone();
        volume.is_object() && volume["away"].is_null()
    });
    let sql = "SELECT count(*) AS n, sum(celsius) AS s FROM water";
    assert_eq!(first.web().sql(sql), "100,4950");
    second.kill();
    assert_eq!(query(&second.dir, sql)[0]["s"], 4950.0);
}
