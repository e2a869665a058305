//! Raft replication in a cluster of four recorders on four hosts, under network partitions, full
//! disks, clock jumps, crashes and pauses. Old volumes have two replicas.
//!
//! `TIDEWIRE_CLUSTER_SECONDS=600` makes the run longer, and `TIDEWIRE_CLUSTER_SEED` repeats a fault
//! schedule. `TIDEWIRE_CLUSTER_FROM` names the `tidewire` of another release for a rolling upgrade:
//! recorders start with it, and restart with this one after they were killed.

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
    StopOnDrop, TIMEOUT, binary, cli, cluster, env_number, free_address, text, tidewire, until,
};

/// The number of concurrent clients.
const WRITERS: usize = 4;

const HOST_COUNT: usize = 4;
const HOST_WITH_FAKE_CLOCK: usize = 1;
const HOST_WITH_SMALL_DISK: usize = 2;

/// Measures the longest time in which no client had a write acknowledged.
struct Pauses {
    last_write: Instant,
    longest: Duration,
}

impl Pauses {
    fn note_write(&mut self) {
        self.longest = self.longest.max(self.last_write.elapsed());
        self.last_write = Instant::now();
    }
}

fn is_rolling_upgrade() -> bool {
    std::env::var_os("TIDEWIRE_CLUSTER_FROM").is_some()
}

/// Writes numbered rows until `stop`, and retries each on the next recorder until it is
/// acknowledged. The server assigns the timestamps, so a write that was applied twice shows as two
/// rows. Returns the number of rows.
fn write_rows(
    name: &str,
    endpoints: &[Endpoint],
    stop: &AtomicBool,
    pauses: &Mutex<Pauses>,
) -> u64 {
    let mut row = 0;
    let mut next = 0;
    while !stop.load(Ordering::Relaxed) {
        let key = format!("{name}-{row}");
        let line = format!("load,writer={name} value={row}i");
        let started = Instant::now();
        loop {
            assert!(started.elapsed() < TIMEOUT, "no recorder acknowledges {line}");
            next = (next + 1) % endpoints.len();
            if endpoints[next].is_up.load(Ordering::Relaxed) && endpoints[next].write(&key, &line) {
                break;
            }
            sleep(Duration::from_millis(20));
        }
        pauses.lock().unwrap().note_write();
        row += 1;
    }
    row
}

/// The number of rows in the table `old`, which date from 2020.
const OLD_ROWS: u64 = 150_000;

/// Fills the table `old`, and waits until its volume is on two recorders only.
fn write_old_rows(nodes: &[Node<'_>]) {
    let mut random = StdRng::seed_from_u64(1);
    let mut line = |row| format!("old value={}i {}\n", random.random::<u32>(), 1_600_000_000 + row);
    let lines: String = (0..OLD_ROWS).map(&mut line).collect();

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
        status()["recorders"].as_array().unwrap().iter().all(|member| member["moving"] == 0)
    });
}

/// The result of an InfluxQL query for a count; `None` while the recorder cannot answer it.
fn try_count(endpoint: &Endpoint, query: &str) -> Option<u64> {
    if !endpoint.is_up.load(Ordering::Relaxed) {
        return None;
    }
    endpoint.influxql(query).ok()?[0]["values"][0][1].as_u64()
}

/// Queries one recorder in a loop, and checks that its reads are monotonic.
fn check_reads(endpoint: &Endpoint, stop: &AtomicBool) {
    let mut last = 0;
    while !stop.load(Ordering::Relaxed) {
        if let Some(count) = try_count(endpoint, "SELECT count(value) FROM load") {
            assert!(count >= last, "{} had {last} rows, now {count}", endpoint.http);
            last = count;
        }
        if let Some(count) = try_count(endpoint, "SELECT count(value) FROM old") {
            assert_eq!(count, OLD_ROWS, "{} lacks old rows, or has some twice", endpoint.http);
        }
        sleep(Duration::from_millis(100));
    }
}

