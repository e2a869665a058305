//! Formats expressions, for messages and to detect duplicate calls.

use std::fmt::{self, Display, Formatter, Write};

use crate::statement::{Expr, Literal, Name, Type};

impl Display for Expr {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => write!(f, "{name}"),
            Self::Star(None) => f.write_char('*'),
            Self::Star(Some(kind)) => write!(f, "*::{kind}"),
            Self::Literal(literal) => write!(f, "{literal}"),
            Self::Pattern(pattern) => write!(f, "/{}/", pattern.text()),
            Self::Call(name, args) => {
                write!(f, "{name}(")?;
                for (i, arg) in args.iter().enumerate() {
                    write!(f, "{}{arg}", if i > 0 { ", " } else { "" })?;
                }
                f.write_char(')')
            }
            Self::Binary(op, left, right) => {
                // Operators are left-associative, so equal precedence needs brackets only on the
                // right.
                let bracket_left = precedence(left) < op.precedence();
                let bracket_right = precedence(right) <= op.precedence();
                write_operand(f, left, bracket_left)?;
                write!(f, " {} ", op.symbol())?;
                write_operand(f, right, bracket_right)
            }
        }
    }
}

/// How tightly an expression holds together. One without an operator never needs brackets.
fn precedence(expr: &Expr) -> usize {
    match expr {
        Expr::Binary(op, ..) => op.precedence(),
        _ => usize::MAX,
    }
}

fn write_operand(f: &mut Formatter<'_>, expr: &Expr, brackets: bool) -> fmt::Result {
    if brackets { write!(f, "({expr})") } else { write!(f, "{expr}") }
}

impl Display for Name {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if is_plain_name(&self.name) {
            f.write_str(&self.name)?;
        } else {
            write_quoted(f, &self.name, '"')?;
        }
        match self.kind {
            Some(kind) => write!(f, "::{kind}"),
            None => Ok(()),
        }
    }
}

fn is_plain_name(name: &str) -> bool {
    !name.is_empty()
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !name.starts_with(|c: char| c.is_ascii_digit())
}

impl Display for Type {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tag => "tag",
            Self::Field => "field",
            Self::As(kind) => kind.name(),
        })
    }
}

impl Display for Literal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer(value) => write!(f, "{value}"),
            Self::Unsigned(value) => write!(f, "{value}"),
            Self::Float(value) => write!(f, "{value:?}"),
            Self::Text(text) => write_quoted(f, text, '\''),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Duration(ns) => f.write_str(&format_duration(*ns)),
            Self::Time(ns) => match jiff::Timestamp::from_nanosecond(i128::from(*ns)) {
                Ok(time) => write!(f, "'{time}'"),
                Err(_) => write!(f, "{ns}"),
            },
        }
    }
}

fn write_quoted(f: &mut Formatter<'_>, text: &str, quote: char) -> fmt::Result {
    f.write_char(quote)?;
    for c in text.chars() {
        match c {
            '\n' => f.write_str("\\n")?,
            '\\' => f.write_str("\\\\")?,
            c if c == quote => write!(f, "\\{c}")?,
            c => f.write_char(c)?,
        }
    }
    f.write_char(quote)
}

/// A duration in its largest whole unit.
pub(crate) fn format_duration(ns: i64) -> String {
    const UNITS: [(i64, &str); 7] = [
        (7 * 24 * 3_600_000_000_000, "w"),
        (24 * 3_600_000_000_000, "d"),
        (3_600_000_000_000, "h"),
        (60_000_000_000, "m"),
        (1_000_000_000, "s"),
        (1_000_000, "ms"),
        (1_000, "u"),
    ];
    if ns == 0 {
        return "0s".into();
    }
    match UNITS.iter().find(|(unit, _)| ns % unit == 0) {
        Some((unit, name)) => format!("{}{name}", ns / unit),
        None => format!("{ns}ns"),
    }
}
