//! Salvages the readable columns of a damaged block.
//!
//! Each column of a block has its own checksum, so damage to one leaves the others readable. Only
//! damage to the series or the times loses whole rows.

use super::PartTable;
use crate::error::TableError;
use crate::run::{Run, Span};

/// The data that a damaged stream loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// This many rows are lost.
    Rows(u64),
    /// This many values of one column are lost; the rows remain.
    Values(u64),
}

impl PartTable {
    /// The rows of a block without its unreadable columns; `None` if its series or times are
    /// unreadable. Each loss is reported to `lost`.
    pub fn salvage(&self, block: usize, lost: &mut dyn FnMut(TableError, Cost)) -> Option<Run> {
        let rows = match self.block_rows(block) {
            Ok(rows) => rows,
            Err(error) => {
                lost(error, Cost::Rows(self.block_len(block)));
                return None;
            }
        };

        let mut run = Run { times: rows.times.clone(), ..Run::default() };
        let mut start = 0;
        for (series, end) in self.block_series(block).iter().zip(&rows.ends) {
            if *end > start {
                run.spans.push(Span { series: *series, start, end: *end });
            }
            start = *end;
        }

        for column in self.columns() {
            match self.cells(block, *column) {
                Ok(None) => {}
                Ok(Some(cells)) => run.columns.push((*column, cells.as_ref().clone())),
                Err(error) => {
                    let values = self.known(block, *column).map_or(0, |stats| stats.count);
                    lost(error, Cost::Values(values));
                }
            }
        }

        // A run has its columns and series by number, which is not the order of the file.
        run.columns.sort_unstable_by_key(|(number, _)| *number);
        Some(run.ordered())
    }
}
