//! Sorts by a table's column whose name the result gives to something else, as in `SELECT date_trunc('day', time) AS time … ORDER BY t.time`.
//!
//! DataFusion selects the key beside the result, and then refuses the two columns of one name. Here it is selected under another name, and
//! left out again after the sort.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::execution::SessionState;
use datafusion::sql::sqlparser::ast::{
    Distinct, ExcludeSelectItem, Expr, Function, GroupByExpr, Ident, ObjectName, OrderByKind,
    PipeOperator, Query, Select, SelectItem, SetExpr, Statement, VisitMut, VisitorMut,
    WildcardAdditionalOptions, visit_expressions,
};

pub(crate) fn rename_sort_keys(statement: &mut Statement, state: &SessionState) {
    let _ = statement.visit(&mut SortKeyRenamer { state });
}

struct SortKeyRenamer<'a> {
    state: &'a SessionState,
}

impl VisitorMut for SortKeyRenamer<'_> {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if let SetExpr::Select(select) = &mut *query.body
            && let Some(OrderByKind::Expressions(keys)) =
                query.order_by.as_mut().map(|it| &mut it.kind)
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
                let opt_exclude = Some(ExcludeSelectItem::Multiple(added));
                let rest = SelectItem::Wildcard(WildcardAdditionalOptions {
                    opt_exclude,
                    ..Default::default()
                });
                query.pipe_operators.insert(0, PipeOperator::Select { exprs: vec![rest] });
            }
        }
        ControlFlow::Continue(())
    }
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
    let is_alias = |name: &Ident| aliases.iter().any(|it| it.eq_ignore_ascii_case(&name.value));
    let mut has_alias = false;
    // An aggregate reads the table's columns, whatever the aliases are.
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
            // It may name a column of the result, which the select list cannot read.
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
