//! Splits an aggregate into its totals, its rates and its other functions, and joins their groups
//! again.
//!
//! Each kind needs other input. Totals such as `integral` add up *spans*, the pieces into which the
//! sweep cuts each series' time. Rates are computed for each series and then summed. All other
//! functions read the rows as usual. The plan for each is a *branch*, with one row for each group.

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::expr_fn::{avg, count, sum};
use datafusion::functions_aggregate::grouping::grouping_udaf;
use datafusion::logical_expr::utils::{conjunction, grouping_set_to_exprlist};
use datafusion::logical_expr::{Aggregate, Expr, JoinType, LogicalPlan, Projection, lit, when};

use super::call::{Timeline, TotalCall, function};
use super::context::PlanContext;
use super::identity::{RowSeries, with_series};
use super::lower::LoweredAggregate;
use super::rates::rates_of_machines;
use super::spans::plan_spans;
use crate::sql::series::measure::SeriesFunction;
use crate::sql::series::notes;
use crate::sql::series::plans::{
    aggregate, column_named, columns_of, intern, join_groups, project,
};
use crate::sql::series::sweep::total_names;
use crate::sql::walk::WalkDyn;

/// A plan that replaces an aggregate, or `None` if none of its functions needs one. With
/// `fills_gaps`, the count of a group without rows is NULL, as in any empty bucket.
pub(in crate::sql::series) fn rewrite(
    original: &Aggregate,
    fills_gaps: bool,
    context: &PlanContext<'_>,
) -> Result<Option<LogicalPlan>> {
    if !original.aggr_expr.iter().any(|expr| kind_of(expr).is_some()) {
        return Ok(None);
    }

    let planner = BranchPlanner::of(original)?;
    let mut branches = Vec::new();
    for (timeline, calls) in totals_by_timeline(original, context)? {
        match LoweredAggregate::new(&original.input, timeline, calls, planner.keys.clone())? {
            Some(statement) => branches.push(planner.totals(statement, context)?),
            None => context.diagnostics.warn(notes::CORRELATED.to_owned()),
        }
    }
    branches.extend(planner.rates(context)?);

    let Some(mut joined) = branches.pop() else { return Ok(None) };
    for branch in branches {
        joined = planner.join(joined, branch)?;
    }
    if let Some(others) = planner.others(&joined)? {
        joined = planner.join(joined, others)?;
    }
    planner.result(joined, fills_gaps).map(Some)
}

fn kind_of(expr: &Expr) -> Option<SeriesFunction> {
    SeriesFunction::named(function(expr)?.func.name())
}

fn is_call_of(expr: &Expr, name: &str) -> bool {
    function(expr).is_some_and(|call| call.func.name() == name)
}

/// The aggregate's totals, grouped by their time and series. Each such set needs one sweep.
fn totals_by_timeline(
    original: &Aggregate,
    context: &PlanContext<'_>,
) -> Result<Vec<(Timeline, Vec<TotalCall>)>> {
    let mut timelines: Vec<(Timeline, Vec<TotalCall>)> = Vec::new();
    for (index, expr) in original.aggr_expr.iter().enumerate() {
        let Some((timeline, call)) = TotalCall::of(index, expr, context)? else { continue };
        match timelines.iter_mut().find(|(known, _)| *known == timeline) {
            Some((_, calls)) => calls.push(call),
            None => timelines.push((timeline, vec![call])),
        }
    }
    Ok(timelines)
}

/// Some of the functions, for those groups in which they have anything to count.
struct Branch {
    /// The columns are the keys, the calls of `grouping`, and then the results.
    plan: LogicalPlan,
    /// The position of each result among the aggregate's functions.
    functions: Vec<usize>,
}

/// How a branch computes one function of the original aggregate.
struct FunctionResult {
    /// The position among the aggregate's functions.
    index: usize,
    expr: Expr,
}

/// Builds and joins branches that all have the groups of the `original` aggregate.
struct BranchPlanner<'a> {
    original: &'a Aggregate,
    keys: Vec<Expr>,
    /// With grouping sets, these calls of `grouping` identify a group together with the keys.
    groupings: Vec<Expr>,
}

impl<'a> BranchPlanner<'a> {
    fn of(original: &'a Aggregate) -> Result<Self> {
        let keys: Vec<Expr> =
            grouping_set_to_exprlist(&original.group_expr)?.into_iter().cloned().collect();
        let mut groupings = original.aggr_expr.clone();
        groupings.retain(|expr| is_call_of(expr, "grouping"));
        if matches!(original.group_expr[..], [Expr::GroupingSet(_)]) {
            intern(&mut groupings, grouping_udaf().call(keys.clone()));
        }
        Ok(Self { original, keys, groupings })
    }

