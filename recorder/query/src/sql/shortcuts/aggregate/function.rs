//! One aggregate function, and what it needs of the rows.
//!
//! Any function can be fed row by row. Some need less: a count, sum or extreme can come from the
//! statistics of a stored block, and a first or last value needs only one *end* of each *run*,
//! which is a stretch of time-ordered rows of one series.

use std::sync::Arc;

use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::Schema;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, IsNotNullExpr, Literal, NotExpr,
};
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};

use super::statistics::{BlockStatistic, StateField, plain_state};
use crate::source::ColumnRole;
use crate::sql::series::{NEIGHBOURS, Neighbours};
use crate::sql::shortcuts::ends::SeriesEnd;
use crate::sql::shortcuts::pipeline::{Expr, Pipeline};

pub(super) struct AggregateCall {
    pub call: Arc<AggregateFunctionExpr>,
    /// The arguments, then the keys of its `ORDER BY`.
    pub args: Vec<Expr>,
    pub filter: Option<Expr>,
    /// The aggregate's state, if that of many rows is just their count, sum or extreme.
    pub plain_state: Option<Vec<StateField>>,
    /// Set if the statistics of a block can stand in for its rows.
    pub statistic: Option<BlockStatistic>,
    /// Set if only the rows at one end of a run matter.
    pub end: Option<EndFunction>,
}

/// A function that returns the first or last value by time.
#[derive(Clone)]
pub(super) struct EndFunction {
    pub side: SeriesEnd,
    pub ignores_nulls: bool,
    /// The function is [`Neighbours`], which lists the readings next to a time range: several
    /// values, of which none is NaN.
    pub lists_neighbours: bool,
    /// Indices into the columns that are read. A row has a value if it has all of these. `None` if
    /// that is not known.
    pub columns: Option<Vec<usize>>,
}

impl EndFunction {
    /// How many values of each series it needs.
    pub fn rows(&self) -> usize {
        if self.lists_neighbours { NEIGHBOURS } else { 1 }
    }

    /// `None` for any other kind of function. `run_keys` are the group keys that are constant
    /// within a run, and `args` are those of [`AggregateCall::args`].
    fn of(
        call: &AggregateFunctionExpr,
        args: &[Expr],
        input: &Pipeline<'_>,
        run_keys: &[Expr],
    ) -> Option<Self> {
        let (value, keys) = args.split_first()?;
        if let Some(neighbours) = call.fun().inner().downcast_ref::<Neighbours>() {
            let side = SeriesEnd::at_start_of_order(neighbours.takes_last);
            let end = Self { side, ignores_nulls: true, lists_neighbours: true, columns: None };
            return input.is_time(keys.first()?).then_some(end);
        }

        let side = match call.fun().name() {
            "min" if input.is_time(value) => SeriesEnd::First,
            "max" if input.is_time(value) => SeriesEnd::Last,
            name @ ("first_value" | "last_value") => {
                let is_descending = time_order(call, keys, input, run_keys)?.descending;
                // The last value of an order is the first of the opposite order.
                let takes_last = name == "last_value";
                SeriesEnd::at_start_of_order(takes_last != is_descending)
            }
            _ => return None,
        };
        Some(Self {
            side,
            ignores_nulls: call.ignore_nulls(),
            lists_neighbours: false,
            columns: None,
        })
    }
}

/// The direction in which a call sorts by time, if its `keys` put the rows of a run in their stored
/// order or the reverse.
fn time_order(
    call: &AggregateFunctionExpr,
    keys: &[Expr],
    input: &Pipeline<'_>,
    run_keys: &[Expr],
) -> Option<SortOptions> {
    // `DISTINCT ON (machine) … ORDER BY machine, time` sorts by the group's keys first, which do
    // not matter within a run.
    let is_constant = |key: &Expr| {
        input.depends_only_on(key, &[ColumnRole::Tag])
            || (run_keys.contains(key) && input.depends_only_on(key, &[ColumnRole::Key]))
    };
    let mut order = keys.iter().zip(call.order_bys()).skip_while(|(key, _)| is_constant(key));
    let (key, time) = order.next()?;
    if !input.is_time(key) {
        return None;
    }

    // Rows of equal time are stored in order of arrival.
    let ties_follow_arrival = order.all(|(key, tie)| {
        input.is_arrival(key) && tie.options.descending == time.options.descending
    });
    ties_follow_arrival.then_some(time.options)
}

impl AggregateCall {
    /// Resolves a call to the columns of the scan, if possible. [`Self::bind`] must follow.
    pub fn of(
        call: &Arc<AggregateFunctionExpr>,
        filter: Option<&Expr>,
        input: &Pipeline<'_>,
        run_keys: &[Expr],
    ) -> Option<Self> {
        let order = call.order_bys();
        let args = call.expressions().into_iter().chain(order.iter().map(|key| key.expr.clone()));
        let args: Vec<Expr> = args.map(|arg| input.resolve(&arg)).collect::<Option<_>>()?;
        let filter = match filter {
            Some(filter) => Some(input.resolve(filter)?),
            None => None,
        };

        let end = EndFunction::of(call, &args, input, run_keys);
        let is_plain = args.len() == 1 && filter.is_none() && !call.is_distinct();
        let plain_state = if is_plain { plain_state(call) } else { None };
        Some(Self { call: call.clone(), args, filter, plain_state, statistic: None, end })
    }

    pub fn exprs(&self) -> impl Iterator<Item = &Expr> {
        self.args.iter().chain(&self.filter)
    }

    pub fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        self.args.iter_mut().chain(&mut self.filter)
    }

    /// Makes its expressions refer to the columns that are read, and decides on its shortcuts.
    pub fn bind(&mut self, schema: &Schema, by_statistics: bool, by_ends: bool) -> Option<()> {
        for expr in self.exprs_mut() {
            *expr = reassign_expr_columns(expr.clone(), schema).ok()?;
        }

        if by_statistics
            && let Some(state) = &self.plain_state
            && let Some(arg) = self.args.first()
        {
            self.statistic = BlockStatistic::new(state, arg, schema);
        }
        if !by_ends || self.call.is_distinct() {
            self.end = None;
        }
        if let Some(end) = &mut self.end
            && let Some(value) = self.args.first()
            && is_null_only_by_columns(value)
        {
            end.columns = Some(collect_columns(value).iter().map(Column::index).collect());
        }
        Some(())
    }
}

/// Whether an expression has a value wherever all its columns have one.
fn is_null_only_by_columns(expr: &Expr) -> bool {
    let adds_no_null = if let Some(literal) = expr.downcast_ref::<Literal>() {
        !literal.value().is_null()
    } else if let Some(case) = expr.downcast_ref::<CaseExpr>() {
        // `CASE WHEN x IS NOT NULL` takes its first branch if `x` has a value.
        let (first_condition, _) = &case.when_then_expr()[0];
        case.expr().is_none() && first_condition.is::<IsNotNullExpr>()
    } else {
        expr.is::<Column>()
            || expr.is::<CastExpr>()
            || expr.is::<BinaryExpr>()
            || expr.is::<NotExpr>()
            || expr.is::<IsNotNullExpr>()
    };
    adds_no_null && expr.children().into_iter().all(is_null_only_by_columns)
}
