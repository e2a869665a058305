//! Forecasts of rows with times: gaps, jitter, seasons of the calendar, and a pretrained model.
//!
//! A `GridForecaster` resamples its rows to a grid of equal steps. Most tests sample a known load
//! with noise, and check that the forecast follows that load. The pretrained models are mocks.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use jiff::tz::TimeZone;
use tidewire_forecast::{
    ForecastOptions, Grid, GridForecast, GridForecaster, Prediction, Pretrained, Zone,
};

use crate::noise;

const SECOND: i64 = 1_000_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

/// 2024-01-01, a Monday.
const MONDAY: i64 = 1_704_067_200 * SECOND;

/// Pairs of a time in nanoseconds and a value.
type Rows = Vec<(i64, f64)>;

/// The load of a plant that works from 8:00 to 17:00.
fn day_shift(time: i64) -> f64 {
    if (8 * HOUR..17 * HOUR).contains(&time.rem_euclid(DAY)) { 100.0 } else { 20.0 }
}

/// Samples `load` every `step` for the duration `length` from `MONDAY` on, with noise up to ±3.
fn noisy_rows(step: i64, length: i64, load: impl Fn(i64) -> f64) -> Rows {
    let mut noise = noise();
    let times = (0..length / step).map(|index| MONDAY + index * step);
    times.map(|time| (time, load(time) + 3.0 * noise())).collect()
}

/// Returns a forecaster that has seen the rows and looks `steps` ahead.
fn forecaster(rows: &[(i64, f64)], steps: usize, zone: Zone) -> GridForecaster {
    let grid = Grid::fit(&rows.iter().map(|(time, _)| *time).collect::<Vec<_>>());
    let options = ForecastOptions { steps, ..ForecastOptions::default() };
    let mut forecaster = GridForecaster::new(options, grid, zone);
    rows.iter().for_each(|(time, value)| forecaster.push(*time, *value));
    forecaster
}

fn forecast(rows: &[(i64, f64)], steps: usize) -> GridForecast {
    forecaster(rows, steps, Zone::default()).forecast().unwrap()
}

/// Asserts that each step of the forecast is within `tolerance` of the load at its time.
#[track_caller]
fn assert_follows(next: &GridForecast, load: impl Fn(i64) -> f64, tolerance: f64) {
    for (value, ahead) in next.prediction.values.iter().zip(1..) {
        let actual = load(next.made_ns + ahead * next.step_ns);
        let method = &next.method;
        assert!(
            (value - actual).abs() < tolerance,
            "step {ahead}: {value}, not {actual}; {method}"
        );
    }
}

#[test]
fn minute_data_has_a_daily_season() {
    for (days, steps) in [(10, 360), (3, 360), (10, 1000), (5, 130)] {
        let next = forecast(&noisy_rows(MINUTE, days * DAY + 6 * HOUR, day_shift), steps);
        assert_follows(&next, day_shift, 8.0);
        assert_eq!(next.prediction.low.len(), steps);
    }

    let next = forecast(&noisy_rows(10 * SECOND, 4 * DAY + 7 * HOUR, day_shift), 720);
    assert_follows(&next, day_shift, 8.0);
    assert_eq!(next.method, "daily season");
}

#[test]
fn errors_from_before_the_season_was_known_do_not_widen_the_interval() {
    for steps in [24, 96] {
        let next = forecast(&noisy_rows(15 * MINUTE, 10 * DAY, day_shift), steps);

        let Prediction { low, high, .. } = &next.prediction;
        let widest = high.iter().zip(low).map(|(high, low)| high - low).fold(0.0, f64::max);
        assert!(widest > 0.0 && widest < 25.0, "{steps} steps: {widest}");
    }
}

#[test]
fn a_trend_continues_across_a_gap() {
    let trend = |time| ((time - MONDAY) / MINUTE) as f64;
    let gap = 2200..2800;
    let times =
        (0..3000).filter(|minute| !gap.contains(minute)).map(|minute| MONDAY + minute * MINUTE);
    let rows: Rows = times.map(|time| (time, trend(time))).collect();

    assert_follows(&forecast(&rows, 24), trend, 1.0);
}

