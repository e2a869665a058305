//! Tests of the model of relations, which predicts each field of a machine from its other fields.
//!
//! A test fits the model to a simulated history, injects a fault into later rows, and checks which
//! rows raise an alarm. A row is a pair of a time and the fields' values. The usual machine is a
//! fan with a row each minute, whose power is the cube of its speed.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_models::FitOptions;
use tidewire_models::relations::{Fleet, Relations, TimedRow, Trial};
use tidewire_novelty::Kind;

const MINUTE: i64 = 60_000_000_000;

/// The detector's sensitivity, as the rate of false alarms that is tolerated.
pub const ALARMS_PER_DAY: f64 = 0.3;

// The indexes of a fan's fields.
const SPEED: usize = 0;
const POWER: usize = 1;
const METER: usize = 2;

/// Simulates the speed, the power, a meter of revolutions that wraps around, and a temperature
/// that rises for ever. The number of the first row is the seed.
fn fan(rows: Range<i64>, top_speed: f64) -> Vec<TimedRow> {
    let mut random = StdRng::seed_from_u64(rows.start as u64);
    let mut meter = 0.0;
    let rows = rows.map(|row| {
        let speed: f64 = random.random_range(1.0..top_speed);
        let power = speed.powi(3) + random.random_range(-4.0..4.0);
        meter = (meter + speed + random.random_range(0.0..0.1)) % 2000.0;
        let celsius = 40.0 + row as f64 / 2000.0 + random.random_range(-0.05..0.05);
        (row * MINUTE, vec![speed, power, meter, celsius])
    });
    rows.collect()
}

pub fn fleet_of_one(name: &str, rows: Vec<TimedRow>) -> Fleet {
    Fleet::from([(name.to_owned(), rows)])
}

/// Fits a model, which adapts the model `base` if there is one.
pub fn fit(fleet: &Fleet, base: Option<&Relations>) -> Relations {
    let options = FitOptions { epochs: 5, ..FitOptions::default() };
    Relations::fit(fleet, base, &options, &mut |_| {}).unwrap()
}

/// The indexes of the rows in which the model alone has a field in alarm.
pub fn alarm_rows(model: &Relations, series: &str, rows: &[TimedRow], per_day: f64) -> Vec<usize> {
    let (_, mut residuals) = model.start(series, rows[0].0, per_day);
    let deviations = residuals.push_all(model, rows).unwrap();
    (0..rows.len()).filter(|row| deviations[*row].iter().any(|field| field.score >= 1.0)).collect()
}

fn add_power(rows: &mut [TimedRow], watts: f64) {
    rows.iter_mut().for_each(|(_, row)| row[POWER] += watts);
}

/// Stands in for noise: an irregular whole number below `modulus`.
fn jitter(row: i64, modulus: i64) -> f64 {
    (row * row % modulus) as f64
}

#[test]
fn a_fault_smaller_than_the_bend_of_the_curve_is_found_among_gaps_and_resets() {
    let model = fit(&fleet_of_one("fan", fan(0..3000, 10.0)), None);
    assert!(model.is_counter(METER) && model.explained(POWER) > Some(0.99));

    let mut later = fan(20_000..21_500, 10.0);
    later.drain(300..400);
    later[500].1[POWER] = f64::NAN;
    // A straight line would be off by 110 on average.
    add_power(&mut later[1000..1100], 60.0);

    let found = alarm_rows(&model, "fan", &later, ALARMS_PER_DAY);
    assert!(found.len() > 80 && found.iter().all(|row| (1000..1110).contains(row)), "{found:?}");
    assert!(alarm_rows(&model, "fan", &later, 1e-6).len() < found.len());
}

#[test]
fn a_base_model_knows_the_speeds_that_a_short_history_lacks() {
    let fleet = fit(&fleet_of_one("old", fan(0..3000, 10.0)), None);
    let mut short = fan(5000..5300, 6.0);
    let mut later = fan(5300..6000, 10.0);
    // The new fan takes more power at every speed.
    add_power(&mut short, 50.0);
    add_power(&mut later, 50.0);
    // Its fault begins at row 600.
    add_power(&mut later[600..], 150.0);
    let short = fleet_of_one("new", short);

    for model in [&fit(&short, Some(&fleet)), &fleet] {
        let found = alarm_rows(model, "new", &later, ALARMS_PER_DAY);
        assert!(found.len() > 80 && found[0] >= 600, "{found:?}");
    }

    // Without the base model, the higher speeds raise false alarms at once.
    assert!(alarm_rows(&fit(&short, None), "new", &later, ALARMS_PER_DAY)[0] < 50);
}

