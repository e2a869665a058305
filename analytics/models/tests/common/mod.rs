//! Fixtures for the models that score windows: a simulated pump, and the steps of training.

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_models::{FitOptions, Kind, Model, ModelSpec, TrainingSet};
use tidewire_stream::{Row, SeriesKey, SeriesProfile, Window, WindowSpec, Windows};

/// A millisecond in nanoseconds.
pub const MS: i64 = 1_000_000;

pub fn noise(rng: &mut StdRng) -> f64 {
    // Sum of uniforms: near enough to normal, with unit deviation.
    (0..12).map(|_| rng.random_range(0.0..1.0)).sum::<f64>() - 6.0
}

/// Three axes of a pump at 1 kHz: shaft harmonics that wander, resonance, noise. From `fault` on, a
/// bearing defect knocks 90 times a second and rings at 310 Hz.
pub fn vibration(rows: usize, seed: u64, fault: Option<usize>) -> Vec<Vec<f64>> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut phase = 0.0_f64;
    let mut speed = 24.0_f64;
    let mut ring = 0.0_f64;
    let mut next_knock = 0.0_f64;
    (0..rows)
        .map(|index| {
            let seconds = index as f64 / 1000.0;
            speed += 0.002 * noise(&mut rng) + 0.001 * (24.0 - speed);
            phase += std::f64::consts::TAU * speed / 1000.0;

            ring *= 0.93;
            if fault.is_some_and(|first| index >= first) && seconds >= next_knock {
                ring = 3.0 + 0.3 * noise(&mut rng);
                next_knock = seconds + 1.0 / 90.0;
            }
            let knock = ring * (std::f64::consts::TAU * 310.0 * seconds).sin();

            let base = phase.sin() + 0.4 * (2.0 * phase + 0.5).sin() + 0.2 * (5.0 * phase).sin();
            vec![
                base + 0.25 * noise(&mut rng) + knock,
                0.8 * base + 0.25 * noise(&mut rng) + 0.6 * knock,
                9.81 + 0.3 * (2.0 * phase).cos() + 0.2 * noise(&mut rng) + 0.3 * knock,
            ]
        })
        .collect()
}

/// Gives the values times that start at 0 and are `period` nanoseconds apart.
pub fn timed_rows(values: Vec<Vec<f64>>, period: i64) -> Vec<Row> {
    let row =
        |(index, values)| Row { time: index as i64 * period, sequence: index as u64 + 1, values };
    values.into_iter().enumerate().map(row).collect()
}

pub fn cut_windows(key: &SeriesKey, rows: &[Row], spec: &WindowSpec) -> Vec<Window> {
    let mut windows = Windows::new(spec.clone()).unwrap();
    let mut out = Vec::new();
    for row in rows {
        windows.push(key, row.clone(), row.time, &mut out);
    }
    windows.flush(&mut out);
    out
}

/// Collects the profile and the windows of each series.
pub fn training_set(
    fields: &[&str],
    spec: &WindowSpec,
    series: &[(&SeriesKey, &[Row])],
) -> TrainingSet {
    let mut set = TrainingSet {
        fields: fields.iter().map(|field| field.to_string()).collect(),
        length: spec.length,
        ..TrainingSet::default()
    };
    for (key, rows) in series {
        let mut profile = SeriesProfile::default();
        rows.iter().for_each(|row| profile.observe(row));
        set.profiles.insert((*key).clone(), profile);
        set.windows.insert((*key).clone(), cut_windows(key, rows, spec));
    }
    set
}

pub fn model_spec(kind: Kind, window: &WindowSpec) -> ModelSpec {
    ModelSpec {
        id: format!("test-{kind}"),
        topic: "t".into(),
        type_name: "test::Type".into(),
        kind,
        window: window.clone(),
    }
}

pub fn quick_fit() -> FitOptions {
    FitOptions { epochs: 6, windows: 768, ..FitOptions::default() }
}

pub fn train(kind: Kind, set: &TrainingSet, window: &WindowSpec) -> Model {
    Model::train(model_spec(kind, window), set, &quick_fit(), &mut |_| {}).unwrap()
}
