//! Percentiles and deviations of durations, which DataFusion has only for numbers.
//!
//! Each such aggregate is registered again in a wrapper. The wrapper hands DataFusion's function
//! the durations as floats, and rounds the result back to a duration.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::function::{
    AccumulatorArgs, AggregateFunctionSimplification, StateFieldsArgs,
};
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Documentation, Expr, GroupsAccumulator, Signature,
    Volatility,
};
use datafusion::physical_expr::expressions::Column;

const FUNCTIONS: [&str; 6] = [
    "median",
    "percentile_cont",
    "approx_median",
    "approx_percentile_cont",
    "stddev",
    "stddev_pop",
];

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for name in FUNCTIONS {
        let inner = registry.udaf(name)?;
        let signature = Signature::user_defined(Volatility::Immutable);
        registry.register_udaf(Arc::new(WithDurations { inner, signature }.into()))?;
    }
    Ok(())
}

/// Behaves exactly like `inner`, unless the first argument is a duration.
#[derive(Debug, PartialEq, Eq, Hash)]
struct WithDurations {
    inner: Arc<AggregateUDF>,
    signature: Signature,
}

fn is_duration(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Duration(_))
}

/// The field that the inner function sees in place of a duration.
fn float_field() -> FieldRef {
    Field::new("duration", DataType::Float64, true).into()
}

/// The arguments, with a number in place of the duration.
fn with_float_field(fields: &[FieldRef]) -> Vec<FieldRef> {
    std::iter::once(float_field()).chain(fields.iter().skip(1).cloned()).collect()
}

impl AggregateUDFImpl for WithDurations {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.inner.documentation()
    }

    fn supports_within_group_clause(&self) -> bool {
        self.inner.supports_within_group_clause()
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.inner.order_sensitivity()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let duration = types.first().filter(|data_type| is_duration(data_type));
        let fields: Vec<FieldRef> =
            types.iter().map(|data_type| Field::new("", data_type.clone(), true).into()).collect();
        let fields = if duration.is_some() { with_float_field(&fields) } else { fields };
        let coerced = fields_with_udf(&fields, &*self.inner)?;

        // The duration keeps its type in the plan. Only the accumulator converts it.
        let others = coerced.iter().skip(usize::from(duration.is_some()));
        let other_types = others.map(|field| field.data_type());
        Ok(duration.into_iter().chain(other_types).cloned().collect())
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        if is_duration(&types[0]) { Ok(types[0].clone()) } else { self.inner.return_type(types) }
    }

    fn simplify(&self) -> Option<AggregateFunctionSimplification> {
        let inner = self.inner.simplify()?;
        Some(Box::new(move |call: AggregateFunction, context: &SimplifyContext| {
            let value_type = context.get_data_type(&call.params.args[0])?;
            if is_duration(&value_type) {
                Ok(Expr::AggregateFunction(call))
            } else {
                inner(call, context)
            }
        }))
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        if !is_duration(args.return_type()) {
            return self.inner.state_fields(args);
        }
        let input_fields = &with_float_field(args.input_fields);
        self.inner.state_fields(StateFieldsArgs {
            input_fields,
            return_field: float_field(),
            ..args
        })
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let data_type = args.return_type().clone();
        if !is_duration(&data_type) {
            return self.inner.accumulator(args);
        }

        // The inner function is told that it reads a column of floats.
        let mut exprs = args.exprs.to_vec();
        exprs[0] = Arc::new(Column::new(float_field().name(), 0));
        let schema = &Schema::new([float_field()]);
        let expr_fields = &with_float_field(args.expr_fields);
        let args = AccumulatorArgs {
            return_field: float_field(),
            schema,
            exprs: &exprs,
            expr_fields,
            ..args
        };
        Ok(Box::new(DurationAccumulator { inner: self.inner.accumulator(args)?, data_type }))
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs<'_>) -> bool {
        !is_duration(args.return_type()) && self.inner.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs<'_>,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        self.inner.create_groups_accumulator(args)
    }
}

/// Feeds durations of `data_type` to an accumulator of floats.
#[derive(Debug)]
struct DurationAccumulator {
    inner: Box<dyn Accumulator>,
    data_type: DataType,
}

/// The arguments, with the durations in the first of them cast to floats.
fn with_float_column(columns: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
    let mut columns = columns.to_vec();
    columns[0] = cast(&cast(&columns[0], &DataType::Int64)?, &DataType::Float64)?;
    Ok(columns)
}

impl Accumulator for DurationAccumulator {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.inner.update_batch(&with_float_column(columns)?)
    }

    fn retract_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.inner.retract_batch(&with_float_column(columns)?)
    }

    fn supports_retract_batch(&self) -> bool {
        self.inner.supports_retract_batch()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let number =
            if let ScalarValue::Float64(number) = self.inner.evaluate()? { number } else { None };
        ScalarValue::Int64(number.map(|number| number.round() as i64)).cast_to(&self.data_type)
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.inner.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.inner.merge_batch(states)
    }

    fn size(&self) -> usize {
        size_of_val(self) + self.inner.size()
    }
}
