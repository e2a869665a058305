//! Our SQL functions: anomaly scores, forecasts, hopping and session windows, and those of [`series`].
//!
//! Most need ordered rows, and are written with `OVER (… ORDER BY time)`.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, ListBuilder, PrimitiveArray, TimestampNanosecondBuilder,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Field as Column, FieldRef, Float64Type, Int64Type, TimestampNanosecondType,
};
use datafusion::common::{Result, plan_datafusion_err, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    ColumnarValue, PartitionEvaluator, ScalarFunctionArgs, ScalarUDFImpl, Signature, TypeSignature,
    Volatility, WindowUDFImpl,
};
use datafusion::physical_expr::expressions::Literal;
use tidewire_forecast::{ForecastOptions, Forecaster};
use tidewire_novelty::{Field, FieldOptions};

use crate::source::{TimeRange, time_type};
use crate::sql::{asof, length, lists, robot, series};

pub(crate) const HOP: &str = "hop";
pub(crate) const SESSION: &str = "session";

/// The functions that need OVER.
pub(crate) const OVER: [&str; 5] =
    ["anomaly_score", "forecast", "forecast_low", "forecast_high", SESSION];

/// The most hopping windows that one time may be in.
const MAX_HOP_WINDOWS: i64 = 1000;

/// The forecast horizon in rows.
const DEFAULT_HORIZON: i64 = 24;
const MAX_HORIZON: i64 = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Output {
    /// The anomaly score; 1 is the threshold.
    Score,
    /// The forecast.
    Next,
    /// The ends of the forecast's band.
    Low,
    High,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    output: Output,
    signature: Signature,
}

pub fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    series::register(registry)?;
    asof::register(registry)?;
    lists::register(registry)?;
    robot::register(registry)?;

    let signature = Signature::any(3, Volatility::Immutable);
    registry.register_udf(Arc::new(Hop { signature }.into()))?;
    register_session(registry, None)?;
    for output in [Output::Score, Output::Next, Output::Low, Output::High] {
        let alone = TypeSignature::Exact(vec![DataType::Float64]);
        let ahead = TypeSignature::Exact(vec![DataType::Float64, DataType::Int64]);
        let forms = if output == Output::Score { vec![alone] } else { vec![alone, ahead] };
        let signature = Signature::one_of(forms, Volatility::Immutable);
        registry.register_udwf(Arc::new(Function { output, signature }.into()))?;
    }
    Ok(())
}

/// Registers `session`. `range` is that of a continuous query.
pub(super) fn register_session(
    registry: &mut dyn FunctionRegistry,
    range: Option<&TimeRange>,
) -> Result<()> {
    let signature = Signature::any(2, Volatility::Immutable);
    let ends = range.map(|range| (range.from, range.until));
    registry.register_udwf(Arc::new(Session { signature, ends }.into())).map(drop)
}

impl WindowUDFImpl for Function {
    fn name(&self) -> &str {
        match self.output {
            Output::Score => "anomaly_score",
            Output::Next => "forecast",
            Output::Low => "forecast_low",
            Output::High => "forecast_high",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(
        &self,
        _: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(Evaluator(self.output)))
    }

    fn field(&self, own: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Column::new(own.name(), DataType::Float64, true).into())
    }
}

#[derive(Debug)]
struct Evaluator(Output);

impl PartitionEvaluator for Evaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        let values = columns[0].as_primitive::<Float64Type>();
        let values = values.iter().map(|value| value.unwrap_or(f64::NAN));
        let found: Float64Array = match self.0 {
            Output::Score => {
                let mut field = Field::new(FieldOptions::default());
                let limit = field.threshold();
                values
                    .map(|value| value.is_finite().then(|| field.push(value).score / limit))
                    .collect()
            }
            output => {
                let steps = columns.get(1).map(|steps| steps.as_primitive::<Int64Type>());
                let steps = steps
                    .filter(|steps| !steps.is_empty())
                    .map_or(DEFAULT_HORIZON, |steps| steps.value(0));
                let steps = (1..=MAX_HORIZON)
                    .contains(&steps)
                    .then_some(steps as usize)
                    .ok_or_else(|| {
                        plan_datafusion_err!(
                            "forecast looks 1 to {MAX_HORIZON} rows ahead, not {steps}"
                        )
                    })?;
                let mut forecaster =
                    Forecaster::new(ForecastOptions { steps, ..ForecastOptions::default() });
                let next = values.map(|value| {
                    forecaster.push(value);
                    let (value, width) = forecaster.farthest();
                    match output {
                        Output::Low => width.map(|width| value - width),
                        Output::High => width.map(|width| value + width),
                        _ => Some(value),
                    }
                });
                next.collect()
            }
        };
        Ok(Arc::new(found))
    }
}

