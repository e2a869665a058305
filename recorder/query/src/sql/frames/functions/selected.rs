//! Functions that return the value of one row: extremes, and the first, last or nth value.

use std::collections::VecDeque;
use std::ops::Range;

use datafusion::arrow::array::ArrayRef;
use datafusion::common::Result;

use super::evaluator::{Chunk, FrameFunction, entering};
use super::values::{ChunkKeys, KeptValues};
use crate::sql::aggregates::{Key, counted_rows, keys};

#[derive(Clone, Copy)]
pub(super) enum Selection {
    /// By the last argument. Of equal rows, the earliest is selected.
    Least,
    Greatest,
    /// Counted from 1.
    Nth(usize),
    NthLast(usize),
}

pub(super) struct Selected {
    selection: Selection,
    skips_nulls: bool,
    is_growing: bool,
    frame: Range<usize>,
    /// The rows of the frame that can still be selected, in their order.
    candidates: VecDeque<(usize, Key)>,
    keys: ChunkKeys,
    values: KeptValues,
}

impl Selected {
    pub fn new(selection: Selection, skips_nulls: bool, is_growing: bool) -> Self {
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
        // A later row stays in the frame longer, so an earlier one that it beats is never selected again.
        let selected_rank = match self.selection {
            Selection::Least => {
                while candidates.back().is_some_and(|(_, earlier)| *earlier > key) {
                    candidates.pop_back();
                }
                1
            }
            Selection::Greatest => {
                while candidates.back().is_some_and(|(_, earlier)| *earlier < key) {
                    candidates.pop_back();
                }
                1
            }
            Selection::Nth(nth) => nth,
            Selection::NthLast(nth) => {
                if candidates.len() == nth {
                    candidates.pop_front();
                }
                nth
            }
        };
        if !self.is_growing || candidates.len() < selected_rank {
            candidates.push_back((row, key));
        }
    }

    fn selected_in(&mut self, frame: &Range<usize>) -> Option<usize> {
        while self.candidates.front().is_some_and(|(row, _)| *row < frame.start) {
            self.candidates.pop_front();
        }
        for row in entering(&self.frame, frame) {
            if let Some(key) = self.keys.take(row) {
                self.enter(row, key);
            }
        }
        self.frame = frame.clone();
        let index = match self.selection {
            Selection::Least | Selection::Greatest => 0,
            Selection::Nth(nth) => nth - 1,
            Selection::NthLast(nth) => self.candidates.len().checked_sub(nth)?,
        };
        self.candidates.get(index).map(|(row, _)| *row)
    }
}

impl FrameFunction for Selected {
    fn load(&mut self, chunk: Chunk) -> Result<()> {
        let rows = chunk.rows();
        let keys = match self.selection {
            Selection::Least | Selection::Greatest => keys(&chunk.args[chunk.args.len() - 1])?,
            Selection::Nth(_) | Selection::NthLast(_) => vec![Key::Number(0); rows.len()],
        };
        let required = if self.skips_nulls { &chunk.args[..] } else { &[] };
        self.keys.load(rows.start, keys, counted_rows(required, chunk.filter.as_ref()));
        let has_candidate = |rows: &Range<usize>| {
            let next = self.candidates.partition_point(|(row, _)| *row < rows.start);
            self.candidates.get(next).is_some_and(|(row, _)| *row < rows.end)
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
