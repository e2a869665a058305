//! Functions of ours in SQL: what is unusual, what comes next, and those of [`series`].
//!
//! All of them look at rows in an order, so that they stand before `OVER (… ORDER BY time)`.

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
use crate::sql::{asof, length, series};

/// The windows that a time is in, and the one that ends with a pause.
pub(crate) const HOP: &str = "hop";
pub(crate) const SESSION: &str = "session";

/// Those that need OVER.
pub(crate) const OVER: [&str; 5] =
    ["anomaly_score", "forecast", "forecast_low", "forecast_high", SESSION];

/// Windows that a time may be in.
const WINDOWS: i64 = 1000;

/// Rows ahead, unless told.
const STEPS: i64 = 24;

/// The most that may be foretold.
const MOST: i64 = 1000;

/// What is asked of a series of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Asked {
    /// How unlike all before it a value is; 1 is the limit.
    Score,
    /// The value that is expected some rows later.
    Next,
    /// The ends of its band.
    Low,
    High,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    asked: Asked,
    signature: Signature,
}

/// Makes them known. Only a stretch of time may be read.
pub fn register(registry: &mut dyn FunctionRegistry, range: Option<&TimeRange>) -> Result<()> {
    series::register(registry)?;
    asof::register(registry)?;

    let signature = Signature::any(3, Volatility::Immutable);
    registry.register_udf(Arc::new(Hop { signature }.into()))?;
    let signature = Signature::any(2, Volatility::Immutable);
    let ends = range.map(|range| (range.from, range.until));
    registry.register_udwf(Arc::new(Session { signature, ends }.into()))?;
    for asked in [Asked::Score, Asked::Next, Asked::Low, Asked::High] {
        let alone = TypeSignature::Exact(vec![DataType::Float64]);
        let ahead = TypeSignature::Exact(vec![DataType::Float64, DataType::Int64]);
        let ways = if asked == Asked::Score { vec![alone] } else { vec![alone, ahead] };
        let signature = Signature::one_of(ways, Volatility::Immutable);
        registry.register_udwf(Arc::new(Function { asked, signature }.into()))?;
    }
    Ok(())
}

impl WindowUDFImpl for Function {
    fn name(&self) -> &str {
        match self.asked {
            Asked::Score => "anomaly_score",
            Asked::Next => "forecast",
            Asked::Low => "forecast_low",
            Asked::High => "forecast_high",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn partition_evaluator(
        &self,
        _: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(Work(self.asked)))
    }

    fn field(&self, own: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Column::new(own.name(), DataType::Float64, true).into())
    }
}

#[derive(Debug)]
struct Work(Asked);

impl PartitionEvaluator for Work {
    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        let values = columns[0].as_primitive::<Float64Type>();
        let values = values.iter().map(|value| value.unwrap_or(f64::NAN));
        let found: Float64Array = match self.0 {
            Asked::Score => {
                let mut field = Field::new(FieldOptions::default());
                let limit = field.threshold();
                values
                    .map(|value| value.is_finite().then(|| field.push(value).score / limit))
                    .collect()
            }
            asked => {
                let steps = columns.get(1).map(|steps| steps.as_primitive::<Int64Type>());
                let steps =
                    steps.filter(|steps| !steps.is_empty()).map_or(STEPS, |steps| steps.value(0));
                let steps =
                    (1..=MOST).contains(&steps).then_some(steps as usize).ok_or_else(|| {
                        plan_datafusion_err!("forecast looks 1 to {MOST} rows ahead, not {steps}")
                    })?;
                let mut forecaster =
                    Forecaster::new(ForecastOptions { steps, ..ForecastOptions::default() });
                let next = values.map(|value| {
                    forecaster.push(value);
                    let (value, width) = forecaster.farthest();
                    match asked {
                        Asked::Low => width.map(|width| value - width),
                        Asked::High => width.map(|width| value + width),
                        _ => Some(value),
                    }
                });
                next.collect()
            }
        };
        Ok(Arc::new(found))
    }
}

/// `hop(time, step, size)`: where the windows begin that a time is in. One begins after each step, and all are equally long.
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
                "hop wants two intervals behind the time, such as hop(time, INTERVAL '10 seconds', INTERVAL '1 minute')"
            );
        };
        if size / step > WINDOWS {
            return plan_err!(
                "a time may be in {WINDOWS} windows of hop at most, not in {}",
                size / step
            );
        }
        if !matches!(own.args[0].data_type(), DataType::Timestamp(..)) {
            return plan_err!(
                "hop wants a time first, such as hop(time, INTERVAL '10 seconds', INTERVAL '1 minute')"
            );
        }
        let times = cast(&own.args[0].to_array(own.number_rows)?, &time_type())?;
        let times = times.as_primitive::<TimestampNanosecondType>();
        let mut windows =
            ListBuilder::new(TimestampNanosecondBuilder::new().with_data_type(time_type()));
        for at in times {
            if let Some(at) = at {
                // Where a window would begin before all times or after them, there is none.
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

/// `session(time, pause) OVER (… ORDER BY time)`: the first time since there was a pause.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Session {
    signature: Signature,
    /// What is read of the time. Sessions that may have begun before or go on behind have none.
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
                "session wants a time first, such as session(time, INTERVAL '30 seconds')"
            );
        }
        let pause = own.input_exprs().get(1).and_then(|expr| expr.downcast_ref::<Literal>());
        let pause = pause.and_then(|pause| length(pause.value())).filter(|pause| *pause > 0);
        match pause {
            Some(pause) => Ok(Box::new(Sessions { pause, ends: self.ends })),
            None => plan_err!(
                "session wants an interval behind the time, such as session(time, INTERVAL '30 seconds')"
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
