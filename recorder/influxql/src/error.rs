//! Errors of parsing and of execution.

use std::ops::Range;

use crate::source::SourceError;

/// A query is not valid InfluxQL. None of its statements was run.
///
/// ```
/// let error = tidewire_influxql::parse("SELECT mean(v) FORM pump").unwrap_err();
/// assert_eq!(
///     error.to_string(),
///     "line 1, column 16: expected `FROM`, found `FORM`; write SELECT … FROM measurement"
/// );
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}{}", help_suffix(help))]
pub struct ParseError {
    /// The line of the error, counted from 1.
    pub line: usize,
    /// The position in that line, counted in characters from 1.
    pub column: usize,
    pub message: String,
    pub help: Option<String>,
}

/// A statement failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueryError {
    /// It refers to something that does not exist, or is semantically invalid.
    #[error("{message}; {help}")]
    Invalid { message: String, help: String },
    /// The result would have too many rows.
    #[error(
        "the result would have more than {most} rows; select a shorter time, a longer interval in \
         GROUP BY time(…) or fewer series"
    )]
    TooLarge {
        /// See [`Options::most_rows`](crate::Options::most_rows).
        most: usize,
    },
    /// The result would have too many bytes.
    #[error(
        "the result would take more than {most} bytes; select fewer columns, a shorter time or a \
         LIMIT"
    )]
    TooLong {
        /// See [`Options::most_bytes`](crate::Options::most_bytes).
        most: usize,
    },
    /// There is no such database. Clients match on these words, and then create it.
    #[error("database not found: {0:?}")]
    NoDatabase(String),
    /// The [`Source`](crate::Source) failed.
    #[error("cannot read: {0}")]
    Read(#[source] SourceError),
    /// The caller could not carry out a change.
    #[error("cannot write: {0}")]
    Write(#[source] SourceError),
}

impl QueryError {
    /// An error with its remedy.
    pub fn new(message: impl Into<String>, help: impl Into<String>) -> Self {
        Self::Invalid { message: message.into(), help: help.into() }
    }
}

fn help_suffix(help: &Option<String>) -> String {
    help.as_ref().map_or(String::new(), |help| format!("; {help}"))
}

/// A syntax error before its span is converted to a line and column.
#[derive(Clone, Debug)]
pub(crate) struct SyntaxError {
    /// The offending bytes of the query's text.
    pub span: Range<usize>,
    pub message: String,
    pub help: Option<String>,
}

impl SyntaxError {
    pub fn new(span: Range<usize>, message: impl Into<String>) -> Self {
        Self { span, message: message.into(), help: None }
    }

    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// Converts the span to a line and column.
    pub fn locate(self, text: &str) -> ParseError {
        let before = &text[..text.floor_char_boundary(self.span.start)];
        let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
        ParseError {
            line: before.matches('\n').count() + 1,
            column: before[line_start..].chars().count() + 1,
            message: self.message,
            help: self.help,
        }
    }
}
