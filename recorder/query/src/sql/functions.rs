//! Our SQL functions: anomaly scores, forecasts, hopping and session windows, and those of [`series`].
//!
//! Most need ordered rows, and are written with `OVER (… ORDER BY time)`.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, ListBuilder, PrimitiveArray, TimestampNanosecondBuilder,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field as Column, FieldRef, TimestampNanosecondType};
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{
    PartitionEvaluatorArgs, WindowFunctionSimplification, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{
    ColumnarValue, Expr, PartitionEvaluator, ScalarFunctionArgs, ScalarUDFImpl, Signature,
    Volatility, WindowFunctionDefinition, WindowUDFImpl,
};
use datafusion::physical_expr::expressions::Literal;

use crate::source::{TimeRange, time_type};
use crate::sql::{
    aggregates, anomaly, asof, events, forecast, frames, length, lists, robot, series,
};

pub(crate) const HOP: &str = "hop";
pub(crate) const SESSION: &str = "session";

/// The functions that need OVER.
pub(crate) const OVER: [&str; 5] =
    ["anomaly_score", "forecast", "forecast_low", "forecast_high", SESSION];

/// The most hopping windows that one time may be in.
const MAX_HOP_WINDOWS: i64 = 1000;

pub fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    // The functions for durations wrap the corrected ones.
    super::workarounds::functions::register(registry)?;
    series::register(registry)?;
    asof::register(registry)?;
    events::register(registry)?;
    lists::register(registry)?;
    robot::register(registry)?;
    aggregates::register(registry)?;
    frames::register(registry)?;
    super::signs::register(registry)?;
    super::temporal::register(registry)?;
    super::workarounds::types::register(registry)?;

    let signature = Signature::any(3, Volatility::Immutable);
    registry.register_udf(Arc::new(Hop { signature }.into()))?;
    register_session(registry, None)?;
    forecast::register(registry)?;
    anomaly::register(registry)
}

pub(super) fn is_time(kind: &DataType) -> bool {
    matches!(kind, DataType::Timestamp(..))
}

/// Passes the time that a window is ordered by as the second argument, unless there is a time.
pub(super) fn pass_order_time() -> WindowFunctionSimplification {
    Box::new(|mut call, context| {
        let is_time = |expr: &Expr| context.get_data_type(expr).is_ok_and(|it| is_time(&it));
        let params = &mut call.params;
        if let Some(order) = params.order_by.first().filter(|it| it.asc && is_time(&it.expr))
            && !params.args.is_empty()
            && !params.args.iter().any(is_time)
        {
            params.args.insert(1, order.expr.clone());
        }
        Ok(Expr::from(call))
    })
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

/// Whether an expression is a call of `session`.
pub(crate) fn is_session(expr: &Expr) -> bool {
    match expr {
        Expr::Alias(alias) => is_session(&alias.expr),
        Expr::WindowFunction(call) => {
            matches!(&call.fun, WindowFunctionDefinition::WindowUDF(function) if function.inner().is::<Session>())
        }
        _ => false,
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
