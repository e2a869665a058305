//! Structs and short arrays are spread over columns. An expression puts them together where a statement names the whole member.

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{BinaryOperator, CaseWhen, Expr, Value};

use crate::source::lists::{NANOSECONDS, SECONDS, is_duration, list_type};
use crate::sql::lists::TO_LIST;
use crate::sql::macros::{binary, call};

/// A column, and what its name has after the member.
type Part<'a> = (&'a str, &'a Field);

/// Deeper parts stay one member of their struct.
const MAX_DEPTH: usize = 32;

fn parts<'a>(schema: &'a Schema, member: &'a str) -> impl Iterator<Item = Part<'a>> {
    schema.fields().iter().filter_map(move |field| {
        let rest = field.name().strip_prefix(member)?;
        rest.starts_with(['.', '[']).then_some((rest, &**field))
    })
}

pub(super) fn has(schema: &Schema, member: &str) -> bool {
    parts(schema, member).next().is_some()
}

/// The member as a struct or list, or as a time or duration if it is one of ROS 2. `column` refers to a column.
pub(super) fn whole(schema: &Schema, member: &str, column: &mut dyn FnMut(&str) -> Expr) -> Expr {
    let parts = Vec::from_iter(parts(schema, member));
    let result = join(&parts, 0, column);
    // On the missing side of an outer join, all its columns are NULL.
    let mut present: Vec<Expr> =
        parts.iter().map(|it| Expr::IsNotNull(column(it.1.name()).into())).collect();
    while present.len() > 1 {
        let either =
            |pair: &[Expr]| pair.iter().cloned().reduce(|a, b| binary(a, BinaryOperator::Or, b));
        present = present.chunks(2).filter_map(either).collect();
    }
    let conditions = Vec::from_iter(present.pop().map(|condition| CaseWhen { condition, result }));
    let (case_token, end_token) = (AttachedToken::empty(), AttachedToken::empty());
    Expr::Case { case_token, end_token, operand: None, conditions, else_result: None }
}

fn join(parts: &[Part<'_>], depth: usize, column: &mut dyn FnMut(&str) -> Expr) -> Expr {
    let function = |name: &str, args: Vec<Expr>| Expr::Function(call(name, args));
    let text = |text: &str| Expr::value(Value::SingleQuotedString(text.to_owned()));
    // After a type change, a member may be both a value and a struct. The value comes first if it is the present one.
    if let Some((_, field)) = parts.first().filter(|(rest, _)| rest.is_empty() || depth > MAX_DEPTH)
    {
        let value = column(field.name());
        return if list_type(field).is_some() { function(TO_LIST, vec![value]) } else { value };
    }
    if let [(first, seconds), (second, rest)] = parts
        && [first, second].map(|it| it.strip_prefix('.')).contains(&Some(SECONDS))
        && [first, second].map(|it| it.strip_prefix('.')).contains(&Some(NANOSECONDS))
    {
        let (seconds, rest) =
            if &first[1..] == SECONDS { (seconds, rest) } else { (rest, seconds) };
        let billion = Expr::value(Value::Number("1000000000".into(), false));
        let whole = function("arrow_cast", vec![column(seconds.name()), text("Int64")]);
        let rest = function("arrow_cast", vec![column(rest.name()), text("Int64")]);
        let total =
            binary(binary(whole, BinaryOperator::Multiply, billion), BinaryOperator::Plus, rest);
        let ty = if is_duration(seconds) { "Duration(ns)" } else { r#"Timestamp(ns, "UTC")"# };
        return function("arrow_cast", vec![total, text(ty)]);
    }
    let mut members: Vec<(&str, Vec<Part<'_>>)> = Vec::new();
    for (rest, field) in parts.iter().filter(|(rest, _)| !rest.is_empty()) {
        let end = rest[1..].find(['.', '[']).map_or(rest.len(), |at| at + 1);
        let (name, part) = (&rest[..end], (&rest[end..], *field));
        match members.iter_mut().rev().find(|(own, _)| *own == name) {
            Some((_, parts)) => parts.push(part),
            None => members.push((name, vec![part])),
        }
    }
    let index = |name: &str| name.strip_prefix('[')?.strip_suffix(']')?.parse::<usize>().ok();
    if members.iter().all(|(name, _)| index(name).is_some()) {
        // The columns of a row table are sorted by name.
        members.sort_by_key(|(name, _)| index(name));
        let elements = members.iter().map(|(_, parts)| join(parts, depth + 1, column));
        return function(TO_LIST, vec![function("make_array", elements.collect())]);
    }
    let members = members.iter().flat_map(|(name, parts)| {
        [text(name.trim_start_matches('.')), join(parts, depth + 1, column)]
    });
    function("named_struct", members.collect())
}
