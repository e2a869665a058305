//! Reads and builds small nodes of the syntax tree.

use datafusion::sql::planner::IdentNormalizer;
use datafusion::sql::sqlparser::ast::{Expr, Ident, Value};

pub fn literal(expr: &Expr) -> Option<&Value> {
    if let Expr::Value(literal) = expr { Some(&literal.value) } else { None }
}

pub fn number(value: u64) -> Expr {
    Expr::value(Value::Number(value.to_string(), false))
}

/// Moves an expression out of a node that is about to be replaced.
pub fn take(expr: &mut Expr) -> Expr {
    std::mem::replace(expr, Expr::value(Value::Null))
}

/// A name as the planner compares it: in lower case, unless it is quoted.
pub fn folded(name: &Ident) -> String {
    IdentNormalizer::new(true).normalize(name.clone())
}
