//! The ways to compute a function while its frame moves, and which function takes which.
//!
//! | implementation | serves |
//! |---|---|
//! | [`Summarised`] | counts, sums, means and statistics |
//! | [`Selected`] | extremes, and the first, last or nth value |
//! | [`Ranked`] | medians and percentiles |
//! | [`DistinctCount`] | counts of distinct values |
//! | [`Accumulated`] | any other aggregate, by its own accumulator |
//!
//! A frame is *growing* if it starts at `UNBOUNDED PRECEDING`, and otherwise *sliding*.

mod accumulated;
mod distinct;
mod evaluator;
mod ranked;
mod selected;
mod summarised;
mod values;

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::{WindowFrame, WindowFunctionDefinition};
use datafusion::physical_expr::aggregate::AggregateExprBuilder;
use datafusion::physical_expr::expressions::{CastExpr, Literal};
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};

use accumulated::Accumulated;
use distinct::DistinctCount;
pub(super) use evaluator::FrameEvaluator;
use evaluator::FrameFunction;
use ranked::Ranked;
use selected::{FrameSelection, Selected};
use summarised::Summarised;

use crate::sql::aggregates::{
    BivariateStatistic, Count, FloatTotal, IntegerTotal, Quantile, SpreadStatistic, Summarise,
    fraction,
};

/// What a function computes, as far as that decides on its implementation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum FunctionKind {
    Count,
    Total {
        is_mean: bool,
    },
    /// A statistic of one variable, such as `stddev`.
    Spread(SpreadStatistic),
    /// A statistic of two variables, such as `corr`.
    Relation(BivariateStatistic),
    Extreme {
        is_max: bool,
    },
    ArgExtreme {
        is_max: bool,
    },
    /// `first_value`, `last_value` and `nth_value`.
    Position {
        is_from_end: bool,
    },
    Median {
        is_approximate: bool,
    },
    PercentileCont {
        is_approximate: bool,
    },
    PercentileDisc,
    ApproximateDistinct,
    /// Our own aggregates of a value and its time.
    TimeSeries,
    Other,
}

impl FunctionKind {
    /// The SQL functions that are not [`Self::Other`].
    pub fn all() -> impl Iterator<Item = (&'static str, Self)> {
        let spreads = SpreadStatistic::ALL.map(|(name, statistic)| (name, Self::Spread(statistic)));
        let relations =
            BivariateStatistic::ALL.map(|(name, statistic)| (name, Self::Relation(statistic)));
        let time_series =
            ["rate", "derivative", "integral", "increase", "time_weighted_avg", "time_in_state"];
        let others = [
            ("count", Self::Count),
            ("sum", Self::Total { is_mean: false }),
            ("avg", Self::Total { is_mean: true }),
            ("min", Self::Extreme { is_max: false }),
            ("max", Self::Extreme { is_max: true }),
            ("bool_and", Self::Extreme { is_max: false }),
            ("bool_or", Self::Extreme { is_max: true }),
            ("arg_min", Self::ArgExtreme { is_max: false }),
            ("arg_max", Self::ArgExtreme { is_max: true }),
            ("first_value", Self::Position { is_from_end: false }),
            ("last_value", Self::Position { is_from_end: true }),
            ("nth_value", Self::Position { is_from_end: false }),
            ("median", Self::Median { is_approximate: false }),
            ("approx_median", Self::Median { is_approximate: true }),
            ("percentile_cont", Self::PercentileCont { is_approximate: false }),
            ("approx_percentile_cont", Self::PercentileCont { is_approximate: true }),
            ("percentile_disc", Self::PercentileDisc),
            ("approx_distinct", Self::ApproximateDistinct),
        ];
        let time_series = time_series.map(|name| (name, Self::TimeSeries));
        others.into_iter().chain(spreads).chain(relations).chain(time_series)
    }
}

/// A function with its arguments and its window.
pub(super) struct WindowCall<'a> {
    pub function: &'a WindowFunctionDefinition,
    pub kind: FunctionKind,
    pub args: &'a [Arc<dyn PhysicalExpr>],
    pub has_filter: bool,
    pub is_distinct: bool,
    pub ignores_nulls: bool,
    pub frame: &'a WindowFrame,
    pub order: &'a [PhysicalSortExpr],
    pub schema: &'a SchemaRef,
    pub result_type: &'a DataType,
}

