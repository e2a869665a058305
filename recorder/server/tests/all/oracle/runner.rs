//! Runs scripts, compares the recorders with the model after each step, and shrinks a script that
//! fails.

use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::alerts::Plant;
use super::check;
use super::script::{Script, ScriptStep, with_corrections};
use super::world::{Shape, World};

const MAX_SHRINK_TIME: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, PartialEq)]
pub enum Tracing {
    /// Prints each step, and keeps the recordings after a failure.
    On,
    Off,
}

#[derive(Debug, PartialEq)]
pub struct Failure {
    /// The number of the step after which a result is wrong.
    step: usize,
    message: String,
}

/// Runs a script on new recorders.
pub fn run(shape: Shape, script: &[ScriptStep], tracing: Tracing) -> Result<(), Failure> {
    run_in(&mut World::new(shape), script, tracing)
}

/// Runs the scripts of some seeds with alerts beside them. The times of their deliveries differ from
/// run to run, so such a script is not shrunk.
pub fn explore_with_alerts(shape: Shape, generate: fn(u64) -> Script) {
    for seed in seeds(1) {
        println!("seed {seed}");
        let mut world = World::with_plant(shape, Some(Plant::new(seed)));
        assert_eq!(run_in(&mut world, &generate(seed), Tracing::On), Ok(()), "seed {seed}");
        assert_eq!(world.check_last_words(), Ok(()), "seed {seed}");
        for node in world.nodes.drain(..) {
            node.kill();
        }
    }
}

fn run_in(world: &mut World, script: &[ScriptStep], tracing: Tracing) -> Result<(), Failure> {
    for (number, ScriptStep { step, choice }) in script.iter().enumerate() {
        let node_index = *choice as usize % world.nodes.len();
        if tracing == Tracing::On {
            let group = &world.nodes[node_index].group;
            println!("{number}: node {node_index} of group {group}: {step:?}");
        }

        let applied = world.apply(step, node_index);
        let checked = applied.and_then(|()| compare_with_model(world, node_index, *choice));
        if checked.is_err() && tracing == Tracing::On {
            world.root.disable_cleanup(true);
            println!("after step {number} the recordings are in {}", world.root.path().display());
        }
        checked.map_err(|message| Failure { step: number, message })?;
    }
    Ok(())
}

/// Spreads the checks over the step's node and the two after it. The step may have removed nodes.
fn compare_with_model(world: &mut World, node_index: usize, seed: u64) -> Result<(), String> {
    world.settle();
    let size = world.nodes.len();
    check::rows(&world.nodes[node_index % size], &mut world.model)?;
    world.events.check(&world.nodes[(node_index + 1) % size], world.model.horizon)?;

    let mut random = StdRng::seed_from_u64(seed);
    (1..3).try_for_each(|next| {
        check::groups(&world.nodes[(node_index + next) % size], &world.model, &mut random)
    })
}

/// `count` seeds, or as many as fit into `TIDEWIRE_ORACLE_FOR`.
fn seeds(count: u64) -> impl Iterator<Item = u64> {
    let variable = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
    let first = variable("TIDEWIRE_ORACLE_SEED").map_or(1, |text| text.parse().unwrap());
    let time_limit = variable("TIDEWIRE_ORACLE_FOR").map(|text| parse_duration(&text));
    let began = Instant::now();
    (first..).take_while(move |seed| match time_limit {
        Some(limit) => began.elapsed() < limit,
        None => *seed < first + count,
    })
}

/// Runs the scripts of some seeds. Panics with the shrunk script if one fails.
pub fn explore(shape: Shape, seed_count: u64, generate: fn(u64) -> Script) {
    for seed in seeds(seed_count) {
        let mut script = with_corrections(generate(seed), seed);
        println!("seed {seed}");
        if let Err(failure) = run(shape, &script, Tracing::On) {
            let message = shrink(shape, &mut script, failure);
            let steps: Vec<String> = script.iter().map(describe).collect();
            panic!("seed {seed}: {message}\n{}", steps.join("\n"));
        }
    }
}

/// Removes the steps without which a script still fails, and returns the last failure's message.
fn shrink(shape: Shape, script: &mut Script, failure: Failure) -> String {
    script.truncate(failure.step + 1);
    let mut message = failure.message;

    let began = Instant::now();
    for omitted in (0..failure.step).rev().take_while(|_| began.elapsed() < MAX_SHRINK_TIME) {
        let shorter = [&script[..omitted], &script[omitted + 1..]].concat();
        if let Err(failure) = run(shape, &shorter, Tracing::Off) {
            *script = shorter;
            message = failure.message;
        }
    }
    message
}

fn describe(ScriptStep { step, choice }: &ScriptStep) -> String {
    format!("{step:?} on node {choice} modulo their number")
}

fn parse_duration(text: &str) -> Duration {
    let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let unit_seconds = match unit {
        "" | "s" => 1,
        "m" => 60,
        "h" => 3600,
        _ => panic!("30s, 30m or 1h"),
    };
    Duration::from_secs(number.parse::<u64>().unwrap() * unit_seconds)
}
