//! Raft replication in a cluster of four recorders on four hosts, under network partitions, full disks, clock jumps, crashes
//! and pauses. Old volumes have two replicas.
//!
//! `TIDEWIRE_CLUSTER_SECONDS=600` makes the run longer, and `TIDEWIRE_CLUSTER_SEED` repeats a fault schedule.
//! `TIDEWIRE_CLUSTER_FROM` names the `tidewire` of another release for a rolling upgrade: recorders start with it, and restart
//! with this one after they were killed.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::Value;
use tidewire_tests::{
    CommandOutput, Endpoint, FAKETIME_LIBRARY, Impairment, Mesh, Node, SECRET, Server, SmallDisk,
    StopOnDrop, TIMEOUT, cli, cluster, env_number, free_address, text, tidewire, until,
};

/// Concurrent clients.
const WRITERS: usize = 4;

/// Writes numbered rows until `stop`, and retries each on the next recorder until it is acknowledged. The server assigns the
/// timestamps, so a write that was applied twice shows as two rows. Returns the number of rows.
fn writer(
    name: &str,
    endpoints: &[Endpoint],
    stop: &AtomicBool,
    pauses: &Mutex<(Instant, Duration)>,
) -> u64 {
    let (mut row, mut at) = (0, 0);
    while !stop.load(Ordering::Relaxed) {
        let (key, line) = (format!("{name}-{row}"), format!("load,writer={name} value={row}i"));
        let started = Instant::now();
        loop {
            assert!(started.elapsed() < TIMEOUT, "no recorder acknowledges {line}");
            at = (at + 1) % endpoints.len();
            if endpoints[at].is_up.load(Ordering::Relaxed) && endpoints[at].write(&key, &line) {
                break;
            }
            sleep(Duration::from_millis(20));
        }
        let mut pauses = pauses.lock().unwrap();
        *pauses = (Instant::now(), pauses.1.max(pauses.0.elapsed()));
        row += 1;
    }
    row
}

/// Rows with old timestamps.
const OLD: u64 = 150_000;

