//! Row expressions, such as `(r) => r._value > 5.0`, once everything but the row is evaluated.

use std::cmp::Ordering;
use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Op, Pattern};

use crate::error::{Failure, Offset};
use crate::table::{Kind, Table};

/// For strings that an expression computes.
const MAX_STRING_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Formula {
    Value(Value),
    /// A column by its name.
    Column(Arc<str>),
    /// A column by its index in a table.
    Index(usize, Kind),
    Not(Box<Formula>),
    Negate(Box<Formula>),
    Exists(Box<Formula>),
    All(Vec<Formula>),
    Any(Vec<Formula>),
    Binary(Op, Box<Formula>, Box<Formula>),
    /// `=~` or `!~`.
    Matches(Box<Formula>, Pattern, bool),
    /// Whether a value is one of these.
    In(Box<Formula>, Arc<[Value]>),
    If(Box<[Formula; 3]>),
    Convert(Kind, Box<Formula>),
}

/// An error message and its remedy.
pub(crate) type EvalError = (String, Option<&'static str>);

/// Places an [`EvalError`] in the query.
pub(crate) fn invalid(at: Offset) -> impl Fn(EvalError) -> Failure {
    move |(message, help)| {
        let failure = Failure::new(at, message);
        if let Some(help) = help { failure.help(help) } else { failure }
    }
}

impl Formula {
    pub fn boolean(value: bool) -> Self {
        Self::Value(Value::Boolean(value))
    }

    fn parts(&self) -> Vec<&Self> {
        match self {
            Self::Value(_) | Self::Column(_) | Self::Index(..) => Vec::new(),
            Self::Not(of)
            | Self::Negate(of)
            | Self::Exists(of)
            | Self::Matches(of, ..)
            | Self::In(of, _)
            | Self::Convert(_, of) => vec![of],
            Self::All(parts) | Self::Any(parts) => parts.iter().collect(),
            Self::Binary(_, left, right) => vec![left, right],
            Self::If(parts) => parts.iter().collect(),
        }
    }

    /// Its number of nodes, and its depth.
    pub fn size(&self) -> (usize, usize) {
        let parts = self.parts();
        let join = |(size, height): (usize, usize), part: &Self| {
            let (more, inner) = part.size();
            (size + more, height.max(inner + 1))
        };
        parts.into_iter().fold((1, 1), join)
    }

    pub fn reads(&self, name: &str) -> bool {
        matches!(self, Self::Column(column) if **column == *name)
            || self.parts().into_iter().any(|part| part.reads(name))
    }

    /// Partial evaluation: substitutes the known columns, and folds constants.
    ///
    /// `loose`: false and null are equivalent, as in a filter.
    pub fn specialize(
        &self,
        known: &dyn Fn(&str) -> Option<Self>,
        loose: bool,
    ) -> Result<Self, EvalError> {
        let each = |parts: &[Self], loose| -> Result<Vec<Self>, EvalError> {
            parts.iter().map(|part| part.specialize(known, loose)).collect()
        };
        let inner = |part: &Self| Ok::<_, EvalError>(Box::new(part.specialize(known, false)?));
        let formula = match self {
            Self::Value(_) | Self::Index(..) => return Ok(self.clone()),
            Self::Column(name) => return Ok(known(name).unwrap_or_else(|| self.clone())),
            Self::All(parts) if loose => {
                let mut parts = each(parts, true)?;
                let is_false = |part: &Self| matches!(part, Self::Value(value) if !is_true(value));
                if parts.iter().any(is_false) {
                    return Ok(Self::boolean(false));
                }
                parts.retain(|part| !matches!(part, Self::Value(_)));
                return Ok(alone(parts, true, Self::All));
            }
            Self::Any(parts) if loose => {
                let mut parts = each(parts, true)?;
                if parts.iter().any(|part| matches!(part, Self::Value(value) if is_true(value))) {
                    return Ok(Self::boolean(true));
                }
                parts.retain(|part| !matches!(part, Self::Value(_)));
                return Ok(alone(parts, false, Self::Any));
            }
            Self::All(parts) => Self::All(each(parts, false)?),
            Self::Any(parts) => Self::Any(each(parts, false)?),
            Self::Not(of) => Self::Not(inner(of)?),
            Self::Negate(of) => Self::Negate(inner(of)?),
            Self::Exists(of) => Self::Exists(inner(of)?),
            Self::Matches(of, pattern, wanted) => {
                Self::Matches(inner(of)?, pattern.clone(), *wanted)
            }
            Self::In(of, set) => Self::In(inner(of)?, set.clone()),
            Self::Convert(kind, of) => Self::Convert(*kind, inner(of)?),
            Self::Binary(op, left, right) => Self::Binary(*op, inner(left)?, inner(right)?),
            Self::If(parts) => {
                let [test, then, other] = &**parts;
                Self::If(Box::new([*inner(test)?, *inner(then)?, *inner(other)?]))
            }
        };
        match formula.parts().into_iter().all(|part| matches!(part, Self::Value(_))) {
            true => formula.value(&Table::default(), 0).map(Self::Value),
            false => Ok(formula),
        }
    }

    /// Binds the formula to the columns of a table.
    pub fn of(&self, table: &Table, loose: bool) -> Result<Self, EvalError> {
        let known = |name: &str| {
            let Some(index) = table.place(name) else { return Some(Self::Value(Value::Null)) };
            let column = &table.columns[index];
            Some(match column.cells.same() {
                Some(value) => Self::Value(value.clone()),
                None => Self::Index(index, column.kind),
            })
        };
        self.specialize(&known, loose)
    }

    /// Its type; `None` if it is null in every row.
    pub fn kind(&self) -> Option<Kind> {
        match self {
            Self::Value(value) => Kind::of(value),
            Self::Column(_) => None,
            Self::Index(_, kind) | Self::Convert(kind, _) => Some(*kind),
            Self::Binary(op, ..) if op.is_condition() => Some(Kind::Boolean),
            Self::Negate(of) => of.kind(),
            Self::Binary(_, left, right) => left.kind().or_else(|| right.kind()),
            Self::If(parts) => parts[1].kind().or_else(|| parts[2].kind()),
            _ => Some(Kind::Boolean),
        }
    }

    /// Evaluates a row of the table that it was bound to by [`Formula::of`].
    pub fn value(&self, table: &Table, row: usize) -> Result<Value, EvalError> {
        let boolean = |part: &Self| match part.value(table, row)? {
            Value::Null => Ok(None),
            Value::Boolean(value) => Ok(Some(value)),
            other => Err((format!("{} is not a boolean", describe(&other)), None)),
        };
        Ok(match self {
            Self::Value(value) => value.clone(),
            Self::Column(_) => Value::Null,
            Self::Index(index, _) => table.columns[*index].cells.get(row).clone(),
            Self::Not(of) => boolean(of)?.map_or(Value::Null, |value| Value::Boolean(!value)),
            Self::Negate(of) => match of.value(table, row)? {
                Value::Null => Value::Null,
                Value::Float(value) => Value::Float(-value),
                Value::Integer(value) => Value::Integer(value.wrapping_neg()),
                other => return Err((format!("{} cannot be negative", describe(&other)), None)),
            },
            Self::Exists(of) => Value::Boolean(!of.value(table, row)?.is_null()),
            Self::All(parts) | Self::Any(parts) => {
                // The last operand is returned as it is, even if it is null.
                let Some((last, others)) = parts.split_last() else { return Ok(Value::Null) };
                let enough = matches!(self, Self::Any(_));
                for part in others {
                    if boolean(part)?.unwrap_or(false) == enough {
                        return Ok(Value::Boolean(enough));
                    }
                }
                boolean(last)?.map_or(Value::Null, Value::Boolean)
            }
            Self::Binary(op, left, right) => {
                binary(*op, &left.value(table, row)?, &right.value(table, row)?)?
            }
            Self::Matches(of, pattern, wanted) => match of.value(table, row)? {
                Value::Text(text) => Value::Boolean(pattern.is_match(&text) == *wanted),
                Value::Null => Value::Null,
                other => return Err((format!("{} matches nothing", describe(&other)), None)),
            },
            Self::In(of, set) => {
                let value = of.value(table, row)?;
                Value::Boolean(!value.is_null() && set.contains(&value))
            }
            Self::If(parts) => {
                let part = if boolean(&parts[0])? == Some(true) { &parts[1] } else { &parts[2] };
                part.value(table, row)?
            }
            Self::Convert(kind, of) => convert(of.value(table, row)?, *kind)?,
        })
    }
}

/// Combines operands; without any, returns a constant.
fn alone(mut parts: Vec<Formula>, none: bool, join: fn(Vec<Formula>) -> Formula) -> Formula {
    match (parts.pop(), parts.is_empty()) {
        (None, _) => Formula::boolean(none),
        (Some(one), true) => one,
        (Some(last), false) => {
            parts.push(last);
            join(parts)
        }
    }
}

pub(crate) fn is_true(value: &Value) -> bool {
    *value == Value::Boolean(true)
}

pub(crate) fn describe(value: &Value) -> String {
    match Kind::of(value) {
        Some(kind) => format!("a value of type {}", kind.name()),
        None => "no value".to_owned(),
    }
}

/// Compares two values; null sorts first. `None` if they cannot be compared.
pub(crate) fn order(a: &Value, b: &Value) -> Option<Ordering> {
    match (a, b) {
        (Value::Null, b) => Some(if b.is_null() { Ordering::Equal } else { Ordering::Less }),
        (_, Value::Null) => Some(Ordering::Greater),
        (Value::Integer(a), Value::Integer(b)) | (Value::Time(a), Value::Time(b)) => Some(a.cmp(b)),
        (Value::Unsigned(a), Value::Unsigned(b)) => Some(a.cmp(b)),
        (Value::Text(a), Value::Text(b)) => Some(a.cmp(b)),
        (Value::Boolean(a), Value::Boolean(b)) => Some(a.cmp(b)),
        (Value::Integer(a), Value::Unsigned(b)) => Some(i128::from(*a).cmp(&i128::from(*b))),
        (Value::Unsigned(a), Value::Integer(b)) => Some(i128::from(*a).cmp(&i128::from(*b))),
        (a, b) => a.as_f64()?.partial_cmp(&b.as_f64()?),
    }
}

/// Applies an operator. Null propagates.
fn binary(op: Op, a: &Value, b: &Value) -> Result<Value, EvalError> {
    if a.is_null() || b.is_null() {
        return Ok(Value::Null);
    }
    let unlike = |help| {
        let message = format!(
            "`{}` cannot be applied to {} and {}",
            if op == Op::Equal { "==" } else { op.symbol() },
            describe(a),
            describe(b)
        );
        (message, help)
    };
    if op.is_condition() {
        let both = a.as_f64().is_some() && b.as_f64().is_some();
        if !both && Kind::of(a) != Kind::of(b) {
            return Err(unlike(None));
        }
        return Ok(Value::Boolean(op.holds(order(a, b))));
    }
    let by_zero = || ("an integer is divided by 0".to_owned(), Some("write float(v: …)"));
    Ok(match (a, b) {
        (Value::Float(a), Value::Float(b)) => Value::Float(match op {
            Op::Add => a + b,
            Op::Subtract => a - b,
            Op::Multiply => a * b,
            Op::Divide => a / b,
            _ => a % b,
        }),
        (Value::Integer(a), Value::Integer(b)) => Value::Integer(match op {
            Op::Add => a.wrapping_add(*b),
            Op::Subtract => a.wrapping_sub(*b),
            Op::Multiply => a.wrapping_mul(*b),
            _ if *b == 0 => return Err(by_zero()),
            Op::Divide => a.wrapping_div(*b),
            _ => a.wrapping_rem(*b),
        }),
        (Value::Unsigned(a), Value::Unsigned(b)) => Value::Unsigned(match op {
            Op::Add => a.wrapping_add(*b),
            Op::Subtract => a.wrapping_sub(*b),
            Op::Multiply => a.wrapping_mul(*b),
            _ if *b == 0 => return Err(by_zero()),
            Op::Divide => a / b,
            _ => a % b,
        }),
        (Value::Text(a), Value::Text(b)) if op == Op::Add => {
            if a.len() + b.len() > MAX_STRING_BYTES {
                return Err((format!("a string gets longer than {MAX_STRING_BYTES} bytes"), None));
            }
            Value::Text([&**a, &**b].concat().into())
        }
        (a, b) if a.as_f64().is_some() && b.as_f64().is_some() => {
            return Err(unlike(Some("write 2.0 for 2, or float(v: …)")));
        }
        _ => return Err(unlike(None)),
    })
}

/// The conversion of `float(v: …)` and similar functions.
pub(crate) fn convert(value: Value, to: Kind) -> Result<Value, EvalError> {
    let from = Kind::of(&value);
    if from.is_none() || from == Some(to) {
        return Ok(value);
    }
    let whole = |value: f64| value as i64;
    let converted = match (&value, to) {
        (value, Kind::Text) => Some(Value::Text(crate::csv::text(value).into())),
        (Value::Text(text), Kind::Double) => text.parse().ok().map(Value::Float),
        (Value::Text(text), Kind::Long) => text.parse().ok().map(Value::Integer),
        (Value::Text(text), Kind::UnsignedLong) => text.parse().ok().map(Value::Unsigned),
        (Value::Text(text), Kind::Boolean) => text.parse().ok().map(Value::Boolean),
        (Value::Text(text), Kind::Time) => {
            let time = text.parse::<jiff::Timestamp>().ok();
            time.and_then(|time| i64::try_from(time.as_nanosecond()).ok()).map(Value::Time)
        }
        (Value::Boolean(value), Kind::Double) => Some(Value::Float(f64::from(u8::from(*value)))),
        (Value::Boolean(value), Kind::Long) => Some(Value::Integer(i64::from(*value))),
        (Value::Boolean(value), Kind::UnsignedLong) => Some(Value::Unsigned(u64::from(*value))),
        (Value::Time(ns), Kind::Long) => Some(Value::Integer(*ns)),
        (Value::Time(ns), Kind::UnsignedLong) => Some(Value::Unsigned(*ns as u64)),
        (Value::Integer(ns), Kind::Time) => Some(Value::Time(*ns)),
        (Value::Unsigned(ns), Kind::Time) => Some(Value::Time(*ns as i64)),
        (Value::Float(value), Kind::Long) => Some(Value::Integer(whole(*value))),
        (Value::Float(value), Kind::UnsignedLong) => Some(Value::Unsigned(*value as u64)),
        (Value::Integer(value), Kind::UnsignedLong) => Some(Value::Unsigned(*value as u64)),
        (Value::Unsigned(value), Kind::Long) => Some(Value::Integer(*value as i64)),
        (value, Kind::Double) => value.as_f64().map(Value::Float),
        (value, Kind::Boolean) => match value.as_f64() {
            Some(0.0) => Some(Value::Boolean(false)),
            Some(1.0) => Some(Value::Boolean(true)),
            _ => None,
        },
        _ => None,
    };
    converted.ok_or_else(|| {
        let shown = match &value {
            Value::Text(text) => format!("{:?}", text.chars().take(40).collect::<String>()),
            other => describe(other),
        };
        (format!("{shown} cannot be converted to a {}", to.name()), None)
    })
}
