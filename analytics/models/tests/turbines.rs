//! Tests of the model of relations on simulated wind turbines: stops in their history, machines of
//! other sizes, and directions.
//!
//! The model predicts each field from the others. A test fits it to a history, and checks which
//! later rows raise an alarm. A regular stop is a mode of operation, which the model learns. An
//! irregular stop is an outage, which it leaves out.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_models::relations::{Fleet, Relations, TimedRow};

use crate::relations::{ALARMS_PER_DAY, alarm_rows, fit, fleet_of_one};

const TEN_MINUTES: i64 = 600_000_000_000;
/// The number of rows in a day.
const DAY: usize = 144;

/// The usual turbine reaches this power at `RATED_WIND`, and stays there in stronger wind.
const RATED_POWER: f64 = 2000.0;
const RATED_WIND: f64 = 12.0;

// The indexes of the fields of `turbine`.
const WIND: usize = 0;
const SPEED: usize = 1;
const POWER: usize = 2;
/// In the rows of `directions`, this field follows `WIND`.
const NACELLE: usize = 1;

/// The wind, the speed of the rotor, and the power, which is at most `rated`.
fn turbine(rows: Range<i64>, rated: f64) -> Vec<TimedRow> {
    let mut random = StdRng::seed_from_u64(rows.start as u64);
    let rows = rows.map(|row| {
        let weather = 2.5 * (row as f64 / 47.0).sin() + 1.5 * (row as f64 / 13.0).sin();
        let wind = 9.0 + weather + random.random_range(-0.5..0.5);
        let speed = 1.3 * wind.min(RATED_WIND) + random.random_range(-0.2..0.2);
        let load = (wind.min(RATED_WIND) / RATED_WIND).powi(3) + random.random_range(-0.01..0.01);
        (row * TEN_MINUTES, vec![wind, speed, rated * load])
    });
    rows.collect()
}

fn scale(rows: &mut [TimedRow], field: usize, factor: f64) {
    rows.iter_mut().for_each(|(_, row)| row[field] *= factor);
}

/// Stops the rotor. The sensors keep some noise, so that they are not stuck.
fn stop(rows: &mut [TimedRow]) {
    scale(rows, SPEED, 0.001);
    scale(rows, POWER, 0.001);
}

/// Asserts that a loss of a fifth of the power is found, and hardly anything before it.
fn assert_finds_a_loss(model: &Relations, name: &str, rated: f64) {
    let mut later = turbine(20_000..20_900, rated);
    scale(&mut later[800..], POWER, 0.8);

    let found = alarm_rows(model, name, &later, ALARMS_PER_DAY);
    let false_alarms = found.partition_point(|row| *row < 800);
    assert!(found.len() > 70 && false_alarms <= 4, "{name}: {found:?}");
}

#[test]
fn a_long_stop_of_several_fields_is_not_learned_as_a_mode() {
    for length in [240, 750] {
        let mut history = turbine(0..3000, RATED_POWER);
        stop(&mut history[1900..1900 + length]);
        let model = fit(&fleet_of_one("a", history), None);
        let outages = model.outages().unwrap();
        assert!(outages.rows.abs_diff(length) < 20, "{outages:?}");

        let mut later = turbine(3000..3600, RATED_POWER);
        stop(&mut later[400..500]);
        let found = alarm_rows(&model, "a", &later, ALARMS_PER_DAY);
        assert!(found.len() >= 100 && found[0] == 400, "{found:?}");
    }
}

#[test]
fn stops_on_a_schedule_or_by_a_switch_are_modes() {
    let mut nightly = turbine(0..3000, RATED_POWER);
    nightly.chunks_mut(DAY).for_each(|day| stop(&mut day[..30]));

    // This turbine stops once, but a further field tells whether it is switched on.
    let mut switched = turbine(0..3000, RATED_POWER);
    stop(&mut switched[1000..1600]);
    switched.iter_mut().for_each(|(_, row)| row.push(f64::from(row[SPEED] > 1.0)));

    // This one rests on two days of each week, so its intervals differ.
    let mut weekly = turbine(0..28 * DAY as i64, RATED_POWER);
    for week in weekly.chunks_mut(7 * DAY) {
        stop(&mut week[..DAY]);
        stop(&mut week[2 * DAY..3 * DAY]);
    }
    weekly.truncate(3300);

    for history in [nightly, switched, weekly] {
        let model = fit(&fleet_of_one("a", history.clone()), None);
        // Each has at least 600 rows of stops.
        let found = alarm_rows(&model, "a", &history, ALARMS_PER_DAY);
        assert!(found.len() < 30, "{found:?}");
    }
}

#[test]
fn machines_of_other_sizes_do_not_widen_the_limits_of_their_fleet() {
    let machines =
        [("a", RATED_POWER), ("b", RATED_POWER), ("stronger", 2500.0), ("giant", 20_000.0)];
    let fleet: Fleet = (0..)
        .zip(machines)
        .map(|(index, (name, rated))| (name.to_owned(), turbine(index..index + 900, rated)))
        .collect();

    let model = fit(&fleet, None);

    assert_eq!(Vec::from_iter(model.resized_series()), ["giant"]);
    for (name, rated) in machines {
        assert_finds_a_loss(&model, name, rated);
    }
}

