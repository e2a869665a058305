//! Keeps `ORDER BY` and `DISTINCT` from relying on which columns DataFusion takes to be unique.
//!
//! It knows that the keys of an aggregate are. But it moves that knowledge to the wrong column if a computed one is selected before
//! them, and for `DISTINCT` it keeps it through a join. Then it drops further sort keys, or the `DISTINCT`.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::{Aggregate, Distinct, Expr, LogicalPlan};

use super::optimizer::Decision;

pub(super) fn keep_sort_keys(plan: &LogicalPlan) -> Result<Decision> {
    Ok(Decision::skip_if(matches!(plan, LogicalPlan::Sort(sort) if has_keys(&sort.input))))
}

pub(super) fn keep_distinct(plan: &LogicalPlan) -> Result<Decision> {
    let LogicalPlan::Distinct(Distinct::All(input)) = plan else { return Ok(Decision::Apply) };
    if !has_keys(input) {
        return Ok(Decision::Apply);
    }
    let columns = input.schema().iter().map(Expr::from).collect();
    let groups = Aggregate::try_new(Arc::clone(input), columns, Vec::new())?;
    Ok(Decision::Replace(Box::new(LogicalPlan::Aggregate(groups))))
}

fn has_keys(plan: &LogicalPlan) -> bool {
    !plan.schema().functional_dependencies().is_empty()
}
