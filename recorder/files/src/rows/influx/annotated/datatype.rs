//! The data types of annotated CSV, and how the cells of fields are parsed.
//!
//! An annotation such as `double:,.|0` has the type's name, optionally a *format*, and optionally a
//! default. Some types, such as `tag`, name a column's role rather than its values.

use std::borrow::Cow;

use tidewire_line::FieldValue;
use tidewire_store::Value;
use tidewire_text::duration::{parse_duration, saturating_nanos};

use crate::rows::influx::duration::parse_go_duration;

/// Numbers have a decimal point, and may group their digits with spaces or underscores.
const DEFAULT_NUMBER_FORMAT: &str = ". _";

/// Larger integers are not exact as floats.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Datatype {
    /// The column is not annotated.
    #[default]
    Unknown,
    Measurement,
    Tag,
    Ignored,
    /// A value as line protocol writes it.
    Field,
    String,
    Double,
    Long,
    UnsignedLong,
    Boolean,
    Duration,
    DateTime,
}

/// What a cell should have been.
#[derive(Debug, thiserror::Error)]
pub enum ExpectedValue {
    #[error("a number")]
    Number,
    #[error("an integer")]
    Integer,
    #[error("an unsigned integer")]
    Unsigned,
    #[error("a boolean")]
    Boolean,
    #[error("a duration")]
    Duration,
}

/// A value that may own its string, which a [`Value`] cannot.
#[derive(Debug)]
pub enum ParsedCell<'a> {
    Text(Cow<'a, str>),
    Other(Value<'static>),
}

impl ParsedCell<'_> {
    pub fn value(&self) -> Value<'_> {
        match self {
            Self::Text(text) => Value::Text(text),
            Self::Other(value) => *value,
        }
    }

    pub fn string_bytes(&self) -> usize {
        if let Self::Text(text) = self { text.len() } else { 0 }
    }
}

/// Whether an annotation such as `double:,.|0` names a data type.
pub fn is_known(annotation: &str) -> bool {
    let name = annotation.split([':', '|']).next().unwrap_or_default();
    Datatype::named(name).is_some_and(|datatype| datatype != Datatype::Unknown)
}

impl Datatype {
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "" => Self::Unknown,
            "measurement" => Self::Measurement,
            "tag" => Self::Tag,
            "ignore" | "ignored" => Self::Ignored,
            "field" => Self::Field,
            "string" | "base64Binary" => Self::String,
            "double" => Self::Double,
            "long" => Self::Long,
            "unsignedLong" => Self::UnsignedLong,
            "boolean" => Self::Boolean,
            "duration" => Self::Duration,
            "dateTime" | "time" => Self::DateTime,
            _ => return None,
        })
    }

    /// Parses the cell of a field.
    pub fn parse<'a>(
        self,
        text: Cow<'a, str>,
        format: &str,
    ) -> Result<ParsedCell<'a>, ExpectedValue> {
        let value = match self {
            Self::Double => {
                let number = normalize_number(&text, format).parse();
                Value::Float(number.map_err(|_| ExpectedValue::Number)?)
            }
            Self::Long => {
                let number = normalize_integer(&text, format).parse();
                Value::Integer(number.map_err(|_| ExpectedValue::Integer)?)
            }
            Self::UnsignedLong => {
                let number = normalize_integer(&text, format).parse();
                Value::Unsigned(number.map_err(|_| ExpectedValue::Unsigned)?)
            }
            Self::Boolean => {
                Value::Boolean(parse_boolean(&text, format).ok_or(ExpectedValue::Boolean)?)
            }
            Self::Duration => Value::Integer(parse_nanos(&text).ok_or(ExpectedValue::Duration)?),
            Self::Field => {
                return Ok(parse_as_line_protocol(&text).unwrap_or(ParsedCell::Text(text)));
            }
            Self::Unknown => {
                return Ok(infer(&text).map_or(ParsedCell::Text(text), ParsedCell::Other));
            }
            _ => return Ok(ParsedCell::Text(text)),
        };
        Ok(ParsedCell::Other(value))
    }
}

/// Returns the number or boolean that a cell without a type stands for.
pub fn infer(text: &str) -> Option<Value<'static>> {
    if let Ok(flag) = text.parse::<bool>() {
        return Some(Value::Boolean(flag));
    }
    if let Ok(number) = text.parse::<i64>()
        && number.unsigned_abs() > MAX_EXACT_INTEGER
    {
        return Some(Value::Integer(number));
    }
    // Words such as `inf` and `NaN` would parse as floats, too.
    let is_numeral = text.bytes().all(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte));
    if is_numeral { text.parse().ok().map(Value::Float) } else { None }
}

fn parse_as_line_protocol(text: &str) -> Option<ParsedCell<'static>> {
    // The parser takes only whole lines. A text such as `1,g=2` would add a field to this one.
    let line = format!("m f={text} 0");
    let Ok(Some(mut point)) = tidewire_line::parse(&line) else { return None };
    if point.fields.len() != 1 {
        return None;
    }
    let (_, value) = point.fields.pop()?;
    Some(match value {
        FieldValue::Float(value) => ParsedCell::Other(Value::Float(value)),
        FieldValue::Integer(value) => ParsedCell::Other(Value::Integer(value)),
        FieldValue::Unsigned(value) => ParsedCell::Other(Value::Unsigned(value)),
        FieldValue::Boolean(value) => ParsedCell::Other(Value::Boolean(value)),
        FieldValue::String(text) => ParsedCell::Text(text.into_owned().into()),
    })
}

/// Rewrites a number with a decimal point and without grouping. A format such as `,.` has the
/// decimal sign, then the characters that group digits.
fn normalize_number<'a>(text: &'a str, format: &str) -> Cow<'a, str> {
    let format = format.strip_prefix("strict").unwrap_or(format);
    if format.is_empty() && !text.contains([' ', '_']) {
        return text.into();
    }
    let format = if format.is_empty() { DEFAULT_NUMBER_FORMAT } else { format };
    let mut signs = format.chars();
    let decimal_sign = signs.next();
    let grouping_signs = signs.as_str();
    let digits = text.chars().filter(|c| !grouping_signs.contains(*c));
    digits.map(|c| if Some(c) == decimal_sign { '.' } else { c }).collect()
}

/// Normalises a number, and also removes a fraction of zeros.
fn normalize_integer<'a>(text: &'a str, format: &str) -> Cow<'a, str> {
    let text = normalize_number(text, format);
    match text.split_once('.') {
        Some((whole, zeros)) if zeros.bytes().all(|digit| digit == b'0') => whole.to_owned().into(),
        _ => text,
    }
}

/// A format such as `yes,on:no,off` lists the words for true and for false. An empty list stands
/// for all other words.
fn parse_boolean(text: &str, format: &str) -> Option<bool> {
    let Some((true_words, false_words)) = format.split_once(':') else {
        return match text.bytes().next()?.to_ascii_lowercase() {
            b't' | b'y' | b'1' => Some(true),
            b'f' | b'n' | b'0' => Some(false),
            _ => None,
        };
    };
    let is_among = |words: &str| words.split(',').any(|word| word == text);
    if is_among(false_words) {
        Some(false)
    } else if is_among(true_words) {
        Some(true)
    } else if false_words.is_empty() {
        Some(false)
    } else {
        true_words.is_empty().then_some(true)
    }
}

/// Parses a duration, which is a number of nanoseconds or has units.
fn parse_nanos(text: &str) -> Option<i64> {
    if let Ok(nanos) = text.parse() {
        return Some(nanos);
    }
    parse_duration(text).map(saturating_nanos).or_else(|| parse_go_duration(text))
}
