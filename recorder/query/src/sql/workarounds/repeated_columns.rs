//! Lets a statement select a column twice, as `SELECT sym, *` does.
//!
//! DataFusion refuses two columns of one name, and a JSON row could not hold them either. Such a
//! statement is planned again, with a number after the name of each repetition.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::common::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Ident, Select, SelectItem, SelectItemQualifiedWildcardKind, VisitorMut,
};

use super::false_keys;
use crate::sql::names;
use crate::sql::syntax::nodes::take;
use crate::sql::walk;

/// Plans a statement with all workarounds that may need a second attempt. This is the outermost of
/// them. Repetitions get names such as `sym_1` only if the statement fails as it is written.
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
    let _ = walk::visit_mut(names::syntax_tree(&mut numbered)?, &mut namer);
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
        let mut occurrences: HashMap<String, usize> = HashMap::new();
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

            // A wildcard counts as the first occurrence, wherever it stands, since its columns
            // cannot be given an alias.
            let written = format!("{expr} AS {name}");
            let earlier = occurrences.entry(written).or_insert(usize::from(is_in_wildcard));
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
        ) => {
            let wildcard_table = table.0.last().and_then(|part| part.as_ident());
            let column_table = parts.iter().nth_back(1);
            wildcard_table == column_table
        }

        _ => false,
    }
}

fn name_of(expr: &Expr) -> String {
    match expr {
        Expr::Identifier(name) => name.value.clone(),
        Expr::CompoundIdentifier(parts) if let Some(name) = parts.last() => name.value.clone(),
        _ => expr.to_string(),
    }
}
