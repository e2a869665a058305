//! What each time-series aggregate measures, and the parsing of its options.
//!
//! The accumulator for rates and frames shares these definitions with the planner of totals.

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::{Result, ScalarValue, plan_err};

use super::arguments::{passed, unit};
use super::counter::CounterStep;
use super::option_names::{MAX_GAP, ROLLOVER, SERIES};
use crate::sql::{SECOND, length};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum SeriesFunction {
    /// How fast a counter has grown.
    Rate,
    /// How fast a value has changed from the first row to the last.
    Derivative,
    /// The area under the line through all values.
    Integral,
    /// How much a counter has grown.
    Increase,
    /// The mean in which each value counts by how long it lasted.
    TimeWeightedAvg,
    /// How long a condition was true.
    TimeInState,
    /// The last value before a bucket or time range.
    LastBefore,
}

impl SeriesFunction {
    pub const ALL: [Self; 7] = [
        Self::Rate,
        Self::Derivative,
        Self::Integral,
        Self::Increase,
        Self::TimeWeightedAvg,
        Self::TimeInState,
        Self::LastBefore,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Rate => "rate",
            Self::Derivative => "derivative",
            Self::Integral => "integral",
            Self::Increase => "increase",
            Self::TimeWeightedAvg => "time_weighted_avg",
            Self::TimeInState => "time_in_state",
            Self::LastBefore => "last_before",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    /// Whether the function is a *total*: one that adds up the time between rows, also across the
    /// borders of groups.
    pub fn is_total(self) -> bool {
        matches!(self, Self::Integral | Self::Increase | Self::TimeWeightedAvg | Self::TimeInState)
    }
}

/// What a value does between two readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Course {
    /// The value holds until the next reading.
    Step,
    /// The value moves along a straight line to the next reading.
    Linear,
    /// The value grows evenly, and may start again after a reset or rollover.
    Counter,
}

/// A function with its options.
#[derive(Clone, Copy, Debug)]
pub(super) struct Measure {
    pub kind: SeriesFunction,
    pub course: Course,
    /// The unit of time of its result, in ns.
    pub unit: f64,
    /// A value is unknown once its reading is this many ns old.
    pub max_gap: Option<i64>,
    /// The size of a counter's register.
    pub rollover: Option<f64>,
}

impl Measure {
    /// Parses `options`, the arguments after the value and the time. Each is a unit of time, a
    /// method (`'step'` or `'linear'`), or the name of an option, whose value is the next argument.
    pub fn new(kind: SeriesFunction, options: &[ScalarValue]) -> Result<Self> {
        let name = kind.name();
        let course = match kind {
            SeriesFunction::Rate | SeriesFunction::Increase => Course::Counter,
            SeriesFunction::Derivative | SeriesFunction::Integral => Course::Linear,
            SeriesFunction::TimeWeightedAvg
            | SeriesFunction::TimeInState
            | SeriesFunction::LastBefore => Course::Step,
        };
        let mut measure = Self { kind, course, unit: SECOND as f64, max_gap: None, rollover: None };

        let mut has_unit = false;
        let mut options = options.iter();
        while let Some(option) = options.next() {
            match (kind, option.try_as_str().flatten()) {
                (_, Some(MAX_GAP)) if kind.is_total() => {
                    measure.max_gap = Some(parse_max_gap(options.next())?);
                }
                (SeriesFunction::Increase, Some(ROLLOVER)) => {
                    measure.rollover = Some(parse_rollover(options.next())?);
                }
                (_, Some(other @ (MAX_GAP | ROLLOVER | SERIES))) => {
                    return plan_err!("{name} takes no {other} here: leave it out");
                }
                (SeriesFunction::Integral | SeriesFunction::TimeWeightedAvg, Some("step")) => {
                    measure.course = Course::Step
                }
                (SeriesFunction::Integral | SeriesFunction::TimeWeightedAvg, Some("linear")) => {
                    measure.course = Course::Linear
                }
                (SeriesFunction::TimeWeightedAvg, _) | (SeriesFunction::Integral, Some(_)) => {
                    return plan_err!(
                        "the method of {name} is 'step' or 'linear': {name}(value, time, 'linear')"
                    );
                }
                (SeriesFunction::Increase | SeriesFunction::LastBefore, _) => {
                    return plan_err!(
                        "{name} is written {name}(value, time); options have names, as in max_gap => INTERVAL '1 hour'"
                    );
                }
                _ if has_unit => {
                    return plan_err!(
                        "{name} has one unit of time; a longest gap is written max_gap => INTERVAL '1 hour'"
                    );
                }
                _ => {
                    measure.unit = unit(name, Some(option.clone()))?;
                    has_unit = true;
                }
            }
        }
        Ok(measure)
    }

    /// The contribution of the time between two rows.
    pub fn between(&self, step: CounterStep) -> f64 {
        let (from_time, from_value) = step.from;
        let (to_time, to_value) = step.to;
        if self.kind == SeriesFunction::Derivative {
            return to_value - from_value;
        }

        let duration = passed(from_time, to_time) / self.unit;
        match self.course {
            Course::Counter => step.growth(self.rollover),
            Course::Step => from_value * duration,
            Course::Linear => from_value.midpoint(to_value) * duration,
        }
    }

    /// The result for a sum of contributions over `length` ns. `last` is the latest value.
    pub fn result(&self, sum: f64, length: f64, last: f64) -> Option<f64> {
        let per_unit = (length > 0.0).then(|| sum / (length / self.unit));
        match self.kind {
            SeriesFunction::Rate | SeriesFunction::Derivative => per_unit,
            // The rows of a single instant have no duration to weigh them by.
            SeriesFunction::TimeWeightedAvg => per_unit.or(Some(last)),
            _ => Some(sum),
        }
    }
}

fn parse_max_gap(option: Option<&ScalarValue>) -> Result<i64> {
    // A bare number has no unit, so it is refused.
    let interval = option
        .filter(|value| !value.data_type().is_numeric())
        .and_then(|value| value.cast_to(&DataType::Interval(IntervalUnit::MonthDayNano)).ok());
    match interval.as_ref().and_then(length) {
        Some(gap) if gap > 0 => Ok(gap),
        _ => plan_err!(
            "max_gap is a positive interval without months: max_gap => INTERVAL '15 minutes'"
        ),
    }
}

fn parse_rollover(option: Option<&ScalarValue>) -> Result<f64> {
    match option.map(|value| value.cast_to(&DataType::Float64)) {
        Some(Ok(ScalarValue::Float64(Some(size)))) if size > 0.0 && size.is_finite() => Ok(size),
        _ => plan_err!(
            "rollover is the number at which the counter shows 0 again: rollover => 65536"
        ),
    }
}