#[test]
fn a_deviation_lasts_until_it_is_accepted_and_then_hides_no_later_one() {
    let model = fit(&fleet_of_one("fan", fan(0..800, 2.0)), None);
    let mut later = fan(800..4300, 2.0);
    add_power(&mut later, 15.0);
    add_power(&mut later[3300..], 40.0);
    let (_, mut residuals) = model.start("fan", later[0].0, ALARMS_PER_DAY);

    let before = residuals.push_all(&model, &later[..3000]).unwrap();
    residuals.accept(&model);
    let after = residuals.push_all(&model, &later[3000..]).unwrap();

    assert!(before[2900][POWER].score >= 1.0, "the first deviation goes on");
    assert!(after[200][POWER].score < 1.0, "it has been accepted");
    assert!(after[400][POWER].score >= 1.0, "the second deviation is reported");
}

/// A trial trains on the earlier rows, and counts the rows in alarm among the last fifth.
#[test]
fn a_trial_counts_what_is_new_in_the_last_rows() {
    let trial = |rows| {
        Trial::run(&fleet_of_one("fan", rows), None, &FitOptions::default(), &mut |_| {}).unwrap()
    };
    let mut rows = fan(0..1000, 10.0);
    assert_eq!(trial(rows.clone()).map(|trial| (trial.rows, trial.trained.rows)), Some((200, 0)));

    add_power(&mut rows[900..950], 2000.0);
    assert!(trial(rows).unwrap().trained.rows >= 50);

    // This history is too short for a trial.
    assert_eq!(trial(fan(0..36, 10.0)), None);
}

#[test]
fn stops_in_the_history_are_not_learned() {
    let mut history = fan(0..3000, 10.0);
    assert_eq!(fit(&fleet_of_one("fan", history.clone()), None).outages(), None);

    for stop in [500..540, 1700..1750] {
        add_power(&mut history[stop], -400.0);
    }
    let model = fit(&fleet_of_one("fan", history), None);
    let outages = model.outages().unwrap();
    assert_eq!((outages.periods, outages.field), (2, POWER));

    let mut later = fan(3000..3500, 10.0);
    add_power(&mut later[300..350], -200.0);

    let found = alarm_rows(&model, "fan", &later, ALARMS_PER_DAY);
    assert!(found.len() >= 45 && found[0] >= 300, "{found:?}");
}

#[test]
fn a_finding_ends_with_its_fault() {
    let model = fit(&fleet_of_one("fan", fan(0..1500, 3.0)), None);
    let mut later = fan(1500..2200, 3.0);
    for (_, row) in &mut later[300..380] {
        row[SPEED] += 5.0;
    }

    let found = model.scan("fan", &later, ALARMS_PER_DAY).unwrap();

    let states = found.iter().filter(|finding| finding.kind == Kind::State);
    let last_row = states.map(|finding| finding.end / MINUTE - 1500).max();
    assert!(matches!(last_row, Some(379..=381)), "{found:?}");
}

#[test]
fn the_rests_of_the_history_are_no_stuck_sensor_long_after_it() {
    let with_rest = |mut rows: Vec<TimedRow>| {
        rows[200..300].iter_mut().for_each(|(_, row)| row[POWER] = 0.0);
        rows
    };
    let stuck_findings = |history| {
        let model = fit(&fleet_of_one("fan", history), None);
        let found = model.scan("fan", &with_rest(fan(9000..9500, 2.0)), ALARMS_PER_DAY).unwrap();
        found.iter().filter(|finding| finding.kind == Kind::Stuck).count()
    };

    assert_eq!(stuck_findings(fan(0..800, 2.0)), 1);
    assert_eq!(stuck_findings(with_rest(fan(0..800, 2.0))), 0);
}

