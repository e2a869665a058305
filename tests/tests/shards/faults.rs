//! Leaders are killed while clients write, while a group is added, and while the coordinating group
//! is drained.
//!
//! The cluster begins with the groups `a` and `b`, of three recorders each. Writers add numbered
//! rows to the table `load`, and a reader keeps checking it and the constant table `old`.
//!
//! `TIDEWIRE_CLUSTER_SECONDS=600` adds random kills for that long, and `TIDEWIRE_CLUSTER_SEED`
//! repeats their schedule.

use std::collections::BTreeMap;
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant, UNIX_EPOCH};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_tests::{
    EPOCH, Endpoint, Groups, Server, StopOnDrop, TIMEOUT, cli, env_number, poll, text, until,
};

/// The first one writes current rows. The second one writes late rows, into the times that a drain
/// moves.
const WRITERS: usize = 2;
/// The rows of one request.
const POINTS: u64 = 12;
/// Rows that never change. They make a move last long enough to interrupt it.
const OLD_ROWS: u64 = 120_000;

/// The first recorders of the cluster are those of group `a`.
const GROUP_SIZE: usize = 3;

/// What the threads that write and read share with the one that injects the faults.
#[derive(Default)]
struct Clients {
    /// The recorders that run.
    endpoints: RwLock<Vec<String>>,
    /// The acknowledged requests of each writer.
    written: [AtomicU64; WRITERS],
    /// Until this is set, the server assigns the times of current rows, so that only idempotency
    /// keys prevent duplicates. Keys count per group, and do not hold across a change of owners.
    owners_change: AtomicBool,
    stop: AtomicBool,
}

impl Clients {
    fn update_endpoints(&self, groups: &Groups) {
        let running = groups.nodes.iter().filter(|node| node.server.is_some());
        *self.endpoints.write().unwrap() = running.map(|node| node.http.clone()).collect();
    }

    fn endpoint_for(&self, turn: usize) -> Endpoint<'static> {
        let all = self.endpoints.read().unwrap();
        Endpoint { host: None, http: all[turn % all.len()].clone(), is_up: true.into() }
    }

    /// Returns the line protocol of a request: a row for each point, with the request's number as
    /// its value.
    fn request_lines(&self, writer: usize, request: i64) -> String {
        let time = match writer {
            0 if !self.owners_change.load(Ordering::Relaxed) => String::new(),
            0 => format!(" {}", UNIX_EPOCH.elapsed().unwrap().as_nanos()),
            _ => format!(" {}", EPOCH + request),
        };
        let line = |index| format!("load,point=w{writer}p{index} value={request}i{time}\n");
        (0..POINTS).map(line).collect()
    }

    /// Retries each request on the next recorder until it is acknowledged. Every other one is then
    /// sent once more.
    fn write(&self, writer: usize) {
        let mut turn = 0;
        for request in (0..).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            let key = format!("{writer}-{request}");
            let lines = self.request_lines(writer, request);
            let what = format!("{key} is acknowledged");
            for _ in 0..1 + request % 2 {
                poll(3 * TIMEOUT, Duration::from_millis(20), &what, || {
                    turn += 1;
                    self.endpoint_for(turn).write(&key, &lines).then_some(())
                });
            }
            self.written[writer].fetch_add(1, Ordering::Relaxed);
            sleep(Duration::from_millis(20));
        }
    }

    /// A query may fail, but one that succeeds has every row once. Returns how many succeeded.
    fn read(&self) -> usize {
        let mut results = 0;
        for turn in (0..).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            let endpoint = self.endpoint_for(turn);
            let sql = |sql: &str| match Server::get_csv(&endpoint.http, sql) {
                Ok((200, csv)) => Some(csv.lines().nth(1).unwrap_or_default().to_owned()),
                _ => None,
            };

            if let Some(totals) = sql("SELECT count(*), sum(value) FROM old") {
                assert_eq!(
                    totals,
                    format!("{OLD_ROWS},{}", OLD_ROWS * (OLD_ROWS - 1) / 2),
                    "{}",
                    endpoint.http
                );
                results += 1;
            }
            if let Ok(series) = endpoint.influxql("SELECT count(value) FROM old")
                && let Some(count) = series[0]["values"][0][1].as_u64()
            {
                assert_eq!(count, OLD_ROWS, "InfluxQL on {}", endpoint.http);
            }

            let twice = "SELECT point, value FROM load GROUP BY 1, 2 HAVING count(*) > 1";
            assert_eq!(sql(twice).unwrap_or_default(), "", "a duplicate on {}", endpoint.http);
            sleep(Duration::from_millis(300));
        }
        results
    }

    /// Returns the values that each collection point must have: the numbers of its acknowledged
    /// requests.
    fn acknowledged_rows(&self) -> BTreeMap<String, Vec<u64>> {
        let mut rows = BTreeMap::new();
        for (writer, written) in self.written.iter().enumerate() {
            let requests = written.load(Ordering::Relaxed);
            for index in 0..POINTS {
                rows.insert(format!("w{writer}p{index}"), (0..requests).collect());
            }
        }
        rows
    }

    /// Waits until each writer has had several more requests acknowledged.
    #[track_caller]
    fn await_progress(&self) {
        for written in &self.written {
            let before = written.load(Ordering::Relaxed);
            poll(3 * TIMEOUT, Duration::from_millis(20), "writes continue", || {
                (written.load(Ordering::Relaxed) > before + 3).then_some(())
            });
        }
    }

    fn kill(&self, groups: &mut Groups, index: usize) {
        println!("{} is killed", groups.nodes[index].dir.display());
        groups.nodes[index].kill();
        self.update_endpoints(groups);
    }

    fn restart(&self, groups: &mut Groups, index: usize) {
        groups.nodes[index].start();
        self.update_endpoints(groups);
    }
}

