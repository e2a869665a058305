//! Reads the spellings of intervals, times and zones that PostgreSQL has and DataFusion lacks.
//!
//! [`prepare`] rewrites them in the syntax tree: `INTERVAL '02:30:00'`, for one, gets the text with
//! units that DataFusion reads. [`parse_interval`] also serves for text whose type is known later.

use std::ops::ControlFlow;

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::compute::kernels::cast_utils::{
    IntervalParseConfig, IntervalUnit, parse_interval_month_day_nano_config, string_to_datetime,
};
use datafusion::arrow::datatypes::IntervalMonthDayNano;
use datafusion::common::{Result, plan_datafusion_err};
use datafusion::logical_expr::Expr;
use datafusion::sql::sqlparser::ast::{self, Statement, UnaryOperator, Value};

use super::span::{Factor, narrow};
use super::time_text;
use crate::error::QueryError;
use crate::sql::syntax::nodes;
use crate::sql::walk::visit_expressions_mut;
use crate::sql::{SECOND, zone};

/// Brings times, intervals and zones into the forms that DataFusion reads right. Fails for an
/// unknown zone.
pub(crate) fn prepare(statement: &mut Statement) -> Result<(), QueryError> {
    let _: ControlFlow<()> = visit_expressions_mut(statement, |expr| {
        quote_interval_count(expr);
        respell_interval(expr);
        expand_zone_argument(expr);
        time_text::complete_in_syntax(expr);
        ControlFlow::Continue(())
    });
    zone::resolve(statement)
}

