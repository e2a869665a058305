//! Reads the rows of one group of series, for a `SELECT` without aggregates or transformations.
//!
//! The series are read one after the other, and their rows are then sorted by time. Under a LIMIT,
//! only the leading rows are kept after each series, and the next one is read only up to the last
//! of these.

use std::cmp::Reverse;
use std::ops::{ControlFlow, RangeInclusive};

use crate::error::QueryError;
use crate::plan::SelectPlan;
use crate::plan::input::ColumnKind;
use crate::run::bind::{Binding, BoundChunk, BoundTable};
use crate::run::group::{OpenTable, SeriesGroup};
use crate::run::rows::{RowWriter, memory_bytes};
use crate::source::{Column, Scan};
use crate::value::Value;

/// How much a group may hold in memory.
pub(super) struct MemoryLimits {
    pub rows: usize,
    pub bytes: usize,
}

/// The rows of a group in result order, concatenated.
pub(super) fn read_raw_rows(
    plan: &SelectPlan<'_>,
    tables: &[OpenTable<'_>],
    group: &SeriesGroup,
    range: RangeInclusive<i64>,
    limits: MemoryLimits,
) -> Result<Vec<Value>, QueryError> {
    let mut reader = RawReader {
        plan,
        range,
        rows_needed: plan.rows_needed(),
        limits,
        times: Vec::new(),
        cells: Vec::new(),
        bytes: 0,
    };
    for member in &group.members {
        let bound = &tables[member.table].bound;
        // A limit lets each series narrow the range for the next one.
        let series_per_scan = if reader.has_limit() { 1 } else { member.series.len().max(1) };
        for series in member.series.chunks(series_per_scan) {
            reader.read_series(bound, series, member.needs_row_filter)?;
        }
    }
    reader.finish()
}

struct RawReader<'a> {
    plan: &'a SelectPlan<'a>,
    /// The times at which a row can still be part of the result.
    range: RangeInclusive<i64>,
    /// LIMIT plus OFFSET, or `usize::MAX` without a limit.
    rows_needed: usize,
    limits: MemoryLimits,
    /// The time of each collected row.
    times: Vec<i64>,
    /// The collected rows, concatenated. Each has the selected fields and tags: `plan.bare_reads`.
    cells: Vec<Value>,
    /// The memory of `cells`, including their strings.
    bytes: usize,
}

