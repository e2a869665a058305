//! The SQL aggregates that rollups can compute, and the columns that they need.
//!
//! A query that uses rollups becomes a union of *branches*, which read either a rollup's windows or
//! raw rows. Each aggregate is then computed in three steps. For `avg(x)`:
//!
//! 1. Each branch projects the *partials*: `sum_x` and `count_x` of a window, or `x` and 1 of a
//!    row.
//! 2. The *totals* aggregate the partials of all branches: two sums.
//! 3. The *result* combines the totals: one is divided by the other.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::functions::expr_fn::{coalesce, greatest, isnan};
use datafusion::functions_aggregate::expr_fn::sum;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{Expr, cast, col, lit, when};
use tidewire_store::rollups::ROWS;

use super::percentile::rollup_percentile;
use crate::source::{ARRIVAL_COLUMN, time_type};
use crate::sql::walk::WalkDyn;
use crate::sql::{max, min};

#[derive(Clone, Copy, PartialEq)]
enum RollupFunction {
    Count,
    Sum,
    Min,
    Max,
    Mean,
    /// `count(*)`.
    Rows,
    First,
    Last,
    /// `min(time)`.
    Earliest,
    /// `max(time)`.
    Latest,
    /// An approximate percentile, from 0 to 1.
    Percentile(f64),
    /// A percentile that is exact as long as the raw rows exist.
    ExactPercentile(f64),
}

/// A column that every branch provides for an aggregate.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum PartialAggregate {
    // A rollup stores these for each field.
    Count,
    Sum,
    Min,
    Max,
    First,
    Last,
    Sketch,
    /// The number of rows, whether or not they have a value.
    Rows,
    Time,
    /// The arrival number, which orders events of equal time.
    Arrival,
    /// The value of a raw row.
    Value,
    /// The values that remain in a window, less those that it has counted. A negative total means
    /// that rows have expired.
    Balance,
}

impl PartialAggregate {
    /// The name in plans. For a stored partial it is also the prefix of the rollup's column.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Sum => "sum",
            Self::Min => "min",
            Self::Max => "max",
            Self::First => "first",
            Self::Last => "last",
            Self::Sketch => "sketch",
            Self::Rows => "rows",
            Self::Time => "time",
            Self::Arrival => "arrival",
            Self::Value => "value",
            Self::Balance => "left",
        }
    }
}

/// What a branch reads.
#[derive(Clone, Copy)]
pub(super) enum BranchInput<'a> {
    /// The raw rows outside the chosen windows.
    Rows,
    /// The chosen windows of a rollup, which has these columns.
    Windows { columns: &'a [String] },
    /// The raw rows that remain within chosen windows of this length, for exact percentiles.
    RemainingRows { every: i64 },
}

/// An aggregate of one field, with its result type.
pub(super) struct RollupAggregate {
    function: RollupFunction,
    field: Column,
    result_type: DataType,
    call: AggregateFunction,
    /// A rollup also counts the strings in a timestamp field that are no time, which are NULL in
    /// SQL.
    counts_timestamps: bool,
}

/// Whether a call has two sort keys, of which the second is the arrival number.
fn orders_by_arrival(call: &AggregateFunction) -> bool {
    matches!(&call.params.order_by[..], [_, last] if is_column(&last.expr, ARRIVAL_COLUMN))
}

fn is_column(expr: &Expr, name: &str) -> bool {
    expr.try_as_col().is_some_and(|column| column.name == name)
}

impl RollupFunction {
    /// Recognises a call by its name, its sort order, and its arguments after the first.
    fn of_call(call: &AggregateFunction) -> Option<Self> {
        let parameters = call.params.args.get(1..)?;
        let order_by = &call.params.order_by[..];
        let order = if orders_by_arrival(call) { &order_by[..1] } else { order_by };
        Some(match (call.func.name(), parameters, order) {
            ("count", [], []) => Self::Count,
            ("sum", [], []) => Self::Sum,
            ("min", [], []) => Self::Min,
            ("max", [], []) => Self::Max,
            ("avg", [], []) => Self::Mean,
            (name @ ("first_value" | "last_value"), [], [order])
                if is_column(&order.expr, "time") =>
            {
                // In descending order the first value is the last.
                if (name == "first_value") == order.asc { Self::First } else { Self::Last }
            }
            ("approx_median", [], []) => Self::Percentile(0.5),
            ("median", [], []) => Self::ExactPercentile(0.5),
            (name, [Expr::Literal(ScalarValue::Float64(Some(fraction)), _), ..], order) => {
                // In descending order a percentile counts from the top.
                let fraction =
                    if order.iter().all(|order| order.asc) { *fraction } else { 1.0 - fraction };
                match name {
                    "approx_percentile_cont" => Self::Percentile(fraction),
                    "percentile_cont" => Self::ExactPercentile(fraction),
                    _ => return None,
                }
            }
            _ => return None,
        })
    }

