//! Sums, means and statistics, at a constant cost for each row.

use std::ops::Range;

use datafusion::arrow::array::ArrayRef;
use datafusion::common::Result;

use super::evaluator::{Chunk, FrameFunction, entering};
use crate::sql::aggregates::{Sliding, Summarise, Summary, summarise_rows};

pub(super) struct Summarised<A: Summarise> {
    aggregate: A,
    frame: Range<usize>,
    contents: Contents<A::Summary>,
    /// The summary of each row of the last chunk.
    chunk: Vec<A::Summary>,
    first_row: usize,
}

enum Contents<S> {
    Growing(S),
    Sliding(Sliding<S>),
}

impl<A: Summarise> Summarised<A> {
    pub fn new(aggregate: A, is_growing: bool) -> Self {
        let contents = if is_growing {
            Contents::Growing(A::Summary::default())
        } else {
            Contents::Sliding(Sliding::default())
        };
        Self { aggregate, frame: 0..0, contents, chunk: Vec::new(), first_row: 0 }
    }

    #[inline]
    fn summary_of(&mut self, frame: &Range<usize>) -> A::Summary {
        let old = std::mem::replace(&mut self.frame, frame.clone());
        let rows = entering(&old, frame);
        let entering = &self.chunk[rows.start - self.first_row..rows.end - self.first_row];
        let is_disjoint = frame.start >= old.end;
        match &mut self.contents {
            Contents::Growing(total) => {
                let kept = if is_disjoint { A::Summary::default() } else { *total };
                *total = entering.iter().fold(kept, |total, row| total.merge(*row));
                *total
            }
            Contents::Sliding(queue) => {
                if is_disjoint {
                    queue.clear();
                } else {
                    (old.start..frame.start).for_each(|_| queue.pop());
                }
                entering.iter().for_each(|row| queue.push(*row));
                queue.total()
            }
        }
    }
}

impl<A: Summarise> FrameFunction for Summarised<A> {
    fn load(&mut self, chunk: Chunk) -> Result<()> {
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
            Contents::Growing(_) => 0,
            Contents::Sliding(queue) => queue.size(),
        }
    }
}