#[test]
fn spikes_that_recur_in_fast_rows_are_no_alarms() {
    // A drive takes a surge of power in one of 300 rows, at 100 rows a second.
    let with_surges = |rows: Range<i64>| {
        let mut rows = fan(rows, 10.0);
        rows.iter_mut().for_each(|(time, _)| *time /= 6000);
        rows.iter_mut().step_by(300).for_each(|(_, row)| row[POWER] += 100.0);
        rows
    };
    let model = fit(&fleet_of_one("fan", with_surges(0..3000)), None);
    let mut later = with_surges(3000..5000);
    add_power(&mut later[1900..1950], 100.0);

    let found = alarm_rows(&model, "fan", &later, ALARMS_PER_DAY);

    assert!(found.len() >= 20 && found[0] >= 1900, "{found:?}");
}

#[test]
fn a_glitch_in_the_history_does_not_loosen_a_relation() {
    let mut history = fan(0..900, 3.0);
    for (_, row) in &mut history {
        row[POWER] = 100.0 * row[SPEED];
    }
    history[400].1[POWER] = -9999.0;

    let explained = fit(&fleet_of_one("fan", history), None).explained(SPEED);
    assert!(explained > Some(0.99), "{explained:?}");
}

#[test]
fn a_flag_is_reported_only_when_it_is_wrong() {
    const IS_ON: usize = 0;
    // The pump runs in 30 of 50 rows. Its fields are a flag and its speed.
    let pump = |row: i64, speed: f64| {
        let is_on = f64::from(row % 50 < 30);
        (row * MINUTE, vec![is_on, is_on * (speed + jitter(row, 7))])
    };
    let model = fit(&fleet_of_one("pump", (0..900).map(|row| pump(row, 1000.0)).collect()), None);
    let mut later: Vec<TimedRow> = (900..1000).map(|row| pump(row, 1100.0)).collect();
    // The higher speed must not be blamed on the flag, which is wrong in just this row.
    later[60].1[IS_ON] = 0.0;

    let (_, mut residuals) = model.start("pump", later[0].0, ALARMS_PER_DAY);
    let deviations = residuals.push_all(&model, &later).unwrap();

    assert_eq!(deviations.iter().position(|row| row[IS_ON].score >= 1.0), Some(60));
}

#[test]
fn one_stop_among_many_healthy_rows_is_not_learned_either() {
    let mut history = fan(0..6000, 10.0);
    add_power(&mut history[4000..4020], -600.0);

    let outages = fit(&fleet_of_one("fan", history), None).outages();
    assert_eq!(outages.map(|outages| (outages.periods, outages.field)), Some((1, POWER)));
}

#[test]
fn a_relation_may_be_less_exact_at_a_load_that_the_history_has_seldom_seen() {
    // The fields are the load and the output. In the history, the load is high in one of 50 rows.
    let drive = |row: i64, efficiency: f64, is_high: bool| {
        let load = if is_high { 30.0 } else { 10.0 } + jitter(row, 47) / 10.0;
        (row * MINUTE, vec![load, efficiency * load + jitter(row, 13) / 100.0])
    };
    let history = (0..900).map(|row| drive(row, 1.0, row % 50 == 0)).collect();
    let model = fit(&fleet_of_one("drive", history), None);
    let alarms_at = |efficiency| {
        let later: Vec<TimedRow> = (900..1000).map(|row| drive(row, efficiency, true)).collect();
        alarm_rows(&model, "drive", &later, ALARMS_PER_DAY).len()
    };

    assert_eq!(alarms_at(0.97), 0);
    assert!(alarms_at(0.5) > 90);
}

/// Simulates the direction of the wind, which turns by some degrees in each row, and that of a
/// nacelle that follows it.
fn turbine(rows: Range<i64>, mut direction: f64) -> Vec<TimedRow> {
    let mut random = StdRng::seed_from_u64(rows.start as u64);
    let rows = rows.map(|row| {
        direction += random.random_range(-20.0..20.0);
        let nacelle = direction + random.random_range(-3.0..3.0);
        (row * MINUTE, vec![direction.rem_euclid(360.0), f64::rem_euclid(nacelle, 360.0)])
    });
    rows.collect()
}

