//! Distributed queries, compared with local ones.
//!
//! Three engines in this process stand for the recorders of a cluster. They share the work of
//! aggregates over loopback connections, and must get the results of an engine on its own.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use tidewire_query::{DataLocation, Engine, PeerListener, Peers, Table};
use tidewire_store::{Kind, Store, TableName, Value};

use crate::common::{MS, NOON, cut_in_half, open_store, record_pumps, register_pumps, run_sql};

/// How far each recorder says that it has replicated. Any number would do.
const LOG_POSITION: u64 = 7;

/// Engines over one recording, as if each had a copy.
#[derive(Debug, Default)]
pub struct Cluster {
    listeners: Mutex<Vec<PeerListener>>,
    /// Counts the connections that were opened.
    visits: AtomicUsize,
    /// Counts the failures that engines have reported, which a right result would hide.
    failures: AtomicUsize,
    /// The replicas of the old volumes.
    homes: Mutex<Vec<DataLocation>>,
}

impl Cluster {
    /// Opens one more engine.
    pub fn join(self: &Arc<Self>, dir: &std::path::Path) -> Engine {
        let (engine, listeners) = Engine::open(dir).unwrap().with_peers(self.clone()).unwrap();
        self.listeners.lock().unwrap().push(listeners);
        engine
    }

    pub fn failures(&self) -> usize {
        self.failures.load(Ordering::Relaxed)
    }
}

impl Peers for Cluster {
    fn places(&self) -> Vec<String> {
        (0..3).map(|index| format!("recorder{index}:1")).collect()
    }

    fn visit(&self, place: &str) -> io::Result<TcpStream> {
        let index: usize = place["recorder".len()..].trim_end_matches(":1").parse().unwrap();
        let listeners = self.listeners.lock().unwrap().get(index).cloned();
        let listeners = listeners.ok_or(io::ErrorKind::ConnectionRefused)?;
        self.visits.fetch_add(1, Ordering::Relaxed);
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let client = TcpStream::connect(listener.local_addr()?)?;
        listeners.receive(listener.accept()?.0);
        Ok(client)
    }

    /// Even the smallest scan is distributed.
    fn worth(&self) -> u64 {
        1
    }

    fn homes(&self) -> Vec<DataLocation> {
        self.homes.lock().unwrap().clone()
    }

    fn reached(&self) -> u64 {
        LOG_POSITION
    }

    fn show(&self, reached: u64) -> bool {
        reached == LOG_POSITION
    }

    fn catch_up(&self) {}

    fn forget(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }
}

/// The table `cpu` with 9,000 rows in 30 s, and the topic `pumps`. The last third of each is in the
/// journal.
fn plant() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_pumps(&store, "pumps");

    for part in 0..3 {
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new("cpu"));
        for index in part * 1000..(part + 1) * 1000 {
            for host in ["a", "b", "c d"] {
                let idle = rows.column("idle", Kind::Float);
                rows.set(idle, Value::Float((index * 7 % 101) as f64));
                if index % 3 == 0 {
                    let note = rows.column("note", Kind::Text);
                    rows.set(note, Value::Text(["x", "yy"][index as usize % 2]));
                }
                let series = rows.series([("host", host)]);
                rows.end(series, NOON + index * 10 * MS);
            }
        }
        store.write(batch).unwrap();
        record_pumps(&store, topic, &["pump1", "pump2"], part * 500..(part + 1) * 500);
        if part < 2 {
            store.seal().unwrap();
        }
    }
    store.sync().unwrap();
    (dir, store)
}

fn sorted_lines(table: &Table) -> Vec<String> {
    let mut lines: Vec<String> = table.to_csv().lines().map(str::to_owned).collect();
    lines.sort_unstable();
    lines
}

const QUERIES: [&str; 24] = [
    // Filters, groups and common aggregates.
    "SELECT count(*) AS n, sum(idle) AS s, min(time) AS t FROM cpu WHERE idle > -1",
    "SELECT host, count(note) AS n, max(note) AS m FROM cpu GROUP BY host ORDER BY host",
    "SELECT count(*) AS n FROM cpu WHERE host LIKE '%c%' AND idle > 50",
    "SELECT count(idle) AS n \
     FROM cpu WHERE time >= '2026-01-31T12:00:05Z' AND time < '2026-01-31T12:00:17.5Z'",
    "SELECT date_bin(INTERVAL '1 second', time) AS t, avg(idle) AS v \
     FROM cpu GROUP BY t ORDER BY t",
    "SELECT count(DISTINCT idle) AS n, median(idle) AS m FROM cpu",
    "SELECT upper(host) AS h, count(*) AS n \
     FROM cpu GROUP BY h HAVING count(*) > 10 ORDER BY h DESC",
    "SELECT note IS NULL AS none, count(*) AS n FROM cpu GROUP BY none ORDER BY none",
    // Subqueries, joins, unions and the topic.
    "SELECT max(n) AS n FROM (SELECT host, count(*) AS n FROM cpu WHERE idle < 90 GROUP BY host)",
    "SELECT count(*) AS n FROM cpu a JOIN cpu b ON a.time = b.time AND a.host < b.host",
    "SELECT 'cpu' AS t, count(idle) AS n FROM cpu \
     UNION ALL SELECT 'pumps', count(point) FROM pumps WHERE point > 'a' ORDER BY t",
    "SELECT point, count(*) AS n, max(\"motorCurrent\") AS m \
     FROM pumps GROUP BY point ORDER BY point",
    "SELECT count(*) AS n FROM pumps WHERE point = 'pump2' AND \"motorCurrent\" > 0",
    "SELECT host, count(*) AS n FROM cpu GROUP BY host",
    "SELECT a.host, count(*) AS n FROM cpu a JOIN (SELECT max(idle) AS m \
     FROM cpu WHERE idle > 1) b ON a.idle = b.m GROUP BY a.host ORDER BY a.host",
    "SELECT count(*) AS n FROM cpu WHERE idle > (SELECT avg(idle) FROM cpu)",
    "WITH RECURSIVE r AS (SELECT 1 AS i \
     UNION ALL SELECT i + 1 FROM r WHERE i < (SELECT count(idle) FROM cpu) AND i < 4) \
     SELECT max(i) AS n FROM r",
    // Tidewire's own functions, joins and columns.
    "SELECT host, rate(idle, time) AS r, integral(idle, time) AS i \
     FROM cpu GROUP BY host ORDER BY host",
    "SELECT a.host, count(b.n) AS n FROM cpu a ASOF JOIN \
     (SELECT host, min(time) AS time, count(idle) AS n FROM cpu WHERE idle > 1 GROUP BY host) b \
     MATCH_CONDITION (a.time >= b.time) ON a.host = b.host GROUP BY a.host",
    "SELECT point, sum(codes[1]) AS s, max(array_length(codes)) AS n \
     FROM pumps WHERE codes[0] > 5 GROUP BY point",
    "SELECT point, max(_sequence_number) AS n, median(_reception_time - time) AS late \
     FROM pumps GROUP BY point",
    "SELECT host, date_bin(INTERVAL '7 seconds', time) AS t, integral(idle, time) AS i, \
     time_in_state(idle > 50) AS s FROM cpu WHERE time > '2026-01-31T12:00:05Z' GROUP BY host, t",
    "SELECT max(yaw(accel.x, accel.y, 1, 1)) AS y, max(lookup(codes, codes, 7)) AS c FROM pumps",
    "SELECT sum(idle) FILTER (WHERE host = 'a') AS a, count(*) AS n \
     FROM cpu WHERE idle IN (1, 2, 3)",
];

