//! Filter push-down: the parts of a WHERE clause that the index and the block statistics can
//! evaluate.
//!
//! - An [`IndexFilter`] limits the time and the collection point. A scan applies it exactly.
//! - A [`ValueBound`] limits a numeric column. It only rules out whole blocks.
//! - Any condition on tags alone can select series: see [`depends_only_on`] and [`matching_rows`].

use std::fmt;
use std::ops::RangeInclusive;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::Session;
use datafusion::common::tree_node::TreeNode;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::{Between, BinaryExpr, Expr, Operator};

/// A time range (inclusive, ns since the Unix epoch) and a set of collection points. A part that is
/// `None` allows everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct IndexFilter {
    pub(crate) start: Option<i64>,
    pub(crate) end: Option<i64>,
    pub(crate) points: Option<Vec<String>>,
}

impl IndexFilter {
    /// `Some` if a filter is equivalent to `expr`, so that rows need no second check.
    pub(crate) fn exact(expr: &Expr) -> Option<Self> {
        match expr {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
                Some(Self::exact(left)?.and(Self::exact(right)?))
            }
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
                Self::exact(left)?.or(Self::exact(right)?)
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                match (left.as_ref(), right.as_ref()) {
                    (Expr::Column(column), Expr::Literal(value, _)) => {
                        Self::of_comparison(&column.name, *op, value)
                    }
                    (Expr::Literal(value, _), Expr::Column(column)) => {
                        Self::of_comparison(&column.name, op.swap()?, value)
                    }
                    _ => None,
                }
            }
            Expr::Between(between) => Self::of_time_between(between),
            Expr::InList(in_list) => Self::of_point_list(in_list),
            _ => None,
        }
    }

    /// Recognises `time BETWEEN low AND high`.
    fn of_time_between(between: &Between) -> Option<Self> {
        if between.negated || between.expr.try_as_col()?.name != "time" {
            return None;
        }
        let start = nanoseconds(between.low.as_literal()?)?;
        let end = nanoseconds(between.high.as_literal()?)?;
        Some(Self { start: Some(start), end: Some(end), points: None })
    }

    /// Recognises `point IN ('a', 'b')`.
    fn of_point_list(in_list: &InList) -> Option<Self> {
        if in_list.negated || in_list.expr.try_as_col()?.name != "point" {
            return None;
        }
        let points = in_list.list.iter().map(|item| text(item.as_literal()?));
        Some(Self::of_points(points.collect::<Option<_>>()?))
    }

    pub(super) fn of_points(points: Vec<String>) -> Self {
        Self { start: None, end: None, points: Some(points) }
    }

    fn of_comparison(column: &str, op: Operator, value: &ScalarValue) -> Option<Self> {
        match column {
            "time" => {
                let time = nanoseconds(value)?;
                let (start, end) = match op {
                    Operator::Eq => (Some(time), Some(time)),
                    Operator::GtEq => (Some(time), None),
                    Operator::LtEq => (None, Some(time)),
                    Operator::Gt => (Some(time.checked_add(1)?), None),
                    Operator::Lt => (None, Some(time.checked_sub(1)?)),
                    _ => return None,
                };
                Some(Self { start, end, points: None })
            }
            "point" if op == Operator::Eq => Some(Self::of_points(vec![text(value)?])),
            _ => None,
        }
    }

    /// The filter that allows what both allow.
    pub(crate) fn and(self, other: Self) -> Self {
        let start = [self.start, other.start].into_iter().flatten().max();
        let end = [self.end, other.end].into_iter().flatten().min();
        let points = match (self.points, other.points) {
            (Some(mut points), Some(others)) => {
                points.retain(|point| others.contains(point));
                Some(points)
            }
            (points, others) => points.or(others),
        };
        Self { start, end, points }
    }

    /// The filter that allows what either allows. It exists only for two sets of points.
    fn or(self, other: Self) -> Option<Self> {
        if self.limits_time() || other.limits_time() {
            return None;
        }
        let mut points = self.points?;
        points.extend(other.points?);
        Some(Self::of_points(points))
    }

    fn limits_time(&self) -> bool {
        self.start.is_some() || self.end.is_some()
    }

    /// The conjunction of those filters that are exact.
    pub(crate) fn all_exact(filters: &[Expr]) -> Self {
        filters.iter().filter_map(Self::exact).fold(Self::default(), Self::and)
    }

    pub(crate) fn times(&self) -> RangeInclusive<i64> {
        self.start.unwrap_or(i64::MIN)..=self.end.unwrap_or(i64::MAX)
    }

    /// Writes itself and `bounds` for `EXPLAIN`.
    pub(crate) fn explain(&self, bounds: &[ValueBound], f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(start) = self.start {
            write!(f, " time>={start}")?;
        }
        if let Some(end) = self.end {
            write!(f, " time<={end}")?;
        }
        if let Some(points) = &self.points {
            write!(f, " points={points:?}")?;
        }
        for ValueBound { column, low, high } in bounds {
            write!(f, " {column} in [{low}, {high}]")?;
        }
        Ok(())
    }

    pub(crate) fn is_everything(&self) -> bool {
        *self == Self::default()
    }
}

