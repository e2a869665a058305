//! Detection and forecasts on public data sets, beside the best published result or a baseline.
//!
//! Labels are those of the data sets' authors.

mod asd;
pub mod bolt;
mod ett;
mod forecast;
mod nab;
mod scoring;
mod skab;
mod tep;
mod ucr;
mod vus;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::{BenchError, Figure};
use scoring::Detector;

/// How deep below the given folder data sets are searched.
const MAX_DEPTH: usize = 4;

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "detect", what: what.to_string() }
}

/// Runs the measurements whose name contains `only`, on the data sets that a folder has.
///
/// # Errors
/// It has none of them, or a file is not in its published format.
pub fn run(
    data: &Path,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let find = |name: &str| find(data, name, MAX_DEPTH);
    let labels = find("combined_windows.json").or_else(|| find("windows.json"));
    let (valves, loads) = (find("anomaly-free"), find("ETTh1.csv"));
    let servers = asd::files(data, MAX_DEPTH);
    let (plant, periodic) = (find("d00.dat"), find("ucr"));
    let sets = [&labels, &valves, &loads, &plant, &periodic];
    if sets.iter().all(|it| it.is_none()) && servers.is_empty() {
        let what = format!(
            "{} has none of the public data: get https://github.com/numenta/NAB, https://github.com/waico/SKAB or https://github.com/zhouhaoyi/ETDataset, and name the folder with --data",
            data.display()
        );
        return Err(fail(what));
    }
    let mut figures = Vec::new();
    // A filter that names one set skips the others.
    let names = ["NAB", "SKAB", "Tennessee", "UCR", "ETT", "ASD", "Bolt", "one value"];
    let wanted = |own: &str| names.iter().all(|name| *name == own || !only.contains(name));
    if let Some(labels) = labels.filter(|_| wanted("NAB")) {
        progress("NAB");
        figures.extend(Detector::both(|detector| nab::run(data, &labels, detector))?);
    }
    if let Some(valves) = valves.as_deref().and_then(Path::parent).filter(|_| wanted("SKAB")) {
        progress("SKAB");
        figures.extend(Detector::both(|detector| skab::run(valves, detector))?);
    }
    if let Some(plant) = plant.as_deref().and_then(Path::parent).filter(|_| wanted("Tennessee")) {
        progress("Tennessee Eastman");
        figures.extend(Detector::both(|detector| tep::run(plant, detector))?);
    }
    if let Some(periodic) = periodic.filter(|_| wanted("UCR")) {
        progress("UCR");
        figures.extend(Detector::both(|detector| ucr::run(&periodic, detector))?);
    }
    if let Some(loads) = loads {
        progress("ETTh1");
        figures.extend(ett::run(&loads, only)?);
    }
    if !servers.is_empty() {
        progress("ASD");
        figures.extend(asd::run(&servers, only)?);
    }
    if wanted("one value") {
        progress("speed");
        figures.extend(speed(runs)?);
    }
    figures.retain(|figure| figure.name.contains(only));
    Ok(figures)
}

/// A file or folder of this name.
fn find(dir: &Path, name: &str, depth: usize) -> Option<PathBuf> {
    let own = dir.join(name);
    if own.exists() {
        return Some(own);
    }
    let mut below: Vec<PathBuf> = fs::read_dir(dir).ok()?.flatten().map(|it| it.path()).collect();
    below.sort();
    let folders = below.iter().filter(|path| path.is_dir());
    folders.filter(|_| depth > 0).find_map(|dir| find(dir, name, depth - 1))
}

fn read(file: &Path) -> Result<String, BenchError> {
    fs::read_to_string(file).map_err(|error| fail(format!("{}: {error}", file.display())))
}

/// The files of a folder whose names end so, in order. A missing folder has none.
fn files(folder: &Path, end: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
    let mut files: Vec<PathBuf> = all.filter(|it| it.to_string_lossy().ends_with(end)).collect();
    files.sort();
    files
}

/// The lines of a file after its header, each with `width` numbers between commas or spaces.
fn numbers(file: &Path, header: usize, width: usize) -> Result<Vec<Vec<f64>>, BenchError> {
    let parse = |(at, line): (usize, &str)| {
        let cells = line.split([',', ' ', '\t']).filter(|cell| !cell.is_empty());
        let row: Option<Vec<f64>> = cells.map(|cell| cell.parse().ok()).collect();
        let error = || fail(format!("{}:{}: expected {width} numbers", file.display(), at + 1));
        row.filter(|row| row.len() == width).ok_or_else(error)
    };
    let text = read(file)?;
    text.lines()
        .enumerate()
        .skip(header)
        .filter(|(_, it)| !it.trim().is_empty())
        .map(parse)
        .collect()
}

/// Parses `2014-04-01 00:05:00` into seconds since 1970. A fraction after it is ignored.
fn seconds(text: &str) -> Option<i64> {
    let time: jiff::civil::DateTime = text.get(..19)?.parse().ok()?;
    Some(jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_second())
}

/// The time per value among 100 fields, beside their budget at 100 Hz: a tenth of a core.
fn speed(runs: usize) -> Result<[Figure; 2], BenchError> {
    const FIELDS: usize = 100;
    // The first rows fill the history. The others are timed, in batches as a live detector's.
    const ROWS: (usize, usize) = (4000, 2000);
    const BATCH_ROWS: usize = 10;
    let (mut seed, mut values) = (1u64, vec![0.0; FIELDS]);
    let row = |row: usize| {
        for value in &mut values {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            *value = 0.95 * *value + (seed >> 40) as f64 / f64::from(1 << 23) - 1.0;
        }
        (row as i64 * scoring::SECOND / 100, values.clone())
    };
    let rows: Vec<(i64, Vec<f64>)> = (0..ROWS.0 + ROWS.1).map(row).collect();
    let mut warm = scoring::watch(FIELDS);
    warm.push_all(&rows[..ROWS.0], |_, _, _| {});
    let once = || {
        let (mut watch, begun) = (warm.clone(), Instant::now());
        rows[ROWS.0..].chunks(BATCH_ROWS).for_each(|rows| watch.push_all(rows, |_, _, _| {}));
        begun.elapsed().as_secs_f64() * 1e6 / (ROWS.1 * FIELDS) as f64
    };
    let ours: Vec<f64> = (0..runs).map(|_| once()).collect();

    // With a field that follows another on a curve, the model needs its networks.
    let mut rows = rows;
    for (_, values) in &mut rows {
        for field in (1..FIELDS).step_by(2) {
            values[field] = values[field - 1].abs();
        }
    }
    let model = scoring::train(&rows[..ROWS.0])?;
    let mut of_model = Vec::new();
    for _ in 0..runs {
        let (_, mut residuals) = model.start("", 0, tidewire_novelty::DEFAULT_SENSITIVITY);
        let begun = Instant::now();
        for batch in rows[ROWS.0..].chunks(BATCH_ROWS) {
            residuals.push_all(&model, batch).map_err(fail)?;
        }
        of_model.push(begun.elapsed().as_secs_f64() * 1e6 / (ROWS.1 * FIELDS) as f64);
    }
    let both = [("one value of one field", ours), ("one value in a model", of_model)];
    Ok(both.map(|(name, times)| {
        Figure::of_runs(name, "us", &times, "a tenth of a processor", &vec![10.0; runs])
    }))
}
