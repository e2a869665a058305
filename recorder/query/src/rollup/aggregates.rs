//! The SQL aggregates that rollups can compute, and the columns that they need.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::functions::expr_fn::{coalesce, greatest, isnan};
use datafusion::functions_aggregate::expr_fn::sum;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{Expr, cast, col, lit, when};
use tidewire_store::rollups::ROWS;

use super::percentile::rollup_percentile;
use crate::source::{ARRIVAL_COLUMN, time_type};
use crate::sql::{max, min};

#[derive(Clone, Copy, PartialEq)]
enum Function {
    Count,
    Sum,
    Min,
    Max,
    Mean,
    /// `count(*)`.
    Rows,
    First,
    Last,
    /// `min(time)` and `max(time)`.
    Earliest,
    Latest,
    /// An approximate percentile, from 0 to 1.
    Percentile(f64),
    /// A percentile that is exact as long as the raw rows exist.
    Exact(f64),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Input {
    /// Raw rows outside the chosen windows.
    Rows,
    Windows,
    /// Raw rows that remain within the chosen windows.
    Left,
}

/// An aggregate of one field, with its result type.
pub(super) struct RollupAggregate {
    function: Function,
    field: Column,
    kind: DataType,
    call: AggregateFunction,
    /// A rollup also counts the strings in a timestamp field that are no time, which are NULL in SQL.
    counts_timestamps: bool,
}

fn orders_by_arrival(call: &AggregateFunction) -> bool {
    matches!(&call.params.order_by[..], [_, last] if last.expr.try_as_col().is_some_and(|it| it.name == ARRIVAL_COLUMN))
}

impl RollupAggregate {
    pub(super) fn of(expr: &Expr, kind: DataType, input: &DFSchema) -> Option<Self> {
        let call = crate::sql::series::function(expr)?;
        let params = &call.params;
        if params.distinct || params.filter.is_some() {
            return None;
        }
        let is_time = |expr: &Expr| matches!(expr, Expr::Column(column) if column.name == "time");
        let order =
            &params.order_by[..params.order_by.len() - usize::from(orders_by_arrival(call))];
        let (mut of, others) = params.args.split_first()?;
        let function = match (call.func.name(), others, order) {
            ("count", [], []) => Function::Count,
            ("sum", [], []) => Function::Sum,
            ("min", [], []) => Function::Min,
            ("max", [], []) => Function::Max,
            ("avg", [], []) => Function::Mean,
            (name @ ("first_value" | "last_value"), [], [order]) if is_time(&order.expr) => {
                // In descending order the first value is the last.
                if (name == "first_value") == order.asc { Function::First } else { Function::Last }
            }
            ("approx_median", [], []) => Function::Percentile(0.5),
            ("median", [], []) => Function::Exact(0.5),
            (name, [Expr::Literal(ScalarValue::Float64(Some(part)), _), ..], order) => {
                let part = if order.iter().all(|order| order.asc) { *part } else { 1.0 - part };
                match name {
                    "approx_percentile_cont" => Function::Percentile(part),
                    "percentile_cont" => Function::Exact(part),
                    _ => return None,
                }
            }
            _ => return None,
        };
        // Widening does not change a number.
        while let Expr::Cast(cast) = of
            && *cast.field.data_type() == DataType::Float64
        {
            of = &cast.expr;
        }
        let (function, field) = match (function, of) {
            (Function::Count, Expr::Literal(value, _)) if !value.is_null() => {
                (Function::Rows, Column::from_name("time"))
            }
            (function, Expr::Column(field)) if field.name == "time" => {
                let function = match function {
                    Function::Count => Function::Rows,
                    Function::Min => Function::Earliest,
                    Function::Max => Function::Latest,
                    _ => return None,
                };
                (function, field.clone())
            }
            (function, Expr::Column(field)) => (function, field.clone()),
            _ => return None,
        };
        let is_timestamp = input
            .qualified_field_from_column(&field)
            .is_ok_and(|(_, it)| *it.data_type() == time_type());
        let counts_timestamps = function == Function::Count && is_timestamp;
        let aggregate = Self { function, field, kind, call: call.clone(), counts_timestamps };
        // Tags have no aggregates, and strings have only the first and last value.
        (aggregate.kind.is_numeric() || aggregate.prefers_raw_rows()).then_some(aggregate)
    }

