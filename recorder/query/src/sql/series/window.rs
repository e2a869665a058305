//! Time-series window functions, which compute each row's value from its neighbours.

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

use super::arguments::{Row, coerce, options, passed, unit, usage_error};
use super::counter::CounterStep;
use crate::sql::aggregates::{FloatSum, Sliding};
use crate::sql::length;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Kind {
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

use Kind::{Derivative, Ewma, Interpolate, Locf, MovingAverage, Rate};

const ALL: [Kind; 6] = [Rate, Derivative, MovingAverage, Ewma, Locf, Interpolate];

#[derive(Debug, PartialEq, Eq, Hash)]
pub struct SeriesWindow {
    function: Kind,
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
        Self::all().find(|step| step.name() == name)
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
        coerce(self.name(), self.function == Locf, types)
    }

    fn partition_evaluator(
        &self,
        own: PartitionEvaluatorArgs<'_>,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let parameter = options(own.input_exprs())?.pop();
        Ok(Box::new(match self.function {
            Rate => Evaluator::Change { unit: unit(self.name(), parameter)?, counts: true },
            Derivative => Evaluator::Change { unit: unit(self.name(), parameter)?, counts: false },
            MovingAverage => Evaluator::Mean(newest(parameter)?),
            Ewma => Evaluator::Decay(fading(parameter)?),
            Locf => Evaluator::Last,
            Interpolate => Evaluator::Between,
        }))
    }

    fn field(&self, own: WindowUDFFieldArgs<'_>) -> Result<FieldRef> {
        let kind = match own.get_input_field(0) {
            Some(value) if self.function == Locf => value.data_type().clone(),
            _ => DataType::Float64,
        };
        Ok(Field::new(own.name(), kind, true).into())
    }
}

/// The frame of a moving average.
#[derive(Clone, Copy, Debug)]
enum Frame {
    Rows(usize),
    /// In ns.
    Time(i64),
}

fn newest(parameter: Option<ScalarValue>) -> Result<Frame> {
    let rows = parameter.as_ref().and_then(|parameter| match parameter {
        ScalarValue::Int64(rows) => *rows,
        _ => None,
    });
    match (rows, parameter.as_ref().and_then(length)) {
        (Some(rows), _) if rows > 0 => Ok(Frame::Rows(rows as usize)),
        (_, Some(time)) if time > 0 => Ok(Frame::Time(time)),
        _ => plan_err!(
            "moving_average needs a row count or an interval, such as moving_average(value, 5) or moving_average(value, INTERVAL '10 minutes')"
        ),
    }
}

#[derive(Clone, Copy, Debug)]
enum Decay {
    /// The weight of the newest value.
    Share(f64),
    /// The half-life in ns.
    HalfLife(f64),
}

fn fading(parameter: Option<ScalarValue>) -> Result<Decay> {
    let share =
        parameter.as_ref().and_then(|parameter| match parameter.cast_to(&DataType::Float64) {
            Ok(ScalarValue::Float64(share)) => share,
            _ => None,
        });
    match (parameter.as_ref().and_then(length), share) {
        (Some(half), _) if half > 0 => Ok(Decay::HalfLife(half as f64)),
        (None, Some(share)) if share > 0.0 && share <= 1.0 => Ok(Decay::Share(share)),
        _ => plan_err!(
            "ewma needs the weight of the newest value, from 0 to 1, or a half-life: ewma(value, 0.2) or ewma(value, INTERVAL '1 minute')"
        ),
    }
}

#[derive(Debug)]
enum Evaluator {
    Change { unit: f64, counts: bool },
    Mean(Frame),
    Decay(Decay),
    Last,
    Between,
}

