//! Passes, translates or refuses each kind of expression and literal. Calls are checked in `call`.
//!
//! The patterns name every variant and field of the syntax tree, so that a new one fails to
//! compile. `field: _` says that the planner executes the field. A `let` that binds nothing serves
//! the same purpose for a nested node.

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Array, BinaryOperator, CaseWhen, CastKind, CeilFloorKind, DateTimeField,
    DictionaryField, Expr, Interval, LambdaFunction, Map, MapEntry, Subscript, TypedString,
    UnaryOperator, Value, ValueWithSpan,
};

use super::nodes::{binary, literal, number, take};
use super::refusal::{Checked, LEAVE_OUT, refuse, refuse_if};
use super::{operator, text_pattern, types};

/// Checks one node. The visitor goes on with its operands, also those of a translation.
pub(super) fn check(expr: &mut Expr) -> Checked {
    if let Some(translated) = translate(expr)? {
        *expr = translated;
    }
    Ok(())
}

/// Returns what takes the node's place, if the planner would not execute it as it is.
#[expect(clippy::too_many_lines, reason = "one flat match names every kind of expression")]
fn translate(expr: &mut Expr) -> Checked<Option<Expr>> {
    match expr {
        Expr::Identifier(_)
        | Expr::CompoundIdentifier(_)
        | Expr::IsFalse(_)
        | Expr::IsNotFalse(_)
        | Expr::IsTrue(_)
        | Expr::IsNotTrue(_)
        | Expr::IsNull(_)
        | Expr::IsNotNull(_)
        | Expr::IsUnknown(_)
        | Expr::IsNotUnknown(_)
        | Expr::IsDistinctFrom(_, _)
        | Expr::IsNotDistinctFrom(_, _)
        | Expr::InList { expr: _, list: _, negated: _ }
        | Expr::InSubquery { expr: _, subquery: _, negated: _ }
        | Expr::Between { expr: _, negated: _, low: _, high: _ }
        | Expr::AnyOp { left: _, compare_op: _, right: _, is_some: _ }
        | Expr::AllOp { left: _, compare_op: _, right: _ }
        | Expr::Extract { field: _, syntax: _, expr: _ }
        | Expr::Position { expr: _, r#in: _ }
        | Expr::Overlay { expr: _, overlay_what: _, overlay_from: _, overlay_for: _ }
        | Expr::Nested(_)
        | Expr::Exists { subquery: _, negated: _ }
        | Expr::Subquery(_)
        | Expr::GroupingSets(_)
        | Expr::Cube(_)
        | Expr::Rollup(_)
        | Expr::Tuple(_)
        | Expr::Named { expr: _, name: _ }
        | Expr::Array(Array { elem: _, named: _ })
        | Expr::Lambda(LambdaFunction { params: _, body: _, syntax: _ }) => {}
        // The visitor passes these to `call::check` and to `check_value`.
        Expr::Function(_) | Expr::Value(_) => {}
        Expr::Case { case_token: _, end_token: _, operand: _, conditions, else_result: _ } => {
            let ([] | [CaseWhen { condition: _, result: _ }, ..]) = &conditions[..];
        }
        Expr::Dictionary(fields) => {
            let ([] | [DictionaryField { key: _, value: _ }, ..]) = &fields[..];
        }
        Expr::Map(Map { entries }) => {
            let ([] | [MapEntry { key: _, value: _ }, ..]) = &entries[..];
        }
        Expr::Struct { values: _, fields } => {
            refuse_if(!fields.is_empty(), "STRUCT<…>(…)", "write STRUCT(1 AS a, 2 AS b)")?
        }
        Expr::CompoundFieldAccess { root: _, access_chain } => {
            access_chain.iter().try_for_each(check_access)?
        }
        Expr::BinaryOp { left, op, right } => return operator::translate_binary(left, op, right),
        Expr::UnaryOp { op, expr: _ } => operator::check_unary(*op)?,
        Expr::Like { negated: _, any, expr: _, pattern, escape_char }
        | Expr::ILike { negated: _, any, expr: _, pattern, escape_char } => {
            refuse_if(*any, "LIKE ANY", "join the comparisons with OR")?;
            text_pattern::escape_with_backslash(pattern, escape_char)?
        }
        Expr::SimilarTo { negated, expr, pattern, escape_char } => {
            let regex = text_pattern::similar_to_regex(pattern, escape_char.as_ref())?;
            let op = if *negated {
                BinaryOperator::PGRegexNotMatch
            } else {
                BinaryOperator::PGRegexMatch
            };
            return Ok(Some(binary(take(expr), op, regex)));
        }
        Expr::Cast { kind, expr: _, data_type, array, format } => {
            let (CastKind::Cast | CastKind::TryCast | CastKind::SafeCast | CastKind::DoubleColon) =
                kind;
            refuse_if(*array, "CAST(… AS type ARRAY)", "write CAST(… AS type[])")?;
            refuse_if(format.is_some(), "FORMAT in CAST", "call to_char or to_timestamp")?;
            let length = types::take_length(data_type)?;
            return Ok(length.map(|length| types::truncate(take(expr), length)));
        }
        Expr::TypedString(TypedString { data_type, value: _, uses_odbc_syntax: _ }) => {
            let length = types::take_length(data_type)?;
            return Ok(length.map(|length| types::truncate(take(expr), length)));
        }
        Expr::AtTimeZone { timestamp: _, time_zone } => refuse_if(
            !matches!(literal(time_zone), Some(Value::SingleQuotedString(_))),
            "AT TIME ZONE with anything but a string constant",
            "write AT TIME ZONE 'Europe/Berlin'",
        )?,
        Expr::Ceil { expr: _, field } | Expr::Floor { expr: _, field } => check_rounding(field)?,
        Expr::Substring { expr: _, substring_from, substring_for, special: _, shorthand: _ } => {
            let has_range = substring_from.is_some() || substring_for.is_some();
            refuse_if(!has_range, "substring without a start", "write substring(text, 2, 3)")?
        }
        Expr::Trim { trim_where: _, trim_what: _, expr: _, trim_characters } => refuse_if(
            trim_characters.as_ref().is_some_and(|arguments| arguments.len() > 1),
            "trim with more than two arguments",
            "put all the characters in one string",
        )?,
        Expr::Interval(interval) => return translate_interval(interval),
        // These are refused as a whole, whatever fields they get.
        Expr::JsonAccess { .. } => return refuse("the path operator :", operator::READ_MEMBERS),
        Expr::IsNormalized { .. } => return refuse("IS NORMALIZED", LEAVE_OUT),
        Expr::InUnnest { .. } => return refuse("IN UNNEST", "write x = ANY(list)"),
        Expr::MemberOf(_) => return refuse("MEMBER OF", "write x = ANY(list)"),
        Expr::RLike { .. } => return refuse("REGEXP or RLIKE", "write text ~ 'pattern'"),
        Expr::Convert { .. } => return refuse("CONVERT", "write CAST(x AS type)"),
        Expr::Collate { .. } => {
            return refuse("COLLATE", "strings compare by their bytes; lower(x) ignores the case");
        }
        Expr::Prefixed { .. } => return refuse("a character set before a string", LEAVE_OUT),
        Expr::MatchAgainst { .. } => return refuse("MATCH … AGAINST", "search with LIKE or ~"),
        Expr::Wildcard(_) | Expr::QualifiedWildcard(..) => {
            return refuse("* in an expression", "name a column");
        }
        Expr::OuterJoin(_) => return refuse("(+)", "write LEFT JOIN"),
        Expr::Prior(_) => return refuse("PRIOR", "write WITH RECURSIVE"),
    }
    Ok(None)
}

fn check_access(access: &AccessExpr) -> Checked {
    match access {
        AccessExpr::Dot(member) => {
            let is_name = matches!(literal(member), Some(Value::SingleQuotedString(_)))
                || matches!(member, Expr::Identifier(_));
            let remedy = "write f(x) for a function, and list[1] for an element";
            refuse_if(!is_name, "a call or a number after a dot", remedy)
        }
        AccessExpr::Subscript(Subscript::Index { index: _ }) => Ok(()),
        AccessExpr::Subscript(Subscript::Slice { lower_bound, upper_bound, stride: _ }) => {
            let has_ends = lower_bound.is_some() && upper_bound.is_some();
            refuse_if(!has_ends, "a slice with an open end", "write both ends, as in list[1:3]")
        }
    }
}

fn check_rounding(field: &CeilFloorKind) -> Checked {
    match field {
        CeilFloorKind::DateTimeField(unit) => refuse_if(
            *unit != DateTimeField::NoDateTime,
            "floor or ceil TO a unit of time",
            "write date_trunc('hour', time)",
        ),
        CeilFloorKind::Scale(_) => {
            refuse("floor or ceil with a number of digits", "write floor(x * 100) / 100")
        }
    }
}

/// The planner takes only constants, so `INTERVAL (n) DAY` becomes `n * INTERVAL 1 DAY`.
fn translate_interval(interval: &mut Interval) -> Checked<Option<Expr>> {
    let Interval {
        value,
        leading_field,
        leading_precision,
        last_field,
        fractional_seconds_precision,
    } = interval;
    let usage = "write the units in the string: INTERVAL '1 hour 30 minutes'";
    refuse_if(
        last_field.is_some(),
        "INTERVAL with a range of units, such as HOUR TO MINUTE",
        usage,
    )?;
    let has_precision = leading_precision.is_some() || fractional_seconds_precision.is_some();
    refuse_if(has_precision, "INTERVAL with a precision", usage)?;

    if is_interval_constant(value) {
        return Ok(None);
    }
    refuse_if(
        leading_field.is_none(),
        "INTERVAL of an expression without a unit",
        "write INTERVAL (n) DAY",
    )?;
    let count = std::mem::replace(&mut **value, number(1));
    Ok(Some(binary(count, BinaryOperator::Multiply, Expr::Interval(interval.clone()))))
}

fn is_interval_constant(value: &Expr) -> bool {
    if let Expr::UnaryOp { op: UnaryOperator::Minus | UnaryOperator::Plus, expr } = value {
        return is_interval_constant(expr);
    }
    matches!(
        literal(value),
        Some(Value::Number(_, false) | Value::SingleQuotedString(_) | Value::DoubleQuotedString(_))
    )
}

/// Turns the other spellings of a string into a plain one, and refuses `B'…'`.
pub(super) fn check_value(literal: &mut ValueWithSpan) -> Checked {
    let ValueWithSpan { value, span: _ } = literal;
    let text = match value {
        Value::Number(_, _)
        | Value::SingleQuotedString(_)
        | Value::DoubleQuotedString(_)
        | Value::DollarQuotedString(_)
        | Value::EscapedStringLiteral(_)
        | Value::HexStringLiteral(_)
        | Value::Boolean(_)
        | Value::Null
        | Value::Placeholder(_) => return Ok(()),
        // The tokenizer has decoded these, but the planner does not know them.
        Value::TripleSingleQuotedString(text)
        | Value::TripleDoubleQuotedString(text)
        | Value::UnicodeStringLiteral(text)
        | Value::NationalStringLiteral(text)
        | Value::SingleQuotedRawStringLiteral(text)
        | Value::DoubleQuotedRawStringLiteral(text)
        | Value::TripleSingleQuotedRawStringLiteral(text)
        | Value::TripleDoubleQuotedRawStringLiteral(text) => std::mem::take(text),
        Value::QuoteDelimitedStringLiteral(text)
        | Value::NationalQuoteDelimitedStringLiteral(text) => std::mem::take(&mut text.value),
        Value::SingleQuotedByteStringLiteral(_)
        | Value::DoubleQuotedByteStringLiteral(_)
        | Value::TripleSingleQuotedByteStringLiteral(_)
        | Value::TripleDoubleQuotedByteStringLiteral(_) => {
            return refuse("B'…'", "write X'1f' for bytes, or 0b101 for an integer");
        }
    };
    *value = Value::SingleQuotedString(text);
    Ok(())
}
