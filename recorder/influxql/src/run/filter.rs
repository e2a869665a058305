//! Evaluates a [`Filter`], the compiled `WHERE`, in three stages of rising cost:
//!
//! 1. [`Filter::indexed_series`] asks the table's index which series can pass.
//! 2. [`Filter::decide_by_tags`] decides for all rows of a series at once, if its tags suffice.
//! 3. [`Filter::passing_rows`] tests the rows of the remaining series.
//!
//! A `read` is the index of a field or tag among those that the query reads.

use crate::formula::{Formula, IntegerDivision, condition_holds};
use crate::plan::filter::{Filter, TextTest};
use crate::run::bind::{Binding, BoundChunk, BoundTable};
use crate::source::{Cells, Column};
use crate::statement::Op;
use crate::value::Value;

/// A series that its tags do not rule out.
pub(super) struct CandidateSeries {
    pub series: usize,
    /// The tags alone do not decide the filter.
    pub needs_row_filter: bool,
}

impl Filter {
    /// The series that pass the first two stages, ascending.
    pub(super) fn candidates(&self, bound: &BoundTable<'_>) -> Vec<CandidateSeries> {
        let series = self.indexed_series(bound).unwrap_or_else(|| bound.table.alive());
        let candidates =
            series.into_iter().filter_map(|series| match self.decide_by_tags(bound, series) {
                Some(false) => None,
                decision => Some(CandidateSeries { series, needs_row_filter: decision.is_none() }),
            });
        candidates.collect()
    }

    /// The only series that can pass, ascending, if an index has them. Some may still fail.
    fn indexed_series(&self, bound: &BoundTable<'_>) -> Option<Vec<usize>> {
        match self {
            // The series of any part include all that pass, so the shortest list serves.
            Self::And(parts) => {
                parts.iter().filter_map(|part| part.indexed_series(bound)).min_by_key(Vec::len)
            }
            Self::Or(parts) => union(parts.iter().map(|part| part.indexed_series(bound))),
            Self::Text { read, is_tag: true, test: TextTest::Is(text) } => {
                look_up(bound, *read, text)
            }
            Self::Text { read, is_tag: true, test: TextTest::Matches(pattern) } => {
                union(pattern.texts()?.iter().map(|text| look_up(bound, *read, text)))
            }
            _ => None,
        }
    }

    /// Whether all rows of a series pass, or none. Returns `None` if it depends on the row.
    fn decide_by_tags(&self, bound: &BoundTable<'_>, series: usize) -> Option<bool> {
        let tag_value = |read: usize| match bound.bindings[read] {
            Binding::Tag(tag) => Some(bound.table.tag(series, tag)),
            Binding::Missing => Some(""),
            Binding::Field { .. } => None,
        };
        match self {
            Self::Constant(value) => Some(*value),
            Self::And(parts) => Connective::And.decide_by_tags(parts, bound, series),
            Self::Or(parts) => Connective::Or.decide_by_tags(parts, bound, series),
            Self::Text { read, is_tag: true, test } => {
                tag_value(*read).map(|text| test.holds(text))
            }
            Self::Text { read, is_tag: false, .. } | Self::Number { read, .. } => {
                match bound.bindings[*read] {
                    Binding::Missing => Some(false),
                    _ => None,
                }
            }
            Self::TagPair { reads: [left, right], must_be_equal } => {
                let left = tag_value(*left)?;
                let right = tag_value(*right)?;
                let are_equal = left == right && !left.is_empty();
                Some(are_equal == *must_be_equal)
            }
            Self::Formula { .. } => None,
        }
    }

    /// Tells for each row of a chunk whether it passes.
    pub(super) fn passing_rows(&self, chunk: &BoundChunk<'_>) -> Vec<bool> {
        let row_count = chunk.times.len();
        if let Some(decision) = self.decide_by_tags(chunk.bound, chunk.series) {
            return vec![decision; row_count];
        }
        match self {
            Self::Constant(value) => vec![*value; row_count],
            Self::And(parts) => Connective::And.passing_rows(parts, chunk),
            Self::Or(parts) => Connective::Or.passing_rows(parts, chunk),
            Self::Text { read, test, .. } => test_texts(&chunk.columns[*read], row_count, test),
            Self::Number { read, op, operand } => {
                test_numbers(&chunk.columns[*read], row_count, *op, operand)
            }
            // A tag that a subquery selects is a column, whose value can differ from row to row.
            Self::TagPair { reads: [left, right], must_be_equal } => (0..row_count)
                .map(|row| {
                    let left = chunk.value(*left, row);
                    let right = chunk.value(*right, row);
                    let are_equal = left == right && !left.is_null();
                    are_equal == *must_be_equal
                })
                .collect(),
            Self::Formula { formula, reads } => test_formula(chunk, formula, reads),
        }
    }
}

