//! The same scores as the first implementation gave, which was tuned and judged on public data.

use std::collections::HashSet;

use tidewire_novelty::{Field, FieldOptions, Finding, Kind, State, Watch};

/// A season with a little noise, and three faults.
fn value(at: u32) -> f64 {
    let noise = f64::from((at * 7919 + 13) % 1009) / 1009.0 - 0.5;
    let time = f64::from(at);
    match at {
        900 => usual(time, noise) + 4.0,
        1500..1530 => 0.1,
        2200.. => usual(time, noise) + 1.5,
        _ => usual(time, noise),
    }
}

fn usual(time: f64, noise: f64) -> f64 {
    (time / 17.0).sin() + 0.3 * (time / 5.0).sin() + 0.2 * noise
}

fn events(value: impl Fn(u32) -> f64) -> Vec<(u32, f64)> {
    let mut field = Field::new(FieldOptions { memory: 1000, ..FieldOptions::default() });
    let judged = (0..3000).map(|at| (at, field.push(value(at))));
    judged.filter(|(_, judged)| judged.is_event).map(|(at, judged)| (at, judged.score)).collect()
}

#[test]
fn fields_are_judged_as_by_the_reference() {
    // One value is missing.
    let found = events(|at| if at == 700 { f64::NAN } else { value(at) });
    let score = |at: usize| (found[at].1 * 100.0).round() / 100.0;
    assert_eq!((found.len(), found[0].0, found[1].0), (2, 900, 2200), "{found:?}");
    assert_eq!((score(0), score(1)), (3.04, 1.18));
}

#[test]
fn one_wild_value_hides_nothing_and_is_no_pattern() {
    let faults = [900, 1300, 2600];
    for (row, wild) in [(20, 1000.0), (51, -999.0), (120, 1e6), (400, 1e6)] {
        let found = events(|at| match at {
            _ if at == row => wild,
            // Without the faults of `value`.
            1500.. => value(at % 700) + if faults.contains(&at) { 4.0 } else { 0.0 },
            _ => value(at) + if at == 1300 { 4.0 } else { 0.0 },
        });
        let found: Vec<u32> = found.into_iter().map(|(at, _)| at).collect();
        assert!(faults.iter().all(|fault| found.contains(fault)), "{wild} in row {row}: {found:?}");
        assert!(found.len() <= faults.len() + 2, "{wild} in row {row}: {found:?}");
    }
}

#[test]
fn states_are_judged_as_by_the_reference() {
    let mut state = State::default();
    let score = |at| {
        let row = [value(at), value(at + 40) * 2.0];
        state.push(&row).0
    };
    let sum: f64 = (0..3000).map(score).sum();
    assert!((sum - 3_607.068).abs() < 1.0, "{sum}");
}

#[test]
fn batches_score_like_single_rows() {
    let rows: Vec<(i64, Vec<f64>)> = (0..6000)
        .map(|at| {
            let broken = if (2000..2030).contains(&at) { f64::NAN } else { 0.0 };
            let stuck = if at > 5000 { 1.0 } else { value(at % 2500 + 40) };
            let pause = if at > 4000 { 900 } else { 0 };
            (
                i64::from(at + pause) * 60_000_000_000,
                vec![value(at % 3000), stuck, value(at + 90) + broken, 2.0 * value(at)],
            )
        })
        .collect();
    let watch =
        Watch::new(4, FieldOptions { memory: 1000, ..FieldOptions::default() }).with_alarms(10.0);
    type Step = (usize, Vec<Finding>, Vec<Finding>, bool);
    let steps = |at, ended, watch: &Watch| -> Step {
        (at, ended, watch.begun().cloned().collect(), watch.is_busy())
    };
    let mut one = watch.clone();
    let alone: Vec<Step> = rows
        .iter()
        .enumerate()
        .map(|(at, (time, row))| steps(at, one.push(*time, row), &one))
        .collect();
    let found: HashSet<Kind> =
        alone.iter().flat_map(|(_, ended, ..)| ended).map(|it| it.kind).collect();
    assert!(found.len() >= 3, "{found:?}");
    for together in [2, 7, 64] {
        let (mut watch, mut all, mut before) = (watch.clone(), Vec::new(), 0);
        for some in rows.chunks(together) {
            watch.push_all(some, |at, ended, watch| all.push(steps(before + at, ended, watch)));
            before += some.len();
        }
        assert!(all == alone, "{together} together");
        assert_eq!(watch.end(), one.clone().end());
    }
}

#[test]
fn another_state_is_one_finding_however_long_it_lasts() {
    let mut watch = Watch::new(3, FieldOptions::default()).with_alarms(0.3);
    let mut found = Vec::new();
    for at in 0..6000u32 {
        let away = if (3000..4500).contains(&at) { 15.0 } else { 0.0 };
        let row =
            [value(at % 800) + away, value(at % 700 + 40) + away, value(at % 600 + 90) + away];
        found.extend(watch.push(i64::from(at) * 300_000_000_000, &row));
    }
    found.extend(watch.end());
    let long = found.iter().filter(|it| it.kind == Kind::State && it.score > 2.0);
    let rows: Vec<_> =
        long.map(|it| (it.start / 300_000_000_000, it.end / 300_000_000_000)).collect();
    let [(start, end)] = rows[..] else { panic!("{rows:?}") };
    assert!((3000..3010).contains(&start) && (4490..4520).contains(&end), "{rows:?}");
}
