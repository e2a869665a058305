//! The Numenta Anomaly Benchmark: early alarms in labelled windows count, and others cost.
//!
//! The score is that of A. Lavin and S. Ahmad, "Evaluating Real-Time Anomaly Detection Algorithms" (2015): 100 for an alarm at the
//! beginning of each window and no other, 0 for none at all.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_novelty::Kind;

use super::scoring::{Detector, SECOND};
use super::{fail, find, read, seconds};
use crate::{BenchError, Figure};

/// The costs of a false alarm and of a missed window, and the best score on NAB's board.
const PROFILES: [(&str, f64, f64, f64); 3] = [
    ("standard", 0.11, 1.0, 74.9),
    ("low false alarms", 0.22, 1.0, 65.1),
    ("low misses", 0.11, 2.0, 80.4),
];
const PEER: &str = "ARTime, whole set";

/// The probationary period, whose alarms do not count: its share of a series, and its maximum rows.
const PROBATION: (f64, f64) = (0.15, 750.0);

/// A series: its values with their times, and the rows of its windows, both ends included.
struct Series {
    rows: Vec<(i64, f64)>,
    windows: Vec<(usize, usize)>,
}

pub fn run(data: &Path, labels: &Path, detector: Detector) -> Result<Vec<Figure>, BenchError> {
    let labels: BTreeMap<String, Vec<(String, String)>> = serde_json::from_str(&read(labels)?)
        .map_err(|error| fail(format!("{}: {error}", labels.display())))?;
    let mut all = Vec::new();
    for (name, windows) in &labels {
        let (folder, file) =
            name.split_once('/').ok_or_else(|| fail(format!("no series {name}")))?;
        let Some(folder) = find(data, folder, super::MAX_DEPTH) else { continue };
        all.push(series(&folder.join(file), windows)?);
    }
    let alarms: Vec<Vec<bool>> =
        all.iter().map(|own| alarms(own, detector)).collect::<Result<_, _>>()?;
    let windows = all.iter().map(|own| own.windows.len()).sum::<usize>() as f64;
    let figures = PROFILES.map(|(profile, vain, missed, peer)| {
        let own = all.iter().zip(&alarms).map(|(own, alarms)| own.score(alarms, vain, missed));
        let score = 100.0 * (own.sum::<f64>() + missed * windows) / (windows + missed * windows);
        let name = format!("NAB, {} series: score, {profile}", all.len());
        Figure::of_runs(name, "", &[score], PEER, &[peer])
    });
    Ok(figures.into())
}

fn series(file: &Path, windows: &[(String, String)]) -> Result<Series, BenchError> {
    let text = read(file)?;
    let rows = text.lines().skip(1).map(|line| {
        let (time, value) = line.split_once(',')?;
        Some((seconds(time)?, value.parse().ok()?))
    });
    let rows: Option<Vec<(i64, f64)>> = rows.collect();
    let rows =
        rows.ok_or_else(|| fail(format!("{}: a line is no time and value", file.display())))?;
    let row = |time: &str| {
        let time = seconds(time)?;
        rows.iter().position(|(own, _)| *own == time)
    };
    let windows = windows.iter().map(|(first, last)| Some((row(first)?, row(last)?)));
    let windows: Option<Vec<_>> = windows.collect();
    let windows = windows
        .ok_or_else(|| fail(format!("{}: a window begins or ends at no row", file.display())))?;
    Ok(Series { rows, windows })
}

/// The rows at which `tidewire detect` reports the beginning of a finding of any kind.
fn alarms(series: &Series, detector: Detector) -> Result<Vec<bool>, BenchError> {
    let rows: Vec<_> =
        series.rows.iter().map(|(time, value)| (time * SECOND, vec![*value])).collect();
    let mut alarms = Vec::new();
    detector.follow(&rows, series.probation() as usize, &mut |ended, watch| {
        alarms
            .push(watch.begun().next().is_some() || ended.iter().any(|it| it.kind == Kind::Silent));
    })?;
    Ok(alarms)
}

/// NAB's scaled sigmoid: 1 well before a window's end, 0 at it, and -1 well after it.
fn early(place: f64) -> f64 {
    if place > 3.0 { -1.0 } else { 2.0 / (1.0 + (5.0 * place).exp()) - 1.0 }
}

impl Series {
    fn probation(&self) -> f64 {
        (PROBATION.0 * self.rows.len() as f64).floor().min(PROBATION.1)
    }

    fn score(&self, alarms: &[bool], vain: f64, missed: f64) -> f64 {
        let start = self.probation();
        let mut best = vec![-missed; self.windows.len()];
        let mut cost = 0.0;
        for (row, _) in
            alarms.iter().enumerate().filter(|(row, alarm)| **alarm && *row as f64 >= start)
        {
            if let Some(at) =
                self.windows.iter().position(|(first, last)| (*first..=*last).contains(&row))
            {
                let (first, last) = self.windows[at];
                let place = -((last - row + 1) as f64) / (last - first + 1) as f64;
                best[at] = best[at].max(early(place) / early(-1.0));
                continue;
            }
            let before = self.windows.iter().rfind(|(_, last)| *last < row);
            cost += vain
                * before.map_or(-1.0, |(first, last)| {
                    early((row - last) as f64 / (last - first) as f64)
                });
        }
        // A window within the probationary period does not count.
        let counts = |(_, last): &&(usize, usize)| *last as f64 >= start;
        let sum: f64 = self
            .windows
            .iter()
            .zip(&best)
            .filter(|(own, _)| counts(own))
            .map(|(_, best)| best)
            .sum();
        sum + cost
    }
}