/// Writes them, and waits until their volume is on two recorders only.
fn write_old(nodes: &[Node<'_>]) {
    let mut random = StdRng::seed_from_u64(1);
    let mut line = |row| format!("old value={}i {}\n", random.random::<u32>(), 1_600_000_000 + row);
    let lines: String = (0..OLD).map(&mut line).collect();
    let endpoint = nodes[0].endpoint();
    let post = |path: &str, params: &[(&str, &str)], body: &str| {
        let response =
            endpoint.on_host(|| Server::client(&endpoint.http).post(path, params, body.as_bytes()));
        assert!(matches!(response, Ok((204, _))), "{path} {response:?}");
    };
    post("/api/v1/cluster", &[("copies", "2"), ("after", "1")], "");
    post("/write", &[("db", "tidewire"), ("precision", "s")], &lines);
    let status = || -> Value {
        let status =
            endpoint.on_host(|| Server::client(&endpoint.http).get("/api/v1/cluster", &[("", "")]));
        serde_json::from_slice(&status.unwrap().1).unwrap()
    };
    // Files are written ten seconds after the last row.
    until("a volume is created", || !status()["volumes"].as_array().unwrap().is_empty());
    until("the volume has two replicas", || {
        status()["recorders"].as_array().unwrap().iter().all(|it| it["moving"] == 0)
    });
}

/// Queries one recorder in a loop, and checks that its reads are monotonic.
fn reader(endpoint: &Endpoint, stop: &AtomicBool) {
    let mut last = 0;
    while !stop.load(Ordering::Relaxed) {
        if endpoint.is_up.load(Ordering::Relaxed)
            && let Ok(response) = endpoint.influxql("SELECT count(value) FROM load")
            && let Some(count) = response[0]["values"][0][1].as_u64()
        {
            assert!(count >= last, "{} had {last} rows, now {count}", endpoint.http);
            last = count;
        }
        if endpoint.is_up.load(Ordering::Relaxed)
            && let Ok(response) = endpoint.influxql("SELECT count(value) FROM old")
            && let Some(count) = response[0]["values"][0][1].as_u64()
        {
            assert_eq!(count, OLD, "{} lacks old rows, or has some twice", endpoint.http);
        }
        sleep(Duration::from_millis(100));
    }
}

#[test]
fn writes_are_applied_exactly_once_under_partitions_and_crashes() {
    let seed = env_number("TIDEWIRE_CLUSTER_SEED").unwrap_or_else(rand::random);
    let duration = Duration::from_secs(env_number("TIDEWIRE_CLUSTER_SECONDS").unwrap_or(20));
    println!("TIDEWIRE_CLUSTER_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let (dirs, disk) = ([(); 3].map(|()| tempfile::tempdir().unwrap()), SmallDisk::mount(256));
    let small = disk.as_ref().map_or(dirs[0].path().join("small"), |disk| disk.path().to_owned());
    let impairment = Impairment { loss: 0.5, delay: 1.0, ..Impairment::default() };
    let mesh = Mesh::of(4, impairment);
    let paths: &[&Path] = &[dirs[0].path(), dirs[1].path(), &small, dirs[2].path()];
    let mut nodes = cluster(mesh.as_ref(), paths, &["--keep-log", "1MB"]);
    let clock = dirs[1].path().join("clock");
    fs::write(&clock, "+0").unwrap();
    if Path::new(FAKETIME_LIBRARY).exists() {
        nodes[1].kill();
        nodes[1].clock = Some(clock.clone());
        nodes[1].start();
    }
    let endpoints: Vec<Endpoint> = nodes.iter().map(Node::endpoint).collect();
    until("the cluster accepts writes", || endpoints[2].write("first", "first value=1"));
    until("all have joined", || {
        nodes.iter().all(|node| !node.influxql("SELECT * FROM first").is_null())
    });
    if std::env::var_os("TIDEWIRE_CLUSTER_FROM").is_none() {
        write_old(&nodes);
    }
    let (stop, pauses) = (AtomicBool::new(false), Mutex::new((Instant::now(), Duration::ZERO)));
    let written: Vec<u64> = std::thread::scope(|scope| {
        let (endpoints, stop, pauses) = (&endpoints, &stop, &pauses);
        let end = StopOnDrop(stop);
        let writers: Vec<_> = (0..WRITERS)
            .map(|at| scope.spawn(move || writer(&format!("w{at}"), endpoints, stop, pauses)))
            .collect();
        let readers: Vec<_> =
            endpoints.iter().map(|endpoint| scope.spawn(|| reader(endpoint, stop))).collect();
        let started = Instant::now();
        while started.elapsed() < duration {
            let mut some = |from, to| Duration::from_millis(random.random_range(from..to));
            let (pause, length) = (some(500, 1500), some(200, 4000));
            sleep(pause);
            let at = random.random_range(0..4);
            let log = |host: usize, what: &str| {
                println!("{:5.1} s: host {host} {what}", started.elapsed().as_secs_f64());
            };
            match (random.random_range(0..10), &mesh, &disk) {
                (0..2, ..) => {
                    log(at, "is paused");
                    nodes[at].signal(libc::SIGSTOP);
                    sleep(length);
                    nodes[at].signal(libc::SIGCONT);
                }
                (2..5, Some(mesh), _) => {
                    // A network partition: outbound, inbound, or both.
                    let ways = random.random_range(1..4);
                    log(at, ["", "cannot send", "cannot receive", "is partitioned"][ways]);
                    let cut = |is_cut| {
                        for other in (0..4).filter(|other| *other != at) {
                            let pairs = [(1, at, other), (2, other, at)];
                            pairs.iter().filter(|(way, ..)| ways & way > 0).for_each(
                                |(_, from, to)| {
                                    mesh.cut(*from, *to, is_cut);
                                },
                            );
                        }
                    };
                    cut(true);
                    sleep(length);
                    cut(false);
                }
                (5, _, Some(disk)) => {
                    log(2, "has a full disk");
                    let ballast = disk.fill();
                    sleep(length);
                    fs::remove_file(ballast).unwrap();
                }
                (6, ..) => {
                    let seconds = random.random_range(-5000..5000);
                    log(1, &format!("has a clock offset of {seconds} s"));
                    fs::write(&clock, format!("{seconds:+}")).unwrap();
                }
                _ => {
                    log(at, "is killed");
                    endpoints[at].is_up.store(false, Ordering::Relaxed);
                    nodes[at].kill();
                    sleep(length);
                    nodes[at].start();
                    endpoints[at].is_up.store(true, Ordering::Relaxed);
                }
            }
        }
        drop(end);
        readers.into_iter().for_each(|reader| reader.join().unwrap());
        writers.into_iter().map(|writer| writer.join().unwrap()).collect()
    });
    println!("{written:?} rows, longest pause {:?}", pauses.lock().unwrap().1);
    let expected: BTreeMap<String, Vec<u64>> =
        (0..WRITERS).map(|at| (format!("w{at}"), (0..written[at]).collect())).collect();
    for node in &nodes {
        until("every recorder has all rows", || {
            let rows = node.rows();
            // A duplicate never disappears, so fail at once.
            let all: usize = rows.values().map(Vec::len).sum();
            assert!(all as u64 <= written.iter().sum::<u64>(), "duplicates: {rows:?}");
            rows == expected
        });
        if std::env::var_os("TIDEWIRE_CLUSTER_FROM").is_none() {
            let old = node.influxql("SELECT count(value) FROM old");
            assert_eq!(old[0]["values"][0][1], OLD);
        }
    }
    for mut node in nodes {
        node.server.take().unwrap().stop();
        cli(&["verify", text(&node.dir)]).succeeds();
    }
}

#[test]
fn a_quorum_commits_and_a_lagging_follower_catches_up_from_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = ["n0", "n1", "n2"].map(|name| dir.path().join(name));
    let mut nodes = cluster(None, &dirs, &["--keep-log", "1KB"]);
    let http: Vec<String> = nodes.iter().map(|node| node.http.clone()).collect();
    let write = |http: &str, key: &str, line: &str| {
        Endpoint { host: None, http: http.into(), is_up: true.into() }.write(key, line)
    };
    until("the cluster accepts writes", || write(&http[2], "first", "old value=1"));
    until("all have joined", || {
        nodes.iter().all(|node| !node.influxql("SELECT * FROM old").is_null())
    });
    let url = format!("http://{}", http[0]);
    let status = || cli(&["cluster", "status", "--json", "--server", &url]);
    let is_known =
        |status: &CommandOutput| status.json()["recorders"].as_array().unwrap().len() == 3;
    until("all are voters", || {
        let status = status();
        is_known(&status) && !status.out.contains(r#""votes":false"#)
    });
    status().succeeds();
    nodes[2].kill();
    assert!(is_known(&status().fails(1)), "one member is unreachable");
    for row in 0..100 {
        let line = format!("load,writer=w value={row}i");
        let key = format!("k{row}");
        // The killed recorder may have been the leader.
        until("a quorum of two commits the write", || write(&http[row % 2], &key, &line));
        until("another recorder acknowledges the retry", || {
            write(&http[(row + 1) % 2], &key, &line)
        });
    }
    nodes[0].influxql("DROP MEASUREMENT old");
    nodes[1].influxql("CREATE DATABASE plant");
    // The log must be purged beyond the few entries that the third recorder has.
    let purged = || {
        let text = std::fs::read(dirs[0].join("recording/cluster/purged.json")).unwrap_or_default();
        serde_json::from_slice::<Value>(&text).ok().and_then(|id| id["index"].as_u64())
    };
    until("the log is purged", || {
        write(&http[0], &format!("{:?}", Instant::now()), "other value=1");
        purged() >= Some(100)
    });
    nodes[2].start();
    let all: Vec<u64> = (0..100).collect();
    for node in &nodes {
        until("every recorder has all rows", || {
            node.rows().get("w").is_some_and(|rows| *rows == all)
        });
        let tables = node.influxql("SHOW MEASUREMENTS").to_string();
        assert!(tables.contains("load") && !tables.contains("old"), "{tables}");
        assert!(node.influxql("SHOW DATABASES").to_string().contains("plant"));
    }
    let (status, body) = Server::get_csv(&http[2], "SELECT count(*) AS n FROM load").unwrap();
    assert_eq!((status, body.split_whitespace().last()), (200, Some("100")), "{body}");
}

#[test]
fn distributed_queries_use_all_recorders_and_survive_a_failure() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = ["n0", "n1", "n2"].map(|name| dir.path().join(name));
    let mut nodes = cluster(None, &dirs, &[]);
    until("the cluster accepts writes", || nodes[2].endpoint().write("first", "other value=1"));
    let (parts, rows) = (12, 100_000);
    for part in 0..parts {
        let line = |row: u64| format!("load,host=h{} value={row}i {row}\n", row % 3);
        let lines: String = (part * rows..(part + 1) * rows).map(line).collect();
        assert!(Server::write(&mut Server::client(&nodes[0].http), &lines));
    }
    let get_csv = Server::get_csv;
    let sql = "SELECT host, count(*) AS n, sum(value) AS s FROM load GROUP BY host ORDER BY host";
    let (all, mut expected) = (parts * rows, "host,n,s\n".to_owned());
    for host in 0..3 {
        let sum: u64 = (host..all).step_by(3).sum();
        expected += &format!("h{host},{},{sum}\n", all / 3);
    }
    let addresses: Vec<String> = nodes.iter().map(|node| node.options[3].clone()).collect();
    for node in &nodes {
        until("it has all rows", || get_csv(&node.http, sql).unwrap() == (200, expected.clone()));
        until("the plan uses all recorders", || {
            let (_, plan) = get_csv(&node.http, &format!("EXPLAIN {sql}")).unwrap();
            plan.contains("Recorders: ") && addresses.iter().all(|address| plan.contains(address))
        });
    }
    let coordinator = nodes[0].http.clone();
    let check = || assert_eq!(get_csv(&coordinator, sql).unwrap(), (200, expected.clone()));
    nodes[1].signal(libc::SIGSTOP);
    check();
    nodes[1].signal(libc::SIGCONT);
    std::thread::scope(|scope| {
        let querying = scope.spawn(|| (0..20).for_each(|_| check()));
        sleep(Duration::from_millis(300));
        nodes[2].kill();
        querying.join().unwrap();
    });
}

#[test]
fn membership_changes_work_with_the_commands_of_the_manual() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let start = |name: &str, options: &[&str]| Node::started(None, dir.path().join(name), options);
    let first = start("n1", &["--http", "127.0.0.1:0", "--cluster", &address]);
    let mut others = ["n2", "n3"].map(|name| start(name, &["--join", &address]));
    let url = format!("http://{}", first.http);
    let members = |is: &str, value: bool| -> Vec<String> {
        let status = cli(&["cluster", "status", "--json", "--server", &url]).json();
        let all = status["recorders"].as_array().unwrap().iter().filter(|it| it[is] == value);
        all.map(|it| it["address"].as_str().unwrap().to_owned()).collect()
    };
    until("there are three voters", || members("votes", true).len() == 3);
    for node in &others {
        // Otherwise it could join another cluster if it were killed now.
        let known = fs::read(node.dir.join("cluster/node.json")).unwrap();
        let known: Value = serde_json::from_slice(&known).unwrap();
        assert!(known["cluster"].is_string(), "a voter has stored its cluster id: {known}");
    }
    until("the last one accepts writes", || others[1].endpoint().write("k", "cpu value=1"));

    let add = cli(&["cluster", "add", "my n4", "--server", &url]).succeeds().out;
    assert!(
        add.starts_with("tidewire serve -d 'my n4' --join ") && add.contains(&address),
        "{add}"
    );

    // A restarted recorder keeps its address.
    let before = members("votes", true);
    others[0].kill();
    others[0].start();
    until("it is back", || cli(&["cluster", "status", "--server", &url]).code == Some(0));
    assert_eq!(members("answers", true), before);

    let remove = |member: &str| cli(&["cluster", "remove", member, "--server", &url]);
    remove("127.0.0.1:1").fails_with(1, &["no recorder at 127.0.0.1:1", &address]);
    remove(&address).fails_with(1, &["stop it first"]);
    let table = cli(&["cluster", "status", "--server", &url]).succeeds().out;
    assert!(table.contains("leads") && table.contains("follows"), "{table}");
    others[1].kill();
    until("the quorum commits the removal", || {
        remove(&members("answers", false)[0]).code == Some(0)
    });
    assert_eq!((members("votes", true).len(), members("answers", false).len()), (2, 0));
    others[1].start();
    until("it has rejoined", || members("votes", true).len() == 3);

    let refused = |options: &[&str]| {
        let mut command = tidewire(&["serve", "-d"]);
        CommandOutput::of(command.args(options).env("TIDEWIRE_CLUSTER_SECRET", SECRET))
    };
    // A recorder continues if only one of its seeds is of another cluster. One whose only seed is gets an error.
    let elsewhere = free_address();
    let mut foreign = start("elsewhere", &["--http", "127.0.0.1:0", "--cluster", &elsewhere]);
    others[0].kill();
    let join = others[0].options.iter().position(|option| *option == address).unwrap();
    others[0].options[join] = format!("{elsewhere},{address}");
    others[0].start();
    until("it accepts writes", || others[0].endpoint().write("k2", "cpu value=2"));
    foreign.kill();
    refused(&[text(&foreign.dir), "--cluster", &elsewhere, "--join", &address])
        .fails_with(1, &["belongs to another cluster", "empty folder"]);
    assert!(others[0].endpoint().write("k3", "cpu value=3"), "it keeps running");

    // A copied directory would vote with the identity of the original.
    let copy = dir.path().join("copy");
    CommandOutput::of(Command::new("cp").args(["-r", text(&others[0].dir), text(&copy)]))
        .succeeds();
    refused(&[text(&copy), "--join", &address])
        .fails_with(1, &["copy of that of the recorder at", "empty folder"]);
    // A recorder that has lost its disk cannot join through itself.
    let lost = free_address();
    refused(&[text(&dir.path().join("lost")), "--cluster", &lost, "--join", &lost])
        .fails_with(1, &["is this recorder itself"]);

    // Outside the cluster it would accept rows that are never replicated.
    others[1].kill();
    let alone = cli(&["serve", "-d", text(&others[1].dir), "--http", "127.0.0.1:0"]);
    alone.fails_with(1, &["belongs to a cluster", "--join"]);
}

#[test]
fn a_recording_with_rows_does_not_lose_them_by_joining() {
    let dir = tempfile::tempdir().unwrap();
    let alone = Server::serve(dir.path());
    alone.write_lines("cpu value=1");
    drop(alone);
    let address = free_address();
    let options = ["--http", "127.0.0.1:0", "--cluster", &address, "--join", "127.0.0.1:1"];
    let refused = cli(&[&["serve", "-d", text(dir.path())], &options[..]].concat());
    refused.fails_with(1, &["would discard its data", "new folder"]);
}
