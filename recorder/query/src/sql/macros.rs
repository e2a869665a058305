//! Functions that are other functions in a shorter form: `first`, `last`, `arg_min`, `arg_max`, `vwap`, `count_if`, `mod`, `date`, buckets with a time
//! zone, and aggregates without their time.
//!
//! They are expanded in the syntax tree, so that rollups, peers and the shortcuts see only what they know.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CaseWhen, CastKind, DataType, ExactNumberInfo, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList, FunctionArguments, Ident,
    NullTreatment, ObjectName, OrderByExpr, OrderByOptions, Value, WindowType, visit_expressions,
};

use super::series::{MAX_GAP, ROLLOVER, SERIES};
use super::zone;

const AGGREGATES: [&str; 7] = ["first", "last", "arg_min", "arg_max", "min_by", "max_by", "vwap"];
const COUNT_IF: [&str; 2] = ["count_if", "countif"];
const OPERATORS: [&str; 2] = ["mod", "date"];
const OVER_TIME: [&str; 5] =
    ["increase", "integral", "time_weighted_avg", "time_in_state", "last_before"];
pub(super) const BUCKETS: [&str; 4] =
    ["time_bucket", "date_bin", "time_bucket_gapfill", "date_bin_gapfill"];

/// A call without any clause.
pub(super) fn call(name: &str, args: impl IntoIterator<Item = Expr>) -> Function {
    Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: arguments(args, Vec::new()),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    }
}

