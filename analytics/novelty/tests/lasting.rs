//! Tests that a fault lasts until it ends, at any rate of rows. Times are in seconds.

use std::ops::Range;

use tidewire_novelty::{DEFAULT_SENSITIVITY, Finding, Kind, Watch};

use crate::machines::{new_watch, noise};

const SECOND: i64 = 1_000_000_000;

fn during(seconds: Range<f64>, time: f64) -> f64 {
    f64::from(seconds.contains(&time))
}

/// Feeds the rows of some seconds. `values` gets the time and the number of a row, and may skip it.
fn feed(
    watch: &mut Watch,
    seconds: Range<i64>,
    rate: i64,
    values: impl Fn(f64, i64) -> Option<Vec<f64>>,
) -> Vec<Finding> {
    let numbers = seconds.start * rate..seconds.end * rate;
    let rows = numbers
        .filter_map(|row| Some((row * SECOND / rate, values(row as f64 / rate as f64, row)?)));
    let mut found = Vec::new();
    for batch in Vec::from_iter(rows).chunks(256) {
        watch.push_all(batch, |_, ended, _| found.extend(ended));
    }
    found
}

/// The kind, and the first and last second, of each strong finding that is no event.
fn scan(
    fields: usize,
    seconds: i64,
    rate: i64,
    values: impl Fn(f64, i64) -> Option<Vec<f64>>,
) -> Vec<(Kind, i64, i64)> {
    let mut watch = new_watch(fields, DEFAULT_SENSITIVITY);
    let mut found = feed(&mut watch, 0..seconds, rate, values);
    found.extend(watch.end());
    found.retain(|finding| finding.kind != Kind::Event && finding.score >= 2.0);
    found.sort_by_key(|finding| finding.start);
    let second = |time: i64| (time + SECOND / 2) / SECOND;
    found.iter().map(|finding| (finding.kind, second(finding.start), second(finding.end))).collect()
}

/// The speed, the current and the voltage of a drive whose load swings slowly.
fn drive(time: f64, row: i64, extra_current: f64) -> Vec<f64> {
    let load = (time / 3.0).sin() + 0.4 * (time / 1.1).sin();
    let current = 3.0 + 0.5 * load + extra_current + 0.05 * noise(row, 1);
    vec![120.0 + 10.0 * load + 0.5 * noise(row, 0), current, 48.0 + 0.1 * noise(row, 2)]
}

#[test]
fn one_signal_gives_the_same_findings_at_10_100_and_1000_rows_a_second() {
    for rate in [10, 100, 1000] {
        let found = scan(3, 140, rate, |time, row| {
            let mut values = drive(time, row, 6.0 * during(60.0..80.0, time));
            if (100.0..110.0).contains(&time) {
                values[2] = 48.0;
            }
            (!(120.0..130.0).contains(&time)).then_some(values)
        });

        let expected = [(Kind::State, 60, 81), (Kind::Stuck, 100, 110), (Kind::Silent, 120, 130)];
        assert_eq!(found, expected, "at {rate}");
    }
}

#[test]
fn a_hum_near_a_multiple_of_the_ticks_is_no_drift() {
    let found = scan(1, 90, 1000, |time, row| {
        let hum = (std::f64::consts::TAU * (50.0 + 0.1 * during(60.0..90.0, time)) * time).cos();
        Some(vec![hum + 0.01 * noise(row, 0)])
    });
    assert_eq!(found, []);
}

#[test]
fn a_step_lasts_to_its_end_and_is_found_again_with_any_number_of_fields() {
    for fields in [1, 2, 3] {
        let found = scan(fields, 1000, 10, |time, row| {
            let fault = 6.0 * (during(100.0..700.0, time) + during(900.0..1000.0, time));
            let others = (1..fields as u64).map(|field| noise(row, field));
            Some([3.0 + fault + 0.05 * noise(row, 0)].into_iter().chain(others).collect())
        });

        let covers = |seconds: Range<i64>| {
            found.iter().any(|(_, start, end)| *start <= seconds.start && *end >= seconds.end)
        };
        assert!(covers(101..700) && covers(901..1000), "{fields}: {found:?}");
        assert!(!found.iter().any(|(_, start, end)| (*start..*end).contains(&800)), "{found:?}");
    }
}

