//! The window function `anomaly_score(value [, time] [, false alarms a day])`.
//!
//! It runs the detector of `tidewire detect` over each partition of the window, and returns the
//! score of each row. Without a time argument, it uses the time that the window is ordered by.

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
use crate::sql::order_time::pass_order_time;
use crate::sql::temporal::clock::is_timestamp;

/// The score reaches this at least once in each anomaly, and never outside one.
const ANOMALY_THRESHOLD: f64 = 1.0;

#[derive(Debug, PartialEq, Eq, Hash)]
struct AnomalyScore {
    signature: Signature,
}

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = Signature::user_defined(Volatility::Immutable);
    registry.register_udwf(Arc::new(AnomalyScore { signature }.into())).map(drop)
}

impl WindowUDFImpl for AnomalyScore {
    fn name(&self) -> &str {
        "anomaly_score"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let is_number = |ty: &&DataType| ty.is_numeric() || ty.is_null();
        let mut rest = types.iter().peekable();
        let value = rest.next_if(|ty| is_number(ty) || **ty == DataType::Boolean);
        let time = rest.next_if(|ty| is_timestamp(ty)).cloned();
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
        Ok(Box::new(AnomalyEvaluator))
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Field::new(args.name(), DataType::Float64, true).into())
    }
}

#[derive(Debug)]
struct AnomalyEvaluator;

impl PartitionEvaluator for AnomalyEvaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let times = row_times(columns, rows)?;
        let mut watch =
            Watch::new(1, FieldOptions::default()).with_alarms(sensitivity(&columns[1..])?);

        let values = columns[0].as_primitive::<Float64Type>();
        let scores =
            values.iter().zip(times).map(|(value, time)| score_next(&mut watch, time?, value));
        Ok(Arc::new(scores.collect::<Float64Array>()))
    }
}

/// Feeds the next row to the detector, and returns its score.
fn score_next(watch: &mut Watch, time: i64, value: Option<f64>) -> Option<f64> {
    let value = value.unwrap_or(f64::NAN);
    watch.push(time, &[value]);
    let score = watch.scores()[0];
    // A missing value has a score only if its absence is an anomaly.
    (value.is_finite() || score >= ANOMALY_THRESHOLD).then_some(score)
}

/// The time of each row in nanoseconds. Without a time argument, rows count as a second apart.
fn row_times(arguments: &[ArrayRef], rows: usize) -> Result<Vec<Option<i64>>> {
    let Some(times) = arguments.iter().find(|column| is_timestamp(column.data_type())) else {
        return Ok((0..rows as i64).map(|row| Some(row * SECOND)).collect());
    };
    let times = cast(times, &time_type())?;
    Ok(times.as_primitive::<TimestampNanosecondType>().iter().collect())
}

/// The false alarms a day, from the arguments after the value.
fn sensitivity(arguments: &[ArrayRef]) -> Result<f64> {
    let column = arguments.iter().find_map(|column| column.as_primitive_opt::<Float64Type>());
    let Some(column) = column.filter(|column| !column.is_empty()) else {
        return Ok(DEFAULT_SENSITIVITY);
    };
    let first = column.value(0);
    if first > 0.0 && first.is_finite() && column.iter().all(|value| value == Some(first)) {
        return Ok(first);
    }
    plan_err!("the false alarms a day of anomaly_score must be one number above 0, such as 0.1")
}
