//! The Numenta Anomaly Benchmark: early alarms in labelled windows count, and others cost.
//!
//! The score is that of A. Lavin and S. Ahmad, "Evaluating Real-Time Anomaly Detection Algorithms"
//! (2015): 100 for an alarm at the beginning of each window and no other, 0 for none at all.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_novelty::Kind;

use super::scoring::{Detector, SECOND};
use super::{fail, find, read};
use crate::{BenchError, Figure};

/// NAB weighs errors in three ways.
struct CostProfile {
    name: &'static str,
    false_alarm: f64,
    missed_window: f64,
    /// The best score on NAB's board.
    best_score: f64,
}

const PROFILES: [CostProfile; 3] = [
    CostProfile { name: "standard", false_alarm: 0.11, missed_window: 1.0, best_score: 74.9 },
    CostProfile {
        name: "low false alarms",
        false_alarm: 0.22,
        missed_window: 1.0,
        best_score: 65.1,
    },
    CostProfile { name: "low misses", false_alarm: 0.11, missed_window: 2.0, best_score: 80.4 },
];
const PEER: &str = "ARTime, whole set";

// Alarms do not count in the probationary period at the start of a series.
const PROBATION_SHARE: f64 = 0.15;
const MAX_PROBATION_ROWS: usize = 750;

struct LabelledSeries {
    /// Each row is a time in seconds, and a value.
    rows: Vec<(i64, f64)>,
    windows: Vec<LabelledWindow>,
}

/// Whether a finding begins with a row, and whether a silence ends with it.
struct RowAlarms {
    of_value: bool,
    of_silence: bool,
}

/// The rows in which an alarm is expected, both ends included.
#[derive(Clone, Copy)]
struct LabelledWindow {
    first: usize,
    last: usize,
}

pub fn run(data: &Path, labels: &Path, detector: Detector) -> Result<Vec<Figure>, BenchError> {
    let corpus = read_corpus(data, labels)?;
    let alarms: Vec<Vec<RowAlarms>> =
        corpus.iter().map(|series| series.alarms(detector)).collect::<Result<_, _>>()?;
    let windows = corpus.iter().map(|series| series.windows.len()).sum::<usize>() as f64;

    let figure = |profile: &CostProfile, counts_silences: bool| {
        let scores = corpus.iter().zip(&alarms).map(|(series, alarms)| {
            let counted =
                alarms.iter().map(|row| row.of_value || (counts_silences && row.of_silence));
            series.score(&Vec::from_iter(counted), profile)
        });
        // The raw score runs from minus this cost to 1 for each window.
        let cost_of_silence = profile.missed_window * windows;
        let score = 100.0 * (scores.sum::<f64>() + cost_of_silence) / (windows + cost_of_silence);
        let part = if counts_silences { "" } else { ", values only" };
        let name = format!("NAB, {} series: score, {}{part}", corpus.len(), profile.name);
        Figure::of_runs(name, "", &[score], PEER, &[profile.best_score])
    };
    let mut figures = Vec::from_iter(PROFILES.iter().map(|profile| figure(profile, true)));
    // Some series lack days of rows. Those outages are real, but NAB labels only values.
    figures.push(figure(&PROFILES[0], false));
    Ok(figures)
}

/// Reads the series that the file of labels names, as far as their folders exist.
fn read_corpus(data: &Path, labels: &Path) -> Result<Vec<LabelledSeries>, BenchError> {
    let labels: BTreeMap<String, Vec<(String, String)>> = serde_json::from_str(&read(labels)?)
        .map_err(|error| fail(format!("{}: {error}", labels.display())))?;
    let mut corpus = Vec::new();
    for (name, windows) in &labels {
        let (folder, file) =
            name.split_once('/').ok_or_else(|| fail(format!("no series {name}")))?;
        let Some(folder) = find(data, folder, super::MAX_DEPTH) else { continue };
        corpus.push(LabelledSeries::read(&folder.join(file), windows)?);
    }
    Ok(corpus)
}

