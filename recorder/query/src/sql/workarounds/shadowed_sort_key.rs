//! Sorts by a table's column whose name the result gives to something else, as in
//! `SELECT date_trunc('day', time) AS time … ORDER BY t.time`.
//!
//! DataFusion selects the key beside the result, and then refuses the two columns of one name. Here
//! it is selected under another name, and left out again after the sort.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::execution::SessionState;
use datafusion::sql::sqlparser::ast::{
    Distinct, ExcludeSelectItem, Expr, Function, GroupByExpr, Ident, ObjectName, OrderByKind,
    PipeOperator, Query, Select, SelectItem, SetExpr, Statement, VisitorMut,
    WildcardAdditionalOptions,
};

use crate::sql::walk::{self, visit_expressions};

pub(crate) fn rename_sort_keys(statement: &mut Statement, state: &SessionState) {
    let _ = walk::visit_mut(statement, &mut SortKeyRenamer { state });
}

struct SortKeyRenamer<'a> {
    state: &'a SessionState,
}

impl VisitorMut for SortKeyRenamer<'_> {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if let SetExpr::Select(select) = &mut *query.body
            && let Some(OrderByKind::Expressions(keys)) =
                query.order_by.as_mut().map(|order| &mut order.kind)
            && takes_more_columns(select)
        {
            let mut added = Vec::new();
            for key in keys {
                if is_shadowed(&key.expr, select, self.state) {
                    let alias = Ident::with_quote('"', format!("sort key {}", added.len()));
                    let expr = std::mem::replace(&mut key.expr, Expr::Identifier(alias.clone()));
                    added.push(ObjectName::from(vec![alias.clone()]));
                    select.projection.push(SelectItem::ExprWithAlias { expr, alias });
                }
            }
            if !added.is_empty() {
                query.pipe_operators.insert(0, select_all_except(added));
            }
        }
        ControlFlow::Continue(())
    }
}

/// `|> SELECT * EXCLUDE (columns)`, which the planner applies after the query's `ORDER BY`.
fn select_all_except(columns: Vec<ObjectName>) -> PipeOperator {
    let options = WildcardAdditionalOptions {
        opt_exclude: Some(ExcludeSelectItem::Multiple(columns)),
        ..Default::default()
    };
    PipeOperator::Select { exprs: vec![SelectItem::Wildcard(options)] }
}

/// With `DISTINCT` or `GROUP BY ALL`, another column would change the rows.
fn takes_more_columns(select: &Select) -> bool {
    matches!(select.distinct, None | Some(Distinct::All))
        && !matches!(select.group_by, GroupByExpr::All(_))
}

/// Whether a key is not selected, and reads a table's column whose name is an alias.
fn is_shadowed(key: &Expr, select: &Select, state: &SessionState) -> bool {
    let mut aliases = Vec::new();
    for item in &select.projection {
        if let SelectItem::ExprWithAlias { expr, alias } = item {
            if expr == key {
                return false;
            }
            aliases.push(&alias.value);
        }
    }
    reads_shadowed_column(key, &aliases, state)
}

/// Whether a key certainly reads only columns of tables, of which one has the name of an alias.
fn reads_shadowed_column(key: &Expr, aliases: &[&String], state: &SessionState) -> bool {
    let is_alias =
        |name: &Ident| aliases.iter().any(|alias| alias.eq_ignore_ascii_case(&name.value));
    let mut has_alias = false;
    // An aggregate reads the table's columns, whatever the aliases are. The visit reaches a call
    // before its arguments, which are remembered by address: an equal name may also stand outside.
    let mut aggregated_parts: HashSet<*const Expr> = HashSet::new();
    let search = visit_expressions(key, |part| {
        match part {
            Expr::Function(call) if is_aggregate(call, state) => {
                let _ = visit_expressions(call, |inner| {
                    aggregated_parts.insert(inner);
                    ControlFlow::<()>::Continue(())
                });
            }
            Expr::Identifier(name) if aggregated_parts.contains(&std::ptr::from_ref(part)) => {
                has_alias |= is_alias(name);
            }
            // Any other bare name may be a column of the result, which the select list cannot read.
            Expr::Identifier(_) => return ControlFlow::Break(()),
            Expr::CompoundIdentifier(parts) => has_alias |= parts.last().is_some_and(is_alias),
            _ => {}
        }
        ControlFlow::Continue(())
    });
    has_alias && search.is_continue()
}

fn is_aggregate(call: &Function, state: &SessionState) -> bool {
    call.over.is_none()
        && state.aggregate_functions().contains_key(&call.name.to_string().to_lowercase())
}