/// The directions in which a host is cut off from all others.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Partition {
    Outbound,
    Inbound,
    Both,
}

impl Partition {
    fn random(random: &mut StdRng) -> Self {
        match random.random_range(1..4_usize) {
            1 => Self::Outbound,
            2 => Self::Inbound,
            _ => Self::Both,
        }
    }

    fn set(self, mesh: &Mesh, host: usize, is_cut: bool) {
        for other in (0..HOST_COUNT).filter(|other| *other != host) {
            if self != Self::Inbound {
                mesh.cut(host, other, is_cut);
            }
            if self != Self::Outbound {
                mesh.cut(other, host, is_cut);
            }
        }
    }
}

/// Injects one random fault at a time. Where this machine has no mesh or no small disk, a kill
/// takes the place of their faults.
struct FaultInjector<'a> {
    random: StdRng,
    mesh: Option<&'a Mesh>,
    disk: Option<&'a SmallDisk>,
    /// The file with the clock offset of [`HOST_WITH_FAKE_CLOCK`].
    clock: &'a Path,
}

impl FaultInjector<'_> {
    fn run(&mut self, nodes: &mut [Node<'_>], endpoints: &[Endpoint], duration: Duration) {
        let started = Instant::now();
        let log = |host: usize, what: &str| {
            println!("{:5.1} s: host {host} {what}", started.elapsed().as_secs_f64());
        };

        while started.elapsed() < duration {
            let calm = Duration::from_millis(self.random.random_range(500..1500));
            let length = Duration::from_millis(self.random.random_range(200..4000));
            sleep(calm);

            let victim = self.random.random_range(0..HOST_COUNT);
            // The width of an arm's range is its probability, in tenths.
            match (self.random.random_range(0..10), self.mesh, self.disk) {
                (0..2, ..) => {
                    log(victim, "is paused");
                    nodes[victim].signal(libc::SIGSTOP);
                    sleep(length);
                    nodes[victim].signal(libc::SIGCONT);
                }
                (2..5, Some(mesh), _) => {
                    let partition = Partition::random(&mut self.random);
                    log(victim, &format!("is partitioned: {partition:?}"));
                    partition.set(mesh, victim, true);
                    sleep(length);
                    partition.set(mesh, victim, false);
                }
                (5, _, Some(disk)) => {
                    log(HOST_WITH_SMALL_DISK, "has a full disk");
                    let ballast = disk.fill();
                    sleep(length);
                    fs::remove_file(ballast).unwrap();
                }
                (6, ..) => {
                    let seconds = self.random.random_range(-5000..5000);
                    log(HOST_WITH_FAKE_CLOCK, &format!("has a clock offset of {seconds} s"));
                    fs::write(self.clock, format!("{seconds:+}")).unwrap();
                }
                _ => {
                    log(victim, "is killed");
                    endpoints[victim].is_up.store(false, Ordering::Relaxed);
                    nodes[victim].kill();
                    sleep(length);
                    nodes[victim].start();
                    endpoints[victim].is_up.store(true, Ordering::Relaxed);
                }
            }
        }
    }
}

/// Runs `work` while clients write and read. Returns how many rows each client has written.
fn run_under_load(endpoints: &[Endpoint], work: impl FnOnce()) -> Vec<u64> {
    let stop = &AtomicBool::new(false);
    let pauses = &Mutex::new(Pauses { last_write: Instant::now(), longest: Duration::ZERO });
    let written: Vec<u64> = std::thread::scope(|scope| {
        let stop_clients = StopOnDrop(stop);
        let writers: Vec<_> = (0..WRITERS)
            .map(|index| {
                scope.spawn(move || write_rows(&format!("w{index}"), endpoints, stop, pauses))
            })
            .collect();
        let readers: Vec<_> =
            endpoints.iter().map(|endpoint| scope.spawn(|| check_reads(endpoint, stop))).collect();

        work();

        drop(stop_clients);
        for reader in readers {
            reader.join().unwrap();
        }
        writers.into_iter().map(|writer| writer.join().unwrap()).collect()
    });
    println!("{written:?} rows, longest pause {:?}", pauses.lock().unwrap().longest);
    written
}

