//! Time-series window functions, which compute each row's value from its neighbours.
//!
//! Each is called as `FUNCTION(value, time [, parameter])`, and gets a whole partition in time
//! order. The numeric functions see it as `Option<Row>`: a time in ns and a value, or `None` for a
//! row that lacks either.

use std::collections::VecDeque;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, Float64Type, TimestampNanosecondType,
};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::function::{PartitionEvaluatorArgs, WindowUDFFieldArgs};
use datafusion::logical_expr::{
    PartitionEvaluator, Signature, Volatility, WindowUDF, WindowUDFImpl,
};

use super::arguments::{Row, ValueType, coerce, options, passed, unit, usage_error};
use super::counter::CounterStep;
use crate::sql::aggregates::{FloatSum, Sliding};
use crate::sql::length;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum WindowKind {
    /// The per-time increase of a counter since the previous row.
    Rate,
    /// The per-time change of a value since the previous row.
    Derivative,
    MovingAverage,
    /// The exponentially weighted moving average.
    Ewma,
    /// Last observation carried forward.
    Locf,
    /// Linear interpolation.
    Interpolate,
}

use WindowKind::{Derivative, Ewma, Interpolate, Locf, MovingAverage, Rate};

const ALL: [WindowKind; 6] = [Rate, Derivative, MovingAverage, Ewma, Locf, Interpolate];

#[derive(Debug, PartialEq, Eq, Hash)]
pub struct SeriesWindow {
    function: WindowKind,
    signature: Signature,
}

impl SeriesWindow {
    pub fn all() -> impl Iterator<Item = Arc<WindowUDF>> {
        ALL.into_iter().map(|function| {
            let signature = Signature::user_defined(Volatility::Immutable);
            Arc::new(WindowUDF::from(Self { function, signature }))
        })
    }

    pub fn named(name: &str) -> Option<Arc<WindowUDF>> {
        Self::all().find(|function| function.name() == name)
    }
}

impl WindowUDFImpl for SeriesWindow {
    fn name(&self) -> &str {
        match self.function {
            Rate => "rate",
            Derivative => "derivative",
            MovingAverage => "moving_average",
            Ewma => "ewma",
            Locf => "locf",
            Interpolate => "interpolate",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        if types.len() > 3 {
            return usage_error(self.name());
        }
        let accepted = if self.function == Locf { ValueType::Any } else { ValueType::Number };
        coerce(self.name(), accepted, types)
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let parameter = options(args.input_exprs())?.pop();
        Ok(Box::new(match self.function {
            Rate => {
                SeriesEvaluator::Change { unit: unit(self.name(), parameter)?, is_counter: true }
            }
            Derivative => {
                SeriesEvaluator::Change { unit: unit(self.name(), parameter)?, is_counter: false }
            }
            MovingAverage => SeriesEvaluator::MovingAverage(parse_frame(parameter)?),
            Ewma => SeriesEvaluator::Ewma(parse_decay(parameter)?),
            Locf => SeriesEvaluator::Locf,
            Interpolate => SeriesEvaluator::Interpolate,
        }))
    }

    fn field(&self, args: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        let data_type = match args.get_input_field(0) {
            Some(value) if self.function == Locf => value.data_type().clone(),
            _ => DataType::Float64,
        };
        Ok(Field::new(args.name(), data_type, true).into())
    }
}

/// The frame of a moving average.
#[derive(Clone, Copy, Debug)]
enum AverageFrame {
    Rows(usize),
    /// The rows of the last so many ns.
    Time(i64),
}

fn parse_frame(parameter: Option<ScalarValue>) -> Result<AverageFrame> {
    if let Some(ScalarValue::Int64(Some(rows))) = parameter
        && rows > 0
    {
        return Ok(AverageFrame::Rows(rows as usize));
    }
    match parameter.as_ref().and_then(length) {
        Some(span) if span > 0 => Ok(AverageFrame::Time(span)),
        _ => plan_err!(
            "moving_average needs a row count or an interval, such as moving_average(value, 5) or moving_average(value, INTERVAL '10 minutes')"
        ),
    }
}

/// How fast `ewma` forgets old values.
#[derive(Clone, Copy, Debug)]
enum Decay {
    /// The weight of the newest value.
    Share(f64),
    /// The half-life in ns.
    HalfLife(f64),
}

fn parse_decay(parameter: Option<ScalarValue>) -> Result<Decay> {
    let share =
        parameter.as_ref().and_then(|parameter| match parameter.cast_to(&DataType::Float64) {
            Ok(ScalarValue::Float64(share)) => share,
            _ => None,
        });
    match (parameter.as_ref().and_then(length), share) {
        (Some(half_life), _) if half_life > 0 => Ok(Decay::HalfLife(half_life as f64)),
        (None, Some(share)) if share > 0.0 && share <= 1.0 => Ok(Decay::Share(share)),
        _ => plan_err!(
            "ewma needs the weight of the newest value, from 0 to 1, or a half-life: ewma(value, 0.2) or ewma(value, INTERVAL '1 minute')"
        ),
    }
}

/// A function with its parsed parameter.
#[derive(Debug)]
enum SeriesEvaluator {
    /// `rate` or `derivative`, per `unit` ns.
    Change {
        unit: f64,
        is_counter: bool,
    },
    MovingAverage(AverageFrame),
    Ewma(Decay),
    Locf,
    Interpolate,
}

impl PartitionEvaluator for SeriesEvaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        // Only `locf` takes values of any type.
        if let Self::Locf = self {
            let sources: UInt32Array = last_valid_rows(&columns[0]).collect();
            return Ok(take(&columns[0], &sources, None)?);
        }

