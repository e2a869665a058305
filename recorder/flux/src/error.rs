//! The errors of a Flux query.
//!
//! Inside the crate, a [`Failure`] refers to a byte offset in the query. It becomes the public
//! [`FluxError`], with line and column, on its way out.

use std::io;

use tidewire_influxql::QueryError;

/// Why a Flux query failed.
///
/// ```
/// use tidewire_flux::{Options, Request, execute};
///
/// let request = Request::new("from(bucket: \"plant\") |> range(start: -1h) |> jion()");
/// let error = execute(&request, &Options::default(), &mut |_, _| unreachable!(), &mut Vec::new());
/// assert_eq!(
///     error.unwrap_err().to_string(),
///     "line 1, column 47: `jion` is not known here; \
///      for what is missing there are InfluxQL at /query and SQL at /api/v1/sql"
/// );
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FluxError {
    /// The query is not valid Flux, or uses something that is not supported.
    #[error("{}{message}{}", position_prefix(*line, *column), help_suffix(help))]
    Invalid {
        /// The line in the query, from 1. It is 0 for an error in the request's `extern`.
        line: usize,
        /// The character in the line, from 1.
        column: usize,
        message: String,
        help: Option<String>,
    },
    /// The request body is malformed.
    #[error("{0}")]
    Request(String),
    /// There is no such bucket.
    #[error(
        "could not find bucket {0:?}; buckets() lists the existing ones, and a write creates one"
    )]
    NoBucket(String),
    /// Reading failed, or the result is too large.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// The result cannot be sent, usually because the client has disconnected.
    #[error("cannot send the result: {0}")]
    Write(#[from] io::Error),
}

fn position_prefix(line: usize, column: usize) -> String {
    match line {
        0 => "in `extern`: ".to_owned(),
        line => format!("line {line}, column {column}: "),
    }
}

fn help_suffix(help: &Option<String>) -> String {
    help.as_ref().map_or(String::new(), |help| format!("; {help}"))
}

/// A byte offset in the query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueryOffset(u32);

impl QueryOffset {
    /// Stands for any place in the request's `extern`, which is not part of the query's text.
    pub const EXTERN: Self = Self(u32::MAX);

    /// Queries are much shorter than 4 GiB.
    pub fn new(byte: usize) -> Self {
        Self(u32::try_from(byte).unwrap_or(u32::MAX - 1))
    }
}

/// An error before its offset is converted to a line and column.
#[derive(Debug)]
pub(crate) enum Failure {
    Invalid { position: QueryOffset, message: String, help: Option<String> },
    Query(QueryError),
}

pub(crate) type Result<T> = std::result::Result<T, Failure>;

impl Failure {
    pub fn new(position: QueryOffset, message: impl Into<String>) -> Self {
        Self::Invalid { position, message: message.into(), help: None }
    }

    /// Adds a remedy, which is shown after the message.
    pub fn help(mut self, text: impl Into<String>) -> Self {
        if let Self::Invalid { help, .. } = &mut self {
            *help = Some(text.into());
        }
        self
    }

    /// Converts the offset to a line and column.
    pub fn locate(self, text: &str) -> FluxError {
        let (position, message, help) = match self {
            Self::Invalid { position, message, help } => (position, message, help),
            Self::Query(QueryError::NoDatabase(name)) => return FluxError::NoBucket(name),
            Self::Query(error) => return FluxError::Query(error),
        };
        if position == QueryOffset::EXTERN {
            return FluxError::Invalid { line: 0, column: 0, message, help };
        }

        let end = text.floor_char_boundary(position.0 as usize);
        let before = &text[..end];
        let line_start = before.rfind('\n').map_or(0, |line_feed| line_feed + 1);
        FluxError::Invalid {
            line: before.matches('\n').count() + 1,
            column: before[line_start..].chars().count() + 1,
            message,
            help,
        }
    }
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        Self::Query(error)
    }
}