    /// How many columns of a branch identify a group.
    fn key_width(&self) -> usize {
        self.keys.len() + self.groupings.len()
    }

    /// The branch that adds up the spans of one sweep.
    fn totals(&self, mut statement: LoweredAggregate, context: &PlanContext<'_>) -> Result<Branch> {
        let spans = plan_spans(&mut statement, context)?;
        let mut columns = statement.keys;
        let mut names: Vec<String> = (0..columns.len()).map(key_name).collect();
        let mut sums = Vec::new();
        let mut results = Vec::new();
        for (total, call) in statement.calls.into_iter().enumerate() {
            // A span that fails the call's own conditions is NULL for this total only.
            let condition = conjunction(call.conditions);
            for part in total_names(total).map(column_named) {
                columns.push(match &condition {
                    Some(condition) => when(condition.clone(), part).end()?,
                    None => part,
                });
            }
            let part_names = total_names(total).map(|name| format!("counted {name}"));
            names.extend(part_names.clone());

            let expr = total_of_group(call.measure.kind, part_names.map(column_named), &mut sums)?;
            results.push(FunctionResult { index: call.index, expr });
        }
        self.regroup(project(spans, columns, names)?, sums, results)
    }

    /// The branch in which the rate of a group is the sum of those of its machines. `None` leaves any
    /// rates to the ordinary aggregate, which is right if each group is one series anyway.
    fn rates(&self, context: &PlanContext<'_>) -> Result<Option<Branch>> {
        let functions = self.original.aggr_expr.iter().cloned().enumerate();
        let (indices, rates): (Vec<usize>, Vec<Expr>) = functions
            .filter(|(_, call)| {
                matches!(kind_of(call), Some(SeriesFunction::Rate | SeriesFunction::Derivative))
            })
            .unzip();
        let Some(time) = rates.first().and_then(|call| function(call)?.params.args.get(1)) else {
            return Ok(None);
        };

        let (rows, RowSeries { mut series, machines }) =
            with_series(&self.original.input, time, context)?;
        series.retain(|tag| !self.keys.contains(tag));
        // The rate of a coarser grouping set is no sum of finer ones, if it drops the bucket.
        if series.is_empty() || !self.groupings.is_empty() {
            return Ok(None);
        }

        let series_rates = match machines {
            Some(machines) => rates_of_machines(rows, &self.keys, machines.keys, series, rates)?,
            None => aggregate(rows, [self.keys.clone(), series].concat(), rates)?,
        };
        let columns = columns_of(&series_rates);
        let mut sums = Vec::new();
        let mut results = Vec::new();
        let first_rate = columns.len() - indices.len();
        for (index, position) in indices.into_iter().zip(first_rate..) {
            // The projection below names all its columns like keys, including the rates.
            let expr = add_function(&mut sums, sum(column_named(key_name(position))));
            results.push(FunctionResult { index, expr });
        }
        self.regroup(project(series_rates, columns, (0..).map(key_name))?, sums, results).map(Some)
    }

    /// The branch for the functions that `done` lacks. They keep their plan, and with it their
    /// rollups and shortcuts.
    fn others(&self, done: &Branch) -> Result<Option<Branch>> {
        let mut functions = self.groupings.clone();
        let mut results = Vec::new();
        for (index, expr) in self.original.aggr_expr.iter().enumerate() {
            if !done.functions.contains(&index) && !self.groupings.contains(expr) {
                let expr = add_function(&mut functions, expr.clone().unalias());
                results.push(FunctionResult { index, expr });
            }
        }

        let is_outer_join = |node: &LogicalPlan| {
            Ok(matches!(node, LogicalPlan::Join(join) if join.join_type.is_outer()))
        };
        if results.is_empty() && self.original.input.exists_dyn(is_outer_join)? {
            // A group without a partner has no span, and still belongs in the result.
            // This count only brings it there: its index is that of no function.
            let expr = add_function(&mut functions, count(lit(1)));
            results.push(FunctionResult { index: self.original.aggr_expr.len(), expr });
        }
        if results.is_empty() {
            return Ok(None);
        }

        let rows = LogicalPlan::clone(&self.original.input);
        self.branch(aggregate(rows, self.original.group_expr.clone(), functions)?, results)
            .map(Some)
    }

    /// Aggregates rows that have the keys as columns.
    fn regroup(
        &self,
        rows: LogicalPlan,
        functions: Vec<Expr>,
        results: Vec<FunctionResult>,
    ) -> Result<Branch> {
        let keys = self.on_key_columns(&self.original.group_expr)?;
        let groupings = self.on_key_columns(&self.groupings)?;
        self.branch(aggregate(rows, keys, [groupings, functions].concat())?, results)
    }

