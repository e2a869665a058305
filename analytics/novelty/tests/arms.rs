//! Tests of the view of an arm, on a simulated one whose second axis is turned by its first.
//!
//! Its fields are three positions, three velocities and three efforts. Times are in seconds.

use std::ops::Range;

use tidewire_novelty::arm::{ArmModel, Layout};
use tidewire_novelty::{Finding, Kind, Watch};

use crate::machines::{new_watch, noise};

const JOINTS: usize = 3;
const VELOCITY: usize = JOINTS;
const EFFORT: usize = 2 * JOINTS;

type TimedRow = (i64, Vec<f64>);

/// The angle, speed and acceleration of a joint. A move takes 1.5 s, and a halt 0.5 s.
fn motion(joint: usize, time: f64, program: fn(i64) -> i64) -> [f64; 3] {
    let number = (time / 2.0) as i64;
    let [from, to] = [number, number + 1].map(|pose| 0.6 * noise(program(pose), joint as u64));
    let phase = std::f64::consts::TAU * (time % 2.0 / 1.5).min(1.0);
    let (way, pace) = ((to - from) / std::f64::consts::TAU, std::f64::consts::TAU / 1.5);
    [
        from + way * (phase - phase.sin()),
        way * pace * (1.0 - phase.cos()),
        way * pace * pace * phase.sin(),
    ]
}

fn freely(pose: i64) -> i64 {
    pose
}

fn five_poses(pose: i64) -> i64 {
    pose % 5
}

/// Parks from second 1,020 to 1,080.
fn with_a_break(pose: i64) -> i64 {
    if (510..=540).contains(&pose) { 510 } else { pose }
}

fn rows(seconds: Range<i64>, rate: i64, program: fn(i64) -> i64) -> Vec<TimedRow> {
    let row_at = |row: i64| {
        let joints = [0, 1, 2].map(|joint| motion(joint, row as f64 / rate as f64, program));
        let [first, second, third] = joints.map(|[angle, ..]| angle);
        let forearm = 8.0 * first.cos() * (second + third).sin();
        let gravity = [20.0 * first.sin(), 15.0 * first.cos() * second.sin() + forearm, forearm];

        let mut values = vec![0.0; 3 * JOINTS];
        for (joint, [angle, speed, acceleration]) in joints.into_iter().enumerate() {
            let friction = 3.0 * speed + 2.0 * (speed / 0.02).tanh();
            values[joint] = angle + 1e-5 * noise(row, 10 + joint as u64);
            values[VELOCITY + joint] = speed + 0.002 * noise(row, 20 + joint as u64);
            values[EFFORT + joint] =
                acceleration + gravity[joint] + friction + 0.2 * noise(row, 30 + joint as u64);
        }
        (row * 1_000_000_000 / rate, values)
    };
    (seconds.start * rate..seconds.end * rate).map(row_at).collect()
}

fn layout() -> Layout {
    let quantities = ["position", "velocity", "effort"].into_iter();
    let names =
        quantities.flat_map(|quantity| (0..JOINTS).map(move |joint| format!("{quantity}{joint}")));
    Layout::of(&Vec::from_iter(names)).unwrap()
}

fn train(program: fn(i64) -> i64) -> ArmModel {
    ArmModel::fit(&layout(), &[&rows(0..300, 100, program)]).unwrap()
}

fn watch(model: Option<&ArmModel>) -> Watch {
    let mut watch = new_watch(3 * JOINTS, tidewire_novelty::DEFAULT_SENSITIVITY);
    watch.expect_arm(&layout(), model);
    watch
}

fn scan(model: Option<&ArmModel>, rows: &[TimedRow]) -> Vec<Finding> {
    let mut watch = watch(model);
    let mut found = Vec::new();
    watch.push_all(rows, |_, ended, _| found.extend(ended));
    found.extend(watch.end());
    found
}

/// Changes the rows from the second `start` on.
fn changed(mut rows: Vec<TimedRow>, start: f64, change: impl Fn(f64, &mut [f64])) -> Vec<TimedRow> {
    for (time, row) in &mut rows {
        let age = *time as f64 / 1e9 - start;
        if age >= 0.0 {
            change(age, row);
        }
    }
    rows
}

/// The leading field of the only finding, and its first and last second.
#[track_caller]
fn only(found: &[Finding]) -> (usize, i64, i64) {
    assert_eq!(found.len(), 1, "{found:?}");
    (found[0].fields[0], found[0].start / 1_000_000_000, found[0].end / 1_000_000_000)
}

