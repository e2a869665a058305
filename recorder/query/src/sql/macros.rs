//! Functions that are other functions in a shorter form: `first`, `last`, `arg_min`, `arg_max`,
//! `vwap`, `count_if`, `mod`, `date`, buckets with a time zone, and aggregates without their time.
//!
//! They are expanded in the syntax tree, so that rollups, peers and the shortcuts see only what
//! they know.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, DataType, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, Ident, NullTreatment, ObjectName, OrderByExpr, OrderByOptions, Value,
    WindowType,
};

use super::series::{MAX_GAP, ROLLOVER, SERIES};
use super::syntax::nodes::{arguments, cast, double, literal, number, only_if, string};
pub(super) use super::syntax::nodes::{binary, call, name_among, plain_arguments};
use super::walk::visit_expressions;
use super::zone;

/// The macros that [`expand_aggregate`] handles.
const AGGREGATES: [&str; 7] = ["first", "last", "arg_min", "arg_max", "min_by", "max_by", "vwap"];
const COUNT_IF: [&str; 2] = ["count_if", "countif"];
/// The macros that stand for an operator or a cast.
const OPERATORS: [&str; 2] = ["mod", "date"];
/// The time-series aggregates whose time argument is optional, and which take named options.
const OVER_TIME: [&str; 5] =
    ["increase", "integral", "time_weighted_avg", "time_in_state", "last_before"];
/// The functions that round a time down to its bucket. Their third argument is a zone or an origin.
pub(super) const BUCKETS: [&str; 4] =
    ["time_bucket", "date_bin", "time_bucket_gapfill", "date_bin_gapfill"];