#[test]
fn a_model_without_backtests_does_not_displace_an_exact_season() {
    #[derive(Debug)]
    struct Flat;
    impl Pretrained for Flat {
        fn name(&self) -> &str {
            "flat"
        }

        fn predict(&self, series: &[&[f64]], steps: usize) -> Result<Vec<Prediction>, String> {
            let [low, values, high] = [0.0, 50.0, 100.0].map(|value| vec![value; steps]);
            Ok(vec![Prediction { values, low, high }; series.len()])
        }
    }

    for steps in [400, 1000] {
        let mut forecaster =
            forecaster(&noisy_rows(15 * MINUTE, 10 * DAY, day_shift), steps, Zone::default());
        GridForecaster::run_model(&Flat, &mut [&mut forecaster], GridForecaster::MODEL_BACKTESTS)
            .unwrap();
        assert_follows(&forecaster.forecast().unwrap(), day_shift, 10.0);
    }
}

#[test]
fn gaps_do_not_shift_the_season() {
    let all = noisy_rows(5 * MINUTE, 25 * DAY + 6 * HOUR, day_shift);
    let end = all[all.len() - 1].0;
    for (length, before_end) in [(7 * HOUR, DAY), (31 * HOUR, HOUR), (15 * DAY + HOUR, 2 * HOUR)] {
        let gap = end - before_end - length..end - before_end;
        let rows: Rows = all.iter().copied().filter(|(time, _)| !gap.contains(time)).collect();

        let next = forecast(&rows, 72);
        assert_follows(&next, day_shift, 8.0);
        assert_eq!((next.made_ns, next.prediction.low.len()), (end, 72));
    }
}

#[test]
fn jitter_repeated_rows_and_lost_rows_leave_the_grid_as_it_is() {
    let mut noise = noise();
    let mut messy = Vec::new();
    for (time, value) in noisy_rows(5 * MINUTE, 8 * DAY + 6 * HOUR, day_shift) {
        // Each row is up to 40 s off, and arrives between zero and four times.
        let row = (time + (noise() * 40e9) as i64, value);
        let copies = ((noise() + 1.0) * 2.0).round() as usize;
        messy.extend(std::iter::repeat_n(row, copies));
    }

    let next = forecast(&messy, 72);

    assert_eq!((next.step_ns, next.made_ns % (5 * MINUTE)), (5 * MINUTE, 0));
    assert_follows(&next, day_shift, 8.0);
}

fn fitted_step(times: impl Iterator<Item = i64>) -> i64 {
    Grid::fit(&times.collect::<Vec<_>>()).step()
}

#[test]
fn the_step_is_that_of_most_rows() {
    // Two sensors that are logged 5 ms apart.
    assert_eq!(
        fitted_step((0..200).map(|index| index / 2 * MINUTE + index % 2 * 5_000_000)),
        MINUTE
    );

    // Working days.
    assert_eq!(fitted_step((0..200).filter(|day| day % 7 < 5).map(|day| day * DAY)), DAY);

    // Ten rows a second, with times in whole seconds.
    let coarse = fitted_step((0..1000).map(|index| index / 10 * SECOND));
    assert!(coarse.abs_diff(SECOND / 10) < 2_000_000, "{coarse}");

    // No month is lost or doubled.
    let month = |index: i16| jiff::civil::date(2010 + index / 12, (index % 12) as i8 + 1, 1);
    let time =
        |index| month(index).to_zoned(TimeZone::UTC).unwrap().timestamp().as_second() * SECOND;
    let months: Vec<i64> = (0..120).map(time).collect();
    let values = Grid::fit(&months).resample(months.iter().map(|time| (*time, 1.0)), 1000);
    assert_eq!(values, [1.0; 120]);
}

#[test]
fn a_value_may_come_in_the_second_of_two_rows() {
    let pairs = noisy_rows(HOUR, 5 * DAY, day_shift).into_iter();
    let rows: Rows =
        pairs.flat_map(|(time, value)| [(time, f64::NAN), (time + 5, value)]).collect();

    assert_follows(&forecast(&rows, 24), day_shift, 8.0);
}