fn push(age: f64, row: &mut [f64]) {
    row[EFFORT + 1] += if age < 0.5 { 15.0 } else { 0.0 };
}

#[test]
fn a_push_a_load_and_friction_are_each_one_finding_that_names_the_joint() {
    for program in [freely, five_poses] {
        let model = train(program);
        let later = rows(1000..1100, 100, program);
        let find = |fault: fn(f64, &mut [f64])| {
            only(&scan(Some(&model), &changed(later.clone(), 1050.0, fault)))
        };

        assert_eq!(find(push), (EFFORT + 1, 1050, 1050));
        let load = find(|_, row| row[EFFORT + 2] += 4.0 * (row[1] + row[2]).cos());
        assert!(matches!(load, (8, 1050..=1051, 1099)), "{load:?}");
        let wear = find(|age, row| row[EFFORT] += age / 20.0 * (row[VELOCITY] / 0.02).tanh());
        assert!(matches!(wear, (EFFORT, 1051..=1075, 1099)), "{wear:?}");
    }
}

#[test]
fn new_poses_a_program_and_parking_are_no_faults() {
    let models = [train(freely), train(five_poses)];
    for model in [None, Some(&models[0]), Some(&models[1])] {
        for program in [freely, five_poses, with_a_break] {
            let found = scan(model, &rows(900..1100, 100, program));
            assert!(found.iter().all(|finding| finding.score < 2.0), "{found:?}");
        }
    }
}

#[test]
fn a_model_serves_faster_rows_and_steps_aside_for_much_slower_ones() {
    let model = train(freely);
    for rate in [50, 1000] {
        let pushed = changed(rows(1000..1020, rate, freely), 1010.0, push);
        assert_eq!(only(&scan(Some(&model), &pushed)), (EFFORT + 1, 1010, 1010), "{rate}");
    }

    let mut watch = watch(Some(&model));
    watch.push_all(&rows(1000..1020, 10, freely), |_, ended, _| assert_eq!(ended, []));
    assert!(watch.is_too_slow_for_arm());
    watch.push_all(&rows(1020..1030, 100, freely), |_, _, _| {});
    assert!(!watch.is_too_slow_for_arm());
}

#[test]
fn without_a_model_a_load_lasts_whatever_the_first_rows_were() {
    let loaded = changed(rows(0..200, 50, five_poses), 150.0, |_, row| row[EFFORT + 1] += 15.0);
    let mut with_glitches = loaded.clone();
    with_glitches[20].1[..JOINTS].fill(99.9);
    with_glitches[40].1[VELOCITY] = 9999.0;
    let lacking_a_position = changed(loaded.clone(), 0.0, |_, row| row[2] = f64::NAN);
    let in_degrees = changed(loaded.clone(), 0.0, |_, row| {
        row[..EFFORT].iter_mut().for_each(|angle| *angle = angle.to_degrees());
    });

    for rows in [loaded, with_glitches, lacking_a_position, in_degrees] {
        let found = only(&scan(None, &rows));
        assert!(matches!(found, (7, 150, 199)), "{found:?}");
    }
}

#[test]
fn an_encoder_that_freezes_is_stuck() {
    let frozen = changed(rows(0..100, 100, freely), 60.0, |_, row| row[2] = 0.25);
    let found = scan(None, &frozen);
    assert!(
        found.iter().any(|finding| finding.kind == Kind::Stuck && finding.fields == [2]),
        "{found:?}"
    );
}

#[test]
fn a_short_history_gives_no_model() {
    assert!(ArmModel::fit(&layout(), &[&rows(0..15, 1000, freely)]).is_none());
}

#[test]
fn slow_rows_are_compared_with_similar_moments() {
    // A row a second, at another phase of the program each time round.
    let slowly = |seconds| Vec::from_iter(rows(seconds, 100, five_poses).into_iter().step_by(97));
    let model = ArmModel::fit(&layout(), &[&slowly(0..2000)]).unwrap();
    let mut later = slowly(2000..2500);
    // The arm stops against an obstacle.
    for (_, row) in &mut later[300..303] {
        row[VELOCITY..EFFORT].fill(0.0);
        row[EFFORT + 1] += 30.0;
    }

    let found = scan(Some(&model), &later);

    let strong: Vec<_> = found.into_iter().filter(|finding| finding.score >= 2.0).collect();
    assert_eq!(only(&strong).0, EFFORT + 1);
    assert_eq!(strong[0].start, later[300].0);
}
