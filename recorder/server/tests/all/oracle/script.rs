//! The steps of a run, and how a seed makes a script of them.
//!
//! Some tests repeat seeds that have found bugs. A change of the order, the range or the integer
//! type of any random draw here gives those seeds other scripts.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_store::replication::shards::HashFunction;

pub const MINUTE: i64 = 60_000_000_000;
/// All rows lie on a grid of this step, so that they often overwrite each other.
pub const QUARTER_HOUR: i64 = 15 * MINUTE;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;
/// The simulated clock starts at a midnight in 2040, so the real clock finds nothing old.
pub const START: i64 = 25_600 * DAY;
/// This range covers every row of a run.
pub const ALL_TIMES: Range<i64> = 0..2 * START;

/// The last name is that of a topic, whose `x` is the size of a sample.
pub const TABLES: [&str; 3] = ["m", "odd name,é", "t"];
pub const TOPIC: usize = 2;
pub const FIELDS: [&str; 2] = ["x", "y"];

/// The number of series in a table. There are more if they are to spread over several groups.
const SERIES: u8 = 2;
const SHARDED_SERIES: u8 = 6;

pub fn round_down(time: i64, step: i64) -> i64 {
    time.div_euclid(step) * step
}

/// Identifies a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// An index into [`TABLES`].
    pub table: usize,
    pub series: u8,
    pub time: i64,
}

impl Key {
    /// Returns whether the row is in a selection. `None` selects all series.
    pub fn is_in(&self, table: usize, series: Option<u8>, times: &Range<i64>) -> bool {
        self.table == table
            && series.is_none_or(|series| series == self.series)
            && times.contains(&self.time)
    }
}

/// The fields `x` and `y`. Integral values are written as integers.
pub type Fields = [Option<f64>; 2];

pub type Script = Vec<ScriptStep>;

#[derive(Clone)]
pub struct ScriptStep {
    pub step: Step,
    /// This number chooses the step's node, and seeds the queries after the step.
    pub choice: u64,
}

impl ScriptStep {
    fn on_random_node(step: Step, random: &mut StdRng) -> Self {
        Self { step, choice: random.random() }
    }
}

pub fn on_each_node_in_turn(steps: impl IntoIterator<Item = Step>) -> Script {
    steps.into_iter().zip(0..).map(|(step, choice)| ScriptStep { step, choice }).collect()
}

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
    /// Drops a table.
    Drop(usize),
    Correct(Correction),
    /// Days that `--keep` keeps.
    Keep(Option<i64>),
    /// Days that the retention policy keeps; 0 is for ever.
    Alter(i64),
    /// Days for which a rollup of 30 minutes is kept beside that of an hour, if there is one; 0 is
    /// for ever.
    FineRollup(Option<u64>),
    /// Brings the rollups up to date.
    Roll,
    Flush,
    /// Expires and compacts.
    Maintain,
    /// Advances the clock by this time.
    Pass(i64),
    Restart {
        is_kill: bool,
    },
    ToTier,
    FromTier,
    /// Takes a backup, and goes on with its restored copy.
    Restore,
    /// The group of the step's node begins a volume, and keeps so many copies of each.
    Divide {
        copies: usize,
    },
    /// The step's node moves its copies of volumes to its tier.
    CopiesToTier,
    /// Starts a replica group of this many recorders, unless there are three groups.
    AddGroup(usize),
    /// Begins to drain the group of the step's node. The following steps run while its rows move.
    Drain,
    CancelDrain,
    /// Waits for the end of the drain, and removes the group.
    RemoveGroup,
    /// Changes the hash function, and whether tables have the key `host`.
    Reshard {
        hash: HashFunction,
        by_host: bool,
    },
    /// The group of the step's node is lost, removed, restored from its folder, and then wakes.
    LoseGroup,
    /// The step's node has a fault, while the others take these steps.
    Faulty(Fault, Vec<Step>),
}

/// Corrections apply to the two tables, and those with a time range also to the event table.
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
    /// It is down until it needs a snapshot, and may have to install that without one of its peers.
    LongDown {
        with_peer: bool,
    },
    /// The node's clock is ahead by this time.
    WrongClock(i64),
    /// It crashes after this many file operations, most often within an entry.
    Crash(usize),
    /// One of its files is damaged.
    Damage,
}

