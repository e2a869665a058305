//! Corrects `min` and `max` of floats with GROUP BY.
//!
//! DataFusion's accumulators for groups forget the values before a NaN, and return the largest
//! finite number for an infinity. Here NaN is the greatest value, as it is in comparisons.

use std::sync::Arc;

use datafusion::arrow::datatypes::{ArrowPrimitiveType, DataType, Float32Type, Float64Type};
use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{AggregateUDF, Expr, GroupsAccumulator};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::prim_op::PrimitiveGroupsAccumulator;

use super::corrected::{AggregateCorrection, corrected};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udaf(Extreme::Min.function())?;
    registry.register_udaf(Extreme::Max.function())?;
    Ok(())
}

/// A call of the corrected `min`, for plans that are not made from SQL.
pub(crate) fn min(value: Expr) -> Expr {
    Extreme::Min.function().call(vec![value])
}

/// A call of the corrected `max`.
pub(crate) fn max(value: Expr) -> Expr {
    Extreme::Max.function().call(vec![value])
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum Extreme {
    Min,
    Max,
}

impl Extreme {
    fn function(self) -> Arc<AggregateUDF> {
        let builtin = if self == Self::Max { max_udaf() } else { min_udaf() };
        corrected(builtin, self)
    }

    fn float_accumulator<T: ArrowPrimitiveType + Send>(&self) -> Box<dyn GroupsAccumulator>
    where
        T::Native: From<f32> + Into<f64>,
    {
        // Each group starts at the opposite end of the order, which for `min` is NaN.
        if *self == Self::Max {
            let keep = |max: &mut T::Native, new| *max = greater(*max, new);
            let groups = PrimitiveGroupsAccumulator::<T, _>::new(&T::DATA_TYPE, keep);
            Box::new(groups.with_starting_value(f32::NEG_INFINITY.into()))
        } else {
            let keep = |min: &mut T::Native, new| *min = lesser(*min, new);
            let groups = PrimitiveGroupsAccumulator::<T, _>::new(&T::DATA_TYPE, keep);
            Box::new(groups.with_starting_value(f32::NAN.into()))
        }
    }
}

pub(crate) fn greater<Float: Copy + Into<f64>>(one: Float, other: Float) -> Float {
    if is_greater(other, one) { other } else { one }
}

pub(crate) fn lesser<Float: Copy + Into<f64>>(one: Float, other: Float) -> Float {
    if is_greater(one, other) { other } else { one }
}

/// NaN is greater than any number, as in comparisons.
fn is_greater(one: impl Into<f64>, other: impl Into<f64>) -> bool {
    let one = one.into();
    one > other.into() || one.is_nan()
}

impl AggregateCorrection for Extreme {
    fn groups_accumulator(&self, args: &AccumulatorArgs<'_>) -> Option<Box<dyn GroupsAccumulator>> {
        match args.return_type() {
            DataType::Float32 => Some(self.float_accumulator::<Float32Type>()),
            DataType::Float64 => Some(self.float_accumulator::<Float64Type>()),
            _ => None,
        }
    }
}