impl LabelledSeries {
    /// `window_times` has the first and the last time of each window.
    fn read(file: &Path, window_times: &[(String, String)]) -> Result<Self, BenchError> {
        let invalid = |what: &str| fail(format!("{}: {what}", file.display()));
        let rows: Option<Vec<_>> = read(file)?.lines().skip(1).map(parse_row).collect();
        let rows = rows.ok_or_else(|| invalid("a line is no time and value"))?;

        let mut windows = Vec::new();
        for (first, last) in window_times {
            let (Some(first), Some(last)) = (row_at(&rows, first), row_at(&rows, last)) else {
                return Err(invalid("a window begins or ends at no row"));
            };
            windows.push(LabelledWindow { first, last });
        }
        Ok(Self { rows, windows })
    }

    fn probation_rows(&self) -> usize {
        ((PROBATION_SHARE * self.rows.len() as f64) as usize).min(MAX_PROBATION_ROWS)
    }

    /// Tells for each row what `tidewire detect` reports there.
    fn alarms(&self, detector: Detector) -> Result<Vec<RowAlarms>, BenchError> {
        let rows: Vec<_> =
            self.rows.iter().map(|(time, value)| (time * SECOND, vec![*value])).collect();
        let mut alarms = Vec::new();
        detector.follow(&rows, self.probation_rows(), &mut |ended, watch| {
            let of_silence = ended.iter().any(|finding| finding.kind == Kind::Silent);
            alarms.push(RowAlarms { of_value: watch.begun().next().is_some(), of_silence });
        })?;
        Ok(alarms)
    }

    fn score(&self, alarms: &[bool], profile: &CostProfile) -> f64 {
        let start = self.probation_rows();
        let mut best_by_window = vec![-profile.missed_window; self.windows.len()];
        let mut false_alarms = 0.0;
        for row in (start..alarms.len()).filter(|row| alarms[*row]) {
            if let Some(index) = self.windows.iter().position(|window| window.contains(row)) {
                best_by_window[index] = best_by_window[index].max(self.windows[index].reward(row));
            } else {
                let previous = self.windows.iter().rfind(|window| window.last < row);
                let penalty = previous.map_or(-1.0, |window| window.penalty_after(row));
                false_alarms += profile.false_alarm * penalty;
            }
        }

        // A window within the probationary period does not count.
        let counted =
            self.windows.iter().zip(&best_by_window).filter(|(window, _)| window.last >= start);
        counted.map(|(_, best)| best).sum::<f64>() + false_alarms
    }
}

impl LabelledWindow {
    fn contains(self, row: usize) -> bool {
        (self.first..=self.last).contains(&row)
    }

    /// An alarm earns 1 at the first row, and nearly nothing at the last.
    fn reward(self, row: usize) -> f64 {
        let place = -((self.last - row + 1) as f64) / (self.last - self.first + 1) as f64;
        scaled_sigmoid(place) / scaled_sigmoid(-1.0)
    }

    /// A false alarm counts nearly 0 just after the window, and -1 long after it.
    fn penalty_after(self, row: usize) -> f64 {
        scaled_sigmoid((row - self.last) as f64 / (self.last - self.first) as f64)
    }
}

/// This is 1 well before a window's end, 0 at it, and -1 well after it. `place` is the distance
/// from that end, in lengths of the window.
fn scaled_sigmoid(place: f64) -> f64 {
    if place > 3.0 { -1.0 } else { 2.0 / (1.0 + (5.0 * place).exp()) - 1.0 }
}

fn parse_row(line: &str) -> Option<(i64, f64)> {
    let (time, value) = line.split_once(',')?;
    Some((parse_seconds(time)?, value.parse().ok()?))
}

fn row_at(rows: &[(i64, f64)], time: &str) -> Option<usize> {
    let wanted = parse_seconds(time)?;
    rows.iter().position(|(time, _)| *time == wanted)
}

/// Parses `2014-04-01 00:05:00` into seconds since 1970. A fraction after it is ignored.
fn parse_seconds(text: &str) -> Option<i64> {
    let time: jiff::civil::DateTime = text.get(..19)?.parse().ok()?;
    Some(jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_second())
}
