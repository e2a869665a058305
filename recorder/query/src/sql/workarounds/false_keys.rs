//! Keeps the planner and the optimiser from relying on which columns DataFusion takes to be unique.
//!
//! It knows that the keys of an aggregate are. But it moves that knowledge to the wrong column if a
//! computed one is selected before them, and it keeps it through joins. Then it drops further sort
//! keys or a `DISTINCT`, and adds or removes keys of `GROUP BY`.
//!
//! DataFusion stores these *unique keys* as the functional dependencies of a schema. The first half
//! of this file erases them while a statement is planned. They return whenever a node is rebuilt,
//! so the second half guards the optimiser rules that use them.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, DFSchemaRef, FunctionalDependencies, Result};
use datafusion::execution::SessionState;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Aggregate, Distinct, LogicalPlan};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, GroupByExpr, TableFactor, Visitor};

use super::cast_names;
use super::guarded_rule::GuardDecision;
use super::inspect::{columns_of, has_node};
use super::subqueries::outer_row_keys;
use crate::sql::names;
use crate::sql::walk::{self, WalkDyn};

/// Plans a statement as if its subqueries had no unique keys. Falls back on the usual planning if
/// that fails.
pub(super) async fn plan_statement(
    state: &mut SessionState,
    mut statement: Statement,
) -> Result<LogicalPlan> {
    if !names::syntax_tree(&mut statement).is_some_and(|sql| has_grouped_subquery(sql)) {
        return cast_names::plan_statement(state, statement).await;
    }

    let mut keyless = Box::new(state.clone());
    keyless.register_relation_planner(Arc::new(KeylessRelations::default()))?;
    match cast_names::plan_statement(&mut keyless, statement.clone()).await {
        // Unique keys give a window function another default frame, which shows in the name of its
        // column. The result keeps the usual names.
        Ok(plan) if has_node(&plan, |node| matches!(node, LogicalPlan::Window(_)))? => {
            match cast_names::plan_statement(state, statement).await {
                Ok(usual) => cast_names::with_names_of(&usual, plan),
                Err(_) => Ok(plan),
            }
        }
        Ok(plan) => Ok(plan),
        // A statement may select a column that it does not group by, if it groups by the key of the
        // subquery.
        Err(error) => cast_names::plan_statement(state, statement).await.map_err(|_| error),
    }
}

fn has_grouped_subquery(statement: &ast::Statement) -> bool {
    walk::visit(statement, &mut GroupedSubquerySearch { query_depth: 0 }).is_break()
}

/// Stops at the first GROUP BY that is not in the outermost query.
struct GroupedSubquerySearch {
    query_depth: usize,
}

impl Visitor for GroupedSubquerySearch {
    type Break = ();

    fn pre_visit_query(&mut self, _: &ast::Query) -> ControlFlow<()> {
        self.query_depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &ast::Query) -> ControlFlow<()> {
        self.query_depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &ast::Select) -> ControlFlow<()> {
        let is_ungrouped =
            matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
        if is_ungrouped || self.query_depth == 1 {
            return ControlFlow::Continue(());
        }
        ControlFlow::Break(())
    }
}

/// Plans what follows `FROM` as usual, and then forgets its keys. It serves one statement, and is
/// asked before all other planners.
#[derive(Debug, Default)]
struct KeylessRelations {
    /// The usual planning begins by asking this planner again. This flag makes it decline that
    /// once.
    is_delegating: AtomicBool,
}

impl RelationPlanner for KeylessRelations {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if self.is_delegating.swap(false, Ordering::Relaxed) {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        }
        self.is_delegating.store(true, Ordering::Relaxed);
        let plan = with_unique_keys(context.plan(relation)?, &FunctionalDependencies::empty())?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, None))))
    }
}

/// Guards the rule `EliminateDuplicatedExpr`, which drops the sort keys after a unique one.
pub(super) fn keep_sort_keys(plan: &LogicalPlan) -> Result<GuardDecision> {
    Ok(GuardDecision::skip_if(
        matches!(plan, LogicalPlan::Sort(sort) if has_unique_keys(&sort.input)),
    ))
}

/// Guards the rule `ReplaceDistinctWithAggregate`, which drops a `DISTINCT` of rows that it takes
/// to be unique. For such rows, this builds the aggregate itself.
pub(super) fn keep_distinct(plan: &LogicalPlan) -> Result<GuardDecision> {
    let LogicalPlan::Distinct(Distinct::All(input)) = plan else { return Ok(GuardDecision::Apply) };
    if !has_unique_keys(input) {
        return Ok(GuardDecision::Apply);
    }
    let columns = columns_of(input);
    let groups = Aggregate::try_new(Arc::clone(input), columns, Vec::new())?;
    Ok(GuardDecision::Replace(Box::new(LogicalPlan::Aggregate(groups))))
}

/// Whether a node is an aggregate that needs [`with_certain_keys`] before its keys are pruned.
pub(super) fn groups_unique_rows(node: &LogicalPlan) -> bool {
    let LogicalPlan::Aggregate(aggregate) = node else { return false };
    has_unique_keys(&aggregate.input) || !outer_row_keys(aggregate).is_empty()
}

/// Leaves the input of an aggregate only the key that we know to be right: the row number that our
/// rewrite of a correlated subquery has added, if any.
pub(super) fn with_certain_keys(mut aggregate: Aggregate) -> Result<LogicalPlan> {
    let keys = outer_row_keys(&aggregate);
    aggregate.input = Arc::new(with_unique_keys(Arc::unwrap_or_clone(aggregate.input), &keys)?);
    Ok(LogicalPlan::Aggregate(aggregate))
}

fn has_unique_keys(plan: &LogicalPlan) -> bool {
    !plan.schema().functional_dependencies().is_empty()
}

/// Replaces what is known about the unique columns of a plan. That lasts until a rule builds its
/// top node anew.
fn with_unique_keys(mut plan: LogicalPlan, keys: &FunctionalDependencies) -> Result<LogicalPlan> {
    if plan.schema().functional_dependencies() == keys {
        return Ok(plan);
    }
    let Some(schema) = own_schema(&mut plan) else {
        return plan
            .map_children_dyn(|input| with_unique_keys(input, keys).map(Transformed::yes))
            .data();
    };
    *schema = Arc::new(DFSchema::clone(schema).with_functional_dependencies(keys.clone())?);
    Ok(plan)
}

/// `None` for a node that has the schema of its input.
fn own_schema(plan: &mut LogicalPlan) -> Option<&mut DFSchemaRef> {
    Some(match plan {
        LogicalPlan::Aggregate(node) => &mut node.schema,
        LogicalPlan::Distinct(Distinct::On(node)) => &mut node.schema,
        LogicalPlan::EmptyRelation(node) => &mut node.schema,
        LogicalPlan::Join(node) => &mut node.schema,
        LogicalPlan::Projection(node) => &mut node.schema,
        LogicalPlan::SubqueryAlias(node) => &mut node.schema,
        LogicalPlan::TableScan(node) => &mut node.projected_schema,
        LogicalPlan::Union(node) => &mut node.schema,
        LogicalPlan::Unnest(node) => &mut node.schema,
        LogicalPlan::Values(node) => &mut node.schema,
        LogicalPlan::Window(node) => &mut node.schema,
        _ => return None,
    })
}
