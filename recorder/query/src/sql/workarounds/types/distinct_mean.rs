//! Lets `avg(DISTINCT n)` tell large integers apart. DataFusion converts them to floats first, and
//! neighbours beyond 2^53 then count once.
//!
//! Before coercion the argument gets a mark, since the added cast could not be told from one that
//! the user wrote. `span_aggregates` then divides the exact sum by the count.

use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::functions_aggregate::average::Avg;
use datafusion::logical_expr::{Expr, ExprSchemable};

use super::aggregate_calls::{AggregateCall, unary_aggregate_mut};
use crate::sql::kernel::{CallTypes, Kernel};

/// The mark is a function that casts an integer to a float, so that coercion adds no cast itself.
pub(super) static MARK: Kernel =
    Kernel::new("distinct_integer", "an integer", call_types, |arrays, to| {
        Ok(cast(&arrays[0], to)?)
    });

pub(super) fn mark(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let is_distinct = AggregateCall::of(&expr).is_some_and(|call| call.is_distinct);
    if is_distinct
        && let Some((function, argument)) = unary_aggregate_mut(&mut expr)
        && function.inner().is::<Avg>()
        && matches!(argument.get_type(schema), Ok(DataType::Int64 | DataType::UInt64))
    {
        *argument = MARK.call([std::mem::take(argument)]);
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let [ty] = types else { return None };
    ty.is_integer().then(|| CallTypes::new(types, DataType::Float64))
}
