//! Makes readings of a trace. A summary becomes a few readings that give the same total.

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Int64Type, TimestampNanosecondType};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions::string::expr_fn::concat;
use datafusion::logical_expr::{Expr, cast, lit, when};
use tidewire_influxql::Value;
use tidewire_trace::{Knot, Summary, text};

use crate::source::time_type;
use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::series::reading::{Link, Reading, ReadingLists};

/// The total that the readings of a summary must give.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The time that each value has held.
    States,
    StepMean,
    LinearMean,
    Growth,
}

const PURPOSES: [Purpose; 4] =
    [Purpose::States, Purpose::StepMean, Purpose::LinearMean, Purpose::Growth];

/// This stands for the trace of a window that has none. The mean, a space and the last value follow.
const UNTRACED: &str = "~";

/// The arrivals of knots of one time are this far apart, which leaves room for the readings of a summary.
const ARRIVAL_STEP: i64 = 4;

/// The trace of a field in a rollup. `column` returns the rollup's columns, and NULL for those that it lacks.
pub(super) fn stored_trace(field: &str, column: impl Fn(&str) -> Expr) -> Result<Expr> {
    let [trace, mean, last] =
        ["trace", "mean", "last"].map(|part| column(&format!("{part}_{field}")));
    let has_values = last.clone().is_not_null();
    let [trace, mean, last] = [trace, mean, last].map(|it| cast(it, DataType::Utf8));
    let untraced = when(has_values, concat(vec![lit(UNTRACED), mean, lit(" "), last])).end()?;
    Ok(coalesce(vec![trace, untraced]))
}

/// The list of a trace's readings, with their values as text. Its row of the rollup has this `time`, and windows of `every` ns.
pub(super) fn replay(trace: Expr, time: Expr, every: i64, purpose: Purpose) -> Expr {
    REPLAY.call([trace, time, lit(every), lit(purpose as i64)])
}

static REPLAY: Kernel = Kernel::new("replay", "a trace", call_types, replay_all);

fn call_types(_: &[DataType]) -> Option<CallTypes> {
    let arguments = [DataType::Utf8, time_type(), DataType::Int64, DataType::Int64];
    Some(CallTypes::new(arguments, ReadingLists::data_type(&DataType::Utf8)))
}

fn replay_all(arguments: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let starts = arguments[1].as_primitive::<TimestampNanosecondType>();
    let lengths = arguments[2].as_primitive::<Int64Type>();
    let purposes = arguments[3].as_primitive::<Int64Type>();
    let lists = arguments[0].as_string::<i32>().iter().enumerate().map(|(row, trace)| {
        let Some(trace) = trace else { return Vec::new() };
        let purpose = PURPOSES[purposes.value(row) as usize];
        let mut replay = Replay { start: starts.value(row), purpose, readings: Vec::new() };
        match text::parse(trace) {
            Some(knots) => replay.add_knots(&knots),
            None => replay.add_untraced(trace, lengths.value(row)),
        }
        replay.readings
    });
    ReadingLists::build(lists.collect(), &DataType::Utf8)
}

#[derive(Clone, Copy)]
struct Moment {
    /// In ns from the start of the window.
    time: i64,
    arrival: i64,
}

impl Moment {
    fn just_before(self) -> Self {
        Self { arrival: self.arrival - 1, ..self }
    }

    fn later(self, ns: i64) -> Self {
        Self { time: self.time + ns, arrival: if ns == 0 { self.arrival + 1 } else { 0 } }
    }
}

struct Replay {
    start: i64,
    purpose: Purpose,
    readings: Vec<Reading>,
}

impl Replay {
    fn add(&mut self, at: Moment, value: &Value, link: Link) {
        let value = ScalarValue::Utf8(match value {
            Value::Null => None,
            Value::Text(text) => Some(text.to_string()),
            other => Some(text::to_json(other).to_string()),
        });
        let time = self.start.saturating_add(at.time);
        self.readings.push(Reading { time, arrival: at.arrival, link, value });
    }

    fn add_knots(&mut self, knots: &[Knot]) {
        let mut moments = Vec::with_capacity(knots.len());
        for same_time in knots.chunk_by(|one, next| one.time == next.time) {
            let numbered = same_time.iter().zip(0..);
            moments.extend(
                numbered.map(|(knot, nth)| Moment { time: knot.time, arrival: nth * ARRIVAL_STEP }),
            );
        }
        for (at, knot) in knots.iter().enumerate() {
            let Some(stretch) = &knot.stretch else {
                self.add(moments[at], &knot.value, Link::Direct);
                continue;
            };
            let longest_gap = stretch.longest_gap;
            match &stretch.summary {
                None => self.add(moments[at], &knot.value, Link::Steady { longest_gap }),
                Some(summary) => {
                    let link = if summary.is_estimate {
                        Link::Estimate
                    } else {
                        Link::Summary { longest_gap }
                    };
                    self.add_summary(knot, summary, link, [moments[at], moments[at + 1]]);
                }
            }
        }
    }

    fn add_summary(&mut self, knot: &Knot, summary: &Summary, link: Link, [from, to]: [Moment; 2]) {
        let step_mean = Value::Float(summary.step_mean);
        match self.purpose {
            Purpose::Growth => {
                self.add(from, &knot.value, link);
                self.add(
                    to.just_before(),
                    &Value::Float(knot.number() + summary.growth),
                    Link::Rebase,
                );
                return;
            }
            Purpose::StepMean => self.add(from, &step_mean, link),
            Purpose::LinearMean => {
                // The lines to the neighbouring readings must still end at the true values.
                let mean = Value::Float(summary.linear_mean);
                self.add(from, &knot.value, link);
                self.add(from.later(0), &mean, link);
                if summary.unknown == 0 {
                    self.add(to.just_before(), &mean, link);
                }
            }
            Purpose::States if summary.states.is_empty() => {
                let is_float = matches!(knot.value, Value::Float(_));
                self.add(from, if is_float { &step_mean } else { &knot.value }, Link::Estimate);
            }
            Purpose::States => {
                let mut moment = from;
                for (value, lasted) in summary.states.iter().filter(|(_, lasted)| *lasted > 0) {
                    self.add(moment, value, link);
                    moment = moment.later(*lasted);
                }
            }
        }
        if summary.unknown > 0 {
            let known = to.time - from.time - summary.unknown;
            self.add(from.later(0).later(known), &Value::Null, link);
        }
    }

    /// Without a trace, only the value at the end of the window is certain.
    fn add_untraced(&mut self, text: &str, every: i64) {
        let parts = text.strip_prefix(UNTRACED).and_then(|parts| parts.split_once(' '));
        let mean = parts.map(|(mean, _)| Value::from(mean)).unwrap_or_default();
        let last = parts.map(|(_, last)| Value::from(last)).unwrap_or_default();
        let estimate = match self.purpose {
            Purpose::StepMean | Purpose::LinearMean => &mean,
            Purpose::States => &last,
            Purpose::Growth => &Value::Null,
        };
        let start = Moment { time: 0, arrival: 0 };
        let end = start.later(every - self.start.rem_euclid(every) - 1);
        self.add(start, estimate, Link::Estimate);
        self.add(end.just_before(), estimate, Link::Estimate);
        self.add(end, &last, Link::Direct);
    }
}
