//! Restates an aggregate in terms of the rows that its series come from.
//!
//! A condition or join between those rows and the aggregate would hide the row at which a value ends. So it is set aside here, and
//! applied to the spans later.

use std::iter::once;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{DFSchema, NullEquality, Result};
use datafusion::logical_expr::utils::{conjunction, split_conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, Filter, Join, JoinType, LogicalPlan, Operator,
};

use super::call::{Call, Timeline};
use crate::sql::asof::mark::is_mark;
use crate::sql::series::plans::{columns_of, named, project};
use crate::sql::series::range::in_any_zone;

/// Definitions that use a column several times could grow exponentially.
const MAX_ADDED_NODES: usize = 100_000;

/// Its expressions refer to the columns of `rows` and of the joined plans.
#[derive(Clone)]
pub(super) struct Lowered {
    pub rows: LogicalPlan,
    pub timeline: Timeline,
    pub calls: Vec<Call>,
    pub keys: Vec<Expr>,
    pub conditions: Vec<Expr>,
    /// The outermost comes first.
    pub joins: Vec<Joined>,
}

#[derive(Clone)]
pub(super) struct Joined {
    pub other: LogicalPlan,
    pub kind: JoinType,
    pub on: Vec<Expr>,
}

impl Lowered {
    /// `None` if its series depend on the rows of another query.
    pub fn new(
        rows: &LogicalPlan,
        timeline: Timeline,
        calls: Vec<Call>,
        keys: Vec<Expr>,
    ) -> Result<Option<Self>> {
        let mut own = Self {
            rows: rows.clone(),
            timeline,
            calls,
            keys,
            conditions: Vec::new(),
            joins: Vec::new(),
        };
        if own.exprs_mut().any(|expr| has_correlated_subquery(expr)) {
            return Ok(None);
        }
        let mut budget = MAX_ADDED_NODES;
        while own.descend(&mut budget)? {}
        for expr in own.exprs_mut() {
            *expr = expr.clone().unalias_nested().data;
        }
        own.timeline.time = in_any_zone(&own.timeline.time).clone();
        let is_correlated =
            own.measured().any(Expr::contains_outer) || !own.rows.all_out_ref_exprs().is_empty();
        Ok((!is_correlated).then_some(own))
    }

    /// What the sweep itself must compute.
    fn measured(&self) -> impl Iterator<Item = &Expr> {
        let values = self.calls.iter().map(|call| &call.value);
        values.chain([&self.timeline.time]).chain(self.timeline.series.iter().flatten())
    }

    /// What applies to spans.
    pub fn of_spans(&mut self) -> impl Iterator<Item = &mut Expr> {
        let of_calls = self.calls.iter_mut().flat_map(|call| &mut call.conditions);
        let of_joins = self.joins.iter_mut().flat_map(|join| &mut join.on);
        self.keys.iter_mut().chain(&mut self.conditions).chain(of_calls).chain(of_joins)
    }

