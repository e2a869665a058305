//! Tests on SKAB, a public data set of a water circuit: models learn its anomaly-free recording,
//! and are judged on its experiments with labelled faults.
//!
//! Each experiment runs under conditions of its own, so it counts as a new series: the first
//! windows calibrate it, and only what comes after is judged. Metrics: area under the ROC curve
//! over the seconds (no threshold), and F1 with the threshold that training fixed, without point
//! adjustment.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::common::*;
use tidewire_models::{FitOptions, Kind, Model, Scorer, TrainingSet};
use tidewire_stream::{Row, SeriesKey, WindowSpec};

const SECOND: i64 = 1_000_000_000;
const SENSORS: [&str; 8] =
    ["acc1", "acc2", "current", "pressure", "temp", "thermo", "voltage", "flow"];

/// The name of the series that the judged models learn.
const TRAINED_SERIES: &str = "anomaly-free";

fn window() -> WindowSpec {
    WindowSpec { length: 32, hop: 2, lateness: 0, ..WindowSpec::default() }
}

fn fit_options() -> FitOptions {
    FitOptions { epochs: 12, ..FitOptions::default() }
}

fn set_of_series(name: &str, rows: &[Row]) -> TrainingSet {
    training_set(&SENSORS, &window(), &[(&SeriesKey::new("t", name, ""), rows)])
}

fn fit(kind: Kind, set: &TrainingSet, options: &FitOptions) -> Model {
    Model::train(model_spec(kind, &window()), set, options, &mut |_| {}).unwrap()
}

/// Returns a row for each second, and whether it is labelled faulty. The columns are the time, the
/// eight sensors and, in an experiment, the label.
fn read_csv(path: &Path) -> (Vec<Row>, Vec<bool>) {
    let text = std::fs::read_to_string(path).unwrap();
    let mut rows = Vec::new();
    let mut labels = Vec::new();
    for (second, line) in text.lines().skip(1).enumerate() {
        let cells: Vec<&str> = line.split(';').collect();
        let values = cells[1..9].iter().map(|cell| cell.parse().unwrap()).collect();
        rows.push(Row { time: second as i64 * SECOND, sequence: second as u64 + 1, values });
        labels.push(cells.get(9).is_some_and(|cell| cell.starts_with('1')));
    }
    (rows, labels)
}

/// The area under the ROC curve: the probability that a faulty second scores above a normal one.
fn auc(scores: &[f64], labels: &[bool]) -> f64 {
    let mut order: Vec<usize> = (0..scores.len()).collect();
    order.sort_by(|a, b| scores[*a].total_cmp(&scores[*b]));

    // This is the Mann-Whitney statistic. Equal scores share the mean of their ranks.
    let mut rank_sum = 0.0;
    let mut tie_start = 0;
    while tie_start < order.len() {
        let mut tie_end = tie_start;
        while tie_end < order.len() && scores[order[tie_end]] == scores[order[tie_start]] {
            tie_end += 1;
        }
        let rank = (tie_start + tie_end + 1) as f64 / 2.0;
        rank_sum +=
            rank * order[tie_start..tie_end].iter().filter(|index| labels[**index]).count() as f64;
        tie_start = tie_end;
    }

    let positive = labels.iter().filter(|label| **label).count() as f64;
    let negative = labels.len() as f64 - positive;
    (rank_sum - positive * (positive + 1.0) / 2.0) / (positive * negative)
}

/// The confusion matrix of alarms and labels.
#[derive(Default)]
struct Counts {
    hit: f64,
    false_alarm: f64,
    missed: f64,
    true_negative: f64,
}

impl Counts {
    fn add(&mut self, is_alarm: bool, is_faulty: bool) {
        match (is_alarm, is_faulty) {
            (true, true) => self.hit += 1.0,
            (true, false) => self.false_alarm += 1.0,
            (false, true) => self.missed += 1.0,
            (false, false) => self.true_negative += 1.0,
        }
    }

    fn f1(&self) -> f64 {
        2.0 * self.hit / (2.0 * self.hit + self.false_alarm + self.missed)
    }

    /// The share of normal seconds that are called faulty.
    fn false_alarm_rate(&self) -> f64 {
        self.false_alarm / (self.false_alarm + self.true_negative)
    }
}

fn experiment_files(skab: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = ["valve1", "other"]
        .iter()
        .flat_map(|folder| {
            std::fs::read_dir(skab.join(folder)).unwrap().map(|entry| entry.unwrap().path())
        })
        .collect();
    files.sort();
    files
}

/// Returns the score of each judged window as a multiple of the threshold, and its label.
fn score_experiment(model: &Arc<Model>, file: &Path, series: &str) -> (Vec<f64>, Vec<bool>) {
    let (rows, labels) = read_csv(file);
    let windows = cut_windows(&SeriesKey::new("t", series, ""), &rows, &window());
    let scores = Scorer::new(model.clone()).score(&windows).unwrap();
    let judged = windows.iter().zip(&scores).filter_map(|(window, score)| {
        let score = score.as_ref().filter(|score| score.kind != Kind::Flatline)?;
        Some((score.ratio(), labels[(window.end / SECOND) as usize]))
    });
    judged.unzip()
}

