//! Makes `ORDER BY` use the column of the result that it names.
//!
//! DataFusion looks such a name up once more among the columns that the result is computed from. In
//! `SELECT time::date AS day, max(time) AS time … GROUP BY 1 ORDER BY time` it finds the key of the
//! groups, and sorts by `day`. A computed column without an alias it may not find at all. So the
//! syntax tree gets a parameter in place of the key, and the plan gets the column.

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast::{
    self, Distinct, OrderByKind, Query, SelectItem, SetExpr, Statement, Value, VisitorMut,
};

use crate::sql::macros::name_among;
use crate::sql::syntax::nodes::{folded, literal};
use crate::sql::walk::{self, map_expressions, transform_up_with_subqueries};

// The parameters, or marks, are named by one of these prefixes and the column's alias or index. No
// statement can contain them, since the name of a parameter has no space.
const MARK_OF_NAME: &str = "$result column ";
const MARK_OF_INDEX: &str = "$result index ";

/// Runs before planning. The plan must then go through [`resolve_result_columns`].
pub(crate) fn mark_result_columns(statement: &mut Statement) {
    let _ = walk::visit_mut(statement, &mut SortKeyMarker);
}

/// Replaces each mark in a sort by the column that it stands for.
pub(crate) fn resolve_result_columns(plan: LogicalPlan) -> Result<LogicalPlan> {
    let resolved = transform_up_with_subqueries(plan, |node| match node {
        LogicalPlan::Sort(ref sort) => {
            let result = Arc::clone(sort.input.schema());
            map_expressions(node, |key| match marked_column(&key, &result) {
                Some(column) => Ok(Transformed::yes(Expr::Column(column))),
                None => Ok(Transformed::no(key)),
            })
        }
        other => Ok(Transformed::no(other)),
    });
    resolved.data()
}

fn marked_column(key: &Expr, result: &DFSchema) -> Option<Column> {
    let Expr::Placeholder(parameter) = key else { return None };
    if let Some(name) = parameter.id.strip_prefix(MARK_OF_NAME) {
        return Some(Column::new_unqualified(name));
    }
    let index = parameter.id.strip_prefix(MARK_OF_INDEX)?.parse().ok()?;
    result.iter().nth(index).map(Column::from)
}

struct SortKeyMarker;

impl VisitorMut for SortKeyMarker {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        // The keys of `DISTINCT ON` are computed from the input, before there is a result.
        if let SetExpr::Select(select) = &*query.body
            && !matches!(select.distinct, Some(Distinct::On(_)))
            && let Some(order) = &mut query.order_by
            && let OrderByKind::Expressions(keys) = &mut order.kind
        {
            for key in keys {
                mark(&mut key.expr, &select.projection);
            }
        }
        ControlFlow::Continue(())
    }
}

/// Replaces a sort key by a mark, if it names an item of the select list whose column is certain.
fn mark(key: &mut ast::Expr, items: &[SelectItem]) {
    let Some(index) = selected_index(without_brackets(key), items) else { return };
    let mark = match &items[index] {
        SelectItem::ExprWithAlias { alias, .. } => format!("{MARK_OF_NAME}{}", folded(alias)),
        _ if are_single_columns(&items[..=index]) => format!("{MARK_OF_INDEX}{index}"),
        _ => return,
    };
    *key = ast::Expr::value(Value::Placeholder(mark));
}

fn without_brackets(mut key: &ast::Expr) -> &ast::Expr {
    while let ast::Expr::Nested(inner) = key {
        key = inner;
    }
    key
}

/// The item of the select list that a key names, by its position, its alias or its expression.
fn selected_index(key: &ast::Expr, items: &[SelectItem]) -> Option<usize> {
    if let Some(Value::Number(digits, _)) = literal(key) {
        let position: usize = digits.parse().ok()?;
        if !are_single_columns(items.get(..position)?) {
            return None;
        }
        // Positions count from 1.
        return position.checked_sub(1);
    }

    items.iter().position(|item| match (key, item) {
        (ast::Expr::Identifier(name), SelectItem::ExprWithAlias { alias, .. }) => {
            folded(name) == folded(alias)
        }
        (ast::Expr::Identifier(_), _) => false,
        (_, SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) => expr == key,
        _ => false,
    })
}

/// A wildcard and `unnest` of a struct may stand for several columns.
fn are_single_columns(items: &[SelectItem]) -> bool {
    items.iter().all(|item| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
            !matches!(expr, ast::Expr::Function(call) if name_among(call, &["unnest"]).is_some())
        }
        _ => false,
    })
}