#[test]
fn a_fault_that_has_passed_for_a_habit_is_reported_when_it_stays() {
    let faults = [300.0..360.0, 480.0..540.0, 660.0..720.0, 840.0..900.0, 1020.0..2000.0];
    let found = scan(1, 2200, 10, |time, row| {
        let fault: f64 = faults.iter().map(|seconds| during(seconds.clone(), time)).sum();
        Some(vec![10.0 + 0.1 * noise(row, 0) + 2.0 * fault])
    });
    // The fourth is a part of the habit.
    let later = Vec::from_iter(found.into_iter().filter(|(_, start, _)| *start > 800));
    assert_eq!(later, [(Kind::State, 1020, 2000)]);
}

#[test]
fn a_fast_series_has_a_lasting_fault_before_its_ticks_have_warmed_up() {
    let found = scan(3, 100, 200, |time, row| {
        Some(vec![noise(row, 0), 40.0 * during(5.0..80.0, time) + noise(row, 1), noise(row, 2)])
    });
    assert_eq!(found, [(Kind::State, 5, 80)]);
}

#[test]
fn a_state_that_is_accepted_ends_and_hides_no_later_fault() {
    let values = |time, row| {
        Some(drive(time, row, 6.0 * during(60.0..999.0, time) + 9.0 * during(250.0..260.0, time)))
    };
    let mut watch = new_watch(3, DEFAULT_SENSITIVITY);
    feed(&mut watch, 0..150, 10, values);
    assert!(watch.is_busy());

    watch.accept();
    feed(&mut watch, 150..160, 10, values);
    assert!(!watch.is_busy());

    let later = feed(&mut watch, 160..300, 10, values);
    let states = later.iter().filter(|finding| finding.kind == Kind::State);
    assert_eq!(
        Vec::from_iter(states.map(|finding| (finding.start + SECOND) / (10 * SECOND))),
        [25]
    );
}

#[test]
fn one_freeze_does_not_hide_the_next() {
    let found = scan(1, 1000, 10, |time, row| {
        let is_frozen = time > 100.0 && time % 200.0 < 10.0;
        Some(vec![if is_frozen { 0.0 } else { noise(row, 0) }])
    });
    assert_eq!(found, [200, 400, 600, 800].map(|start| (Kind::Stuck, start, start + 10)));
}

#[test]
fn a_cart_may_park_but_its_speed_may_not_freeze_on_the_way() {
    let found = scan(3, 400, 20, |time, row| {
        // It halts for 2 s in every 10, and parks from second 200 to 300.
        let is_halted = time % 10.0 >= 8.0 || (198.0..300.0).contains(&time);
        let speed = if is_halted { 0.0 } else { 1.0 + 0.01 * noise(row, 0) };
        let heading =
            if is_halted { noise((time.min(198.0) / 10.0) as i64, 3) } else { noise(row, 2) };
        let reported = if (350.0..380.0).contains(&time) { 1.0 } else { speed };
        Some(vec![reported, 0.8 + 4.0 * speed + 0.05 * noise(row, 1), heading])
    });
    assert!(found.contains(&(Kind::Stuck, 350, 380)), "{found:?}");
    assert!(found.iter().all(|(_, start, _)| *start >= 350), "{found:?}");
}

#[test]
fn a_temperature_may_lag_behind_known_switches() {
    let mut heat = 25.0;
    let rows = (0..20_000).map(|row| {
        let speed = [600.0, 1000.0, 1400.0][(noise(row / 300, 9).abs() * 1000.0) as usize % 3];
        heat += (speed / 40.0 - heat) * 0.05;
        let values = [
            speed + 5.0 * noise(row, 0),
            speed / 100.0 + 0.15 * noise(row, 1),
            heat + 0.2 * noise(row, 2),
        ];
        (row * 60 * SECOND, values)
    });
    let mut late = Vec::new();
    new_watch(3, DEFAULT_SENSITIVITY).push_all(&Vec::from_iter(rows), |row, ended, _| {
        late.extend(
            ended.into_iter().filter(|finding| row > 12_000 && finding.kind == Kind::State),
        );
    });
    assert_eq!(late, []);
}