/// Asks the index for the series with a value of a tag. An empty value means those without the tag,
/// which an index does not list.
fn look_up(bound: &BoundTable<'_>, read: usize, value: &str) -> Option<Vec<usize>> {
    match bound.bindings[read] {
        Binding::Tag(tag) if !value.is_empty() => bound.table.series_with(tag, value),
        _ => None,
    }
}

/// Merges lists of series. If one of them is unknown, so is the result.
fn union(lists: impl Iterator<Item = Option<Vec<usize>>>) -> Option<Vec<usize>> {
    let mut series = lists.collect::<Option<Vec<_>>>()?.concat();
    series.sort_unstable();
    series.dedup();
    Some(series)
}

/// How the parts of a filter are combined.
#[derive(Clone, Copy, PartialEq)]
enum Connective {
    And,
    Or,
}

impl Connective {
    /// The value of a part that leaves the result to the others. Its opposite decides the result.
    fn neutral(self) -> bool {
        self == Self::And
    }

    fn decide_by_tags(
        self,
        parts: &[Filter],
        bound: &BoundTable<'_>,
        series: usize,
    ) -> Option<bool> {
        let mut depends_on_row = false;
        for part in parts {
            match part.decide_by_tags(bound, series) {
                Some(decision) if decision == self.neutral() => {}
                Some(decision) => return Some(decision),
                None => depends_on_row = true,
            }
        }
        if depends_on_row { None } else { Some(self.neutral()) }
    }

    fn passing_rows(self, parts: &[Filter], chunk: &BoundChunk<'_>) -> Vec<bool> {
        let mut combined = vec![self.neutral(); chunk.times.len()];
        for part in parts {
            if part.decide_by_tags(chunk.bound, chunk.series) == Some(self.neutral()) {
                continue;
            }
            for (combined, passes) in combined.iter_mut().zip(part.passing_rows(chunk)) {
                *combined = match self {
                    Self::And => *combined & passes,
                    Self::Or => *combined | passes,
                };
            }
        }
        combined
    }
}

fn test_formula(chunk: &BoundChunk<'_>, formula: &Formula, reads: &[usize]) -> Vec<bool> {
    let mut slots = vec![Value::Null; chunk.columns.len()];
    let mut passes = Vec::with_capacity(chunk.times.len());
    for row in 0..chunk.times.len() {
        for &read in reads {
            slots[read] = chunk.value(read, row);
        }
        passes.push(formula.evaluate(&slots, IntegerDivision::Truncate) == Value::Boolean(true));
    }
    passes
}

fn test_texts(column: &Column<'_>, row_count: usize, test: &TextTest) -> Vec<bool> {
    let Cells::String(cells) = column.cells else { return vec![false; row_count] };
    let mut passes: Vec<bool> = cells.iter().map(|cell| test.holds(cell)).collect();
    exclude_nulls(&mut passes, column);
    passes
}

fn test_numbers(column: &Column<'_>, row_count: usize, op: Op, operand: &Value) -> Vec<bool> {
    let mut passes = match (column.cells, operand) {
        (Cells::Nothing, _) => return vec![false; row_count],
        (Cells::Integer(cells), Value::Integer(operand)) => compare_cells(cells, op, *operand),
        (Cells::Float(cells), _) => compare_cells(cells, op, operand.as_f64().unwrap_or(f64::NAN)),
        _ => (0..row_count).map(|row| condition_holds(op, &column.get(row), operand)).collect(),
    };
    exclude_nulls(&mut passes, column);
    passes
}

/// The inequalities have loops of their own, which need not look at the operator for each cell.
fn compare_cells<T: PartialOrd + Copy>(cells: &[T], op: Op, operand: T) -> Vec<bool> {
    match op {
        Op::Less => cells.iter().map(|cell| *cell < operand).collect(),
        Op::LessEqual => cells.iter().map(|cell| *cell <= operand).collect(),
        Op::Greater => cells.iter().map(|cell| *cell > operand).collect(),
        Op::GreaterEqual => cells.iter().map(|cell| *cell >= operand).collect(),
        _ => cells.iter().map(|cell| op.holds(cell.partial_cmp(&operand))).collect(),
    }
}

/// Clears `passes` for the rows in which a column is null or NaN.
pub(super) fn exclude_nulls(passes: &mut [bool], column: &Column<'_>) {
    if let Some(valid) = column.valid {
        for (passes, valid) in passes.iter_mut().zip(valid) {
            *passes &= *valid;
        }
    }
    if let Cells::Float(cells) = column.cells {
        for (passes, cell) in passes.iter_mut().zip(cells) {
            *passes &= !cell.is_nan();
        }
    }
}
