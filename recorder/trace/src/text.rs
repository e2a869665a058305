//! The stored form of a trace: a JSON array with an entry for each *knot*, which is a reading that
//! was kept.
//!
//! ```text
//! [delta, value]                          the next reading is a knot, too
//! [delta, value, longest_gap]             a stretch of equal readings follows
//! [delta, value, longest_gap, summary]    a stretch of changing readings follows
//!
//! summary = [unknown, step_mean, linear_mean, growth, [[value, duration], …], is_estimate]
//! ```
//!
//! `delta` is the time since the previous knot, or since the start of the window. All durations are
//! in nanoseconds. `docs/development/file-formats.md` describes the format for users.

use serde_json::{Value as Json, json};
use tidewire_influxql::Value;

use super::{Knot, Stretch, Summary};

// These are the indices within an entry.
const DELTA: usize = 0;
const VALUE: usize = 1;
const LONGEST_GAP: usize = 2;
const SUMMARY: usize = 3;

pub fn format(knots: &[Knot]) -> String {
    let mut previous_time = 0;
    let mut entries = Vec::with_capacity(knots.len());
    for knot in knots {
        let mut entry = vec![json!(knot.time - previous_time), to_json(&knot.value)];
        if let Some(stretch) = &knot.stretch {
            entry.push(json!(stretch.longest_gap));
        }
        if let Some(summary) = knot.summary() {
            entry.push(format_summary(summary));
        }
        entries.push(Json::Array(entry));
        previous_time = knot.time;
    }
    Json::Array(entries).to_string()
}

fn format_summary(summary: &Summary) -> Json {
    let Summary { unknown, step_mean, linear_mean, growth, states, is_estimate } = summary;
    let states: Json = states.iter().map(|(value, ns)| json!([to_json(value), ns])).collect();
    json!([unknown, step_mean, linear_mean, growth, states, is_estimate])
}

/// Returns `None` if the text is no valid trace. Any client that may write can put text into a
/// rollup's table, so nothing in it is trusted.
pub fn parse(text: &str) -> Option<Vec<Knot>> {
    let entries: Vec<Json> = serde_json::from_str(text).ok()?;
    let mut knots = Vec::with_capacity(entries.len());
    let mut time = 0_i64;
    for (index, entry) in entries.iter().enumerate() {
        // Indexing JSON does not panic: a missing item reads as null.
        time = time.checked_add(duration(&entry[DELTA])?)?;

        let mut stretch = None;
        if let Some(longest_gap) = duration(&entry[LONGEST_GAP]) {
            let next_entry = entries.get(index + 1)?;
            let length = duration(&next_entry[DELTA])?;
            let summary = match entry.get(SUMMARY) {
                Some(summary) => Some(parse_summary(summary, length)?),
                None => None,
            };
            stretch = Some(Box::new(Stretch { longest_gap, summary }));
        }
        knots.push(Knot { time, value: from_json(&entry[VALUE]), stretch });
    }
    Some(knots)
}

/// Parses a summary, whose durations together must fit into the `length` of its stretch.
fn parse_summary(summary: &Json, length: i64) -> Option<Summary> {
    let [unknown, step_mean, linear_mean, growth, stored_states, is_estimate] =
        summary.as_array()?.first_chunk()?;
    let unknown = duration(unknown).filter(|unknown| *unknown <= length)?;

    let mut time_left = length - unknown;
    let mut states = Vec::new();
    for state in stored_states.as_array()? {
        let [value, lasted] = state.as_array()?.first_chunk()?;
        let lasted = duration(lasted).filter(|lasted| *lasted <= time_left)?;
        time_left -= lasted;
        states.push((from_json(value), lasted));
    }

    Some(Summary {
        unknown,
        step_mean: step_mean.as_f64()?,
        linear_mean: linear_mean.as_f64()?,
        growth: growth.as_f64()?,
        states,
        is_estimate: is_estimate.as_bool()?,
    })
}

fn duration(ns: &Json) -> Option<i64> {
    ns.as_i64().filter(|ns| *ns >= 0)
}

pub fn to_json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Float(number) => json!(number),
        Value::Integer(number) | Value::Time(number) => json!(number),
        Value::Unsigned(number) => json!(number),
        Value::Boolean(flag) => json!(flag),
        Value::Text(text) => json!(&**text),
    }
}

fn from_json(value: &Json) -> Value {
    match value {
        Json::Bool(flag) => Value::Boolean(*flag),
        Json::String(text) => Value::Text(text.as_str().into()),
        Json::Number(number) if let Some(integer) = number.as_i64() => Value::Integer(integer),
        Json::Number(number) if let Some(integer) = number.as_u64() => Value::Unsigned(integer),
        Json::Number(number) if let Some(float) = number.as_f64() => Value::Float(float),
        _ => Value::Null,
    }
}