    /// Finds the column in a call's first argument. Aggregates of the time or of a constant become
    /// functions of their own.
    fn applied_to(self, mut argument: &Expr) -> Option<(Self, Column)> {
        // Widening does not change a number.
        while let Expr::Cast(cast) = argument
            && *cast.field.data_type() == DataType::Float64
        {
            argument = &cast.expr;
        }
        match argument {
            Expr::Literal(value, _) if self == Self::Count && !value.is_null() => {
                Some((Self::Rows, Column::from_name("time")))
            }
            Expr::Column(field) if field.name == "time" => {
                let function = match self {
                    Self::Count => Self::Rows,
                    Self::Min => Self::Earliest,
                    Self::Max => Self::Latest,
                    _ => return None,
                };
                Some((function, field.clone()))
            }
            Expr::Column(field) => Some((self, field.clone())),
            _ => None,
        }
    }
}

impl RollupAggregate {
    /// Returns `None` if rollups cannot compute the aggregate.
    pub(super) fn of(expr: &Expr, result_type: DataType, input: &DFSchema) -> Option<Self> {
        let call = crate::sql::series::function(expr)?;
        let params = &call.params;
        if params.distinct || params.filter.is_some() {
            return None;
        }
        let (function, field) = RollupFunction::of_call(call)?.applied_to(params.args.first()?)?;

        let is_timestamp = input
            .qualified_field_from_column(&field)
            .is_ok_and(|(_, column)| *column.data_type() == time_type());
        let counts_timestamps = function == RollupFunction::Count && is_timestamp;
        let aggregate =
            Self { function, field, result_type, call: call.clone(), counts_timestamps };
        // Tags have no aggregates, and strings have only the first and last value.
        (aggregate.result_type.is_numeric() || aggregate.prefers_raw_rows()).then_some(aggregate)
    }

    pub(super) fn field(&self) -> &str {
        &self.field.name
    }

    pub(super) fn counts_rows(&self) -> bool {
        self.function == RollupFunction::Rows
    }

    /// Whether a table's statistics have the result: they know its row count and time range.
    pub(super) fn is_in_statistics(&self) -> bool {
        self.is_time() || self.counts_rows()
    }

    pub(super) fn is_time(&self) -> bool {
        matches!(self.function, RollupFunction::Earliest | RollupFunction::Latest)
    }

    /// Whether raw rows give a better result, as long as they exist.
    pub(super) fn prefers_raw_rows(&self) -> bool {
        let is_end = matches!(self.function, RollupFunction::First | RollupFunction::Last);
        // Rollups have decimals as floats.
        is_end
            || self.result_type.is_decimal()
            || self.is_in_statistics()
            || self.is_exact_percentile()
            || self.counts_timestamps
    }

    /// Whether it is an exact percentile, which reads all raw rows that still exist.
    pub(super) fn is_exact_percentile(&self) -> bool {
        matches!(self.function, RollupFunction::ExactPercentile(_))
    }

    /// Whether it needs the sketches, from which rollups estimate percentiles.
    pub(super) fn is_sketched(&self) -> bool {
        matches!(self.function, RollupFunction::Percentile(_) | RollupFunction::ExactPercentile(_))
    }

