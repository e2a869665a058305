//! The queries in InfluxQL, and their results: for Tidewire and InfluxDB.

use serde_json::Value;

use super::query::{Kind, Query};
use super::result::QueryResult;

pub fn statement(query: &Query) -> String {
    let Query { start, end, step, .. } = query;
    let fields = |function: &str| {
        let fields = query.fields.iter().map(|f| format!("{function}(\"{f}\") AS \"{f}\""));
        fields.collect::<Vec<_>>().join(", ")
    };
    let mut within = format!("time >= {start}s AND time < {end}s");
    if !query.hosts.is_empty() {
        let hosts = query.hosts.iter().map(|host| format!("\"hostname\" = '{host}'"));
        within += &format!(" AND ({})", hosts.collect::<Vec<_>>().join(" OR "));
    }
    match query.kind {
        Kind::Max => {
            format!("SELECT {} FROM \"cpu\" WHERE {within} GROUP BY time({step}s)", fields("max"))
        }
        Kind::Mean => format!(
            "SELECT {} FROM \"cpu\" WHERE {within} GROUP BY time({step}s), \"hostname\"",
            fields("mean")
        ),
        Kind::Busy => format!("SELECT * FROM \"cpu\" WHERE \"usage_user\" > 90.0 AND {within}"),
        Kind::Latest => format!(
            "SELECT {} FROM \"cpu\" WHERE time < {end}s GROUP BY time({step}s) ORDER BY time DESC LIMIT 5",
            fields("max")
        ),
        Kind::Last => {
            let from = if query.bounded { format!(" WHERE time >= {start}s") } else { "".into() };
            format!("SELECT * FROM \"cpu\"{from} GROUP BY \"hostname\" ORDER BY time DESC LIMIT 1")
        }
        Kind::Count => format!("SELECT {} FROM \"cpu\"", fields("count")),
    }
}

/// Parses a query result; `None` if it is invalid.
pub fn result(query: &Query, body: &[u8]) -> Option<QueryResult> {
    let body: Value = serde_json::from_slice(body).ok()?;
    let statement = &body["results"][0];
    if !statement["error"].is_null() {
        return None;
    }
    let mut result = QueryResult::default();
    for series in statement["series"].as_array().into_iter().flatten() {
        let columns: Vec<&str> =
            series["columns"].as_array()?.iter().flat_map(Value::as_str).collect();
        let host = columns.iter().position(|column| *column == "hostname");
        for row in series["values"].as_array()? {
            let host = host.map_or(&series["tags"]["hostname"], |at| &row[at]).as_str();
            let time = match query.kind {
                Kind::Last | Kind::Count => 0,
                _ => row[0].as_i64()? / 1000,
            };
            for (at, column) in columns.iter().enumerate() {
                if let Some(value) = row[at].as_f64().filter(|_| query.fields.contains(column)) {
                    result.push(host.unwrap_or_default(), time, column, value);
                }
            }
        }
    }
    Some(result)
}
