//! Flattens long chains of `AND` or `OR` in the syntax tree.
//!
//! The parser reads `a OR b OR c` as `(a OR b) OR c`, so the tree is as deep as the chain is long.
//! A balanced tree means the same, and stays within the limit on the depth of expressions.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr};

use crate::sql::syntax::nodes::take;

/// Chains with fewer operands keep their shape.
const MIN_BALANCED_OPERANDS: usize = 32;

/// Rebuilds a long chain as an IN list if it compares one column with constants, and otherwise as a
/// balanced tree.
pub(super) fn balance(expr: &mut Expr) {
    let Expr::BinaryOp { op: op @ (BinaryOperator::And | BinaryOperator::Or), .. } = expr else {
        return;
    };
    let op = op.clone();
    let length = chain_length(expr, &op);
    if length < MIN_BALANCED_OPERANDS {
        return;
    }
    let operands = into_operands(take(expr), length);
    *expr = in_list(&op, &operands).unwrap_or_else(|| balanced_tree(&op, operands));
}

/// The number of operands that `op` joins along the left edge of a tree.
fn chain_length(mut chain: &Expr, op: &BinaryOperator) -> usize {
    let mut length = 1;
    while let Expr::BinaryOp { left, op: link, .. } = chain
        && link == op
    {
        chain = left;
        length += 1;
    }
    length
}

/// Takes a chain apart without recursion. The operands are in their written order.
fn into_operands(mut chain: Expr, length: usize) -> Vec<Expr> {
    let mut operands = Vec::new();
    for _ in 1..length {
        let Expr::BinaryOp { left, right, .. } = chain else { break };
        operands.push(*right);
        chain = *left;
    }
    operands.push(chain);
    operands.reverse();
    operands
}

/// Joins neighbours level by level. There must be at least one operand.
fn balanced_tree(op: &BinaryOperator, mut level: Vec<Expr>) -> Expr {
    while level.len() > 1 {
        let mut below = std::mem::take(&mut level).into_iter();
        while let Some(left) = below.next() {
            level.push(match below.next() {
                Some(right) => {
                    Expr::BinaryOp { left: left.into(), op: op.clone(), right: right.into() }
                }
                None => left,
            });
        }
    }
    level.remove(0)
}

/// `a IN (1, 2)` for `a = 1 OR a = 2`, and `a NOT IN (1, 2)` for `a <> 1 AND a <> 2`. The optimiser
/// takes quadratic time for this.
fn in_list(op: &BinaryOperator, operands: &[Expr]) -> Option<Expr> {
    let negated = *op == BinaryOperator::And;
    let comparison = if negated { BinaryOperator::NotEq } else { BinaryOperator::Eq };
    let mut first_column = None;
    let mut first_kind = None;
    let mut list = Vec::new();
    for mut operand in operands {
        while let Expr::Nested(inner) = operand {
            operand = inner;
        }
        let Expr::BinaryOp { left, op, right } = operand else { return None };
        let (Expr::Identifier(_) | Expr::CompoundIdentifier(_), Expr::Value(value)) =
            (&**left, &**right)
        else {
            return None;
        };

        let is_same_column = *first_column.get_or_insert(left) == left;
        // A list has one type for all its values.
        let kind = std::mem::discriminant(&value.value);
        let is_same_kind = *first_kind.get_or_insert(kind) == kind;
        if *op != comparison || !is_same_column || !is_same_kind {
            return None;
        }
        list.push((**right).clone());
    }
    Some(Expr::InList { expr: first_column?.clone(), list, negated })
}
