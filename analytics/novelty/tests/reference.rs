//! Pins the detector's scores on a fixed signal, and checks that batches and outliers do not
//! disturb them.
//!
//! The expected numbers come from the reference: the first implementation, which was tuned and
//! judged on public data.

use std::collections::HashSet;

use tidewire_novelty::{Field, FieldOptions, Finding, Kind, State, Watch};

const MINUTE: i64 = 60_000_000_000;
const FIVE_MINUTES: i64 = 5 * MINUTE;

/// A season with a little noise and three faults: a spike, a stuck value and a lasting shift.
fn value(row: u32) -> f64 {
    let noise = f64::from((row * 7919 + 13) % 1009) / 1009.0 - 0.5;
    let time = f64::from(row);
    match row {
        900 => usual(time, noise) + 4.0,
        1500..1530 => 0.1,
        2200.. => usual(time, noise) + 1.5,
        _ => usual(time, noise),
    }
}

fn usual(time: f64, noise: f64) -> f64 {
    (time / 17.0).sin() + 0.3 * (time / 5.0).sin() + 0.2 * noise
}

/// Returns the row and the score of each event in the first 3,000 values of a signal.
fn events(value: impl Fn(u32) -> f64) -> Vec<(u32, f64)> {
    let mut field = Field::new(FieldOptions { memory: 1000, ..FieldOptions::default() });
    let judged = (0..3000).map(|row| (row, field.push(value(row))));
    judged.filter(|(_, judged)| judged.is_event).map(|(row, judged)| (row, judged.score)).collect()
}

#[test]
fn fields_are_judged_as_by_the_reference() {
    // One value is missing.
    let found = events(|row| if row == 700 { f64::NAN } else { value(row) });

    let rounded: Vec<_> =
        found.iter().map(|(row, score)| (*row, (score * 100.0).round() / 100.0)).collect();
    assert_eq!(rounded, [(900, 3.04), (2200, 1.18)]);
}

#[test]
fn one_wild_value_hides_nothing_and_is_no_pattern() {
    let faults = [900, 1300, 2600];
    for (wild_row, wild) in [(20, 1000.0), (51, -999.0), (120, 1e6), (400, 1e6)] {
        let found = events(|row| match row {
            _ if row == wild_row => wild,
            // Repeating the first 700 rows avoids the later faults of `value`.
            1500.. => value(row % 700) + if faults.contains(&row) { 4.0 } else { 0.0 },
            _ => value(row) + if row == 1300 { 4.0 } else { 0.0 },
        });

        let found: Vec<u32> = found.into_iter().map(|(row, _)| row).collect();
        assert!(
            faults.iter().all(|fault| found.contains(fault)),
            "{wild} in row {wild_row}: {found:?}"
        );
        assert!(found.len() <= faults.len() + 2, "{wild} in row {wild_row}: {found:?}");
    }
}

#[test]
fn states_are_judged_as_by_the_reference() {
    let mut state = State::default();
    let score = |row| {
        let values = [value(row), value(row + 40) * 2.0];
        state.push(&values).0
    };

    let sum: f64 = (0..3000).map(score).sum();
    assert!((sum - 3_607.068).abs() < 1.0, "{sum}");
}

/// A row of four fields. The series has missing values, then a pause, and then a stuck field.
fn eventful_row(row: u32) -> (i64, Vec<f64>) {
    let broken = if (2000..2030).contains(&row) { f64::NAN } else { 0.0 };
    let stuck = if row > 5000 { 1.0 } else { value(row % 2500 + 40) };
    let pause = if row > 4000 { 900 } else { 0 };
    let time = i64::from(row + pause) * MINUTE;
    (time, vec![value(row % 3000), stuck, value(row + 90) + broken, 2.0 * value(row)])
}

/// What a watch reports after a row.
#[derive(PartialEq)]
struct Step {
    row: usize,
    ended: Vec<Finding>,
    begun: Vec<Finding>,
    is_busy: bool,
}

impl Step {
    fn new(row: usize, ended: Vec<Finding>, watch: &Watch) -> Self {
        Self { row, ended, begun: watch.begun().cloned().collect(), is_busy: watch.is_busy() }
    }
}

#[test]
fn batches_score_like_single_rows() {
    let rows: Vec<_> = (0..6000).map(eventful_row).collect();
    let watch =
        Watch::new(4, FieldOptions { memory: 1000, ..FieldOptions::default() }).with_alarms(10.0);

    let mut row_by_row = watch.clone();
    let mut expected = Vec::new();
    for (row, (time, values)) in rows.iter().enumerate() {
        let ended = row_by_row.push(*time, values);
        expected.push(Step::new(row, ended, &row_by_row));
    }
    let kinds: HashSet<Kind> =
        expected.iter().flat_map(|step| &step.ended).map(|finding| finding.kind).collect();
    assert!(kinds.len() >= 3, "{kinds:?}");

    for batch_size in [2, 7, 64] {
        let mut batched = watch.clone();
        let mut steps = Vec::new();
        for (index, batch) in rows.chunks(batch_size).enumerate() {
            batched.push_all(batch, |row, ended, watch| {
                steps.push(Step::new(index * batch_size + row, ended, watch));
            });
        }

        assert!(steps == expected, "{batch_size} together");
        assert_eq!(batched.end(), row_by_row.clone().end());
    }
}

#[test]
fn another_state_is_one_finding_however_long_it_lasts() {
    let mut watch = Watch::new(3, FieldOptions::default()).with_alarms(0.3);
    let mut found = Vec::new();
    for row in 0..6000u32 {
        let offset = if (3000..4500).contains(&row) { 15.0 } else { 0.0 };
        let values = [
            value(row % 800) + offset,
            value(row % 700 + 40) + offset,
            value(row % 600 + 90) + offset,
        ];
        found.extend(watch.push(i64::from(row) * FIVE_MINUTES, &values));
    }
    found.extend(watch.end());

    let long = found.iter().filter(|finding| finding.kind == Kind::State && finding.score > 2.0);
    let rows: Vec<_> =
        long.map(|finding| (finding.start / FIVE_MINUTES, finding.end / FIVE_MINUTES)).collect();
    let [(start, end)] = rows[..] else { panic!("{rows:?}") };
    assert!((3000..3010).contains(&start) && (4490..4520).contains(&end), "{rows:?}");
}