fn kill_at_random(groups: &mut Groups, clients: &Clients) {
    let Some(seconds) = env_number("TIDEWIRE_CLUSTER_SECONDS") else { return };
    let seed = env_number("TIDEWIRE_CLUSTER_SEED").unwrap_or_else(rand::random);
    println!("TIDEWIRE_CLUSTER_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let started = Instant::now();
    while started.elapsed().as_secs() < seconds {
        let index = random.random_range(0..groups.nodes.len());
        clients.kill(groups, index);
        sleep(Duration::from_millis(random.random_range(100..3000)));
        clients.restart(groups, index);
        clients.await_progress();
    }
}

fn kill_both_leaders(groups: &mut Groups, clients: &Clients) {
    let leaders = ["a", "b"].map(|group| groups.leader(group));
    leaders.iter().for_each(|index| clients.kill(groups, *index));
    clients.await_progress();
    leaders.iter().for_each(|index| clients.restart(groups, *index));
}

/// Adds the group `c` while the coordinating one elects a leader.
fn add_group_during_election(groups: &mut Groups, clients: &Clients) {
    let leader = groups.leader("a");
    clients.kill(groups, leader);
    groups.add("c", 1, &[]);
    clients.restart(groups, leader);
}

/// Drains and removes the group `a`, and kills two leaders while its rows move.
fn drain_with_kills(groups: &mut Groups, clients: &Clients) {
    // The leader of `a` coordinates the drain, and exports the rows. That of `b` receives some.
    let leaders = ["a", "b"].map(|group| groups.leader(group));
    let leader_of_c = groups.leader("c");
    groups.command(leader_of_c, &["drain", "--group", "a"]).succeeds();
    Groups::await_map(&groups.nodes[leader_of_c].dir, "rows are moving", |map| {
        map.moving.is_some()
    });

    leaders.iter().for_each(|index| clients.kill(groups, *index));
    // This waits for the election.
    groups.leader("a");
    leaders.iter().for_each(|index| clients.restart(groups, *index));
    groups.command(leader_of_c, &["drain", "--group", "a", "--wait"]).succeeds();
    clients.await_progress();

    groups.command(leader_of_c, &["remove", "--group", "a"]).succeeds();
    for index in 0..GROUP_SIZE {
        clients.kill(groups, index);
    }
}

fn inject_faults(groups: &mut Groups, clients: &Clients) {
    clients.await_progress();
    kill_both_leaders(groups, clients);
    kill_at_random(groups, clients);

    clients.owners_change.store(true, Ordering::Relaxed);
    clients.await_progress();
    add_group_during_election(groups, clients);
    clients.await_progress();

    drain_with_kills(groups, clients);
    clients.await_progress();
}

/// Fills the table `old` with the values from 0 up, and waits until every recorder has them.
fn write_old_rows(groups: &Groups) {
    let line = |row| format!("old,point=p{} value={row}i {}\n", row % 64, EPOCH + row as i64);
    groups.nodes[0].web().write_lines((0..OLD_ROWS).map(line).collect::<String>());
    // Followers may lag.
    for node in &groups.nodes {
        until("it has the old rows", || {
            node.web().sql("SELECT count(*) FROM old") == OLD_ROWS.to_string()
        });
    }
}

#[test]
fn no_acknowledged_row_is_lost_or_doubled_when_leaders_are_killed() {
    let mut groups =
        Groups::start(&[("a", GROUP_SIZE), ("b", GROUP_SIZE)], &["--shard-period", "1s"]);
    write_old_rows(&groups);
    let clients = &Clients::default();
    clients.update_endpoints(&groups);

    std::thread::scope(|scope| {
        let stop_clients = StopOnDrop(&clients.stop);
        for writer in 0..WRITERS {
            scope.spawn(move || clients.write(writer));
        }
        let reader = scope.spawn(|| clients.read());
        inject_faults(&mut groups, clients);
        drop(stop_clients);
        assert!(reader.join().unwrap() > 0, "no query succeeded");
    });

    let expected = clients.acknowledged_rows();
    for node in &groups.nodes[GROUP_SIZE..] {
        until("every recorder has all rows", || {
            let found = node.rows_by("point");
            for (point, values) in &found {
                let twice = values.windows(2).find(|pair| pair[0] == pair[1]);
                assert_eq!(twice, None, "a duplicate of {point}");
            }
            found == expected
        });
        assert_eq!(node.web().sql("SELECT count(value + 0) FROM old"), OLD_ROWS.to_string());
    }
    for node in &mut groups.nodes[GROUP_SIZE..] {
        node.server.take().unwrap().stop();
        cli(&["verify", text(&node.dir)]).succeeds();
    }
}