/// Why a call cannot be expanded. The names are those of the function that was called.
#[derive(Debug, thiserror::Error)]
pub(super) enum MacroError {
    #[error("{0} is written {forms}", forms = valid_forms(.0))]
    Usage(&'static str),
    #[error("{0} cannot contain another of {names}: use a subquery in FROM", names = AGGREGATES.join(", "))]
    Nested(&'static str),
    #[error(
        "{function} has no option {option}: those of totals are {MAX_GAP}, {ROLLOVER} and {SERIES}"
    )]
    UnknownOption { function: &'static str, option: String },
    #[error("with OVER, {0} takes no {SERIES}: write PARTITION BY")]
    SeriesWithOver(&'static str),
    #[error("{SERIES} takes columns, as in {SERIES} => (site, meter), or NULL for a single series")]
    ConstantSeries,
}

fn valid_forms(name: &str) -> String {
    match name {
        "count_if" | "countif" => format!("{name}(condition)"),
        "mod" => format!("{name}(dividend, divisor)"),
        "date" => format!("{name}(time)"),
        "vwap" => format!("{name}(price, size)"),
        "first" | "last" => {
            format!("{name}(value), {name}(value, time) or {name}(value) OVER (… ORDER BY time)")
        }
        _ => format!("{name}(value, key)"),
    }
}

pub(super) fn is_operator(call: &Function) -> bool {
    name_among(call, &OPERATORS).is_some()
}

pub(super) fn is_aggregate(call: &Function) -> bool {
    name_among(call, &AGGREGATES).or(name_among(call, &COUNT_IF)).is_some()
}

/// Returns what takes the place of a call, or `None` if the call stays as it is.
pub(super) fn expand(call: &Function) -> Result<Option<Expr>, MacroError> {
    if name_among(call, &BUCKETS).is_some() {
        return Ok(in_zone(call));
    }
    if let Some(name) = name_among(call, &OVER_TIME) {
        return with_time_and_options(name, call);
    }
    if let Some(name) = name_among(call, &COUNT_IF) {
        return count_if(call).ok_or(MacroError::Usage(name)).map(Some);
    }
    if let Some(name) = name_among(call, &OPERATORS) {
        return as_operator(name, call).ok_or(MacroError::Usage(name)).map(Some);
    }
    if let Some(expanded) = end_of_order(call) {
        return Ok(Some(expanded));
    }
    match name_among(call, &AGGREGATES) {
        Some(name) => expand_aggregate(name, call),
        None => Ok(None),
    }
}

fn expand_aggregate(name: &'static str, call: &Function) -> Result<Option<Expr>, MacroError> {
    let args = plain_arguments(call).ok_or(MacroError::Usage(name))?;
    // Some arguments are copied, so nested calls would grow exponentially.
    if contains_aggregate_macro(call) {
        return Err(MacroError::Nested(name));
    }

    let expanded = match (name, &args[..], &call.over) {
        ("first" | "last", _, Some(WindowType::WindowSpec(window)))
            if window.order_by.is_empty() && window.window_name.is_none() =>
        {
            return Err(MacroError::Usage(name));
        }
        ("first" | "last", [value], Some(_)) => end_of_frame(name, call, value),
        ("first" | "last", [value], None) => end_by_key(name, call, value, &time_column()),
        ("vwap", [price, size], _) => volume_weighted_price(call, price, size),
        // With OVER these are real functions, which `frames` computes.
        ("arg_min" | "arg_max" | "min_by" | "max_by", [_, _], Some(_)) => return Ok(None),
        (_, [value, key], None) => end_by_key(name, call, value, key),
        _ => return Err(MacroError::Usage(name)),
    };
    Ok(Some(expanded))
}

fn contains_aggregate_macro(call: &Function) -> bool {
    let stop_at_macro = |expr: &Expr| match expr {
        Expr::Function(inner) if name_among(inner, &AGGREGATES).is_some() => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    visit_expressions(&call.args, stop_at_macro).is_break()
        || visit_expressions(&call.filter, stop_at_macro).is_break()
        || visit_expressions(&call.over, stop_at_macro).is_break()
}

/// `first(value) OVER (…)` is `first_value(value) IGNORE NULLS OVER (…)`.
fn end_of_frame(name: &str, call: &Function, value: &Expr) -> Expr {
    let mut expanded = first_or_last_value(name, call, arguments([value.clone()], Vec::new()));
    // Only aggregates have FILTER. A call that skips NULL can get NULL for the other rows instead.
    if call.null_treatment != Some(NullTreatment::RespectNulls)
        && let Some(filter) = expanded.filter.take()
    {
        expanded.args = arguments([only_if(*filter, value.clone())], Vec::new());
    }
    Expr::Function(expanded)
}

/// `arg_min(value, key)` is `first_value(value ORDER BY key)` of the rows that have a key.
fn end_by_key(name: &str, call: &Function, value: &Expr, key: &Expr) -> Expr {
    let options = OrderByOptions { asc: None, nulls_first: None };
    let order = vec![OrderByExpr { expr: key.clone(), options, with_fill: None }];
    let args = arguments([value.clone()], vec![FunctionArgumentClause::OrderBy(order)]);
    let mut expanded = first_or_last_value(name, call, args);

    // No table's time is NULL, and a filter would keep rollups and shortcuts from applying.
    let is_by_time = matches!(name, "first" | "last")
        && matches!(key, Expr::Identifier(column) if column.value == "time");
    if !is_by_time {
        add_filter(&mut expanded, Expr::IsNotNull(Expr::Nested(key.clone().into()).into()));
    }
    Expr::Function(expanded)
}

/// The call of `first_value` or `last_value` that the macro `name` stands for. It skips NULL unless
/// the statement says `RESPECT NULLS`.
fn first_or_last_value(name: &str, call: &Function, args: FunctionArguments) -> Function {
    let takes_first = matches!(name, "first" | "arg_min" | "min_by");
    let function = if takes_first { "first_value" } else { "last_value" };
    let null_treatment = call.null_treatment.or(Some(NullTreatment::IgnoreNulls));
    Function { null_treatment, ..with_clauses_of(call, function, args) }
}

/// `vwap(price, size)` is `sum(price * size) / sum(size)` in floats, or NULL without any volume.
fn volume_weighted_price(vwap: &Function, price: &Expr, size: &Expr) -> Expr {
    let sum = |term| Expr::Function(with_clauses_of(vwap, "sum", arguments([term], Vec::new())));
    let price = double(price.clone());
    let size = double(size.clone());
    let turnover = sum(binary(price.clone(), BinaryOperator::Multiply, size.clone()));

    // The size of a row without a price does not count.
    let has_price = double(Expr::IsNotNull(price.into()));
    let volume = sum(binary(size, BinaryOperator::Multiply, has_price));
    let divisor = Expr::Function(call("nullif", [volume, number(0)]));
    binary(turnover, BinaryOperator::Divide, divisor)
}

/// A call of another function that keeps `FILTER`, `OVER` and the other clauses of `call`.
fn with_clauses_of(call: &Function, function: &str, args: FunctionArguments) -> Function {
    Function { name: ObjectName::from(vec![Ident::new(function)]), args, ..call.clone() }
}

fn add_filter(call: &mut Function, condition: Expr) {
    let filter = match call.filter.take() {
        Some(filter) => binary(*filter, BinaryOperator::And, condition),
        None => condition,
    };
    call.filter = Some(filter.into());
}

fn time_column() -> Expr {
    Expr::Identifier("time".into())
}

/// `mod(a, b)` is `a % b`, and `date(time)` is a cast.
fn as_operator(name: &str, call: &Function) -> Option<Expr> {
    let has_clause = call.filter.is_some()
        || call.over.is_some()
        || call.null_treatment.is_some()
        || !call.within_group.is_empty()
        || call.parameters != FunctionArguments::None;
    if has_clause {
        return None;
    }
    match (name, &plain_arguments(call)?[..]) {
        ("mod", [dividend, divisor]) => {
            Some(binary((*dividend).clone(), BinaryOperator::Modulo, (*divisor).clone()))
        }
        ("date", [time]) => Some(cast((*time).clone(), DataType::Date)),
        _ => None,
    }
}

/// `first(value ORDER BY key)`, as DuckDB has it, is `first_value`. It skips NULL as the other
/// forms of `first` do.
fn end_of_order(call: &Function) -> Option<Expr> {
    let name = name_among(call, &["first", "last"])?;
    let FunctionArguments::List(list) = &call.args else { return None };
    let has_order = matches!(list.clauses[..], [FunctionArgumentClause::OrderBy(_)]);
    if !has_order || list.args.len() != 1 || call.over.is_some() {
        return None;
    }
    Some(Expr::Function(first_or_last_value(name, call, call.args.clone())))
}

/// `count_if(condition)` is `count(1) FILTER (WHERE condition)`.
fn count_if(call: &Function) -> Option<Expr> {
    let [condition] = plain_arguments(call)?[..] else { return None };
    let mut count = with_clauses_of(call, "count", arguments([number(1)], Vec::new()));
    add_filter(&mut count, condition.clone());
    Some(Expr::Function(count))
}

pub(super) fn has_named_options(call: &Function) -> bool {
    name_among(call, &OVER_TIME).is_some() && plain_arguments(call).is_none()
}

/// Adds the column `time` to a time-series aggregate that names no time, and passes its options by
/// position: `increase(x, rollover => 9)` becomes `increase(x, time, 'rollover', 9)`.
fn with_time_and_options(
    function: &'static str,
    call: &Function,
) -> Result<Option<Expr>, MacroError> {
    let FunctionArguments::List(list) = &call.args else { return Ok(None) };
    let mut args = Vec::new();
    let mut options = Vec::new();
    for arg in &list.args {
        match arg {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => args.push(value.clone()),
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. }
            | FunctionArg::ExprNamed {
                name: Expr::Identifier(name),
                arg: FunctionArgExpr::Expr(value),
                ..
            } => {
                options.push((name.value.to_lowercase(), value));
            }
            _ => return Ok(None),
        }
    }
    if list.duplicate_treatment.is_some() || !list.clauses.is_empty() {
        return Ok(None);
    }

    // The time is the second argument. A constant in its place is already the next one.
    let lacks_time = matches!(args[..], [_] | [_, Expr::Interval(_) | Expr::Value(_), ..]);
    if call.over.is_none() && lacks_time {
        args.insert(1, time_column());
    }

    // `series` has to come last, since all further arguments belong to it.
    options.sort_by_key(|(name, _)| name == SERIES);
    for (name, value) in options {
        check_option(function, call, &name, value)?;
        args.push(string(&name));
        match value {
            Expr::Tuple(columns) => args.extend(columns.iter().cloned()),
            _ => args.push(value.clone()),
        }
    }
    Ok(Some(Expr::Function(Function { args: arguments(args, Vec::new()), ..call.clone() })))
}

fn check_option(
    function: &'static str,
    call: &Function,
    option: &str,
    value: &Expr,
) -> Result<(), MacroError> {
    let is_constant = literal(value).is_some_and(|value| *value != Value::Null);
    match option {
        SERIES if call.over.is_some() => Err(MacroError::SeriesWithOver(function)),
        SERIES if is_constant => Err(MacroError::ConstantSeries),
        MAX_GAP | ROLLOVER | SERIES => Ok(()),
        _ => Err(MacroError::UnknownOption { function, option: option.to_owned() }),
    }
}

/// `time_bucket(length, time, 'Europe/Berlin', …)`, as TimescaleDB and DuckDB have it, becomes
/// `time AT TIME ZONE …`.
fn in_zone(call: &Function) -> Option<Expr> {
    let args = plain_arguments(call)?;
    let [length, time, zone @ Expr::Value(value), more @ ..] = &args[..] else { return None };
    let Value::SingleQuotedString(name) = &value.value else { return None };
    // The text may also be the origin of the buckets, which begins with a digit.
    if !name.starts_with(char::is_alphabetic) && zone::named(name).is_none() {
        return None;
    }
    let time =
        Expr::AtTimeZone { timestamp: (*time).clone().into(), time_zone: (*zone).clone().into() };
    let args = [(*length).clone(), time].into_iter().chain(more.iter().copied().cloned());
    Some(Expr::Function(Function { args: arguments(args, Vec::new()), ..call.clone() }))
}
