//! Splits an aggregate into its totals, its rates and its other functions, and joins their groups again.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::expr_fn::{avg, count, sum};
use datafusion::functions_aggregate::grouping::grouping_udaf;
use datafusion::logical_expr::utils::{conjunction, grouping_set_to_exprlist};
use datafusion::logical_expr::{Aggregate, Expr, JoinType, LogicalPlan, Projection, lit, when};

use super::call::{Call, Timeline, function};
use super::context::PlanContext;
use super::identity::with_series;
use super::lower::Lowered;
use super::spans::plan_spans;
use crate::sql::series::measure::Kind;
use crate::sql::series::notes;
use crate::sql::series::plans::{aggregate, columns_of, intern, join_groups, named, project};
use crate::sql::series::sweep::total_names;

/// A plan with the rows of an aggregate, if that has functions which follow each series. With `fills_gaps`, the count of a group
/// without rows is NULL, as in any empty bucket.
pub(in crate::sql::series) fn rewrite(
    own: &Aggregate,
    fills_gaps: bool,
    context: &PlanContext<'_>,
) -> Result<Option<LogicalPlan>> {
    if !own.aggr_expr.iter().any(|expr| kind_of(expr).is_some()) {
        return Ok(None);
    }
    let groups = Groups::of(own)?;
    let mut branches = Vec::new();
    for (timeline, calls) in totals_of(own, context)? {
        match Lowered::new(&own.input, timeline, calls, groups.keys.clone())? {
            Some(statement) => branches.push(groups.totals(statement, context)?),
            None => context.diagnostics.warn(notes::CORRELATED.to_owned()),
        }
    }
    branches.extend(groups.rates()?);
    let Some(mut all) = branches.pop() else { return Ok(None) };
    for branch in branches {
        all = groups.join(all, branch)?;
    }
    if let Some(others) = groups.others(&all)? {
        all = groups.join(all, others)?;
    }
    groups.result(all, fills_gaps).map(Some)
}

fn kind_of(expr: &Expr) -> Option<Kind> {
    Kind::named(function(expr)?.func.name())
}

fn calls(expr: &Expr, name: &str) -> bool {
    function(expr).is_some_and(|call| call.func.name() == name)
}

fn totals_of(own: &Aggregate, context: &PlanContext<'_>) -> Result<Vec<(Timeline, Vec<Call>)>> {
    let mut all: Vec<(Timeline, Vec<Call>)> = Vec::new();
    for (index, expr) in own.aggr_expr.iter().enumerate() {
        let Some((timeline, call)) = Call::of(index, expr, context)? else { continue };
        match all.iter_mut().find(|(known, _)| *known == timeline) {
            Some((_, calls)) => calls.push(call),
            None => all.push((timeline, vec![call])),
        }
    }
    Ok(all)
}

/// Some of the functions, for those groups in which they have anything to count.
struct Branch {
    /// It has the keys, the calls of `grouping`, and then the results.
    plan: LogicalPlan,
    /// The position of each result among the aggregate's functions.
    functions: Vec<usize>,
}

struct Groups<'a> {
    own: &'a Aggregate,
    keys: Vec<Expr>,
    /// With grouping sets, these calls of `grouping` identify a group together with the keys.
    groupings: Vec<Expr>,
}

impl<'a> Groups<'a> {
    fn of(own: &'a Aggregate) -> Result<Self> {
        let keys: Vec<Expr> =
            grouping_set_to_exprlist(&own.group_expr)?.into_iter().cloned().collect();
        let mut groupings = own.aggr_expr.clone();
        groupings.retain(|expr| calls(expr, "grouping"));
        if matches!(own.group_expr[..], [Expr::GroupingSet(_)]) {
            intern(&mut groupings, grouping_udaf().call(keys.clone()));
        }
        Ok(Self { own, keys, groupings })
    }

    /// How many columns of a branch identify a group.
    fn width(&self) -> usize {
        self.keys.len() + self.groupings.len()
    }

    fn totals(&self, mut statement: Lowered, context: &PlanContext<'_>) -> Result<Branch> {
        let spans = plan_spans(&mut statement, context)?;
        let mut columns = statement.keys;
        let mut names: Vec<String> = (0..columns.len()).map(key_name).collect();
        let mut sums = Vec::new();
        let mut results = Vec::new();
        for (at, call) in statement.calls.into_iter().enumerate() {
            let counts = conjunction(call.conditions);
            let parts = total_names(at).map(|name| format!("counted {name}"));
            for part in total_names(at).map(named) {
                columns.push(match &counts {
                    Some(counts) => when(counts.clone(), part).end()?,
                    None => part,
                });
            }
            names.extend(parts.clone());
            let [amount, duration, last_reading] = parts.map(named);
            let mut result = output(&mut sums, sum(amount));
            if call.measure.kind == Kind::TimeWeightedAvg {
                // A group with readings of a single instant has no duration to weigh them by.
                let duration = output(&mut sums, sum(duration));
                let instant = output(&mut sums, avg(last_reading));
                result =
                    when(duration.clone().gt(lit(0.0)), result / duration).otherwise(instant)?;
            }
            results.push((call.index, result));
        }
        self.regroup(project(spans, columns, names)?, sums, results)
    }

