//! One replica group of two and three recorders beside one recorder.
//!
//! At the end, one and three recorders write for longer on all CPUs together.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Duration;

use super::recorders::{ClusterBench, Recorders, Requests, cpus};
use crate::tsdb::{Lines, Load};
use crate::{BenchError, Figure};

/// Concurrent requests, over all recorders.
const CLIENTS: usize = 12;
const ROWS_PER_RUN: usize = 300_000;
/// Rows of a long run, during which recorders flush files; with fewer rows they defer that.
const ROWS_PER_LONG_RUN: usize = 3_000_000;
/// These runs are not measured, because queries over few rows are not distributed.
const WARM_UP_RUNS: usize = 5;
const PAUSE: Duration = Duration::from_secs(2);
/// The share of all CPUs that is left to the clients.
const CLIENT_CPU_SHARE: f64 = 0.1;

/// Returns the CPUs of one recorder: a third of those that the clients leave.
fn share() -> f64 {
    cpus() * (1.0 - CLIENT_CPU_SHARE) / 3.0
}

fn group_name(size: usize, cores: f64) -> String {
    format!("{size} with {cores:.1} processors each")
}

fn rate_name(recorders: &str) -> String {
    format!("rows written, {recorders}")
}

fn query_name(size: usize) -> String {
    format!("a question about all rows, {}", group_name(size, share()))
}

fn long_name(size: usize) -> String {
    format!("rows written for longer, {size} on this machine")
}

/// The names of all measurements.
pub fn names() -> impl Iterator<Item = String> {
    let quotas = [(1, share()), (2, share()), (3, share()), (1, 1.0), (1, cpus())];
    let rates = quotas.map(|(size, cores)| rate_name(&group_name(size, cores)));
    rates.into_iter().chain((1..=3).map(query_name)).chain([1, 3].map(long_name))
}

pub fn measure(runs: usize, bench: &mut ClusterBench<'_, '_>) -> Result<Vec<Figure>, BenchError> {
    let mut groups = BTreeMap::new();
    for size in 1..=3 {
        bench.step(&format!("{size} of 3 groups starts"))?;
        groups.insert(size, Recorders::replicas(size, CLIENTS / size, bench)?);
    }
    // A separate recorder, so that all queried groups have the same rows.
    let mut alone = Recorders::replicas(1, CLIENTS, bench)?;
    let mut lines = enough_lines(runs);

    for _ in 0..WARM_UP_RUNS {
        let requests = Requests::take(&mut lines, ROWS_PER_RUN);
        for group in groups.values_mut() {
            group.write(&requests)?;
        }
    }

    let mut figures = measure_with_quotas(runs, &mut groups, &mut alone, &mut lines, bench)?;
    let three = groups.get_mut(&3).expect("it was started");
    figures.extend(measure_long_writes(runs, &mut alone, three, &mut lines, bench)?);
    Ok(figures)
}

fn enough_lines(runs: usize) -> Lines {
    let load = Load { decimals: 2, ..Load::default() };
    let rows = (runs * 3 + WARM_UP_RUNS) * ROWS_PER_RUN + 2 * (runs + 1) * ROWS_PER_LONG_RUN;
    let hours = rows as f64 / load.hosts as f64 * f64::from(load.step) / 3600.0 + 1.0;
    Load { hours, ..load }.lines()
}

/// Measures writes and a query on the `groups`, whose keys are their sizes, and writes with larger
/// quotas on the recorder that is `alone`.
fn measure_with_quotas(
    runs: usize,
    groups: &mut BTreeMap<usize, Recorders>,
    alone: &mut Recorders,
    lines: &mut Lines,
    bench: &mut ClusterBench<'_, '_>,
) -> Result<Vec<Figure>, BenchError> {
    let share = share();
    let mut rates_by_name: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    let mut query_ms: BTreeMap<usize, Vec<f64>> = BTreeMap::new();
    for run in 1..=runs {
        let requests = Requests::take(lines, ROWS_PER_RUN);
        for (size, group) in groups.iter_mut() {
            group.set_quota(share)?;
            bench.step(&format!("run {run} of {runs}: {}", group_name(*size, share)))?;
            let rate = group.write(&requests)?;
            rates_by_name.entry(group_name(*size, share)).or_default().push(rate);
            sleep(PAUSE);
            query_ms.entry(*size).or_default().push(group.scan()?);
        }
        for cores in [1.0, cpus()] {
            let requests = Requests::take(lines, ROWS_PER_RUN);
            alone.set_quota(cores)?;
            bench.step(&format!("run {run} of {runs}: {}", group_name(1, cores)))?;
            rates_by_name.entry(group_name(1, cores)).or_default().push(alone.write(&requests)?);
            sleep(PAUSE);
        }
    }

    let baseline = rates_by_name.get(&group_name(1, share)).cloned().unwrap_or_default();
    let rates = rates_by_name
        .iter()
        .map(|(name, rates)| Figure::of_runs(rate_name(name), "1/s", rates, "1 alone", &baseline));
    let times = query_ms.iter().map(|(size, times)| {
        Figure::of_runs(query_name(*size), "ms", times, "1 alone", &query_ms[&1])
    });
    Ok(rates.chain(times).collect())
}

/// Measures one recorder and a group of three on all CPUs.
fn measure_long_writes(
    runs: usize,
    alone: &mut Recorders,
    three: &mut Recorders,
    lines: &mut Lines,
    bench: &mut ClusterBench<'_, '_>,
) -> Result<Vec<Figure>, BenchError> {
    let mut rates_by_size: BTreeMap<usize, Vec<f64>> = BTreeMap::new();
    for run in 0..=runs {
        for (size, group) in [(1, &mut *alone), (3, &mut *three)] {
            let requests = Requests::take(lines, ROWS_PER_LONG_RUN);
            group.set_quota(cpus())?;
            bench.step(&format!("long run {run} of {runs}: {size} on this machine"))?;
            let rate = group.write(&requests)?;
            // The first run is a warm-up.
            if run > 0 {
                rates_by_size.entry(size).or_default().push(rate);
            }
        }
    }
    let figures = rates_by_size.iter().map(|(size, rates)| {
        Figure::of_runs(long_name(*size), "1/s", rates, "1 on this machine", &rates_by_size[&1])
    });
    Ok(figures.collect())
}
