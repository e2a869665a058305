//! The steps of a run, and how a seed makes them.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_store::replication::shards::HashFunction;

pub const MINUTE: i64 = 60_000_000_000;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;
/// Midnight in 2040. The real clock finds nothing old.
pub const START: i64 = 25_600 * DAY;

/// The last one is a topic. Its `x` is the size of a sample.
pub const TABLES: [&str; 3] = ["m", "odd name,é", "t"];
pub const TOPIC: usize = 2;

/// Table, series and time.
pub type Key = (usize, u8, i64);
/// The fields `x` and `y`. Integral values are written as integers.
pub type Fields = [Option<f64>; 2];

#[derive(Clone, Debug)]
pub enum Step {
    Write(Vec<(Key, Fields)>),
    /// The same as a file of line protocol, where that is possible: for tables of one recorder.
    Import(Vec<(Key, Fields)>),
    Delete {
        table: usize,
        series: Option<u8>,
        times: Range<i64>,
    },
    Drop(usize),
    Correct(Correction),
    /// Days that `--keep` keeps.
    Keep(Option<i64>),
    /// Days that the retention policy keeps; 0 is for ever.
    Alter(i64),
    /// Days for which a rollup of 30 minutes is kept beside that of an hour, if there is one; 0 is for ever.
    FineRollup(Option<u64>),
    Roll,
    Flush,
    Maintain,
    Pass(i64),
    Restart {
        is_kill: bool,
    },
    ToTier,
    FromTier,
    Restore,
    /// Starts a replica group of this many recorders, unless there are three groups.
    AddGroup(usize),
    /// Begins to drain the group of the step's node. The following steps run while its rows move.
    Drain,
    CancelDrain,
    /// Waits for the end of the drain, and removes the group.
    RemoveGroup,
    /// Changes the hash function, and whether tables have the key `host`.
    Reshard(HashFunction, bool),
    /// The group of the step's node is lost, removed, restored from its folder, and then wakes.
    LoseGroup,
    /// The step's node has a fault, while the others take these steps.
    Faulty(Fault, Vec<Step>),
}

/// They apply to the two tables, and those with a time range also to the event table.
#[derive(Clone, Debug)]
pub enum Correction {
    /// Deletes the rows whose `x` is above a limit.
    DeleteAbove {
        table: usize,
        limit: f64,
        times: Range<i64>,
    },
    SetHost {
        table: usize,
        from: u8,
        to: u8,
        times: Range<i64>,
    },
    DropField {
        table: usize,
        field: usize,
    },
    SwapFields(usize),
    SwapTables,
}

#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Down,
    /// Its clock is ahead by this time.
    WrongClock(i64),
    /// It crashes after this many file operations, most often within an entry.
    Crash(usize),
    /// One of its files is damaged.
    Damage,
}

/// Adds corrections to a script. They have random numbers of their own, so that a seed that has failed keeps its other steps.
pub fn with_corrections(script: Vec<(Step, u64)>, seed: u64) -> Vec<(Step, u64)> {
    let mut random = StdRng::seed_from_u64(seed.rotate_left(32));
    let mut written = vec![(0, 0, START)];
    let mut corrected = Vec::new();
    for (mut step, choice) in script {
        match &mut step {
            Step::Write(rows) | Step::Import(rows) => {
                written.extend(rows.iter().map(|(key, _)| *key).filter(|key| key.0 != TOPIC));
            }
            Step::Faulty(_, steps) => {
                let place = random.random_range(0..=steps.len());
                steps.insert(place, correction_near(&written, &mut random));
            }
            _ => {}
        }
        corrected.push((step, choice));
        if random.random_bool(0.15) {
            corrected.push((correction_near(&written, &mut random), random.random()));
        }
    }
    corrected
}

fn correction_near(written: &[Key], random: &mut StdRng) -> Step {
    let (table, from, time) = written[random.random_range(0..written.len())];
    let around = time - random.random_range(0..6) * 15 * MINUTE
        ..time + random.random_range(1..6) * 15 * MINUTE;
    let times = if random.random_bool(0.4) { 0..2 * START } else { around };
    Step::Correct(match random.random_range(0..9) {
        0..3 => {
            Correction::DeleteAbove { table, limit: random.random_range(20..190).into(), times }
        }
        3..6 => Correction::SetHost { table, from, to: random.random_range(0..4), times },
        6 => Correction::DropField { table, field: random.random_range(0..2) },
        7 => Correction::SwapFields(table),
        _ => Correction::SwapTables,
    })
}