    pub(super) fn field(&self) -> &str {
        &self.field.name
    }

    pub(super) fn counts_rows(&self) -> bool {
        self.function == Function::Rows
    }

    /// Whether a table's statistics have it.
    pub(super) fn is_in_statistics(&self) -> bool {
        self.is_time() || self.counts_rows()
    }

    pub(super) fn is_time(&self) -> bool {
        matches!(self.function, Function::Earliest | Function::Latest)
    }

    /// Whether raw rows give a better result, as long as they exist.
    pub(super) fn prefers_raw_rows(&self) -> bool {
        let is_end = matches!(self.function, Function::First | Function::Last);
        // Rollups have decimals as floats.
        is_end
            || self.kind.is_decimal()
            || self.is_in_statistics()
            || self.is_exact()
            || self.counts_timestamps
    }

    /// Whether it reads all rows that are there.
    pub(super) fn is_exact(&self) -> bool {
        matches!(self.function, Function::Exact(_))
    }

    pub(super) fn is_sketched(&self) -> bool {
        matches!(self.function, Function::Percentile(_) | Function::Exact(_))
    }

    /// The partial aggregates that it needs. A rollup's columns have these prefixes.
    pub(super) fn parts(&self) -> &'static [&'static str] {
        match self.function {
            Function::Count => &["count"],
            Function::Sum => &["sum"],
            Function::Min => &["min"],
            Function::Max => &["max"],
            Function::Mean => &["sum", "count"],
            Function::Rows => &["rows"],
            Function::First if orders_by_arrival(&self.call) => &["first", "time", "arrival"],
            Function::Last if orders_by_arrival(&self.call) => &["last", "time", "arrival"],
            Function::First => &["first", "time"],
            Function::Last => &["last", "time"],
            Function::Earliest | Function::Latest => &["time"],
            Function::Percentile(_) => &["min", "max", "sketch"],
            Function::Exact(_) => &["min", "max", "sketch", "value", "left"],
        }
    }

    /// Whether a rollup has the columns that it needs.
    pub(super) fn is_in(&self, has: &dyn Fn(&str) -> bool) -> bool {
        self.parts().iter().all(|part| match *part {
            "rows" | "time" | "arrival" | "value" => true,
            "left" => has(&format!("count_{}", self.field.name)),
            part => has(&format!("{part}_{}", self.field.name)),
        })
    }

    /// The expression for one partial aggregate. `all` are a rollup's column names, and `column` looks one up.
    pub(super) fn part(
        &self,
        part: &str,
        from: Input,
        all: &[String],
        column: &dyn Fn(&str) -> Expr,
    ) -> Expr {
        let field = column(&self.field.name);
        let own = |part: &str| column(&format!("{part}_{}", self.field.name));
        let null = lit(ScalarValue::Null);
        let value = match (part, from) {
            ("value", Input::Windows) => null,
            ("value", _) => field,
            // A negative total means that rows have expired.
            ("left", Input::Rows) => lit(0_i64),
            ("left", Input::Windows) => lit(0_i64) - cast(own("count"), DataType::Int64),
            ("left", Input::Left) => {
                let number = isnan(cast(field.clone(), DataType::Float64)).is_false();
                cast(field.is_not_null().and(number), DataType::Int64)
            }
            (_, Input::Left) | ("sketch", Input::Rows) => null,
            // The sum of infinite values is NULL, and then they do not count for the mean.
            ("count", Input::Windows) if self.function == Function::Mean => {
                cast(own("sum").is_not_null(), DataType::Int64) * own(part)
            }
            // Earlier releases did not store the row count. It is at least the count of any field.
            ("rows", Input::Windows) => {
                let counts = all.iter().filter(|name| name.starts_with("count_"));
                greatest(counts.map(|name| column(name)).chain([column(ROWS)]).collect())
            }
            ("time", _) => column("time"),
            ("arrival", Input::Windows) => lit(0_i64),
            ("arrival", Input::Rows) => column(ARRIVAL_COLUMN),
            (_, Input::Windows) => own(part),
            ("rows", Input::Rows) => lit(1_i64),
            ("count", Input::Rows) => cast(field.is_not_null(), DataType::Int64),
            (_, Input::Rows) => field,
        };
        let kind = match (part, self.function) {
            ("arrival" | "count" | "left" | "rows", _) => DataType::Int64,
            ("time", _) => time_type(),
            ("sketch", _) => DataType::Utf8,
            (_, Function::Mean | Function::Percentile(_) | Function::Exact(_)) => DataType::Float64,
            _ => self.kind.clone(),
        };
        cast(value, kind)
    }

