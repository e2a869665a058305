//! `sign` of numbers and spans, and `abs` of spans.
//!
//! A *span* is a duration or an interval. An interval has the sign of its whole length, in which a
//! month counts as 30 days.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, BooleanArray};
use datafusion::arrow::compute::kernels::numeric::neg;
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Field, Float64Type};
use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::math::abs;
use datafusion::functions::utils::make_scalar_function;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};

use super::kernel::{CallTypes, Kernel};
use super::temporal::span::{self, span_type};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = Signature::user_defined(Volatility::Immutable);
    registry.register_udf(Arc::new(AbsWithSpans { builtin: abs(), signature }.into()))?;
    registry.register_udf(Arc::new(SIGN.function())).map(drop)
}

static SIGN: Kernel = Kernel::new("sign", "a number, a duration or an interval", sign_types, sign);

/// As in PostgreSQL, the sign of an integer is a float, so that `sum(sign(x)) / count(*)` has a
/// fraction.
fn sign_types(types: &[DataType]) -> Option<CallTypes> {
    match types {
        [DataType::Decimal128(..)] => Some(CallTypes::new(types, DataType::Decimal128(1, 0))),
        [number] if number.is_numeric() || number.is_null() => {
            Some(CallTypes::new([DataType::Float64], DataType::Float64))
        }
        [other] => Some(CallTypes::new([span_type(other)?], DataType::Float64)),
        _ => None,
    }
}

fn sign(arrays: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
    if let Some(decimals) = arrays[0].as_primitive_opt::<Decimal128Type>() {
        let signs = decimals.unary::<_, Decimal128Type>(i128::signum);
        return Ok(Arc::new(signs.with_data_type(result.clone())));
    }
    if let Some(floats) = arrays[0].as_primitive_opt::<Float64Type>() {
        // NaN is neither above nor below zero.
        let sign = |number: f64| f64::from(i8::from(number > 0.0) - i8::from(number < 0.0));
        return Ok(Arc::new(floats.unary::<_, Float64Type>(sign)));
    }
    let signs = span::intervals(&arrays[0])?
        .unary::<_, Float64Type>(|interval| span::length(interval).signum() as f64);
    Ok(Arc::new(signs))
}

/// Replaces DataFusion's `abs`, and passes a call on to it unless the argument is a span.
#[derive(Debug, PartialEq, Eq, Hash)]
struct AbsWithSpans {
    builtin: Arc<ScalarUDF>,
    signature: Signature,
}

impl ScalarUDFImpl for AbsWithSpans {
    fn name(&self) -> &str {
        self.builtin.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.builtin.documentation()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        if let [only] = types
            && let Some(span) = span_type(only)
        {
            return Ok(vec![span]);
        }
        let fields: Vec<_> =
            types.iter().map(|ty| Field::new("", ty.clone(), true).into()).collect();
        let coerced = fields_with_udf(&fields, &*self.builtin)?;
        Ok(coerced.iter().map(|field| field.data_type().clone()).collect())
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.builtin.return_type(types)
    }

    fn simplify(&self, args: Vec<Expr>, context: &SimplifyContext) -> Result<ExprSimplifyResult> {
        Ok(match span_type(&context.get_data_type(&args[0])?) {
            Some(_) => ExprSimplifyResult::Original(args),
            None => ExprSimplifyResult::Simplified(self.builtin.call(args)),
        })
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        match span_type(call.return_type()) {
            Some(_) => make_scalar_function(abs_of_spans, Vec::new())(&call.args),
            None => self.builtin.invoke_with_args(call),
        }
    }
}

fn abs_of_spans(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let intervals = span::intervals(&arrays[0])?;
    let is_negative = BooleanArray::from_unary(&intervals, |interval| span::length(interval) < 0);
    Ok(zip(&is_negative, &neg(&arrays[0])?, &arrays[0])?)
}
