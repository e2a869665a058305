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
                side(f, left, matches!(&**left, Self::Binary(o, ..) if o.level() < op.level()))?;
                write!(f, " {} ", op.symbol())?;
                side(f, right, matches!(&**right, Self::Binary(o, ..) if o.level() <= op.level()))
            }
        }
    }
}

fn side(f: &mut Formatter<'_>, expr: &Expr, brackets: bool) -> fmt::Result {
    if brackets { write!(f, "({expr})") } else { write!(f, "{expr}") }
}

impl Display for Name {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
        if !self.name.is_empty()
            && self.name.chars().all(plain)
            && !self.name.starts_with(|c: char| c.is_ascii_digit())
        {
            f.write_str(&self.name)?;
        } else {
            quoted(f, &self.name, '"')?;
        }
        match self.kind {
            Some(kind) => write!(f, "::{kind}"),
            None => Ok(()),
        }
    }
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
            Self::Text(text) => quoted(f, text, '\''),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Duration(ns) => f.write_str(&duration(*ns)),
            Self::Time(ns) => match jiff::Timestamp::from_nanosecond(i128::from(*ns)) {
                Ok(time) => write!(f, "'{time}'"),
                Err(_) => write!(f, "{ns}"),
            },
        }
    }
}

fn quoted(f: &mut Formatter<'_>, text: &str, quote: char) -> fmt::Result {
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
pub(crate) fn duration(ns: i64) -> String {
    const UNITS: [(i64, &str); 7] = [
        (7 * 24 * 3_600_000_000_000, "w"),
        (24 * 3_600_000_000_000, "d"),
        (3_600_000_000_000, "h"),
        (60_000_000_000, "m"),
        (1_000_000_000, "s"),
        (1_000_000, "ms"),
        (1_000, "u"),
    ];
    match UNITS.iter().find(|(unit, _)| ns != 0 && ns % unit == 0) {
        Some((unit, name)) => format!("{}{name}", ns / unit),
        None if ns == 0 => "0s".into(),
        None => format!("{ns}ns"),
    }
}
