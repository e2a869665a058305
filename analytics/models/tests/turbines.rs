//! The model of relations on simulated wind turbines: stops in their history, other sizes, and directions.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_models::relations::{Fleet, Relations, TimedRow};

use crate::relations::{alarms, fit, one};

const TEN_MINUTES: i64 = 600_000_000_000;
const SPEED: usize = 1;
const POWER: usize = 2;

/// The wind, the speed of the rotor, and the power, which is at most `rated`.
fn turbine(rows: Range<i64>, rated: f64) -> Vec<TimedRow> {
    let mut random = StdRng::seed_from_u64(rows.start as u64);
    let all = rows.map(|row| {
        let weather = 2.5 * (row as f64 / 47.0).sin() + 1.5 * (row as f64 / 13.0).sin();
        let wind = 9.0 + weather + random.random_range(-0.5..0.5);
        let speed = 1.3 * wind.min(12.0) + random.random_range(-0.2..0.2);
        let load = (wind.min(12.0) / 12.0).powi(3) + random.random_range(-0.01..0.01);
        (row * TEN_MINUTES, vec![wind, speed, rated * load])
    });
    all.collect()
}

fn scale(rows: &mut [TimedRow], field: usize, factor: f64) {
    rows.iter_mut().for_each(|(_, row)| row[field] *= factor);
}

/// The sensors keep some noise, so that they are not stuck.
fn stop(rows: &mut [TimedRow]) {
    scale(rows, SPEED, 0.001);
    scale(rows, POWER, 0.001);
}

/// Asserts that a loss of a fifth of the power is found, and hardly anything before it.
fn assert_finds_a_loss(model: &Relations, name: &str, rated: f64) {
    let mut later = turbine(20_000..20_900, rated);
    scale(&mut later[800..], POWER, 0.8);
    let found = alarms(model, name, &later, 0.3);
    let false_alarms = found.partition_point(|row| *row < 800);
    assert!(found.len() > 70 && false_alarms <= 4, "{name}: {found:?}");
}

#[test]
fn a_long_stop_of_several_fields_is_not_learned_as_a_mode() {
    for length in [240, 750] {
        let mut history = turbine(0..3000, 2000.0);
        stop(&mut history[1900..1900 + length]);
        let model = fit(&one("a", history), None);
        let outages = model.outages().unwrap();
        assert!(outages.rows.abs_diff(length) < 20, "{outages:?}");

        let mut later = turbine(3000..3600, 2000.0);
        stop(&mut later[400..500]);
        let found = alarms(&model, "a", &later, 0.3);
        assert!(found.len() >= 100 && found[0] == 400, "{found:?}");
    }
}

#[test]
fn stops_on_a_schedule_or_by_a_switch_are_modes() {
    let mut nightly = turbine(0..3000, 2000.0);
    nightly.chunks_mut(144).for_each(|day| stop(&mut day[..30]));
    let mut switched = turbine(0..3000, 2000.0);
    stop(&mut switched[1000..1600]);
    switched.iter_mut().for_each(|(_, row)| row.push(f64::from(row[SPEED] > 1.0)));
    // This one rests on two days of each week, so its intervals differ.
    let mut weekly = turbine(0..4032, 2000.0);
    for week in weekly.chunks_mut(1008) {
        stop(&mut week[..144]);
        stop(&mut week[288..432]);
    }
    weekly.truncate(3300);
    for history in [nightly, switched, weekly] {
        let model = fit(&one("a", history.clone()), None);
        // Each has at least 600 rows of stops.
        let found = alarms(&model, "a", &history, 0.3);
        assert!(found.len() < 30, "{found:?}");
    }
}

#[test]
fn machines_of_other_sizes_do_not_widen_the_limits_of_their_fleet() {
    let machines = [("a", 2000.0), ("b", 2000.0), ("stronger", 2500.0), ("giant", 20_000.0)];
    let fleet: Fleet = (0..)
        .zip(machines)
        .map(|(at, (name, rated))| (name.to_owned(), turbine(at..at + 900, rated)))
        .collect();
    let model = fit(&fleet, None);
    assert_eq!(Vec::from_iter(model.resized_series()), ["giant"]);
    for (name, rated) in machines {
        assert_finds_a_loss(&model, name, rated);
    }
}

