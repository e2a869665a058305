//! Expressions outside a statement, for other crates that let users compute with the fields of a
//! row.

use indexmap::IndexSet;

use super::{Formula, IntegerDivision, ScalarFunction};
use crate::error::ParseError;
use crate::parse::parse_expression;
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
        let expr = parse_expression(text)?;
        let mut first_unsupported = None;
        expr.walk(&mut |part| {
            if first_unsupported.is_none() {
                first_unsupported = UnsupportedPart::detect(part);
            }
        });
        if let Some(part) = first_unsupported {
            return Err(part.locate(text));
        }

        // Each name gets a slot at its first mention.
        let mut names = IndexSet::new();
        let formula = Formula::compile(&expr, &mut |name| names.insert_full(name.name.clone()).0);
        Ok(Self { formula, names: Vec::from_iter(names) })
    }

    /// The fields and tags that it reads.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Evaluates the expression. `values` has a value for each of the [names](Self::names).
    pub fn value(&self, values: &[Value]) -> Value {
        self.formula.evaluate(values, IntegerDivision::ToFloat)
    }
}

/// A part of an expression that needs more than one row, or is invalid.
struct UnsupportedPart {
    /// The `*`, or the name of the function in lower case.
    word: String,
    message: String,
}

impl UnsupportedPart {
    /// Checks the root of `expr` alone.
    fn detect(expr: &Expr) -> Option<Self> {
        match expr {
            Expr::Star(_) => Some(Self { word: "*".into(), message: "`*` is not a value".into() }),
            Expr::Call(name, args) => {
                let message = match ScalarFunction::named(name).map(ScalarFunction::arity) {
                    Some(arity) if arity == args.len() => return None,
                    Some(arity) => format!("{name}() takes {arity} arguments"),
                    None => format!("there is no function {name}() for one row"),
                };
                Some(Self { word: name.clone(), message })
            }
            _ => None,
        }
    }

    /// The syntax tree has no positions, so the error points at the word's first occurrence.
    fn locate(self, text: &str) -> ParseError {
        let offset = text.to_ascii_lowercase().find(&self.word).unwrap_or(0);
        let column = text.get(..offset).map_or(0, |before| before.chars().count()) + 1;
        let functions: Vec<&str> = ScalarFunction::ALL.iter().map(|(name, _)| *name).collect();
        let help = Some(format!("there are {}", functions.join(", ")));
        ParseError { line: 1, column, message: self.message, help }
    }
}
