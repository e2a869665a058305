//! Selects the few smallest of many squared distances, for a k-nearest-neighbour search.
//!
//! This runs on thousands of distances for each value of each field. Nearly all are too large, so
//! whole slices are first tested with SIMD. The hot functions are `inline(always)`, so that they
//! are compiled with the CPU features of their caller.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The k of the search.
pub const NEIGHBOURS: usize = 3;

/// A slice that holds a near neighbour is tested again in chunks of this length.
const CHUNK_LEN: usize = 16;

/// The index of an entry that holds only an upper bound.
const NOT_FOUND: usize = usize::MAX;

/// A relative margin on a bound, which allows for sums that were added in another order.
const ROUNDING_MARGIN: f64 = 1e-6;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Neighbour {
    square: f64,
    index: usize,
}

/// The smallest squared distances so far with their indexes, the smallest first.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Nearest([Neighbour; NEIGHBOURS]);

impl Default for Nearest {
    fn default() -> Self {
        Self::below(f64::INFINITY)
    }
}

impl Nearest {
    /// Starts a search that is known to meet these squared distances, so larger ones cannot win.
    pub fn bounded_by(squares: [f64; NEIGHBOURS]) -> Self {
        let largest = squares.into_iter().fold(0.0, f64::max);
        Self::below((largest * (1.0 + ROUNDING_MARGIN)).next_up())
    }

    fn below(bound: f64) -> Self {
        Self([Neighbour { square: bound, index: NOT_FOUND }; NEIGHBOURS])
    }

    /// The squared distance that a new neighbour must be below.
    #[inline(always)]
    pub fn bound(&self) -> f64 {
        self.0[NEIGHBOURS - 1].square
    }

    /// Offers squared distances, the first of which has the index `start`.
    #[inline(always)]
    pub fn offer(&mut self, squares: &[f64], start: usize) {
        if any_below(squares, self.bound()) {
            self.offer_promising(squares, start);
        }
    }

    /// Offers those of `squares` whose indexes are in both ranges.
    #[inline(always)]
    pub fn offer_within(&mut self, squares: &[f64], block: &Range<usize>, allowed: &Range<usize>) {
        let start = block.start.max(allowed.start);
        let end = block.end.min(allowed.end);
        if start < end {
            self.offer(&squares[start..end], start);
        }
    }

    /// Works like [`Self::offer`], for a caller who knows that some distance is below the bound.
    #[inline(always)]
    pub fn offer_promising(&mut self, squares: &[f64], start: usize) {
        let (chunks, rest) = squares.as_chunks::<CHUNK_LEN>();
        for (number, chunk) in chunks.iter().enumerate() {
            if any_below(chunk, self.bound()) {
                self.insert_sorted(chunk, start + CHUNK_LEN * number);
            }
        }
        self.insert_sorted(rest, start + squares.len() - rest.len());
    }

    #[inline(always)]
    fn insert_sorted(&mut self, squares: &[f64], start: usize) {
        for (offset, &square) in squares.iter().enumerate() {
            if square < self.bound() {
                let mut rank = NEIGHBOURS - 1;
                while rank > 0 && square < self.0[rank - 1].square {
                    self.0[rank] = self.0[rank - 1];
                    rank -= 1;
                }
                self.0[rank] = Neighbour { square, index: start + offset };
            }
        }
    }

    /// The neighbours' indexes, the nearest first, or `None` if too few were found.
    pub fn indexes(&self) -> Option<[usize; NEIGHBOURS]> {
        let indexes = self.0.map(|neighbour| neighbour.index);
        (indexes[NEIGHBOURS - 1] != NOT_FOUND).then_some(indexes)
    }

    /// The root mean square of the neighbours' distances, or 0 if too few were found.
    pub fn distance(&self) -> f64 {
        let mean = self.0.iter().map(|neighbour| neighbour.square).sum::<f64>() / NEIGHBOURS as f64;
        if self.indexes().is_some() { mean.max(0.0).sqrt() } else { 0.0 }
    }
}

/// Tests whether any of many values is below a bound, without a branch. It collects the sign bits
/// of the differences, since the compiler vectorises that.
#[derive(Clone, Copy)]
pub struct BoundTest {
    bound: f64,
    sign_bits: u64,
}

impl BoundTest {
    #[inline(always)]
    pub fn new(bound: f64) -> Self {
        Self { bound, sign_bits: 0 }
    }

    #[inline(always)]
    pub fn add(&mut self, value: f64) {
        self.sign_bits |= (value - self.bound).to_bits();
    }

    #[inline(always)]
    pub fn any_below(self) -> bool {
        self.sign_bits >> 63 == 1
    }
}

#[inline(always)]
fn any_below(values: &[f64], bound: f64) -> bool {
    // This is a plain loop because a closure may become a function of its own, compiled without
    // SIMD.
    let mut test = BoundTest::new(bound);
    for value in values {
        test.add(*value);
    }
    test.any_below()
}