impl RawReader<'_> {
    fn has_limit(&self) -> bool {
        self.rows_needed != usize::MAX
    }

    fn read_series(
        &mut self,
        bound: &BoundTable<'_>,
        series: &[usize],
        needs_row_filter: bool,
    ) -> Result<(), QueryError> {
        // The table counts every row that has a scanned field. But the result lacks those that fail
        // the filter, and those that only have a field of the condition.
        let table_can_count = !needs_row_filter && self.selects_all_scanned_fields(bound);
        let scan = Scan {
            series,
            fields: &bound.fields,
            times: if bound.is_subquery { i64::MIN..=i64::MAX } else { self.range.clone() },
            newest_first: self.plan.descending,
            enough: (self.has_limit() && table_can_count).then_some(self.rows_needed),
            sketches: false,
        };
        // A computation would hide that rows have expired, so the table gets to warn of it.
        if self.plan.feeds_computation && !self.has_limit() {
            bound.table.miss(&scan).map_err(QueryError::Read)?;
        }

        self.collect_scan(bound, &scan, needs_row_filter)?;
        if self.has_limit() && self.times.len() >= self.rows_needed {
            self.drop_rows_beyond_limit();
            self.narrow_range();
        }
        Ok(())
    }

    fn selects_all_scanned_fields(&self, bound: &BoundTable<'_>) -> bool {
        let mut is_selected = vec![false; bound.fields.len()];
        for read in &self.plan.bare_reads {
            if let Binding::Field { column, .. } = bound.bindings[*read] {
                is_selected[column] = true;
            }
        }
        !is_selected.contains(&false)
    }

    fn collect_scan(
        &mut self,
        bound: &BoundTable<'_>,
        scan: &Scan<'_>,
        needs_row_filter: bool,
    ) -> Result<(), QueryError> {
        let mut current_series = None;
        let mut rows_of_series = 0;
        let mut is_too_large = false;
        let scanned = bound.table.scan(scan, &mut |series, chunk| {
            // `Break` ends only the current series, so each later one has to be refused too.
            if is_too_large {
                return ControlFlow::Break(());
            }
            if current_series != Some(series) {
                current_series = Some(series);
                rows_of_series = 0;
            }

            let max_new_rows = self.rows_needed.saturating_sub(rows_of_series);
            rows_of_series += bound.with_chunk(series, chunk, |chunk| {
                self.collect_chunk(chunk, needs_row_filter, max_new_rows)
            });
            is_too_large = self.times.len() > self.limits.rows || self.bytes > self.limits.bytes;
            if is_too_large || rows_of_series >= self.rows_needed {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        scanned.map_err(QueryError::Read)?;

        if self.times.len() > self.limits.rows {
            return Err(QueryError::TooLarge { most: self.limits.rows });
        }
        if is_too_large {
            return Err(QueryError::TooLong { most: self.limits.bytes });
        }
        Ok(())
    }

    /// Collects up to `max_new_rows` rows of a chunk in result order, and returns how many.
    fn collect_chunk(
        &mut self,
        chunk: &BoundChunk<'_>,
        needs_row_filter: bool,
        max_new_rows: usize,
    ) -> usize {
        let plan = self.plan;
        let passing = needs_row_filter.then(|| plan.filter.passing_rows(chunk));
        let selected_fields: Vec<&Column<'_>> = plan
            .bare_reads
            .iter()
            .filter(|read| matches!(plan.reads[**read].kind, Some(ColumnKind::Field(_))))
            .map(|read| &chunk.columns[*read])
            .collect();
        let selected: Vec<_> =
            plan.bare_reads.iter().map(|read| ColumnValues::new(chunk, *read)).collect();

        let rows_before = self.times.len();
        let cells_before = self.cells.len();
        let max_rows = rows_before.saturating_add(max_new_rows);
        let row_count = chunk.times.len();
        for step in 0..row_count {
            if self.times.len() >= max_rows || size_of_val(&self.cells[..]) > self.limits.bytes {
                break;
            }
            let row = if plan.descending { row_count - 1 - step } else { step };
            if passing.as_ref().is_some_and(|passing| !passing[row]) {
                continue;
            }
            // A stored row counts only if it has one of the selected fields.
            if chunk.bound.is_subquery || selected_fields.iter().any(|column| column.has(row)) {
                self.times.push(chunk.times[row]);
                self.cells.extend(selected.iter().map(|values| values.get(row)));
            }
        }

        self.bytes += memory_bytes(&self.cells[cells_before..]);
        self.times.len() - rows_before
    }

    /// The indices of the collected rows in result order, up to the limit.
    fn result_order(&self) -> Vec<usize> {
        let times = &self.times;
        let mut order: Vec<usize> = (0..times.len()).collect();
        if self.plan.descending {
            if !times.is_sorted_by(|a, b| a >= b) {
                order.sort_by_key(|row| Reverse(times[*row]));
            }
        } else if !times.is_sorted() {
            order.sort_by_key(|row| times[*row]);
        }
        order.truncate(self.rows_needed);
        order
    }

    /// Keeps only the rows that the result needs, and leaves them in result order.
    fn drop_rows_beyond_limit(&mut self) {
        let order = self.result_order();
        let mut cells = Vec::with_capacity(order.len() * self.plan.bare_reads.len());
        for row in &order {
            cells.extend(self.row_mut(*row).iter_mut().map(std::mem::take));
        }
        self.times = order.iter().map(|row| self.times[*row]).collect();
        self.cells = cells;
        self.bytes = memory_bytes(&self.cells);
    }

    /// Once there are enough sorted rows, a row beyond the last of them cannot be in the result.
    fn narrow_range(&mut self) {
        let Some(&last_kept) = self.times.last() else { return };
        self.range = if self.plan.descending {
            last_kept..=*self.range.end()
        } else {
            *self.range.start()..=last_kept
        };
    }

    fn row_mut(&mut self, row: usize) -> &mut [Value] {
        let width = self.plan.bare_reads.len();
        &mut self.cells[row * width..][..width]
    }

    /// Applies OFFSET, and evaluates the columns of the remaining rows.
    fn finish(mut self) -> Result<Vec<Value>, QueryError> {
        let plan = self.plan;
        let order = self.result_order();
        // Many columns can be computed from one field, so the result may be larger than `cells`.
        let row_count = order.len().saturating_sub(plan.offset);
        if row_count * plan.columns.len() * size_of::<Value>() > self.limits.bytes {
            return Err(QueryError::TooLong { most: self.limits.bytes });
        }

        let mut writer = RowWriter::new(plan);
        writer.reserve(order.len());
        for row in order.into_iter().skip(plan.offset) {
            writer.write_raw_row(self.times[row], self.row_mut(row));
        }
        Ok(writer.cells)
    }
}

/// The values of a selected field or tag in one chunk.
enum ColumnValues<'a> {
    /// A tag has one value, whose string all rows share.
    Constant(Value),
    Column(&'a Column<'a>),
}

impl<'a> ColumnValues<'a> {
    fn new(chunk: &BoundChunk<'a>, read: usize) -> Self {
        match chunk.bound.bindings[read] {
            Binding::Tag(_) => Self::Constant(chunk.value(read, 0)),
            _ => Self::Column(&chunk.columns[read]),
        }
    }

    #[inline]
    fn get(&self, row: usize) -> Value {
        match self {
            Self::Constant(value) => value.clone(),
            Self::Column(column) => column.get(row),
        }
    }
}
