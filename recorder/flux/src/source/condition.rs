//! Filter push-down: translates a filter to `WHERE`.
//!
//! InfluxDB 2 pushes the simple parts of a filter down to its storage, where a missing tag is an empty string. This
//! pushes down the same parts, with the same meaning.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Expr, Literal, Name, Op, Type};

use crate::formula::Formula;
use crate::table::Kind;

/// The equivalent condition for the rows of a field, if there is one.
pub(super) fn condition(formula: &Formula, field: &str, kind: Kind) -> Option<Expr> {
    let each = |parts: &[Formula], op| {
        let parts: Option<Vec<Expr>> =
            parts.iter().map(|part| condition(part, field, kind)).collect();
        Some(join(op, parts?))
    };
    let is =
        |op: Op, name: &Arc<str>, with: Expr| Expr::Binary(op, Box::new(tag(name)), Box::new(with));
    let empty = || Expr::Literal(Literal::Text(String::new()));
    match formula {
        Formula::Value(Value::Boolean(value)) => Some(Expr::Literal(Literal::Boolean(*value))),
        Formula::All(parts) => each(parts, Op::And),
        Formula::Any(parts) => each(parts, Op::Or),
        Formula::Exists(of) => match &**of {
            Formula::Column(name) if is_tag(name) => Some(is(Op::NotEqual, name, empty())),
            _ => None,
        },
        Formula::Not(of) => match &**of {
            Formula::Exists(of) => match &**of {
                Formula::Column(name) if is_tag(name) => Some(is(Op::Equal, name, empty())),
                _ => None,
            },
            _ => None,
        },
        Formula::Matches(of, pattern, wanted) => {
            let Formula::Column(name) = &**of else { return None };
            let op = if *wanted { Op::Matches } else { Op::NotMatches };
            let pattern = Box::new(Expr::Pattern(pattern.clone()));
            match &**name {
                "_value" if kind == Kind::Text => {
                    Some(Expr::Binary(op, Box::new(value(field)), pattern))
                }
                "_value" => Some(Expr::Literal(Literal::Boolean(false))),
                _ if is_tag(name) => Some(Expr::Binary(op, Box::new(tag(name)), pattern)),
                _ => None,
            }
        }
        Formula::In(of, set) => {
            let Formula::Column(name) = &**of else { return None };
            let one = |value: &Value| match value {
                Value::Text(text) if !text.is_empty() && is_tag(name) => {
                    Some(is(Op::Equal, name, Expr::Literal(Literal::Text(text.to_string()))))
                }
                _ => None,
            };
            Some(join(Op::Or, set.iter().map(one).collect::<Option<Vec<Expr>>>()?))
        }
        Formula::Binary(op, left, right) => {
            let (Formula::Column(name), Formula::Value(with)) = (&**left, &**right) else {
                return None;
            };
            let literal = literal(with)?;
            if **name == *"_value" {
                let is_number = |kind: Kind| kind.is_number();
                let like = Kind::of(with)
                    .is_some_and(|with| with == kind || is_number(with) && is_number(kind));
                // InfluxQL does not order strings.
                let fits = like && (kind != Kind::Text || matches!(op, Op::Equal | Op::NotEqual));
                return Some(match fits {
                    true => Expr::Binary(*op, Box::new(value(field)), Box::new(literal)),
                    false => Expr::Literal(Literal::Boolean(false)),
                });
            }
            let Value::Text(text) = with else { return None };
            let fits = match op {
                Op::Equal => !text.is_empty(),
                Op::NotEqual => true,
                _ => false,
            };
            (fits && is_tag(name)).then(|| is(*op, name, literal))
        }
        _ => None,
    }
}

/// Whether a column of a stored row can only be a tag.
pub(super) fn is_tag(name: &str) -> bool {
    !matches!(name, "_time" | "_value" | "_start" | "_stop" | "_field" | "_measurement")
}

fn tag(name: &str) -> Expr {
    Expr::Name(Name { name: name.to_owned(), kind: Some(Type::Tag) })
}

fn value(field: &str) -> Expr {
    Expr::Name(Name { name: field.to_owned(), kind: Some(Type::Field) })
}

fn literal(value: &Value) -> Option<Expr> {
    Literal::of(value).map(Expr::Literal)
}

/// Joins conditions into a balanced tree.
pub(super) fn join(op: Op, mut parts: Vec<Expr>) -> Expr {
    match parts.len() {
        0 => Expr::Literal(Literal::Boolean(op == Op::And)),
        1 => parts.remove(0),
        count => {
            let rest = parts.split_off(count / 2);
            Expr::Binary(op, Box::new(join(op, parts)), Box::new(join(op, rest)))
        }
    }
}
