//! Keeps DataFusion from replacing an operator with a simpler one that has another result.
//!
//! - `n # n` (exclusive or) becomes 0 and `text ~ '.*'` false, also for NULL.
//! - `price % 1` becomes 0 if the decimal cannot be NULL.
//! - A regular expression without special characters becomes a pattern of `LIKE`, in which a
//!   backslash is special.
//!
//! Before the optimiser runs, the operands are disguised: they get a form with the same value that
//! these simplifications do not recognize.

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
/// This changes no match, but keeps a regular expression from being taken for plain text.
const EMPTY_GROUP: &str = "()";

/// The ways in which a regular expression can match a backslash.
const BACKSLASHES: [&str; 4] = [r"\\", r"\x", r"\u", r"\U"];

pub(super) fn keep_operators(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !has_expression(&node, is_at_risk)? {
        return Ok(Transformed::no(node));
    }
    let schema = input_schema(&node);
    rewrite_expressions(node, |mut expr| {
        let is_changed = is_at_risk(&expr) && disguise_operands(&mut expr, &schema);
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
        // `regexp_like` is simplified to an operator first.
        Expr::ScalarFunction(call) => calls::<RegexpLikeFunc>(call),
        _ => false,
    }
}

/// Disguises the operands of an expression that [`is_at_risk`]. Returns whether it has changed.
fn disguise_operands(expr: &mut Expr, schema: &DFSchema) -> bool {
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
        Expr::BinaryExpr(regex_match) => disguise_pattern(&mut regex_match.right, schema),
        Expr::ScalarFunction(call) => match &mut call.args[..] {
            [_, pattern] => disguise_pattern(pattern, schema),
            [_, pattern, flags] if text_of(flags).is_some() => disguise_pattern(pattern, schema),
            [_, pattern, flags] => {
                // Flags that are NULL would count as none, so they make the pattern NULL.
                let has_flags = flags.clone().is_not_null();
                let cases = vec![(has_flags.into(), std::mem::take(pattern).into())];
                *pattern = Expr::Case(Case::new(None, cases, None));
                disguise_pattern(pattern, schema);
                true
            }
            _ => false,
        },
        _ => false,
    }
}

/// Replaces a regular expression with one that matches the same texts. Returns whether it did.
fn disguise_pattern(pattern: &mut Expr, schema: &DFSchema) -> bool {
    let Some(value) = pattern.as_literal() else {
        return disguise_computed_pattern(pattern, schema);
    };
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

/// The optimiser may find that a computed pattern is a constant. With a group at its end, it
/// simplifies none.
fn disguise_computed_pattern(pattern: &mut Expr, schema: &DFSchema) -> bool {
    let is_text = pattern.get_type(schema).is_ok_and(|ty| ty.is_string());
    if is_text {
        *pattern = binary_expr(std::mem::take(pattern), Operator::StringConcat, lit(EMPTY_GROUP));
    }
    is_text
}
