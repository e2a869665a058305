//! Each detector finds its fault and leaves normal operation alone.
//!
//! Each test trains a model on healthy simulated series, and scores the windows of another series.
//! Most use `vibration(rows, seed, first_faulty_row)`, a pump with a row each millisecond.

use std::sync::Arc;

use crate::common::*;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tidewire_models::{Kind, Model, Score, Scorer};
use tidewire_stream::{Row, SeriesKey, Window, WindowSpec};

const AXES: [&str; 3] = ["x", "y", "z"];

fn pump(number: u8) -> SeriesKey {
    SeriesKey::new("t", &format!("pump{number}"), "")
}

fn vibration_window() -> WindowSpec {
    WindowSpec { length: 64, hop: 32, lateness: 0, ..WindowSpec::default() }
}

/// Trains a model on twelve healthy seconds of pumps 1 and 2.
fn vibration_model(kind: Kind) -> Arc<Model> {
    let data: Vec<Vec<Row>> =
        (1..=2).map(|seed| timed_rows(vibration(12_000, seed, None), MS)).collect();
    let set =
        training_set(&AXES, &vibration_window(), &[(&pump(1), &data[0]), (&pump(2), &data[1])]);
    Arc::new(train(kind, &set, &vibration_window()))
}

fn score(model: &Arc<Model>, windows: &[Window]) -> Vec<Option<Score>> {
    Scorer::new(model.clone()).score(windows).unwrap()
}

/// Returns the indexes of the windows that score above their threshold.
fn flagged(scores: &[Option<Score>]) -> Vec<usize> {
    (0..scores.len())
        .filter(|index| scores[*index].as_ref().is_some_and(|score| score.ratio() > 1.0))
        .collect()
}

#[test]
fn a_bearing_fault_is_found_by_reconstruction_and_normal_running_is_not_flagged() {
    for kind in [Kind::Autoencoder, Kind::Pca] {
        let model = vibration_model(kind);
        let normal = cut_windows(
            &pump(1),
            &timed_rows(vibration(20_000, 77, None), MS),
            &vibration_window(),
        );
        let alarms = flagged(&score(&model, &normal));
        assert!(alarms.is_empty(), "{kind}: {} of {} normal windows", alarms.len(), normal.len());

        let worn = cut_windows(
            &pump(1),
            &timed_rows(vibration(8_000, 78, Some(4_000)), MS),
            &vibration_window(),
        );
        let scores = score(&model, &worn);
        let first = flagged(&scores)[0];
        assert!(worn[first].end >= 4_000 * MS, "{kind}: before the fault");
        assert!(worn[first].end <= 4_300 * MS, "{kind}: {} ms late", worn[first].end / MS - 4_000);
        let last = scores.last().unwrap().as_ref().unwrap();
        assert_eq!(last.kind, kind);
        assert!(last.leading().contains(&0), "the knocks are strongest on x: {last:?}");
    }
}

/// A pump whose sensor is mounted differently, so that x has three times the amplitude and an
/// offset. Its bearing fails after 8 s.
fn remounted_pump() -> Vec<Row> {
    let mut data = vibration(12_000, 5, Some(8_000));
    for row in &mut data {
        row[0] = 3.0 * row[0] + 2.0;
    }
    timed_rows(data, MS)
}

#[test]
fn a_pump_that_training_never_saw_is_calibrated_before_it_is_judged() {
    let model = vibration_model(Kind::Pca);
    let windows = cut_windows(&pump(9), &remounted_pump(), &vibration_window());

    let scores = score(&model, &windows);

    let alarms = flagged(&scores);
    assert!(
        scores[..20].iter().all(|score| score.as_ref().is_none_or(|score| score.ratio() < 1.0))
    );
    let first = windows[alarms[0]].end;
    assert!((8_000 * MS..8_500 * MS).contains(&first), "first alarm at {} ms", first / MS);
}

#[test]
fn a_known_pump_that_runs_differently_from_the_start_is_recalibrated() {
    for kind in [Kind::Pca, Kind::Autoencoder] {
        let model = vibration_model(kind);
        let windows = cut_windows(&pump(1), &remounted_pump(), &vibration_window());

        let alarms = flagged(&score(&model, &windows));

        // It takes three seconds to distinguish a change from a transient.
        let early = |index: &&usize| (3_200 * MS..8_000 * MS).contains(&windows[**index].end);
        let early = alarms.iter().filter(early).count();
        assert!(early <= 2, "{kind}: {early} false alarms of {}", windows.len());
        let late = alarms.iter().filter(|index| windows[**index].end > 8_000 * MS).count();
        assert!(late > 20, "{kind}: the fault is still found");
    }
}

/// A temperature at 10 Hz for 70 s. From 30 s on, it rises by `ramp` kelvins a second.
fn temperature(seed: u64, ramp: f64) -> Vec<Row> {
    let mut rng = StdRng::seed_from_u64(seed);
    let values = (0..700).map(|index| {
        let wander = 0.2 * (index as f64 / 90.0).sin();
        let drift = ramp * (index as f64 - 300.0).max(0.0) / 10.0;
        vec![61.0 + wander + drift + 0.08 * noise(&mut rng)]
    });
    timed_rows(values.collect(), 100 * MS)
}

