//! Finishes the translations that need to know the columns: `ORDER BY ALL`, and
//! `ASOF JOIN … USING`.
//!
//! The syntax tree gets a *mark* that no statement can contain. The planner carries it into the
//! logical plan, where it is replaced.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, Sort};
use datafusion::sql::sqlparser::ast;

use super::asof;

/// The mark of `ORDER BY ALL` is a parameter. The name of a real one cannot have a space.
const ALL_COLUMNS: &str = "$all columns";

/// The sort key of `ORDER BY ALL`.
pub(super) fn all_columns() -> ast::Expr {
    ast::Expr::value(ast::Value::Placeholder(ALL_COLUMNS.to_owned()))
}

/// Replaces the mark of one node, if it has any.
pub(super) fn replace(node: LogicalPlan, state: &SessionState) -> Result<Transformed<LogicalPlan>> {
    match node {
        LogicalPlan::Sort(sort) if is_by_all_columns(&sort) => {
            Ok(Transformed::yes(sort_by_all_columns(sort)))
        }
        LogicalPlan::Join(join) if asof::has_time_in_using(&join) => {
            Ok(Transformed::yes(LogicalPlan::Join(asof::compare_last_key(join, state)?)))
        }
        other => Ok(Transformed::no(other)),
    }
}

fn is_by_all_columns(sort: &Sort) -> bool {
    let [key] = &sort.expr[..] else { return false };
    matches!(&key.expr, Expr::Placeholder(parameter) if parameter.id == ALL_COLUMNS)
}

fn sort_by_all_columns(sort: Sort) -> LogicalPlan {
    let columns = sort.input.schema().columns();
    if columns.is_empty() {
        return Arc::unwrap_or_clone(sort.input);
    }
    let keys = columns.into_iter().map(|column| sort.expr[0].with_expr(Expr::Column(column)));
    LogicalPlan::Sort(Sort { expr: keys.collect(), input: sort.input, fetch: sort.fetch })
}
