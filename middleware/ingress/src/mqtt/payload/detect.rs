//! Guesses the format of a text payload, for topics whose settings name none.
//!
//! A payload that only begins like JSON or line protocol counts as that format, so that its mistake
//! is reported. Anything else is a bare value, which may be any text.

use serde::de::IgnoredAny;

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
    elements.trim_start().starts_with('{') || serde_json::from_str::<IgnoredAny>(text).is_ok()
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
    std::str::from_utf8(line).is_ok_and(|line| matches!(tidewire_line::parse(line), Ok(Some(_))))
}
