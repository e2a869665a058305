//! Simulated arms of six joints, with faults that are injected, and so are model-labelled.
//!
//! One arm moves to random poses, and another repeats a program of five. Each has a model of ten
//! healthy minutes, and then works through harmless changes and through three faults.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use rand_distr::StandardNormal;
use tidewire_models::relations::{Relations, TimedRow};
use tidewire_novelty::{DEFAULT_SENSITIVITY, Finding};
use tidewire_sim::arm::dynamics::{JOINTS, effort};

use super::fail;
use super::scoring::{SECOND, joint_names, percent_in_alarm, scan_untrained, train_named};
use crate::{BenchError, Figure};

const HISTORY_SECONDS: f64 = 600.0;
const TRIAL_SECONDS: f64 = 100.0;
/// A fault begins at this second of a trial, and so does parking.
const CHANGE_SECOND: f64 = 50.0;

const PUSH_NM: f64 = 15.0;
const PUSH_SECONDS: f64 = 0.5;
const LOAD_KG: f64 = 1.5;
const FRICTION_GROWTH: f64 = 0.4;
const SHOULDER: usize = 1;
const ELBOW: usize = 2;
/// The lengths of the upper arm and the forearm, in m.
const REACHES: [f64; 2] = [0.425, 0.392];
const GRAVITY: f64 = 9.81;

/// The deviations of the sensors of position, velocity and effort.
const NOISE: [f64; 3] = [2e-5, 3e-3, 0.25];
const HOME: Pose = [0.0, -1.2, 1.2, -1.4, -1.5, 0.0];

const PEER: &str = "untrained";

type Pose = [f64; JOINTS];

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Push,
    Load,
    Friction,
}

impl Fault {
    fn seconds(self) -> Range<f64> {
        let length = if self == Self::Push { PUSH_SECONDS } else { TRIAL_SECONDS };
        CHANGE_SECOND..CHANGE_SECOND + length
    }

    /// The joints that may lead its finding.
    fn joints(self) -> &'static [usize] {
        match self {
            Self::Push => &[SHOULDER],
            Self::Load => &[SHOULDER, ELBOW],
            Self::Friction => &[ELBOW],
        }
    }

    /// Adds its torques to the `efforts` of a motion, `age` seconds after it has begun.
    fn apply(self, age: f64, angles: &Pose, speeds: &Pose, efforts: &mut Pose) {
        match self {
            Self::Push => efforts[SHOULDER] += PUSH_NM,
            Self::Load => {
                let upper_arm = REACHES[0] * angles[SHOULDER].cos();
                let forearm = REACHES[1] * (angles[SHOULDER] + angles[ELBOW]).cos();
                efforts[SHOULDER] += LOAD_KG * GRAVITY * (upper_arm + forearm);
                efforts[ELBOW] += LOAD_KG * GRAVITY * forearm;
            }
            Self::Friction => {
                let still = [0.0; JOINTS];
                let friction =
                    effort(angles, speeds, &still)[ELBOW] - effort(angles, &still, &still)[ELBOW];
                efforts[ELBOW] +=
                    FRICTION_GROWTH * age / (TRIAL_SECONDS - CHANGE_SECOND) * friction;
            }
        }
    }

    fn is_shown_by(self, finding: &Finding) -> bool {
        let leader = finding.fields[0].checked_sub(2 * JOINTS);
        self.seconds().contains(&(finding.start as f64 / SECOND as f64))
            && leader.is_some_and(|joint| self.joints().contains(&joint))
    }
}

/// What an arm does in one run.
#[derive(Clone, Copy)]
struct Work {
    /// The seed of a program of five poses. Without one, each pose is new.
    program: Option<u64>,
    speed: f64,
    parked_seconds: f64,
    fault: Option<Fault>,
    rate: f64,
}

fn pose_near(centre: &Pose, reach: f64, random: &mut StdRng) -> Pose {
    centre.map(|angle| angle + random.random_range(-reach..reach))
}

impl Work {
    fn goal(&self, number: u64, random: &mut StdRng) -> Pose {
        let Some(program) = self.program else { return pose_near(&HOME, 1.0, random) };
        let taught = pose_near(&HOME, 1.0, &mut StdRng::seed_from_u64(5 * program + number % 5));
        pose_near(&taught, 0.05, random)
    }

