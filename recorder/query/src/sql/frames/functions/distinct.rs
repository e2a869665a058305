//! `count(DISTINCT …)` over a sliding frame.
//!
//! Rows leave the frame in the order in which they entered. So a value is in the frame until the
//! last row with it has left, and the count is the number of values that still have such a row.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array};
use datafusion::common::Result;

use super::evaluator::{ArgumentChunk, FrameFunction, entering};
use super::values::ChunkKeys;
use crate::sql::aggregates::{Key, counted_rows, keys};

#[derive(Default)]
pub(super) struct DistinctCount {
    frame: Range<usize>,
    /// The values of the frame, each with the number of its row, oldest first.
    entries: VecDeque<(Key, usize)>,
    /// The last row of the frame that has each value.
    last_rows: HashMap<Key, usize>,
    keys: ChunkKeys,
}

impl FrameFunction for DistinctCount {
    fn load(&mut self, chunk: ArgumentChunk) -> Result<()> {
        let counted = counted_rows(&chunk.args, chunk.filter.as_ref());
        self.keys.load(chunk.first_row, keys(&chunk.args[0])?, counted);
        Ok(())
    }

    fn move_to(&mut self, frame: &Range<usize>) -> Result<()> {
        while let Some((key, row)) = self.entries.front()
            && *row < frame.start
        {
            if self.last_rows.get(key) == Some(row) {
                self.last_rows.remove(key);
            }
            self.entries.pop_front();
        }
        for row in entering(&self.frame, frame) {
            let Some(key) = self.keys.take(row) else { continue };
            self.last_rows.insert(key.clone(), row);
            self.entries.push_back((key, row));
        }
        self.frame = frame.clone();
        Ok(())
    }

    fn evaluate(&mut self, frames: &[Range<usize>]) -> Result<ArrayRef> {
        let mut counts = Vec::with_capacity(frames.len());
        for frame in frames {
            self.move_to(frame)?;
            counts.push(self.last_rows.len() as i64);
        }
        Ok(Arc::new(Int64Array::from(counts)))
    }

    fn size(&self) -> usize {
        self.keys.size_of(self.entries.len() + self.last_rows.capacity())
    }
}
