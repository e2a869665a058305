//! Replays the traces in a rollup as readings, so that totals can treat expired rows like others.
//!
//! A *trace* is what a rollup keeps of one field in one window: some of its readings, called
//! *knots*, and a summary of the stretch between two knots where readings were left out. A knot
//! becomes one reading. A summary becomes a few made-up readings that give the same total, so these
//! depend on which total is asked for. The [`Link`] of each reading tells how far to trust it.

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
pub(super) enum ReplayPurpose {
    /// The time that each value has held.
    States,
    /// The mean, if each value holds until the next.
    StepMean,
    /// The mean, if the value changes linearly.
    LinearMean,
    /// The increase of a counter.
    Growth,
}

/// A plan passes a purpose as its discriminant, so this must have the order of the variants.
const PURPOSES: [ReplayPurpose; 4] = [
    ReplayPurpose::States,
    ReplayPurpose::StepMean,
    ReplayPurpose::LinearMean,
    ReplayPurpose::Growth,
];

/// The prefix of the text that stands for the trace of a window that has none: `~MEAN LAST`.
const UNTRACED: &str = "~";

/// The arrivals of knots of one time are this far apart, which leaves room for the readings of a
/// summary.
const ARRIVAL_STEP: i64 = 4;

/// The trace of a field in a rollup. `column` returns the rollup's columns, and NULL for those that
/// it lacks.
pub(super) fn stored_trace(field: &str, column: impl Fn(&str) -> Expr) -> Result<Expr> {
    let [trace, mean, last] =
        ["trace", "mean", "last"].map(|part| column(&format!("{part}_{field}")));
    let has_values = last.clone().is_not_null();
    let [trace, mean, last] = [trace, mean, last].map(|part| cast(part, DataType::Utf8));
    let untraced = when(has_values, concat(vec![lit(UNTRACED), mean, lit(" "), last])).end()?;
    Ok(coalesce(vec![trace, untraced]))
}

/// The list of a trace's readings, with their values as text. Its row of the rollup has this
/// `time`, and windows of `every` ns.
pub(super) fn replay(trace: Expr, time: Expr, every: i64, purpose: ReplayPurpose) -> Expr {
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
        let mut replay = TraceReplay { start: starts.value(row), purpose, readings: Vec::new() };
        match text::parse(trace) {
            Some(knots) => replay.add_knots(&knots),
            None => replay.add_untraced(trace, lengths.value(row)),
        }
        replay.readings
    });
    ReadingLists::build(lists.collect(), &DataType::Utf8)
}

/// The place of a reading in the order of all readings.
#[derive(Clone, Copy)]
struct Moment {
    /// The ns since the start of the window.
    time: i64,
    /// This breaks ties between the readings of one time.
    arrival: i64,
}

impl Moment {
    fn just_before(self) -> Self {
        Self { arrival: self.arrival - 1, ..self }
    }

    fn just_after(self) -> Self {
        Self { arrival: self.arrival + 1, ..self }
    }

    /// The first moment that is `ns` later. Even for 0, it comes after this one.
    fn later(self, ns: i64) -> Self {
        if ns == 0 { self.just_after() } else { Self { time: self.time + ns, arrival: 0 } }
    }
}

fn moments_of(knots: &[Knot]) -> Vec<Moment> {
    let mut moments = Vec::with_capacity(knots.len());
    for same_time in knots.chunk_by(|knot, next| knot.time == next.time) {
        for (knot, nth) in same_time.iter().zip(0..) {
            moments.push(Moment { time: knot.time, arrival: nth * ARRIVAL_STEP });
        }
    }
    moments
}

/// Collects the readings of one trace.
struct TraceReplay {
    /// The time of the rollup's row, from which the times of knots count.
    start: i64,
    purpose: ReplayPurpose,
    readings: Vec<Reading>,
}

