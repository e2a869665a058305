//! Leaders are killed while clients write, while a group is added, and while the coordinating group is drained.
//!
//! `TIDEWIRE_CLUSTER_SECONDS=600` adds random kills for that long, and `TIDEWIRE_CLUSTER_SEED` repeats their schedule.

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

/// The first one writes current rows. The second one writes late rows, into the times that a drain moves.
const WRITERS: usize = 2;
/// The rows of one request.
const POINTS: u64 = 12;
/// Rows that never change. They make a move last long enough to interrupt it.
const OLD: u64 = 120_000;

#[derive(Default)]
struct Clients {
    /// The recorders that run.
    endpoints: RwLock<Vec<String>>,
    /// The acknowledged requests of each writer.
    written: [AtomicU64; WRITERS],
    /// Until then the server assigns the times of current rows, so that only idempotency keys prevent duplicates. Keys count per
    /// group, and do not hold across a change of owners.
    owners_change: AtomicBool,
    stop: AtomicBool,
}

impl Clients {
    fn follow(&self, groups: &Groups) {
        let running = groups.nodes.iter().filter(|node| node.server.is_some());
        *self.endpoints.write().unwrap() = running.map(|node| node.http.clone()).collect();
    }

    fn endpoint(&self, turn: usize) -> Endpoint<'static> {
        let all = self.endpoints.read().unwrap();
        Endpoint { host: None, http: all[turn % all.len()].clone(), is_up: true.into() }
    }

    /// Retries each request on the next recorder until it is acknowledged. Every other one is then sent once more.
    fn write(&self, writer: usize) {
        let mut turn = 0;
        for request in (0..).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            let time = match writer {
                0 if !self.owners_change.load(Ordering::Relaxed) => String::new(),
                0 => format!(" {}", UNIX_EPOCH.elapsed().unwrap().as_nanos()),
                _ => format!(" {}", EPOCH + request),
            };
            let line = |at| format!("load,point=w{writer}p{at} value={request}i{time}\n");
            let (key, lines): (_, String) =
                (format!("{writer}-{request}"), (0..POINTS).map(line).collect());
            for _ in 0..1 + request % 2 {
                poll(
                    3 * TIMEOUT,
                    Duration::from_millis(20),
                    &format!("{key} is acknowledged"),
                    || {
                        turn += 1;
                        self.endpoint(turn).write(&key, &lines).then_some(())
                    },
                );
            }
            self.written[writer].fetch_add(1, Ordering::Relaxed);
            sleep(Duration::from_millis(20));
        }
    }

    /// A query may fail, but one that succeeds has every row once. Returns how many succeeded.
    fn read(&self) -> usize {
        let mut results = 0;
        for turn in (0..).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            let endpoint = self.endpoint(turn);
            let sql = |sql: &str| match Server::get_csv(&endpoint.http, sql) {
                Ok((200, csv)) => Some(csv.lines().nth(1).unwrap_or_default().to_owned()),
                _ => None,
            };
            if let Some(totals) = sql("SELECT count(*), sum(value) FROM old") {
                assert_eq!(totals, format!("{OLD},{}", OLD * (OLD - 1) / 2), "{}", endpoint.http);
                results += 1;
            }
            if let Ok(series) = endpoint.influxql("SELECT count(value) FROM old")
                && let Some(count) = series[0]["values"][0][1].as_u64()
            {
                assert_eq!(count, OLD, "InfluxQL on {}", endpoint.http);
            }
            let twice = "SELECT point, value FROM load GROUP BY 1, 2 HAVING count(*) > 1";
            assert_eq!(sql(twice).unwrap_or_default(), "", "a duplicate on {}", endpoint.http);
            sleep(Duration::from_millis(300));
        }
        results
    }

    #[track_caller]
    fn await_progress(&self) {
        for written in &self.written {
            let before = written.load(Ordering::Relaxed);
            poll(3 * TIMEOUT, Duration::from_millis(20), "writes continue", || {
                (written.load(Ordering::Relaxed) > before + 3).then_some(())
            });
        }
    }

    fn kill(&self, groups: &mut Groups, at: usize) {
        println!("{} is killed", groups.nodes[at].dir.display());
        groups.nodes[at].kill();
        self.follow(groups);
    }

    fn restart(&self, groups: &mut Groups, at: usize) {
        groups.nodes[at].start();
        self.follow(groups);
    }
}

