//! The arguments of a call of a built-in function, with typed accessors.
//!
//! All arguments in Flux are named. Each accessor removes its argument, and most return `None` if
//! it was not given. Whatever is left in the end is unknown to the function, and is rejected.

use std::sync::Arc;

use tidewire_influxql::Value;

use super::{Stream, Term};
use crate::error::{Failure, QueryOffset, Result};
use crate::time::{Duration, SECOND};

pub(super) struct Arguments {
    /// The name of the function that is called.
    pub function: &'static str,
    /// The position of the call.
    pub position: QueryOffset,
    /// The input from `|>`.
    pub piped: Option<Term>,
    pub named: Vec<Argument>,
}

pub(super) struct Argument {
    pub name: Arc<str>,
    /// The position of the value.
    pub position: QueryOffset,
    pub term: Term,
}

/// Removes an argument from a list.
pub(super) fn take_argument(named: &mut Vec<Argument>, name: &str) -> Option<Argument> {
    let index = named.iter().position(|argument| *argument.name == *name)?;
    Some(named.swap_remove(index))
}

impl Arguments {
    /// An error that points at the call.
    pub fn error(&self, message: impl Into<String>) -> Failure {
        Failure::new(self.position, message)
    }

    /// The error for a required argument that was not given.
    pub fn missing(&self, name: &str) -> Failure {
        self.error(format!("`{}` needs the argument `{name}`", self.function))
    }

    pub fn take(&mut self, name: &str) -> Option<Argument> {
        take_argument(&mut self.named, name)
    }

    pub fn require(&mut self, name: &str) -> Result<Argument> {
        self.take(name).ok_or_else(|| self.missing(name))
    }

    /// Takes an argument of one type. `convert` hands back a term of any other type, for the error.
    fn take_as<T>(
        &mut self,
        name: &str,
        expected: &str,
        convert: impl FnOnce(Term) -> std::result::Result<T, Term>,
    ) -> Result<Option<T>> {
        let Some(Argument { position, term, .. }) = self.take(name) else { return Ok(None) };
        match convert(term) {
            Ok(value) => Ok(Some(value)),
            Err(term) => {
                let message = format!("`{name}` must be {expected}, not {}", term.describe());
                Err(Failure::new(position, message))
            }
        }
    }

    pub fn text(&mut self, name: &str) -> Result<Option<Arc<str>>> {
        self.take_as(name, "a string", |term| match term {
            Term::Value(Value::Text(text)) => Ok(text),
            other => Err(other),
        })
    }

    pub fn required_text(&mut self, name: &str) -> Result<Arc<str>> {
        self.text(name)?.ok_or_else(|| self.missing(name))
    }

    pub fn text_or(&mut self, name: &str, default: &str) -> Result<Arc<str>> {
        Ok(self.text(name)?.unwrap_or_else(|| default.into()))
    }

    /// The column that a function works on.
    pub fn column(&mut self) -> Result<Arc<str>> {
        self.text_or("column", "_value")
    }

    /// The columns that a function works on.
    pub fn columns(&mut self) -> Result<Vec<Arc<str>>> {
        Ok(self.texts("columns")?.unwrap_or_else(|| vec!["_value".into()]))
    }

    pub fn texts(&mut self, name: &str) -> Result<Option<Vec<Arc<str>>>> {
        self.take_as(name, "an array of strings", |term| {
            let Term::Array(items) = &term else { return Err(term) };
            let text = |item: &Term| match item {
                Term::Value(Value::Text(text)) => Some(text.clone()),
                _ => None,
            };
            items.iter().map(text).collect::<Option<Vec<_>>>().ok_or(term)
        })
    }

    pub fn boolean(&mut self, name: &str) -> Result<Option<bool>> {
        self.take_as(name, "true or false", |term| match term {
            Term::Value(Value::Boolean(value)) => Ok(value),
            other => Err(other),
        })
    }

    /// A boolean that is false unless it is given.
    pub fn flag(&mut self, name: &str) -> Result<bool> {
        Ok(self.boolean(name)?.unwrap_or(false))
    }

    /// A number of rows.
    pub fn count(&mut self, name: &str) -> Result<Option<usize>> {
        self.take_as(name, "an integer", |term| match term {
            Term::Value(Value::Integer(value)) => usize::try_from(value).map_err(|_| term),
            other => Err(other),
        })
    }

    pub fn number(&mut self, name: &str) -> Result<Option<f64>> {
        self.take_as(name, "a number", |term| match &term {
            Term::Value(value) => value.as_f64().ok_or(term),
            _ => Err(term),
        })
    }

    pub fn duration(&mut self, name: &str) -> Result<Option<Duration>> {
        self.take_as(name, "a duration", |term| match term {
            Term::Duration(duration) => Ok(duration),
            other => Err(other),
        })
    }

    /// Nanoseconds since the Unix epoch, from a time, a duration from now, or seconds.
    pub fn time(&mut self, name: &str, now: i64) -> Result<Option<i64>> {
        self.take_as(name, "a time or a duration", |term| match term {
            Term::Value(Value::Time(time)) => Ok(time),
            Term::Value(Value::Integer(seconds)) => Ok(seconds.saturating_mul(SECOND)),
            Term::Duration(duration) => Ok(duration.after(now)),
            other => Err(other),
        })
    }

    /// The input stream, from `|>` or else from the argument `tables`.
    pub fn tables(&mut self) -> Result<Stream> {
        let function = self.function;
        let (input, position) = if let Some(piped) = self.piped.take() {
            (piped, self.position)
        } else if let Some(argument) = self.take("tables") {
            (argument.term, argument.position)
        } else {
            let help = format!("write from(…) |> range(…) |> {function}(…)");
            return Err(self.error(format!("`{function}` expects tables")).help(help));
        };

        let Term::Stream(stream) = input else {
            let message = format!("`{function}` expects tables, not {}", input.describe());
            return Err(Failure::new(position, message));
        };
        Ok(stream)
    }

    /// Fails if an argument is left that the function has not taken.
    pub fn reject_unused(&self) -> Result<()> {
        let Some(Argument { name, position, .. }) = self.named.first() else { return Ok(()) };
        let message = format!("`{}` has no argument `{name}` here", self.function);
        Err(Failure::new(*position, message)
            .help("leave it out, or use InfluxQL at /query or SQL at /api/v1/sql"))
    }
}