    fn exprs_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let of_calls = self
            .calls
            .iter_mut()
            .flat_map(|call| once(&mut call.value).chain(&mut call.conditions));
        let of_joins = self.joins.iter_mut().flat_map(|join| &mut join.on);
        let timeline =
            once(&mut self.timeline.time).chain(self.timeline.series.iter_mut().flatten());
        timeline.chain(&mut self.keys).chain(&mut self.conditions).chain(of_calls).chain(of_joins)
    }

    /// Goes one operator down. Returns whether it may go further.
    fn descend(&mut self, budget: &mut usize) -> Result<bool> {
        match self.rows.clone() {
            LogicalPlan::Filter(filter) => self.pass_filter(filter),
            LogicalPlan::Projection(it) => self.inline(&it.expr, &it.input, budget),
            LogicalPlan::SubqueryAlias(it) => {
                self.inline(&columns_of(&it.input), &it.input, budget)
            }
            LogicalPlan::Sort(it) if it.fetch.is_none() => {
                self.rows = LogicalPlan::clone(&it.input);
                Ok(true)
            }
            LogicalPlan::Join(join) => self.pass_join(&join),
            _ => Ok(false),
        }
    }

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

    fn pass_join(&mut self, join: &Join) -> Result<bool> {
        let mut on: Vec<Expr> =
            join.on.iter().map(|(left, right)| left.clone().eq(right.clone())).collect();
        on.extend(join.filter.iter().flat_map(split_conjunction).cloned());
        let is_as_of = on.iter().any(is_mark);
        let has_series =
            |side: &LogicalPlan| self.measured().all(|expr| is_of(expr, side.schema()));
        let is_left = has_series(&join.left);
        let is_right = has_series(&join.right) && !is_as_of;
        let (own, other) =
            if is_left { (&join.left, &join.right) } else { (&join.right, &join.left) };
        // Rows of the other side that have no partner add nothing to a total.
        let kind = match (join.join_type, is_left) {
            (JoinType::Inner, _) | (JoinType::Left, false) | (JoinType::Right, true) => {
                JoinType::Inner
            }
            (JoinType::Left | JoinType::Right | JoinType::Full, _) => JoinType::Left,
            _ => return Ok(false),
        };
        // Such a join would find no partner for a span that begins between two rows.
        if let Some(paired) = on.iter().find_map(|it| self.paired_time(it)) {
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
        if kind == JoinType::Inner && !is_as_of {
            self.conditions.extend(on.extract_if(.., |it| is_of(it, own.schema())));
        }

        // The other side gets names that no column further down can have.
        let columns = columns_of(other);
        let names: Vec<String> =
            (0..columns.len()).map(|at| format!("joined {} {at}", self.joins.len())).collect();
        let renamed: Vec<Expr> = names.iter().map(named).collect();
        self.joins.push(Joined {
            other: project(LogicalPlan::clone(other), columns, names)?,
            kind,
            on,
        });
        let mut unlimited = usize::MAX;
        for expr in self.exprs_mut() {
            *expr = substitute(expr, other.schema(), &renamed, &mut unlimited)?;
        }
        self.rows = LogicalPlan::clone(own);
        Ok(true)
    }

    /// What a condition equates the time with.
    fn paired_time<'e>(&self, condition: &'e Expr) -> Option<&'e Expr> {
        let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = condition else {
            return None;
        };
        let time = in_any_zone(&self.timeline.time);
        let [_, other] =
            [[left, right], [right, left]].into_iter().find(|[own, _]| in_any_zone(own) == time)?;
        Some(other)
    }

    fn use_own_time_for(&mut self, paired: &Expr) -> Result<()> {
        let schema = self.rows.schema();
        let time = self.timeline.time.clone().cast_to(&paired.get_type(schema)?, schema)?;
        for expr in self.of_spans() {
            let replaced = expr.clone().transform_up(|part| {
                let is_paired = part == *paired && part.any_column_refs();
                Ok(if is_paired { Transformed::yes(time.clone()) } else { Transformed::no(part) })
            });
            *expr = replaced.data()?;
        }
        Ok(())
    }
}

/// Whether an expression has no other columns than these.
pub(super) fn is_of(expr: &Expr, schema: &DFSchema) -> bool {
    expr.column_refs().into_iter().all(|column| schema.has_column(column))
}

/// Replaces the columns of a schema by their definitions, until the budget of added nodes is spent.
fn substitute(
    expr: &Expr,
    schema: &DFSchema,
    definitions: &[Expr],
    budget: &mut usize,
) -> Result<Expr> {
    let replaced = expr.clone().transform_up(|part| {
        let index = part.try_as_col().and_then(|column| schema.maybe_index_of_column(column));
        let (Some(at), 1..) = (index, *budget) else { return Ok(Transformed::no(part)) };
        let definition = definitions[at].clone().unalias();
        definition.exists(|_| {
            *budget = budget.saturating_sub(1);
            Ok(false)
        })?;
        Ok(Transformed::yes(definition))
    });
    replaced.data()
}

fn has_correlated_subquery(expr: &Expr) -> bool {
    let found = expr.exists(|part| {
        let subquery = match part {
            Expr::ScalarSubquery(it) => it,
            Expr::InSubquery(it) => &it.subquery,
            Expr::Exists(it) => &it.subquery,
            Expr::SetComparison(it) => &it.subquery,
            _ => return Ok(false),
        };
        Ok(!subquery.outer_ref_columns.is_empty())
    });
    found.unwrap_or(true)
}
