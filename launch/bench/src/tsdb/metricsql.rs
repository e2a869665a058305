//! The queries in MetricsQL, and their results: for VictoriaMetrics.
//!
//! InfluxQL's windows are `[t, t + step)`. The same rows are those that MetricsQL finds when it
//! looks back one step from the last millisecond of a window.

use serde_json::Value;

use super::database::Request;
use super::load::FIELDS;
use super::query::{Kind, Query};
use super::result::QueryResult;

pub fn request(query: &Query) -> Request {
    let (path, mut params) = match query.kind {
        Kind::Last | Kind::Count => instant_query(query),
        _ => range_query(query),
    };
    // This disables the result cache, and the adjustment of times that comes with it.
    params.insert(0, ("nocache", "1".to_owned()));
    (path, params)
}

/// Asks for one value of each series, over the whole time range.
fn instant_query(query: &Query) -> Request {
    let selector = series(query.fields, &query.hosts, query.end - query.start);
    let expression = match query.kind {
        Kind::Last => format!("last_over_time({selector})"),
        _ => format!("sum(count_over_time({selector}) keep_metric_names) by (__name__)"),
    };
    ("/api/v1/query", vec![("time", last_moment(query.end)), ("query", expression)])
}

/// Asks for a value in each window.
fn range_query(query: &Query) -> Request {
    let Query { start, end, step, .. } = *query;
    let windows = series(query.fields, &query.hosts, step);
    let expression = match query.kind {
        // Rows lie on the steps, so that looking back one step finds just one.
        Kind::Busy => format!(
            "last_over_time({windows}) and on(hostname) (last_over_time({}) > 90)",
            series(&FIELDS[..1], &query.hosts, step)
        ),
        Kind::Mean => format!("avg(avg_over_time({windows})) by (__name__, hostname)"),
        _ => format!("max(max_over_time({windows})) by (__name__)"),
    };
    let (first, last) = match query.kind {
        Kind::Busy => (start.to_string(), (end - step).to_string()),
        Kind::Latest => (last_moment(start.max(end - 5 * step) + step), last_moment(end)),
        _ => (last_moment(start + step), last_moment(end)),
    };
    let params =
        vec![("query", expression), ("start", first), ("end", last), ("step", format!("{step}s"))];
    ("/api/v1/query_range", params)
}

/// Returns the last millisecond before a second.
fn last_moment(second: i64) -> String {
    format!("{}.999", second - 1)
}

/// Selects fields of some hosts over a range of `seconds`.
fn series(fields: &[&str], hosts: &[String], seconds: i64) -> String {
    let hosts = match hosts {
        [] => String::new(),
        [host] => format!("hostname=\"{host}\""),
        several => format!("hostname=~\"{}\"", several.join("|")),
    };
    let names = match fields {
        [field] => return format!("cpu_{field}{{{hosts}}}[{seconds}s]"),
        some if some.len() < FIELDS.len() => format!("cpu_({})", some.join("|")),
        _ => "cpu_usage_.+".to_owned(),
    };
    let comma = if hosts.is_empty() { "" } else { "," };
    format!("{{__name__=~\"{names}\"{comma}{hosts}}}[{seconds}s]")
}

/// Parses a query result; `None` if it is invalid.
pub fn result(query: &Query, body: &[u8]) -> Option<QueryResult> {
    let body: Value = serde_json::from_slice(body).ok()?;
    let mut result = QueryResult::default();
    for series in body["data"]["result"].as_array()? {
        let metric = &series["metric"];
        let host = metric["hostname"].as_str().unwrap_or_default();
        // One field alone comes without its name.
        let field = metric["__name__"].as_str().and_then(|name| name.strip_prefix("cpu_"));
        let field = field.unwrap_or(query.fields[0]);

        // A range query returns `values`, and an instant query one `value`.
        let values = series["values"].as_array().map(Vec::as_slice);
        for pair in values.unwrap_or(std::slice::from_ref(&series["value"])) {
            let time = match query.kind {
                Kind::Last | Kind::Count => 0,
                Kind::Busy => pair[0].as_f64()?.round() as i64,
                _ => pair[0].as_f64()?.ceil() as i64 - query.step,
            };
            result.push(host, time, field, pair[1].as_str()?.parse().ok()?);
        }
    }
    Some(result)
}
