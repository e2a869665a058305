//! Functions that return the value of one row: extremes, and the first, last or nth value.
//!
//! They keep a queue of *candidates*: the rows of the moving frame that can still become the
//! result. For an extreme it is a monotonic queue, whose front is the result.

use std::collections::VecDeque;
use std::ops::Range;

use datafusion::arrow::array::ArrayRef;
use datafusion::common::Result;

use super::evaluator::{ArgumentChunk, FrameFunction, entering};
use super::values::{ChunkKeys, KeptValues};
use crate::sql::aggregates::{Key, counted_rows, keys};

#[derive(Clone, Copy)]
pub(super) enum FrameSelection {
    /// The row whose last argument is the least. Among equal rows, the earliest is selected.
    Least,
    /// Like `Least`, for the greatest.
    Greatest,
    /// The nth row from the start of the frame, counted from 1.
    Nth(usize),
    /// The nth row from the end of the frame, counted from 1.
    NthLast(usize),
}

struct Candidate {
    row: usize,
    key: Key,
}

pub(super) struct Selected {
    selection: FrameSelection,
    skips_nulls: bool,
    /// The frame starts at `UNBOUNDED PRECEDING`, so no row leaves before its partition ends.
    is_growing: bool,
    frame: Range<usize>,
    /// The rows of the frame that can still be selected, in their order.
    candidates: VecDeque<Candidate>,
    keys: ChunkKeys,
    values: KeptValues,
}

impl Selected {
    pub fn new(selection: FrameSelection, skips_nulls: bool, is_growing: bool) -> Self {
        Self {
            selection,
            skips_nulls,
            is_growing,
            frame: 0..0,
            candidates: VecDeque::new(),
            keys: ChunkKeys::default(),
            values: KeptValues::default(),
        }
    }

    fn enter(&mut self, row: usize, key: Key) {
        let candidates = &mut self.candidates;
        // A later row stays in the frame longer, so an earlier one that it beats is never selected
        // again.
        let selected_rank = match self.selection {
            FrameSelection::Least => {
                while candidates.back().is_some_and(|earlier| earlier.key > key) {
                    candidates.pop_back();
                }
                1
            }
            FrameSelection::Greatest => {
                while candidates.back().is_some_and(|earlier| earlier.key < key) {
                    candidates.pop_back();
                }
                1
            }
            FrameSelection::Nth(nth) => nth,
            FrameSelection::NthLast(nth) => {
                if candidates.len() == nth {
                    candidates.pop_front();
                }
                nth
            }
        };
        // In a growing frame no candidate leaves, so one behind the selected would never move up.
        if !self.is_growing || candidates.len() < selected_rank {
            candidates.push_back(Candidate { row, key });
        }
    }

    /// Moves to a frame, and returns the number of its selected row.
    fn selected_in(&mut self, frame: &Range<usize>) -> Option<usize> {
        while self.candidates.front().is_some_and(|candidate| candidate.row < frame.start) {
            self.candidates.pop_front();
        }
        for row in entering(&self.frame, frame) {
            if let Some(key) = self.keys.take(row) {
                self.enter(row, key);
            }
        }
        self.frame = frame.clone();

        let index = match self.selection {
            FrameSelection::Least | FrameSelection::Greatest => 0,
            FrameSelection::Nth(nth) => nth - 1,
            FrameSelection::NthLast(nth) => self.candidates.len().checked_sub(nth)?,
        };
        self.candidates.get(index).map(|candidate| candidate.row)
    }
}

impl FrameFunction for Selected {
    fn load(&mut self, chunk: ArgumentChunk) -> Result<()> {
        let rows = chunk.rows();
        let keys = match self.selection {
            FrameSelection::Least | FrameSelection::Greatest => {
                keys(&chunk.args[chunk.args.len() - 1])?
            }
            // A selection by position never compares its keys.
            FrameSelection::Nth(_) | FrameSelection::NthLast(_) => vec![Key::Number(0); rows.len()],
        };
        let required = if self.skips_nulls { &chunk.args[..] } else { &[] };
        self.keys.load(rows.start, keys, counted_rows(required, chunk.filter.as_ref()));

        let has_candidate = |rows: &Range<usize>| {
            let next = self.candidates.partition_point(|candidate| candidate.row < rows.start);
            self.candidates.get(next).is_some_and(|candidate| candidate.row < rows.end)
        };
        self.values.load(rows, chunk.args[0].clone(), has_candidate)
    }

    fn move_to(&mut self, frame: &Range<usize>) -> Result<()> {
        self.selected_in(frame);
        Ok(())
    }

    fn evaluate(&mut self, frames: &[Range<usize>]) -> Result<ArrayRef> {
        let rows: Vec<_> = frames.iter().map(|frame| self.selected_in(frame)).collect();
        self.values.take(&rows)
    }

    fn size(&self) -> usize {
        self.keys.size_of(self.candidates.len()) + self.values.size()
    }
}