#[test]
fn distributed_results_equal_local_ones() {
    compare_with_local_results();
}

#[test]
fn data_that_is_damaged_on_a_peer_is_read_locally() {
    let (dir, store) = plant();
    store.close().unwrap();

    let copy = tempfile::tempdir().unwrap();
    let copied = Command::new("cp").arg("-r").arg(dir.path()).arg(copy.path().join("r")).status();
    assert!(copied.unwrap().success());

    for part in std::fs::read_dir(copy.path().join("r/parts")).unwrap() {
        cut_in_half(&part.unwrap().path());
    }

    let cluster = Arc::new(Cluster::default());
    let broken = copy.path().join("r");
    let engines = [dir.path(), &broken, &broken].map(|dir| cluster.join(dir));

    let sql = "SELECT count(idle) AS n FROM cpu WHERE idle > -1";
    assert_eq!(run_sql(&engines[0], sql).to_csv(), "n\n9000\n");
    assert!(engines[1].sql_blocking(sql).is_err(), "its own files are damaged");
}

#[test]
fn results_are_equal_on_one_cpu() {
    // The engine's threads inherit the affinity of this one.
    let allowed = sched_getaffinity(None).unwrap();
    let mut one_cpu = CpuSet::new();
    one_cpu.set((0..CpuSet::MAX_CPU).find(|cpu| allowed.is_set(*cpu)).unwrap());
    sched_setaffinity(None, &one_cpu).unwrap();
    compare_with_local_results();
}

fn compare_with_local_results() {
    let (dir, _store) = plant();
    let alone = Engine::open(dir.path()).unwrap();
    let cluster = Arc::new(Cluster::default());
    let engines: Vec<Engine> = (0..3).map(|_| cluster.join(dir.path())).collect();

    for sql in QUERIES {
        let local = run_sql(&alone, sql);
        let distributed = run_sql(&engines[0], sql);
        assert_eq!(sorted_lines(&distributed), sorted_lines(&local), "{sql}");
        assert_eq!(cluster.failures(), 0, "{sql}");
        assert!(!local.to_csv().trim_end().ends_with(",0"), "{sql} counts nothing");
    }

    // Each second is on two recorders, so that each reads several ranges of time.
    let home = |second: i64| DataLocation {
        last: NOON + second * 1000 * MS - 1,
        places: [second, second + 1].map(|index| format!("recorder{}:1", index % 3)).into(),
    };
    *cluster.homes.lock().unwrap() = (1..20).map(home).collect();

    for sql in QUERIES {
        assert_eq!(
            sorted_lines(&run_sql(&engines[0], sql)),
            sorted_lines(&run_sql(&alone, sql)),
            "{sql}"
        );
        assert_eq!(cluster.failures(), 0, "{sql}");
    }

    assert_eq!(cluster.visits.load(Ordering::Relaxed), 3, "connections are used again");

    let plan = run_sql(&engines[1], &format!("EXPLAIN {}", QUERIES[1])).to_csv();
    assert!(plan.contains("Recorders: recorder0:1, recorder1:1, recorder2:1"), "{plan}");

    let plan = run_sql(&engines[1], "EXPLAIN SELECT * FROM cpu ORDER BY time LIMIT 3").to_csv();
    assert!(!plan.contains("Recorders"), "there is nothing to count: {plan}");

    // Recorders have stopped, and connections to them are refused.
    drop(engines.into_iter().nth(2));
    let (engine, _) = Engine::open(dir.path()).unwrap().with_peers(cluster.clone()).unwrap();

    cluster.listeners.lock().unwrap().truncate(1);
    for sql in QUERIES {
        assert_eq!(
            sorted_lines(&run_sql(&engine, sql)),
            sorted_lines(&run_sql(&alone, sql)),
            "{sql}"
        );
    }
}
