//! Makes the keys of `DISTINCT ON` match the first keys of `ORDER BY`, as DataFusion demands.
//!
//! It plans the former without the types of the columns that are not selected, so they may differ
//! from the same keys in `ORDER BY`. It also demands one order of the keys in both. So the keys are
//! hidden behind a parameter, the *mark*, while the statement is planned:
//!
//! ```text
//! written:   DISTINCT ON (b, a) … ORDER BY a, b, time
//! marked:    DISTINCT ON (mark) … ORDER BY mark, a, b, time
//! resolved:  DISTINCT ON (a, b) … ORDER BY a, b, time
//! ```

use std::ops::ControlFlow;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{Distinct, DistinctOn, Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast::{
    self, OrderByExpr, OrderByKind, Query, SetExpr, Statement, Value, VisitorMut,
};

use crate::sql::walk::{self, transform_up_with_subqueries};

/// The name of the mark, which the number of keys follows. No statement can contain this, since the
/// name of a parameter has no space.
const MARK: &str = "$distinct keys ";

/// Runs before planning. The plan must then go through [`resolve_distinct_keys`].
pub(crate) fn mark_distinct_keys(statement: &mut Statement) {
    let _ = walk::visit_mut(statement, &mut DistinctKeyMarker);
}

pub(crate) fn resolve_distinct_keys(plan: LogicalPlan) -> Result<LogicalPlan> {
    let resolved = transform_up_with_subqueries(plan, |mut node| {
        let is_changed = match &mut node {
            LogicalPlan::Distinct(Distinct::On(distinct)) => resolve(distinct),
            _ => false,
        };
        Ok(Transformed::new_transformed(node, is_changed))
    });
    resolved.data()
}

/// Replaces the mark by the keys that follow it in `ORDER BY`. Returns whether there was a mark.
fn resolve(distinct: &mut DistinctOn) -> bool {
    let Some(count) = marked_key_count(&distinct.on_expr) else { return false };
    let Some(order) = &mut distinct.sort_expr else { return false };
    order.remove(0);
    distinct.on_expr = order[..count].iter().map(|key| key.expr.clone()).collect();
    true
}

fn marked_key_count(keys: &[Expr]) -> Option<usize> {
    let [Expr::Placeholder(parameter)] = keys else { return None };
    parameter.id.strip_prefix(MARK)?.parse().ok()
}

struct DistinctKeyMarker;

impl VisitorMut for DistinctKeyMarker {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if let SetExpr::Select(select) = &mut *query.body
            && let Some(ast::Distinct::On(keys)) = &mut select.distinct
            && let Some(order) = &mut query.order_by
            && let OrderByKind::Expressions(order) = &mut order.kind
            && begins_with(order, keys)
        {
            let mark = ast::Expr::value(Value::Placeholder(format!("{MARK}{}", keys.len())));
            order.insert(0, OrderByExpr { expr: mark.clone(), ..order[0].clone() });
            *keys = vec![mark];
        }
        ControlFlow::Continue(())
    }
}

/// Whether the first keys of an order are these, in any sequence.
fn begins_with(order: &[OrderByExpr], keys: &[ast::Expr]) -> bool {
    let Some(first) = order.get(..keys.len()) else { return false };
    !keys.is_empty()
        && first.iter().all(|sort_key| keys.contains(&sort_key.expr))
        && keys.iter().all(|key| first.iter().any(|sort_key| sort_key.expr == *key))
}
