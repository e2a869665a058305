//! Recognizes time buckets among the keys of GROUP BY, in the several ways that SQL can write them.
//!
//! Totals and `last_before` need this, because they carry values across the borders of buckets.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, lit};

use super::range::{one_level_down, without_zone};
use crate::sql::series::bucket::{GAPFILL, WALL_CLOCK, bucket_type};
use crate::sql::{SECOND, unit};

const DAY: i64 = 86_400 * SECOND;

/// The weeks of `date_trunc` begin on Mondays, whereas the default origin is a Thursday.
const FIRST_MONDAY: &str = "1970-01-05";

/// What a key has to do with the time of the rows.
pub(super) enum GroupKeyKind {
    /// The key is independent of the time, and tells series apart.
    Series,
    /// The key is a bucket of the time. The type has the zone of the buckets.
    Bucket(DataType),
    /// The key is another time, such as the start of a session or batch.
    Window,
    /// The key is computed from the time, such as the hour of the day.
    OfTime,
}

impl GroupKeyKind {
    pub fn of(key: &Expr, time: &Expr, mut rows: &LogicalPlan) -> Result<Self> {
        let is_time = key.get_type(rows.schema()).is_ok_and(|ty| {
            matches!(ty, DataType::Timestamp(..) | DataType::Date32 | DataType::Date64)
        });

        // A subquery may have computed the key, so look for its definition.
        let mut key = key.clone().unalias();
        let mut time = time.clone();
        while let (Some((key_below, input)), Some((time_below, _))) =
            (one_level_down(&key, rows)?, one_level_down(&time, rows)?)
        {
            key = key_below.unalias();
            time = time_below;
            rows = input;
        }

        if let Some(bucketing) = Bucketing::parse(without_presentation(&key))
            && bucketing.divides(without_zone(&time))
            && is_same_instant(&key, rows)
        {
            return Ok(Self::Bucket(bucket_type(&bucketing.time.get_type(rows.schema())?)));
        }
        if !key.column_refs().is_disjoint(&time.column_refs()) {
            return Ok(Self::OfTime);
        }
        Ok(if is_time { Self::Window } else { Self::Series })
    }
}

/// Strips what only changes how a bucket is shown: another zone, an alias, or an added constant
/// that labels it by its end.
fn without_presentation(key: &Expr) -> &Expr {
    let bucket = match without_zone(key) {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Plus, right })
            if !right.any_column_refs() =>
        {
            &**left
        }
        bucket => bucket,
    };
    if let Expr::Alias(alias) = bucket { &alias.expr } else { bucket }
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

/// An expression that computes buckets, restated as `date_bin(stride, time [, origin])`.
pub(super) struct Bucketing<'a> {
    pub stride: ScalarValue,
    pub time: &'a Expr,
    pub origin: Option<Expr>,
}

impl<'a> Bucketing<'a> {
    /// Recognizes the bucket functions, `date_trunc`, and a cast to a date.
    pub fn parse(expr: &'a Expr) -> Option<Self> {
        let call = match expr {
            Expr::Cast(date) if *date.field.data_type() == DataType::Date32 => {
                return Some(Self::by_nanoseconds(DAY, &date.expr));
            }
            Expr::ScalarFunction(call) => call,
            _ => return None,
        };
        let [first @ Expr::Literal(stride, _), time, optional @ ..] = &call.args[..] else {
            return None;
        };

        match call.name() {
            "date_bin" | WALL_CLOCK | GAPFILL => {
                // Two further arguments are the range to fill, and no origin.
                let origin = if let [origin] = optional { Some(origin.clone()) } else { None };
                Some(Self { stride: stride.clone(), time, origin })
            }
            "date_trunc" => Some(match &*stride.try_as_str()??.to_lowercase() {
                "year" => Self::by_months(12, time),
                "quarter" => Self::by_months(3, time),
                "month" => Self::by_months(1, time),
                "week" => {
                    Self { origin: Some(lit(FIRST_MONDAY)), ..Self::by_nanoseconds(7 * DAY, time) }
                }
                _ => Self::by_nanoseconds(unit(first)?, time),
            }),
            _ => None,
        }
    }

    pub fn by_nanoseconds(length: i64, time: &'a Expr) -> Self {
        Self { stride: ScalarValue::new_interval_mdn(0, 0, length), time, origin: None }
    }

    fn by_months(months: i32, time: &'a Expr) -> Self {
        Self { stride: ScalarValue::new_interval_mdn(months, 0, 0), time, origin: None }
    }

    /// Whether these are buckets of `time`, in any zone, with the same borders for all rows.
    pub fn divides(&self, time: &Expr) -> bool {
        without_zone(self.time) == time && !self.origin.as_ref().is_some_and(Expr::any_column_refs)
    }
}
