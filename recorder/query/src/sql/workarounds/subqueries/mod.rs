//! Turns `IN`, `ANY`, `ALL`, `EXISTS`, correlated scalar subqueries and `LATERAL` into joins.
//!
//! DataFusion's own rules forget that `NOT IN` may be NULL beside `OR` and in correlated
//! subqueries. They move a correlated condition past windows, `OFFSET` and casts that merge values,
//! and give an aggregate of no rows no row. Subqueries outside `WHERE`, and those with `LIMIT` or
//! with an inequality below an aggregate, they leave to fail. None of those rules finds anything to
//! do after this one.
//!
//! A subquery that only selects rows is a [`selection`], and [`membership`] asks about it with
//! semi, anti and mark joins. Any other is computed for all outer rows at once by [`dependent`],
//! and [`answers`] reduces its rows to a value for each outer row.

mod answers;
mod columns;
mod dependent;
mod grouped;
mod membership;
mod selection;

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, Result, plan_err};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Expr, Filter, Join, JoinType, LogicalPlan, LogicalPlanBuilder, SortExpr,
};

use columns::{ColumnNamer, is_correlated, project};
use dependent::DependentRows;
pub(super) use dependent::outer_row_keys;
use membership::MembershipTest;

use crate::sql::hidden::{has_expression, rewrite_expressions};
use crate::sql::walk::WalkDyn;

/// Replaces the subqueries of one plan.
#[derive(Default)]
pub(super) struct SubqueryJoins {
    names: ColumnNamer,
}

