//! The ways to compute a function while its frame moves, and which function takes which.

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
pub(super) use evaluator::Evaluator;
use evaluator::FrameFunction;
use ranked::Ranked;
use selected::{Selected, Selection};
use summarised::Summarised;

use crate::sql::aggregates::{
    Count, FloatTotal, IntegerTotal, Quantile, Relation, Spread, Summarise, fraction,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum FunctionKind {
    Count,
    Total {
        is_mean: bool,
    },
    Spread(Spread),
    Relation(Relation),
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
        let spreads = Spread::ALL.map(|(name, it)| (name, Self::Spread(it)));
        let relations = Relation::ALL.map(|(name, it)| (name, Self::Relation(it)));
        let of_time =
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
        let of_time = of_time.map(|name| (name, Self::TimeSeries));
        others.into_iter().chain(spreads).chain(relations).chain(of_time)
    }
}

/// A function with its arguments and its window.
pub(super) struct Call<'a> {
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

impl Call<'_> {
    /// Whether rows leave the frame only when the partition ends. They need not be kept then.
    fn is_growing(&self) -> bool {
        self.frame.start_bound.is_unbounded()
    }

    fn implementation(&self) -> Result<Box<dyn FrameFunction>> {
        use FunctionKind as Kind;
        let name = self.function.name();
        let is_growing = self.is_growing();
        // A sketch cannot forget rows, so a sliding frame gets the exact result.
        let may_rank = |is_approximate: bool| !(is_approximate && is_growing) && self.can_rank();
        Ok(match self.kind {
            Kind::Extreme { is_max } | Kind::ArgExtreme { is_max } => {
                let selection = if is_max { Selection::Greatest } else { Selection::Least };
                Box::new(Selected::new(selection, true, is_growing))
            }
            Kind::Position { is_from_end } => {
                let selection = self.position(is_from_end)?;
                Box::new(Selected::new(selection, self.ignores_nulls, is_growing))
            }
            Kind::Count if self.is_distinct && self.args.len() == 1 && !is_growing => {
                Box::new(DistinctCount::default())
            }
            Kind::ApproximateDistinct if !is_growing => Box::new(DistinctCount::default()),
            Kind::Relation(_) if self.is_distinct => {
                return plan_err!("{name} takes no DISTINCT: use SELECT DISTINCT in a subquery");
            }
            _ if self.is_distinct => self.accumulated()?,
            Kind::Count => self.summarised(Count),
            Kind::Total { is_mean } if self.result_type.is_floating() => {
                self.summarised(FloatTotal { is_mean })
            }
            Kind::Total { is_mean } => match IntegerTotal::new(self.result_type, is_mean) {
                Some(total) => self.summarised(total),
                None => self.accumulated()?,
            },
            Kind::Spread(spread) => self.summarised(spread),
            Kind::Relation(relation) => self.summarised(relation),
            Kind::Median { is_approximate } if may_rank(is_approximate) => {
                Box::new(Ranked::new(Quantile::Median))
            }
            Kind::PercentileCont { is_approximate } if may_rank(is_approximate) => {
                Box::new(Ranked::new(Quantile::Continuous(fraction(name, self.args)?)))
            }
            Kind::PercentileDisc if may_rank(false) => {
                Box::new(Ranked::new(Quantile::Discrete(fraction(name, self.args)?)))
            }
            _ => self.accumulated()?,
        })
    }

    /// Whether [`Ranked`] is the way to a quantile. One selection among all rows of a partition is faster than ranking them.
    fn can_rank(&self) -> bool {
        let is_whole_partition = self.is_growing() && self.frame.end_bound.is_unbounded();
        // It interpolates in floats.
        let loses_digits =
            self.result_type.is_decimal() && self.kind != FunctionKind::PercentileDisc;
        !is_whole_partition && !loses_digits
    }

    fn summarised<A: Summarise>(&self, aggregate: A) -> Box<dyn FrameFunction> {
        Box::new(Summarised::new(aggregate, self.is_growing()))
    }

    /// `nth_value` counts from the other end if its second argument is negative.
    fn position(&self, is_from_end: bool) -> Result<Selection> {
        let literal = |arg: &Arc<dyn PhysicalExpr>| {
            let value = arg.downcast_ref::<Literal>()?.value();
            value.data_type().is_integer().then(|| value.cast_to(&DataType::Int64).ok())?
        };
        let nth = match self.args.get(1).map(literal) {
            None => 1,
            Some(Some(ScalarValue::Int64(Some(nth)))) if nth != 0 => nth,
            Some(_) => {
                return plan_err!(
                    "nth_value needs a constant position from 1 on, such as nth_value(value, 2)"
                );
            }
        };
        let count = nth.unsigned_abs() as usize;
        Ok(if is_from_end == (nth > 0) { Selection::NthLast(count) } else { Selection::Nth(count) })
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

    /// Our aggregates over time take out their earliest rows without a trace. Those leave the frame if it is ordered by that time.
    fn can_retract(&self) -> bool {
        let (Some(time), Some(key)) = (self.args.get(1), self.order.first()) else { return false };
        let uncast = time.downcast_ref::<CastExpr>().map_or(time, CastExpr::expr);
        self.kind == FunctionKind::TimeSeries && (key.expr.eq(time) || key.expr.eq(uncast))
    }
}
