//! Questions about plans and expressions that several corrections ask.

use std::sync::Arc;

use datafusion::common::DFSchemaRef;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{LogicalPlan, ScalarUDFImpl};

/// The columns that the expressions of a node can read.
pub(super) fn input_schema(node: &LogicalPlan) -> DFSchemaRef {
    match node.inputs()[..] {
        [input] => input.schema().clone(),
        ref inputs => Arc::new(merge_schema(inputs)),
    }
}

pub(super) fn calls<F: ScalarUDFImpl>(call: &ScalarFunction) -> bool {
    call.func.inner().is::<F>()
}
