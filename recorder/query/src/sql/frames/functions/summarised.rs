//! Sums, means and statistics, at a constant cost for each row.
//!
//! Each row becomes a small mergeable [`Summary`], such as a sum with its count. The result of a
//! frame comes from the merged summaries of its rows, and nothing is ever subtracted.

use std::ops::Range;

use datafusion::arrow::array::ArrayRef;
use datafusion::common::Result;

use super::evaluator::{ArgumentChunk, FrameFunction, entering};
use crate::sql::aggregates::{Sliding, Summarise, Summary, summarise_rows};

pub(super) struct Summarised<A: Summarise> {
    aggregate: A,
    frame: Range<usize>,
    contents: FrameContents<A::Summary>,
    /// The summary of each row of the last chunk.
    chunk: Vec<A::Summary>,
    /// The number of the first row in `chunk`, counted through the whole input.
    first_row: usize,
}

enum FrameContents<S> {
    /// No row leaves the frame before its partition ends, so one running total is enough.
    Growing(S),
    /// Rows also leave, so their summaries are kept in a queue.
    Sliding(Sliding<S>),
}

impl<A: Summarise> Summarised<A> {
    pub fn new(aggregate: A, is_growing: bool) -> Self {
        let contents = if is_growing {
            FrameContents::Growing(A::Summary::default())
        } else {
            FrameContents::Sliding(Sliding::default())
        };
        Self { aggregate, frame: 0..0, contents, chunk: Vec::new(), first_row: 0 }
    }

    /// Moves forward to a frame, and returns the summary of its rows.
    #[inline]
    fn summary_of(&mut self, frame: &Range<usize>) -> A::Summary {
        let old = std::mem::replace(&mut self.frame, frame.clone());
        let rows = entering(&old, frame);
        let entering = &self.chunk[rows.start - self.first_row..rows.end - self.first_row];
        // No row of the old frame stays, as at the start of a partition.
        let is_disjoint = frame.start >= old.end;
        match &mut self.contents {
            FrameContents::Growing(total) => {
                let kept = if is_disjoint { A::Summary::default() } else { *total };
                *total = entering.iter().fold(kept, |total, row| total.merge(*row));
                *total
            }
            FrameContents::Sliding(queue) => {
                if is_disjoint {
                    queue.clear();
                } else {
                    for _ in old.start..frame.start {
                        queue.pop();
                    }
                }
                for row in entering {
                    queue.push(*row);
                }
                queue.total()
            }
        }
    }
}

impl<A: Summarise> FrameFunction for Summarised<A> {
    fn load(&mut self, chunk: ArgumentChunk) -> Result<()> {
        self.chunk = summarise_rows(&self.aggregate, &chunk.args, chunk.filter.as_ref())?;
        self.first_row = chunk.first_row;
        Ok(())
    }

    fn move_to(&mut self, frame: &Range<usize>) -> Result<()> {
        self.summary_of(frame);
        Ok(())
    }

    fn evaluate(&mut self, frames: &[Range<usize>]) -> Result<ArrayRef> {
        let summaries: Vec<_> = frames.iter().map(|frame| self.summary_of(frame)).collect();
        self.aggregate.results(&summaries)
    }

    fn size(&self) -> usize {
        match &self.contents {
            FrameContents::Growing(_) => 0,
            FrameContents::Sliding(queue) => queue.size(),
        }
    }
}
