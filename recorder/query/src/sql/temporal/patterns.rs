//! PostgreSQL's patterns for `to_char`, such as `YYYY-MM-DD HH24:MI`. DataFusion knows only those
//! of `strftime`.
//!
//! So the pattern of each call is wrapped in the function `strftime_format`, which translates it. A
//! pattern with a `%` counts as one of `strftime` already.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, StringBuilder};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::functions::datetime::to_char::ToCharFunc;
use datafusion::logical_expr::Expr;

use crate::error::QueryError;
use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::limits::unbounded;
use crate::sql::syntax::external;

pub(super) static STRFTIME_FORMAT: Kernel =
    Kernel::new("strftime_format", "a pattern for to_char", types, translate_all);

/// The formats of durations, which have no `%` either.
pub const OF_DURATIONS: [&str; 2] = ["pretty", "ISO8601"];

/// PostgreSQL's numeric fields, with their specifiers for `strftime`. They may be in any case. The
/// first match wins, so a field that begins another comes after it.
const NUMERIC_FIELDS: [(&str, &str); 15] = [
    ("YYYY", "%Y"),
    ("YY", "%y"),
    ("IYYY", "%G"),
    ("IW", "%V"),
    ("ID", "%u"),
    ("MM", "%m"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%I"),
    ("MI", "%M"),
    ("SS", "%S"),
    ("MS", "%3f"),
    ("US", "%6f"),
];

/// The fields that give words. Their case is that of their result, so it has to match.
const WORD_FIELDS: [(&str, &str); 8] = [
    ("FMMonth", "%B"),
    ("FMDay", "%A"),
    ("Mon", "%b"),
    ("Dy", "%a"),
    ("AM", "%p"),
    ("PM", "%p"),
    ("am", "%P"),
    ("pm", "%P"),
];

fn is_postgres_pattern(text: &str) -> bool {
    !text.contains('%') && !OF_DURATIONS.contains(&text)
}

/// Wraps the pattern of a call of `to_char`, which would return a PostgreSQL pattern as it is. For
/// a constant, the optimiser evaluates the wrapper once.
pub fn translate(mut expr: Expr) -> Transformed<Expr> {
    if let Expr::ScalarFunction(call) = &mut expr
        && unbounded(&call.func).inner().is::<ToCharFunc>()
        && let [_, pattern] = &mut call.args[..]
        && STRFTIME_FORMAT.arguments_of(pattern).is_none()
    {
        *pattern = STRFTIME_FORMAT.call([std::mem::take(pattern)]);
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

fn types(types: &[DataType]) -> Option<CallTypes> {
    let [pattern] = types else { return None };
    let is_text = pattern.is_string() || pattern.is_null();
    is_text.then(|| CallTypes::new([DataType::Utf8], DataType::Utf8))
}

fn translate_all(arrays: &[ArrayRef], _: &DataType) -> datafusion::common::Result<ArrayRef> {
    let mut formats = StringBuilder::new();
    for pattern in arrays[0].as_string::<i32>() {
        match pattern {
            Some(pattern) if is_postgres_pattern(pattern) => {
                formats.append_value(strftime_format(pattern).map_err(external)?);
            }
            other => formats.append_option(other),
        }
    }
    Ok(Arc::new(formats.finish()))
}

fn strftime_format(pattern: &str) -> Result<String, QueryError> {
    let mut format = String::new();
    // Every second part is between double quotes, and stands for itself.
    for (index, mut part) in pattern.split('"').enumerate() {
        if index % 2 == 1 {
            format.push_str(part);
            continue;
        }
        while let Some(next) = part.chars().next() {
            if let Some((field, specifier)) = leading_field(part) {
                format.push_str(specifier);
                part = &part[field.len()..];
            } else if next.is_ascii_alphabetic() {
                return Err(QueryError::Plan(format!(
                    "to_char does not know the pattern at '{part}' in '{pattern}'\n  hint: put plain text in double quotes, \
                     or write the format as for strftime: '%Y-%m-%d %H:%M'"
                )));
            } else {
                format.push(next);
                part = &part[next.len_utf8()..];
            }
        }
    }
    Ok(format)
}

/// The field with which a text begins, and its specifier.
fn leading_field(text: &str) -> Option<(&'static str, &'static str)> {
    let begins_with = |field: &str| {
        text.get(..field.len()).is_some_and(|start| start.eq_ignore_ascii_case(field))
    };
    // The seconds since midnight must not be taken for the seconds twice.
    if begins_with("SSSS") {
        return None;
    }
    let number = NUMERIC_FIELDS.into_iter().find(|(field, _)| begins_with(field));
    number.or_else(|| WORD_FIELDS.into_iter().find(|(field, _)| text.starts_with(field)))
}
