//! Limits the size of an InfluxQL response, for all statements of a request together.

use tidewire_influxql::result::QueryResult;
use tidewire_influxql::{Options, QueryError, Value};

use crate::ServerOptions;

/// The remaining rows and bytes.
pub struct ResponseBudget {
    rows: usize,
    bytes: usize,
    /// All statements that share the budget use this time for `now()`.
    now: i64,
}

impl ResponseBudget {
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
        let mut rows = 0;
        let mut bytes = 0;
        for row in result.series.iter().flat_map(|series| series.rows()) {
            rows += 1;
            bytes += row.iter().map(value_bytes).sum::<usize>();
        }

        if rows > self.rows || bytes > self.bytes {
            return Err(QueryError::new(
                "the results of this request are too large together",
                "send its statements one by one, or with chunked=true; or select fewer rows",
            ));
        }
        self.rows -= rows;
        self.bytes -= bytes;
        Ok(result)
    }
}

fn value_bytes(value: &Value) -> usize {
    match value {
        Value::Text(text) => size_of::<Value>() + text.len(),
        _ => size_of::<Value>(),
    }
}