impl SubqueryJoins {
    /// Replaces the subqueries of a node. Those of its inputs, and those within its subqueries,
    /// must be replaced already.
    pub fn replace_in(&mut self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        let has_subquery = has_expression(&node, needs_join)?;
        let replaced = match node {
            LogicalPlan::Join(join) if has_subquery => self.replace_in_join(join)?,
            LogicalPlan::Join(join) if is_lateral(&join.right) => self.replace_lateral(&join)?,
            LogicalPlan::Filter(filter) if has_subquery => self.replace_in_filter(filter)?,
            LogicalPlan::Projection(_)
            | LogicalPlan::Aggregate(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Sort(_)
            | LogicalPlan::Distinct(_)
                if has_subquery =>
            {
                self.replace_in_expressions(node)?
            }
            other => return Ok(Transformed::no(other)),
        };
        Ok(Transformed::yes(replaced))
    }

    /// Joins the subqueries to the node's only input, and makes its expressions read the answers.
    fn replace_in_expressions(&mut self, node: LogicalPlan) -> Result<LogicalPlan> {
        let columns = node.schema().columns();
        let mut input = node.inputs()[0].clone();
        if let LogicalPlan::Sort(sort) = &node {
            input = with_outer_columns(input, &sort.expr)?;
        }
        let node = rewrite_expressions(node, |expr| self.replace(expr, &mut input))?.data;
        let node = node.map_children_dyn(|_| Ok(Transformed::yes(input.clone())))?.data;
        restore_columns(node.recompute_schema()?, columns)
    }

    /// Splits a filter into the conditions that apply before the joins of its subqueries, and
    /// after.
    fn replace_in_filter(&mut self, filter: Filter) -> Result<LogicalPlan> {
        let columns = filter.input.schema().columns();
        let mut before_joins = Vec::new();
        let mut with_subquery = Vec::new();
        let mut after_joins = Vec::new();
        for condition in split_conjunction_owned(filter.predicate) {
            if condition.exists_dyn(|part| Ok(needs_join(part)))? {
                with_subquery.push(condition);
            } else if condition.contains_outer() {
                // Above the joins, it can become the condition of this query's own join.
                after_joins.push(condition);
            } else {
                before_joins.push(condition);
            }
        }

        let mut input = filtered(Arc::unwrap_or_clone(filter.input), before_joins)?;
        for condition in with_subquery {
            // A test that is a whole condition can drop rows with a semi or anti join.
            if let Some(test) = MembershipTest::of(&condition)?
                && !test.has_subquery_in_operand()?
            {
                after_joins.extend(test.keep_rows(&mut input, &mut self.names)?);
            } else {
                after_joins
                    .push(condition.transform_up_dyn(|expr| self.replace(expr, &mut input))?.data);
            }
        }
        restore_columns(filtered(input, after_joins)?, columns)
    }

    fn replace_in_join(&mut self, mut join: Join) -> Result<LogicalPlan> {
        // The condition of an inner join means the same in a filter above it.
        if join.join_type == JoinType::Inner
            && let Some(condition) = join.filter.take()
        {
            let joined = self.replace_in(LogicalPlan::Join(join))?.data;
            return self.replace_in_filter(Filter::try_new(condition, Arc::new(joined))?);
        }

        let columns = join.schema.columns();
        let mut left = LogicalPlan::clone(&join.left);
        let mut right = LogicalPlan::clone(&join.right);
        // In any other join, each subquery is joined to the side that it refers to.
        let mut replace_on_one_side = |expr: Expr| {
            let reads_left = reads_from(&expr, &left);
            if reads_left && reads_from(&expr, &right) && needs_join(&expr) {
                return plan_err!(
                    "a subquery in ON of an outer join cannot refer to both sides: move it to WHERE, or join its table"
                );
            }
            self.replace(expr, if reads_left { &mut left } else { &mut right })
        };
        if let Some(condition) = join.filter.take() {
            join.filter = Some(condition.transform_up_dyn(&mut replace_on_one_side)?.data);
        }
        join.left = Arc::new(left);
        join.right = Arc::new(right);
        restore_columns(LogicalPlan::Join(join).recompute_schema()?, columns)
    }

    fn replace_lateral(&mut self, join: &Join) -> Result<LogicalPlan> {
        if !matches!(join.join_type, JoinType::Inner | JoinType::Left) {
            return plan_err!(
                "LATERAL takes JOIN, LEFT JOIN or a comma: use EXISTS for a semi or anti join"
            );
        }
        let rows = DependentRows::of(&join.left, &join.right, &mut self.names)?;
        answers::lateral(rows, join, &mut self.names)
    }

    /// Adds what a subquery needs to the input of its operator, and returns the expression that
    /// replaces it.
    fn replace(&mut self, expr: Expr, input: &mut LogicalPlan) -> Result<Transformed<Expr>> {
        if !needs_join(&expr) {
            return Ok(Transformed::no(expr));
        }
        if let Expr::ScalarSubquery(query) = &expr {
            let rows = DependentRows::of(input, &query.subquery, &mut self.names)?;
            return answers::scalar(rows, input, &mut self.names).map(Transformed::yes);
        }
        match MembershipTest::of(&expr)? {
            Some(test) => test.answer(input, &mut self.names).map(Transformed::yes),
            None => Ok(Transformed::no(expr)),
        }
    }
}

/// Whether an expression is a subquery that this module replaces. DataFusion executes a scalar
/// subquery by itself if it does not depend on the outer row.
fn needs_join(expr: &Expr) -> bool {
    match expr {
        Expr::Exists(_) | Expr::InSubquery(_) | Expr::SetComparison(_) => true,
        Expr::ScalarSubquery(query) => is_correlated(&query.subquery),
        _ => false,
    }
}

/// The columns of outer queries that an expression refers to, if it is a subquery.
fn outer_columns(expr: &Expr) -> Vec<Column> {
    let subquery = match expr {
        Expr::Exists(test) => &test.subquery,
        Expr::InSubquery(test) => &test.subquery,
        Expr::SetComparison(test) => &test.subquery,
        Expr::ScalarSubquery(query) => query,
        _ => return Vec::new(),
    };
    let references = subquery.subquery.all_out_ref_exprs().into_iter();
    let columns = references.filter_map(|reference| match reference {
        Expr::OuterReferenceColumn(_, column) => Some(column),
        _ => None,
    });
    columns.collect()
}

/// Whether a subquery or its operand refers to a column of a plan.
fn reads_from(expr: &Expr, plan: &LogicalPlan) -> bool {
    let outer = outer_columns(expr);
    outer.iter().chain(expr.column_refs()).any(|column| plan.schema().has_column(column))
}

/// Widens the input of a sort. The planner selects the columns that `ORDER BY` needs, but not those
/// that only its subqueries refer to.
fn with_outer_columns(input: LogicalPlan, keys: &[SortExpr]) -> Result<LogicalPlan> {
    let LogicalPlan::Projection(projection) = &input else { return Ok(input) };
    let mut outputs = projection.expr.clone();
    for key in keys {
        key.expr.apply_dyn(|part| {
            for column in outer_columns(part) {
                let is_missing = !input.schema().has_column(&column)
                    && projection.input.schema().has_column(&column);
                let column = Expr::from(column);
                if is_missing && !outputs.contains(&column) {
                    outputs.push(column);
                }
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
    }
    project(LogicalPlan::clone(&projection.input), outputs)
}

/// Fails if a reference to an outer query is left, which no operator could evaluate.
pub(super) fn check_no_outer_reference(plan: &LogicalPlan) -> Result<()> {
    match plan.all_out_ref_exprs().first() {
        Some(Expr::OuterReferenceColumn(_, column)) => plan_err!(
            "a correlated subquery cannot refer to {column} here: group by that column, or select it in a subquery in FROM"
        ),
        _ => Ok(()),
    }
}

fn is_lateral(side: &LogicalPlan) -> bool {
    match side {
        LogicalPlan::Subquery(_) => true,
        LogicalPlan::SubqueryAlias(alias) => is_lateral(&alias.input),
        // A list of column names after the alias has become a projection.
        LogicalPlan::Projection(names) => is_lateral(&names.input),
        _ => false,
    }
}

fn filtered(plan: LogicalPlan, conditions: Vec<Expr>) -> Result<LogicalPlan> {
    match conjunction(conditions) {
        Some(condition) => LogicalPlanBuilder::from(plan).filter(condition)?.build(),
        None => Ok(plan),
    }
}

/// Removes the columns that were added for subqueries.
fn restore_columns(plan: LogicalPlan, columns: Vec<Column>) -> Result<LogicalPlan> {
    if plan.schema().fields().len() == columns.len() {
        return Ok(plan);
    }
    project(plan, columns.into_iter().map(Expr::from).collect())
}
