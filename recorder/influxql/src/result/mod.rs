//! Query results: series of rows, and their encoding in InfluxDB v1's JSON.

mod json;
mod time;

use jiff::tz::TimeZone;

use crate::value::Value;

pub use json::{chunks, json, number};
pub use time::Epoch;

/// The result of one statement.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueryResult {
    /// Empty if nothing was found.
    pub series: Vec<Series>,
    /// The zone of local times, from `tz('…')`.
    pub zone: Option<TimeZone>,
    /// Warnings for the client.
    pub warnings: Vec<String>,
}

/// The rows of one measurement and group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Series {
    /// The measurement, or what is listed.
    pub name: Option<String>,
    /// Names and values of the tags in GROUP BY, ascending by name.
    pub tags: Vec<(String, String)>,
    pub columns: Vec<String>,
    /// The rows, concatenated.
    pub values: Vec<Value>,
}

impl Series {
    /// The rows, each with a value for every column.
    pub fn rows(&self) -> impl ExactSizeIterator<Item = &[Value]> {
        self.values.chunks_exact(self.columns.len().max(1))
    }

    /// A list of names, as `SHOW DATABASES` gives it: `Series::list("databases", "name", names)`
    pub fn list(name: &str, column: &str, names: impl IntoIterator<Item = String>) -> Self {
        Self {
            name: Some(name.to_owned()),
            tags: Vec::new(),
            columns: vec![column.to_owned()],
            values: names.into_iter().map(|name| Value::Text(name.into())).collect(),
        }
    }
}

impl From<Series> for QueryResult {
    fn from(series: Series) -> Self {
        Self { series: vec![series], ..Self::default() }
    }
}

#[doc(hidden)]
#[deprecated(note = "use `QueryResult`")]
pub type Answer = QueryResult;
