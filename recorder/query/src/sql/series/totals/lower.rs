//! Lowers an aggregate with totals: restates it in terms of the rows that its series come from.
//!
//! A total is computed by a *sweep*, which cuts the time of each series into *spans*. A condition
//! or join between the stored rows and the aggregate would hide from the sweep the row at which a
//! value ends. So lowering descends through the plan as far as it can, inlines projections, and
//! sets conditions and joins aside. These are applied to the spans later.

use std::iter::once;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchema, NullEquality, Result};
use datafusion::logical_expr::utils::{conjunction, split_conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, Filter, Join, JoinType, LogicalPlan, Operator,
};

use super::call::{Timeline, TotalCall};
use crate::sql::asof::mark::is_mark;
use crate::sql::series::plans::{column_named, columns_of, project};
use crate::sql::series::range::without_zone;
use crate::sql::walk::WalkDyn;

/// The budget for inlining: definitions that use a column several times could grow exponentially.
const MAX_ADDED_NODES: usize = 100_000;

/// An aggregate whose expressions refer to the columns of `rows` and of the joined plans.
#[derive(Clone)]
pub(super) struct LoweredAggregate {
    pub rows: LogicalPlan,
    pub timeline: Timeline,
    pub calls: Vec<TotalCall>,
    /// The keys of GROUP BY.
    pub keys: Vec<Expr>,
    /// The conditions that were set aside.
    pub conditions: Vec<Expr>,
    /// The joins that were set aside, outermost first.
    pub joins: Vec<DeferredJoin>,
}

/// A join that will have the spans as its left side, and `other` as its right.
#[derive(Clone)]
pub(super) struct DeferredJoin {
    pub other: LogicalPlan,
    pub kind: JoinType,
    pub on: Vec<Expr>,
}

impl LoweredAggregate {
    /// Lowers an aggregate over `rows`. Returns `None` if its series depend on the rows of another
    /// query.
    pub fn new(
        rows: &LogicalPlan,
        timeline: Timeline,
        calls: Vec<TotalCall>,
        keys: Vec<Expr>,
    ) -> Result<Option<Self>> {
        let mut lowered = Self {
            rows: rows.clone(),
            timeline,
            calls,
            keys,
            conditions: Vec::new(),
            joins: Vec::new(),
        };
        if lowered.exprs_mut().any(|expr| has_correlated_subquery(expr)) {
            return Ok(None);
        }

        let mut budget = MAX_ADDED_NODES;
        while lowered.descend(&mut budget)? {}
        for expr in lowered.exprs_mut() {
            *expr = expr.clone().unalias_nested().data;
        }
        lowered.timeline.time = without_zone(&lowered.timeline.time).clone();

        let is_correlated = lowered.measured().any(Expr::contains_outer)
            || !lowered.rows.all_out_ref_exprs().is_empty();
        Ok((!is_correlated).then_some(lowered))
    }

    /// What the sweep itself must compute.
    fn measured(&self) -> impl Iterator<Item = &Expr> {
        let values = self.calls.iter().map(|call| &call.value);
        values.chain([&self.timeline.time]).chain(self.timeline.series.iter().flatten())
    }

