//! The recorders of one cluster, each a process with a CPU quota.

use std::path::Path;
use std::thread::{available_parallelism, sleep};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

use super::fail;
use crate::cpu_quota::CpuQuota;
use crate::tsdb::{Database, Lines, Listener, Programs, Server, interrupted};
use crate::{BenchError, disk, usage};

const ROWS_PER_REQUEST: usize = 5000;
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// A query that reads one value of every row.
const SCAN: &str = "SELECT hostname, avg(usage_user) AS busy FROM \"bench.cpu\" GROUP BY hostname ORDER BY busy LIMIT 5";

pub fn cpus() -> f64 {
    available_parallelism().map_or(1, usize::from) as f64
}

/// What all measurements of a run share.
pub struct ClusterBench<'a, 'b> {
    programs: &'a Programs<'a>,
    scratch: &'a Path,
    listener: &'a mut Listener<'b>,
    /// How CPUs were limited when that was last reported.
    method: &'static str,
}

impl<'a, 'b> ClusterBench<'a, 'b> {
    pub fn new(
        programs: &'a Programs<'a>,
        scratch: &'a Path,
        listener: &'a mut Listener<'b>,
    ) -> Self {
        Self { programs, scratch, listener, method: "" }
    }

    /// Reports the next step, unless the run is interrupted.
    pub fn step(&mut self, what: &str) -> Result<(), BenchError> {
        (self.listener.progress)(what);
        interrupted(self.listener.stop)
    }

    pub fn pause(&self, duration: Duration) -> Result<(), BenchError> {
        let start = Instant::now();
        while start.elapsed() < duration {
            interrupted(self.listener.stop)?;
            sleep(Duration::from_millis(50));
        }
        Ok(())
    }

    fn quota(&mut self, process: u32) -> Result<CpuQuota, BenchError> {
        let quota = CpuQuota::of(process).map_err(fail)?;
        if self.method != quota.method() {
            self.method = quota.method();
            (self.listener.note)(&format!("CPU time is limited with {}", quota.method()));
        }
        Ok(quota)
    }
}

/// Request bodies, prepared so that sending them costs little.
pub struct Requests {
    bodies: Vec<Vec<u8>>,
    rows: usize,
}

impl Requests {
    pub fn take(lines: &mut Lines, rows: usize) -> Self {
        let rows = rows.min(lines.left());
        let firsts = (0..rows).step_by(ROWS_PER_REQUEST);
        let bodies = firsts.map(|first| lines.take(ROWS_PER_REQUEST.min(rows - first))).collect();
        Self { bodies, rows }
    }
}

/// The fields are dropped in their order, so the processes end before their cgroups and folder go.
pub struct Recorders {
    servers: Vec<Server>,
    quotas: Vec<CpuQuota>,
    dir: TempDir,
}

impl Recorders {
    /// Recorders that replicate the same rows. A single one is no cluster.
    pub fn replicas(
        size: usize,
        clients: usize,
        bench: &mut ClusterBench<'_, '_>,
    ) -> Result<Self, BenchError> {
        Self::start(&vec![None; size], size > 1, clients, bench)
    }

    /// A cluster of groups with one recorder each, which divide the series for all time.
    pub fn groups(
        count: usize,
        clients: usize,
        bench: &mut ClusterBench<'_, '_>,
    ) -> Result<Self, BenchError> {
        let names: Vec<_> = (0..count).map(|index| Some(format!("g{index}"))).collect();
        let mut recorders = Self::start(&names, true, clients, bench)?;
        if count > 1 {
            recorders.await_division(bench)?;
        }
        Ok(recorders)
    }

    /// Waits until each recorder reports that all groups have their share of the series.
    fn await_division(&mut self, bench: &ClusterBench<'_, '_>) -> Result<(), BenchError> {
        let count = self.servers.len();
        let deadline = Instant::now() + JOIN_TIMEOUT;
        for server in &mut self.servers {
            loop {
                let response = server.query(&("/api/v1/cluster", Vec::new()))?;
                let status: Value = serde_json::from_slice(&response.body).map_err(fail)?;
                if is_divided_among(count, &status) {
                    break;
                }
                if Instant::now() > deadline {
                    return Err(fail(format!("{count} groups do not divide the slots: {status}")));
                }
                bench.pause(Duration::from_millis(50))?;
            }
        }
        Ok(())
    }

