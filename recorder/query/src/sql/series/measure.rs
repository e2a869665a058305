//! What the time-series aggregates add up between two rows.

use std::ops::Range;

use datafusion::common::{Result, ScalarValue, plan_err};

use super::window::{Row, growth};
use super::{passed, unit};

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

    /// Whether it includes the time between a bucket's borders and its rows.
    pub fn crosses_borders(self) -> bool {
        !matches!(self, Self::Rate | Self::Derivative)
    }
}

/// A function with its parameter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Measure {
    kind: Kind,
    /// In ns.
    unit: f64,
    /// Each value holds until the next row. Otherwise it changes linearly.
    pub is_step: bool,
}

impl Measure {
    pub fn new(kind: Kind, parameter: Option<ScalarValue>) -> Result<Self> {
        let (name, mut is_step) = (kind.name(), kind == Kind::TimeInState);
        let unit = match (kind, parameter) {
            (Kind::TimeWeightedAvg, method) => {
                is_step = match method.as_ref().map(|it| it.try_as_str().flatten()) {
                    None | Some(Some("step")) => true,
                    Some(Some("linear")) => false,
                    _ => {
                        return plan_err!(
                            "the method of {name} is 'step' or 'linear': {name}(value, time, 'linear')"
                        );
                    }
                };
                1.0
            }
            (Kind::Increase | Kind::LastBefore, Some(_)) => {
                return plan_err!("{name} is written {name}(value, time)");
            }
            (_, parameter) => unit(name, parameter)?,
        };
        Ok(Self { kind, unit, is_step })
    }

    /// The contribution of the time between two rows.
    pub fn between(&self, before: Row, now: Row) -> f64 {
        let height = if self.is_step { before.1 } else { before.1 / 2.0 + now.1 / 2.0 };
        match self.kind {
            Kind::Rate | Kind::Increase => growth(before.1, now.1, true),
            Kind::Derivative => growth(before.1, now.1, false),
            _ => height * (passed(before.0, now.0) / self.unit),
        }
    }

    /// The same for the part of that time that is within a range, and the length of that part in ns.
    pub fn within(&self, before: Row, now: Row, range: &Range<i64>) -> (f64, f64) {
        let (start, end) = (before.0.max(range.start), now.0.min(range.end));
        if start >= end {
            return (0.0, 0.0);
        }
        let (whole, part) = (passed(before.0, now.0), passed(start, end));
        let at = |time| (time, before.1 + (now.1 - before.1) * (passed(before.0, time) / whole));
        let sum = match self.kind {
            Kind::Increase => self.between(before, now) * part / whole,
            _ if self.is_step => self.between((start, before.1), (end, before.1)),
            _ => self.between(at(start), at(end)),
        };
        (sum, part)
    }

    /// The result for a sum of contributions over `length` ns. `last` is the latest value.
    pub fn result(&self, sum: f64, length: f64, last: f64) -> Option<f64> {
        match self.kind {
            Kind::Rate | Kind::Derivative => (length > 0.0).then(|| sum / (length / self.unit)),
            Kind::TimeWeightedAvg => Some(if length > 0.0 { sum / length } else { last }),
            _ => Some(sum),
        }
    }
}
