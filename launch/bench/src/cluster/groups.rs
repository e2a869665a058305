//! Clusters of one, two and four groups, each group a single recorder.
//!
//! Requests go to all recorders in equal parts, and each has rows for every group.

use std::time::Duration;

use super::Scale;
use super::recorders::{Bench, Recorders, Requests, cpus};
use crate::tsdb::{Lines, Load};
use crate::{BenchError, Figure};

const GROUPS: [usize; 3] = [1, 2, 4];
/// Concurrent requests to each recorder: enough to keep it busy while some wait for other groups.
const CLIENTS: usize = 8;
/// Enough series for the hash to divide them evenly.
const HOSTS: usize = 4000;
/// The share of all CPUs that the largest cluster gets. With more, its recorders would compete with the clients and the kernel.
const CLUSTER_CPU_SHARE: f64 = 0.5;
const MAX_PREPARED_ROWS: usize = 1_000_000;

/// The values of all runs, for each of [`GROUPS`].
type Runs = [Vec<f64>; GROUPS.len()];
type Measure = fn(Scale, usize, &mut Bench<'_, '_>) -> Result<Runs, BenchError>;

fn share() -> f64 {
    cpus() * CLUSTER_CPU_SHARE / GROUPS[GROUPS.len() - 1] as f64
}

fn named(groups: usize) -> String {
    format!("{groups} group{}", if groups == 1 { "" } else { "s" })
}

pub fn measure(
    scale: Scale,
    runs: usize,
    only: &str,
    bench: &mut Bench<'_, '_>,
) -> Result<Vec<Figure>, BenchError> {
    let quota = format!(" with {:.2} CPUs each", share());
    let all: [(&str, &str, &'static str, Measure); 3] = [
        ("rows written", &quota, "1/s", writes),
        ("a scan of all rows", &quota, "ms", scans),
        ("memory for series on a recorder", "", "MiB", memory),
    ];
    let mut figures = Vec::new();
    for (what, quota, unit, measure) in all {
        let names = GROUPS.map(|groups| format!("{what}, {}{quota}", named(groups)));
        if names.iter().any(|name| name.contains(only)) {
            let values = measure(scale, runs, bench)?;
            let figure = |(name, own): (String, &Vec<f64>)| {
                Figure::of_runs(name, unit, own, "1 group", &values[0])
            };
            figures.extend(names.into_iter().zip(&values).map(figure));
        }
    }
    Ok(figures)
}

fn start(clients: usize, bench: &mut Bench<'_, '_>) -> Result<Vec<Recorders>, BenchError> {
    let start = |groups: &usize| {
        bench.step(&format!("a cluster of {} starts", named(*groups)))?;
        Recorders::groups(*groups, clients, bench)
    };
    GROUPS.iter().map(start).collect()
}

/// At least `rows` rows.
fn lines(hosts: usize, rows: usize) -> Lines {
    let load = Load { hosts, decimals: 2, ..Load::default() };
    let hours = (rows / hosts + 2) as f64 * f64::from(load.step) / 3600.0;
    Load { hours, ..load }.lines()
}

/// Rows per second. Each group gets the same number of rows, so that all clusters defer the same share of their flushing.
fn writes(scale: Scale, runs: usize, bench: &mut Bench<'_, '_>) -> Result<Runs, BenchError> {
    let mut clusters = start(CLIENTS, bench)?;
    let rows = GROUPS.map(|groups| groups * (scale.rows / 20));
    let mut lines = rows.map(|rows| lines(HOSTS, rows * (runs + 1)));
    let mut rates = Runs::default();
    for run in 0..=runs {
        for (at, cluster) in clusters.iter_mut().enumerate() {
            bench.step(&format!("writes, run {run} of {runs}: {}", named(GROUPS[at])))?;
            let rate = cluster.write(&Requests::take(&mut lines[at], rows[at]))?;
            // The first run is a warm-up.
            match run {
                0 => cluster.set_quota(share())?,
                _ => rates[at].push(rate),
            }
        }
    }
    for (cluster, rows) in clusters.iter_mut().zip(rows) {
        cluster.set_quota(cpus())?;
        cluster.expect_rows(rows * (runs + 1))?;
    }
    Ok(rates)
}

/// Milliseconds for a query over the same rows.
fn scans(scale: Scale, runs: usize, bench: &mut Bench<'_, '_>) -> Result<Runs, BenchError> {
    let mut clusters = start(CLIENTS, bench)?;
    let rows = scale.rows / 2;
    let mut lines = lines(HOSTS, rows);
    for first in (0..rows).step_by(MAX_PREPARED_ROWS) {
        bench.step(&format!("{first} of {rows} rows are loaded"))?;
        let requests = Requests::take(&mut lines, MAX_PREPARED_ROWS.min(rows - first));
        clusters.iter_mut().try_for_each(|cluster| cluster.write(&requests).map(drop))?;
    }
    bench.step("the recorders flush their files")?;
    bench.pause(scale.rest)?;
    for cluster in &mut clusters {
        cluster.expect_rows(rows)?;
        cluster.scan()?;
        cluster.set_quota(share())?;
    }
    let mut times = Runs::default();
    for run in 1..=runs {
        for (at, cluster) in clusters.iter_mut().enumerate() {
            bench.step(&format!("scans, run {run} of {runs}: {}", named(GROUPS[at])))?;
            cluster.await_idle(bench)?;
            times[at].push(cluster.scan()?);
        }
    }
    Ok(times)
}

/// The MiB by which the same new series enlarge the recorder that grows most. Each run has new clusters.
fn memory(scale: Scale, runs: usize, bench: &mut Bench<'_, '_>) -> Result<Runs, BenchError> {
    let series = (scale.rows / 25).max(1);
    // Rows of few series first, so that buffers for requests do not count.
    let warm_up = Requests::take(&mut lines(100, series / 4), series / 4);
    let requests = Requests::take(&mut lines(series, series), series);
    let mut growth = Runs::default();
    for run in 1..=runs {
        for (at, groups) in GROUPS.into_iter().enumerate() {
            bench.step(&format!("memory, run {run} of {runs}: {}", named(groups)))?;
            let mut cluster = Recorders::groups(groups, 1, bench)?;
            cluster.write(&warm_up)?;
            let before = cluster.memory()?;
            cluster.write(&requests)?;
            // Rows are acknowledged before they are applied.
            bench.pause(Duration::from_millis(300))?;
            let each = cluster.memory()?.into_iter().zip(before).map(|(now, before)| now - before);
            growth[at].push(each.fold(0.0, f64::max));
        }
    }
    Ok(growth)
}
