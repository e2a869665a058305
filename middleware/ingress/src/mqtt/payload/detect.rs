//! Guesses the format of a text payload, for topics whose settings name none.
//!
//! A payload that only begins like JSON or line protocol counts as that format, so that its mistake
//! is reported. Anything else is a bare value, which may be any text.

use serde::de::IgnoredAny;
use tidewire_line::non_numbers::{json_with_nulls, line_without};

use crate::mqtt::PayloadFormat;

pub(super) fn detect_format(text: &str) -> PayloadFormat {
    if looks_like_json(text) {
        PayloadFormat::Json
    } else if looks_like_lines(text) {
        PayloadFormat::Line
    } else {
        PayloadFormat::Value
    }
}

fn looks_like_json(text: &str) -> bool {
    if text.starts_with('{') {
        return true;
    }
    // A bracket alone proves nothing: `[WARN] low oil` is text.
    let Some(elements) = text.strip_prefix('[') else { return false };
    let is_json = |text: &str| serde_json::from_str::<IgnoredAny>(text).is_ok();
    elements.trim_start().starts_with('{')
        || is_json(text)
        || json_with_nulls(text).is_some_and(|repaired| is_json(&repaired))
}

fn looks_like_lines(text: &str) -> bool {
    // Every line has a `field=value`, and a quoted string is a value whatever it holds.
    if !text.contains('=') || text.starts_with('"') {
        return false;
    }
    begins_with_tags(text) || tidewire_line::lines(text.as_bytes()).any(is_valid_line)
}

/// Whether the text begins like `cpu,host=a …`.
fn begins_with_tags(text: &str) -> bool {
    let Some((series, _)) = text.split_once(' ') else { return false };
    let Some((measurement, tags)) = series.split_once(',') else { return false };
    !measurement.contains('=') && tags.contains('=')
}

fn is_valid_line(line: &[u8]) -> bool {
    let parses = |line: &str| matches!(tidewire_line::parse(line), Ok(Some(_)));
    let Ok(line) = std::str::from_utf8(line) else { return false };
    parses(line) || line_without(line).is_some_and(|repaired| parses(&repaired))
}
