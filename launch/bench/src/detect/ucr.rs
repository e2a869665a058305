//! The UCR anomaly archive: periodic series with one labelled anomaly each, scored by the volume
//! under the precision-recall surface (VUS-PR).
//!
//! A row's score comes from the rows up to it. The boards' methods see the whole series, so their
//! figures do not compare, and the peer is a random score.

use std::path::Path;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::scoring::{Detector, SECOND, timed};
use super::{fail, files, numbers, vus};
use crate::{BenchError, Figure};

/// A model learns the first of so many parts of a series.
const PARTS: usize = 5;

/// Scores the CSV files of a folder, whose columns are time, value and label.
pub fn run(folder: &Path, detector: Detector) -> Result<Vec<Figure>, BenchError> {
    let mut ours = 0.0;
    let mut random = 0.0;
    let mut rng = StdRng::seed_from_u64(1);
    let files = files(folder, ".csv");
    for file in &files {
        let rows = numbers(file, 1, 3)?;
        let values: Vec<f64> = rows.iter().map(|row| row[1]).collect();
        let labels: Vec<bool> = rows.iter().map(|row| row[2] > 0.5).collect();
        if !labels.contains(&true) {
            return Err(fail(format!("{}: the third column labels no row", file.display())));
        }

        let rows = timed(values.iter().map(|value| vec![*value]), SECOND);
        let mut scores = Vec::new();
        detector
            .follow(&rows, rows.len() / PARTS, &mut |_, watch| scores.push(watch.scores()[0]))?;

        let buffer = vus::buffer_of(&values);
        ours += vus::vus_pr(&scores, &labels, buffer);
        let scores: Vec<f64> = values.iter().map(|_| rng.random()).collect();
        random += vus::vus_pr(&scores, &labels, buffer);
    }
    if files.is_empty() {
        return Err(fail(format!("{} has no CSV file of time, value and label", folder.display())));
    }

    let name = format!("UCR, {} series: VUS-PR", files.len());
    let count = files.len() as f64;
    Ok(vec![Figure::of_runs(name, "", &[ours / count], "random scores", &[random / count])])
}