    /// Starts a recorder for each entry of `groups`. All others join the first.
    fn start(
        groups: &[Option<String>],
        is_cluster: bool,
        clients: usize,
        bench: &mut ClusterBench<'_, '_>,
    ) -> Result<Self, BenchError> {
        let free_address = |_| crate::port::free_port().map(|port| format!("127.0.0.1:{port}"));
        let addresses =
            groups.iter().map(free_address).collect::<Result<Vec<_>, _>>().map_err(fail)?;
        let dir = disk::temp_dir(bench.scratch).map_err(fail)?;
        let mut recorders = Self { servers: Vec::new(), quotas: Vec::new(), dir };
        for (index, (address, group)) in addresses.iter().zip(groups).enumerate() {
            let mut options: Vec<&str> = Vec::new();
            if is_cluster {
                options.extend(["--cluster", address]);
            }
            if index > 0 {
                options.extend(["--join", &addresses[0]]);
            }
            if let Some(group) = group {
                options.extend(["--group", group]);
            }
            let server = Server::start_with(
                Database::Tidewire,
                &format!("recorder-{index}"),
                &options,
                bench.programs,
                recorders.dir.path(),
                clients,
                bench.listener.stop,
            )?;
            recorders.quotas.push(bench.quota(server.process())?);
            recorders.servers.push(server);
        }
        Ok(recorders)
    }

    pub fn set_quota(&self, cores: f64) -> Result<(), BenchError> {
        self.quotas.iter().try_for_each(|quota| quota.set_quota(cores)).map_err(fail)
    }

    /// Spreads the requests over all recorders. Returns rows per second.
    pub fn write(&mut self, requests: &Requests) -> Result<f64, BenchError> {
        // The recorders get the requests in turn, so that rows arrive in the order of their times,
        // as they do on a single recorder.
        let count = self.servers.len();
        let part = |index| requests.bodies.iter().skip(index).step_by(count).cloned().collect();
        let parts: Vec<Vec<Vec<u8>>> = (0..count).map(part).collect();
        let start = Instant::now();
        std::thread::scope(|scope| {
            let parts = self.servers.iter_mut().zip(&parts);
            let threads: Vec<_> =
                parts.map(|(server, part)| scope.spawn(|| server.write(part))).collect();
            let mut results = threads.into_iter().map(|thread| thread.join());
            results.try_for_each(|result| result.map_err(|_| fail("a client panicked"))?)
        })?;
        Ok(requests.rows as f64 / start.elapsed().as_secs_f64())
    }

    /// Waits until no recorder compacts or scrubs a file, which would take a part of its quota.
    pub fn await_idle(&self, bench: &ClusterBench<'_, '_>) -> Result<(), BenchError> {
        let processes: Vec<u32> = self.servers.iter().map(Server::process).collect();
        usage::await_idle(&processes, IDLE_TIMEOUT, bench.listener.stop).map_err(fail)?;
        interrupted(bench.listener.stop)
    }

    /// The duration of a query over all rows, in ms.
    pub fn scan(&mut self) -> Result<f64, BenchError> {
        Ok(self.servers[0].query(&("/api/v1/sql", vec![("q", SCAN.to_owned())]))?.ms)
    }

    /// Fails unless the cluster has exactly this many rows.
    pub fn expect_rows(&mut self, rows: usize) -> Result<(), BenchError> {
        let sql = "SELECT count(*) FROM \"bench.cpu\"";
        let params = vec![("q", sql.to_owned()), ("format", "csv".to_owned())];
        let body = self.servers[0].query(&("/api/v1/sql", params))?.body;
        let body = String::from_utf8_lossy(&body);
        match body.lines().last().unwrap_or_default() {
            found if found.parse() == Ok(rows) => Ok(()),
            found => Err(fail(format!("{rows} rows were written, but a query counts {found}"))),
        }
    }

    /// The resident memory of each recorder, in MiB.
    pub fn memory(&self) -> Result<Vec<f64>, BenchError> {
        self.servers.iter().map(|server| Ok(server.memory()?.current_mib)).collect()
    }
}

fn is_divided_among(count: usize, status: &Value) -> bool {
    let groups = status["groups"].as_array().into_iter().flatten();
    let owners = groups.filter(|group| group["share"].as_f64() > Some(0.0)).count();
    let map = &status["map"];
    owners == count && map["moving"] == false && map["since"].is_null()
}

impl Drop for Recorders {
    /// Signals must end before their process does, and a cgroup can be removed only afterwards.
    fn drop(&mut self) {
        self.quotas.retain(|quota| matches!(quota, CpuQuota::Cgroup(_)));
    }
}
