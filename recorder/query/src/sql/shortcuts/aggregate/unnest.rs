//! `unnest` below an aggregate: each row becomes one for each element of its lists, and stays in its run.

use std::iter::repeat_n;
use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;

use crate::source::Run;
use crate::sql::shortcuts::pipeline::{Expr, evaluate_all, new_batch};

/// Rows are expanded until they have this many elements, which limits the memory for repeated values.
const MAX_ELEMENTS: usize = 1 << 14;

pub(super) struct Unnesting {
    /// They refer to the columns that are read.
    pub lists: Vec<Expr>,
    /// The first columns that are read are repeated for each element.
    pub repeated_columns: usize,
    /// The repeated columns, then the elements of each list.
    pub schema: SchemaRef,
}

impl Unnesting {
    /// Passes the expanded rows of a batch to `take`, with their runs.
    pub fn expand(
        &self,
        batch: &RecordBatch,
        runs: &[Run],
        take: &mut dyn FnMut(RecordBatch, &[Run]) -> Result<()>,
    ) -> Result<()> {
        let lists = evaluate_all(&self.lists, batch)?;
        let lists: Vec<&ListArray> = lists.iter().map(AsArray::as_list).collect();
        // Lists are read in parallel, and the shorter ones are filled with NULL.
        let longest = |row| lists.iter().map(|list| elements(list, row).len()).max().unwrap_or(0);
        let lengths: Vec<usize> = (0..batch.num_rows()).map(longest).collect();

        let mut first_row = 0;
        let mut count = 0;
        let mut expanded_runs = Vec::new();
        for (run, rows) in Run::with_rows(runs) {
            for row in rows.clone() {
                count += lengths[row];
                let is_full = count >= MAX_ELEMENTS || row + 1 == batch.num_rows();
                let has_new_elements =
                    count > expanded_runs.last().map_or(0, |last: &Run| last.end);
                if has_new_elements && (is_full || row + 1 == rows.end) {
                    expanded_runs.push(Run { end: count, ..*run });
                }
                if is_full && count > 0 {
                    let rows = first_row..row + 1;
                    take(self.expanded(batch, &lists, &lengths, rows)?, &expanded_runs)?;
                    expanded_runs.clear();
                    first_row = row + 1;
                    count = 0;
                }
            }
        }
        Ok(())
    }

    fn expanded(
        &self,
        batch: &RecordBatch,
        lists: &[&ListArray],
        lengths: &[usize],
        rows: Range<usize>,
    ) -> Result<RecordBatch> {
        let mut columns = Vec::new();
        if self.repeated_columns > 0 {
            let mut sources = Vec::new();
            rows.clone().for_each(|row| sources.extend(repeat_n(row as u32, lengths[row])));
            let sources = UInt32Array::from(sources);
            for column in &batch.columns()[..self.repeated_columns] {
                columns.push(take(column, &sources, None)?);
            }
        }
        for list in lists {
            columns.push(padded_elements(list, lengths, rows.clone())?);
        }
        new_batch(self.schema.clone(), columns, lengths[rows].iter().sum())
    }
}

/// The places of a row's elements among those of all rows.
fn elements(list: &ListArray, row: usize) -> Range<usize> {
    let offsets = list.value_offsets();
    if list.is_valid(row) { offsets[row] as usize..offsets[row + 1] as usize } else { 0..0 }
}

/// The elements of some rows, each followed by NULLs up to its length in `lengths`.
fn padded_elements(list: &ListArray, lengths: &[usize], rows: Range<usize>) -> Result<ArrayRef> {
    let offsets = list.value_offsets();
    let stored = offsets[rows.start] as usize..offsets[rows.end] as usize;
    let needs_no_padding = rows.clone().all(|row| elements(list, row).len() == lengths[row]);
    if needs_no_padding && stored.len() == lengths[rows.clone()].iter().sum::<usize>() {
        return Ok(list.values().slice(stored.start, stored.len()));
    }
    let places = rows.flat_map(|row| {
        let own = elements(list, row);
        let padding = repeat_n(None, lengths[row] - own.len());
        own.map(|place| Some(place as u32)).chain(padding)
    });
    Ok(take(list.values(), &places.collect::<UInt32Array>(), None)?)
}