    /// Replaces each key within these expressions by the column that holds it.
    fn on_key_columns(&self, exprs: &[Expr]) -> Result<Vec<Expr>> {
        let replace_key = |part: Expr| {
            Ok(match self.keys.iter().position(|key| *key == part) {
                Some(index) => Transformed::yes(column_named(key_name(index))),
                None => Transformed::no(part),
            })
        };
        exprs.iter().map(|expr| expr.clone().transform_down_dyn(replace_key).data()).collect()
    }

    fn branch(&self, groups: LogicalPlan, results: Vec<FunctionResult>) -> Result<Branch> {
        let functions = results.iter().map(|result| result.index).collect();
        let keys = visible_columns(groups.schema()).take(self.key_width()).map(Expr::from);
        let columns = keys.chain(results.into_iter().map(|result| result.expr)).collect();
        Branch::new(groups, columns, functions)
    }

    /// The join is a full one, since a group may have spans but no rows, or rows but no spans.
    fn join(&self, left: Branch, right: Branch) -> Result<Branch> {
        let mut left_keys = left.plan.schema().columns();
        let mut right_keys = right.plan.schema().columns();
        let results =
            [left_keys.split_off(self.key_width()), right_keys.split_off(self.key_width())]
                .concat();
        let keys = left_keys
            .iter()
            .zip(&right_keys)
            .map(|(left, right)| coalesce(vec![left.clone().into(), right.clone().into()]));
        let columns = keys.chain(results.into_iter().map(Expr::from)).collect();
        let joined = join_groups(left.plan, right.plan, JoinType::Full, (left_keys, right_keys))?;
        Branch::new(joined, columns, [left.functions, right.functions].concat())
    }

    /// Gives the columns the order and the names that the aggregate had.
    fn result(&self, joined: Branch, fills_gaps: bool) -> Result<LogicalPlan> {
        let computed = columns_of(&joined.plan);
        let mut columns = computed[..self.keys.len()].to_vec();
        for (index, expr) in self.original.aggr_expr.iter().enumerate() {
            let position = match joined.functions.iter().position(|function| *function == index) {
                Some(nth) => self.key_width() + nth,
                // Only the calls of `grouping` are not among the results.
                None => {
                    self.keys.len() + self.groupings.iter().take_while(|call| *call != expr).count()
                }
            };
            let column = computed[position].clone();
            columns.push(if is_call_of(expr, "count") && !fills_gaps {
                coalesce(vec![column, lit(0_i64)])
            } else {
                column
            });
        }

        let names = visible_columns(&self.original.schema);
        let columns = columns
            .into_iter()
            .zip(names)
            .map(|(column, name)| column.alias_qualified(name.relation, name.name));
        Projection::try_new(columns.collect(), joined.plan.into()).map(LogicalPlan::Projection)
    }
}

impl Branch {
    fn new(input: LogicalPlan, columns: Vec<Expr>, functions: Vec<usize>) -> Result<Self> {
        // The two sides of a join have different first functions, so their names cannot clash.
        let names = (0..)
            .map(|index| format!("branch {} of {} column {index}", functions[0], functions.len()));
        Ok(Self { plan: project(input, columns, names)?, functions })
    }
}

/// The expression for a group's total, from the columns of its spans. The aggregate functions that
/// it needs are added to `sums`.
fn total_of_group(
    kind: SeriesFunction,
    [amount, duration, last_reading]: [Expr; 3],
    sums: &mut Vec<Expr>,
) -> Result<Expr> {
    let amount = add_function(sums, sum(amount));
    if kind != SeriesFunction::TimeWeightedAvg {
        return Ok(amount);
    }

    // A group with readings of a single instant has no duration to weigh them by.
    let duration = add_function(sums, sum(duration));
    let unweighted = add_function(sums, avg(last_reading));
    when(duration.clone().gt(lit(0.0)), amount / duration).otherwise(unweighted)
}

/// The columns of an aggregate, without the one that DataFusion adds for grouping sets.
fn visible_columns(schema: &DFSchema) -> impl Iterator<Item = Column> + use<> {
    schema.columns().into_iter().filter(|column| column.name != Aggregate::INTERNAL_GROUPING_ID)
}

fn key_name(index: usize) -> String {
    format!("group key {index}")
}

/// Adds a function to those of an aggregate, and returns its column.
fn add_function(functions: &mut Vec<Expr>, function: Expr) -> Expr {
    let name = format!("group result {}", functions.len());
    functions.push(function.alias(&name));
    column_named(name)
}