/// A range that a numeric column must overlap for any row of a block to pass.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ValueBound {
    pub(crate) column: String,
    pub(crate) low: f64,
    pub(crate) high: f64,
}

impl ValueBound {
    /// The bounds that `expr` implies. Rows within them must still be checked.
    pub(crate) fn of(expr: &Expr) -> Vec<Self> {
        match expr {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
                let mut bounds = Self::of(left);
                bounds.extend(Self::of(right));
                bounds
            }
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                let bound = match (column_name(left), column_name(right)) {
                    (Some(name), None) => Self::of_comparison(name, *op, right),
                    (None, Some(name)) => {
                        op.swap().and_then(|op| Self::of_comparison(name, op, left))
                    }
                    _ => None,
                };
                bound.into_iter().collect()
            }
            _ => Vec::new(),
        }
    }

    fn of_comparison(column: &str, op: Operator, value: &Expr) -> Option<Self> {
        let Expr::Literal(value, _) = value else {
            return None;
        };
        if !value.data_type().is_numeric() {
            return None;
        }
        let ScalarValue::Float64(Some(limit)) = value.cast_to(&DataType::Float64).ok()? else {
            return None;
        };
        let (low, high) = match op {
            Operator::Eq => (limit, limit),
            Operator::Gt | Operator::GtEq => (limit, f64::INFINITY),
            Operator::Lt | Operator::LtEq => (f64::NEG_INFINITY, limit),
            _ => return None,
        };
        Some(Self { column: column.to_owned(), low, high })
    }

    /// Whether a block with values from `min` to `max` may have a row that passes. With NaN it may.
    pub(crate) fn may_hold(&self, min: f64, max: f64) -> bool {
        !(max < self.low || min > self.high)
    }
}

/// Whether a filter is a function of some columns alone, so that it can be evaluated once for each
/// series.
pub(crate) fn depends_only_on(expr: &Expr, is_allowed: impl Fn(&str) -> bool) -> bool {
    let columns = expr.column_refs();
    !columns.is_empty()
        && columns.iter().all(|column| is_allowed(&column.name))
        && !expr.is_volatile()
        && !needs_outer_context(expr)
}

/// The indices of the rows for which a filter is true. `values_of` returns the values of a column
/// that it names.
pub(crate) fn matching_rows(
    session: &dyn Session,
    filter: &Expr,
    values_of: impl Fn(&str) -> ArrayRef,
) -> Result<Vec<usize>> {
    let columns = filter
        .column_refs()
        .into_iter()
        .map(|column| (&column.name, values_of(&column.name), true));
    let batch = RecordBatch::try_from_iter_with_nullable(columns)?;
    let filter =
        session.create_physical_expr(filter.clone(), &DFSchema::try_from(batch.schema())?)?;

    let passes = filter.evaluate(&batch)?.into_array(batch.num_rows())?;
    let passes = passes.as_boolean();
    Ok((0..passes.len()).filter(|row| passes.is_valid(*row) && passes.value(*row)).collect())
}