impl PartitionEvaluator for Evaluator {
    fn evaluate_all(&mut self, columns: &[ArrayRef], _: usize) -> Result<ArrayRef> {
        if let Self::Last = self {
            return Ok(take(
                &columns[0],
                &last_valid_rows(&columns[0]).collect::<UInt32Array>(),
                None,
            )?);
        }
        let values = columns[0].as_primitive::<Float64Type>();
        let times = columns[1].as_primitive::<TimestampNanosecondType>();
        let rows = times.iter().zip(values);
        // NaN counts as NULL.
        let rows = rows.map(|(time, value)| Some((time?, value.filter(|value| !value.is_nan())?)));
        let found: Float64Array = match *self {
            Self::Change { unit, counts } => changes(&rows.collect::<Vec<_>>(), unit, counts),
            Self::Mean(newest) => mean(rows, newest),
            Self::Decay(fading) => fade(rows, fading),
            Self::Between | Self::Last => between(&rows.collect::<Vec<_>>(), times.values()),
        };
        Ok(Arc::new(found))
    }
}

/// For each row, the latest one up to it that is not NULL.
fn last_valid_rows(values: &ArrayRef) -> impl Iterator<Item = Option<u32>> {
    (0..values.len()).scan(None, |last, row| {
        *last = if values.is_null(row) { *last } else { Some(row as u32) };
        Some(*last)
    })
}

/// The change per unit of time since the previous value. There is none between values of the same time.
fn changes(rows: &[Option<Row>], unit: f64, counts: bool) -> Float64Array {
    let known: Vec<Row> = rows.iter().flatten().copied().collect();
    let mut of_known = (0..known.len()).map(|index| {
        let step = CounterStep::at(index.checked_sub(1)?, |at| known.get(at).copied())?;
        let change = if counts { step.growth(None) } else { step.to.1 - step.from.1 };
        let duration = passed(step.from.0, step.to.0) / unit;
        (duration > 0.0).then(|| change / duration)
    });
    rows.iter().map(|row| if row.is_some() { of_known.next()? } else { None }).collect()
}

fn mean(rows: impl Iterator<Item = Option<Row>>, newest: Frame) -> Float64Array {
    let mut sums = Sliding::default();
    let mut times = VecDeque::new();
    rows.map(|row| {
        let (time, value) = row?;
        sums.push(FloatSum::of(value));
        let is_whole = match newest {
            Frame::Rows(rows) => {
                if sums.len() > rows {
                    sums.pop();
                }
                sums.len() == rows
            }
            Frame::Time(span) => {
                times.push_back(time);
                while times.front().is_some_and(|first| time.saturating_sub(*first) >= span) {
                    times.pop_front();
                    sums.pop();
                }
                true
            }
        };
        is_whole.then(|| sums.total().mean())
    })
    .collect()
}

fn fade(rows: impl Iterator<Item = Option<Row>>, fading: Decay) -> Float64Array {
    let (mut before, mut sum, mut weight) = (None, 0.0, 0.0);
    rows.map(|row| {
        let (time, value) = row?;
        let passed = passed(before.replace(time).unwrap_or(time), time);
        match fading {
            Decay::Share(_) if weight == 0.0 => (sum, weight) = (value, 1.0),
            Decay::Share(share) => sum += share * (value - sum),
            Decay::HalfLife(half) => {
                let left = (-passed / half).exp2();
                (sum, weight) = (sum * left + value, weight * left + 1.0);
            }
        }
        Some(sum / weight)
    })
    .collect()
}

fn between(rows: &[Option<Row>], times: &[i64]) -> Float64Array {
    let mut next = vec![None; rows.len()];
    let mut behind = None;
    for (at, row) in rows.iter().enumerate().rev() {
        behind = row.or(behind);
        next[at] = behind;
    }
    let mut before = None;
    rows.iter()
        .zip(next)
        .zip(times)
        .map(|((row, next), time)| {
            before = row.or(before);
            let ((from, low), (until, high)): (Row, Row) = (before?, next?);
            if row.is_some() || until <= from {
                return Some(low);
            }
            let part = passed(from, *time) / passed(from, until);
            Some(low + (high - low) * part)
        })
        .collect()
}
