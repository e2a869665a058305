//! Finds the time bucket among the keys of an aggregate.

use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, lit};

use super::range::{in_any_zone, one_level_down};
use crate::sql::series::bucket::{GAPFILL, WALL_CLOCK, bucket_type};
use crate::sql::{SECOND, unit};

/// What a key has to do with the time of the rows.
pub(super) enum Key {
    /// Nothing: it tells series apart.
    Series,
    /// The type of its times has their zone.
    Bucket(DataType),
    /// It is another time, such as the start of a session or batch.
    Window,
    /// It is computed from the time, such as the hour of the day.
    OfTime,
}

impl Key {
    pub fn of(key: &Expr, time: &Expr, mut rows: &LogicalPlan) -> Result<Self> {
        let is_time = key.get_type(rows.schema()).is_ok_and(|ty| {
            matches!(ty, DataType::Timestamp(..) | DataType::Date32 | DataType::Date64)
        });
        let (mut key, mut time) = (key.clone().unalias(), time.clone());
        // A subquery may have computed it.
        while let (Some((key_below, input)), Some((time_below, _))) =
            (one_level_down(&key, rows)?, one_level_down(&time, rows)?)
        {
            (key, time, rows) = (key_below.unalias(), time_below, input);
        }
        // A bucket may be shown in another zone, or by its end.
        let bucket = match in_any_zone(&key) {
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Plus, right })
                if !right.any_column_refs() =>
            {
                &**left
            }
            bucket => bucket,
        };
        let bucket = if let Expr::Alias(alias) = bucket { &alias.expr } else { bucket };
        if let Some((_, binned, origin)) = buckets(bucket)
            && in_any_zone(binned) == in_any_zone(&time)
            && !origin.as_ref().is_some_and(Expr::any_column_refs)
            && is_same_instant(&key, rows)
        {
            let ty = bucket_type(&binned.get_type(rows.schema())?);
            return Ok(Self::Bucket(ty));
        }
        Ok(match key.column_refs().is_disjoint(&time.column_refs()) {
            true if is_time => Self::Window,
            true => Self::Series,
            false => Self::OfTime,
        })
    }
}

/// Whether the casts around a time keep its instant. One from no zone to a zone does not.
fn is_same_instant(time: &Expr, rows: &LogicalPlan) -> bool {
    match time {
        Expr::Cast(cast) if matches!(cast.field.data_type(), DataType::Timestamp(..)) => {
            matches!(cast.expr.get_type(rows.schema()), Ok(DataType::Timestamp(_, Some(_))))
                && is_same_instant(&cast.expr, rows)
        }
        _ => true,
    }
}

/// The stride, time and origin of an expression that computes buckets.
pub(super) fn buckets(key: &Expr) -> Option<(ScalarValue, &Expr, Option<Expr>)> {
    let interval = |months, ns| {
        ScalarValue::IntervalMonthDayNano(Some(IntervalMonthDayNano::new(months, 0, ns)))
    };
    let call = match key {
        Expr::Cast(date) if *date.field.data_type() == DataType::Date32 => {
            return Some((interval(0, 86_400 * SECOND), &date.expr, None));
        }
        Expr::ScalarFunction(call) => call,
        _ => return None,
    };
    let [first @ Expr::Literal(stride, _), time, more @ ..] = &call.args[..] else { return None };
    match call.name() {
        "date_bin" | WALL_CLOCK | GAPFILL => {
            Some((stride.clone(), time, more.first().filter(|_| more.len() == 1).cloned()))
        }
        "date_trunc" => Some(match &*stride.try_as_str()??.to_lowercase() {
            "year" => (interval(12, 0), time, None),
            "quarter" => (interval(3, 0), time, None),
            "month" => (interval(1, 0), time, None),
            "week" => (interval(0, 7 * 86_400 * SECOND), time, Some(lit("1970-01-05"))),
            _ => (interval(0, unit(first)?), time, None),
        }),
        _ => None,
    }
}
