//! Tests of the forecasts of `chronos-bolt-tiny`: they equal those of the reference implementation
//! in `reference.json`, and unusual series do no harm.

use serde::Deserialize;
use tidewire_forecast::Pretrained;
use tidewire_models::bolt::Bolt;

use super::tiny_dir;

/// The contents of `reference.json`, which `reference.py` writes.
#[derive(Deserialize)]
struct Reference {
    /// The file keeps only every `stride`th step of a forecast.
    stride: usize,
    signal: Vec<f64>,
    cases: Vec<Case>,
}

#[derive(Deserialize)]
struct Case {
    name: String,
    /// The start and end of the history within the signal.
    range: [usize; 2],
    /// The start and end of a gap within the history.
    missing: [usize; 2],
    steps: usize,
    /// The expected forecast for each decile.
    quantiles: Vec<Vec<f64>>,
}

impl Reference {
    fn read() -> Self {
        serde_json::from_str(include_str!("reference.json")).unwrap()
    }

    fn history(&self, case: &Case) -> Vec<f64> {
        let mut history = self.signal[case.range[0]..case.range[1]].to_vec();
        history[case.missing[0]..case.missing[1]].fill(f64::NAN);
        history
    }

    fn assert_matches(&self, case: &Case, ours: &[Vec<f64>]) {
        assert_eq!(ours.len(), case.quantiles.len());
        for (ours, theirs) in ours.iter().zip(&case.quantiles) {
            let ours: Vec<f64> = ours.iter().step_by(self.stride).copied().collect();
            assert_close(&ours[..theirs.len()], theirs, &case.name);
        }
    }
}

#[track_caller]
fn assert_close(ours: &[f64], expected: &[f64], what: &str) {
    assert_eq!(ours.len(), expected.len(), "{what}");
    for (ours, expected) in ours.iter().zip(expected) {
        assert!((ours - expected).abs() < 1e-4, "{what}: {ours}, not {expected}");
    }
}

#[test]
fn all_deciles_equal_the_reference_alone_and_in_a_batch() {
    let bolt = Bolt::open(tiny_dir()).unwrap();
    let reference = Reference::read();

    for case in &reference.cases {
        let ours = bolt.quantiles(&[&reference.history(case)], case.steps).unwrap();
        assert_eq!(ours[0][0].len(), case.steps);
        reference.assert_matches(case, &ours[0]);
    }

    let cases: Vec<&Case> = reference.cases.iter().filter(|case| case.steps <= 64).collect();
    let histories: Vec<Vec<f64>> = cases.iter().map(|case| reference.history(case)).collect();
    let batch: Vec<&[f64]> = histories.iter().map(Vec::as_slice).collect();
    let forecasts = bolt.quantiles(&batch, 64).unwrap();
    assert_eq!(forecasts.len(), 7);
    cases.iter().zip(&forecasts).for_each(|(case, ours)| reference.assert_matches(case, ours));
}

#[test]
fn the_unit_and_the_offset_of_a_series_do_not_matter() {
    let bolt = Bolt::open(tiny_dir()).unwrap();
    let signal = Reference::read().signal;
    let plain = &bolt.predict(&[&signal[..96]], 70).unwrap()[0];

    for (factor, offset) in [(1e300, 0.0), (1e-300, 0.0), (1.0, 1e9)] {
        let history: Vec<f64> = signal[..96].iter().map(|value| value * factor + offset).collect();
        let scaled = &bolt.predict(&[&history], 70).unwrap()[0];
        let unscaled: Vec<f64> =
            scaled.high.iter().map(|value| (value - offset) / factor).collect();
        assert_close(&unscaled, &plain.high, &format!("{factor} x + {offset}"));
    }
}

#[test]
fn a_series_without_values_gets_nan_and_does_not_disturb_others() {
    let bolt = Bolt::open(tiny_dir()).unwrap();
    let series: [&[f64]; 6] = [
        &[],
        &[f64::NAN, f64::INFINITY],
        &[0.1; 30],
        &[0.0; 30],
        &[1.0, f64::NEG_INFINITY, 3.0, 2.0],
        &[1.0, f64::NAN, 3.0, 2.0],
    ];

    let forecasts = bolt.predict(&series, 65).unwrap();

    let [empty, not_finite, constant, zero, with_infinity, with_gap] = &forecasts[..] else {
        panic!("{} forecasts", forecasts.len())
    };
    for none in [empty, not_finite] {
        assert_eq!([none.values.len(), none.low.len(), none.high.len()], [65; 3]);
        assert!(
            [&none.values, &none.low, &none.high].into_iter().flatten().all(|value| value.is_nan())
        );
    }
    assert_eq!(constant.low, [0.1; 65]);
    assert_eq!(zero.high, [0.0; 65]);
    assert_close(&with_infinity.values, &with_gap.values, "infinity is a missing value");

    let extreme = &bolt.predict(&[&[f64::MAX, f64::MIN, f64::MAX]], 8).unwrap()[0];
    assert!([&extreme.low, &extreme.high].into_iter().flatten().all(|value| value.is_finite()));

    // A request may have no series or no steps.
    assert!(bolt.predict(&[], 24).unwrap().is_empty());
    assert!(bolt.predict(&series, 0).unwrap().iter().all(|value| value.values.is_empty()));
}

#[test]
fn the_interval_holds_nine_of_ten_values() {
    const HISTORY: usize = 96;
    const STEPS: usize = 24;
    let bolt = Bolt::open(tiny_dir()).unwrap();
    let signal = Reference::read().signal;
    let origins: Vec<usize> = (HISTORY..2170).step_by(41).collect();
    let histories: Vec<&[f64]> =
        origins.iter().map(|origin| &signal[origin - HISTORY..*origin]).collect();

    let mut within = 0;
    for (origin, forecast) in origins.iter().zip(bolt.predict(&histories, STEPS).unwrap()) {
        for step in 0..STEPS {
            let interval = forecast.low[step]..=forecast.high[step];
            assert!(interval.contains(&forecast.values[step]));
            within += usize::from(interval.contains(&signal[origin + step]));
        }
    }

    let share = within as f64 / (STEPS * origins.len()) as f64;
    assert!((0.85..0.95).contains(&share), "{share}");
}
