//! The queries in InfluxQL, and their results: for Tidewire and InfluxDB.

use serde_json::Value;

use super::query::{Kind, Query};
use super::result::QueryResult;

pub fn statement(query: &Query) -> String {
    let Query { start, end, step, .. } = query;
    let mut condition = format!("time >= {start}s AND time < {end}s");
    if !query.hosts.is_empty() {
        let hosts = query.hosts.iter().map(|host| format!("\"hostname\" = '{host}'"));
        condition += &format!(" AND ({})", hosts.collect::<Vec<_>>().join(" OR "));
    }
    match query.kind {
        Kind::Max => {
            format!(
                "SELECT {} FROM \"cpu\" WHERE {condition} GROUP BY time({step}s)",
                aggregates(query, "max")
            )
        }
        Kind::Mean => format!(
            "SELECT {} FROM \"cpu\" WHERE {condition} GROUP BY time({step}s), \"hostname\"",
            aggregates(query, "mean")
        ),
        Kind::Busy => format!("SELECT * FROM \"cpu\" WHERE \"usage_user\" > 90.0 AND {condition}"),
        Kind::Latest => format!(
            "SELECT {} FROM \"cpu\" WHERE time < {end}s GROUP BY time({step}s) ORDER BY time DESC LIMIT 5",
            aggregates(query, "max")
        ),
        Kind::Last => {
            let from = if query.bounded { format!(" WHERE time >= {start}s") } else { "".into() };
            format!("SELECT * FROM \"cpu\"{from} GROUP BY \"hostname\" ORDER BY time DESC LIMIT 1")
        }
        Kind::Count => format!("SELECT {} FROM \"cpu\"", aggregates(query, "count")),
    }
}

/// Applies a function to each field, and names the result after the field.
fn aggregates(query: &Query, function: &str) -> String {
    let items = query.fields.iter().map(|field| format!("{function}(\"{field}\") AS \"{field}\""));
    items.collect::<Vec<_>>().join(", ")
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
        let host_column = columns.iter().position(|column| *column == "hostname");
        for row in series["values"].as_array()? {
            // `GROUP BY` makes the host a tag of the series, and `SELECT *` a column.
            let host =
                host_column.map_or(&series["tags"]["hostname"], |index| &row[index]).as_str();
            let seconds = match query.kind {
                Kind::Last | Kind::Count => 0,
                _ => row[0].as_i64()? / 1000,
            };
            for (index, column) in columns.iter().enumerate() {
                if let Some(value) = row[index].as_f64()
                    && query.fields.contains(column)
                {
                    result.push(host.unwrap_or_default(), seconds, column, value);
                }
            }
        }
    }
    Some(result)
}
