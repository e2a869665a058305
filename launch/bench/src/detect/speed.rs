//! Measures the detectors' time for one value among 100 fields.

use std::time::Instant;

use tidewire_models::relations::TimedRow;
use tidewire_novelty::DEFAULT_SENSITIVITY;

use super::{fail, scoring};
use crate::{BenchError, Figure};

const FIELDS: usize = 100;
const ROWS_PER_SECOND: i64 = 100;

/// At this time for each value, such rows take a tenth of a core.
const BUDGET_US: f64 = 10.0;

const HISTORY_ROWS: usize = 4000;
const TIMED_ROWS: usize = 2000;

/// A live detector also gets its rows in batches.
const BATCH_ROWS: usize = 10;

pub fn run(runs: usize) -> Result<[Figure; 2], BenchError> {
    let rows = wandering_rows();
    let untrained = time_untrained(&rows, runs);
    let trained = time_model(rows, runs)?;

    let budget = vec![BUDGET_US; runs];
    let both = [("one value of one field", untrained), ("one value in a model", trained)];
    Ok(both.map(|(name, times)| {
        Figure::of_runs(name, "us", &times, "a tenth of a processor", &budget)
    }))
}

/// Each field decays towards 0, and gets noise from -1 to 1 out of a linear congruential generator.
fn wandering_rows() -> Vec<TimedRow> {
    let mut state = 1_u64;
    let mut values = vec![0.0; FIELDS];
    let mut rows = Vec::with_capacity(HISTORY_ROWS + TIMED_ROWS);
    for row in 0..HISTORY_ROWS + TIMED_ROWS {
        for value in &mut values {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            *value = 0.95 * *value + (state >> 40) as f64 / f64::from(1 << 23) - 1.0;
        }
        rows.push((row as i64 * scoring::SECOND / ROWS_PER_SECOND, values.clone()));
    }
    rows
}

fn time_untrained(rows: &[TimedRow], runs: usize) -> Vec<f64> {
    let (history, timed) = rows.split_at(HISTORY_ROWS);
    let mut warm = scoring::watch(FIELDS);
    warm.push_all(history, |_, _, _| {});

    let mut times = Vec::new();
    for _ in 0..runs {
        let mut watch = warm.clone();
        let begun = Instant::now();
        for batch in timed.chunks(BATCH_ROWS) {
            watch.push_all(batch, |_, _, _| {});
        }
        times.push(us_per_value(begun));
    }
    times
}

fn time_model(mut rows: Vec<TimedRow>, runs: usize) -> Result<Vec<f64>, BenchError> {
    // With a field that follows another on a curve, the model needs its networks.
    for (_, values) in &mut rows {
        for field in (1..FIELDS).step_by(2) {
            values[field] = values[field - 1].abs();
        }
    }
    let (history, timed) = rows.split_at(HISTORY_ROWS);
    let model = scoring::train(history)?;

    let mut times = Vec::new();
    for _ in 0..runs {
        let (_, mut residuals) = model.start("", 0, DEFAULT_SENSITIVITY);
        let begun = Instant::now();
        for batch in timed.chunks(BATCH_ROWS) {
            residuals.push_all(&model, batch).map_err(fail)?;
        }
        times.push(us_per_value(begun));
    }
    Ok(times)
}

fn us_per_value(begun: Instant) -> f64 {
    begun.elapsed().as_secs_f64() * 1e6 / (TIMED_ROWS * FIELDS) as f64
}