/// As [`generate`], with faults of replicas.
pub fn generate_faulty(seed: u64) -> Vec<(Step, u64)> {
    let mut random = StdRng::seed_from_u64(!seed);
    let steps = generate(seed, 50);
    let passed = steps.iter().map(|(step, _)| if let Step::Pass(by) = step { *by } else { 0 });
    let now = START + passed.sum::<i64>();
    let mut script = Vec::new();
    for some in steps.chunks(5) {
        let (plain, during) = some.split_at(2);
        script.extend_from_slice(plain);
        let fault = match random.random_range(0..6) {
            0 => Fault::Down,
            1 => Fault::WrongClock([-400, 20, 400][random.random_range(0..3)] * DAY),
            2 => Fault::Damage,
            _ => Fault::Crash(random.random_range(0..30)),
        };
        // Without the faulty one, the group has no recorder to spare.
        let during = during.iter().filter(|(step, _)| !matches!(step, Step::Restart { .. }));
        let during = during.map(|(step, _)| step.clone()).collect();
        script.push((Step::Faulty(fault, during), random.random()));
    }
    // These are too rare to leave to chance: a wrong clock or an outdated policy would expire rows that are rolled up.
    let rows = vec![((0, 0, now - 2 * HOUR), [Some(1.0), None])];
    let longer_policy = vec![Step::Alter(0), Step::Keep(None), Step::Pass(12 * DAY)];
    let ending = [
        Step::Alter(10),
        Step::Write(rows),
        Step::Roll,
        Step::Faulty(Fault::WrongClock(400 * DAY), Vec::new()),
        Step::Faulty(Fault::Down, longer_policy),
    ];
    script.extend(ending.map(|step| (step, random.random())));
    script
}

/// As [`generate`], while groups are lost.
pub fn generate_lost_groups(seed: u64) -> Vec<(Step, u64)> {
    generate_with(seed, 70, 6, |number, _| match number {
        30 | 60 => Some(Step::LoseGroup),
        40 => Some(Step::AddGroup(1)),
        41 => Some(Step::Pass(HOUR)),
        _ => None,
    })
}

/// Each step has a number that chooses its node and the queries after it.
pub fn generate(seed: u64, steps: usize) -> Vec<(Step, u64)> {
    generate_with(seed, steps, 2, |_, _| None)
}

/// As [`generate`], while the shard map changes. Time passes after a change, so that rows fall on both sides of it.
pub fn generate_sharded(seed: u64) -> Vec<(Step, u64)> {
    generate_with(seed, 80, 6, |number, r| {
        Some(match number {
            12 | 28 => Step::AddGroup([1, 1, 1, 3][r.random_range(0..4)]),
            13 | 29 | 55 => Step::Pass(r.random_range(1..4) * HOUR),
            42 | 66 => Step::Drain,
            67 if r.random_bool(0.3) => Step::CancelDrain,
            50 | 73 => Step::RemoveGroup,
            54 => {
                let hash = [HashFunction::Crc32, HashFunction::Fnv1a][r.random_range(0..2)];
                Step::Reshard(hash, r.random())
            }
            _ => return None,
        })
    })
}

/// `planned` gives the steps that have a fixed place, by their number.
fn generate_with(
    seed: u64,
    steps: usize,
    series: u8,
    planned: impl Fn(usize, &mut StdRng) -> Option<Step>,
) -> Vec<(Step, u64)> {
    let (mut random, mut now) = (StdRng::seed_from_u64(seed), START);
    let mut days = vec![START - 60 * DAY, START - 20 * DAY, START];
    let step = |r: &mut StdRng, days: &[i64]| {
        let (table, day) = (r.random_range(0..TABLES.len()), days[r.random_range(0..days.len())]);
        let time = |r: &mut StdRng| day + r.random_range(-10..2) * 15 * MINUTE;
        match r.random_range(0..40) {
            0..12 => [Step::Write, Step::Write, Step::Import][r.random_range(0..3)](
                (0..r.random_range(1..10))
                    .map(|_| {
                        let x = f64::from(r.random_range(2..200))
                            / if table == TOPIC || r.random_bool(0.9) { 1.0 } else { 2.0 };
                        let fields = match r.random_range(0..4) {
                            0 if table != TOPIC => [None, Some(x)],
                            1 if table != TOPIC => [Some(x), Some(-x)],
                            _ => [Some(x), None],
                        };
                        ((table, r.random_range(0..series), time(r)), fields)
                    })
                    .collect(),
            ),
            12..16 => {
                let (from, series) =
                    (time(r), r.random_bool(0.5).then(|| r.random_range(0..series)));
                Step::Delete {
                    table,
                    series,
                    times: from..from + r.random_range(1..9) * 15 * MINUTE,
                }
            }
            16 if r.random_bool(0.5) => Step::Drop(table),
            17 | 18 => Step::Keep([None, Some(7), Some(30)][r.random_range(0..3)]),
            19 => Step::Alter([0, 10, 40][r.random_range(0..3)]),
            20 => Step::FineRollup([None, Some(0), Some(15)][r.random_range(0..3)]),
            21..24 => Step::Flush,
            24..29 => Step::Maintain,
            29 | 30 => Step::Pass([HOUR, 3 * DAY, 12 * DAY, 365 * DAY][r.random_range(0..4)]),
            31 => Step::Restart { is_kill: r.random_bool(0.5) },
            32 => [Step::ToTier, Step::ToTier, Step::FromTier, Step::Restore][r.random_range(0..4)]
                .clone(),
            _ => Step::Roll,
        }
    };
    let next = |number| {
        let step = planned(number, &mut random).unwrap_or_else(|| step(&mut random, &days));
        if let Step::Pass(by) = step {
            now += by;
            days.push(now);
        }
        (step, random.random())
    };
    (0..steps).map(next).collect()
}