/// The text of a string literal.
pub fn text_of(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

/// Whether an expression is the text of a date or a time without an offset.
pub fn is_clock_text(expr: &Expr) -> bool {
    let Some(text) = text_of(expr) else { return false };
    let second_in =
        |zone: &str| Some(string_to_datetime(&zone.parse::<Tz>().ok()?, text).ok()?.timestamp());
    // Only a time without an offset depends on the zone in which it is read.
    second_in("+00:00") != second_in("+01:00")
}

/// Reads `1 day 2 hours`, `1 day 02:00:00`, `2 hours ago` and `P1DT2H`. A number without a unit
/// counts seconds.
pub fn parse_interval(text: &str) -> Result<IntervalMonthDayNano> {
    let text = text.trim();
    let interval = match text.strip_suffix(" ago") {
        Some(past) => parse_with_clock(past).and_then(opposite),
        None => parse_with_clock(text).or_else(|| parse_iso_8601(text)),
    };
    interval.ok_or_else(|| {
        plan_datafusion_err!(
            "'{text}' is not an interval\n  hint: write '1 day 2 hours' or '02:30:00'"
        )
    })
}

fn opposite(interval: IntervalMonthDayNano) -> Option<IntervalMonthDayNano> {
    Factor::Integers { times: -1, by: 1 }.of_interval(interval).ok()
}

/// Reads numbers with units, which is all that DataFusion does.
fn parse_with_units(text: &str) -> Option<IntervalMonthDayNano> {
    // Arrow allows only single spaces.
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    parse_interval_month_day_nano_config(&text, IntervalParseConfig::new(IntervalUnit::Second)).ok()
}

/// Reads numbers with units, which a time such as `-02:30` or `02:30:15.5` may follow.
fn parse_with_clock(text: &str) -> Option<IntervalMonthDayNano> {
    let (start, clock) = text.rsplit_once(' ').unwrap_or(("", text));
    let Some((hours, rest)) = clock.split_once(':') else { return parse_with_units(text) };
    let (minutes, seconds) = rest.split_once(':').unwrap_or((rest, "0"));

    // The sign of the hours applies to the whole time.
    let sign = if hours.starts_with('-') { "-" } else { "" };
    let hours = hours.trim_start_matches('+');
    // A bare number before the time counts days.
    let days = if start.ends_with(|last: char| last.is_ascii_digit()) { "days" } else { "" };
    if minutes.parse::<u8>().ok()? >= 60 {
        return None;
    }
    parse_with_units(&format!(
        "{start} {days} {hours} hours {sign}{minutes} minutes {sign}{seconds} seconds"
    ))
}

fn parse_iso_8601(text: &str) -> Option<IntervalMonthDayNano> {
    let span = jiff::fmt::temporal::SpanParser::new().parse_span(text).ok()?;
    let months = i32::from(span.get_years()) * 12 + span.get_months();
    let days = span.get_weeks() * 7 + span.get_days();
    let seconds = i64::from(span.get_hours()) * 3600 + span.get_minutes() * 60 + span.get_seconds();
    let fraction =
        (span.get_milliseconds() * 1000 + span.get_microseconds()) * 1000 + span.get_nanoseconds();
    let nanoseconds = i128::from(seconds) * i128::from(SECOND) + i128::from(fraction);
    Some(IntervalMonthDayNano::new(months, days, narrow(nanoseconds).ok()?))
}

/// In the frame of a window, DataFusion reads `INTERVAL '5' MINUTES`, but not `INTERVAL 5 MINUTES`.
fn quote_interval_count(expr: &mut ast::Expr) {
    if let ast::Expr::Interval(interval) = expr
        && interval.leading_field.is_some()
        && let ast::Expr::Value(count) = &mut *interval.value
        && let Value::Number(digits, false) = &count.value
    {
        count.value = Value::SingleQuotedString(digits.clone());
    }
}

/// Rewrites the text of an interval that DataFusion cannot read, and moves a minus into it.
fn respell_interval(expr: &mut ast::Expr) {
    if let Some(text) = interval_text(expr)
        && parse_with_units(text).is_none()
        && let Ok(interval) = parse_interval(text)
    {
        *text = spelled(interval);
    }
    // DataFusion would put the sign before the text, where it applies only to the first number.
    if let ast::Expr::UnaryOp { op: UnaryOperator::Minus, expr: operand } = expr
        && let Some(text) = interval_text(operand)
        && let Some(interval) = parse_with_units(text).and_then(opposite)
    {
        *text = spelled(interval);
        *expr = (**operand).clone();
    }
}

fn interval_text(expr: &mut ast::Expr) -> Option<&mut String> {
    match expr {
        ast::Expr::Interval(interval) if interval.leading_field.is_none() => {
            quoted(&mut interval.value)
        }
        _ => None,
    }
}

/// The text of a string literal in the syntax tree.
pub fn quoted(expr: &mut ast::Expr) -> Option<&mut String> {
    match expr {
        ast::Expr::Value(ast::ValueWithSpan { value: Value::SingleQuotedString(text), .. }) => {
            Some(text)
        }
        _ => None,
    }
}

fn spelled(interval: IntervalMonthDayNano) -> String {
    let IntervalMonthDayNano { months, days, nanoseconds } = interval;
    format!("{months} months {days} days {nanoseconds} nanoseconds")
}

/// `timezone(zone, time)` and `date_trunc(unit, time, zone)` are other forms of
/// `time AT TIME ZONE zone`.
fn expand_zone_argument(expr: &mut ast::Expr) {
    let ast::Expr::Function(call) = &*expr else { return };
    let Some(name) = nodes::name_among(call, &["timezone", "date_trunc"]) else { return };
    if call.over.is_some() || call.filter.is_some() || !call.within_group.is_empty() {
        return;
    }
    let Some(arguments) = nodes::plain_arguments(call) else { return };
    let in_zone = |time: &ast::Expr, zone: &ast::Expr| ast::Expr::AtTimeZone {
        timestamp: time.clone().into(),
        time_zone: zone.clone().into(),
    };
    *expr = match (name, &arguments[..]) {
        ("timezone", [zone, time]) => in_zone(time, zone),
        ("date_trunc", [unit, time, zone]) => {
            ast::Expr::Function(nodes::call(name, [(*unit).clone(), in_zone(time, zone)]))
        }
        _ => return,
    };
}