#[test]
fn a_slow_ramp_is_drift() {
    let slow = WindowSpec { length: 32, hop: 4, lateness: 0, ..WindowSpec::default() };
    let training = temperature(1, 0.0);
    let set = training_set(&["celsius"], &slow, &[(&pump(1), &training)]);
    let model = Arc::new(train(Kind::Autoencoder, &set, &slow));

    assert!(
        flagged(&score(&model, &cut_windows(&pump(1), &temperature(2, 0.0), &slow))).is_empty()
    );

    let windows = cut_windows(&pump(1), &temperature(3, 0.08), &slow);
    let alarms = flagged(&score(&model, &windows));
    let first = windows[alarms[0]].end / MS;
    assert!(
        (30_000..42_000).contains(&first),
        "a ramp of 0.08 K/s from 30 s on, found at {first} ms"
    );
}

/// Healthy rows in which five slow causes move all fields.
fn wandering_rows(seed: u64, fields: usize) -> Vec<Row> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut causes = [0.0; 5];
    let values = (0..1500).map(|_| {
        causes = causes.map(|cause| 0.98 * cause + 0.2 * noise(&mut rng));
        (0..fields).map(|field| causes[field % 5] + 0.3 * noise(&mut rng)).collect()
    });
    timed_rows(values.collect(), MS)
}

#[test]
fn a_short_training_on_wandering_fields_gives_few_false_alarms() {
    let names: Vec<String> = (0..50).map(|index| format!("f{index}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let spec = WindowSpec { length: 32, hop: 2, lateness: 0, ..WindowSpec::default() };

    let mut alarms = 0;
    let mut windows = 0;
    for seed in 0..8 {
        let rows = wandering_rows(seed, names.len());
        let (history, later) = rows.split_at(500);
        let model = train(Kind::Drift, &training_set(&names, &spec, &[(&pump(1), history)]), &spec);
        let scores = score(&model.into(), &cut_windows(&pump(1), later, &spec));
        alarms += flagged(&scores).len();
        windows += scores.len();
    }

    assert!(alarms * 40 < windows, "{alarms} of {windows}");
}

#[test]
fn a_stuck_sensor_is_a_flatline_though_it_rebuilds_well() {
    let model = vibration_model(Kind::Autoencoder);
    let mut data = vibration(3_000, 9, None);
    // The y axis sticks after a second.
    let held = data[1_000][1];
    data[1_000..].iter_mut().for_each(|row| row[1] = held);
    let windows = cut_windows(&pump(2), &timed_rows(data, MS), &vibration_window());

    let scores = score(&model, &windows);

    let first = flagged(&scores)[0];
    assert!((1_000 * MS..1_200 * MS).contains(&windows[first].end));
    let flat = scores.iter().flatten().find(|score| score.kind == Kind::Flatline).unwrap();
    assert_eq!(flat.leading(), [1]);
}

#[derive(Clone, Copy, PartialEq)]
enum Market {
    Calm,
    /// The price falls by 4 % from row 2,000 to row 2,060, and recovers as quickly.
    Crashing,
}

/// The bid and the ask every 20 ms, around a random walk that starts at `price`.
fn quotes(seed: u64, price: f64, market: Market) -> Vec<Row> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut log_price = price.ln();
    let quotes = (0..3_000).map(|row| {
        log_price += 1e-4 * noise(&mut rng);
        let dip = if market == Market::Crashing && (2_000..2_120).contains(&row) {
            -0.04 * (1.0 - ((row - 2_060) as f64 / 60.0).abs())
        } else {
            0.0
        };
        let mid = (log_price + dip).exp();
        vec![mid * 0.9999, mid * 1.0001]
    });
    timed_rows(quotes.collect(), 20 * MS)
}

#[test]
fn a_flash_crash_is_a_shock_in_its_own_symbol_only() {
    let window = WindowSpec { length: 64, hop: 8, lateness: 0, ..WindowSpec::default() };
    let symbol = |name| SeriesKey::new("t", "gateway", name);
    let a = quotes(1, 30.0, Market::Calm);
    let b = quotes(2, 4_000.0, Market::Calm);
    let set = training_set(&["bid", "ask"], &window, &[(&symbol("A"), &a), (&symbol("B"), &b)]);
    let model = Arc::new(train(Kind::Shock, &set, &window));

    let calm = cut_windows(&symbol("A"), &quotes(3, 31.0, Market::Calm), &window);
    assert!(flagged(&score(&model, &calm)).is_empty());

    let crash = cut_windows(&symbol("B"), &quotes(4, 3_900.0, Market::Crashing), &window);
    let first = crash[flagged(&score(&model, &crash))[0]].end / (20 * MS);
    assert!((2_000..2_060).contains(&first), "found at row {first}, before the bottom");
}

#[test]
fn a_silence_is_stale_by_what_training_saw() {
    let model = vibration_model(Kind::Pca);
    let scorer = Scorer::new(model);

    assert!(scorer.silence(&pump(1), 300 * MS).unwrap().ratio() < 1.0);

    let dead = scorer.silence(&pump(1), 5_000 * MS).unwrap();
    assert!(dead.ratio() > 1.0);
    assert_eq!((dead.kind, dead.value), (Kind::Stale, 5.0));
    assert!(scorer.silence(&pump(9), 5_000 * MS).unwrap().ratio() > 1.0, "also for a new series");
}