        let values = columns[0].as_primitive::<Float64Type>();
        let times = columns[1].as_primitive::<TimestampNanosecondType>();
        let rows = times.iter().zip(values);
        // NaN counts as NULL.
        let rows = rows.map(|(time, value)| Some((time?, value.filter(|value| !value.is_nan())?)));
        let results: Float64Array = match *self {
            Self::Change { unit, is_counter } => {
                changes(&rows.collect::<Vec<_>>(), unit, is_counter)
            }
            Self::MovingAverage(frame) => moving_average(rows, frame),
            Self::Ewma(decay) => ewma(rows, decay),
            Self::Interpolate | Self::Locf => {
                interpolate(&rows.collect::<Vec<_>>(), times.values())
            }
        };
        Ok(Arc::new(results))
    }
}

/// For each row, the latest one up to it that is not NULL.
fn last_valid_rows(values: &ArrayRef) -> impl Iterator<Item = Option<u32>> {
    (0..values.len()).scan(None, |last, row| {
        if !values.is_null(row) {
            *last = Some(row as u32);
        }
        Some(*last)
    })
}

/// The change per unit of time since the previous value. There is none between values of the same
/// time.
fn changes(rows: &[Option<Row>], unit: f64, is_counter: bool) -> Float64Array {
    let known: Vec<Row> = rows.iter().flatten().copied().collect();
    let mut known_changes = (0..known.len()).map(|index| {
        let step = CounterStep::at(index.checked_sub(1)?, |row| known.get(row).copied())?;
        let (from_time, from_value) = step.from;
        let (to_time, to_value) = step.to;
        let change = if is_counter { step.growth(None) } else { to_value - from_value };
        let duration = passed(from_time, to_time) / unit;
        (duration > 0.0).then(|| change / duration)
    });

    // Put each change back at its row, with NULL for the rows without a value.
    rows.iter().map(|row| if row.is_some() { known_changes.next()? } else { None }).collect()
}

/// A frame of a number of rows gives NULL until it is full.
fn moving_average(rows: impl Iterator<Item = Option<Row>>, frame: AverageFrame) -> Float64Array {
    let mut sums = Sliding::default();
    let mut times = VecDeque::new();
    rows.map(|row| {
        let (time, value) = row?;
        sums.push(FloatSum::of(value));
        let is_full = match frame {
            AverageFrame::Rows(rows) => {
                if sums.len() > rows {
                    sums.pop();
                }
                sums.len() == rows
            }
            AverageFrame::Time(span) => {
                times.push_back(time);
                while times.front().is_some_and(|first| time.saturating_sub(*first) >= span) {
                    times.pop_front();
                    sums.pop();
                }
                true
            }
        };
        is_full.then(|| sums.total().mean())
    })
    .collect()
}

fn ewma(rows: impl Iterator<Item = Option<Row>>, decay: Decay) -> Float64Array {
    let mut previous_time = None;
    let mut sum = 0.0;
    let mut weight = 0.0;
    rows.map(|row| {
        let (time, value) = row?;
        match decay {
            // The average starts at the first value. From then on, the weights add up to 1.
            Decay::Share(_) if weight == 0.0 => {
                sum = value;
                weight = 1.0;
            }
            Decay::Share(share) => sum += share * (value - sum),
            Decay::HalfLife(half_life) => {
                let elapsed = passed(previous_time.unwrap_or(time), time);
                let retained = (-elapsed / half_life).exp2();
                sum = sum * retained + value;
                weight = weight * retained + 1.0;
            }
        }
        previous_time = Some(time);
        Some(sum / weight)
    })
    .collect()
}

/// Fills each row without a value from the line between its known neighbours. Rows before the first
/// value and after the last stay NULL.
fn interpolate(rows: &[Option<Row>], times: &[i64]) -> Float64Array {
    let mut previous = None;
    rows.iter()
        .zip(next_known_rows(rows))
        .zip(times)
        .map(|((row, next), time)| {
            previous = row.or(previous);
            let (from_time, from_value) = previous?;
            let (to_time, to_value) = next?;
            if row.is_some() || to_time <= from_time {
                return Some(from_value);
            }
            let fraction = passed(from_time, *time) / passed(from_time, to_time);
            Some(from_value + (to_value - from_value) * fraction)
        })
        .collect()
}

/// For each row, the earliest one from it on that has a value.
fn next_known_rows(rows: &[Option<Row>]) -> Vec<Option<Row>> {
    let mut next_rows = vec![None; rows.len()];
    let mut next = None;
    for (index, row) in rows.iter().enumerate().rev() {
        next = row.or(next);
        next_rows[index] = next;
    }
    next_rows
}