    /// The expressions that will be evaluated on spans: the keys, and all conditions.
    pub fn span_exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let in_calls = self.calls.iter_mut().flat_map(|call| &mut call.conditions);
        let in_joins = self.joins.iter_mut().flat_map(|join| &mut join.on);
        self.keys.iter_mut().chain(&mut self.conditions).chain(in_calls).chain(in_joins)
    }

    fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let in_calls = self
            .calls
            .iter_mut()
            .flat_map(|call| once(&mut call.value).chain(&mut call.conditions));
        let in_joins = self.joins.iter_mut().flat_map(|join| &mut join.on);
        let timeline =
            once(&mut self.timeline.time).chain(self.timeline.series.iter_mut().flatten());
        timeline.chain(&mut self.keys).chain(&mut self.conditions).chain(in_calls).chain(in_joins)
    }

    /// Goes one operator down. Returns whether it may go further.
    fn descend(&mut self, budget: &mut usize) -> Result<bool> {
        match self.rows.clone() {
            LogicalPlan::Filter(filter) => self.pass_filter(filter),
            LogicalPlan::Projection(projection) => {
                self.inline(&projection.expr, &projection.input, budget)
            }
            LogicalPlan::SubqueryAlias(alias) => {
                self.inline(&columns_of(&alias.input), &alias.input, budget)
            }
            LogicalPlan::Sort(sort) if sort.fetch.is_none() => {
                self.rows = LogicalPlan::clone(&sort.input);
                Ok(true)
            }
            LogicalPlan::Join(join) => self.pass_join(&join),
            _ => Ok(false),
        }
    }

    /// Sets a filter's conditions aside. Those with a correlated subquery stay, and end the
    /// descent.
    fn pass_filter(&mut self, filter: Filter) -> Result<bool> {
        let (staying, moving): (Vec<_>, Vec<_>) = split_conjunction_owned(filter.predicate)
            .into_iter()
            .partition(has_correlated_subquery);
        self.conditions.extend(moving);
        let Some(staying) = conjunction(staying) else {
            self.rows = LogicalPlan::clone(&filter.input);
            return Ok(true);
        };
        self.rows = LogicalPlan::Filter(Filter::try_new(staying, filter.input)?);
        Ok(false)
    }

    /// Descends to `input` by replacing each column with its definition. Returns false and keeps
    /// the aggregate as it is if that spends the budget, or brings in a correlated subquery.
    fn inline(
        &mut self,
        definitions: &[Expr],
        input: &LogicalPlan,
        budget: &mut usize,
    ) -> Result<bool> {
        let mut below = Self { rows: input.clone(), ..self.clone() };
        for expr in below.exprs_mut() {
            *expr = substitute(expr, self.rows.schema(), definitions, budget)?;
            if *budget == 0 || has_correlated_subquery(expr) {
                return Ok(false);
            }
        }
        *self = below;
        Ok(true)
    }

    /// Sets a join aside, and descends into the side that has the series. Returns whether it could.
    fn pass_join(&mut self, join: &Join) -> Result<bool> {
        let mut on: Vec<Expr> =
            join.on.iter().map(|(left, right)| left.clone().eq(right.clone())).collect();
        on.extend(join.filter.iter().flat_map(split_conjunction).cloned());
        let is_as_of = on.iter().any(is_mark);

        let has_series = |side: &LogicalPlan| {
            self.measured().all(|expr| has_only_columns_of(expr, side.schema()))
        };
        let is_left = has_series(&join.left);
        let is_right = has_series(&join.right) && !is_as_of;
        let (series_side, other) =
            if is_left { (&join.left, &join.right) } else { (&join.right, &join.left) };

        let Some(kind) = join_type_for_spans(join.join_type, is_left) else { return Ok(false) };
        // A join on equal times would find no partner for a span that begins between two rows.
        if let Some(paired) = on.iter().find_map(|condition| self.paired_time(condition)) {
            if join.join_type == JoinType::Inner {
                self.use_own_time_for(paired)?;
            }
            return Ok(false);
        }
        if !(is_left || is_right)
            || join.null_equality != NullEquality::NullEqualsNothing
            || matches!(**other, LogicalPlan::Subquery(_))
            || !other.all_out_ref_exprs().is_empty()
            || on.iter().any(has_correlated_subquery)
        {
            return Ok(false);
        }

        // In an inner join, a condition on the series' side alone means the same as in WHERE.
        if kind == JoinType::Inner && !is_as_of {
            self.conditions.extend(
                on.extract_if(.., |condition| has_only_columns_of(condition, series_side.schema())),
            );
        }

        self.defer_join(other, kind, on)?;
        self.rows = LogicalPlan::clone(series_side);
        Ok(true)
    }

    fn defer_join(&mut self, other: &LogicalPlan, kind: JoinType, on: Vec<Expr>) -> Result<()> {
        // The other side gets names that no column further down can have.
        let columns = columns_of(other);
        let names: Vec<String> = (0..columns.len())
            .map(|index| format!("joined {} {index}", self.joins.len()))
            .collect();
        let renamed: Vec<Expr> = names.iter().map(column_named).collect();
        self.joins.push(DeferredJoin { other: project(other.clone(), columns, names)?, kind, on });

        let mut unlimited = usize::MAX;
        for expr in self.exprs_mut() {
            *expr = substitute(expr, other.schema(), &renamed, &mut unlimited)?;
        }
        Ok(())
    }

    /// What a condition equates the time with.
    fn paired_time<'e>(&self, condition: &'e Expr) -> Option<&'e Expr> {
        let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition else {
            return None;
        };
        let time = without_zone(&self.timeline.time);
        if without_zone(left) == time {
            Some(right)
        } else if without_zone(right) == time {
            Some(left)
        } else {
            None
        }
    }

    /// Puts the total's time in place of `paired`, which a join has made equal to it. Buckets and
    /// bounds on either time are then recognized.
    fn use_own_time_for(&mut self, paired: &Expr) -> Result<()> {
        let schema = self.rows.schema();
        let time = self.timeline.time.clone().cast_to(&paired.get_type(schema)?, schema)?;
        for expr in self.span_exprs_mut() {
            let replaced = expr.clone().transform_up_dyn(|part| {
                let is_paired = part == *paired && part.any_column_refs();
                Ok(if is_paired { Transformed::yes(time.clone()) } else { Transformed::no(part) })
            });
            *expr = replaced.data()?;
        }
        Ok(())
    }
}

