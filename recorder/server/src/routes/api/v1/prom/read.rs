//! `/api/v1/prom/read`: Prometheus remote read.
//!
//! A request has several queries, each with a time range and *matchers*, which are conditions on
//! labels. Those on the metric's name select tables. The others select *series*, which are the
//! combinations of tag values in a table.

use std::ops::{ControlFlow, RangeInclusive};

use axum::extract::Request;
use axum::response::Response;
use hyper::HeaderMap;
use hyper::header::USER_AGENT;
use tidewire_influxql::{Scan, SourceError, Table};
use tidewire_points::prometheus::{Query, ReadResponse, read_request};
use tidewire_query::ReadScope;
use tidewire_query::influxql::{Influx, Stopped};
use tidewire_store::DATABASE;

use super::assume_snappy;
use super::labels::{LabelMatcher, NAME_LABEL, NameStyle};
use super::samples::{NANOS_PER_MILLI, PromSample, SampleFields};
use crate::api_error::ApiError;
use crate::auth::{Authorized, Read};
use crate::query_registry::Cancellation;
use crate::request::Parameters;
use crate::response::{self, ResponseBody};

const MAX_REQUEST_BYTES: usize = 1 << 20;

/// The matchers of one query are limited, since each may compile to megabytes.
const MAX_MATCHERS: usize = 64;

/// Serves Prometheus remote read. Each table or topic with a field `value` is a metric.
#[utoipa::path(
    post, path = "/api/v1/prom/read", tag = "ask", operation_id = "prometheus_read",
    params(("db" = Option<String>, Query, description = "Database; defaults to `tidewire`.")),
    request_body(content = String, content_type = "application/x-protobuf", description = "A `ReadRequest`, compressed with snappy."),
    responses(
        (status = 200, description = "A `ReadResponse`, compressed with snappy.", content_type = "application/x-protobuf"),
        ApiError,
    )
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let name_style = name_style(request.headers());
    let body = context.read_whole_body(assume_snappy(request)).await?;
    if body.len() > MAX_REQUEST_BYTES {
        let text = format!("a read request may have at most {MAX_REQUEST_BYTES} bytes");
        return Err(ApiError::new(413, text));
    }
    let queries = read_request(&body).map_err(ApiError::bad_request)?;

    let permit = context.admit_query().await?;
    let registered = context.register_query("prometheus", "remote read");
    let cancellation = registered.cancellation();
    let job = move || {
        let database = parameters.get("db").unwrap_or(DATABASE);
        let mut read = RemoteRead {
            cancellation,
            name_style,
            response: ReadResponse::default(),
            rows_left: context.options.max_answer_rows,
        };
        for query in &queries {
            read.add_query(&context.influx, database, &caller.read_scope(), query)?;
        }
        snap::raw::Encoder::new()
            .compress_vec(&read.response.into_bytes())
            .map_err(|error| ApiError::new(413, format!("the result is too large: {error}")))
    };
    let compressed = permit.run_blocking(job).await??;
    drop(registered);

    let mut response =
        response::with_content_type(ResponseBody::whole(compressed), "application/x-protobuf");
    response::set_content_encoding(&mut response, "snappy");
    Ok(response)
}

/// Prometheus 2 refuses a whole response for one name with a dot.
fn name_style(headers: &HeaderMap) -> NameStyle {
    match headers.get(USER_AGENT) {
        Some(agent) if agent.as_bytes().starts_with(b"Prometheus/2.") => NameStyle::Classic,
        _ => NameStyle::Utf8,
    }
}

/// Builds the response to one request.
struct RemoteRead {
    cancellation: Cancellation,
    name_style: NameStyle,
    response: ReadResponse,
    /// How many more rows all queries together may read.
    rows_left: usize,
}