fn await_each_row_once(nodes: &[Node<'_>], written: &[u64]) {
    let expected: BTreeMap<String, Vec<u64>> =
        (0..WRITERS).map(|index| (format!("w{index}"), (0..written[index]).collect())).collect();
    for node in nodes {
        until("every recorder has all rows", || {
            let rows = node.rows();
            // A duplicate never disappears, so fail at once.
            let row_count: usize = rows.values().map(Vec::len).sum();
            assert!(row_count as u64 <= written.iter().sum::<u64>(), "duplicates: {rows:?}");
            rows == expected
        });
        if !is_rolling_upgrade() {
            let old = node.influxql("SELECT count(value) FROM old");
            assert_eq!(old[0]["values"][0][1], OLD_ROWS);
        }
    }
}

#[test]
fn writes_are_applied_exactly_once_under_partitions_and_crashes() {
    let seed = env_number("TIDEWIRE_CLUSTER_SEED").unwrap_or_else(rand::random);
    let duration = Duration::from_secs(env_number("TIDEWIRE_CLUSTER_SECONDS").unwrap_or(20));
    println!("TIDEWIRE_CLUSTER_SEED={seed}");

    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let disk = SmallDisk::mount(256);
    let small = disk.as_ref().map_or(dirs[0].path().join("small"), |disk| disk.path().to_owned());
    let impairment = Impairment { loss: 0.5, delay: 1.0, ..Impairment::default() };
    let mesh = Mesh::of(HOST_COUNT, impairment);
    let paths: &[&Path] = &[dirs[0].path(), dirs[1].path(), &small, dirs[2].path()];
    let mut nodes = cluster(mesh.as_ref(), paths, &["--keep-log", "1MB"]);

    let clock = dirs[1].path().join("clock");
    fs::write(&clock, "+0").unwrap();
    if Path::new(FAKETIME_LIBRARY).exists() {
        let node = &mut nodes[HOST_WITH_FAKE_CLOCK];
        node.kill();
        node.clock = Some(clock.clone());
        node.start();
    }

    let endpoints: Vec<Endpoint> = nodes.iter().map(Node::endpoint).collect();
    until("the cluster accepts writes", || endpoints[2].write("first", "first value=1"));
    until("all have joined", || {
        nodes.iter().all(|node| !node.influxql("SELECT * FROM first").is_null())
    });
    if !is_rolling_upgrade() {
        write_old_rows(&nodes);
    }

    let mut faults = FaultInjector {
        random: StdRng::seed_from_u64(seed),
        mesh: mesh.as_ref(),
        disk: disk.as_ref(),
        clock: &clock,
    };
    let written = run_under_load(&endpoints, || faults.run(&mut nodes, &endpoints, duration));

    await_each_row_once(&nodes, &written);

    for mut node in nodes {
        node.server.take().unwrap().stop();
        cli(&["verify", text(&node.dir)]).succeeds();
    }
}

/// Writes a line with an idempotency key, and returns whether it was acknowledged.
fn try_write(http: &str, key: &str, line: &str) -> bool {
    Endpoint { host: None, http: http.into(), is_up: true.into() }.write(key, line)
}

/// The index up to which the recorder in `dir` has purged its Raft log.
fn purged_index(dir: &Path) -> Option<u64> {
    let text = fs::read(dir.join("recording/cluster/purged.json")).unwrap_or_default();
    serde_json::from_slice::<Value>(&text).ok().and_then(|id| id["index"].as_u64())
}

#[test]
fn a_quorum_commits_and_a_lagging_follower_catches_up_from_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = ["n0", "n1", "n2"].map(|name| dir.path().join(name));
    let mut nodes = cluster(None, &dirs, &["--keep-log", "1KB"]);
    let http: Vec<String> = nodes.iter().map(|node| node.http.clone()).collect();
    until("the cluster accepts writes", || try_write(&http[2], "first", "old value=1"));
    until("all have joined", || {
        nodes.iter().all(|node| !node.influxql("SELECT * FROM old").is_null())
    });

    let url = format!("http://{}", http[0]);
    let status = || cli(&["cluster", "status", "--json", "--server", &url]);
    let lists_three =
        |status: &CommandOutput| status.json()["recorders"].as_array().unwrap().len() == 3;
    until("all are voters", || {
        let status = status();
        lists_three(&status) && !status.out.contains(r#""votes":false"#)
    });
    status().succeeds();

    // The third recorder misses rows, each of which is sent twice, and two changes of the schema.
    nodes[2].kill();
    assert!(lists_three(&status().fails(1)), "one member is unreachable");
    for row in 0..100 {
        let line = format!("load,writer=w value={row}i");
        let key = format!("k{row}");
        // The killed recorder may have been the leader.
        until("a quorum of two commits the write", || try_write(&http[row % 2], &key, &line));
        until("another recorder acknowledges the retry", || {
            try_write(&http[(row + 1) % 2], &key, &line)
        });
    }
    nodes[0].influxql("DROP MEASUREMENT old");
    nodes[1].influxql("CREATE DATABASE plant");

    // The log must be purged beyond the few entries that the third recorder has.
    until("the log is purged", || {
        try_write(&http[0], &format!("{:?}", Instant::now()), "other value=1");
        purged_index(&dirs[0]) >= Some(100)
    });

    nodes[2].start();
    let expected: Vec<u64> = (0..100).collect();
    for node in &nodes {
        until("every recorder has all rows", || {
            node.rows().get("w").is_some_and(|rows| *rows == expected)
        });
        let tables = node.influxql("SHOW MEASUREMENTS").to_string();
        assert!(tables.contains("load") && !tables.contains("old"), "{tables}");
        assert!(node.influxql("SHOW DATABASES").to_string().contains("plant"));
    }
    let (status, body) = Server::get_csv(&http[2], "SELECT count(*) AS n FROM load").unwrap();
    assert_eq!(status, 200, "{body}");
    assert_eq!(body.split_whitespace().last(), Some("100"), "{body}");
}

#[test]
fn distributed_queries_use_all_recorders_and_survive_a_failure() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = ["n0", "n1", "n2"].map(|name| dir.path().join(name));
    let mut nodes = cluster(None, &dirs, &[]);
    until("the cluster accepts writes", || nodes[2].endpoint().write("first", "other value=1"));
    let parts = 12;
    let rows_per_part = 100_000;
    for part in 0..parts {
        let line = |row: u64| format!("load,host=h{} value={row}i {row}\n", row % 3);
        let lines: String = (part * rows_per_part..(part + 1) * rows_per_part).map(line).collect();
        assert!(Server::write(&mut Server::client(&nodes[0].http), &lines));
    }

    let get_csv = Server::get_csv;
    let sql = "SELECT host, count(*) AS n, sum(value) AS s FROM load GROUP BY host ORDER BY host";
    let total_rows = parts * rows_per_part;
    let mut expected = "host,n,s\n".to_owned();
    for host in 0..3 {
        let sum: u64 = (host..total_rows).step_by(3).sum();
        expected += &format!("h{host},{},{sum}\n", total_rows / 3);
    }
    let addresses: Vec<String> =
        nodes.iter().map(|node| node.option("--cluster").to_owned()).collect();

    for node in &nodes {
        until("it has all rows", || get_csv(&node.http, sql).unwrap() == (200, expected.clone()));
        until("the plan uses all recorders", || {
            let (_, plan) = get_csv(&node.http, &format!("EXPLAIN {sql}")).unwrap();
            plan.contains("Recorders: ") && addresses.iter().all(|address| plan.contains(address))
        });
    }

    // One recorder is paused before a query.
    let coordinator = nodes[0].http.clone();
    let assert_result = || assert_eq!(get_csv(&coordinator, sql).unwrap(), (200, expected.clone()));
    nodes[1].signal(libc::SIGSTOP);
    assert_result();
    nodes[1].signal(libc::SIGCONT);

    // Another is killed between or during queries.
    std::thread::scope(|scope| {
        let querying = scope.spawn(|| (0..20).for_each(|_| assert_result()));
        sleep(Duration::from_millis(300));
        nodes[2].kill();
        querying.join().unwrap();
    });
}

