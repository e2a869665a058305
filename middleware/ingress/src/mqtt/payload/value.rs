//! Converts an MQTT payload that is a bare value (a number, a boolean or text) to a row with one
//! field, at its arrival time.

use std::borrow::Cow;

use tidewire_types::line::ScalarRef;

use super::quality::Quality;
use super::rows::RowEmitter;
use super::{Fields, VALUE_FIELD, value_name};
use crate::Reject;
use crate::mqtt::pattern::Route;
use crate::mqtt::stats::BrokerCounter;

/// What sensors send in place of a number.
const PLACEHOLDERS: [&str; 4] = ["unavailable", "unknown", "none", "nan"];

pub(super) fn decode(
    text: &str,
    route: &Route<'_>,
    rows: &mut RowEmitter<'_>,
) -> Result<(), Reject> {
    if text.is_empty() {
        rows.stats.add(BrokerCounter::Ignored, 1);
        return Ok(());
    }

    let mut fields = Fields::with_capacity(1);
    if text == "null" {
        // A field cannot hold a null, so it is recorded as the quality of the value.
        Quality::Good.add_fields(value_name(route).into(), None, &mut fields, rows.stats);
    } else {
        let value = parse(text);
        fields.push((field_name(&route.field, &value), value));
    }
    rows.put(&route.table, route.tags.clone(), fields, None)
}

/// Names the field of a value. `from_pattern` is empty if the topic's pattern gives no name.
///
/// A table gives a name to the first type that it gets, so text must not take one that numbers will
/// need.
fn field_name<'a>(from_pattern: &'a str, value: &ScalarRef<'_>) -> Cow<'a, str> {
    match (from_pattern, value) {
        ("", ScalarRef::Text(_)) => "value_string".into(),
        ("", ScalarRef::Flag(_)) => "value_boolean".into(),
        ("", _) => VALUE_FIELD.into(),
        (name, ScalarRef::Text(text)) if is_placeholder(text) => format!("{name}_string").into(),
        (name, _) => name.into(),
    }
}

fn is_placeholder(text: &str) -> bool {
    PLACEHOLDERS.iter().any(|placeholder| text.eq_ignore_ascii_case(placeholder))
}

/// Reads a value as the first type that fits.
fn parse(text: &str) -> ScalarRef<'_> {
    if let Ok(signed) = text.parse::<i64>() {
        return ScalarRef::Integer(signed);
    }
    if let Ok(unsigned) = text.parse::<u64>() {
        return ScalarRef::UnsignedInteger(unsigned);
    }
    // Rust also parses words such as `nan` and `inf`, which are to stay text.
    if let Ok(float) = text.parse::<f64>()
        && float.is_finite()
    {
        return ScalarRef::Number(float);
    }

    if text.eq_ignore_ascii_case("true") {
        return ScalarRef::Flag(true);
    }
    if text.eq_ignore_ascii_case("false") {
        return ScalarRef::Flag(false);
    }

    if text.starts_with('"')
        && let Ok(unquoted) = serde_json::from_str::<String>(text)
    {
        // Text would go to another field than the numbers. One with a leading zero is a code.
        return match parse(&unquoted) {
            ScalarRef::Integer(number) if number.to_string() == unquoted => {
                ScalarRef::Integer(number)
            }
            ScalarRef::Number(number) if unquoted.contains('.') => ScalarRef::Number(number),
            _ => ScalarRef::Text(unquoted.into()),
        };
    }
    ScalarRef::Text(text.into())
}
