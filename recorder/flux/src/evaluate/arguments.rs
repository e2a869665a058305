//! The arguments of a call of a built-in function.

use std::sync::Arc;

use tidewire_influxql::Value;

use super::{Stream, Term};
use crate::error::{Failure, Offset, Result};
use crate::time::Duration;

pub(super) struct Arguments {
    pub name: &'static str,
    pub at: Offset,
    /// The input from `|>`.
    pub piped: Option<Term>,
    pub named: Vec<(Arc<str>, Offset, Term)>,
}

impl Arguments {
    /// An optional argument.
    pub fn take(&mut self, name: &str) -> Option<(Offset, Term)> {
        let index = self.named.iter().position(|(known, ..)| **known == *name)?;
        let (_, at, term) = self.named.swap_remove(index);
        Some((at, term))
    }

    /// A required argument.
    pub fn require(&mut self, name: &str) -> Result<(Offset, Term)> {
        let missing = format!("`{}` needs the argument `{name}`", self.name);
        self.take(name).ok_or_else(|| Failure::new(self.at, missing))
    }

    fn read<T>(
        &mut self,
        name: &str,
        what: &str,
        read: impl FnOnce(Term) -> std::result::Result<T, Term>,
    ) -> Result<Option<T>> {
        let Some((at, term)) = self.take(name) else { return Ok(None) };
        let invalid = |term: Term| {
            Failure::new(at, format!("`{name}` must be {what}, not {}", term.describe()))
        };
        read(term).map(Some).map_err(invalid)
    }

    pub fn text(&mut self, name: &str) -> Result<Option<Arc<str>>> {
        self.read(name, "a string", |term| match term {
            Term::Value(Value::Text(text)) => Ok(text),
            other => Err(other),
        })
    }

    pub fn column(&mut self) -> Result<Arc<str>> {
        Ok(self.text("column")?.unwrap_or_else(|| "_value".into()))
    }

    pub fn texts(&mut self, name: &str) -> Result<Option<Vec<Arc<str>>>> {
        self.read(name, "an array of strings", |term| {
            let Term::Array(items) = &term else { return Err(term) };
            let text = |item: &Term| match item {
                Term::Value(Value::Text(text)) => Some(text.clone()),
                _ => None,
            };
            items.iter().map(text).collect::<Option<Vec<_>>>().ok_or(term)
        })
    }

    pub fn boolean(&mut self, name: &str) -> Result<Option<bool>> {
        self.read(name, "true or false", |term| match term {
            Term::Value(Value::Boolean(value)) => Ok(value),
            other => Err(other),
        })
    }

    /// A number of rows.
    pub fn count(&mut self, name: &str) -> Result<Option<usize>> {
        self.read(name, "an integer", |term| match term {
            Term::Value(Value::Integer(value)) => usize::try_from(value).map_err(|_| term),
            other => Err(other),
        })
    }

    pub fn number(&mut self, name: &str) -> Result<Option<f64>> {
        self.read(name, "a number", |term| match &term {
            Term::Value(value) => value.as_f64().ok_or(term),
            _ => Err(term),
        })
    }

    pub fn duration(&mut self, name: &str) -> Result<Option<Duration>> {
        self.read(name, "a duration", |term| match term {
            Term::Duration(duration) => Ok(duration),
            other => Err(other),
        })
    }

    /// Nanoseconds since the Unix epoch, from a time, a duration from now, or seconds.
    pub fn time(&mut self, name: &str, now: i64) -> Result<Option<i64>> {
        self.read(name, "a time or a duration", |term| match term {
            Term::Value(Value::Time(time)) => Ok(time),
            Term::Value(Value::Integer(seconds)) => Ok(seconds.saturating_mul(1_000_000_000)),
            Term::Duration(duration) => Ok(duration.after(now)),
            other => Err(other),
        })
    }

    pub fn tables(&mut self) -> Result<Stream> {
        let piped = self.piped.take().map(|term| (self.at, term));
        match piped.or_else(|| self.take("tables")) {
            Some((_, Term::Stream(stream))) => Ok(stream),
            Some((at, other)) => {
                let message = format!("`{}` expects tables, not {}", self.name, other.describe());
                Err(Failure::new(at, message))
            }
            None => Err(Failure::new(self.at, format!("`{}` expects tables", self.name))
                .help(format!("write from(…) |> range(…) |> {}(…)", self.name))),
        }
    }

    /// Rejects unknown arguments.
    pub fn end(&self) -> Result<()> {
        match self.named.first() {
            Some((name, at, _)) => {
                let message = format!("`{}` has no argument `{name}` here", self.name);
                Err(Failure::new(*at, message)
                    .help("leave it out, or use InfluxQL at /query or SQL at /api/v1/sql"))
            }
            None => Ok(()),
        }
    }
}
