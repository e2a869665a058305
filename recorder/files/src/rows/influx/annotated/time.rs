//! Parses the time column of annotated CSV: RFC 3339, numbers since 1970, or a *layout* of Go.
//!
//! A layout shows how Go's reference time, `Mon Jan 2 15:04:05 2006`, would be written. It is
//! translated to a *pattern* of `strptime`.

use std::borrow::Cow;

use jiff::Timestamp;
use jiff::fmt::strtime;
use jiff::fmt::temporal::DateTimePrinter;
use jiff::tz::TimeZone;
use tidewire_csv::{CsvError, Options};

use super::error::AnnotatedRowError;
use crate::rows::influx::unit;

/// The parts of Go's reference time, longest first, and what `strptime` calls them.
const GO_LAYOUT: [(&str, &str); 25] = [
    ("January", "%B"),
    ("Monday", "%A"),
    ("Z07:00", "%:z"),
    ("-07:00", "%:z"),
    ("Z0700", "%z"),
    ("-0700", "%z"),
    ("2006", "%Y"),
    ("Jan", "%b"),
    ("Mon", "%a"),
    ("002", "%j"),
    ("01", "%m"),
    ("02", "%d"),
    ("_2", "%e"),
    ("03", "%I"),
    ("04", "%M"),
    ("05", "%S%.f"),
    ("06", "%y"),
    ("15", "%H"),
    ("PM", "%p"),
    ("pm", "%P"),
    ("1", "%m"),
    ("2", "%d"),
    ("3", "%I"),
    ("4", "%M"),
    ("5", "%S%.f"),
];

#[derive(Debug)]
pub struct TimeParser {
    /// Without a pattern, each time is a number or in RFC 3339.
    pattern: Option<String>,
    /// This applies to times without an offset.
    zone: TimeZone,
    /// The unit of numbers in nanoseconds. Unless the user names it, the first number decides.
    unit: Option<i64>,
}

impl TimeParser {
    /// The user's `options` override the `format` and the `zone` that the file annotates.
    pub fn new(format: &str, zone: Option<TimeZone>, options: &Options) -> Result<Self, CsvError> {
        let mut pattern = None;
        let mut unit = None;
        if options.time_format.contains('%') {
            pattern = Some(options.time_format.clone());
        } else if matches!(format, "" | "number" | "RFC3339" | "RFC3339Nano") {
            unit = unit::requested(&options.time_format)?;
        } else {
            pattern = Some(layout_to_pattern(format));
        }
        let zone = options.time_zone()?.or(zone).unwrap_or(TimeZone::UTC);
        Ok(Self { pattern, zone, unit })
    }

    /// Says for the report how the column `label` is read.
    pub fn describe(&self, label: &str) -> Option<String> {
        if let Some(pattern) = &self.pattern {
            let zone = DateTimePrinter::new().time_zone_to_string(&self.zone).ok()?;
            return Some(format!("`{label}` as {pattern} in {zone}"));
        }
        Some(match self.unit {
            Some(unit) => format!("`{label}` in {} since 1970", unit::name(unit)?),
            None => format!("`{label}` in RFC 3339"),
        })
    }

    /// Returns nanoseconds since 1970.
    pub fn parse(&mut self, text: &str) -> Result<i64, AnnotatedRowError> {
        if text.is_empty() {
            return Err(AnnotatedRowError::NoTime);
        }
        if self.pattern.is_none()
            && let Ok(count) = text.parse()
        {
            return self.scale(count);
        }

        let time = match &self.pattern {
            Some(pattern) => parse_with_pattern(text, pattern, &self.zone),
            None => text.parse().ok(),
        };
        let nanos = time.and_then(|time| i64::try_from(time.as_nanosecond()).ok());
        nanos.ok_or_else(|| AnnotatedRowError::InvalidTime {
            text: text.to_owned(),
            form: self.pattern.as_deref().unwrap_or("2026-05-01T12:00:00Z").to_owned(),
        })
    }

    fn scale(&mut self, count: i64) -> Result<i64, AnnotatedRowError> {
        // 0 says nothing about the unit.
        if count == 0 {
            return Ok(0);
        }
        let unit = *self.unit.get_or_insert_with(|| unit::likeliest(count));
        count.checked_mul(unit).ok_or(AnnotatedRowError::TimeOverflow(count))
    }
}

fn parse_with_pattern(text: &str, pattern: &str, zone: &TimeZone) -> Option<Timestamp> {
    // Go writes the offset of UTC as `Z`, whereas `%z` and `%:z` need digits.
    let text: Cow<'_, str> = match text.strip_suffix('Z') {
        Some(time) if pattern.ends_with(":z") => format!("{time}+00:00").into(),
        Some(time) if pattern.ends_with('z') => format!("{time}+0000").into(),
        _ => text.into(),
    };
    let parts = strtime::parse(pattern, &*text).ok()?;
    if parts.offset().is_some() {
        parts.to_timestamp().ok()
    } else {
        zone.to_timestamp(parts.to_datetime().ok()?).ok()
    }
}

/// Converts `2006-01-02` to `%Y-%m-%d`.
fn layout_to_pattern(mut layout: &str) -> String {
    let mut pattern = String::new();
    while let Some(next) = layout.chars().next() {
        if let Some((part, directive)) = GO_LAYOUT.iter().find(|(part, _)| layout.starts_with(part))
        {
            pattern.push_str(directive);
            layout = &layout[part.len()..];
            // The directive for seconds includes their fraction.
            if directive.ends_with('f') {
                layout = skip_fraction(layout);
            }
        } else {
            if next == '%' {
                pattern.push('%');
            }
            pattern.push(next);
            layout = &layout[next.len_utf8()..];
        }
    }
    pattern
}

/// Skips a fraction such as `.000` or `,999`.
fn skip_fraction(layout: &str) -> &str {
    match layout.strip_prefix(['.', ',']) {
        Some(digits) if digits.starts_with(['0', '9']) => digits.trim_start_matches(['0', '9']),
        _ => layout,
    }
}
