//! Applies SQL filters to a row table before its rows are read.
//!
//! Filters on tags select series, and filters on fields rule out blocks by their statistics.

use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::catalog::Session;
use datafusion::error::Result;
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use tidewire_store::{TableView, Value};
use tidewire_table::Series;
use tidewire_table::part::ColumnStats;

use super::schema::{RowColumn, RowSchema};
use crate::source::{IndexFilter, ValueBound, depends_only_on, matching_rows};

/// So few series are read without checking first that they have rows in the range, which takes a
/// pass over all series.
const MAX_NAMED_SERIES: usize = 16;

/// How a scan applies a filter.
pub(super) enum PushedFilter {
    /// The filter is a time range.
    Times(IndexFilter),
    /// The filter depends on tags alone, and selects series.
    Series,
    /// The filter implies ranges of fields, which can rule out blocks.
    Bounds(Vec<ValueBound>),
}

impl PushedFilter {
    /// Returns `None` if the scan can make no use of the filter.
    pub(super) fn of(layout: &RowSchema, expr: &Expr) -> Option<Self> {
        // In a row table, `point` is a column like any other.
        if let Some(filter) = IndexFilter::exact(expr).filter(|filter| filter.points.is_none()) {
            return Some(Self::Times(filter));
        }

        let is_tag = |column: &str| matches!(layout.source(column), Some(RowColumn::Tag(_)));
        if depends_only_on(expr, is_tag) {
            return Some(Self::Series);
        }

        // Statistics go by a field's stored name, which may differ from its name in SQL.
        let of_field = |bound: ValueBound| match layout.source(&bound.column)? {
            RowColumn::Field(name) => Some(ValueBound { column: name.to_string(), ..bound }),
            _ => None,
        };
        let bounds: Vec<ValueBound> =
            ValueBound::of(expr).into_iter().filter_map(of_field).collect();
        (!bounds.is_empty()).then_some(Self::Bounds(bounds))
    }
}

/// The series that may have rows in `times` and pass all `tag_filters`, in file order.
pub(super) fn select_series(
    view: &TableView,
    layout: &RowSchema,
    session: &dyn Session,
    times: &RangeInclusive<i64>,
    tag_filters: &[&Expr],
) -> Result<Vec<u32>> {
    let index = view.all_series();
    let named = tag_filters.iter().find_map(|filter| few_named_series(index, layout, filter));
    let mut series = named.unwrap_or_else(|| view.series_in(times));
    for filter in tag_filters {
        let values_of = |column: &str| tag_values(view, layout.source(column), &series);
        let matching = matching_rows(session, filter, values_of)?;
        series = matching.into_iter().map(|row| series[row]).collect();
    }
    // In file order each block is opened once.
    index.sort(&mut series);
    Ok(series)
}

/// The series that a condition such as `meter = 'e7'` allows, if they are few. The index finds them
/// without comparing the strings of all.
fn few_named_series(index: &Series, layout: &RowSchema, condition: &Expr) -> Option<Vec<u32>> {
    let (column, values) = named_values(condition)?;
    let RowColumn::Tag(name) = layout.source(column)? else { return None };
    if values.len() > MAX_NAMED_SERIES {
        return None;
    }
    let tag = index.tag(name)?;
    let mut series: Vec<u32> = values.iter().flat_map(|value| index.with(tag, value)).collect();
    series.sort_unstable();
    series.dedup();
    (series.len() <= MAX_NAMED_SERIES).then_some(series)
}

/// The column and the strings of `=`, `IN`, or a disjunction of these.
fn named_values(condition: &Expr) -> Option<(&str, Vec<&str>)> {
    let (column, values) = match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            let (column, values) = named_values(left)?;
            let (other_column, others) = named_values(right)?;
            return (column == other_column).then(|| (column, [values, others].concat()));
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            (left, std::slice::from_ref(&**right))
        }
        Expr::InList(InList { expr, list, negated: false }) => (expr, &list[..]),
        _ => return None,
    };
    let strings = values.iter().map(|value| value.as_literal()?.try_as_str()?);
    Some((&column.try_as_col()?.name, strings.collect::<Option<_>>()?))
}

/// The values of a tag. A series without it has NULL.
pub(super) fn tag_values(view: &TableView, column: Option<&RowColumn>, series: &[u32]) -> ArrayRef {
    let index = view.all_series();
    let tag = match column {
        Some(RowColumn::Tag(name)) => index.tag(name),
        _ => None,
    };
    let value = |series: &u32| Some(index.value(*series, tag?)).filter(|value| !value.is_empty());
    Arc::new(series.iter().map(value).collect::<StringArray>())
}

/// Whether a block with these statistics may have a value within the bound.
pub(super) fn may_hold(bound: &ValueBound, stats: &ColumnStats<'_>) -> bool {
    if stats.count == 0 {
        return false;
    }
    let number = |value: Option<Value<'_>>| match value {
        Some(Value::Float(value)) => Some(value),
        Some(Value::Integer(value)) => Some(value as f64),
        Some(Value::Unsigned(value)) => Some(value as f64),
        _ => None,
    };
    match (number(stats.least), number(stats.most)) {
        // For SQL, NaN is greater than any number. A finite sum proves that there is none.
        (Some(least), Some(most)) if stats.sum.is_finite() => bound.may_hold(least, most),
        _ => true,
    }
}
