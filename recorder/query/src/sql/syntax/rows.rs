//! Comparisons of rows, such as `(time, id) > ('2026-03-09', 7)`.
//!
//! The planner compares them as structs, in which NULL is a value like any other. In SQL, a NULL
//! that decides makes the result NULL.
//!
//! So `(a, b) > (x, y)` is rewritten as `a > x OR (a = x AND b > y)`.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr};

use super::nodes::binary;

/// Splits a comparison of two rows into those of their halves, which the visitor splits in turn.
/// Halves keep the tree of a long row flat.
pub(super) fn split_comparison(left: &Expr, op: &BinaryOperator, right: &Expr) -> Option<Expr> {
    use BinaryOperator as Op;
    let (Expr::Tuple(left), Expr::Tuple(right)) = (left, right) else { return None };
    if left.len() != right.len() || left.len() < 2 {
        return None;
    }

    let middle = left.len() / 2;
    let (left_head, left_tail) = left.split_at(middle);
    let (right_head, right_tail) = right.split_at(middle);

    let tails = compare(left_tail, op.clone(), right_tail);
    let strict = match op {
        Op::Eq => return Some(binary(compare(left_head, Op::Eq, right_head), Op::And, tails)),
        Op::NotEq => return Some(binary(compare(left_head, Op::NotEq, right_head), Op::Or, tails)),
        Op::Lt | Op::LtEq => Op::Lt,
        Op::Gt | Op::GtEq => Op::Gt,
        _ => return None,
    };
    let by_tails = binary(compare(left_head, Op::Eq, right_head), Op::And, tails);
    Some(binary(compare(left_head, strict, right_head), Op::Or, by_tails))
}

fn compare(left: &[Expr], op: BinaryOperator, right: &[Expr]) -> Expr {
    Expr::BinaryOp { left: Box::new(row(left)), op, right: Box::new(row(right)) }
}

fn row(values: &[Expr]) -> Expr {
    match values {
        [only] => Expr::Nested(Box::new(only.clone())),
        _ => Expr::Tuple(values.to_vec()),
    }
}