#[test]
fn a_noisy_machine_does_not_widen_the_limits_of_another() {
    let mut noisy = turbine(5000..6500, 2000.0);
    let mut random = StdRng::seed_from_u64(1);
    noisy.iter_mut().for_each(|(_, row)| row[POWER] += random.random_range(-400.0..400.0));
    let mut fleet = one("a", turbine(0..1200, 2000.0));
    fleet.insert("noisy".to_owned(), noisy[..1200].to_vec());
    let model = fit(&fleet, None);
    assert_finds_a_loss(&model, "a", 2000.0);
    assert_eq!(alarms(&model, "noisy", &noisy[1200..], 0.3), [0usize; 0]);
}

#[test]
fn a_model_serves_new_machines_that_differ_from_its_own() {
    let base = fit(&one("old", turbine(0..3000, 2000.0)), None);
    assert_finds_a_loss(&base, "unknown", 2120.0);
    let adapted = fit(&one("large", turbine(5000..5400, 7000.0)), Some(&base));
    assert_eq!(Vec::from_iter(adapted.resized_series()), ["large"]);
    assert_finds_a_loss(&adapted, "large", 7000.0);
}

#[test]
fn a_loss_of_both_power_and_current_shows_in_the_power() {
    let with_current = |mut rows: Vec<TimedRow>| {
        rows.iter_mut().for_each(|(_, row)| row.push(row[POWER] / 1.2));
        rows
    };
    let model = fit(&one("a", with_current(turbine(0..3000, 2000.0))), None);
    let healthy = turbine(3000..3060, 2000.0);
    let mut later = healthy.clone();
    scale(&mut later, POWER, 0.6);
    let (_, mut residuals) = model.start("a", later[0].0, 0.3);
    let last = residuals.push_all(&model, &with_current(later)).unwrap().pop().unwrap();
    assert!(last[POWER].score > 3.0, "{last:?}");
    assert!((last[POWER].expected / healthy[59].1[POWER] - 1.0).abs() < 0.1, "{last:?}");
}

#[test]
fn any_wind_is_healthy_at_full_power() {
    let with_gales = |mut rows: Vec<TimedRow>, factor: f64| {
        rows.iter_mut().for_each(|(_, row)| row[0] += factor * (row[0] - 12.0).max(0.0));
        rows
    };
    let model = fit(&one("a", with_gales(turbine(0..3000, 2000.0), 4.0)), None);
    assert_eq!(model.outages(), None);
    let later = with_gales(turbine(3000..4000, 2000.0), 5.0);
    assert_eq!(alarms(&model, "a", &later, 0.3), [0usize; 0]);
}

/// The direction of the wind, which turns slowly, and that of the nacelle.
fn directions(rows: Range<i64>) -> Vec<TimedRow> {
    let mut random = StdRng::seed_from_u64(rows.start as u64);
    let all = rows.map(|row| {
        let wind = 200.0 * (row as f64 / 150.0).sin() + random.random_range(-4.0..4.0);
        let nacelle = wind + 7.0 + random.random_range(-3.0..3.0);
        (row * TEN_MINUTES, vec![wind.rem_euclid(360.0), nacelle.rem_euclid(360.0)])
    });
    all.collect()
}

#[test]
fn north_is_no_event_for_the_detector_beside_a_model() {
    let model = fit(&one("a", directions(0..950)), None);
    // The wind first passes north when the detector has warmed up. Noise may reach the threshold.
    let found = model.scan("a", &directions(9450..10_400), 0.3).unwrap();
    assert!(found.iter().all(|finding| finding.score < 1.5), "{found:?}");
}

#[test]
fn a_misaligned_nacelle_is_reported_for_as_long_as_it_is() {
    let model = fit(&one("a", directions(0..950)), None);
    assert_eq!(model.leaders(1), [0]);
    let mut later = directions(950..1600);
    later[400..550].iter_mut().for_each(|(_, row)| row[1] = (row[1] + 40.0) % 360.0);
    let (_, mut residuals) = model.start("a", later[0].0, 0.3);
    for row in &residuals.push_all(&model, &later).unwrap()[400..550] {
        let error = row[1].actual - row[1].expected;
        assert!(row[1].score >= 1.0 && (35.0..45.0).contains(&error), "{row:?}");
    }
}