/// The type of a join once the spans are its left side. `None` for semi, anti and mark joins.
fn join_type_for_spans(original: JoinType, series_are_left: bool) -> Option<JoinType> {
    // Rows of the other side that have no partner add nothing to a total.
    let keeps_unmatched_spans = match original {
        JoinType::Inner => false,
        JoinType::Left => series_are_left,
        JoinType::Right => !series_are_left,
        JoinType::Full => true,
        _ => return None,
    };
    Some(if keeps_unmatched_spans { JoinType::Left } else { JoinType::Inner })
}

/// Whether an expression has no other columns than these.
pub(super) fn has_only_columns_of(expr: &Expr, schema: &DFSchema) -> bool {
    expr.column_refs().into_iter().all(|column| schema.has_column(column))
}

/// Replaces the columns of a schema by their definitions, until the budget of added nodes is spent.
fn substitute(
    expr: &Expr,
    schema: &DFSchema,
    definitions: &[Expr],
    budget: &mut usize,
) -> Result<Expr> {
    let replaced = expr.clone().transform_up_dyn(|part| {
        let index = part.try_as_col().and_then(|column| schema.maybe_index_of_column(column));
        let Some(index) = index else { return Ok(Transformed::no(part)) };
        if *budget == 0 {
            return Ok(Transformed::no(part));
        }

        let definition = definitions[index].clone().unalias();
        definition.apply_dyn(|_| {
            *budget = budget.saturating_sub(1);
            Ok(TreeNodeRecursion::Continue)
        })?;
        Ok(Transformed::yes(definition))
    });
    replaced.data()
}

fn has_correlated_subquery(expr: &Expr) -> bool {
    let found = expr.exists_dyn(|part| {
        let subquery = match part {
            Expr::ScalarSubquery(subquery) => subquery,
            Expr::InSubquery(membership) => &membership.subquery,
            Expr::Exists(exists) => &exists.subquery,
            Expr::SetComparison(comparison) => &comparison.subquery,
            _ => return Ok(false),
        };
        Ok(!subquery.outer_ref_columns.is_empty())
    });
    found.unwrap_or(true)
}