fn kill_at_random(groups: &mut Groups, clients: &Clients) {
    let Some(seconds) = env_number("TIDEWIRE_CLUSTER_SECONDS") else { return };
    let seed = env_number("TIDEWIRE_CLUSTER_SEED").unwrap_or_else(rand::random);
    println!("TIDEWIRE_CLUSTER_SEED={seed}");
    let (mut random, started) = (StdRng::seed_from_u64(seed), Instant::now());
    while started.elapsed().as_secs() < seconds {
        let at = random.random_range(0..groups.nodes.len());
        clients.kill(groups, at);
        sleep(Duration::from_millis(random.random_range(100..3000)));
        clients.restart(groups, at);
        clients.await_progress();
    }
}

fn inject_faults(groups: &mut Groups, clients: &Clients) {
    clients.await_progress();
    let leaders = ["a", "b"].map(|group| groups.leader(group));
    leaders.iter().for_each(|at| clients.kill(groups, *at));
    clients.await_progress();
    leaders.iter().for_each(|at| clients.restart(groups, *at));
    kill_at_random(groups, clients);

    clients.owners_change.store(true, Ordering::Relaxed);
    clients.await_progress();
    // A group joins while the coordinating one elects a leader.
    let leader = groups.leader("a");
    clients.kill(groups, leader);
    groups.add("c", 1, &[]);
    clients.restart(groups, leader);
    clients.await_progress();

    // The leader of `a` coordinates the drain, and exports the rows. That of `b` receives some.
    let (leaders, of_c) = (["a", "b"].map(|group| groups.leader(group)), groups.leader("c"));
    groups.command(of_c, &["drain", "--group", "a"]).succeeds();
    Groups::await_map(&groups.nodes[of_c].dir, "rows are moving", |map| map.moving.is_some());
    leaders.iter().for_each(|at| clients.kill(groups, *at));
    groups.leader("a");
    leaders.iter().for_each(|at| clients.restart(groups, *at));
    groups.command(of_c, &["drain", "--group", "a", "--wait"]).succeeds();
    clients.await_progress();
    groups.command(of_c, &["remove", "--group", "a"]).succeeds();
    (0..3).for_each(|at| clients.kill(groups, at));
    clients.await_progress();
}

#[test]
fn no_acknowledged_row_is_lost_or_doubled_when_leaders_are_killed() {
    let mut groups = Groups::start(&[("a", 3), ("b", 3)], &["--shard-period", "1s"]);
    let line = |row| format!("old,point=p{} value={row}i {}\n", row % 64, EPOCH + row as i64);
    groups.nodes[0].web().write_lines((0..OLD).map(line).collect::<String>());
    // Followers may lag.
    for node in &groups.nodes {
        until("it has the old rows", || {
            node.web().sql("SELECT count(*) FROM old") == OLD.to_string()
        });
    }
    let clients = &Clients::default();
    clients.follow(&groups);
    std::thread::scope(|scope| {
        let end = StopOnDrop(&clients.stop);
        (0..WRITERS).for_each(|writer| drop(scope.spawn(move || clients.write(writer))));
        let reader = scope.spawn(|| clients.read());
        inject_faults(&mut groups, clients);
        drop(end);
        assert!(reader.join().unwrap() > 0, "no query succeeded");
    });

    let of_writer = |writer: usize| {
        let requests = clients.written[writer].load(Ordering::Relaxed);
        (0..POINTS).map(move |at| (format!("w{writer}p{at}"), (0..requests).collect()))
    };
    let expected: BTreeMap<String, Vec<u64>> = (0..WRITERS).flat_map(of_writer).collect();
    for node in &groups.nodes[3..] {
        until("every recorder has all rows", || {
            let found = node.rows_by("point");
            for (point, values) in &found {
                let twice = values.windows(2).find(|pair| pair[0] == pair[1]);
                assert_eq!(twice, None, "a duplicate of {point}");
            }
            found == expected
        });
        assert_eq!(node.web().sql("SELECT count(value + 0) FROM old"), OLD.to_string());
    }
    for node in &mut groups.nodes[3..] {
        node.server.take().unwrap().stop();
        cli(&["verify", text(&node.dir)]).succeeds();
    }
}
