//! Tests of `Watch`, the detector that needs no training, on simulated machines with operating
//! modes, counters, flags, sparse columns and gaps.
//!
//! A machine is a function from the number of a row to the values of its fields. A finding is a
//! short `Event`, a lasting `State`, a `Stuck` sensor or a `Silent` series. The threshold of its
//! score is 1, and the sensitivity `per_day` is the rate of false alarms that is tolerated.

use std::ops::Range;

use tidewire_novelty::{DEFAULT_SENSITIVITY, FieldOptions, Finding, Kind, Watch};

const MINUTE: i64 = 60_000_000_000;
/// The number of rows in a day.
const DAY: i64 = 1440;

/// Noise with a deviation of 1 that depends on the row and the field alone.
pub fn noise(row: i64, field: u64) -> f64 {
    // The bits are mixed as in SplitMix64. A sum of four uniform numbers is roughly normal.
    let uniform = |part: u64| {
        let mut bits = (row as u64 * 1024 + field * 4 + part).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        bits = (bits ^ bits >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        bits = (bits ^ bits >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
        (bits >> 11) as f64 / (1u64 << 53) as f64 - 0.5
    };
    (0..4).map(uniform).sum::<f64>() * 3f64.sqrt()
}

/// A factor that switches a term on: 1 within `rows`, and 0 elsewhere.
fn during(rows: Range<i64>, row: i64) -> f64 {
    f64::from(rows.contains(&row))
}

pub fn new_watch(fields: usize, per_day: f64) -> Watch {
    Watch::new(fields, FieldOptions::default()).with_alarms(per_day)
}

/// The findings in rows that are a minute apart, with their starts and ends in rows.
fn scan<const FIELDS: usize>(
    per_day: f64,
    rows: impl IntoIterator<Item = i64>,
    mut values: impl FnMut(i64) -> [f64; FIELDS],
) -> Vec<Finding> {
    let mut watch = new_watch(FIELDS, per_day);
    let mut found: Vec<Finding> =
        rows.into_iter().flat_map(|row| watch.push(row * MINUTE, &values(row))).collect();
    found.extend(watch.end());
    let in_rows = |finding: Finding| Finding {
        start: finding.start / MINUTE,
        end: finding.end / MINUTE,
        ..finding
    };
    found.into_iter().map(in_rows).collect()
}

/// The findings from the row `from` on that are far enough above the threshold to be looked at.
fn strong_findings(found: &[Finding], from: i64) -> Vec<Finding> {
    found.iter().filter(|finding| finding.score >= 1.5 && finding.start >= from).cloned().collect()
}

/// How an injected fault should be reported.
struct Expected {
    kind: Kind,
    field: usize,
    starts_in: Range<i64>,
}

/// Asserts that all strong findings after the warm-up have the expected leading field and start,
/// and that one has the expected kind.
#[track_caller]
fn assert_only_after(warm_up: i64, found: &[Finding], expected: Expected) {
    let strong = strong_findings(found, warm_up);
    assert!(strong.iter().any(|finding| finding.kind == expected.kind), "{strong:?}");
    for finding in &strong {
        assert_eq!(finding.fields[0], expected.field, "{strong:?}");
        assert!(expected.starts_in.contains(&finding.start), "{strong:?}");
    }
}

#[track_caller]
fn assert_only(found: &[Finding], expected: Expected) {
    assert_only_after(0, found, expected);
}

/// Speed, current and flow of a machine that works from 8 to 17 on weekdays.
fn shifts(row: i64) -> [f64; 3] {
    let on = f64::from(row / DAY % 7 < 5) * during(8 * 60..17 * 60, row % DAY);
    [1000.0 + 5.0 * noise(row, 0), 12.0 + 0.15 * noise(row, 1), 50.0 + 0.6 * noise(row, 2)]
        .map(|value| value * on)
}

/// Rows of the second Tuesday.
const FAULT: Range<i64> = 12_200..12_320;

/// The machine of `shifts`, which draws 15 % more current during `FAULT`.
fn overloaded(row: i64) -> [f64; 3] {
    let [speed, current, flow] = shifts(row);
    [speed, current * (1.0 + 0.15 * during(FAULT, row)), flow]
}

#[test]
fn a_fault_within_a_shift_is_found_and_nights_and_weekends_are_not() {
    let found = scan(DEFAULT_SENSITIVITY, 0..13_000, overloaded);
    assert_only_after(DAY, &found, Expected { kind: Kind::State, field: 1, starts_in: FAULT });
    assert!(found.iter().all(|finding| (1.0..=100.0).contains(&finding.score)), "{found:?}");

    // The current shows the fault without the other fields, too.
    let alone = scan(DEFAULT_SENSITIVITY, 0..13_000, |row| [overloaded(row)[1]]);
    assert_only_after(DAY, &alone, Expected { kind: Kind::State, field: 0, starts_in: FAULT });
}

#[test]
fn a_sensor_that_sticks_is_found_although_it_rests_longer_every_night() {
    let value = |row| [if FAULT.contains(&row) { 12.03 } else { shifts(row)[1] }];
    let found = scan(DEFAULT_SENSITIVITY, 0..13_000, value);

    assert_only_after(DAY, &found, Expected { kind: Kind::Stuck, field: 0, starts_in: FAULT });
}

#[test]
fn a_level_of_one_mode_is_a_fault_in_another() {
    // Three fields change their level together. In the fault, one is at 8 and the others at 5.
    let found = scan(DEFAULT_SENSITIVITY, 0..9000, |row| {
        let load = [5.0, 8.0, 10.0][(row / 450 % 3) as usize];
        let loads = [load, load + 3.0 * during(8200..8300, row), load];
        [0, 1, 2].map(|field| loads[field] + 0.1 * noise(row, field as u64))
    });

    assert_only_after(
        3000,
        &found,
        Expected { kind: Kind::State, field: 1, starts_in: 8195..8310 },
    );
}

#[test]
fn a_short_fault_is_found_each_time() {
    // The fault begins at row 1,500, and returns every 1,000 rows.
    let found = scan(DEFAULT_SENSITIVITY, 0..6000, |row| {
        let fault = if row > 1000 { 10.0 * during(500..560, row % 1000) } else { 0.0 };
        [noise(row, 0), noise(row, 1) + fault, noise(row, 2)]
    });

    let states = found.iter().filter(|finding| finding.kind == Kind::State);
    assert_eq!(states.map(|finding| finding.start / 100).collect::<Vec<_>>(), [15, 25, 35, 45, 55]);
}

#[test]
fn counters_are_judged_by_their_rates() {
    let mut energy = 0.0;
    let found = scan(DEFAULT_SENSITIVITY, 0..4000, |row| {
        energy += 0.2 + 0.01 * noise(row, 0) + 0.1 * during(3000..3100, row);
        let hours = row as f64 / 60.0;
        let wrapping = row % 256;
        let parts = row / 7 % 200;
        [energy % 150.0, hours, wrapping as f64, parts as f64, noise(row, 1)]
    });

    assert_only(&found, Expected { kind: Kind::State, field: 0, starts_in: 2995..3110 });
}

#[test]
fn a_repeated_row_is_no_standstill_of_a_counter() {
    assert_eq!(scan(DEFAULT_SENSITIVITY, (0..1000).chain(999..2000), |row| [row as f64]), []);
}

#[test]
fn a_flag_may_change_at_any_time_but_not_to_a_new_value() {
    let mut state = 0.0;
    let found = scan(DEFAULT_SENSITIVITY, 0..8000, |row| {
        // Now and then, the flag jumps to another of the values 0, 1 and 2.
        if noise(row, 0) > 2.4 {
            state = (state + 1.0 + f64::from(noise(row, 1) > 0.0)) % 3.0;
        }
        [if row == 7000 { 3.0 } else { state }]
    });

    let starts = found.iter().map(|finding| finding.start).filter(|start| *start > 2000);
    assert_eq!(starts.collect::<Vec<_>>(), [7000]);
}

#[test]
fn sparse_empty_and_late_columns_hide_no_state() {
    let found = scan(DEFAULT_SENSITIVITY, 0..3000, |row| {
        let shifted = |field| noise(row, field) + 2.0 * during(2000..2300, row);
        let only = |is_there: bool| if is_there { 40.0 + noise(row, 3) } else { f64::NAN };
        [shifted(0), shifted(1), shifted(2), only(row % 60 == 0), f64::NAN, only(row > 900)]
    });

    let states: Vec<_> = found.iter().filter(|finding| finding.kind == Kind::State).collect();
    assert_eq!(states.len(), 1, "{states:?}");
    assert!(states[0].start >= 1995 && states[0].end - states[0].start > 250, "{states:?}");
}

#[test]
fn a_broken_relation_is_found_although_each_field_stays_in_its_range() {
    let found = scan(DEFAULT_SENSITIVITY, 0..3000, |row| {
        // The last field follows the middle one, except during the fault.
        let follows = noise(row, if (2500..2600).contains(&row) { 3 } else { 0 });
        [noise(row, 2), noise(row, 0), follows + 0.1 * noise(row, 1)]
    });

    let state = found.iter().find(|finding| finding.kind == Kind::State).unwrap();
    assert!((2500..2520).contains(&state.start) && state.end < 2625, "{state:?}");
    assert!(state.fields.len() == 2 && !state.fields.contains(&0), "{state:?}");
}

#[test]
fn a_period_that_lacks_its_pulse_is_found() {
    // Each 24 rows of the faulty period also occur in a healthy one.
    let found = scan(DEFAULT_SENSITIVITY, 0..8000, |row| {
        let pulse = during(0..30, row % 120) * f64::from(row / 120 != 55);
        [pulse + 0.05 * noise(row, 0)]
    });

    assert_only(&found, Expected { kind: Kind::Event, field: 0, starts_in: 6600..6720 });
}

/// A sine and a cosine with a period of 50 rows, and a counter.
fn wave(row: i64) -> [f64; 3] {
    let phase = row as f64 * std::f64::consts::TAU / 50.0;
    [phase.sin() + 0.01 * noise(row, 0), phase.cos() + 0.01 * noise(row, 1), row as f64]
}

#[test]
fn a_gap_in_time_is_no_event() {
    let rows = (0..4000).filter(|row| !(3000..3013).contains(row));
    assert_eq!(strong_findings(&scan(DEFAULT_SENSITIVITY, rows, wave), 0), []);

    // The same jump without a gap is one.
    let skipping = |row| wave(if row < 3000 { row } else { row + 13 });
    assert_ne!(strong_findings(&scan(DEFAULT_SENSITIVITY, 0..4000, skipping), 0), []);
}

#[test]
fn lost_rows_raise_nothing() {
    let kinds_after_the_gap = |is_told: bool| {
        let mut watch = new_watch(3, DEFAULT_SENSITIVITY);
        let mut found = Vec::new();
        for row in (0..3000).chain(3213..4000) {
            if row == 3213 && is_told {
                watch.lost_rows();
            }
            found.extend(watch.push(row * MINUTE, &wave(row)));
        }
        found
            .into_iter()
            .filter(|finding| finding.end >= 3000 * MINUTE)
            .map(|finding| finding.kind)
            .collect::<Vec<_>>()
    };

    assert_eq!(kinds_after_the_gap(true), [], "the watch was told of the loss");
    assert_eq!(kinds_after_the_gap(false), [Kind::Silent], "the watch was not told");
}

/// A stuck field, a shifted one and a spike. With a pause, they give a weak finding of each kind.
fn weak_faults(row: i64) -> [f64; 3] {
    let stuck = if (1500..1550).contains(&row) { 0.1 } else { noise(row, 0) };
    let shifted = noise(row, 1) + 3.0 * during(1000..1100, row);
    [stuck, shifted, noise(row, 2) + 7.0 * during(700..701, row)]
}

fn rows_with_pause() -> impl Iterator<Item = i64> {
    (0..1700).chain(1750..1900)
}

#[test]
fn the_sensitivity_governs_every_kind() {
    let kinds = |per_day| {
        let found = scan(per_day, rows_with_pause(), weak_faults);
        let mut kinds: Vec<Kind> = found.iter().map(|finding| finding.kind).collect();
        kinds.sort();
        kinds.dedup();
        kinds
    };

    assert_eq!(kinds(DEFAULT_SENSITIVITY), [Kind::Event, Kind::State, Kind::Stuck, Kind::Silent]);
    assert_eq!(kinds(0.0001), []);
}

#[test]
fn scores_reach_the_threshold_only_within_findings_and_in_each() {
    let mut watch = new_watch(3, 10.0);
    let mut found = Vec::new();
    // This collects the row and the field of each score that reaches the threshold.
    let mut high = Vec::new();
    for row in rows_with_pause() {
        found.extend(watch.push(row, &weak_faults(row)));
        let fields = (0..3).filter(|field| watch.scores()[*field] >= 1.0);
        high.extend(fields.map(|field| (row, field)));
    }
    found.extend(watch.end());

    assert!(found.len() >= 3, "{found:?}");
    assert!(
        high.iter().all(|(row, _)| found
            .iter()
            .any(|finding| (finding.start..=finding.end).contains(row)))
    );
    assert!(found.iter().all(|finding| high.contains(&(finding.peak, finding.fields[0]))));
}

#[test]
fn a_restored_watch_continues_like_the_original() {
    let values = |row| {
        let [speed, current, _] = overloaded(row + 9000);
        let [sine, _, count] = wave(row);
        [speed, current, sine, count, f64::NAN]
    };
    let mut original = new_watch(5, DEFAULT_SENSITIVITY);
    let mut restored = original.clone();

    for row in 0..3500 {
        if row % 250 == 0 {
            restored = postcard::from_bytes(&postcard::to_vec(&restored).unwrap()).unwrap();
        }
        assert_eq!(
            restored.push(row * MINUTE, &values(row)),
            original.push(row * MINUTE, &values(row))
        );
        assert_eq!(restored.scores(), original.scores());
    }
}

#[test]
fn extreme_values_and_times_keep_the_scores_in_range() {
    let extremes = [f64::MAX, f64::MIN, f64::INFINITY, f64::NAN, 5e-324, 0.0, -1e300, 1e-300];
    for (fields, first_extreme_row) in [(0, 0), (1, 0), (4, 0), (4, 1200)] {
        let mut watch = new_watch(fields, DEFAULT_SENSITIVITY);
        for row in 0..2500 {
            // A pick lasts for 40 rows. One beyond the extremes selects an ordinary value or time.
            let pick = |field| (noise(row / 40, field).abs() * 1000.0) as usize % 12;
            let value = |field| match extremes.get(pick(field)) {
                Some(extreme) if row >= first_extreme_row => *extreme,
                _ => wave(row)[field as usize % 3],
            };
            let time = [i64::MIN, i64::MAX, 0].get(pick(9)).copied().unwrap_or(row);

            watch.push(time, &(0..fields as u64).map(value).collect::<Vec<_>>());
            assert!(watch.scores().iter().all(|score| (0.0..=100.0).contains(score)), "row {row}");
        }
    }
}

/// Two steady fields, and a temperature that has been creeping since the first row.
fn warming(row: i64) -> [f64; 3] {
    let creep = (row as f64 / 2500.0).sin() + row as f64 / 9000.0;
    [noise(row, 0), noise(row, 1), 70.0 + creep + 0.02 * noise(row, 2)]
}

#[test]
fn a_temperature_may_creep_but_not_jump() {
    let found = scan(DEFAULT_SENSITIVITY, 0..14_000, |row| {
        let [flow, current, celsius] = warming(row);
        [flow, current, celsius + 8.0 * during(13_500..13_800, row)]
    });

    let states: Vec<_> = found.iter().filter(|finding| finding.kind == Kind::State).collect();
    assert_eq!(states.len(), 1, "{states:?}");
    assert!((13_490..13_520).contains(&states[0].start) && states[0].end >= 13_790, "{states:?}");
}

#[test]
fn a_steady_field_that_begins_to_creep_is_found() {
    let found = scan(DEFAULT_SENSITIVITY, 0..5000, |row| {
        let creep = (row - 4000).max(0) as f64 / 2500.0;
        [noise(row, 0), noise(row, 1), 70.0 + creep + 0.02 * noise(row, 2)]
    });

    assert_only(&found, Expected { kind: Kind::State, field: 2, starts_in: 4000..4400 });
}

#[test]
fn a_plain_fault_scores_the_same_at_any_rate_of_rows() {
    let highest = |interval: i64| {
        let mut watch = new_watch(1, DEFAULT_SENSITIVITY);
        let scores = (0..900).map(|row| {
            watch.push(row * interval, &[(row % 17) as f64 + 200.0 * during(700..701, row)]);
            watch.scores()[0]
        });
        scores.fold(0.0, f64::max)
    };

    assert!(highest(MINUTE) > 2.0);
    assert!((highest(MINUTE / 60) - highest(MINUTE)).abs() < 0.01);
}

#[test]
fn a_new_tone_is_found_and_has_its_frequency() {
    const RATE: f64 = 4000.0;
    const ROW_NS: i64 = 250_000;
    let sine = |hertz: f64, row: i64| (std::f64::consts::TAU * hertz * row as f64 / RATE).sin();
    let mut watch = new_watch(1, DEFAULT_SENSITIVITY);
    let mut tones = Vec::new();

    for row in 0..36_000 {
        // A knock has every frequency, and does not last.
        let knock = 30.0 * during(18_000..18_002, row);
        let fault = 0.4 * sine(1310.0, row) * during(24_000..32_000, row);
        watch.push(row * ROW_NS, &[sine(50.0, row) + 0.4 * noise(row, 0) + knock + fault]);
        tones.extend(watch.tones()[0].map(|tone| (row, tone.hertz)));
        assert!(watch.tones()[0].is_none() || watch.is_busy());
    }

    assert!(tones.len() > 7000, "{}", tones.len());
    for (row, hertz) in tones {
        assert!((24_000..34_000).contains(&row) && (hertz - 1310.0).abs() < 15.0, "{row}: {hertz}");
    }
}

#[test]
fn a_field_that_is_added_later_is_watched_like_the_others() {
    let mut watch = new_watch(2, DEFAULT_SENSITIVITY);
    let mut found = Vec::new();
    for row in 0..3000 {
        if row == 1000 {
            watch.widen(3);
        }
        let late = 20.0 + noise(row, 2) + 9.0 * during(2500..2600, row);
        found.extend(watch.push(row * MINUTE, &[noise(row, 0), noise(row, 1), late]));
    }

    let starts_in = 2490 * MINUTE..2610 * MINUTE;
    assert_only(&found, Expected { kind: Kind::State, field: 2, starts_in });
}

#[test]
fn an_arm_may_move_anywhere_but_its_supply_may_not_sag() {
    // Each move takes 120 rows and is followed by a rest of 60.
    let joint = |row: i64, field: u64| {
        let progress =
            (std::f64::consts::FRAC_PI_2 * (row % 180).min(120) as f64 / 120.0).sin().powi(2);
        (1.0 - progress) * noise(row / 180, field)
            + progress * noise(row / 180 + 1, field)
            + 1e-4 * noise(row, field + 8)
    };

    let found = scan(DEFAULT_SENSITIVITY, 0..3000, |row| {
        let volts = 48.0 + 0.1 * noise(row, 7) - 2.0 * during(2500..2600, row);
        [joint(row, 0), joint(row, 1), joint(row, 2), joint(row, 3), volts]
    });

    let states: Vec<_> = found.into_iter().filter(|finding| finding.kind == Kind::State).collect();
    assert_only(&states, Expected { kind: Kind::State, field: 4, starts_in: 2490..2520 });
}

#[test]
fn the_third_stop_of_a_pump_is_a_known_mode() {
    // The pump runs for 600 rows and stops for 300, four times over.
    let mut demand = 0.0;
    let found = scan(DEFAULT_SENSITIVITY, 0..3700, |row| {
        demand = 0.98 * demand + 0.2 * noise(row, 0);
        let speed = 1500.0 + 200.0 * demand;
        let flow = 0.02 * speed + 0.1 * noise(row, 1);
        let pressure = (speed / 1000.0).powi(2) + 0.02 * noise(row, 2);
        [speed, flow, pressure, 1.0].map(|value| value * during(0..600, row % 900))
    });

    let long_states = found
        .iter()
        .filter(|finding| finding.kind == Kind::State && finding.end - finding.start > 200);
    let stops: Vec<i64> = long_states.map(|finding| finding.start / 900).collect();
    assert_eq!(stops, [0, 1], "{found:?}");
}
