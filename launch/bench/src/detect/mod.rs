//! Detection and forecasts on public data sets, beside a baseline that ignores the data.
//!
//! Each result has a trivial baseline beside it: a method that is no better has learned nothing.
//! Labels are those of the data sets' authors.

pub mod bolt;
mod ett;
mod nab;
mod skab;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use tidewire_novelty::{Field, FieldOptions};

use crate::{BenchError, Figure};

/// How deep below the given folder data sets are searched.
const MAX_DEPTH: usize = 4;

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "detect", what: what.to_string() }
}

/// Runs the measurements whose name contains `only`, on NAB, SKAB and ETT as found in a folder.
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
    if labels.is_none() && valves.is_none() && loads.is_none() {
        let what = format!(
            "{} has none of the public data: get https://github.com/numenta/NAB, https://github.com/waico/SKAB or https://github.com/zhouhaoyi/ETDataset, and name the folder with --data",
            data.display()
        );
        return Err(fail(what));
    }
    let mut figures = Vec::new();
    if let Some(labels) = labels {
        progress("NAB");
        figures.extend(nab::run(data, &labels)?);
    }
    if let Some(valves) = valves.as_deref().and_then(Path::parent) {
        progress("SKAB");
        figures.extend(skab::run(valves)?);
    }
    if let Some(loads) = loads {
        progress("ETTh1");
        figures.extend(ett::run(&loads)?);
    }
    progress("speed");
    figures.push(speed(runs));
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

/// Parses `2014-04-01 00:05:00` into seconds since 1970. A fraction after it is ignored.
fn seconds(text: &str) -> Option<i64> {
    let time: jiff::civil::DateTime = text.get(..19)?.parse().ok()?;
    Some(jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_second())
}

/// The time per value of one field, beside the budget for 100 fields at 100 Hz: a tenth of a CPU.
fn speed(runs: usize) -> Figure {
    const VALUES: u64 = 50_000;
    let once = || {
        let (mut field, mut seed, mut value) = (Field::new(FieldOptions::default()), 1u64, 0.0);
        let begun = Instant::now();
        for _ in 0..VALUES {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            value = 0.95 * value + (seed >> 40) as f64 / f64::from(1 << 23) - 1.0;
            field.push(value);
        }
        begun.elapsed().as_secs_f64() * 1e6 / VALUES as f64
    };
    let ours: Vec<f64> = (0..runs).map(|_| once()).collect();
    Figure::of_runs(
        "one value of one field",
        "us",
        &ours,
        "a tenth of a processor",
        &vec![10.0; runs],
    )
}

#[cfg(test)]
mod tests {
    use super::seconds;

    #[test]
    fn times_are_as_far_apart_as_they_are() {
        let apart = |one: &str, other: &str| seconds(other).unwrap() - seconds(one).unwrap();
        assert_eq!(apart("2016-02-28 23:59:59", "2016-03-01 00:00:00"), 86_401);
        assert_eq!(apart("2014-12-31 00:00:00", "2015-01-01 00:05:00"), 86_700);
        assert_eq!(seconds("time"), None);
    }
}
