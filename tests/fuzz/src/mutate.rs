//! Fuzzing without libFuzzer: reproducible random mutations of the seeds.

use crate::Target;
use crate::random::{Dice, Rng};

/// Runs a target on its seeds, then on `rounds` mutations of them. The same `seed` gives the same
/// inputs.
///
/// # Panics
/// An input found a bug. It is saved in the temporary directory, and its path is printed.
pub fn smoke(target: &Target, seed: u64, rounds: usize) {
    let seeds = (target.seeds)();
    assert!(!seeds.is_empty(), "{} has no seeds", target.name);
    for seed in &seeds {
        run(target, seed);
    }

    let mut rng = Rng(seed);
    for _ in 0..rounds {
        let mut input = seeds[rng.below(seeds.len())].clone();
        for _ in 0..1 + rng.below(5) {
            mutate(&mut input, &seeds, target.words, &mut rng);
        }
        run(target, &input);
    }
}

fn run(target: &Target, input: &[u8]) {
    if let Err(panic) = std::panic::catch_unwind(|| (target.run)(input)) {
        let path = std::env::temp_dir().join(format!("fuzz-{}-input", target.name));
        match std::fs::write(&path, input) {
            Ok(()) => eprintln!("{}: {} fails it", target.name, path.display()),
            Err(error) => eprintln!("{}: {input:02x?} fails it ({error})", target.name),
        }
        std::panic::resume_unwind(panic);
    }
}

/// Boundary values of integer types.
const EDGES: [u64; 8] = [0, 1, 0x7f, 0xff, 0xffff, i32::MAX as u64, u32::MAX as u64, u64::MAX];

#[derive(Clone, Copy)]
enum Mutation {
    FlipBit,
    SetByte,
    Delete,
    Duplicate,
    SetBoundaryValue,
    SpliceSeed,
    InsertNoise,
    InsertWord,
}

impl Mutation {
    /// If there are words, they are twice as likely as any other mutation.
    fn choose(has_words: bool, rng: &mut Rng) -> Self {
        let others = [
            Self::FlipBit,
            Self::SetByte,
            Self::Delete,
            Self::Duplicate,
            Self::SetBoundaryValue,
            Self::SpliceSeed,
            Self::InsertNoise,
        ];
        let choices = if has_words { others.len() + 2 } else { others.len() };
        others.get(rng.below(choices)).copied().unwrap_or(Self::InsertWord)
    }
}

fn mutate(input: &mut Vec<u8>, seeds: &[Vec<u8>], words: &[&str], rng: &mut Rng) {
    let start = rng.below(input.len() + 1);
    let end = (start + rng.below(32)).min(input.len());
    match Mutation::choose(!words.is_empty(), rng) {
        Mutation::FlipBit | Mutation::SetByte if start == input.len() => {}
        Mutation::FlipBit => input[start] ^= 1 << rng.below(8),
        Mutation::SetByte => input[start] = rng.next() as u8,
        Mutation::Delete => {
            input.drain(start..end);
        }
        Mutation::Duplicate => {
            let copy = input[start..end].to_vec();
            let to = rng.below(input.len() + 1);
            input.splice(to..to, copy);
        }
        Mutation::SetBoundaryValue => {
            let edge = EDGES[rng.below(EDGES.len())];
            let bytes = if rng.chance(2) { edge.to_le_bytes() } else { edge.to_be_bytes() };
            let width = [1, 2, 4, 8][rng.below(4)].min(input.len() - start);
            input[start..start + width].copy_from_slice(&bytes[..width]);
        }
        Mutation::SpliceSeed => {
            let seed = &seeds[rng.below(seeds.len())];
            let from = rng.below(seed.len() + 1);
            let to = (from + rng.below(64)).min(seed.len());
            input.splice(start..end, seed[from..to].iter().copied());
        }
        Mutation::InsertNoise => {
            let noise: Vec<u8> = (0..rng.below(16)).map(|_| rng.next() as u8).collect();
            input.splice(start..start, noise);
        }
        Mutation::InsertWord => {
            let word = words[rng.below(words.len())];
            let replaced = if rng.chance(2) { start..start } else { start..end };
            input.splice(replaced, word.bytes());
        }
    }
}