/// Which of these names a function has.
pub(super) fn name_among(call: &Function, names: &[&'static str]) -> Option<&'static str> {
    let [part] = &call.name.0[..] else { return None };
    let own = &part.as_ident()?.value;
    names.iter().copied().find(|name| own.eq_ignore_ascii_case(name))
}

pub(super) fn is_operator(call: &Function) -> bool {
    name_among(call, &OPERATORS).is_some()
}

pub(super) fn is_aggregate(call: &Function) -> bool {
    name_among(call, &AGGREGATES).or(name_among(call, &COUNT_IF)).is_some()
}

/// Expands a call. `Ok(None)` if it is none of these functions.
pub(super) fn expand(call: &Function) -> Result<Option<Expr>, String> {
    if name_among(call, &BUCKETS).is_some() {
        return Ok(in_zone(call));
    }
    if let Some(name) = name_among(call, &OVER_TIME) {
        return with_time_and_options(name, call);
    }
    if let Some(name) = name_among(call, &COUNT_IF) {
        let usage = || format!("{name} is written {name}(condition)");
        return count_if(call).ok_or_else(usage).map(Some);
    }
    if let Some(name) = name_among(call, &OPERATORS) {
        let arguments = if name == "mod" { "dividend, divisor" } else { "time" };
        let usage = || format!("{name} is written {name}({arguments})");
        return as_operator(name, call).ok_or_else(usage).map(Some);
    }
    if let Some(end) = end_of_order(call) {
        return Ok(Some(end));
    }
    let Some(name) = name_among(call, &AGGREGATES) else { return Ok(None) };
    let usage = || match name {
        "vwap" => "vwap is written vwap(price, size)".to_owned(),
        "first" | "last" => format!(
            "{name} is written {name}(value), {name}(value, time) or {name}(value) OVER (… ORDER BY time)"
        ),
        _ => format!("{name} is written {name}(value, key)"),
    };
    let args = plain_arguments(call).ok_or_else(usage)?;
    // Some arguments are copied, so nested calls would grow exponentially.
    let is_nested = |expr: &Expr| match expr {
        Expr::Function(inner) if name_among(inner, &AGGREGATES).is_some() => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    if visit_expressions(&call.args, is_nested).is_break()
        || visit_expressions(&call.filter, is_nested).is_break()
        || visit_expressions(&call.over, is_nested).is_break()
    {
        return Err(format!(
            "{name} cannot contain another of {}: use a subquery in FROM",
            AGGREGATES.join(", ")
        ));
    }
    let end =
        if matches!(name, "first" | "arg_min" | "min_by") { "first_value" } else { "last_value" };
    let like_call = |name: &str, args| Function {
        args,
        name: ObjectName::from(vec![Ident::new(name)]),
        ..call.clone()
    };
    let value_by = |value: &Expr, order: Option<Expr>| {
        let options = OrderByOptions { asc: None, nulls_first: None };
        let order = order.map(|expr| {
            FunctionArgumentClause::OrderBy(vec![OrderByExpr { expr, options, with_fill: None }])
        });
        let null_treatment = call.null_treatment.or(Some(NullTreatment::IgnoreNulls));
        Function {
            null_treatment,
            ..like_call(end, arguments([value.clone()], order.into_iter().collect()))
        }
    };
    Ok(Some(match (name, &args[..], &call.over) {
        ("first" | "last", _, Some(WindowType::WindowSpec(window)))
            if window.order_by.is_empty() && window.window_name.is_none() =>
        {
            return Err(usage());
        }
        ("first" | "last", [value], Some(_)) => match &call.filter {
            // Only aggregates have FILTER, but these skip NULL anyway.
            Some(filter) if call.null_treatment != Some(NullTreatment::RespectNulls) => {
                Expr::Function(Function { filter: None, ..value_by(&only_if(filter, value), None) })
            }
            _ => Expr::Function(value_by(value, None)),
        },
        ("first" | "last", [value], None) => {
            Expr::Function(value_by(value, Some(Expr::Identifier("time".into()))))
        }
        ("vwap", [price, size], _) => {
            let sum = |arg| Expr::Function(like_call("sum", arguments([arg], Vec::new())));
            let (price, size) = (double(price), double(size));
            let turnover = binary(price.clone(), BinaryOperator::Multiply, size.clone());
            // The size of a row without a price does not count.
            let has_price = Expr::IsNotNull(price.into());
            let volume = binary(size, BinaryOperator::Multiply, double(&has_price));
            let volume =
                self::call("nullif", [sum(volume), Expr::value(Value::Number("0".into(), false))]);
            binary(sum(turnover), BinaryOperator::Divide, Expr::Function(volume))
        }
        // The frame operator computes these.
        ("arg_min" | "arg_max" | "min_by" | "max_by", [_, _], Some(_)) => return Ok(None),
        (_, [value, key], None) => {
            let has_key = Expr::IsNotNull(Expr::Nested((*key).clone().into()).into());
            // The filter would keep rollups and shortcuts from applying, and no table's time is NULL.
            let is_time = matches!(name, "first" | "last")
                && matches!(key, Expr::Identifier(it) if it.value == "time");
            let filters =
                call.filter.as_deref().cloned().into_iter().chain((!is_time).then_some(has_key));
            let filter =
                filters.reduce(|one, other| binary(one, BinaryOperator::And, other)).map(Box::new);
            Expr::Function(Function { filter, ..value_by(value, Some((*key).clone())) })
        }
        _ => return Err(usage()),
    }))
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
        ("date", [time]) => Some(cast(time, DataType::Date)),
        _ => None,
    }
}

/// `first(value ORDER BY key)`, as DuckDB has it, is `first_value`. It skips NULL as the other forms of `first` do.
fn end_of_order(call: &Function) -> Option<Expr> {
    let name = name_among(call, &["first", "last"])?;
    let FunctionArguments::List(list) = &call.args else { return None };
    let has_order = matches!(list.clauses[..], [FunctionArgumentClause::OrderBy(_)]);
    if !has_order || list.args.len() != 1 || call.over.is_some() {
        return None;
    }
    Some(Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(format!("{name}_value"))]),
        null_treatment: call.null_treatment.or(Some(NullTreatment::IgnoreNulls)),
        ..call.clone()
    }))
}

/// `count_if(condition)` is `count(1) FILTER (WHERE condition)`.
fn count_if(call: &Function) -> Option<Expr> {
    let [condition] = plain_arguments(call)?[..] else { return None };
    let filter = match &call.filter {
        Some(filter) => binary((**filter).clone(), BinaryOperator::And, condition.clone()),
        None => condition.clone(),
    };
    Some(Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new("count")]),
        args: arguments([Expr::value(Value::Number("1".into(), false))], Vec::new()),
        filter: Some(filter.into()),
        ..call.clone()
    }))
}

