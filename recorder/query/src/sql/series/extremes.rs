//! Corrections of DataFusion's `min` and `max`. Over a sliding frame, they keep the last result when the frame has only NULLs. In groups,
//! they forget the values before a NaN, and return the largest finite number for an infinity.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::{filter, is_not_null};
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, FieldRef, Float32Type, Float64Type,
};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, GroupsAccumulator, ReversedUDAF,
    SetMonotonicity, Signature, StatisticsArgs,
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::prim_op::PrimitiveGroupsAccumulator;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for name in ["min", "max"] {
        registry.register_udaf(Arc::new(Extreme(registry.udaf(name)?).into()))?;
    }
    Ok(())
}

/// Wraps DataFusion's function.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Extreme(Arc<AggregateUDF>);

/// NaN is greater than any number, as in comparisons.
fn of_floats<T: ArrowPrimitiveType + Send>(is_max: bool) -> Box<dyn GroupsAccumulator>
where
    T::Native: From<f32> + Into<f64>,
{
    fn is_greater(one: impl Into<f64>, other: impl Into<f64>) -> bool {
        let (one, other) = (one.into(), other.into());
        one > other || one.is_nan()
    }
    if is_max {
        let keep = |max: &mut T::Native, new| *max = if is_greater(new, *max) { new } else { *max };
        Box::new(
            PrimitiveGroupsAccumulator::<T, _>::new(&T::DATA_TYPE, keep)
                .with_starting_value(f32::NEG_INFINITY.into()),
        )
    } else {
        let keep = |min: &mut T::Native, new| *min = if is_greater(*min, new) { new } else { *min };
        Box::new(
            PrimitiveGroupsAccumulator::<T, _>::new(&T::DATA_TYPE, keep)
                .with_starting_value(f32::NAN.into()),
        )
    }
}

impl AggregateUDFImpl for Extreme {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn signature(&self) -> &Signature {
        self.0.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.0.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.0.return_type(types)
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        self.0.accumulator(args)
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        self.0.state_fields(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        self.0.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match args.return_type() {
            DataType::Float32 => Ok(of_floats::<Float32Type>(self.name() == "max")),
            DataType::Float64 => Ok(of_floats::<Float64Type>(self.name() == "max")),
            _ => self.0.create_groups_accumulator(args),
        }
    }

    fn is_descending(&self) -> Option<bool> {
        self.0.is_descending()
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.0.order_sensitivity()
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        self.0.reverse_udf()
    }

    fn value_from_stats(&self, args: &StatisticsArgs<'_>) -> Option<ScalarValue> {
        self.0.value_from_stats(args)
    }

    fn set_monotonicity(&self, ty: &DataType) -> SetMonotonicity {
        self.0.inner().set_monotonicity(ty)
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.0.documentation()
    }

    fn create_sliding_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> Result<Box<dyn Accumulator>> {
        let null = ScalarValue::try_from(args.return_type())?;
        Ok(Box::new(WithoutNulls {
            inner: self.0.create_sliding_accumulator(args)?,
            values: 0,
            null,
        }))
    }
}

#[derive(Debug)]
struct WithoutNulls {
    inner: Box<dyn Accumulator>,
    /// In the frame.
    values: usize,
    null: ScalarValue,
}

fn values(column: &ArrayRef) -> Result<ArrayRef> {
    Ok(if column.logical_null_count() == 0 {
        column.clone()
    } else {
        filter(column, &is_not_null(column)?)?
    })
}

impl Accumulator for WithoutNulls {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let values = values(&columns[0])?;
        self.values += values.len();
        self.inner.update_batch(&[values])
    }

    fn retract_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        let values = values(&columns[0])?;
        self.values -= values.len();
        self.inner.retract_batch(&[values])
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        if self.values == 0 { Ok(self.null.clone()) } else { self.inner.evaluate() }
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.inner.size()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        Ok(vec![self.evaluate()?])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.update_batch(states)
    }
}
