//! Percentiles and deviations of durations, which DataFusion has only for numbers.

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
        let (inner, signature) =
            (registry.udaf(name)?, Signature::user_defined(Volatility::Immutable));
        registry.register_udaf(Arc::new(WithDurations { inner, signature }.into()))?;
    }
    Ok(())
}

/// Is DataFusion's function, unless the first argument is a duration.
#[derive(Debug, PartialEq, Eq, Hash)]
struct WithDurations {
    inner: Arc<AggregateUDF>,
    signature: Signature,
}

fn is_duration(ty: &DataType) -> bool {
    matches!(ty, DataType::Duration(_))
}

fn number() -> FieldRef {
    Field::new("duration", DataType::Float64, true).into()
}

/// The arguments, with a number in place of the duration.
fn as_numbers(fields: &[FieldRef]) -> Vec<FieldRef> {
    std::iter::once(number()).chain(fields.iter().skip(1).cloned()).collect()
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
        let duration = types.first().filter(|ty| is_duration(ty));
        let fields: Vec<FieldRef> =
            types.iter().map(|ty| Field::new("", ty.clone(), true).into()).collect();
        let fields = if duration.is_some() { as_numbers(&fields) } else { fields };
        let coerced = fields_with_udf(&fields, &*self.inner)?;
        let others = coerced.iter().skip(duration.iter().len()).map(|it| it.data_type());
        Ok(duration.into_iter().chain(others).cloned().collect())
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        if is_duration(&types[0]) { Ok(types[0].clone()) } else { self.inner.return_type(types) }
    }

    fn simplify(&self) -> Option<AggregateFunctionSimplification> {
        let inner = self.inner.simplify()?;
        Some(Box::new(move |call: AggregateFunction, context: &SimplifyContext| match is_duration(
            &context.get_data_type(&call.params.args[0])?,
        ) {
            true => Ok(Expr::AggregateFunction(call)),
            false => inner(call, context),
        }))
    }

    fn state_fields(&self, args: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        if !is_duration(args.return_type()) {
            return self.inner.state_fields(args);
        }
        let input_fields = &as_numbers(args.input_fields);
        self.inner.state_fields(StateFieldsArgs { input_fields, return_field: number(), ..args })
    }

    fn accumulator(&self, args: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        let ty = args.return_type().clone();
        if !is_duration(&ty) {
            return self.inner.accumulator(args);
        }
        let mut exprs = args.exprs.to_vec();
        exprs[0] = Arc::new(Column::new(number().name(), 0));
        let (schema, expr_fields) = (&Schema::new([number()]), &as_numbers(args.expr_fields));
        let args =
            AccumulatorArgs { return_field: number(), schema, exprs: &exprs, expr_fields, ..args };
        Ok(Box::new(Durations { inner: self.inner.accumulator(args)?, ty }))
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

#[derive(Debug)]
struct Durations {
    inner: Box<dyn Accumulator>,
    ty: DataType,
}

fn numbers(columns: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
    let mut columns = columns.to_vec();
    columns[0] = cast(&cast(&columns[0], &DataType::Int64)?, &DataType::Float64)?;
    Ok(columns)
}

impl Accumulator for Durations {
    fn update_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.inner.update_batch(&numbers(columns)?)
    }

    fn retract_batch(&mut self, columns: &[ArrayRef]) -> Result<()> {
        self.inner.retract_batch(&numbers(columns)?)
    }

    fn supports_retract_batch(&self) -> bool {
        self.inner.supports_retract_batch()
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let number =
            if let ScalarValue::Float64(number) = self.inner.evaluate()? { number } else { None };
        ScalarValue::Int64(number.map(|it| it.round() as i64)).cast_to(&self.ty)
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
