//! Keeps the types of a union's columns current while rewrites change those of its branches.
//!
//! DataFusion keeps the types that the first branch had when it was planned. `price * 1.5` is then
//! still a float, and its union with another decimal gets 15 places.

use std::sync::Arc;

use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::analyzer::type_coercion::coerce_union_schema;

use super::types::admit_interval_sums;

/// Derives the schema of a node from its inputs again.
pub(crate) fn with_current_schema(node: LogicalPlan) -> Result<LogicalPlan> {
    let LogicalPlan::Union(mut union) = node else {
        // An argument of `sum` or `avg` may have become an interval, which their signatures refuse.
        return admit_interval_sums(node)?.recompute_schema();
    };

    // The columns keep their names and get the branches' common types. If there are none, the
    // analyzer reports that.
    if let Ok(common) = coerce_union_schema(&union.inputs) {
        let fields = union.schema.iter().zip(common.fields()).map(|((table, field), typed)| {
            (table.cloned(), Arc::new(typed.as_ref().clone().with_name(field.name())))
        });
        let metadata = union.schema.metadata().clone();
        union.schema = Arc::new(DFSchema::new_with_metadata(fields.collect(), metadata)?);
    }
    Ok(LogicalPlan::Union(union))
}
