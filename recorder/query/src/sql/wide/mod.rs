//! Plans `SELECT *` of a wide table in linear time.
//!
//! DataFusion finds a column by comparing its name with all others, and does so for each column whenever it builds a projection. For
//! 10,000 columns that takes seconds. But the projection of a `*` changes nothing. So the statement is planned with one stand-in
//! column, gets its projection without any lookup, and loses it again before the optimiser would rebuild it.

mod sorted_events;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::config::ConfigOptions;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};
use datafusion::optimizer::AnalyzerRule;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    self, GroupByExpr, Ident, OrderBy, OrderByKind, Select, SelectItem, SetExpr,
    WildcardAdditionalOptions,
};

pub(crate) use sorted_events::{keep_first_columns, order_ties};

use super::syntax::nodes::number;
use super::workarounds;
use crate::source::TableSource;

/// With fewer columns, the lookups take less than a millisecond.
const MIN_WIDE_COLUMNS: usize = 256;

/// No stored column has a NUL in its name.
const STAND_IN: &str = "\0all columns";

/// Plans any statement on these tables.
pub(crate) async fn plan_statement(
    state: &mut SessionState,
    statement: Statement,
    tables: &[Arc<dyn TableSource>],
) -> Result<LogicalPlan> {
    let is_wide = tables.iter().any(|table| table.schema().fields().len() >= MIN_WIDE_COLUMNS);
    if is_wide && let Some(narrow) = with_stand_in(statement.clone()) {
        // An error comes again below, where it cannot mention the stand-in.
        let planned = workarounds::plan_statement(state, narrow).await;
        if let Some(plan) = planned.ok().and_then(with_all_columns) {
            return Ok(plan);
        }
    }
    workarounds::plan_statement(state, statement).await
}

/// `None` unless the statement returns whole rows, and none of its clauses depends on the select list.
fn with_stand_in(mut statement: Statement) -> Option<Statement> {
    let Statement::Statement(sql) = &mut statement else { return None };
    let ast::Statement::Query(query) = &mut **sql else { return None };
    if !query.pipe_operators.is_empty() || !query.order_by.iter().all(sorts_by_names) {
        return None;
    }
    let SetExpr::Select(select) = &mut *query.body else { return None };
    if !selects_whole_rows(select) {
        return None;
    }
    let alias = Ident::with_quote('"', STAND_IN);
    select.projection = vec![SelectItem::ExprWithAlias { expr: number(1), alias }];
    Some(statement)
}

fn sorts_by_names(order: &OrderBy) -> bool {
    let OrderByKind::Expressions(keys) = &order.kind else { return false };
    keys.iter()
        .all(|key| matches!(key.expr, ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_)))
}

fn selects_whole_rows(select: &Select) -> bool {
    let is_wildcard =
        select.projection == [SelectItem::Wildcard(WildcardAdditionalOptions::default())];
    // The `*` of a join may leave out the keys of one side.
    let has_one_relation = matches!(&select.from[..], [from] if from.joins.is_empty());
    let is_ungrouped =
        matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    is_wildcard
        && has_one_relation
        && is_ungrouped
        && select.distinct.is_none()
        && select.having.is_none()
        && select.qualify.is_none()
}

/// Replaces the stand-in. `None` if the plan has another shape than expected.
fn with_all_columns(plan: LogicalPlan) -> Option<LogicalPlan> {
    match plan {
        LogicalPlan::Limit(mut limit) => {
            limit.input = with_all_columns(Arc::unwrap_or_clone(limit.input))?.into();
            Some(LogicalPlan::Limit(limit))
        }
        LogicalPlan::Sort(mut sort) => {
            sort.input = with_all_columns(Arc::unwrap_or_clone(sort.input))?.into();
            Some(LogicalPlan::Sort(sort))
        }
        LogicalPlan::Projection(projection) => match projection.expr.first()? {
            Expr::Alias(alias) if alias.name == STAND_IN => identity_of(projection.input).ok(),
            // This projection only removes the columns that were added for the sort.
            Expr::Column(column) if column.name == STAND_IN => {
                with_all_columns(Arc::unwrap_or_clone(projection.input))
            }
            _ => None,
        },
        _ => None,
    }
}

fn identity_of(input: Arc<LogicalPlan>) -> Result<LogicalPlan> {
    let schema = Arc::clone(input.schema());
    let columns = schema.columns().into_iter().map(Expr::Column).collect();
    Projection::try_new_with_schema(columns, input, schema).map(LogicalPlan::Projection)
}

/// Removes the wide projections that pass on the rows of a table unchanged.
#[derive(Debug)]
pub(super) struct DropWideIdentities;

impl AnalyzerRule for DropWideIdentities {
    fn name(&self) -> &str {
        "drop_wide_identities"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let dropped = plan.transform_up_with_subqueries(|node| match node {
            LogicalPlan::Projection(projection) if is_wide_identity(&projection) => {
                Ok(Transformed::yes(Arc::unwrap_or_clone(projection.input)))
            }
            other => Ok(Transformed::no(other)),
        });
        dropped.data()
    }
}

fn is_wide_identity(projection: &Projection) -> bool {
    projection.expr.len() >= MIN_WIDE_COLUMNS
        && has_rows_of_table(&projection.input)
        && projection.expr.iter().all(|expr| matches!(expr, Expr::Column(_)))
        && projection.schema == *projection.input.schema()
}

/// Later rules may add columns to other operators, and rely on the projection above to remove them.
fn has_rows_of_table(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::TableScan(_) => true,
        LogicalPlan::Filter(filter) => has_rows_of_table(&filter.input),
        LogicalPlan::SubqueryAlias(alias) => has_rows_of_table(&alias.input),
        _ => false,
    }
}
