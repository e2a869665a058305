//! The time-series aggregates and their options.

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::{Result, ScalarValue, plan_err};

use super::arguments::{passed, unit};
use super::counter::CounterStep;
use super::option_names::{MAX_GAP, ROLLOVER, SERIES};
use crate::sql::{SECOND, length};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Kind {
    /// How fast a counter has grown.
    Rate,
    /// How fast a value has changed from the first row to the last.
    Derivative,
    /// The area under the line through all values.
    Integral,
    /// How much a counter has grown.
    Increase,
    TimeWeightedAvg,
    /// How long a condition was true.
    TimeInState,
    /// The last value before a bucket or time range.
    LastBefore,
}

impl Kind {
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

    /// Whether it adds up the time between rows, across the borders of groups.
    pub fn is_total(self) -> bool {
        matches!(self, Self::Integral | Self::Increase | Self::TimeWeightedAvg | Self::TimeInState)
    }
}

/// What a value does between two readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Course {
    /// It holds.
    Step,
    Linear,
    /// It grows evenly, and may start again.
    Counter,
}

/// A function with its options.
#[derive(Clone, Copy, Debug)]
pub(super) struct Measure {
    pub kind: Kind,
    pub course: Course,
    /// The unit of time of its result, in ns.
    pub unit: f64,
    /// A value is unknown once its reading is this many ns old.
    pub max_gap: Option<i64>,
    /// The size of a counter's register.
    pub rollover: Option<f64>,
}

impl Measure {
    /// `options` are the arguments after the value and the time.
    pub fn new(kind: Kind, options: &[ScalarValue]) -> Result<Self> {
        let name = kind.name();
        let course = match kind {
            Kind::Rate | Kind::Increase => Course::Counter,
            Kind::Derivative | Kind::Integral => Course::Linear,
            Kind::TimeWeightedAvg | Kind::TimeInState | Kind::LastBefore => Course::Step,
        };
        let mut measure = Self { kind, course, unit: SECOND as f64, max_gap: None, rollover: None };
        let mut has_unit = false;
        let mut options = options.iter();
        while let Some(option) = options.next() {
            match (kind, option.try_as_str().flatten()) {
                (_, Some(MAX_GAP)) if kind.is_total() => {
                    measure.max_gap = Some(longest_gap(options.next())?);
                }
                (Kind::Increase, Some(ROLLOVER)) => {
                    measure.rollover = Some(register_size(options.next())?);
                }
                (_, Some(other @ (MAX_GAP | ROLLOVER | SERIES))) => {
                    return plan_err!("{name} takes no {other} here: leave it out");
                }
                (Kind::Integral | Kind::TimeWeightedAvg, Some("step")) => {
                    measure.course = Course::Step
                }
                (Kind::Integral | Kind::TimeWeightedAvg, Some("linear")) => {
                    measure.course = Course::Linear
                }
                (Kind::TimeWeightedAvg, _) | (Kind::Integral, Some(_)) => {
                    return plan_err!(
                        "the method of {name} is 'step' or 'linear': {name}(value, time, 'linear')"
                    );
                }
                (Kind::Increase | Kind::LastBefore, _) => {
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
        let CounterStep { from, to, .. } = step;
        let duration = passed(from.0, to.0) / self.unit;
        match self.course {
            _ if self.kind == Kind::Derivative => to.1 - from.1,
            Course::Counter => step.growth(self.rollover),
            Course::Step => from.1 * duration,
            Course::Linear => from.1.midpoint(to.1) * duration,
        }
    }

    /// The result for a sum of contributions over `length` ns. `last` is the latest value.
    pub fn result(&self, sum: f64, length: f64, last: f64) -> Option<f64> {
        let per_unit = (length > 0.0).then(|| sum / (length / self.unit));
        match self.kind {
            Kind::Rate | Kind::Derivative => per_unit,
            Kind::TimeWeightedAvg => per_unit.or(Some(last)),
            _ => Some(sum),
        }
    }
}

fn longest_gap(option: Option<&ScalarValue>) -> Result<i64> {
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

fn register_size(option: Option<&ScalarValue>) -> Result<f64> {
    match option.map(|value| value.cast_to(&DataType::Float64)) {
        Some(Ok(ScalarValue::Float64(Some(size)))) if size > 0.0 && size.is_finite() => Ok(size),
        _ => plan_err!(
            "rollover is the number at which the counter shows 0 again: rollover => 65536"
        ),
    }
}
