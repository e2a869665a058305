//! Finds in the syntax tree where a statement needs lists.
//!
//! The sequences of a topic are JSON text by default. They become lists as the operands of
//! `unnest`, `ANY` and `ALL`, and in the whole result with `SETTINGS lists = true`.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Statement, Value,
};

use super::convert::IF_SEQUENCE;
use crate::error::QueryError;
use crate::sql::syntax::nodes::{call, name_among, take};
use crate::sql::walk::visit_expressions_mut;

/// Whether a statement asks for lists in its result. Any other setting adds a note for the user.
pub(crate) fn wants_lists(
    statement: &Statement,
    notes: &mut Vec<String>,
) -> Result<bool, QueryError> {
    let Statement::Query(query) = statement else { return Ok(false) };
    let (settings, others): (Vec<_>, Vec<_>) = query
        .settings
        .iter()
        .flatten()
        .partition(|setting| setting.key.value.eq_ignore_ascii_case("lists"));
    if let Some(other) = others.first() {
        notes.push(format!("the setting {} has no effect: the only one is lists", other.key));
    }
    match settings.last().map(|setting| &setting.value) {
        None => Ok(false),
        Some(Expr::Value(value)) if let Value::Boolean(wants) = value.value => Ok(wants),
        Some(other) => {
            Err(QueryError::Plan(format!("the setting lists is true or false, not {other}")))
        }
    }
}

/// Lets `unnest`, `ANY` and `ALL` take the text of a sequence.
pub(crate) fn wrap_operands(statement: &mut Statement) {
    let _: ControlFlow<()> = visit_expressions_mut(statement, |expr| {
        if let Some(operand) = list_operand(expr)
            && !is_unnest(operand)
            && !matches!(operand, Expr::Subquery(_))
        {
            // Types are not known yet, so this call converts only what turns out to be a sequence.
            *operand = Expr::Function(call(IF_SEQUENCE, [take(operand)]));
        }
        ControlFlow::Continue(())
    });
}

/// The operand of `unnest`, `ANY` or `ALL`.
fn list_operand(expr: &mut Expr) -> Option<&mut Expr> {
    let is_unnest = is_unnest(expr);
    match expr {
        Expr::Function(Function { args: FunctionArguments::List(list), .. }) if is_unnest => {
            match &mut list.args[..] {
                [FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))] => Some(arg),
                _ => None,
            }
        }
        Expr::AnyOp { right, .. } | Expr::AllOp { right, .. } => Some(right),
        _ => None,
    }
}

fn is_unnest(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(call) if name_among(call, &["unnest"]).is_some())
}
