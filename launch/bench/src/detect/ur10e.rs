//! A real UR10e at 100 rows a second: the runs in `dataset_ur10e` of Shamil Mamedov's
//! `dynamic_calibration`. Its efforts are the currents of the motors.
//!
//! Each run is healthy in itself. Some carry a load throughout, which is a fault to a model of the
//! arm without one.

use std::path::Path;

use tidewire_models::relations::TimedRow;
use tidewire_novelty::DEFAULT_SENSITIVITY;

use super::scoring::{SECOND, joint_names, percent_in_alarm, scan_untrained, train_named};
use super::{fail, files, read};
use crate::{BenchError, Figure};

const JOINTS: usize = 6;
/// A line begins with the time, the positions, the velocities and the currents.
const COLUMNS: usize = 1 + 3 * JOINTS;

const HEALTHY_FOLDERS: [&str; 3] = ["identification_data", "validation_data", "jointwise_motion"];
/// A model learns the first run. The second has other moves, and the third those of the first with
/// 2.8 kg more.
const TRAINING_RUN: &str = "identification_data/ur-20_02_19_14harm50sec.csv";
const OTHER_RUN: &str = "identification_data/ur-20_02_19_15harm50sec.csv";
const LOADED_RUN: &str = "identification_data/ur-20_02_19_14harm50secLoad.csv";

pub fn run(folder: &Path) -> Result<Vec<Figure>, BenchError> {
    let names = joint_names(JOINTS);
    // Fields with these names are not taken for joints.
    let nameless = vec![String::new(); names.len()];

    let runs: Vec<_> =
        HEALTHY_FOLDERS.iter().flat_map(|name| files(&folder.join(name), ".csv")).collect();
    let mut all_rows = 0.0;
    let mut sums = [0.0; 2];
    for file in &runs {
        let rows = read_run(file)?;
        all_rows += rows.len() as f64;
        for (sum, names) in sums.iter_mut().zip([&names, &nameless]) {
            *sum += rows.len() as f64 * percent_in_alarm(&rows, &scan_untrained(names, &rows));
        }
    }
    let name = format!("UR10e, {} healthy runs: rows in alarm", runs.len());
    let [as_arm, as_any] = sums.map(|sum| sum / all_rows);
    let mut figures = vec![Figure::of_runs(name, "%", &[as_arm], "not known as joints", &[as_any])];

    let model = train_named(&names, &read_run(&folder.join(TRAINING_RUN))?, None)?;
    for (what, file) in [("other moves", OTHER_RUN), ("an added load", LOADED_RUN)] {
        let rows = read_run(&folder.join(file))?;
        let found = model.scan("", &rows, DEFAULT_SENSITIVITY).map_err(fail)?;
        figures.push(Figure::of_runs(
            format!("UR10e, {what}: rows in alarm, trained"),
            "%",
            &[percent_in_alarm(&rows, &found)],
            "untrained",
            &[percent_in_alarm(&rows, &scan_untrained(&names, &rows))],
        ));
    }
    Ok(figures)
}

fn read_run(file: &Path) -> Result<Vec<TimedRow>, BenchError> {
    let mut rows: Vec<TimedRow> = Vec::new();
    for (number, line) in (1..).zip(read(file)?.lines()) {
        let cells = line.split(',').take(COLUMNS).filter_map(|cell| cell.parse().ok());
        let numbers: Vec<f64> = cells.collect();
        if numbers.len() < COLUMNS {
            return Err(fail(format!("{}:{number}: expected {COLUMNS} numbers", file.display())));
        }
        // One run has a garbled line, whose time is out of order.
        let time = (numbers[0] * SECOND as f64) as i64;
        if time > 0 && rows.last().is_none_or(|(last, _)| *last < time) {
            rows.push((time, numbers[1..].to_vec()));
        }
    }
    Ok(rows)
}