#[test]
fn a_direction_may_pass_north() {
    const NACELLE: usize = 1;
    let model = fit(&fleet_of_one("turbine", turbine(0..900, 350.0)), None);
    let mut later = turbine(900..2900, 0.0);
    // The nacelle jams.
    let jammed_at = later[1900].1[NACELLE];
    later[1900..].iter_mut().for_each(|(_, row)| row[NACELLE] = jammed_at);

    let found = alarm_rows(&model, "turbine", &later, ALARMS_PER_DAY);

    assert!(found.len() > 50 && found[0] > 1900, "{found:?}");
}

#[test]
fn a_new_machine_does_not_inherit_what_its_fleet_tolerates() {
    // The tolerance is set and read through the model's serialized form.
    let mut fleet =
        serde_json::to_value(fit(&fleet_of_one("old", fan(0..900, 3.0)), None)).unwrap();
    fleet["tolerance"] = serde_json::json!({"events": 2.5, "states": 2.0});
    let base: Relations = serde_json::from_value(fleet).unwrap();

    let [adapted, alone] = [Some(&base), None].map(|base| {
        let model = fit(&fleet_of_one("new", fan(5000..5100, 3.0)), base);
        serde_json::to_value(model).unwrap()["tolerance"].take()
    });

    assert_eq!(adapted, alone);
}

/// Simulates a load a little above `size`, and an output that is lower by `loss`.
fn drive(rows: Range<i64>, size: f64, loss: f64) -> Vec<TimedRow> {
    let rows = rows.map(|row| {
        let load = size + jitter(row, 47) / 10.0;
        (row * MINUTE, vec![load, load - loss + jitter(row, 13) / 100.0])
    });
    rows.collect()
}

#[test]
fn the_usual_load_of_one_large_machine_in_a_fleet_is_not_rare() {
    let mut fleet: Fleet =
        (0..8).map(|index| (format!("small{index}"), drive(0..100, 10.0, 0.0))).collect();
    fleet.insert("large".to_owned(), drive(0..100, 40.0, 0.0));

    let model = fit(&fleet, None);

    assert_eq!(
        alarm_rows(&model, "large", &drive(100..200, 40.0, 0.0), ALARMS_PER_DAY),
        [0usize; 0]
    );
    assert!(alarm_rows(&model, "large", &drive(100..200, 40.0, 2.0), ALARMS_PER_DAY).len() > 90);
}

#[test]
fn a_valve_with_the_range_of_a_circle_is_no_direction() {
    // Read as degrees, the positions 4 and 356 would be close. The second field tells them apart.
    let mut random = StdRng::seed_from_u64(1);
    let rows = (0..900).map(|row| {
        let level = [4.0, 356.0, 4.0, 356.0, 4.0, 356.0, 4.0, 200.0, 200.0][row as usize / 10 % 9];
        let position: f64 = level + random.random_range(-1.0..1.0);
        (row * MINUTE, vec![position, position / 7.0 + random.random_range(-0.3..0.3)])
    });

    let explained = fit(&fleet_of_one("valve", rows.collect()), None).explained(1);
    assert!(explained > Some(0.99), "{explained:?}");
}

#[test]
fn rare_high_loads_in_the_history_are_no_outages() {
    let mut random = StdRng::seed_from_u64(1);
    let rows = (0..3000).map(|row| {
        let usual = 30.0 + 10.0 * (row as f64 / 20.0).sin();
        let load = if row % 1500 > 1485 { 90.0 } else { usual } + random.random_range(-3.0..3.0);
        (row * MINUTE, vec![load, load * load / 10.0 + random.random_range(-3.0..3.0)])
    });

    assert_eq!(fit(&fleet_of_one("drive", rows.collect()), None).outages(), None);
}

#[test]
fn a_fault_shows_at_a_full_load_that_the_history_has_often_seen() {
    // The press works at full load in 40 of 400 rows.
    let press = |row: i64, extra: f64| {
        let load = if row % 400 < 40 { 95.0 } else { 40.0 } + jitter(row, 47) / 5.0;
        (row * MINUTE, vec![load, load / 5.0 + extra + jitter(row, 13) / 100.0])
    };
    let model = fit(&fleet_of_one("press", (0..6000).map(|row| press(row, 0.0)).collect()), None);
    let alarms_with = |extra| {
        let later: Vec<TimedRow> = (6000..6040).map(|row| press(row, extra)).collect();
        alarm_rows(&model, "press", &later, ALARMS_PER_DAY).len()
    };

    assert_eq!(alarms_with(0.0), 0);
    assert!(alarms_with(1.0) > 35);
}

