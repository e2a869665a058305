//! Filter push-down: translates a Flux filter to a `WHERE` condition of InfluxQL.
//!
//! InfluxDB 2 pushes the simple parts of a filter down to its storage, where a missing tag is an
//! empty string. This file pushes down the same parts, with the same meaning. `None` means that a
//! filter has no translation, and must run in memory.

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Expr, Literal, Name, Op, Type};

use crate::formula::Formula;
use crate::table::ColumnKind;
use crate::time::TimeRange;

const NEVER: Expr = Expr::Literal(Literal::Boolean(false));

/// Translates a filter for the rows of one field, whose values of type `kind` are Flux's `_value`.
pub(super) fn to_condition(filter: &Formula, field: &str, kind: ColumnKind) -> Option<Expr> {
    let translate_all = |operands: &[Formula]| -> Option<Vec<Expr>> {
        operands.iter().map(|operand| to_condition(operand, field, kind)).collect()
    };
    match filter {
        Formula::Value(Value::Boolean(value)) => Some(Expr::Literal(Literal::Boolean(*value))),
        Formula::And(operands) => Some(join(Op::And, translate_all(operands)?)),
        Formula::Or(operands) => Some(join(Op::Or, translate_all(operands)?)),
        Formula::Exists(column) => tag_condition(Op::NotEqual, column_name(column)?, ""),
        Formula::Not(operand) => {
            let Formula::Exists(column) = &**operand else { return None };
            tag_condition(Op::Equal, column_name(column)?, "")
        }
        Formula::Matches { text, pattern, is_negated } => {
            let subject = match column_name(text)? {
                "_value" if kind == ColumnKind::Text => field_expr(field),
                "_value" => return Some(NEVER),
                name if is_tag(name) => tag_expr(name),
                _ => return None,
            };
            let op = if *is_negated { Op::NotMatches } else { Op::Matches };
            Some(binary(op, subject, Expr::Pattern(pattern.clone())))
        }
        Formula::In(column, set) => {
            let name = column_name(column)?;
            let alternatives = set.iter().map(|value| compare_tag(Op::Equal, name, value));
            Some(join(Op::Or, alternatives.collect::<Option<_>>()?))
        }
        Formula::Binary(op, left, right) => {
            let Formula::Value(constant) = &**right else { return None };
            match column_name(left)? {
                "_value" => compare_field(*op, field, kind, constant),
                name => compare_tag(*op, name, constant),
            }
        }
        _ => None,
    }
}

fn column_name(formula: &Formula) -> Option<&str> {
    match formula {
        Formula::Column(name) => Some(name),
        _ => None,
    }
}

/// Translates `r._value op constant`. No row passes if the two cannot be compared.
fn compare_field(op: Op, field: &str, kind: ColumnKind, constant: &Value) -> Option<Expr> {
    let literal = Literal::of(constant)?;
    let is_comparable = ColumnKind::of(constant)
        .is_some_and(|other| other == kind || (other.is_number() && kind.is_number()));
    // InfluxQL does not order strings.
    let is_supported = kind != ColumnKind::Text || matches!(op, Op::Equal | Op::NotEqual);
    if is_comparable && is_supported {
        Some(binary(op, field_expr(field), Expr::Literal(literal)))
    } else {
        Some(NEVER)
    }
}

/// Translates `r.name op constant`.
fn compare_tag(op: Op, name: &str, constant: &Value) -> Option<Expr> {
    let Value::Text(text) = constant else { return None };
    match op {
        // In InfluxQL, this would also match the series that lack the tag.
        Op::Equal if text.is_empty() => None,
        Op::Equal | Op::NotEqual => tag_condition(op, name, text),
        _ => None,
    }
}

/// Returns `name op 'text'`, if `name` is a tag.
fn tag_condition(op: Op, name: &str, text: &str) -> Option<Expr> {
    is_tag(name).then(|| binary(op, tag_expr(name), Expr::Literal(Literal::Text(text.to_owned()))))
}

/// The whole `WHERE` clause: a time range, and further conditions.
pub(super) fn where_clause(range: TimeRange, others: impl IntoIterator<Item = Expr>) -> Expr {
    let time_is = |op, ns| {
        let time = Expr::Name(Name { name: "time".to_owned(), kind: None });
        binary(op, time, Expr::Literal(Literal::Time(ns)))
    };
    let mut conditions =
        vec![time_is(Op::GreaterEqual, range.start), time_is(Op::Less, range.stop)];
    conditions.extend(others);
    join(Op::And, conditions)
}

/// Whether a column of a stored row can only be a tag.
pub(super) fn is_tag(name: &str) -> bool {
    !matches!(name, "_time" | "_value" | "_start" | "_stop" | "_field" | "_measurement")
}

pub(super) fn tag_expr(name: &str) -> Expr {
    Expr::Name(Name { name: name.to_owned(), kind: Some(Type::Tag) })
}

pub(super) fn field_expr(field: &str) -> Expr {
    Expr::Name(Name { name: field.to_owned(), kind: Some(Type::Field) })
}

fn binary(op: Op, left: Expr, right: Expr) -> Expr {
    Expr::Binary(op, Box::new(left), Box::new(right))
}

/// Joins conditions with `AND` or `OR`. The tree is balanced, so it stays shallow even for
/// thousands of them.
pub(super) fn join(op: Op, mut parts: Vec<Expr>) -> Expr {
    match parts.len() {
        0 => Expr::Literal(Literal::Boolean(op == Op::And)),
        1 => parts.remove(0),
        count => {
            let rest = parts.split_off(count / 2);
            binary(op, join(op, parts), join(op, rest))
        }
    }
}
