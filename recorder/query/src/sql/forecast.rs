//! `forecast`, `forecast_low` and `forecast_high`: each row's forecast from the rows up to it.
//!
//! With a time, as an argument or as the window's order, they run on a time grid.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, Int64Type, TimeUnit, TimestampNanosecondType,
};
use datafusion::common::{Result, plan_datafusion_err, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{
    PartitionEvaluatorArgs, WindowFunctionSimplification, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{PartitionEvaluator, Signature, Volatility, WindowUDFImpl};
use tidewire_forecast::{ForecastOptions, Forecaster, Grid, GridForecaster, Zone};

use crate::sql::functions::{is_time, pass_order_time};
use crate::sql::zone;

/// The forecast horizon in steps.
const DEFAULT_HORIZON: i64 = 24;
const MAX_HORIZON: i64 = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Output {
    Value,
    /// The ends of the prediction interval.
    Low,
    High,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    output: Output,
    signature: Signature,
}

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for output in [Output::Value, Output::Low, Output::High] {
        let signature = Signature::user_defined(Volatility::Immutable);
        registry.register_udwf(Arc::new(Function { output, signature }.into()))?;
    }
    Ok(())
}

impl WindowUDFImpl for Function {
    fn name(&self) -> &str {
        match self.output {
            Output::Value => "forecast",
            Output::Low => "forecast_low",
            Output::High => "forecast_high",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, kinds: &[DataType]) -> Result<Vec<DataType>> {
        let mut rest = kinds.iter().peekable();
        let value = rest.next_if(|kind| kind.is_numeric() || kind.is_null());
        let time = rest.next_if(|kind| is_time(kind)).cloned();
        let steps = rest.next_if(|kind| kind.is_integer() || kind.is_null());
        if value.is_none() || rest.next().is_some() {
            let name = self.name();
            return plan_err!(
                "{name} takes a number, then optionally a time and a number of steps, such as {name}(celsius, 60)"
            );
        }
        Ok([Some(DataType::Float64), time, steps.map(|_| DataType::Int64)]
            .into_iter()
            .flatten()
            .collect())
    }

    fn simplify(&self) -> Option<WindowFunctionSimplification> {
        Some(pass_order_time())
    }

    fn partition_evaluator(
        &self,
        _: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(Evaluator(self.output)))
    }

    fn field(&self, own: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Field::new(own.name(), DataType::Float64, true).into())
    }
}

#[derive(Debug)]
struct Evaluator(Output);

impl PartitionEvaluator for Evaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        let values = columns[0].as_primitive::<Float64Type>();
        let values: Vec<f64> = values.iter().map(|value| value.unwrap_or(f64::NAN)).collect();
        let steps = columns.iter().find_map(|column| column.as_primitive_opt::<Int64Type>());
        let steps = steps.filter(|it| !it.is_empty()).map_or(DEFAULT_HORIZON, |it| it.value(0));
        if !(1..=MAX_HORIZON).contains(&steps) {
            return plan_err!("forecast looks 1 to {MAX_HORIZON} rows ahead, not {steps}");
        }
        let options = ForecastOptions { steps: steps as usize, ..ForecastOptions::default() };
        let forecasts = match columns.iter().find(|column| is_time(column.data_type())) {
            Some(times) => by_time(options, times, &values)?,
            None => by_row(options, &values),
        };
        let output = forecasts.into_iter().map(|forecast| {
            let Farthest { value, width, floor } = forecast?;
            match self.0 {
                Output::Value => Some(value),
                Output::Low => Some(floor.max(value - width?)),
                Output::High => Some(value + width?),
            }
        });
        Ok(Arc::new(output.collect::<Float64Array>()))
    }
}

/// A row's forecast. There is none before the first value.
#[derive(Clone, Copy)]
struct Farthest {
    value: f64,
    /// Half the width of its interval.
    width: Option<f64>,
    /// The interval does not reach below this.
    floor: f64,
}

impl Farthest {
    fn new((value, width): (f64, Option<f64>), floor: f64) -> Self {
        Self { value, width, floor }
    }
}

fn by_row(options: ForecastOptions, values: &[f64]) -> Vec<Option<Farthest>> {
    let mut forecaster = Forecaster::new(options);
    let forecasts = values.iter().map(|value| {
        forecaster.push(*value);
        (!forecaster.is_empty()).then(|| Farthest::new(forecaster.farthest(), forecaster.floor()))
    });
    forecasts.collect()
}

/// The seasons follow the zone of the times' type. A row without a time has no forecast.
fn by_time(
    options: ForecastOptions,
    times: &ArrayRef,
    values: &[f64],
) -> Result<Vec<Option<Farthest>>> {
    let name = match times.data_type() {
        DataType::Timestamp(_, name) => name.clone(),
        _ => None,
    };
    let zone = name.as_deref().map_or(Ok(Zone::default()), |name| {
        let zone = zone::named(name).map(Zone::from);
        zone.ok_or_else(|| plan_datafusion_err!("there is no time zone '{name}'"))
    })?;
    let times = cast(times, &DataType::Timestamp(TimeUnit::Nanosecond, name))?;
    let times = times.as_primitive::<TimestampNanosecondType>().iter();
    let mut rows: Vec<(i64, usize)> =
        times.zip(0..).filter_map(|(time, row)| Some((time?, row))).collect();
    rows.sort_unstable();
    let grid = Grid::fit(&rows.iter().map(|(time, _)| *time).collect::<Vec<_>>());
    let mut forecaster = GridForecaster::new(options, grid, zone);
    let mut forecasts = vec![None; values.len()];
    for (time, row) in rows {
        forecaster.push(time, values[row]);
        forecasts[row] = forecaster.farthest().map(|it| Farthest::new(it, forecaster.floor()));
    }
    Ok(forecasts)
}
