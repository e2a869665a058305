//! Standalone expressions, outside a statement.

use super::{Formula, Math};
use crate::error::ParseError;
use crate::parse::expression;
use crate::statement::Expr;
use crate::value::Value;

/// A standalone expression over one row.
///
/// ```
/// use tidewire_influxql::{Calculation, Value};
///
/// let power = Calculation::parse("voltage * current / 1000")?;
/// assert_eq!(power.names(), ["voltage", "current"]);
/// assert_eq!(power.value(&[Value::Float(230.0), Value::Integer(2)]), Value::Float(0.46));
/// # Ok::<(), tidewire_influxql::ParseError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Calculation {
    formula: Formula,
    names: Vec<String>,
}

impl Calculation {
    /// Parses an expression in the syntax of `SELECT` and `WHERE`.
    ///
    /// # Errors
    /// The syntax error, with its position and a remedy.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let expr = expression(text)?;
        let mut invalid = None;
        expr.walk(&mut |part| invalid = invalid.take().or_else(|| unsupported(part)));
        if let Some((word, message)) = invalid {
            let column = text.to_ascii_lowercase().find(&word).unwrap_or(0);
            let column = text.get(..column).map_or(0, |before| before.chars().count()) + 1;
            let known: Vec<&str> = Math::ALL.iter().map(|(name, _)| *name).collect();
            let help = Some(format!("there are {}", known.join(", ")));
            return Err(ParseError { line: 1, column, message, help });
        }
        let mut names: Vec<String> = Vec::new();
        let formula = Formula::of(&expr, &mut |name| {
            names.iter().position(|known| *known == name.name).unwrap_or_else(|| {
                names.push(name.name.clone());
                names.len() - 1
            })
        });
        Ok(Self { formula, names })
    }

    /// The fields and tags that it reads.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Evaluates it on their values, which come in the order of the names.
    pub fn value(&self, values: &[Value]) -> Value {
        self.formula.value(values, false)
    }
}

/// The first part that needs more than one row or is invalid, and the reason.
fn unsupported(expr: &Expr) -> Option<(String, String)> {
    match expr {
        Expr::Star(_) => Some(("*".into(), "`*` is not a value".into())),
        Expr::Call(name, args) => match Math::named(name).map(Math::arity) {
            None => Some((name.clone(), format!("there is no function {name}() for one row"))),
            Some(wants) if wants != args.len() => {
                Some((name.clone(), format!("{name}() takes {wants} arguments")))
            }
            Some(_) => None,
        },
        _ => None,
    }
}