/// Runs `tidewire cluster` against one recorder.
struct Operator {
    url: String,
}

impl Operator {
    fn run(&self, args: &[&str]) -> CommandOutput {
        cli(&[&["cluster"], args, &["--server", &self.url]].concat())
    }

    /// The addresses of the members whose status has this value for a flag.
    fn members_with(&self, flag: &str, value: bool) -> Vec<String> {
        let status = self.run(&["status", "--json"]).json();
        let members = status["recorders"].as_array().unwrap().iter();
        members
            .filter(|member| member[flag] == value)
            .map(|member| member["address"].as_str().unwrap().to_owned())
            .collect()
    }

    fn voters(&self) -> Vec<String> {
        self.members_with("votes", true)
    }

    fn unreachable(&self) -> Vec<String> {
        self.members_with("answers", false)
    }
}

/// Runs a server that is expected to end with an error. `options` begin with its folder.
fn try_serve(options: &[&str]) -> CommandOutput {
    let mut command = tidewire(&["serve", "-d"]);
    CommandOutput::of(command.args(options).env("TIDEWIRE_CLUSTER_SECRET", SECRET))
}

#[test]
fn membership_changes_work_with_the_commands_of_the_manual() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let start = |name: &str, options: &[&str]| Node::started(None, dir.path().join(name), options);
    let first = start("n1", &["--http", "127.0.0.1:0", "--cluster", &address]);
    let mut others = ["n2", "n3"].map(|name| start(name, &["--join", &address]));
    let operator = Operator { url: format!("http://{}", first.http) };
    until("there are three voters", || operator.voters().len() == 3);
    for node in &others {
        // Otherwise it could join another cluster if it were killed now.
        let known = fs::read(node.dir.join("cluster/node.json")).unwrap();
        let known: Value = serde_json::from_slice(&known).unwrap();
        assert!(known["cluster"].is_string(), "a voter has stored its cluster id: {known}");
    }
    until("the last one accepts writes", || others[1].endpoint().write("k", "cpu value=1"));

    let add = operator.run(&["add", "my n4"]).succeeds().out;
    assert!(
        add.starts_with("tidewire serve -d 'my n4' --join ") && add.contains(&address),
        "{add}"
    );

    check_restart_keeps_address(&operator, &mut others[0]);
    check_removal_and_rejoin(&operator, &address, &mut others[1]);
    check_seed_of_another_cluster(dir.path(), &address, &mut others[0]);

    // A copied directory would vote with the identity of the original.
    let copy = dir.path().join("copy");
    CommandOutput::of(Command::new("cp").args(["-r", text(&others[0].dir), text(&copy)]))
        .succeeds();
    try_serve(&[text(&copy), "--join", &address])
        .fails_with(1, &["copy of that of the recorder at", "empty folder"]);

    // A recorder that has lost its disk cannot join through itself.
    let lost = free_address();
    try_serve(&[text(&dir.path().join("lost")), "--cluster", &lost, "--join", &lost])
        .fails_with(1, &["is this recorder itself"]);

    // Outside the cluster it would accept rows that are never replicated.
    others[1].kill();
    let alone = cli(&["serve", "-d", text(&others[1].dir), "--http", "127.0.0.1:0"]);
    alone.fails_with(1, &["belongs to a cluster", "--join"]);
}