#[test]
fn a_weekend_is_known_from_earlier_weeks() {
    let load = |time: i64| if (time - MONDAY) / DAY % 7 < 5 { day_shift(time) } else { 20.0 };
    // The history ends on a Saturday morning (day 19) or on a Monday morning (day 21).
    for (step, day) in [(HOUR, 19), (HOUR, 21), (10 * MINUTE, 19), (MINUTE, 19), (MINUTE, 21)] {
        let next =
            forecast(&noisy_rows(step, day * DAY + 6 * HOUR, load), (6 * HOUR / step) as usize);
        assert_follows(&next, load, 10.0);
        assert_eq!(next.method, "weekly season");
    }
}

#[test]
fn the_day_follows_summer_time() {
    let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
    // Berlin's offset from UTC changes on 2024-03-31 and on 2024-10-27, at 1:00 UTC.
    for (day, hours_before, hours_after) in [(90, 1, 2), (300, 2, 1)] {
        let change = MONDAY + day * DAY + HOUR;
        let load =
            |time| day_shift(time + HOUR * if time < change { hours_before } else { hours_after });
        let mut rows = noisy_rows(15 * MINUTE, day * DAY + 4 * HOUR, load);
        rows.drain(..rows.len() - 1000);

        let offsets = vec![(0, 3600 * hours_before as i32), (change, 3600 * hours_after as i32)];
        for zone in [berlin.clone().into(), Zone::of_offsets(offsets)] {
            assert_follows(&forecaster(&rows, 60, zone).forecast().unwrap(), load, 8.0);
        }

        // A named zone also knows a change that is still to come.
        let mut earlier = forecaster(&rows[..980], 60, berlin.clone().into());
        assert_follows(&earlier.forecast().unwrap(), load, 8.0);
    }
}

#[test]
fn a_trend_and_a_new_level_are_followed() {
    let rising = |time: i64| day_shift(time) + (time - MONDAY) as f64 / HOUR as f64;
    assert_follows(&forecast(&noisy_rows(HOUR, 20 * DAY, rising), 24), rising, 8.0);

    let raised = |time: i64| day_shift(time) + if time > MONDAY + 10 * DAY { 200.0 } else { 0.0 };
    assert_follows(
        &forecast(&noisy_rows(5 * MINUTE, 10 * DAY + 6 * HOUR, raised), 48),
        raised,
        15.0,
    );
}

#[test]
fn there_is_no_forecast_before_the_first_value() {
    let late = |time: i64| if time < MONDAY + 50 * MINUTE { f64::NAN } else { 500.0 };
    let rows = noisy_rows(MINUTE, 200 * MINUTE, late);

    assert_eq!(forecaster(&rows[..50], 5, Zone::default()).forecast(), None);
    for end in 51..rows.len() {
        assert_follows(&forecast(&rows[..end], 5), |_| 500.0, 8.0);
    }
}

#[test]
fn extreme_times_and_values_give_finite_forecasts() {
    let mut noise = noise();
    for scale in [0.0, 1e-300, 1e30, 1e300] {
        for (first_time, last_time) in [(i64::MIN, i64::MAX), (0, MONDAY + 200 * HOUR)] {
            let times = (0..200).map(|index| MONDAY + index * HOUR);
            let times = [first_time].into_iter().chain(times).chain([last_time]);
            let rows: Rows = times.map(|time| (time, scale * noise())).collect();

            for rows in [&rows[..], &rows[..1], &rows[..2], &[rows[0], rows[201]]] {
                let Prediction { values, low, high } = forecast(rows, 30).prediction;
                assert!(
                    [values, low, high].concat().iter().all(|value| value.is_finite()),
                    "{scale}"
                );
            }
        }
    }
}

/// A model that continues a series with a function of its values, and counts its work.
#[derive(Debug)]
struct MockModel {
    next: fn(&[f64]) -> f64,
    /// How often `predict` was called.
    calls: AtomicUsize,
    /// How many series those calls had in total.
    series: AtomicUsize,
}

