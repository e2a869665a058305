//! A cluster beside one recorder, as if each recorder had a machine of its own.
//!
//! Each gets the same quota of this machine's CPUs. At the end, one and three recorders write for
//! longer on all CPUs together. The rows are those of [`tsdb`](crate::tsdb). A row counts as
//! written once it is acknowledged: then a majority of recorders has it on disk. Not measured:
//! networks, and separate disks.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread::{available_parallelism, sleep};
use std::time::{Duration, Instant};

use crate::cpu_quota::CpuQuota;
use crate::tsdb::{Database, Lines, Listener, Load, Programs, Server, interrupted};
use crate::{BenchError, Figure, disk};

/// Concurrent requests, over all recorders.
const CLIENTS: usize = 12;
const ROWS_PER_REQUEST: usize = 5000;
const ROWS_PER_RUN: usize = 300_000;
/// Rows of a long run, during which recorders flush files; with fewer rows they defer that.
const ROWS_PER_LONG_RUN: usize = 3_000_000;
/// Unmeasured runs: queries over few rows are not distributed.
const WARM_UP_RUNS: usize = 5;
const PAUSE: Duration = Duration::from_secs(2);
/// The share of all CPUs that is left to the clients.
const CLIENT_CPU_SHARE: f64 = 0.1;

/// A query that reads one value of every row.
const QUERY: &str = "SELECT hostname, avg(usage_user) AS busy FROM \"bench.cpu\" GROUP BY hostname ORDER BY busy LIMIT 5";

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "cluster", what: what.to_string() }
}

/// Recorders that replicate the same rows.
struct Group {
    recorders: Vec<Server>,
    cores: Vec<CpuQuota>,
}

/// Runs the measurements whose name contains `only`, in a temporary folder below `scratch`.
///
/// # Errors
/// CPU quotas cannot be set (that needs root), a recorder does not start or refuses the rows, or
/// the run is interrupted.
pub fn run(
    runs: usize,
    only: &str,
    programs: &Programs<'_>,
    scratch: &Path,
    listener: &mut Listener<'_>,
) -> Result<Vec<Figure>, BenchError> {
    let scratch = disk::temp_dir(scratch).map_err(fail)?;
    let all = available_parallelism().map_or(1, usize::from) as f64;
    let mut groups = BTreeMap::new();
    for size in 1..=3 {
        (listener.progress)(&format!("{size} of 3 groups starts"));
        groups.insert(size, Group::start(size, "", programs, scratch.path(), listener)?);
    }
    // A separate recorder, so that all queried groups have the same rows.
    let mut alone = Group::start(1, "-alone", programs, scratch.path(), listener)?;
    let share = all * (1.0 - CLIENT_CPU_SHARE) / 3.0;
    let load = Load { decimals: 2, ..Load::default() };
    let rows = (runs * 3 + WARM_UP_RUNS) * ROWS_PER_RUN + 2 * (runs + 1) * ROWS_PER_LONG_RUN;
    let hours = rows as f64 / load.hosts as f64 * f64::from(load.step) / 3600.0 + 1.0;
    let mut lines = Load { hours, ..load }.lines();
    let mut written: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    let mut query_ms: BTreeMap<usize, Vec<f64>> = BTreeMap::new();
    let named = |size: usize, cores: f64| format!("{size} with {cores:.1} processors each");
    for _ in 0..WARM_UP_RUNS {
        let batches = next(&mut lines, ROWS_PER_RUN);
        groups.values_mut().try_for_each(|group| group.write(&batches).map(drop))?;
    }
    for run in 1..=runs {
        let batches = next(&mut lines, ROWS_PER_RUN);
        for (size, group) in &mut groups {
            group.set_quota(share)?;
            (listener.progress)(&format!("run {run} of {runs}: {}", named(*size, share)));
            interrupted(listener.stop)?;
            let rate = group.write(&batches)?;
            written.entry(named(*size, share)).or_default().push(rate);
            sleep(PAUSE);
            query_ms.entry(*size).or_default().push(group.query()?);
        }
        for cores in [1.0, all] {
            let batches = next(&mut lines, ROWS_PER_RUN);
            alone.set_quota(cores)?;
            (listener.progress)(&format!("run {run} of {runs}: {}", named(1, cores)));
            interrupted(listener.stop)?;
            written.entry(named(1, cores)).or_default().push(alone.write(&batches)?);
            sleep(PAUSE);
        }
    }
    let mut together: BTreeMap<usize, Vec<f64>> = BTreeMap::new();
    for run in 0..=runs {
        for (size, group) in [(1, Some(&mut alone)), (3, groups.get_mut(&3))] {
            let Some(group) = group else { continue };
            let batches = next(&mut lines, ROWS_PER_LONG_RUN);
            group.set_quota(all)?;
            (listener.progress)(&format!("long run {run} of {runs}: {size} on this machine"));
            interrupted(listener.stop)?;
            let rate = group.write(&batches)?;
            // The first runs are a warm-up.
            if run > 0 {
                together.entry(size).or_default().push(rate);
            }
        }
    }
    let long = together.iter().map(|(size, rates)| {
        let name = format!("rows written for longer, {size} on this machine");
        Figure::of_runs(name, "1/s", rates, "1 on this machine", &together[&1])
    });
    let base = written.get(&named(1, share)).cloned().unwrap_or_default();
    let rates = written.iter().map(|(name, rates)| {
        Figure::of_runs(format!("rows written, {name}"), "1/s", rates, "1 alone", &base)
    });
    let times = query_ms.iter().map(|(size, times)| {
        let name = format!("a question about all rows, {}", named(*size, share));
        Figure::of_runs(name, "ms", times, "1 alone", &query_ms[&1])
    });
    Ok(rates.chain(times).chain(long).filter(|figure| figure.name.contains(only)).collect())
}

