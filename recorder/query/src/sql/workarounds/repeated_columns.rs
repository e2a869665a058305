//! Lets a statement select a column twice, as `SELECT sym, *` does.
//!
//! DataFusion refuses two columns of one name, and a JSON row could not hold them either. Such a statement is planned again, with a
//! number after the name of each repetition.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::common::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Select, SelectItem, SelectItemQualifiedWildcardKind, VisitMut, VisitorMut,
};

use super::false_keys;
use crate::sql::names;
use crate::sql::syntax::nodes::take;

pub(crate) async fn plan_statement(
    state: &mut SessionState,
    statement: Statement,
) -> Result<LogicalPlan> {
    let numbered = with_numbered_repetitions(&statement);
    let usual = Box::pin(false_keys::plan_statement(state, statement)).await;
    match (usual, numbered) {
        (Err(_), Some(numbered)) => Box::pin(false_keys::plan_statement(state, numbered)).await,
        (usual, _) => usual,
    }
}

/// `None` if no column may be selected twice.
fn with_numbered_repetitions(statement: &Statement) -> Option<Statement> {
    let mut numbered = statement.clone();
    let mut namer = RepetitionNamer { has_named: false };
    let _ = names::inner(&mut numbered)?.visit(&mut namer);
    namer.has_named.then_some(numbered)
}

struct RepetitionNamer {
    has_named: bool,
}

impl VisitorMut for RepetitionNamer {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let wildcards: Vec<SelectItem> =
            select.projection.iter().filter(|item| is_wildcard(item)).cloned().collect();
        let mut seen: HashMap<String, usize> = HashMap::new();
        for item in &mut select.projection {
            let (expr, name, is_in_wildcard) = match item {
                SelectItem::UnnamedExpr(expr) => {
                    let is_in_wildcard = wildcards.iter().any(|wildcard| includes(wildcard, expr));
                    let name = name_of(expr);
                    (expr, name, is_in_wildcard)
                }
                // A call such as `last(bid)` has been given its own text as an alias.
                SelectItem::ExprWithAlias { expr, alias } => (expr, alias.value.clone(), false),
                _ => continue,
            };
            let written = format!("{expr} AS {name}");
            let earlier = seen.entry(written).or_insert(usize::from(is_in_wildcard));
            if *earlier > 0 {
                let alias = Ident::with_quote('"', format!("{name}_{earlier}"));
                *item = SelectItem::ExprWithAlias { expr: take(expr), alias };
                self.has_named = true;
            }
            *earlier += 1;
        }
        ControlFlow::Continue(())
    }
}

fn is_wildcard(item: &SelectItem) -> bool {
    matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))
}

/// Whether an expression looks like one of the columns that a wildcard stands for.
fn includes(wildcard: &SelectItem, expr: &Expr) -> bool {
    match (wildcard, expr) {
        (_, Expr::Identifier(_)) | (SelectItem::Wildcard(_), Expr::CompoundIdentifier(_)) => true,
        (
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(table), _),
            Expr::CompoundIdentifier(parts),
        ) => table.0.last().and_then(|part| part.as_ident()) == parts.iter().nth_back(1),
        _ => false,
    }
}

fn name_of(expr: &Expr) -> String {
    match expr {
        Expr::Identifier(name) => name.value.clone(),
        Expr::CompoundIdentifier(parts) if !parts.is_empty() => {
            parts[parts.len() - 1].value.clone()
        }
        _ => expr.to_string(),
    }
}