    /// The aggregates over the partial ones. `column` looks up a partial aggregate.
    pub(super) fn totals(&self, column: &dyn Fn(&str) -> Expr) -> Result<Vec<Expr>> {
        let percentile = |part: f64| {
            let args = ["min", "max", "sketch"].map(column).into_iter().chain([lit(part)]);
            rollup_percentile().call(args.collect())
        };
        Ok(match self.function {
            Function::Count => vec![sum(column("count"))],
            Function::Sum => vec![sum(column("sum"))],
            Function::Min => vec![min(column("min"))],
            Function::Max => vec![max(column("max"))],
            Function::Mean => vec![sum(column("sum")), sum(column("count"))],
            Function::Rows => vec![sum(column("rows"))],
            Function::First => vec![self.original_call("first", column)?],
            Function::Last => vec![self.original_call("last", column)?],
            Function::Earliest => vec![min(column("time"))],
            Function::Latest => vec![max(column("time"))],
            Function::Percentile(part) => vec![percentile(part)],
            Function::Exact(part) => {
                vec![percentile(part), self.original_call("value", column)?, sum(column("left"))]
            }
        })
    }

    /// The original call, applied to one partial aggregate.
    fn original_call(&self, part: &str, column: &dyn Fn(&str) -> Expr) -> Result<Expr> {
        let mut call = self.call.clone();
        if self.parts().contains(&"time") {
            // The remaining rows of a window are already counted in it.
            call.params.filter = Some(Box::new(col("time").is_not_null()));
        }
        let own = Expr::AggregateFunction(call).transform(|expr| {
            Ok(match expr {
                Expr::Column(own) if own.name == "time" => Transformed::yes(column("time")),
                Expr::Column(own)
                    if own.name == ARRIVAL_COLUMN && orders_by_arrival(&self.call) =>
                {
                    Transformed::yes(column("arrival"))
                }
                Expr::Column(_) => Transformed::yes(column(part)),
                other => Transformed::no(other),
            })
        })?;
        Ok(own.data)
    }

    /// The final value, from the results of [`Self::totals`].
    pub(super) fn result(&self, totals: &[Expr]) -> Result<Expr> {
        let value = match (self.function, totals) {
            (Function::Count | Function::Rows, [count]) => {
                coalesce(vec![count.clone(), lit(0_i64)])
            }
            (Function::Mean, [sum, count]) => {
                cast(sum.clone(), DataType::Float64) / cast(count.clone(), DataType::Float64)
            }
            (Function::Exact(_), [percentile, exact, left]) => {
                let exact = cast(exact.clone(), DataType::Float64);
                when(left.clone().lt(lit(0_i64)), percentile.clone()).otherwise(exact)?
            }
            (_, totals) => totals.first().cloned().unwrap_or_else(|| lit(ScalarValue::Null)),
        };
        Ok(cast(value, self.kind.clone()))
    }
}
