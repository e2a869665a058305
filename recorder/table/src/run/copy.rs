//! Builds a run from rows of other runs, its *inputs*.
//!
//! Which rows go where depends only on their keys. A [`CopyPlan`] records that once, and is then
//! applied to one column after the other.

use std::collections::HashMap;
use std::ops::Range;

use super::{Run, Span};
use crate::cells::Cells;
use crate::schema::shared_fields;

/// A row of an input. The inputs are listed oldest first, so newer rows sort later.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct InputRow {
    pub input: u32,
    pub row: u32,
}

#[derive(Clone, Copy)]
enum CopyStep {
    /// Copies the rows `start..end` of an input.
    Rows { input: u32, start: u32, end: u32 },
    /// Makes one row of those in the range `start..end` of [`CopyPlan::merged_rows`].
    Merge { start: u32, end: u32 },
}

/// Where each row of a new run comes from.
#[derive(Default)]
pub struct CopyPlan {
    steps: Vec<CopyStep>,
    /// The rows of all merge steps, in one list so that a step allocates nothing.
    merged_rows: Vec<InputRow>,
    row_count: u32,
}

impl CopyPlan {
    pub fn with_capacity(steps: usize) -> Self {
        Self { steps: Vec::with_capacity(steps), ..Self::default() }
    }

    /// How many rows the new run has so far.
    pub fn row_count(&self) -> u32 {
        self.row_count
    }

    /// Appends a range of rows, which may be empty.
    #[inline]
    pub fn copy_rows(&mut self, input: u32, rows: Range<u32>) {
        if !rows.is_empty() {
            self.steps.push(CopyStep::Rows { input, start: rows.start, end: rows.end });
            self.row_count += rows.end - rows.start;
        }
    }

    /// Appends a single row. It joins the last step if it continues that step's range.
    #[inline]
    pub fn copy_row(&mut self, InputRow { input, row }: InputRow) {
        match self.steps.last_mut() {
            Some(CopyStep::Rows { input: last, end, .. }) if *last == input && *end == row => {
                *end += 1;
            }
            _ => self.steps.push(CopyStep::Rows { input, start: row, end: row + 1 }),
        }
        self.row_count += 1;
    }

    /// Appends one row with the newest value of each field among `rows`, which come oldest first.
    #[inline]
    pub fn merge_rows(&mut self, rows: impl Iterator<Item = InputRow>) {
        let start = self.merged_rows.len() as u32;
        self.merged_rows.extend(rows);
        self.steps.push(CopyStep::Merge { start, end: self.merged_rows.len() as u32 });
        self.row_count += 1;
    }

    /// Builds the run. `field_of_columns` has the field of each column number. A column that it
    /// lacks is a field of its own.
    pub fn apply(&self, inputs: &[&Run], spans: Vec<Span>, field_of_columns: &[u32]) -> Run {
        let times = self.copy_times(inputs);
        let numbers = column_numbers(inputs);
        // Fields matter only where rows are merged.
        let shared_fields = if self.merged_rows.is_empty() {
            HashMap::new()
        } else {
            columns_of_shared_fields(&numbers, field_of_columns)
        };

        let mut columns = Vec::with_capacity(numbers.len());
        let mut source = ColumnSource { inputs, cells: Vec::new(), siblings: Vec::new() };
        for number in numbers {
            source.cells.clear();
            source.cells.extend(inputs.iter().map(|input| input.column(number)));
            source.siblings.clear();
            if let Some(field) = field_of_columns.get(number as usize)
                && let Some(same_field) = shared_fields.get(field)
            {
                source.siblings.extend(same_field.iter().filter(|other| **other != number));
            }
            columns.push((number, self.copy_column(&source)));
        }
        Run { spans, times, columns }
    }

    fn copy_times(&self, inputs: &[&Run]) -> Vec<i64> {
        let mut times = Vec::with_capacity(self.row_count as usize);
        for step in &self.steps {
            match *step {
                CopyStep::Rows { input, start, end } => {
                    let rows = start as usize..end as usize;
                    times.extend_from_slice(&inputs[input as usize].times[rows]);
                }
                CopyStep::Merge { start, .. } => {
                    // Rows that are merged all have the same time.
                    let InputRow { input, row } = self.merged_rows[start as usize];
                    times.push(inputs[input as usize].times[row as usize]);
                }
            }
        }
        times
    }

    fn copy_column(&self, source: &ColumnSource<'_>) -> Cells {
        let kind = source.cells.iter().flatten().next().expect("a column of one of them").kind();
        let mut copy = Cells::with_capacity(kind, self.row_count as usize);
        for step in &self.steps {
            match *step {
                CopyStep::Rows { input, start, end } => match source.cells[input as usize] {
                    Some(cells) => copy.extend(cells, start as usize..end as usize),
                    None => copy.fill_to(copy.len() + (end - start) as usize),
                },
                CopyStep::Merge { start, end } => {
                    match source.newest_value(&self.merged_rows[start as usize..end as usize]) {
                        Some((cells, row)) => copy.extend(cells, row..row + 1),
                        None => copy.fill_to(copy.len() + 1),
                    }
                }
            }
        }
        copy
    }
}

/// One column across all inputs. Its lists are refilled for each column, to reuse their memory.
struct ColumnSource<'a> {
    inputs: &'a [&'a Run],
    /// The column's cells in each input that has it.
    cells: Vec<Option<&'a Cells>>,
    /// The numbers of the other columns that store the same field, with another kind of values.
    siblings: Vec<u32>,
}

impl ColumnSource<'_> {
    /// The cells and the row of the field's newest value among `rows`, if it is in this column.
    #[inline]
    fn newest_value(&self, rows: &[InputRow]) -> Option<(&Cells, usize)> {
        for candidate in rows.iter().rev() {
            let input = candidate.input as usize;
            let row = candidate.row as usize;
            if let Some(cells) = self.cells[input]
                && cells.has(row)
            {
                return Some((cells, row));
            }
            // A newer value of the field in another column replaces older ones.
            for sibling in &self.siblings {
                if self.inputs[input].column(*sibling).is_some_and(|cells| cells.has(row)) {
                    return None;
                }
            }
        }
        None
    }
}

/// The numbers of the columns that any input has, ascending.
fn column_numbers(inputs: &[&Run]) -> Vec<u32> {
    let columns = inputs.iter().flat_map(|input| &input.columns);
    let mut numbers: Vec<u32> = columns.map(|(number, _)| *number).collect();
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}

/// The columns of each field that has several of them among `numbers`. Most fields have one.
fn columns_of_shared_fields(numbers: &[u32], field_of_columns: &[u32]) -> HashMap<u32, Vec<u32>> {
    let mut by_field = HashMap::new();
    for indices in shared_fields(numbers.iter().copied(), field_of_columns) {
        let columns: Vec<u32> = indices.into_iter().map(|index| numbers[index]).collect();
        by_field.insert(field_of_columns[columns[0] as usize], columns);
    }
    by_field
}
