//! Measures how writes, scans and memory scale with the replica groups that divide a cluster's
//! series. The clusters have one, two and four groups, each a single recorder.
//!
//! Requests go to all recorders in equal parts, and each has rows for every group.

use std::time::Duration;

use super::Scale;
use super::recorders::{ClusterBench, Recorders, Requests, cpus};
use crate::tsdb::{Lines, Load};
use crate::{BenchError, Figure};

const GROUPS: [usize; 3] = [1, 2, 4];
/// Concurrent requests to each recorder: enough to keep it busy while some wait for other groups.
const CLIENTS: usize = 8;
/// These are enough series for the hash to divide them evenly.
const HOSTS: usize = 4000;
/// The share of all CPUs that the largest cluster gets. With more, its recorders would compete with
/// the clients and the kernel.
const CLUSTER_CPU_SHARE: f64 = 0.5;
const MAX_PREPARED_ROWS: usize = 1_000_000;

/// The values of all runs, for each of [`GROUPS`].
type RunsByCluster = [Vec<f64>; GROUPS.len()];
type MeasureFn = fn(Scale, usize, &mut ClusterBench<'_, '_>) -> Result<RunsByCluster, BenchError>;

fn cores_per_recorder() -> f64 {
    cpus() * CLUSTER_CPU_SHARE / GROUPS[GROUPS.len() - 1] as f64
}

fn cluster_name(groups: usize) -> String {
    format!("{groups} group{}", if groups == 1 { "" } else { "s" })
}

pub fn measure(
    scale: Scale,
    runs: usize,
    only: &str,
    bench: &mut ClusterBench<'_, '_>,
) -> Result<Vec<Figure>, BenchError> {
    let quota = format!(" with {:.2} CPUs each", cores_per_recorder());
    let measurements: [(&str, &str, &'static str, MeasureFn); 3] = [
        ("rows written", &quota, "1/s", writes),
        ("a scan of all rows", &quota, "ms", scans),
        ("memory for series on a recorder", "", "MiB", memory),
    ];
    let mut figures = Vec::new();
    for (what, quota, unit, measure) in measurements {
        let names = GROUPS.map(|groups| format!("{what}, {}{quota}", cluster_name(groups)));
        if names.iter().any(|name| name.contains(only)) {
            let values = measure(scale, runs, bench)?;
            for (name, cluster_runs) in names.into_iter().zip(&values) {
                figures.push(Figure::of_runs(name, unit, cluster_runs, "1 group", &values[0]));
            }
        }
    }
    Ok(figures)
}

fn start(clients: usize, bench: &mut ClusterBench<'_, '_>) -> Result<Vec<Recorders>, BenchError> {
    let start = |groups: &usize| {
        bench.step(&format!("a cluster of {} starts", cluster_name(*groups)))?;
        Recorders::groups(*groups, clients, bench)
    };
    GROUPS.iter().map(start).collect()
}

/// Returns a generator of at least `rows` rows.
fn lines(hosts: usize, rows: usize) -> Lines {
    let load = Load { hosts, decimals: 2, ..Load::default() };
    let hours = (rows / hosts + 2) as f64 * f64::from(load.step) / 3600.0;
    Load { hours, ..load }.lines()
}

/// Measures rows per second. Each group gets the same number of rows, so that all clusters defer
/// the same share of their flushing.
fn writes(
    scale: Scale,
    runs: usize,
    bench: &mut ClusterBench<'_, '_>,
) -> Result<RunsByCluster, BenchError> {
    let mut clusters = start(CLIENTS, bench)?;
    let rows = GROUPS.map(|groups| groups * (scale.rows / 20));
    let mut lines = rows.map(|rows| lines(HOSTS, rows * (runs + 1)));
    let mut rates = RunsByCluster::default();
    for run in 0..=runs {
        for (index, cluster) in clusters.iter_mut().enumerate() {
            bench.step(&format!("writes, run {run} of {runs}: {}", cluster_name(GROUPS[index])))?;
            let rate = cluster.write(&Requests::take(&mut lines[index], rows[index]))?;
            // The first run is a warm-up.
            match run {
                0 => cluster.set_quota(cores_per_recorder())?,
                _ => rates[index].push(rate),
            }
        }
    }
    for (cluster, rows) in clusters.iter_mut().zip(rows) {
        cluster.set_quota(cpus())?;
        cluster.expect_rows(rows * (runs + 1))?;
    }
    Ok(rates)
}

/// Measures the milliseconds for a query over the same rows.
fn scans(
    scale: Scale,
    runs: usize,
    bench: &mut ClusterBench<'_, '_>,
) -> Result<RunsByCluster, BenchError> {
    let mut clusters = start(CLIENTS, bench)?;
    let rows = scale.rows / 2;
    let mut lines = lines(HOSTS, rows);
    for first in (0..rows).step_by(MAX_PREPARED_ROWS) {
        bench.step(&format!("{first} of {rows} rows are loaded"))?;
        let requests = Requests::take(&mut lines, MAX_PREPARED_ROWS.min(rows - first));
        for cluster in &mut clusters {
            cluster.write(&requests)?;
        }
    }

    bench.step("the recorders flush their files")?;
    bench.pause(scale.rest)?;
    for cluster in &mut clusters {
        cluster.expect_rows(rows)?;
        cluster.scan()?;
        cluster.set_quota(cores_per_recorder())?;
    }

    let mut times = RunsByCluster::default();
    for run in 1..=runs {
        for (index, cluster) in clusters.iter_mut().enumerate() {
            bench.step(&format!("scans, run {run} of {runs}: {}", cluster_name(GROUPS[index])))?;
            cluster.await_idle(bench)?;
            times[index].push(cluster.scan()?);
        }
    }
    Ok(times)
}

/// The MiB by which the same new series enlarge the recorder that grows most. Each run has new
/// clusters.
fn memory(
    scale: Scale,
    runs: usize,
    bench: &mut ClusterBench<'_, '_>,
) -> Result<RunsByCluster, BenchError> {
    let series = (scale.rows / 25).max(1);
    // Rows of few series first, so that buffers for requests do not count.
    let warm_up = Requests::take(&mut lines(100, series / 4), series / 4);
    let requests = Requests::take(&mut lines(series, series), series);
    let mut growth = RunsByCluster::default();
    for run in 1..=runs {
        for (index, groups) in GROUPS.into_iter().enumerate() {
            bench.step(&format!("memory, run {run} of {runs}: {}", cluster_name(groups)))?;
            let mut cluster = Recorders::groups(groups, 1, bench)?;
            cluster.write(&warm_up)?;
            let before = cluster.memory()?;
            cluster.write(&requests)?;
            // Rows are acknowledged before they are applied.
            bench.pause(Duration::from_millis(300))?;
            let by_recorder =
                cluster.memory()?.into_iter().zip(before).map(|(now, before)| now - before);
            growth[index].push(by_recorder.fold(0.0, f64::max));
        }
    }
    Ok(growth)
}
