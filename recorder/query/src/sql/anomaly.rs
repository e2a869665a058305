//! `anomaly_score`: each row's score from the detector of `tidewire detect`.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, TimestampNanosecondType,
};
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{
    PartitionEvaluatorArgs, WindowFunctionSimplification, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{PartitionEvaluator, Signature, Volatility, WindowUDFImpl};
use tidewire_novelty::{DEFAULT_SENSITIVITY, FieldOptions, Watch};

use crate::source::time_type;
use crate::sql::SECOND;
use crate::sql::functions::{is_time, pass_order_time};

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    signature: Signature,
}

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = Signature::user_defined(Volatility::Immutable);
    registry.register_udwf(Arc::new(Function { signature }.into())).map(drop)
}

impl WindowUDFImpl for Function {
    fn name(&self) -> &str {
        "anomaly_score"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, kinds: &[DataType]) -> Result<Vec<DataType>> {
        let is_number = |kind: &&DataType| kind.is_numeric() || kind.is_null();
        let mut rest = kinds.iter().peekable();
        let value = rest.next_if(|kind| is_number(kind) || **kind == DataType::Boolean);
        let time = rest.next_if(|kind| is_time(kind)).cloned();
        let sensitivity = rest.next_if(is_number).map(|_| DataType::Float64);
        if value.is_none() || rest.next().is_some() {
            return plan_err!(
                "anomaly_score takes a number, then optionally a time and the false alarms a day, such as anomaly_score(celsius, 0.1)"
            );
        }
        Ok([Some(DataType::Float64), time, sensitivity].into_iter().flatten().collect())
    }

    fn simplify(&self) -> Option<WindowFunctionSimplification> {
        Some(pass_order_time())
    }

    fn partition_evaluator(
        &self,
        _: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(Evaluator))
    }

    fn field(&self, own: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Field::new(own.name(), DataType::Float64, true).into())
    }
}

#[derive(Debug)]
struct Evaluator;

impl PartitionEvaluator for Evaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let times: Vec<Option<i64>> = match columns.iter().find(|it| is_time(it.data_type())) {
            Some(times) => cast(times, &time_type())?
                .as_primitive::<TimestampNanosecondType>()
                .iter()
                .collect(),
            None => (0..rows as i64).map(|row| Some(row * SECOND)).collect(),
        };
        let mut watch =
            Watch::new(1, FieldOptions::default()).with_alarms(sensitivity(&columns[1..])?);
        let values = columns[0].as_primitive::<Float64Type>();
        let scores = values.iter().zip(times).map(|(value, time)| {
            let value = value.unwrap_or(f64::NAN);
            watch.push(time?, &[value]);
            // A missing value has a score only if its absence is a finding.
            Some(watch.scores()[0]).filter(|score| value.is_finite() || *score >= 1.0)
        });
        Ok(Arc::new(scores.collect::<Float64Array>()))
    }
}

/// The false alarms a day, from the arguments after the value.
fn sensitivity(arguments: &[ArrayRef]) -> Result<f64> {
    let column = arguments.iter().find_map(|it| it.as_primitive_opt::<Float64Type>());
    let Some(column) = column.filter(|it| !it.is_empty()) else { return Ok(DEFAULT_SENSITIVITY) };
    let first = column.value(0);
    if first > 0.0 && first.is_finite() && column.iter().all(|it| it == Some(first)) {
        return Ok(first);
    }
    plan_err!("the false alarms a day of anomaly_score must be one number above 0, such as 0.1")
}
