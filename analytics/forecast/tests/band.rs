//! Forecasts compared with the actual values.

use tidewire_forecast::{ForecastOptions, Forecaster, Method};

use crate::noise;

/// The mean error relative to the naive forecast, the interval's coverage, and the final method.
fn judge(mut next: impl FnMut(usize) -> f64) -> (f64, f64, Method) {
    let steps = 12;
    let mut forecaster = Forecaster::new(ForecastOptions { steps, ..ForecastOptions::default() });
    let values: Vec<f64> = (0..6000).map(&mut next).collect();
    let (mut own, mut last, mut inside, mut all) = (0.0, 0.0, 0, 0);
    for (at, value) in values.iter().enumerate() {
        forecaster.push(*value);
        if at < 1000 || !at.is_multiple_of(7) || at + steps >= values.len() {
            continue;
        }
        let forecast = forecaster.forecast();
        let farthest = (forecast.values[steps - 1], Some(forecast.widths[steps - 1]));
        assert_eq!(forecaster.farthest(), farthest);
        for (step, truth) in values[at + 1..=at + steps].iter().enumerate() {
            if truth.is_nan() || value.is_nan() {
                continue;
            }
            let error = (forecast.values[step] - truth).abs();
            (own, last) = (own + error, last + (value - truth).abs());
            inside += u32::from(error <= forecast.widths[step]);
            all += 1;
        }
    }
    (own / last, f64::from(inside) / f64::from(all), forecaster.forecast().method)
}

#[test]
fn nine_of_ten_values_lie_in_the_band() {
    let (mut one, mut other, mut third) = (noise(), noise(), noise());
    let (mut calm, mut walk) = (0.0, 0.0);
    let (error, inside, method) = judge(|_| {
        calm = 0.8 * calm + one();
        calm
    });
    assert!(
        error < 0.85 && (0.87..0.93).contains(&inside) && method == Method::Ridge,
        "{error} {inside}"
    );
    let (error, inside, _) = judge(|at| (at % 48) as f64 / 4.0 + other());
    assert!(error < 0.3 && (0.87..0.93).contains(&inside), "{error} {inside}");
    // A random walk cannot be forecast.
    let (error, inside, _) = judge(|_| {
        walk += third();
        walk
    });
    assert!((0.95..1.05).contains(&error) && (0.85..0.95).contains(&inside), "{error} {inside}");
}

#[test]
fn gaps_here_and_there_change_little() {
    let mut one = noise();
    let (error, inside, method) =
        judge(|at| if at % 20 == 7 { f64::NAN } else { (at % 48) as f64 / 4.0 + one() });
    assert!(error < 0.35 && inside > 0.8 && method != Method::Last, "{error} {inside} {method}");
}

#[test]
fn few_and_missing_values_are_no_trouble() {
    let mut forecaster = Forecaster::new(ForecastOptions::default());
    assert_eq!(forecaster.forecast().values, [0.0; 24]);
    forecaster.push(5.0);
    forecaster.push(f64::NAN);
    let next = forecaster.forecast();
    assert_eq!((next.values, next.widths.len(), next.beside_last), (vec![5.0; 24], 0, None));
    let mut far = Forecaster::new(ForecastOptions { steps: 1000, ..ForecastOptions::default() });
    (0..6000).for_each(|at| far.push(f64::from(at % 100)));
    assert_eq!(far.forecast().values.len(), 1000);
    // Monthly values of some years.
    (0..60).for_each(|month| forecaster.push(f64::from(month % 12)));
    assert!((forecaster.forecast().values[3] - 3.0).abs() < 1.0, "{:?}", forecaster.forecast());
}

#[test]
fn a_random_walk_yields_no_profit() {
    let (mut one, mut other) = (noise(), noise());
    let earned = |next: &mut dyn FnMut() -> f64| {
        let mut forecaster =
            Forecaster::new(ForecastOptions { steps: 6, ..ForecastOptions::default() });
        (0..20_000).for_each(|_| forecaster.push(next()));
        forecaster.earned(0.5)
    };
    let (mut walk, mut calm) = (100.0, 0.0);
    let nothing = earned(&mut || {
        walk += one();
        walk
    });
    assert!(nothing.sum <= 2.0 * nothing.chance, "{nothing:?}");
    // A mean-reverting series can be forecast.
    let much = earned(&mut || {
        calm = 0.7 * calm + other();
        calm
    });
    assert!(
        much.sum > 4.0 * much.chance && 2 * much.paid > much.trades && much.forecasts > 500,
        "{much:?}"
    );
}