#[test]
fn the_first_recorder_rejoins_its_cluster_after_it_has_lost_its_disk() {
    let dir = tempfile::tempdir().unwrap();
    let address = free_address();
    let start = |name: &str, options: &[&str]| Node::started(None, dir.path().join(name), options);
    let mut first = start("n1", &["--http", "127.0.0.1:0", "--cluster", &address]);
    let mut others = ["n2", "n3"].map(|name| start(name, &["--join", &address]));
    let operator = Operator { url: format!("http://{}", others[0].http) };
    until("there are three voters", || operator.voters().len() == 3);

    first.kill();
    fs::remove_dir_all(&first.dir).unwrap();
    until("the others go on", || others[0].endpoint().write("k", "cpu value=1"));
    // The empty recorder is what is tested, so it is of this release even among older ones.
    first.start_program(&binary());

    // On a busy machine the peers may call too late for it to join them by itself.
    until("it has their row, or says that it must join them", || {
        let (_, health) = first.web().call("GET /health", &[], "");
        health.contains("looks for a recorder at this address")
            || try_count(&first.endpoint(), "SELECT count(*) FROM cpu") == Some(1)
    });

    // Now they are down while it starts, so it founds a cluster before they call.
    others.iter_mut().for_each(Node::kill);
    first.kill();
    fs::remove_dir_all(&first.dir).unwrap();
    first.start_program(&binary());
    until("it is a cluster of its own", || first.endpoint().write("k", "cpu value=2"));
    others.iter_mut().for_each(Node::start);
    until("they have called", || first.web().call("GET /health", &[], "").0 == 503);
    let (status, body) = first.web().call("POST /write", &[], "cpu value=3");
    assert!(status == 503 && body.contains("--join"), "{status} {body}");
}