    fn rows(mut self, seconds: f64, seed: u64) -> Vec<TimedRow> {
        let mut random = StdRng::seed_from_u64(seed);
        let mut rows = Vec::new();
        let mut from = self.goal(0, &mut random);
        for number in 1.. {
            let start = rows.len() as f64 / self.rate;
            if start >= seconds {
                break;
            }
            let to = self.goal(number, &mut random);
            let moving = random.random_range(1.3..2.0) / self.speed;
            let mut pause = random.random_range(0.2..0.6);
            if start >= CHANGE_SECOND {
                pause += std::mem::take(&mut self.parked_seconds);
            }

            for step in 0..((moving + pause) * self.rate) as usize {
                let share = (step as f64 / self.rate / moving).min(1.0);
                let time = rows.len() as f64 / self.rate;
                let values = self.sense(time, smooth_move(&from, &to, share, moving), &mut random);
                rows.push(((time * SECOND as f64).round() as i64, values));
            }
            from = to;
        }
        rows
    }

    fn sense(&self, time: f64, motion: [Pose; 3], random: &mut StdRng) -> Vec<f64> {
        let [angles, speeds, accelerations] = motion;
        let mut efforts = effort(&angles, &speeds, &accelerations);
        if let Some(fault) = self.fault.filter(|fault| fault.seconds().contains(&time)) {
            fault.apply(time - CHANGE_SECOND, &angles, &speeds, &mut efforts);
        }

        let mut row = Vec::with_capacity(3 * JOINTS);
        for (values, noise) in [angles, speeds, efforts].into_iter().zip(NOISE) {
            row.extend(values.map(|value| value + noise * random.sample::<f64, _>(StandardNormal)));
        }
        row
    }
}

/// The angles, speeds and accelerations at a share of a move of minimal jerk.
fn smooth_move(from: &Pose, to: &Pose, share: f64, seconds: f64) -> [Pose; 3] {
    let rest = 1.0 - share;
    let covered = share.powi(3) * (10.0 - 15.0 * share + 6.0 * share * share);
    let speed = 30.0 * (share * rest).powi(2) / seconds;
    let acceleration = 60.0 * share * rest * (rest - share) / seconds.powi(2);
    let way: Pose = std::array::from_fn(|joint| to[joint] - from[joint]);
    let angles = std::array::from_fn(|joint| from[joint] + covered * way[joint]);
    [angles, way.map(|way| way * speed), way.map(|way| way * acceleration)]
}

/// The results of the trials, with the model and without it.
#[derive(Default)]
struct Tally {
    faults: usize,
    found: [f64; 2],
    highest_healthy: [f64; 2],
}

impl Tally {
    fn add(&mut self, model: &Relations, names: &[String], work: Work) -> Result<(), BenchError> {
        let rows = work.rows(TRIAL_SECONDS, 2);
        let trained = model.scan("", &rows, DEFAULT_SENSITIVITY).map_err(fail)?;
        self.faults += usize::from(work.fault.is_some());
        for (side, found) in [trained, scan_untrained(names, &rows)].iter().enumerate() {
            if let Some(fault) = work.fault {
                self.found[side] +=
                    f64::from(found.iter().any(|finding| fault.is_shown_by(finding)));
            } else {
                let scores = found.iter().map(|finding| finding.score);
                self.highest_healthy[side] = scores.fold(self.highest_healthy[side], f64::max);
            }
        }
        Ok(())
    }
}

pub fn run() -> Result<Vec<Figure>, BenchError> {
    let names = joint_names(JOINTS);
    let mut tally = Tally::default();
    let mut fast_percent = [0.0; 2];
    let programs = [None, Some(1)];
    for program in programs {
        let usual = Work { program, speed: 1.0, parked_seconds: 0.0, fault: None, rate: 100.0 };
        let model = train_named(&names, &usual.rows(HISTORY_SECONDS, 1), None)?;
        let harmless = [
            usual,
            Work { program: Some(2), ..usual },
            Work { speed: 1.3, ..usual },
            Work { parked_seconds: 30.0, ..usual },
        ];
        let faults = [Fault::Push, Fault::Load, Fault::Friction];
        for work in
            harmless.into_iter().chain(faults.map(|fault| Work { fault: Some(fault), ..usual }))
        {
            tally.add(&model, &names, work)?;
        }

        let fast = Work { rate: 1000.0, ..usual }.rows(TRIAL_SECONDS, 3);
        let trained = model.scan("", &fast, DEFAULT_SENSITIVITY).map_err(fail)?;
        for (percent, found) in
            fast_percent.iter_mut().zip([trained, scan_untrained(&names, &fast)])
        {
            *percent += percent_in_alarm(&fast, &found) / programs.len() as f64;
        }
    }

    let figure = |what: &str, unit, [trained, untrained]: [f64; 2]| {
        Figure::of_runs(format!("arms, simulated: {what}"), unit, &[trained], PEER, &[untrained])
    };
    Ok(vec![
        figure(&format!("faults found at their joint, of {}", tally.faults), "", tally.found),
        figure("highest healthy incident", "", tally.highest_healthy),
        figure("healthy rows in alarm at 1 kHz", "%", fast_percent),
    ])
}
