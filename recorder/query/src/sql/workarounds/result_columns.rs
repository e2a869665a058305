//! Makes `ORDER BY` use the column of the result that it names.
//!
//! DataFusion looks such a name up once more among the columns that the result is computed from. In
//! `SELECT time::date AS day, max(time) AS time … GROUP BY 1 ORDER BY time` it finds the key of the groups, and sorts by `day`. So the
//! syntax tree gets a parameter in place of the name, and the plan gets the column.

use std::ops::ControlFlow;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast::{
    self, Distinct, OrderByKind, Query, SelectItem, SetExpr, Statement, Value, VisitMut, VisitorMut,
};

use crate::sql::macros::name_among;
use crate::sql::syntax::nodes::{folded, literal, number};

/// The column's name follows. No statement can contain this, since the name of a parameter has no space.
const MARK: &str = "$result column ";

pub(crate) fn mark_result_columns(statement: &mut Statement) {
    let _ = statement.visit(&mut SortKeyMarker);
}

pub(crate) fn resolve_result_columns(plan: LogicalPlan) -> Result<LogicalPlan> {
    let resolved = plan.transform_up_with_subqueries(|node| match node {
        LogicalPlan::Sort(_) => node.map_expressions(|key| Ok(resolve(key))),
        other => Ok(Transformed::no(other)),
    });
    resolved.data()
}

fn resolve(key: Expr) -> Transformed<Expr> {
    if let Expr::Placeholder(parameter) = &key
        && let Some(name) = parameter.id.strip_prefix(MARK)
    {
        return Transformed::yes(Expr::Column(Column::new_unqualified(name)));
    }
    Transformed::no(key)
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

fn mark(key: &mut ast::Expr, items: &[SelectItem]) {
    let Some(index) = index_of(key, items) else { return };
    if let SelectItem::ExprWithAlias { alias, .. } = &items[index] {
        *key = ast::Expr::value(Value::Placeholder(format!("{MARK}{}", folded(alias))));
    } else if are_single_columns(&items[..=index]) {
        // After `DISTINCT`, DataFusion does not find a selected expression again if it reads a column that is not selected.
        *key = number(index as u64 + 1);
    }
}

/// The item of the select list that a key names, by its position, its alias or its expression.
fn index_of(key: &ast::Expr, items: &[SelectItem]) -> Option<usize> {
    if let Some(Value::Number(digits, _)) = literal(key) {
        let position: usize = digits.parse().ok()?;
        if !are_single_columns(items.get(..position)?) {
            return None;
        }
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
