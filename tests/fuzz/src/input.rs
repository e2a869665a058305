//! Gives structure to the bytes of a fuzzer: as a source of choices, or as a header and a body.

use arbitrary::Unstructured;

use crate::random::{Dice, Rng};

/// Drives the generators. Yields zeros once exhausted, so that generation terminates. `below(n)`
/// chooses a number under `n`, and `chance(n)` is true once in `n` times.
pub struct Input<'a>(Unstructured<'a>);

impl<'a> Input<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(Unstructured::new(bytes))
    }

    /// Whether bytes are left.
    pub fn more(&self) -> bool {
        !self.0.is_empty()
    }

    /// Up to `max` raw bytes.
    pub fn bytes(&mut self, max: usize) -> &'a [u8] {
        let length = self.below(max + 1).min(self.0.len());
        self.0.bytes(length).unwrap_or_default()
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Overwrites one of `bytes`, which must not be empty.
    pub fn corrupt_byte(&mut self, bytes: &mut [u8]) {
        let offset = self.below(bytes.len());
        bytes[offset] = self.next() as u8;
    }

    /// All bytes that are left.
    pub fn rest(self) -> &'a [u8] {
        self.0.take_rest()
    }
}

impl Dice for Input<'_> {
    fn next(&mut self) -> u64 {
        self.0.arbitrary().unwrap_or_default()
    }

    /// Takes no more bytes than the choice needs.
    fn below(&mut self, n: usize) -> usize {
        self.0.int_in_range(0..=n.max(1) - 1).unwrap_or_default()
    }
}

/// Returns random bytes of several lengths, for the targets that read their input as choices.
pub fn noise_seeds() -> Vec<Vec<u8>> {
    let mut rng = Rng(7);
    (1..48).map(|dozens| (0..dozens * 12).map(|_| rng.next() as u8).collect()).collect()
}

/// Splits an input at its first line feed, which neither part includes.
pub fn split_first_line(data: &[u8]) -> (&[u8], &[u8]) {
    match data.iter().position(|byte| *byte == b'\n') {
        Some(end) => (&data[..end], &data[end + 1..]),
        None => (data, &[]),
    }
}

/// Returns an offset below `length` that depends on the whole input, and consumes none of it.
pub fn derived_offset(data: &[u8], length: usize) -> usize {
    data.iter().map(|byte| usize::from(*byte)).sum::<usize>() % length
}