#[derive(Debug)]
struct Quality {
    mean_auc: f64,
    f1: f64,
    false_alarm_rate: f64,
}

/// Trains a model and judges it on the experiments. Each is scored as the series `series`, or
/// else under the name of its file.
fn judge(skab: &Path, kind: Kind, series: Option<&str>) -> Quality {
    let (healthy, _) = read_csv(&skab.join("anomaly-free/anomaly-free.csv"));
    let model = Arc::new(fit(kind, &set_of_series(TRAINED_SERIES, &healthy), &fit_options()));

    let mut areas = Vec::new();
    let mut total = Counts::default();
    for file in &experiment_files(skab) {
        let path = file.display().to_string();
        let (ratios, labels) = score_experiment(&model, file, series.unwrap_or(&path));
        let mut counts = Counts::default();
        for (ratio, is_faulty) in ratios.iter().zip(&labels) {
            let is_alarm = *ratio > 1.0;
            counts.add(is_alarm, *is_faulty);
            total.add(is_alarm, *is_faulty);
        }
        let area = auc(&ratios, &labels);
        let name = file.strip_prefix(skab).unwrap().display();
        println!(
            "{kind:>12} {name:<14} AUC {area:.3}  F1 {:.3}  (of {} windows)",
            counts.f1(),
            labels.len()
        );
        areas.push(area);
    }

    let mean = areas.iter().sum::<f64>() / areas.len() as f64;
    let f1 = total.f1();
    let false_alarms = total.false_alarm_rate();
    let same_name = series.is_some();
    println!(
        "{kind:>12} mean AUC {mean:.3}, F1 over all {f1:.3}, false alarms {false_alarms:.3}, same name {same_name}"
    );
    Quality { mean_auc: mean, f1, false_alarm_rate: false_alarms }
}

#[test]
fn faults_of_a_water_circuit_are_distinguished_from_normal_running() {
    let Some(skab) = tidewire_skip::public_data("skab") else { return };
    for kind in [Kind::Pca, Kind::Autoencoder] {
        let new = judge(&skab, kind, None);
        assert!(new.mean_auc > 0.7, "{kind}: {new:?}");
        assert!(new.f1 > 0.5, "{kind}: {new:?}");

        // A machine that is known by name and runs otherwise than it did is no fault.
        let known = judge(&skab, kind, Some(TRAINED_SERIES));
        assert!(known.f1 > 0.5, "{kind}: {known:?}");
        assert!(known.false_alarm_rate < new.false_alarm_rate + 0.1, "{kind}: {known:?}");
    }
}

/// Trains on five minutes of an experiment, starting from the weights of `other`. Returns the error
/// relative to a start from scratch, as the geometric mean over experiments and seeds.
fn warm_start_error(skab: &Path, other: &Model) -> f64 {
    let mut sum = 0.0;
    let mut count = 0.0;
    for file in 0..8 {
        let (rows, _) = read_csv(&skab.join(format!("valve1/{file}.csv")));
        let set = set_of_series("new", &rows[..300]);
        for seed in 1..=3 {
            let from = Some(other.weights_for(SENSORS.len(), window().length).unwrap());
            let options = FitOptions { seed, from, ..fit_options() };
            let start = fit(Kind::Autoencoder, &set, &options).start().unwrap();
            sum += (start.error / start.own_error).ln();
            count += 1.0;
        }
    }
    (sum / count).exp()
}

/// Reorders each field on its own by strides of large primes, so that no pattern remains.
fn shuffle_values(healthy: &[Row]) -> Vec<Row> {
    let mut shuffled = healthy.to_vec();
    let count = healthy.len();
    for (index, row) in shuffled.iter_mut().enumerate() {
        row.values = (0..8)
            .map(|field| healthy[(index * 7919 + field * 104_729) % count].values[field])
            .collect();
    }
    shuffled
}

#[test]
fn the_same_machine_on_another_day_is_a_better_start_than_noise() {
    let Some(skab) = tidewire_skip::public_data("skab") else { return };
    let trained =
        |rows: &[Row]| fit(Kind::Autoencoder, &set_of_series("before", rows), &fit_options());
    let (healthy, _) = read_csv(&skab.join("anomaly-free/anomaly-free.csv"));

    let sister = warm_start_error(&skab, &trained(&healthy));
    let control = warm_start_error(&skab, &trained(&shuffle_values(&healthy)));

    println!(
        "error beside that from nothing: {sister:.3} with the same machine, {control:.3} with noise"
    );
    assert!(sister < 0.9 && sister < control, "{sister:.3} {control:.3}");
}