/// Simulates the speed of a pump that runs in 300 of 700 rows, and its temperature, which lags.
fn warming_pump(rows: Range<i64>) -> Vec<TimedRow> {
    let mut heat = 0.0;
    let all = (0..rows.end).map(|row| {
        let is_on = f64::from(row % 700 < 300);
        heat += (25.0 * is_on - heat) / 20.0;
        (
            row * MINUTE,
            vec![is_on * (1000.0 + jitter(row, 11)), 20.0 + heat + jitter(row, 13) / 30.0],
        )
    });
    all.skip(rows.start as usize).collect()
}

#[test]
fn a_warm_up_is_no_fault_but_too_much_heat_in_it_is() {
    const CELSIUS: usize = 1;
    let model = fit(&fleet_of_one("pump", warming_pump(0..4200)), None);
    assert_eq!(model.leaders(CELSIUS), [SPEED]);

    // The detector begins while the pump cools down.
    let mut later = warming_pump(7310..9000);
    later[1100..1130].iter_mut().for_each(|(_, row)| row[CELSIUS] += 3.0);
    let found = model.scan("pump", &later, ALARMS_PER_DAY).unwrap();

    let states = found.iter().filter(|finding| finding.kind == Kind::State);
    assert_eq!(Vec::from_iter(states.map(|finding| finding.start)), [later[1100].0]);
}

#[test]
fn a_model_thins_out_faster_rows_and_declines_slower_ones() {
    // The output follows the load half a minute later.
    let drive = |second: i64| {
        let load = |second: i64| (second as f64 / 400.0).sin() + (second as f64 / 170.0).sin();
        let fault = if (300_000..303_000).contains(&second) { 0.5 } else { 0.0 };
        let output = load(second - 30) + fault + jitter(second, 13) / 500.0;
        (second * MINUTE / 60, vec![load(second), output])
    };
    let rows = |seconds: Range<i64>, step| Vec::from_iter(seconds.step_by(step).map(drive));
    let model = fit(&fleet_of_one("drive", rows(0..54_000, 60)), None);

    let faster = rows(290_000..310_000, 2);
    let found = alarm_rows(&model, "drive", &faster, ALARMS_PER_DAY);
    assert!(found.len() > 1400 && found.iter().all(|row| (5000..6600).contains(row)), "{found:?}");

    let slower = rows(290_000..310_000, 600);
    let (_, mut residuals) = model.start("drive", slower[0].0, ALARMS_PER_DAY);
    let deviations = residuals.push_all(&model, &slower).unwrap();
    assert!(residuals.is_too_slow(&model) && !residuals.is_judging());
    assert!(deviations.iter().flatten().all(|deviation| deviation.score == 0.0));
}

#[test]
fn a_base_model_without_a_gain_is_dropped() {
    // In the old machine the fields have nothing to do with each other, and drift.
    let unrelated = (0..3000).map(|row| {
        (
            row * MINUTE,
            vec![row as f64 / 300.0 + jitter(row, 47) / 10.0, row as f64 / 500.0 + jitter(row, 13)],
        )
    });
    let base = fit(&fleet_of_one("old", unrelated.collect()), None);
    let model = fit(&fleet_of_one("new", drive(0..80, 10.0, 0.0)), Some(&base));

    assert_eq!(serde_json::to_value(&model).unwrap()["start"]["from_other"], false);
    assert!(alarm_rows(&model, "new", &drive(80..180, 10.0, 2.0), ALARMS_PER_DAY).len() > 90);
}

#[test]
fn a_model_file_from_before_rates_lags_and_arms_still_finds_a_fault() {
    // It has learned the first 90 rows of `drive` at the size 10.
    let file = include_bytes!("before-rates.twm");
    let model = tidewire_models::Model::from_bytes(file, "before-rates.twm").unwrap();
    let alarms_with = |loss| {
        alarm_rows(model.relations().unwrap(), "", &drive(100..200, 10.0, loss), ALARMS_PER_DAY)
            .len()
    };

    assert_eq!(alarms_with(0.0), 0);
    assert!(alarms_with(2.0) > 90);
}