fn next(lines: &mut Lines, rows: usize) -> Vec<Vec<u8>> {
    (0..rows / ROWS_PER_REQUEST).map(|_| lines.take(ROWS_PER_REQUEST)).collect()
}

impl Group {
    fn start(
        size: usize,
        more: &str,
        programs: &Programs<'_>,
        scratch: &Path,
        listener: &mut Listener<'_>,
    ) -> Result<Self, BenchError> {
        let free = || crate::port::free_port().map(|port| format!("127.0.0.1:{port}"));
        let places = (0..size).map(|_| free()).collect::<Result<Vec<_>, _>>().map_err(fail)?;
        let mut group = Self { recorders: Vec::new(), cores: Vec::new() };
        for (at, place) in places.iter().enumerate() {
            let mut options: Vec<&str> = Vec::new();
            if size > 1 {
                options.extend(["--cluster", place]);
            }
            if at > 0 {
                options.extend(["--join", &places[0]]);
            }
            let name = format!("recorder-{size}-{at}{more}");
            let (clients, database) = (CLIENTS / size, Database::Tidewire);
            let recorder = Server::start_with(
                database,
                &name,
                &options,
                programs,
                scratch,
                clients,
                listener.stop,
            )?;
            group.cores.push(CpuQuota::of(recorder.process()).map_err(|error| {
                fail(format!("no CPU quota can be set ({error}): run it as root"))
            })?);
            group.recorders.push(recorder);
        }
        Ok(group)
    }

    fn set_quota(&self, cores: f64) -> Result<(), BenchError> {
        self.cores.iter().try_for_each(|group| group.set_quota(cores)).map_err(fail)
    }

    /// Rows a second.
    fn write(&mut self, batches: &[Vec<u8>]) -> Result<f64, BenchError> {
        let each = batches.len().div_ceil(self.recorders.len());
        let start = Instant::now();
        std::thread::scope(|scope| {
            let parts = self.recorders.iter_mut().zip(batches.chunks(each));
            let threads: Vec<_> =
                parts.map(|(recorder, part)| scope.spawn(|| recorder.write(part))).collect();
            let mut ends = threads.into_iter().map(|thread| thread.join());
            ends.try_for_each(|end| end.map_err(|_| fail("a client panicked"))?)
        })?;
        Ok((batches.len() * ROWS_PER_REQUEST) as f64 / start.elapsed().as_secs_f64())
    }

    /// The duration of the query, in ms.
    fn query(&mut self) -> Result<f64, BenchError> {
        let request = ("/api/v1/sql", vec![("q", QUERY.to_owned())]);
        Ok(self.recorders[0].query(&request)?.0)
    }
}