/// Whether an expression has subqueries, outer references or placeholders.
pub(crate) fn needs_outer_context(expr: &Expr) -> bool {
    let refers_outside = |expr: &Expr| {
        Ok(matches!(
            expr,
            Expr::ScalarSubquery(_)
                | Expr::InSubquery(_)
                | Expr::Exists(_)
                | Expr::OuterReferenceColumn(..)
                | Expr::Placeholder(_)
        ))
    };
    // If in doubt, it is not pushed down.
    expr.exists(refers_outside).unwrap_or(true)
}

/// The column that an operand is, seen through a widening to double.
fn column_name(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Column(column) => Some(&column.name),
        Expr::Cast(cast) if *cast.field.data_type() == DataType::Float64 => column_name(&cast.expr),
        _ => None,
    }
}

fn nanoseconds(value: &ScalarValue) -> Option<i64> {
    match value {
        ScalarValue::TimestampNanosecond(Some(ns), _) => Some(*ns),
        ScalarValue::TimestampMicrosecond(Some(us), _) => us.checked_mul(1_000),
        ScalarValue::TimestampMillisecond(Some(ms), _) => ms.checked_mul(1_000_000),
        ScalarValue::TimestampSecond(Some(s), _) => s.checked_mul(1_000_000_000),
        _ => None,
    }
}

fn text(value: &ScalarValue) -> Option<String> {
    value.try_as_str().flatten().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use datafusion::logical_expr::{col, lit};

    use super::*;

    fn at(ns: i64) -> Expr {
        lit(ScalarValue::TimestampNanosecond(Some(ns), Some("UTC".into())))
    }

    #[test]
    fn reads_time_ranges_and_points() {
        let expr = col("time").gt(at(10)).and(at(20).gt_eq(col("time")));
        let filter = IndexFilter::exact(&expr).unwrap();
        assert_eq!((filter.start, filter.end), (Some(11), Some(20)));

        let points = col("point").eq(lit("a")).or(col("point").in_list(vec![lit("b")], false));
        assert_eq!(IndexFilter::exact(&points).unwrap().points, Some(vec!["a".into(), "b".into()]));
        let both = IndexFilter::exact(&points.and(col("point").eq(lit("b")))).unwrap();
        assert_eq!(both.points, Some(vec!["b".into()]));
    }

    #[test]
    fn leaves_what_it_cannot_say_exactly() {
        assert_eq!(IndexFilter::exact(&col("x").gt(lit(1))), None);
        assert_eq!(IndexFilter::exact(&col("time").lt(at(1)).or(col("time").gt(at(5)))), None);
        assert_eq!(IndexFilter::exact(&col("point").not_eq(lit("a"))), None);
        assert_eq!(IndexFilter::exact(&col("time").gt(at(1)).and(col("x").gt(lit(1)))), None);
    }

    #[test]
    fn numbers_bound_blocks() {
        let expr =
            col("x").gt(lit(5.0)).and(lit(9i64).gt_eq(col("x"))).and(col("y").not_eq(lit(1)));
        let bounds = ValueBound::of(&expr);
        assert_eq!(bounds.len(), 2);
        let may_hold = |min, max| bounds.iter().all(|bound| bound.may_hold(min, max));
        assert!(may_hold(0.0, 6.0) && may_hold(8.0, 20.0) && may_hold(f64::NAN, f64::NAN));
        assert!(!may_hold(0.0, 4.9) && !may_hold(9.1, 20.0));
        assert!(ValueBound::of(&col("x").gt(lit(5)).or(col("y").gt(lit(1)))).is_empty());
    }
}
