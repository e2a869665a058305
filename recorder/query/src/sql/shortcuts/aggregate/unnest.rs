//! `unnest` below an aggregate: each row becomes one for each element of its lists, and stays in
//! its run.
//!
//! A *run* is a stretch of a batch with rows of one series. DataFusion's own operator would lose
//! the runs, by which the aggregate looks up a group once for many rows.

use std::iter::repeat_n;
use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;

use crate::source::SeriesRun;
use crate::sql::shortcuts::pipeline::{Expr, evaluate_all, new_batch};

/// Rows are expanded until they have this many elements, which limits the memory for repeated
/// values.
const MAX_ELEMENTS: usize = 1 << 14;

pub(super) struct Unnesting {
    /// The lists, as expressions on the columns that are read.
    pub lists: Vec<Expr>,
    /// How many of the columns that are read, from the first on, are repeated for each element.
    pub repeated_columns: usize,
    /// The repeated columns, then the elements of each list.
    pub schema: SchemaRef,
}

impl Unnesting {
    /// Passes the expanded rows of a batch to `consume` with their runs, in pieces of limited size.
    pub fn expand(
        &self,
        batch: &RecordBatch,
        runs: &[SeriesRun],
        consume: &mut dyn FnMut(RecordBatch, &[SeriesRun]) -> Result<()>,
    ) -> Result<()> {
        let lists = evaluate_all(&self.lists, batch)?;
        let lists: Vec<&ListArray> = lists.iter().map(AsArray::as_list).collect();
        // Lists are read in parallel, and the shorter ones are filled with NULL.
        let longest = |row| lists.iter().map(|list| elements(list, row).len()).max().unwrap_or(0);
        let lengths: Vec<usize> = (0..batch.num_rows()).map(longest).collect();

        // These describe the piece that is being collected.
        let mut first_row = 0;
        let mut element_count = 0;
        let mut expanded_runs = Vec::new();
        for (run, rows) in SeriesRun::with_rows(runs) {
            for row in rows.clone() {
                element_count += lengths[row];
                let ends_piece = element_count >= MAX_ELEMENTS || row + 1 == batch.num_rows();
                // A run whose lists are all empty is left out.
                let has_new_elements =
                    element_count > expanded_runs.last().map_or(0, |last: &SeriesRun| last.end);
                if has_new_elements && (ends_piece || row + 1 == rows.end) {
                    expanded_runs.push(SeriesRun { end: element_count, ..*run });
                }
                if ends_piece && element_count > 0 {
                    let rows = first_row..row + 1;
                    consume(self.expanded(batch, &lists, &lengths, rows)?, &expanded_runs)?;
                    expanded_runs.clear();
                    first_row = row + 1;
                    element_count = 0;
                }
            }
        }
        Ok(())
    }

    /// Expands some rows of a batch. `lengths` says how many rows each of the batch's becomes.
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
            for row in rows.clone() {
                sources.extend(repeat_n(row as u32, lengths[row]));
            }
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
    // A list that is NULL may still have stored elements, which a slice would include.
    if needs_no_padding && stored.len() == lengths[rows.clone()].iter().sum::<usize>() {
        return Ok(list.values().slice(stored.start, stored.len()));
    }
    let places = rows.flat_map(|row| {
        let present = elements(list, row);
        let padding = repeat_n(None, lengths[row] - present.len());
        present.map(|place| Some(place as u32)).chain(padding)
    });
    Ok(take(list.values(), &places.collect::<UInt32Array>(), None)?)
}