impl RemoteRead {
    fn add_query(
        &mut self,
        influx: &Influx,
        database: &str,
        scope: &ReadScope,
        query: &Query,
    ) -> Result<(), ApiError> {
        if query.matchers.len() > MAX_MATCHERS {
            let text = format!("a query may have at most {MAX_MATCHERS} matchers");
            return Err(ApiError::new(400, text));
        }
        self.check_cancellation()?;
        let matchers =
            query.matchers.iter().map(LabelMatcher::new).collect::<Result<Vec<_>, _>>()?;
        let (name_matchers, label_matchers): (Vec<_>, Vec<_>) =
            matchers.into_iter().partition(|matcher| matcher.label == NAME_LABEL);

        // The range includes all of its last millisecond.
        let first = query.start.saturating_mul(NANOS_PER_MILLI);
        let last = query.end.saturating_add(1).saturating_mul(NANOS_PER_MILLI) - 1;

        let style = self.name_style;
        let is_wanted = |table: &str| {
            name_matchers.iter().all(|matcher| matcher.matches(&style.metric_name(table)))
        };
        let visited = influx.read_series(database, scope, is_wanted, |name, table| {
            match self.add_table(&style.metric_name(name), table, &label_matchers, first..=last) {
                Ok(()) => ControlFlow::Continue(()),
                Err(error) => ControlFlow::Break(error),
            }
        });
        if let ControlFlow::Break(error) = visited.map_err(source_error)? {
            return Err(error);
        }
        self.response.end();
        Ok(())
    }

    fn add_table(
        &mut self,
        name: &str,
        table: &dyn Table,
        matchers: &[LabelMatcher<'_>],
        times: RangeInclusive<i64>,
    ) -> Result<(), ApiError> {
        let Some(fields) = SampleFields::find(table) else { return Ok(()) };
        table.prepare(&times).map_err(source_error)?;
        let metric = MetricTable { name, table, labels: self.name_style.label_names(table.tags()) };
        let scan = Scan {
            series: &metric.matching_series(matchers),
            fields: &fields.indices,
            times,
            newest_first: false,
            enough: None,
            sketches: false,
        };

        // The chunks of a series come one after the other, so it is complete when the next begins.
        let mut current_series = None;
        let mut samples = Vec::new();
        let mut within_limits = Ok(());
        let scanned = table.scan(&scan, &mut |series, chunk| {
            if within_limits.is_err() {
                return ControlFlow::Break(());
            }
            if let Some(previous) = current_series
                && previous != series
            {
                metric.flush_series(previous, &mut samples, &mut self.response);
            }
            current_series = Some(series);
            fields.append(chunk, &mut samples);
            within_limits = self.spend_rows(chunk.times.len());
            ControlFlow::Continue(())
        });
        scanned.map_err(source_error)?;
        if let Some(series) = current_series {
            metric.flush_series(series, &mut samples, &mut self.response);
        }
        within_limits
    }

    fn spend_rows(&mut self, rows: usize) -> Result<(), ApiError> {
        self.rows_left = self.rows_left.saturating_sub(rows);
        if self.rows_left == 0 {
            return Err(ApiError::new(413, "too many samples: select a shorter time range"));
        }
        self.check_cancellation()
    }

    fn check_cancellation(&self) -> Result<(), ApiError> {
        if self.cancellation.is_cancelled() {
            return Err(ApiError::new(408, Stopped.to_string()));
        }
        Ok(())
    }
}

/// A table under the names that Prometheus sees.
struct MetricTable<'a> {
    name: &'a str,
    table: &'a dyn Table,
    /// The label of each of the table's tags.
    labels: Vec<String>,
}

impl MetricTable<'_> {
    fn matching_series(&self, matchers: &[LabelMatcher<'_>]) -> Vec<usize> {
        let mut series = self.table.alive();
        for matcher in matchers {
            let tag = self.labels.iter().position(|label| label == matcher.label);
            series.retain(|&series| {
                matcher.matches(tag.map_or("", |tag| self.table.tag(series, tag)))
            });
        }
        series
    }

    /// Moves the samples of a series into the response, if it has any.
    fn flush_series(
        &self,
        series: usize,
        samples: &mut Vec<PromSample>,
        response: &mut ReadResponse,
    ) {
        if samples.is_empty() {
            return;
        }
        let labels = self
            .labels
            .iter()
            .enumerate()
            .map(|(tag, label)| (label.as_str(), self.table.tag(series, tag)));
        response.add(labels.chain([(NAME_LABEL, self.name)]), samples.drain(..));
    }
}

fn source_error(error: impl Into<SourceError>) -> ApiError {
    let error = error.into();
    ApiError::unavailable(&*error).unwrap_or_else(|| ApiError::new(500, error.to_string()))
}