pub(super) fn has_named_options(call: &Function) -> bool {
    name_among(call, &OVER_TIME).is_some() && plain_arguments(call).is_none()
}

/// Adds the column `time` to a time-series aggregate that names no time. A named option becomes its name and its value.
fn with_time_and_options(function: &str, call: &Function) -> Result<Option<Expr>, String> {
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
    if call.over.is_none() && matches!(args[..], [_] | [_, Expr::Interval(_) | Expr::Value(_), ..])
    {
        args.insert(1, Expr::Identifier("time".into()));
    }
    options.sort_by_key(|(name, _)| name == SERIES);
    for (name, value) in options {
        if ![MAX_GAP, ROLLOVER, SERIES].contains(&&*name) {
            return Err(format!(
                "{function} has no option {name}: those of totals are {MAX_GAP}, {ROLLOVER} and {SERIES}"
            ));
        }
        if name == SERIES && call.over.is_some() {
            return Err(format!("with OVER, {function} takes no {SERIES}: write PARTITION BY"));
        }
        if name == SERIES && matches!(value, Expr::Value(it) if it.value != Value::Null) {
            return Err(format!(
                "{SERIES} takes columns, as in {SERIES} => (site, meter), or NULL for a single series"
            ));
        }
        args.push(Expr::value(Value::SingleQuotedString(name)));
        match value {
            Expr::Tuple(columns) => args.extend(columns.iter().cloned()),
            _ => args.push(value.clone()),
        }
    }
    Ok(Some(Expr::Function(Function { args: arguments(args, Vec::new()), ..call.clone() })))
}

/// `time_bucket(length, time, 'Europe/Berlin', …)`, as TimescaleDB and DuckDB have it, becomes `time AT TIME ZONE …`.
fn in_zone(call: &Function) -> Option<Expr> {
    let args = plain_arguments(call)?;
    let [length, time, zone @ Expr::Value(value), more @ ..] = &args[..] else { return None };
    let Value::SingleQuotedString(name) = &value.value else { return None };
    // An origin begins with a digit.
    if !name.starts_with(char::is_alphabetic) && zone::named(name).is_none() {
        return None;
    }
    let time =
        Expr::AtTimeZone { timestamp: (*time).clone().into(), time_zone: (*zone).clone().into() };
    let args = [(*length).clone(), time].into_iter().chain(more.iter().copied().cloned());
    Some(Expr::Function(Function { args: arguments(args, Vec::new()), ..call.clone() }))
}

pub(super) fn plain_arguments(call: &Function) -> Option<Vec<&Expr>> {
    let FunctionArguments::List(list) = &call.args else { return None };
    let args = list.args.iter().map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    (list.clauses.is_empty() && list.duplicate_treatment.is_none()).then(|| args.collect())?
}

fn arguments(
    args: impl IntoIterator<Item = Expr>,
    clauses: Vec<FunctionArgumentClause>,
) -> FunctionArguments {
    let args =
        args.into_iter().map(|arg| FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))).collect();
    FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args, clauses })
}

/// `CASE WHEN condition THEN value END`.
fn only_if(condition: &Expr, value: &Expr) -> Expr {
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: None,
        conditions: vec![CaseWhen { condition: condition.clone(), result: value.clone() }],
        else_result: None,
    }
}

fn double(expr: &Expr) -> Expr {
    cast(expr, DataType::Double(ExactNumberInfo::None))
}

fn cast(expr: &Expr, data_type: DataType) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: expr.clone().into(),
        data_type,
        array: false,
        format: None,
    }
}

pub(super) fn binary(one: Expr, op: BinaryOperator, other: Expr) -> Expr {
    let nested = |expr: Expr| Box::new(Expr::Nested(expr.into()));
    Expr::BinaryOp { left: nested(one), op, right: nested(other) }
}
