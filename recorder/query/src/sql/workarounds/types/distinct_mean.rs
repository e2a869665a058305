//! Lets `avg(DISTINCT n)` tell large integers apart. DataFusion converts them to floats first, and neighbours beyond 2^53 then count once.
//!
//! Before coercion the argument gets a mark, since the added cast could not be told from one that the user wrote. `span_aggregates` then
//! divides the exact sum by the count.

use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::functions_aggregate::average::Avg;
use datafusion::logical_expr::{Expr, ExprSchemable};

use super::interval_sums::aggregate_call;
use super::span_aggregates::parts_of_call;
use crate::sql::kernel::{CallTypes, Kernel};

pub(super) static MARK: Kernel =
    Kernel::new("distinct_integer", "an integer", types, |arrays, to| Ok(cast(&arrays[0], to)?));

pub(super) fn mark(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let is_distinct = parts_of_call(&expr).is_some_and(|(_, _, is_distinct)| is_distinct);
    if is_distinct
        && let Some((function, argument)) = aggregate_call(&mut expr)
        && function.inner().is::<Avg>()
        && matches!(argument.get_type(schema), Ok(DataType::Int64 | DataType::UInt64))
    {
        *argument = MARK.call([std::mem::take(argument)]);
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

fn types(types: &[DataType]) -> Option<CallTypes> {
    let [ty] = types else { return None };
    ty.is_integer().then(|| CallTypes::new(types, DataType::Float64))
}