    /// The partials that each branch has to provide.
    pub(super) fn partials(&self) -> &'static [PartialAggregate] {
        use PartialAggregate::{
            Arrival, Balance, Count, First, Last, Max, Min, Rows, Sketch, Sum, Time, Value,
        };
        match self.function {
            RollupFunction::Count => &[Count],
            RollupFunction::Sum => &[Sum],
            RollupFunction::Min => &[Min],
            RollupFunction::Max => &[Max],
            RollupFunction::Mean => &[Sum, Count],
            RollupFunction::Rows => &[Rows],
            RollupFunction::First if orders_by_arrival(&self.call) => &[First, Time, Arrival],
            RollupFunction::Last if orders_by_arrival(&self.call) => &[Last, Time, Arrival],
            RollupFunction::First => &[First, Time],
            RollupFunction::Last => &[Last, Time],
            RollupFunction::Earliest | RollupFunction::Latest => &[Time],
            RollupFunction::Percentile(_) => &[Min, Max, Sketch],
            RollupFunction::ExactPercentile(_) => &[Min, Max, Sketch, Value, Balance],
        }
    }

    /// The rollup's column for a partial of the field, such as `min_celsius`.
    fn stored_name(&self, partial: PartialAggregate) -> String {
        format!("{}_{}", partial.name(), self.field.name)
    }

    /// Whether a rollup has the columns that the partials need.
    pub(super) fn is_stored(&self, has_column: &dyn Fn(&str) -> bool) -> bool {
        self.partials().iter().all(|partial| match *partial {
            PartialAggregate::Rows
            | PartialAggregate::Time
            | PartialAggregate::Arrival
            | PartialAggregate::Value => true,
            PartialAggregate::Balance => has_column(&self.stored_name(PartialAggregate::Count)),
            stored => has_column(&self.stored_name(stored)),
        })
    }

    /// The expression for a partial in one branch. `column` looks up a column of its input.
    pub(super) fn partial(
        &self,
        partial: PartialAggregate,
        input: BranchInput<'_>,
        column: &dyn Fn(&str) -> Expr,
    ) -> Expr {
        let value = match input {
            BranchInput::Rows => self.partial_of_row(partial, column),
            BranchInput::Windows { columns } => self.partial_of_window(partial, columns, column),
            BranchInput::RemainingRows { .. } => self.partial_of_remaining_row(partial, column),
        };
        // All branches of a union must have the same types.
        let data_type = match (partial, self.function) {
            (
                PartialAggregate::Arrival
                | PartialAggregate::Count
                | PartialAggregate::Balance
                | PartialAggregate::Rows,
                _,
            ) => DataType::Int64,
            (PartialAggregate::Time, _) => time_type(),
            (PartialAggregate::Sketch, _) => DataType::Utf8,
            (
                _,
                RollupFunction::Mean
                | RollupFunction::Percentile(_)
                | RollupFunction::ExactPercentile(_),
            ) => DataType::Float64,
            _ => self.result_type.clone(),
        };
        cast(value, data_type)
    }

    fn partial_of_row(&self, partial: PartialAggregate, column: &dyn Fn(&str) -> Expr) -> Expr {
        match partial {
            PartialAggregate::Count => cast(column(self.field()).is_not_null(), DataType::Int64),
            PartialAggregate::Sketch => lit(ScalarValue::Null),
            PartialAggregate::Rows => lit(1_i64),
            PartialAggregate::Time => column("time"),
            PartialAggregate::Arrival => column(ARRIVAL_COLUMN),
            PartialAggregate::Balance => lit(0_i64),
            // A single value is its own sum, minimum, maximum, first and last.
            _ => column(self.field()),
        }
    }

    fn partial_of_window(
        &self,
        partial: PartialAggregate,
        rollup_columns: &[String],
        column: &dyn Fn(&str) -> Expr,
    ) -> Expr {
        let stored = |partial| column(&self.stored_name(partial));
        match partial {
            // The sum of infinite values is NULL, and then they do not count for the mean.
            PartialAggregate::Count if self.function == RollupFunction::Mean => {
                cast(stored(PartialAggregate::Sum).is_not_null(), DataType::Int64)
                    * stored(PartialAggregate::Count)
            }
            // Earlier releases did not store the row count. It is at least the count of any field.
            PartialAggregate::Rows => {
                let counts = rollup_columns.iter().filter(|name| name.starts_with("count_"));
                greatest(counts.map(|name| column(name)).chain([column(ROWS)]).collect())
            }
            PartialAggregate::Time => column("time"),
            PartialAggregate::Arrival => lit(0_i64),
            PartialAggregate::Value => lit(ScalarValue::Null),
            PartialAggregate::Balance => {
                lit(0_i64) - cast(stored(PartialAggregate::Count), DataType::Int64)
            }
            _ => stored(partial),
        }
    }

    /// Such a row is already counted in its window, so it adds only to exact percentiles.
    fn partial_of_remaining_row(
        &self,
        partial: PartialAggregate,
        column: &dyn Fn(&str) -> Expr,
    ) -> Expr {
        let field = column(self.field());
        match partial {
            PartialAggregate::Value => field,
            // A rollup does not count NaN.
            PartialAggregate::Balance => {
                let is_number = isnan(cast(field.clone(), DataType::Float64)).is_false();
                cast(field.is_not_null().and(is_number), DataType::Int64)
            }
            _ => lit(ScalarValue::Null),
        }
    }

    /// The aggregates over the partials of all branches. `column` looks up a partial.
    pub(super) fn totals(&self, column: &dyn Fn(PartialAggregate) -> Expr) -> Result<Vec<Expr>> {
        let percentile = |fraction: f64| {
            let [min, max, sketch] =
                [PartialAggregate::Min, PartialAggregate::Max, PartialAggregate::Sketch]
                    .map(column);
            rollup_percentile().call(vec![min, max, sketch, lit(fraction)])
        };
        Ok(match self.function {
            RollupFunction::Count => vec![sum(column(PartialAggregate::Count))],
            RollupFunction::Sum => vec![sum(column(PartialAggregate::Sum))],
            RollupFunction::Min => vec![min(column(PartialAggregate::Min))],
            RollupFunction::Max => vec![max(column(PartialAggregate::Max))],
            RollupFunction::Mean => {
                vec![sum(column(PartialAggregate::Sum)), sum(column(PartialAggregate::Count))]
            }
            RollupFunction::Rows => vec![sum(column(PartialAggregate::Rows))],
            RollupFunction::First => vec![self.original_call(PartialAggregate::First, column)?],
            RollupFunction::Last => vec![self.original_call(PartialAggregate::Last, column)?],
            RollupFunction::Earliest => vec![min(column(PartialAggregate::Time))],
            RollupFunction::Latest => vec![max(column(PartialAggregate::Time))],
            RollupFunction::Percentile(fraction) => vec![percentile(fraction)],
            RollupFunction::ExactPercentile(fraction) => vec![
                percentile(fraction),
                self.original_call(PartialAggregate::Value, column)?,
                sum(column(PartialAggregate::Balance)),
            ],
        })
    }

    /// The original call, applied to one partial aggregate.
    fn original_call(
        &self,
        partial: PartialAggregate,
        column: &dyn Fn(PartialAggregate) -> Expr,
    ) -> Result<Expr> {
        let mut call = self.call.clone();
        if self.partials().contains(&PartialAggregate::Time) {
            // The remaining rows of a window are already counted in it. Their partial time is NULL.
            call.params.filter = Some(Box::new(col("time").is_not_null()));
        }
        let rewritten = Expr::AggregateFunction(call).transform_up_dyn(|expr| {
            let Expr::Column(original) = &expr else { return Ok(Transformed::no(expr)) };
            let replacement = match original.name.as_str() {
                "time" => PartialAggregate::Time,
                ARRIVAL_COLUMN if orders_by_arrival(&self.call) => PartialAggregate::Arrival,
                _ => partial,
            };
            Ok(Transformed::yes(column(replacement)))
        })?;
        Ok(rewritten.data)
    }

    /// The final value, from the results of [`Self::totals`].
    pub(super) fn result(&self, totals: &[Expr]) -> Result<Expr> {
        let value = match (self.function, totals) {
            (RollupFunction::Count | RollupFunction::Rows, [count]) => {
                coalesce(vec![count.clone(), lit(0_i64)])
            }
            (RollupFunction::Mean, [sum, count]) => {
                cast(sum.clone(), DataType::Float64) / cast(count.clone(), DataType::Float64)
            }
            (RollupFunction::ExactPercentile(_), [estimate, exact, balance]) => {
                let exact = cast(exact.clone(), DataType::Float64);
                when(balance.clone().lt(lit(0_i64)), estimate.clone()).otherwise(exact)?
            }
            (_, totals) => totals.first().cloned().unwrap_or_else(|| lit(ScalarValue::Null)),
        };
        Ok(cast(value, self.result_type.clone()))
    }
}
