//! The limits of a response, for all statements of a request together.

use tidewire_influxql::result::QueryResult;
use tidewire_influxql::{Options, QueryError, Value};

use crate::ServerOptions;

/// The remaining rows and bytes.
pub struct Budget {
    rows: usize,
    bytes: usize,
    now: i64,
}

impl Budget {
    pub fn new(options: &ServerOptions) -> Self {
        Self {
            rows: options.max_answer_rows,
            bytes: options.max_answer_bytes,
            now: Options::default().now,
        }
    }

    /// The limits for the next statement.
    pub fn options(&self) -> Options {
        Options {
            most_rows: self.rows,
            most_bytes: self.bytes,
            now: self.now,
            ..Options::default()
        }
    }

    /// Counts a result, unless it does not fit. Strings count as often as they are sent.
    pub fn spend(&mut self, result: QueryResult) -> Result<QueryResult, QueryError> {
        let size = |value: &Value| match value {
            Value::Text(text) => size_of::<Value>() + text.len(),
            _ => size_of::<Value>(),
        };
        let all = result.series.iter().flat_map(|series| series.rows());
        let (rows, bytes) = all.fold((0, 0), |(rows, bytes), row| {
            (rows + 1, bytes + row.iter().map(size).sum::<usize>())
        });
        if rows > self.rows || bytes > self.bytes {
            return Err(QueryError::new(
                "the results of this request are too large together",
                "send its statements one by one, or with chunked=true; or select fewer rows",
            ));
        }
        (self.rows, self.bytes) = (self.rows - rows, self.bytes - bytes);
        Ok(result)
    }
}