impl WindowCall<'_> {
    /// Whether rows leave the frame only when the partition ends. They need not be kept then.
    fn is_growing(&self) -> bool {
        self.frame.start_bound.is_unbounded()
    }

    /// Chooses the implementation. The order of the arms matters: those before the general one for
    /// `DISTINCT` handle it, or are not affected by it.
    fn implementation(&self) -> Result<Box<dyn FrameFunction>> {
        let name = self.function.name();
        let is_growing = self.is_growing();
        // The approximate functions use a sketch, which cannot forget rows. So over a sliding frame
        // they get the exact result.
        let may_rank = |is_approximate: bool| !(is_approximate && is_growing) && self.can_rank();
        Ok(match self.kind {
            FunctionKind::Extreme { is_max } | FunctionKind::ArgExtreme { is_max } => {
                let selection =
                    if is_max { FrameSelection::Greatest } else { FrameSelection::Least };
                Box::new(Selected::new(selection, true, is_growing))
            }
            FunctionKind::Position { is_from_end } => {
                let selection = self.position(is_from_end)?;
                Box::new(Selected::new(selection, self.ignores_nulls, is_growing))
            }
            FunctionKind::Count if self.is_distinct && self.args.len() == 1 && !is_growing => {
                Box::new(DistinctCount::default())
            }
            FunctionKind::ApproximateDistinct if !is_growing => Box::new(DistinctCount::default()),
            FunctionKind::Relation(_) if self.is_distinct => {
                return plan_err!("{name} takes no DISTINCT: use SELECT DISTINCT in a subquery");
            }
            _ if self.is_distinct => self.accumulated()?,
            FunctionKind::Count => self.summarised(Count),
            FunctionKind::Total { is_mean } if self.result_type.is_floating() => {
                self.summarised(FloatTotal { is_mean })
            }
            FunctionKind::Total { is_mean } => match IntegerTotal::new(self.result_type, is_mean) {
                Some(total) => self.summarised(total),
                None => self.accumulated()?,
            },
            FunctionKind::Spread(spread) => self.summarised(spread),
            FunctionKind::Relation(relation) => self.summarised(relation),
            FunctionKind::Median { is_approximate } if may_rank(is_approximate) => {
                Box::new(Ranked::new(Quantile::Median))
            }
            FunctionKind::PercentileCont { is_approximate } if may_rank(is_approximate) => {
                Box::new(Ranked::new(Quantile::Continuous(fraction(name, self.args)?)))
            }
            FunctionKind::PercentileDisc if may_rank(false) => {
                Box::new(Ranked::new(Quantile::Discrete(fraction(name, self.args)?)))
            }
            _ => self.accumulated()?,
        })
    }

    /// Whether [`Ranked`] is the way to a quantile. One selection among all rows of a partition is
    /// faster than ranking them.
    fn can_rank(&self) -> bool {
        let is_whole_partition = self.is_growing() && self.frame.end_bound.is_unbounded();
        // `Ranked` interpolates in floats.
        let loses_digits =
            self.result_type.is_decimal() && self.kind != FunctionKind::PercentileDisc;
        !is_whole_partition && !loses_digits
    }

    fn summarised<A: Summarise>(&self, aggregate: A) -> Box<dyn FrameFunction> {
        Box::new(Summarised::new(aggregate, self.is_growing()))
    }

    /// `nth_value` counts from the other end if its second argument is negative.
    fn position(&self, is_from_end: bool) -> Result<FrameSelection> {
        let nth = match self.args.get(1).map(integer_literal) {
            None => 1,
            Some(Some(nth)) if nth != 0 => nth,
            Some(_) => {
                return plan_err!(
                    "nth_value needs a constant position from 1 on, such as nth_value(value, 2)"
                );
            }
        };
        let count = nth.unsigned_abs() as usize;
        let counts_from_end = if nth > 0 { is_from_end } else { !is_from_end };
        Ok(if counts_from_end {
            FrameSelection::NthLast(count)
        } else {
            FrameSelection::Nth(count)
        })
    }

    fn accumulated(&self) -> Result<Box<dyn FrameFunction>> {
        let WindowFunctionDefinition::AggregateUDF(function) = self.function else {
            return plan_err!("{} is no aggregate", self.function.name());
        };
        let aggregate = AggregateExprBuilder::new(function.clone(), self.args.to_vec())
            .schema(self.schema.clone())
            .alias(function.name())
            .with_distinct(self.is_distinct)
            .with_ignore_nulls(self.ignores_nulls)
            .build()?;
        Ok(Box::new(Accumulated::new(aggregate, self.is_growing(), self.can_retract())?))
    }

    /// Whether the accumulator can take out the rows that leave the frame. Our time-series
    /// aggregates can do so exactly for their earliest rows, which are the ones that leave if the
    /// window is ordered by their time argument.
    fn can_retract(&self) -> bool {
        let (Some(time), Some(key)) = (self.args.get(1), self.order.first()) else { return false };
        let uncast = time.downcast_ref::<CastExpr>().map_or(time, CastExpr::expr);
        self.kind == FunctionKind::TimeSeries && (key.expr.eq(time) || key.expr.eq(uncast))
    }
}

fn integer_literal(expr: &Arc<dyn PhysicalExpr>) -> Option<i64> {
    let value = expr.downcast_ref::<Literal>()?.value();
    if !value.data_type().is_integer() {
        return None;
    }
    match value.cast_to(&DataType::Int64) {
        Ok(ScalarValue::Int64(integer)) => integer,
        _ => None,
    }
}
