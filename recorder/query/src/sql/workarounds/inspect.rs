//! Questions about plans and expressions that several corrections ask.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchemaRef, Result};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan, ScalarUDFImpl};

use crate::sql::walk::apply_with_subqueries;

/// The columns that the expressions of a node can read.
pub(super) fn input_schema(node: &LogicalPlan) -> DFSchemaRef {
    match node.inputs()[..] {
        [input] => input.schema().clone(),
        ref inputs => Arc::new(merge_schema(inputs)),
    }
}

/// A reference to each column of a plan, in order.
pub(crate) fn columns_of(plan: &LogicalPlan) -> Vec<Expr> {
    plan.schema().columns().into_iter().map(Expr::from).collect()
}

/// Whether any node of a plan or of its subqueries passes a test.
pub(super) fn has_node(plan: &LogicalPlan, test: impl Fn(&LogicalPlan) -> bool) -> Result<bool> {
    let search = apply_with_subqueries(plan, |node| {
        Ok(if test(node) { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    })?;
    Ok(search == TreeNodeRecursion::Stop)
}

/// Whether a call is one of the implementation `F`, under any name. A wrapper of `F` does not
/// count.
pub(super) fn calls<F: ScalarUDFImpl>(call: &ScalarFunction) -> bool {
    call.func.inner().is::<F>()
}
