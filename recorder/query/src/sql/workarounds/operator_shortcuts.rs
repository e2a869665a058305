//! Keeps DataFusion from replacing an operator with a simpler one that has another result.
//!
//! - `n # n` becomes 0 and `text ~ '.*'` false, also for NULL.
//! - `price % 1` becomes 0 if the decimal cannot be NULL.
//! - A regular expression without special characters becomes a pattern of `LIKE`, in which a backslash is special.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::functions::core::expr_fn::{greatest, least};
use datafusion::functions::regex::regexplike::RegexpLikeFunc;
use datafusion::logical_expr::{
    BinaryExpr, Case, Expr, ExprSchemable, LogicalPlan, Operator, binary_expr, lit,
};

use super::inspect::{calls, input_schema};
use crate::sql::hidden::{has_expression, rewrite_expressions};
use crate::sql::temporal::literals::text_of;

const ANY_TEXT: &str = ".*";
const EMPTY_GROUP: &str = "()";

/// The ways in which a regular expression can match a backslash.
const BACKSLASHES: [&str; 4] = [r"\\", r"\x", r"\u", r"\U"];

pub(super) fn keep_operators(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !has_expression(&node, is_at_risk)? {
        return Ok(Transformed::no(node));
    }
    let schema = input_schema(&node);
    rewrite_expressions(node, |mut expr| {
        let is_changed = is_at_risk(&expr) && protect(&mut expr, &schema);
        Ok(Transformed::new_transformed(expr, is_changed))
    })
}

fn is_at_risk(expr: &Expr) -> bool {
    use Operator::{RegexIMatch, RegexMatch, RegexNotIMatch, RegexNotMatch};
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            // The operands may also share a column of an outer query.
            Operator::BitwiseXor => left.as_literal().is_none() && right.as_literal().is_none(),
            Operator::Modulo => !right.any_column_refs(),
            RegexMatch | RegexIMatch | RegexNotMatch | RegexNotIMatch => true,
            _ => false,
        },
        // It is simplified to an operator first.
        Expr::ScalarFunction(call) => calls::<RegexpLikeFunc>(call),
        _ => false,
    }
}

/// Returns whether the expression has changed.
fn protect(expr: &mut Expr, schema: &DFSchema) -> bool {
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::BitwiseXor, right }) => {
            // Each function returns its one argument, and the two make the operands look different.
            **left = greatest(vec![std::mem::take(left)]);
            **right = least(vec![std::mem::take(right)]);
            true
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Modulo, right: _ }) => {
            let is_decimal = left.get_type(schema).is_ok_and(|ty| ty.is_decimal());
            if is_decimal {
                // The result of this function counts as nullable.
                **left = greatest(vec![std::mem::take(left)]);
            }
            is_decimal
        }
        Expr::BinaryExpr(regex_match) => protect_pattern(&mut regex_match.right, schema),
        Expr::ScalarFunction(call) => match &mut call.args[..] {
            [_, pattern] => protect_pattern(pattern, schema),
            [_, pattern, flags] if text_of(flags).is_some() => protect_pattern(pattern, schema),
            [_, pattern, flags] => {
                // Flags that are NULL would count as none.
                let cases =
                    vec![(flags.clone().is_not_null().into(), std::mem::take(pattern).into())];
                *pattern = Expr::Case(Case::new(None, cases, None));
                protect_pattern(pattern, schema);
                true
            }
            _ => false,
        },
        _ => false,
    }
}

/// Replaces a regular expression with one that matches the same texts.
fn protect_pattern(pattern: &mut Expr, schema: &DFSchema) -> bool {
    let Some(value) = pattern.as_literal() else { return protect_computed(pattern, schema) };
    let Some(Some(text)) = value.try_as_str() else { return false };
    let may_match_backslash = BACKSLASHES.iter().any(|escape| text.contains(escape));
    if text == ANY_TEXT {
        *pattern = lit("");
    } else if may_match_backslash && !text.starts_with(EMPTY_GROUP) {
        *pattern = lit(format!("{EMPTY_GROUP}{text}"));
    } else {
        return false;
    }
    true
}

/// The optimiser may find that a computed pattern is a constant. With a group at its end, it simplifies none.
fn protect_computed(pattern: &mut Expr, schema: &DFSchema) -> bool {
    let is_text = pattern.get_type(schema).is_ok_and(|ty| ty.is_string());
    if is_text {
        *pattern = binary_expr(std::mem::take(pattern), Operator::StringConcat, lit(EMPTY_GROUP));
    }
    is_text
}