/// Adds corrections to a script. They have random numbers of their own, so that a seed that has
/// failed keeps its other steps.
pub fn with_corrections(script: Script, seed: u64) -> Script {
    let mut random = StdRng::seed_from_u64(seed.rotate_left(32));
    let mut written = vec![Key { table: 0, series: 0, time: START }];
    let mut corrected = Vec::new();
    for ScriptStep { mut step, choice } in script {
        match &mut step {
            Step::Write(rows) | Step::Import(rows) => {
                written.extend(rows.iter().map(|(key, _)| *key).filter(|key| key.table != TOPIC));
            }
            Step::Faulty(_, steps) => {
                let place = random.random_range(0..=steps.len());
                steps.insert(place, correction_near(&written, &mut random));
            }
            _ => {}
        }
        corrected.push(ScriptStep { step, choice });
        if random.random_bool(0.15) {
            let correction = correction_near(&written, &mut random);
            corrected.push(ScriptStep::on_random_node(correction, &mut random));
        }
    }
    corrected
}

fn correction_near(written: &[Key], random: &mut StdRng) -> Step {
    let Key { table, series: from, time } = written[random.random_range(0..written.len())];
    let around = time - random.random_range(0..6) * QUARTER_HOUR
        ..time + random.random_range(1..6) * QUARTER_HOUR;
    let times = if random.random_bool(0.4) { ALL_TIMES } else { around };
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

fn random_fault(random: &mut StdRng) -> Fault {
    match random.random_range(0..6) {
        0 => Fault::Down,
        1 => Fault::WrongClock([-400, 20, 400][random.random_range(0..3)] * DAY),
        2 => Fault::Damage,
        _ => Fault::Crash(random.random_range(0..30)),
    }
}

/// Makes a script in which three of every five steps run while a replica has a fault.
pub fn generate_faulty(seed: u64) -> Script {
    let mut random = StdRng::seed_from_u64(!seed);
    let steps = generate(seed, 50);
    let mut now = START;
    for entry in &steps {
        if let Step::Pass(duration) = entry.step {
            now += duration;
        }
    }

    let mut script = Vec::new();
    for five_steps in steps.chunks(5) {
        let (plain, during) = five_steps.split_at(2);
        script.extend_from_slice(plain);
        let fault = random_fault(&mut random);
        // Without the faulty one, the group has no recorder to spare.
        let mut during: Vec<Step> = during.iter().map(|entry| entry.step.clone()).collect();
        during.retain(|step| !matches!(step, Step::Restart { .. }));
        script.push(ScriptStep::on_random_node(Step::Faulty(fault, during), &mut random));
    }

    // These are too rare to leave to chance: a wrong clock or an outdated policy would expire rows
    // that are rolled up.
    let rows = vec![(Key { table: 0, series: 0, time: now - 2 * HOUR }, [Some(1.0), None])];
    let longer_policy = vec![Step::Alter(0), Step::Keep(None), Step::Pass(12 * DAY)];
    let ending = [
        Step::Alter(10),
        Step::Write(rows),
        Step::Roll,
        Step::Faulty(Fault::WrongClock(400 * DAY), Vec::new()),
        Step::Faulty(Fault::Down, longer_policy),
    ];
    script.extend(ending.map(|step| ScriptStep::on_random_node(step, &mut random)));
    script
}

/// Makes a script for [short logs](super::world::Shape::ShortLogs). The seed decides which features
/// meet: how many copies volumes have, and whether there are tiers and a second group.
pub fn generate_mixed(seed: u64) -> Script {
    const ROUNDS: usize = 3;
    const PLAIN_STEPS: usize = 10;
    const FAULTY_STEPS: usize = 5;

    let mut random = StdRng::seed_from_u64(seed.rotate_left(16));
    let copies = if random.random_bool(0.8) { 2 } else { 3 };
    let has_tiers = random.random_bool(0.5);
    let second_group = [None, None, Some(1), Some(3)][random.random_range(0..4)];
    let round_steps = PLAIN_STEPS + FAULTY_STEPS;
    let steps = generate_with(seed, ROUNDS * round_steps, SHARDED_SERIES, |_, _| None);

    let mut script = Vec::new();
    for (round, steps) in steps.chunks(round_steps).enumerate() {
        let (plain, during) = steps.split_at(PLAIN_STEPS);
        script.extend_from_slice(plain);
        let mut during: Vec<Step> = during.iter().map(|entry| entry.step.clone()).collect();
        during.retain(|step| !matches!(step, Step::Restart { .. }));
        let fault = if random.random_bool(0.7) {
            Fault::LongDown { with_peer: random.random_bool(0.7) }
        } else {
            random_fault(&mut random)
        };

        // The node that has the fault is the one with the newest volume and the tier.
        let choice = random.random();
        let mut add = |step| script.push(ScriptStep { step, choice });
        add(Step::Divide { copies });
        if has_tiers {
            add(Step::CopiesToTier);
        }
        add(Step::Faulty(fault, during));
        match (round, second_group) {
            (0, Some(size)) => add(Step::AddGroup(size)),
            (1, Some(_)) if random.random_bool(0.5) => add(Step::Drain),
            _ => {}
        }
    }
    script
}

/// Makes a script in which a group is lost twice, and one is added in between.
pub fn generate_lost_groups(seed: u64) -> Script {
    generate_with(seed, 70, SHARDED_SERIES, |number, _| match number {
        30 | 60 => Some(Step::LoseGroup),
        40 => Some(Step::AddGroup(1)),
        41 => Some(Step::Pass(HOUR)),
        _ => None,
    })
}

/// Makes a script of random steps, without faults or changes of groups.
pub fn generate(seed: u64, steps: usize) -> Script {
    generate_with(seed, steps, SERIES, |_, _| None)
}

/// Makes a script in which the shard map changes. Time passes after a change, so that rows fall on
/// both sides of it.
pub fn generate_sharded(seed: u64) -> Script {
    generate_with(seed, 80, SHARDED_SERIES, |number, random| {
        Some(match number {
            12 | 28 => Step::AddGroup([1, 1, 1, 3][random.random_range(0..4)]),
            13 | 29 | 55 => Step::Pass(random.random_range(1..4) * HOUR),
            42 | 66 => Step::Drain,
            67 if random.random_bool(0.3) => Step::CancelDrain,
            50 | 73 => Step::RemoveGroup,
            54 => {
                let hash = [HashFunction::Crc32, HashFunction::Fnv1a][random.random_range(0..2)];
                Step::Reshard { hash, by_host: random.random() }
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
) -> Script {
    let mut random = StdRng::seed_from_u64(seed);
    let mut now = START;
    // Rows gather around these times: two in the past, and each at which the clock has stood.
    let mut anchors = vec![START - 60 * DAY, START - 20 * DAY, START];

    let mut script = Script::new();
    for number in 0..steps {
        let step = planned(number, &mut random)
            .unwrap_or_else(|| random_step(&mut random, &anchors, series));
        if let Step::Pass(duration) = step {
            now += duration;
            anchors.push(now);
        }
        script.push(ScriptStep::on_random_node(step, &mut random));
    }
    script
}

fn random_step(random: &mut StdRng, anchors: &[i64], series_count: u8) -> Step {
    let table = random.random_range(0..TABLES.len());
    let anchor = anchors[random.random_range(0..anchors.len())];

    // The width of an arm is the weight of its step.
    match random.random_range(0..40) {
        0..12 => {
            let make_step = [Step::Write, Step::Write, Step::Import][random.random_range(0..3)];
            let mut rows = Vec::new();
            for _ in 0..random.random_range(1..10) {
                let fields = random_fields(random, table);
                let series = random.random_range(0..series_count);
                rows.push((Key { table, series, time: time_near(random, anchor) }, fields));
            }
            make_step(rows)
        }
        12..16 => {
            let start = time_near(random, anchor);
            let series = random.random_bool(0.5).then(|| random.random_range(0..series_count));
            let end = start + random.random_range(1..9) * QUARTER_HOUR;
            Step::Delete { table, series, times: start..end }
        }
        16 if random.random_bool(0.5) => Step::Drop(table),
        17 | 18 => Step::Keep([None, Some(7), Some(30)][random.random_range(0..3)]),
        19 => Step::Alter([0, 10, 40][random.random_range(0..3)]),
        20 => Step::FineRollup([None, Some(0), Some(15)][random.random_range(0..3)]),
        21..24 => Step::Flush,
        24..29 => Step::Maintain,
        29 | 30 => Step::Pass([HOUR, 3 * DAY, 12 * DAY, 365 * DAY][random.random_range(0..4)]),
        31 => Step::Restart { is_kill: random.random_bool(0.5) },
        32 => {
            let moves = [Step::ToTier, Step::ToTier, Step::FromTier, Step::Restore];
            moves[random.random_range(0..4)].clone()
        }
        _ => Step::Roll,
    }
}

fn time_near(random: &mut StdRng, anchor: i64) -> i64 {
    anchor + random.random_range(-10..2) * QUARTER_HOUR
}

/// Values are whole or half numbers, so their sums are exact. A sample has only a whole `x`.
fn random_fields(random: &mut StdRng, table: usize) -> Fields {
    let whole = f64::from(random.random_range(2..200));
    let x = if table == TOPIC || random.random_bool(0.9) { whole } else { whole / 2.0 };
    match random.random_range(0..4) {
        0 if table != TOPIC => [None, Some(x)],
        1 if table != TOPIC => [Some(x), Some(-x)],
        _ => [Some(x), None],
    }
}