fn check_restart_keeps_address(operator: &Operator, node: &mut Node<'_>) {
    let before = operator.voters();

    node.kill();
    node.start();

    until("it is back", || operator.run(&["status"]).code == Some(0));
    assert_eq!(operator.members_with("answers", true), before);
}

/// Only a stopped member can be removed. `address` is that of a member that keeps running.
fn check_removal_and_rejoin(operator: &Operator, address: &str, node: &mut Node<'_>) {
    let remove = |member: &str| operator.run(&["remove", member]);
    remove("127.0.0.1:1").fails_with(1, &["no recorder at 127.0.0.1:1", address]);
    remove(address).fails_with(1, &["stop it first"]);
    let table = operator.run(&["status"]).succeeds().out;
    assert!(table.contains("leads") && table.contains("follows"), "{table}");

    node.kill();
    until("the quorum commits the removal", || remove(&operator.unreachable()[0]).code == Some(0));
    assert_eq!(operator.voters().len(), 2);
    assert_eq!(operator.unreachable().len(), 0);

    node.start();
    until("it has rejoined", || operator.voters().len() == 3);
}

/// A seed is an address given to `--join`. That of `node` is `address`.
fn check_seed_of_another_cluster(dir: &Path, address: &str, node: &mut Node<'_>) {
    let elsewhere = free_address();
    let options = ["--http", "127.0.0.1:0", "--cluster", &elsewhere];
    let mut foreign = Node::started(None, dir.join("elsewhere"), &options);

    // A recorder continues if only one of its seeds is of another cluster.
    node.kill();
    let seeds = node.options.iter_mut().find(|option| *option == address).unwrap();
    *seeds = format!("{elsewhere},{address}");
    node.start();
    until("it accepts writes", || node.endpoint().write("k2", "cpu value=2"));

    // It is refused if that is its only seed.
    foreign.kill();
    try_serve(&[text(&foreign.dir), "--cluster", &elsewhere, "--join", address])
        .fails_with(1, &["belongs to another cluster", "empty folder"]);
    assert!(node.endpoint().write("k3", "cpu value=3"), "it keeps running");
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