/// `hop(time, step, size)`: the starts of the hopping windows that contain a time.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Hop {
    signature: Signature,
}

impl ScalarUDFImpl for Hop {
    fn name(&self) -> &str {
        HOP
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::List(Column::new("item", time_type(), true).into()))
    }

    fn invoke_with_args(&self, own: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let span = |at: usize| match &own.args[at] {
            ColumnarValue::Scalar(value) => length(value).filter(|length| *length > 0),
            ColumnarValue::Array(_) => None,
        };
        let (Some(step), Some(size)) = (span(1), span(2)) else {
            return plan_err!(
                "hop needs two intervals after the time, such as hop(time, INTERVAL '10 seconds', INTERVAL '1 minute')"
            );
        };
        if size / step > MAX_HOP_WINDOWS {
            return plan_err!(
                "a time may be in {MAX_HOP_WINDOWS} windows of hop at most, not in {}",
                size / step
            );
        }
        if !matches!(own.args[0].data_type(), DataType::Timestamp(..)) {
            return plan_err!(
                "hop needs a time first, such as hop(time, INTERVAL '10 seconds', INTERVAL '1 minute')"
            );
        }
        let times = cast(&own.args[0].to_array(own.number_rows)?, &time_type())?;
        let times = times.as_primitive::<TimestampNanosecondType>();
        let mut windows =
            ListBuilder::new(TimestampNanosecondBuilder::new().with_data_type(time_type()));
        for at in times {
            if let Some(at) = at {
                // Windows whose start would overflow are skipped.
                let last = at.div_euclid(step);
                let first = at.saturating_sub(size).div_euclid(step) + 1;
                for start in (first..=last).filter_map(|window| window.checked_mul(step)) {
                    windows.values().append_value(start);
                }
            }
            windows.append(at.is_some());
        }
        Ok(ColumnarValue::Array(Arc::new(windows.finish())))
    }
}

/// `session(time, gap) OVER (… ORDER BY time)`: the start of a row's session window.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Session {
    signature: Signature,
    /// The time range that is read. Sessions that may extend beyond it get NULL.
    ends: Option<(i64, i64)>,
}

impl WindowUDFImpl for Session {
    fn name(&self) -> &str {
        SESSION
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(
        &self,
        own: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let kind = own.input_fields().first().map(|field| field.data_type());
        if !matches!(kind, Some(DataType::Timestamp(..))) {
            return plan_err!(
                "session needs a time first, such as session(time, INTERVAL '30 seconds')"
            );
        }
        let pause = own.input_exprs().get(1).and_then(|expr| expr.downcast_ref::<Literal>());
        let pause = pause.and_then(|pause| length(pause.value())).filter(|pause| *pause > 0);
        match pause {
            Some(pause) => Ok(Box::new(Sessions { pause, ends: self.ends })),
            None => plan_err!(
                "session needs an interval after the time, such as session(time, INTERVAL '30 seconds')"
            ),
        }
    }

    fn field(&self, own: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Column::new(own.name(), time_type(), true).into())
    }
}

#[derive(Debug)]
struct Sessions {
    pause: i64,
    ends: Option<(i64, i64)>,
}

impl PartitionEvaluator for Sessions {
    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        let times = cast(&columns[0], &time_type())?;
        let times = times.as_primitive::<TimestampNanosecondType>();
        let times: Vec<i64> = times.iter().map(Option::unwrap_or_default).collect();
        let mut begins = Vec::with_capacity(times.len());
        for own in times.chunk_by(|one, other| other.saturating_sub(*one) < self.pause) {
            let whole = self.ends.is_none_or(|(from, until)| {
                let begun = from == i64::MIN || own[0].saturating_sub(from) >= self.pause;
                begun && until.saturating_sub(own[own.len() - 1]) >= self.pause
            });
            begins.extend(std::iter::repeat_n(whole.then_some(own[0]), own.len()));
        }
        let begins = begins.into_iter().collect::<PrimitiveArray<TimestampNanosecondType>>();
        Ok(Arc::new(begins.with_data_type(time_type())))
    }
}
