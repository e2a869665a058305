//! Keeps the condition of a join of which one side has been simplified to a constant.
//!
//! DataFusion takes inner joins apart to order them anew, and puts back only the keys that read a
//! column of each side.

use datafusion::logical_expr::{Expr, LogicalPlan};

/// Whether a node is a join that would lose a key. The rule `EliminateCrossJoin` is skipped for a
/// plan that has one.
pub(super) fn has_constant_key(node: &LogicalPlan) -> bool {
    let LogicalPlan::Join(join) = node else { return false };
    let reads_both_sides =
        |(left, right): &(Expr, Expr)| left.any_column_refs() && right.any_column_refs();
    !join.on.iter().all(reads_both_sides)
}