    /// The rate of a group is the sum of those of its series.
    fn rates(&self) -> Result<Option<Branch>> {
        let functions = self.own.aggr_expr.iter().cloned().enumerate();
        let (indices, rates): (Vec<usize>, Vec<Expr>) = functions
            .filter(|(_, it)| matches!(kind_of(it), Some(Kind::Rate | Kind::Derivative)))
            .unzip();
        let Some(time) = rates.first().and_then(|it| function(it)?.params.args.get(1)) else {
            return Ok(None);
        };
        let (rows, mut series) = with_series(&self.own.input, time)?;
        series.retain(|tag| !self.keys.contains(tag));
        // The rate of a coarser grouping set is no sum of finer ones, if it drops the bucket.
        if series.is_empty() || !self.groupings.is_empty() {
            return Ok(None);
        }
        let of_series = aggregate(rows, [self.keys.clone(), series].concat(), rates)?;
        let columns = columns_of(&of_series);
        let mut sums = Vec::new();
        let positions = columns.len() - indices.len()..;
        let results = indices
            .into_iter()
            .zip(positions)
            .map(|(index, at)| (index, output(&mut sums, sum(named(key_name(at))))));
        let results = results.collect();
        self.regroup(project(of_series, columns, (0..).map(key_name))?, sums, results).map(Some)
    }

    /// The functions of rows. They keep their plan, and with it their rollups and shortcuts.
    fn others(&self, done: &Branch) -> Result<Option<Branch>> {
        let mut functions = self.groupings.clone();
        let mut results = Vec::new();
        for (index, expr) in self.own.aggr_expr.iter().enumerate() {
            if !done.functions.contains(&index) && !self.groupings.contains(expr) {
                results.push((index, output(&mut functions, expr.clone().unalias())));
            }
        }
        let is_outer_join = |node: &LogicalPlan| {
            Ok(matches!(node, LogicalPlan::Join(it) if it.join_type.is_outer()))
        };
        if results.is_empty() && self.own.input.exists(is_outer_join)? {
            // A group without a partner has no span, and still belongs in the result.
            results.push((self.own.aggr_expr.len(), output(&mut functions, count(lit(1)))));
        }
        if results.is_empty() {
            return Ok(None);
        }
        let rows = LogicalPlan::clone(&self.own.input);
        self.branch(aggregate(rows, self.own.group_expr.clone(), functions)?, results).map(Some)
    }

    /// Aggregates rows that have the keys as columns.
    fn regroup(
        &self,
        rows: LogicalPlan,
        functions: Vec<Expr>,
        results: Vec<(usize, Expr)>,
    ) -> Result<Branch> {
        let by_columns = |expr: &Expr| {
            let replaced = expr.clone().transform_down(|part| {
                Ok(match self.keys.iter().position(|key| *key == part) {
                    Some(at) => Transformed::yes(named(key_name(at))),
                    None => Transformed::no(part),
                })
            });
            replaced.data()
        };
        let keys = self.own.group_expr.iter().map(by_columns).collect::<Result<_>>()?;
        let groupings: Vec<Expr> = self.groupings.iter().map(by_columns).collect::<Result<_>>()?;
        self.branch(aggregate(rows, keys, [groupings, functions].concat())?, results)
    }

    fn branch(&self, groups: LogicalPlan, results: Vec<(usize, Expr)>) -> Result<Branch> {
        let (functions, results): (Vec<usize>, Vec<Expr>) = results.into_iter().unzip();
        let visible = groups
            .schema()
            .columns()
            .into_iter()
            .filter(|it| it.name != Aggregate::INTERNAL_GROUPING_ID);
        let columns = visible.take(self.width()).map(Expr::from).chain(results).collect();
        Branch::new(groups, columns, functions)
    }

    fn join(&self, left: Branch, right: Branch) -> Result<Branch> {
        let mut left_keys = left.plan.schema().columns();
        let mut right_keys = right.plan.schema().columns();
        let results =
            [left_keys.split_off(self.width()), right_keys.split_off(self.width())].concat();
        let keys = left_keys
            .iter()
            .zip(&right_keys)
            .map(|(left, right)| coalesce(vec![left.clone().into(), right.clone().into()]));
        let columns = keys.chain(results.into_iter().map(Expr::from)).collect();
        let joined = join_groups(left.plan, right.plan, JoinType::Full, (left_keys, right_keys))?;
        Branch::new(joined, columns, [left.functions, right.functions].concat())
    }

    /// Gives the columns the order and the names that the aggregate had.
    fn result(&self, all: Branch, fills_gaps: bool) -> Result<LogicalPlan> {
        let computed = columns_of(&all.plan);
        let mut columns = computed[..self.keys.len()].to_vec();
        for (index, expr) in self.own.aggr_expr.iter().enumerate() {
            let at = match all.functions.iter().position(|it| *it == index) {
                Some(at) => self.width() + at,
                None => {
                    self.keys.len() + self.groupings.iter().take_while(|it| *it != expr).count()
                }
            };
            let column = computed[at].clone();
            columns.push(if calls(expr, "count") && !fills_gaps {
                coalesce(vec![column, lit(0_i64)])
            } else {
                column
            });
        }
        let names = self
            .own
            .schema
            .columns()
            .into_iter()
            .filter(|it| it.name != Aggregate::INTERNAL_GROUPING_ID);
        let columns = columns
            .into_iter()
            .zip(names)
            .map(|(it, name)| it.alias_qualified(name.relation, name.name));
        Projection::try_new(columns.collect(), all.plan.into()).map(LogicalPlan::Projection)
    }
}

impl Branch {
    fn new(input: LogicalPlan, columns: Vec<Expr>, functions: Vec<usize>) -> Result<Self> {
        let names =
            (0..).map(|at| format!("branch {} of {} column {at}", functions[0], functions.len()));
        Ok(Self { plan: project(input, columns, names)?, functions })
    }
}

fn key_name(index: usize) -> String {
    format!("group key {index}")
}

/// Adds a function to those of an aggregate, and returns its column.
fn output(functions: &mut Vec<Expr>, function: Expr) -> Expr {
    let name = format!("group result {}", functions.len());
    functions.push(function.alias(&name));
    named(name)
}