impl TraceReplay {
    fn add(&mut self, moment: Moment, value: &Value, link: Link) {
        let value = ScalarValue::Utf8(match value {
            Value::Null => None,
            Value::Text(text) => Some(text.to_string()),
            other => Some(text::to_json(other).to_string()),
        });
        let time = self.start.saturating_add(moment.time);
        self.readings.push(Reading { time, arrival: moment.arrival, link, value });
    }

    fn add_knots(&mut self, knots: &[Knot]) {
        let moments = moments_of(knots);
        for (index, knot) in knots.iter().enumerate() {
            let Some(stretch) = &knot.stretch else {
                self.add(moments[index], &knot.value, Link::Direct);
                continue;
            };
            let longest_gap = stretch.longest_gap;
            match &stretch.summary {
                None => self.add(moments[index], &knot.value, Link::Steady { longest_gap }),
                Some(summary) => {
                    let link = if summary.is_estimate {
                        Link::Estimate
                    } else {
                        Link::Summary { longest_gap }
                    };
                    self.add_summary(knot, summary, link, moments[index], moments[index + 1]);
                }
            }
        }
    }

    /// Adds the readings that stand for the stretch from `knot`, which is at `from`, to the next
    /// knot.
    fn add_summary(
        &mut self,
        knot: &Knot,
        summary: &Summary,
        link: Link,
        from: Moment,
        to: Moment,
    ) {
        let step_mean = Value::Float(summary.step_mean);
        match self.purpose {
            ReplayPurpose::Growth => {
                // The counter rises by all of its growth, as if it had never been reset. From there
                // it jumps to the next knot without growing.
                self.add(from, &knot.value, link);
                self.add(
                    to.just_before(),
                    &Value::Float(knot.number() + summary.growth),
                    Link::Rebase,
                );
                return;
            }
            ReplayPurpose::StepMean => self.add(from, &step_mean, link),
            ReplayPurpose::LinearMean => {
                // The lines to the neighbouring readings must still end at the true values.
                let mean = Value::Float(summary.linear_mean);
                self.add(from, &knot.value, link);
                self.add(from.just_after(), &mean, link);
                if summary.unknown == 0 {
                    self.add(to.just_before(), &mean, link);
                }
            }
            ReplayPurpose::States if summary.states.is_empty() => {
                // The stretch had too many values for the rollup to keep their durations.
                let is_float = matches!(knot.value, Value::Float(_));
                self.add(from, if is_float { &step_mean } else { &knot.value }, Link::Estimate);
            }
            ReplayPurpose::States => {
                // The true order of the states is lost. Each holds once, for its whole duration.
                let mut moment = from;
                for (value, lasted) in summary.states.iter().filter(|(_, lasted)| *lasted > 0) {
                    self.add(moment, value, link);
                    moment = moment.later(*lasted);
                }
            }
        }

        // All the time in which the value was unknown goes to the end of the stretch.
        if summary.unknown > 0 {
            let known = to.time - from.time - summary.unknown;
            self.add(from.just_after().later(known), &Value::Null, link);
        }
    }

    /// Without a trace, only the value at the end of the window is certain.
    fn add_untraced(&mut self, text: &str, every: i64) {
        let parts = text.strip_prefix(UNTRACED).and_then(|parts| parts.split_once(' '));
        let mean = parts.map(|(mean, _)| Value::from(mean)).unwrap_or_default();
        let last = parts.map(|(_, last)| Value::from(last)).unwrap_or_default();
        let estimate = match self.purpose {
            ReplayPurpose::StepMean | ReplayPurpose::LinearMean => &mean,
            ReplayPurpose::States => &last,
            ReplayPurpose::Growth => &Value::Null,
        };

        let start = Moment { time: 0, arrival: 0 };
        let end = start.later(every - self.start.rem_euclid(every) - 1);
        self.add(start, estimate, Link::Estimate);
        self.add(end.just_before(), estimate, Link::Estimate);
        self.add(end, &last, Link::Direct);
    }
}