#[test]
fn a_noisy_machine_does_not_widen_the_limits_of_another() {
    let mut noisy = turbine(5000..6500, RATED_POWER);
    let mut random = StdRng::seed_from_u64(1);
    noisy.iter_mut().for_each(|(_, row)| row[POWER] += random.random_range(-400.0..400.0));
    let mut fleet = fleet_of_one("a", turbine(0..1200, RATED_POWER));
    fleet.insert("noisy".to_owned(), noisy[..1200].to_vec());

    let model = fit(&fleet, None);

    assert_finds_a_loss(&model, "a", RATED_POWER);
    assert_eq!(alarm_rows(&model, "noisy", &noisy[1200..], ALARMS_PER_DAY), [0usize; 0]);
}

#[test]
fn a_model_serves_new_machines_that_differ_from_its_own() {
    let base = fit(&fleet_of_one("old", turbine(0..3000, RATED_POWER)), None);
    assert_finds_a_loss(&base, "unknown", 2120.0);

    let adapted = fit(&fleet_of_one("large", turbine(5000..5400, 7000.0)), Some(&base));
    assert_eq!(Vec::from_iter(adapted.resized_series()), ["large"]);
    assert_finds_a_loss(&adapted, "large", 7000.0);
}

#[test]
fn a_loss_of_both_power_and_current_shows_in_the_power() {
    let with_current = |mut rows: Vec<TimedRow>| {
        rows.iter_mut().for_each(|(_, row)| row.push(row[POWER] / 1.2));
        rows
    };
    let model = fit(&fleet_of_one("a", with_current(turbine(0..3000, RATED_POWER))), None);
    let healthy = turbine(3000..3060, RATED_POWER);
    let mut later = healthy.clone();
    scale(&mut later, POWER, 0.6);

    let (_, mut residuals) = model.start("a", later[0].0, ALARMS_PER_DAY);
    let last = residuals.push_all(&model, &with_current(later)).unwrap().pop().unwrap();

    assert!(last[POWER].score > 3.0, "{last:?}");
    // The model expects about the power that the healthy turbine had in the last row.
    assert!((last[POWER].expected / healthy[59].1[POWER] - 1.0).abs() < 0.1, "{last:?}");
}

#[test]
fn any_wind_is_healthy_at_full_power() {
    let with_gales = |mut rows: Vec<TimedRow>, factor: f64| {
        rows.iter_mut()
            .for_each(|(_, row)| row[WIND] += factor * (row[WIND] - RATED_WIND).max(0.0));
        rows
    };
    let model = fit(&fleet_of_one("a", with_gales(turbine(0..3000, RATED_POWER), 4.0)), None);
    assert_eq!(model.outages(), None);

    let later = with_gales(turbine(3000..4000, RATED_POWER), 5.0);
    assert_eq!(alarm_rows(&model, "a", &later, ALARMS_PER_DAY), [0usize; 0]);
}

/// The direction of the wind, which turns slowly, and that of the nacelle.
fn directions(rows: Range<i64>) -> Vec<TimedRow> {
    let mut random = StdRng::seed_from_u64(rows.start as u64);
    let rows = rows.map(|row| {
        let wind = 200.0 * (row as f64 / 150.0).sin() + random.random_range(-4.0..4.0);
        let nacelle = wind + 7.0 + random.random_range(-3.0..3.0);
        (row * TEN_MINUTES, vec![wind.rem_euclid(360.0), nacelle.rem_euclid(360.0)])
    });
    rows.collect()
}

#[test]
fn north_is_no_event_for_the_detector_beside_a_model() {
    let model = fit(&fleet_of_one("a", directions(0..950)), None);
    // The wind first passes north when the detector has warmed up. Noise may reach the threshold.
    let found = model.scan("a", &directions(9450..10_400), ALARMS_PER_DAY).unwrap();
    assert!(found.iter().all(|finding| finding.score < 1.5), "{found:?}");
}

#[test]
fn a_misaligned_nacelle_is_reported_for_as_long_as_it_is() {
    let model = fit(&fleet_of_one("a", directions(0..950)), None);
    assert_eq!(model.leaders(NACELLE), [WIND]);

    let mut later = directions(950..1600);
    later[400..550].iter_mut().for_each(|(_, row)| row[NACELLE] = (row[NACELLE] + 40.0) % 360.0);

    let (_, mut residuals) = model.start("a", later[0].0, ALARMS_PER_DAY);
    for row in &residuals.push_all(&model, &later).unwrap()[400..550] {
        let error = row[NACELLE].actual - row[NACELLE].expected;
        assert!(row[NACELLE].score >= 1.0 && (35.0..45.0).contains(&error), "{row:?}");
    }
}
