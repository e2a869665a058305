//! Medians and percentiles, at a cost for each row that grows with the logarithm of the frame.
//!
//! The values of the frame are split into two ordered sets, with the border at the quantile. The
//! result then lies between the greatest value of the lower set and the least of the upper.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array};
use datafusion::common::Result;

use super::evaluator::{ArgumentChunk, FrameFunction, entering};
use super::values::{ChunkKeys, KeptValues};
use crate::sql::aggregates::{Key, Quantile, counted_rows, floats, keys};

/// A value and its row, which tells equal values apart.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct RankedValue {
    key: Key,
    row: usize,
}

pub(super) struct Ranked {
    quantile: Quantile,
    frame: Range<usize>,
    /// The values of the frame, in the order of their rows.
    entries: VecDeque<RankedValue>,
    /// The same values by size: those up to the quantile, and those after it.
    lower: BTreeSet<RankedValue>,
    upper: BTreeSet<RankedValue>,
    keys: ChunkKeys,
    values: KeptValues,
}

impl Ranked {
    pub fn new(quantile: Quantile) -> Self {
        Self {
            quantile,
            frame: 0..0,
            entries: VecDeque::new(),
            lower: BTreeSet::new(),
            upper: BTreeSet::new(),
            keys: ChunkKeys::default(),
            values: KeptValues::default(),
        }
    }

    /// Moves the border between both sets to the quantile, and returns how far that lies beyond the
    /// last of the lower values.
    fn balance(&mut self) -> f64 {
        if self.entries.is_empty() {
            return 0.0;
        }
        let (rank, weight) = self.quantile.position(self.entries.len());
        while self.lower.len() > rank + 1 {
            self.upper.extend(self.lower.pop_last());
        }
        while self.lower.len() < rank + 1 {
            self.lower.extend(self.upper.pop_first());
        }
        weight
    }
}

impl FrameFunction for Ranked {
    fn load(&mut self, chunk: ArgumentChunk) -> Result<()> {
        let counted = counted_rows(&chunk.args[..1], chunk.filter.as_ref());
        self.keys.load(chunk.first_row, keys(&chunk.args[0])?, counted);
        self.values.load(chunk.rows(), chunk.args[0].clone(), |rows| rows.end > self.frame.start)
    }

    fn move_to(&mut self, frame: &Range<usize>) -> Result<()> {
        while let Some(entry) = self.entries.front()
            && entry.row < frame.start
        {
            if !self.lower.remove(entry) {
                self.upper.remove(entry);
            }
            self.entries.pop_front();
        }
        for row in entering(&self.frame, frame) {
            let Some(key) = self.keys.take(row) else { continue };
            let entry = RankedValue { key, row };
            let is_lower = self.lower.last().is_some_and(|last| entry < *last);
            let side = if is_lower { &mut self.lower } else { &mut self.upper };
            side.insert(entry.clone());
            self.entries.push_back(entry);
        }
        self.frame = frame.clone();
        Ok(())
    }

    fn evaluate(&mut self, frames: &[Range<usize>]) -> Result<ArrayRef> {
        let mut low_rows = Vec::with_capacity(frames.len());
        let mut high_rows = Vec::with_capacity(frames.len());
        let mut weights = Vec::with_capacity(frames.len());
        for frame in frames {
            self.move_to(frame)?;
            weights.push(self.balance());
            low_rows.push(self.lower.last().map(|entry| entry.row));
            high_rows.push(self.upper.first().map(|entry| entry.row));
        }

        // Keys only order the rows. The results are made of the rows' original values.
        let lows = self.values.take(&low_rows)?;
        if matches!(self.quantile, Quantile::Discrete(_)) {
            return Ok(lows);
        }
        let lows = floats(&lows)?;
        let highs = floats(&self.values.take(&high_rows)?)?;
        let results = lows.iter().zip(&highs).zip(weights).map(|((low, high), weight)| {
            Some(self.quantile.interpolate(low?, high.or(low)?, weight))
        });
        Ok(Arc::new(results.collect::<Float64Array>()))
    }

    fn size(&self) -> usize {
        // Each value is in the queue and in a tree, whose nodes are at least half full.
        self.keys.size_of(3 * self.entries.len()) + self.values.size()
    }
}
