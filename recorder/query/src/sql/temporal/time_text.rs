//! Times as people write them: `2026-03-09 9:30`, `2026/3/9`, `20260309` and
//! `2026-03-09 09:30 EDT`.
//!
//! Arrow reads only the *complete* form, such as `2026-03-09 09:30:00`, so the others are written
//! out where a statement takes their text for a time.

use std::borrow::Cow;

use datafusion::arrow::array::StringArray;
use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, lit};
use datafusion::sql::sqlparser::ast::{
    self, DataType, FunctionArg, FunctionArgExpr, FunctionArguments, TypedString, Value,
    ValueWithSpan,
};

use super::clock::is_timestamp;
use super::literals::{quoted, text_of};
use crate::sql::{macros, zone};

/// Completes a string that stands beside a time. Returns whether it has changed.
pub fn complete_literal(expr: &mut Expr) -> bool {
    let Some(complete) = text_of(expr).and_then(completed) else { return false };
    *expr = lit(complete);
    true
}

/// Whether an expression casts a string literal to a timestamp.
pub fn is_cast_of_text(expr: &Expr) -> bool {
    let Expr::Cast(cast) = expr else { return false };
    is_timestamp(cast.field.data_type()) && text_of(&cast.expr).is_some()
}

/// Completes the string in a cast to a timestamp, which a rewrite or a coercion has added.
pub fn complete_cast(mut expr: Expr) -> Transformed<Expr> {
    let is_time = is_cast_of_text(&expr);
    let has_changed = match &mut expr {
        Expr::Cast(cast) if is_time => complete_literal(&mut cast.expr),
        _ => false,
    };
    Transformed::new_transformed(expr, has_changed)
}

/// Completes a string that the syntax alone shows to be a time.
pub(super) fn complete_in_syntax(expr: &mut ast::Expr) {
    if let Some(text) = time_text(expr)
        && let Some(complete) = completed(text)
    {
        *text = complete;
    }
    // A time that is cast to a date is shortened here already, since the arguments of a table
    // function are computed before any cast is corrected.
    if let Some(text) = date_text(expr).filter(|text| text.contains(':'))
        && let Some(date) = date_of(text)
    {
        *text = date;
    }
}

/// The string of `DATE '…'`, or of a cast to a date.
fn date_text(expr: &mut ast::Expr) -> Option<&mut String> {
    match expr {
        ast::Expr::TypedString(TypedString {
            data_type: DataType::Date,
            value: ValueWithSpan { value: Value::SingleQuotedString(text), .. },
            ..
        }) => Some(text),
        ast::Expr::Cast { expr: value, data_type: DataType::Date, .. } => quoted(value),
        _ => None,
    }
}

/// The day that is written in a time, or in a short form of a date. Arrow would take the day in
/// UTC. `None` if the text can stay.
pub fn date_of(text: &str) -> Option<String> {
    let trimmed = text.trim();
    let Some((date, _)) = trimmed.split_once([' ', 'T']) else {
        return complete_date(trimmed).filter(|date| date != text);
    };
    let is_time = is_complete(trimmed) || completed(trimmed).is_some();
    if is_time { complete_date(date) } else { None }
}

/// Applies [`date_of`] to a column, before Arrow casts it to dates.
pub fn dates_of(texts: &StringArray) -> StringArray {
    rewritten(texts, date_of)
}

/// Completes the times of a column, before Arrow casts it to timestamps.
pub fn completed_times(texts: &StringArray) -> StringArray {
    rewritten(texts, completed)
}

fn rewritten(texts: &StringArray, rewrite: fn(&str) -> Option<String>) -> StringArray {
    texts
        .iter()
        .map(|text| text.map(|text| rewrite(text).map_or(Cow::Borrowed(text), Cow::Owned)))
        .collect()
}

/// The string in an expression that takes it for a timestamp.
fn time_text(expr: &mut ast::Expr) -> Option<&mut String> {
    match expr {
        ast::Expr::TypedString(TypedString {
            data_type: DataType::Timestamp(..),
            value: ValueWithSpan { value: Value::SingleQuotedString(text), .. },
            ..
        }) => Some(text),
        ast::Expr::Cast { expr: value, data_type: DataType::Timestamp(..), .. }
        | ast::Expr::AtTimeZone { timestamp: value, .. } => quoted(value),
        ast::Expr::Function(call) => origin_of_buckets(call),
        _ => None,
    }
}

/// The string in `date_bin(length, time, 'origin')` and its like.
fn origin_of_buckets(call: &mut ast::Function) -> Option<&mut String> {
    macros::name_among(call, &macros::BUCKETS)?;
    let FunctionArguments::List(list) = &mut call.args else { return None };
    let [_, _, FunctionArg::Unnamed(FunctionArgExpr::Expr(origin))] = &mut list.args[..] else {
        return None;
    };
    quoted(origin)
}

/// The complete form of a time. `None` if Arrow reads the text as it is, or if it is no time.
fn completed(text: &str) -> Option<String> {
    if is_complete(text) {
        return None;
    }
    let text = text.trim();
    let (date, rest) = text.split_once([' ', 'T']).unwrap_or((text, ""));
    let mut complete = complete_date(date)?;
    if !rest.is_empty() {
        complete.push(' ');
        complete.push_str(&complete_clock(rest.trim_start())?);
    }
    is_complete(&complete).then_some(complete)
}

fn is_complete(text: &str) -> bool {
    "+00:00".parse::<Tz>().is_ok_and(|utc| string_to_datetime(&utc, text).is_ok())
}

/// The year must come first and have four digits, since `03/09/26` is another day in each country.
fn complete_date(date: &str) -> Option<String> {
    let parts: Vec<&str> = date.split(['-', '/']).collect();
    match parts[..] {
        [year, month, day] if year.len() == 4 => Some(format!("{year}-{month:0>2}-{day:0>2}")),
        [digits] if digits.len() == 8 && digits.is_ascii() => {
            Some(format!("{}-{}-{}", &digits[..4], &digits[4..6], &digits[6..]))
        }
        _ => None,
    }
}

/// Completes a time of day, which a zone may follow.
fn complete_clock(text: &str) -> Option<String> {
    let clock_end = text.find(|next: char| !matches!(next, '0'..='9' | ':' | '.'));
    let (clock, suffix) = text.split_at(clock_end.unwrap_or(text.len()));
    let (hour, rest) = clock.split_once(':')?;
    let (minute, second) = rest.split_once(':').unwrap_or((rest, "00"));
    if hour.is_empty() {
        return None;
    }
    let mut complete = format!("{hour:0>2}:{minute}:{second}");
    if !suffix.is_empty() {
        complete.push(' ');
        complete.push_str(&zone::arrow_name(suffix.trim_start())?);
    }
    Some(complete)
}
