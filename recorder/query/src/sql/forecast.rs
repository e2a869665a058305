//! The window functions `forecast`, `forecast_low` and `forecast_high`, which take
//! `(value [, time] [, steps])`.
//!
//! Each row gets the value that the rows up to it predict `steps` ahead, or an end of its
//! prediction interval. With a time, as an argument or as the window's order, the steps are those
//! of a regular grid that is fitted to the times. Without one, each row is a step.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, Int64Type, TimestampNanosecondType,
};
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::{
    PartitionEvaluatorArgs, WindowFunctionSimplification, WindowUDFFieldArgs,
};
use datafusion::logical_expr::{PartitionEvaluator, Signature, Volatility, WindowUDFImpl};
use tidewire_forecast::{ForecastOptions, Forecaster, Grid, GridForecaster, Zone};

use crate::sql::order_time::pass_order_time;
use crate::sql::temporal::clock::{is_timestamp, timestamp_type, zone_name, zone_of};

/// The forecast horizon in steps.
const DEFAULT_HORIZON: i64 = 24;
const MAX_HORIZON: i64 = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ForecastOutput {
    Value,
    /// The lower end of the prediction interval.
    Low,
    /// The upper end of the prediction interval.
    High,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ForecastFunction {
    output: ForecastOutput,
    signature: Signature,
}

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for output in [ForecastOutput::Value, ForecastOutput::Low, ForecastOutput::High] {
        let signature = Signature::user_defined(Volatility::Immutable);
        registry.register_udwf(Arc::new(ForecastFunction { output, signature }.into()))?;
    }
    Ok(())
}

impl WindowUDFImpl for ForecastFunction {
    fn name(&self) -> &str {
        match self.output {
            ForecastOutput::Value => "forecast",
            ForecastOutput::Low => "forecast_low",
            ForecastOutput::High => "forecast_high",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let mut rest = types.iter().peekable();
        let value = rest.next_if(|ty| ty.is_numeric() || ty.is_null());
        let time = rest.next_if(|ty| is_timestamp(ty)).cloned();
        let steps = rest.next_if(|ty| ty.is_integer() || ty.is_null());
        if value.is_none() || rest.next().is_some() {
            let name = self.name();
            return plan_err!(
                "{name} takes a number, then optionally a time and a number of steps, such as {name}(celsius, 60)"
            );
        }
        let steps = steps.map(|_| DataType::Int64);
        Ok([Some(DataType::Float64), time, steps].into_iter().flatten().collect())
    }

    fn simplify(&self) -> Option<WindowFunctionSimplification> {
        Some(pass_order_time())
    }

    fn partition_evaluator(
        &self,
        _: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        Ok(Box::new(ForecastEvaluator(self.output)))
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        Ok(Field::new(args.name(), DataType::Float64, true).into())
    }
}

#[derive(Debug)]
struct ForecastEvaluator(ForecastOutput);

impl PartitionEvaluator for ForecastEvaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        let values = columns[0].as_primitive::<Float64Type>();
        let values: Vec<f64> = values.iter().map(|value| value.unwrap_or(f64::NAN)).collect();
        let options = ForecastOptions { steps: horizon(columns)?, ..ForecastOptions::default() };
        let forecasts = match columns.iter().find(|column| is_timestamp(column.data_type())) {
            Some(times) => forecast_by_time(options, times, &values)?,
            None => forecast_by_row(options, &values),
        };
        let output = forecasts.into_iter().map(|forecast| forecast?.output(self.0));
        Ok(Arc::new(output.collect::<Float64Array>()))
    }
}

/// How many steps a call looks ahead: its integer argument in the first row, or the default.
fn horizon(arguments: &[ArrayRef]) -> Result<usize> {
    let column = arguments.iter().find_map(|column| column.as_primitive_opt::<Int64Type>());
    let steps = match column.and_then(|column| column.iter().next()) {
        Some(Some(steps)) => steps,
        Some(None) => return plan_err!("forecast looks 1 to {MAX_HORIZON} rows ahead, not NULL"),
        None => DEFAULT_HORIZON,
    };
    if !(1..=MAX_HORIZON).contains(&steps) {
        return plan_err!("forecast looks 1 to {MAX_HORIZON} rows ahead, not {steps}");
    }
    Ok(steps as usize)
}

/// A row's forecast for the last step of the horizon. Rows before the first value have none.
#[derive(Clone, Copy)]
struct RowForecast {
    value: f64,
    /// The distance to each end of the prediction interval, if that is known.
    half_width: Option<f64>,
    /// The interval stays between these.
    floor: f64,
    ceiling: f64,
}

impl RowForecast {
    fn new((value, half_width): (f64, Option<f64>), floor: f64, ceiling: f64) -> Self {
        Self { value, half_width, floor, ceiling }
    }

    fn output(self, output: ForecastOutput) -> Option<f64> {
        match output {
            ForecastOutput::Value => Some(self.value),
            ForecastOutput::Low => Some(self.floor.max(self.value - self.half_width?)),
            ForecastOutput::High => Some(self.ceiling.min(self.value + self.half_width?)),
        }
    }
}

fn forecast_by_row(options: ForecastOptions, values: &[f64]) -> Vec<Option<RowForecast>> {
    let mut forecaster = Forecaster::new(options);
    let mut forecasts = vec![None; values.len()];
    for (value, forecast) in values.iter().zip(&mut forecasts) {
        forecaster.push(*value);
        if !forecaster.is_empty() {
            *forecast = Some(RowForecast::new(
                forecaster.farthest(),
                forecaster.floor(),
                forecaster.ceiling(),
            ));
        }
    }
    forecasts
}

/// The seasons follow the zone of the times' type. A row without a time has no forecast.
fn forecast_by_time(
    options: ForecastOptions,
    times: &ArrayRef,
    values: &[f64],
) -> Result<Vec<Option<RowForecast>>> {
    let zone_name = zone_name(times.data_type());
    let zone = match zone_name {
        Some(_) => Zone::from(zone_of(times.data_type())?),
        None => Zone::default(),
    };

    // The window may have any order, so the rows are sorted by time here.
    let times = cast(times, &timestamp_type(zone_name))?;
    let times = times.as_primitive::<TimestampNanosecondType>().iter();
    let mut rows: Vec<(i64, usize)> =
        times.zip(0..).filter_map(|(time, row)| Some((time?, row))).collect();
    rows.sort_unstable();

    let grid = Grid::fit(&rows.iter().map(|(time, _)| *time).collect::<Vec<_>>());
    let mut forecaster = GridForecaster::new(options, grid, zone);
    let mut forecasts = vec![None; values.len()];
    for (time, row) in rows {
        forecaster.push(time, values[row]);
        forecasts[row] = forecaster
            .farthest()
            .map(|last_step| RowForecast::new(last_step, forecaster.floor(), forecaster.ceiling()));
    }
    Ok(forecasts)
}
