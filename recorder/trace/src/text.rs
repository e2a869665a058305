//! The stored form of a trace: a JSON array of knots, which `docs/reference/file-formats.md` describes.

use serde_json::{Value as Json, json};
use tidewire_influxql::Value;

use super::{Knot, Stretch, Summary};

pub fn format(knots: &[Knot]) -> String {
    let mut previous = 0;
    let mut all = Vec::with_capacity(knots.len());
    for knot in knots {
        let mut parts = vec![json!(knot.time - previous), to_json(&knot.value)];
        parts.extend(knot.stretch.as_ref().map(|stretch| json!(stretch.longest_gap)));
        if let Some(summary) = knot.summary() {
            let Summary { unknown, step_mean, linear_mean, growth, states, is_estimate } = summary;
            let states: Json =
                states.iter().map(|(value, ns)| json!([to_json(value), ns])).collect();
            parts.push(json!([unknown, step_mean, linear_mean, growth, states, is_estimate]));
        }
        all.push(Json::Array(parts));
        previous = knot.time;
    }
    Json::Array(all).to_string()
}

/// `None` if it is no trace. Anybody who may write can put text into a rollup's table.
pub fn parse(text: &str) -> Option<Vec<Knot>> {
    let all: Vec<Json> = serde_json::from_str(text).ok()?;
    let mut knots = Vec::with_capacity(all.len());
    let mut time = 0_i64;
    for (at, parts) in all.iter().enumerate() {
        time = time.checked_add(duration(&parts[0])?)?;
        let mut stretch = None;
        if let Some(longest_gap) = duration(&parts[2]) {
            let length = duration(&all.get(at + 1)?[0])?;
            let summary = match parts.get(3) {
                Some(summary) => Some(parse_summary(summary, length)?),
                None => None,
            };
            stretch = Some(Box::new(Stretch { longest_gap, summary }));
        }
        knots.push(Knot { time, value: from_json(&parts[1]), stretch });
    }
    Some(knots)
}

fn parse_summary(parts: &Json, length: i64) -> Option<Summary> {
    let unknown = duration(&parts[0]).filter(|unknown| *unknown <= length)?;
    let mut rest = length - unknown;
    let mut states = Vec::new();
    for state in parts[4].as_array()? {
        let lasted = duration(&state[1]).filter(|lasted| *lasted <= rest)?;
        rest -= lasted;
        states.push((from_json(&state[0]), lasted));
    }
    Some(Summary {
        unknown,
        step_mean: parts[1].as_f64()?,
        linear_mean: parts[2].as_f64()?,
        growth: parts[3].as_f64()?,
        states,
        is_estimate: parts[5].as_bool()?,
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
        _ => {
            let whole = value.as_i64().map(Value::Integer).or(value.as_u64().map(Value::Unsigned));
            whole.or(value.as_f64().map(Value::Float)).unwrap_or_default()
        }
    }
}