impl MockModel {
    fn new(next: fn(&[f64]) -> f64) -> Self {
        Self { next, calls: AtomicUsize::new(0), series: AtomicUsize::new(0) }
    }

    fn forecast(&self, rows: &[(i64, f64)], steps: usize) -> GridForecast {
        let mut forecaster = forecaster(rows, steps, Zone::default());
        GridForecaster::run_model(self, &mut [&mut forecaster], GridForecaster::MODEL_BACKTESTS)
            .unwrap();
        forecaster.forecast().unwrap()
    }
}

impl Pretrained for MockModel {
    fn name(&self) -> &str {
        "model"
    }

    fn predict(&self, series: &[&[f64]], steps: usize) -> Result<Vec<Prediction>, String> {
        assert!(steps <= 64 && series.iter().all(|history| history.len() <= 2048));
        self.calls.fetch_add(1, Relaxed);
        self.series.fetch_add(series.len(), Relaxed);

        let predict = |history: &&[f64]| {
            let mut values = history.to_vec();
            (0..steps).for_each(|_| values.push((self.next)(&values)));
            let values = values.split_off(history.len());
            let shifted = |by: f64| values.iter().map(|value| value + by).collect();
            Prediction { low: shifted(-1.0), high: shifted(2.0), values }
        };
        Ok(series.iter().map(predict).collect())
    }
}

fn last_value(values: &[f64]) -> f64 {
    values[values.len() - 1]
}

#[test]
fn a_model_gives_a_band_from_the_first_rows() {
    let rows = noisy_rows(MINUTE, 3 * MINUTE, day_shift);
    assert!(forecast(&rows, 100).prediction.low.is_empty());

    let GridForecast { method, prediction, .. } = MockModel::new(last_value).forecast(&rows, 100);
    assert_eq!((&*method, prediction.high.len()), ("model", 100));
    assert!((prediction.high[99] - prediction.low[99] - 3.0).abs() < 1e-9);

    // A model without an answer is left out.
    assert_eq!(MockModel::new(|_| f64::NAN).forecast(&rows, 100), forecast(&rows, 100));
}

#[test]
fn a_model_wins_and_loses_by_its_backtests() {
    // The model knows the rule of this chaotic series, the logistic map.
    let chaos = |values: &[f64]| 3.8 * last_value(values) * (1.0 - last_value(values));
    let values = std::iter::successors(Some(0.3), |value| Some(chaos(&[*value])));
    let curve: Rows = (0..2000).map(|index| index * MINUTE).zip(values).collect();
    let next = MockModel::new(chaos).forecast(&curve[..1999], 4);
    assert_eq!(next.method, "model");
    assert!((next.prediction.values[0] - curve[1999].1).abs() < 0.01);

    // The last value is right all night, but not in the morning.
    for steps in [60, 360] {
        let next = MockModel::new(last_value)
            .forecast(&noisy_rows(MINUTE, 10 * DAY + 450 * MINUTE, day_shift), steps);
        assert_follows(&next, day_shift, 8.0);
    }
}

#[test]
fn a_model_runs_in_batches_and_on_few_origins() {
    const SERIES: usize = 4;
    const BACKTESTS: usize = 3;
    let model = MockModel::new(last_value);
    let mut forecasters =
        vec![forecaster(&noisy_rows(MINUTE, 10 * DAY, day_shift), 24, Zone::default()); SERIES];

    // One call holds the backtests and the forecast of every series.
    GridForecaster::run_model(&model, &mut Vec::from_iter(&mut forecasters), BACKTESTS).unwrap();
    assert_eq!(model.calls.load(Relaxed), 1);
    assert_eq!(model.series.load(Relaxed), SERIES * (BACKTESTS + 1));

    // No backtest is run twice.
    GridForecaster::run_model(&model, &mut Vec::from_iter(&mut forecasters), BACKTESTS).unwrap();
    assert_eq!(model.series.load(Relaxed), SERIES * (BACKTESTS + 1) + SERIES);
}
