//! Prometheus remote read.

use axum::extract::Request;
use axum::response::Response;
use hyper::header::{CONTENT_ENCODING, HeaderValue, USER_AGENT};
use regex::{Regex, RegexBuilder};
use std::collections::HashSet;
use std::ops::{ControlFlow, RangeInclusive};
use tidewire_influxql::{Cells, Scan, SourceError, Table};
use tidewire_points::prometheus::{
    Comparison, Matcher, NON_FINITE, Query, ReadResponse, non_finite_value, read_request,
};
use tidewire_query::ReadScope;
use tidewire_query::influxql::{Influx, Stopped};
use tidewire_store::DATABASE;

use super::compressed;
use crate::auth::{Authorized, Read};
use crate::query_registry::Cancellation;
use crate::request::Parameters;
use crate::response::{ApiError, Body, typed};

const NAME_LABEL: &str = "__name__";

const VALUE_FIELD: &str = "value";

const MILLISECOND: i64 = 1_000_000;

const MAX_REQUEST_BYTES: usize = 1 << 20;

/// Matchers of one query. Each may be a regular expression of [`MAX_PATTERN_BYTES`], compiled.
const MAX_MATCHERS: usize = 64;
const MAX_PATTERN_BYTES: usize = 4 << 20;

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
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let agent = request.headers().get(USER_AGENT).map_or(&b""[..], HeaderValue::as_bytes);
    let has_classic_names = agent.starts_with(b"Prometheus/2.");
    let bytes = shared.receive(compressed(request)).await?.whole()?;
    if bytes.len() > MAX_REQUEST_BYTES {
        return Err(ApiError::new(
            413,
            format!("a read request may have at most {MAX_REQUEST_BYTES} bytes"),
        ));
    }
    let queries = read_request(&bytes).map_err(|error| ApiError::new(400, error.to_string()))?;
    let permit = shared.admit_query().await?;
    let cancel = shared.register_query("prometheus", "remote read");
    let (here, cancellation) = (shared.clone(), cancel.cancellation());
    let job = move || {
        let database = parameters.get("db").unwrap_or(DATABASE);
        let mut result = RemoteRead {
            cancellation: &cancellation,
            has_classic_names,
            response: ReadResponse::default(),
            left: here.options.max_answer_rows,
        };
        for query in &queries {
            result.add(&here.influx, database, &caller.read_scope(), query)?;
        }
        let bytes = result.response.into_bytes();
        snap::raw::Encoder::new()
            .compress_vec(&bytes)
            .map_err(|error| ApiError::new(413, format!("the result is too large: {error}")))
    };
    let bytes = permit.work(job).await??;
    drop(cancel);
    let mut reply = typed(Body::Whole(Some(bytes.into())), "application/x-protobuf");
    reply.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("snappy"));
    Ok(reply)
}

struct RemoteRead<'a> {
    cancellation: &'a Cancellation,
    /// Prometheus 2 refuses a whole response for one name with a dot.
    has_classic_names: bool,
    response: ReadResponse,
    /// The remaining sample budget.
    left: usize,
}

struct LabelMatcher<'q> {
    label: &'q str,
    value: &'q str,
    pattern: Option<Regex>,
    expected: bool,
}

impl<'q> LabelMatcher<'q> {
    fn new(matcher: &'q Matcher) -> Result<Self, ApiError> {
        let pattern = match matcher.how {
            Comparison::Equal | Comparison::NotEqual => None,
            Comparison::Matches | Comparison::MatchesNot => {
                let pattern = RegexBuilder::new(&format!("^(?:{})$", matcher.value))
                    .size_limit(MAX_PATTERN_BYTES)
                    .build();
                Some(pattern.map_err(|error| ApiError::new(400, error.to_string()))?)
            }
        };
        let expected = matches!(matcher.how, Comparison::Equal | Comparison::Matches);
        Ok(Self { label: &matcher.name, value: &matcher.value, pattern, expected })
    }

    /// A missing label counts as empty.
    fn matches(&self, found: &str) -> bool {
        let same = match &self.pattern {
            Some(pattern) => pattern.is_match(found),
            None => found == self.value,
        };
        same == self.expected
    }
}

impl RemoteRead<'_> {
    fn add(
        &mut self,
        influx: &Influx,
        database: &str,
        scope: &ReadScope,
        query: &Query,
    ) -> Result<(), ApiError> {
        if query.matchers.len() > MAX_MATCHERS {
            return Err(ApiError::new(
                400,
                format!("a query may have at most {MAX_MATCHERS} matchers"),
            ));
        }
        if self.cancellation.is_cancelled() {
            return Err(ApiError::new(408, Stopped.to_string()));
        }
        let tests = query.matchers.iter().map(LabelMatcher::new).collect::<Result<Vec<_>, _>>()?;
        let (names, labels): (Vec<_>, Vec<_>) =
            tests.into_iter().partition(|test| test.label == NAME_LABEL);
        let first = query.start.saturating_mul(MILLISECOND);
        let last = query.end.saturating_add(1).saturating_mul(MILLISECOND) - 1;
        let is_classic = self.has_classic_names;
        let metric = |name: &str| if is_classic { classic(name, ":") } else { name.to_owned() };
        let is_wanted = |name: &str| names.iter().all(|test| test.matches(&metric(name)));
        let read = influx.read_series(database, scope, is_wanted, |name, table| {
            let read = self.read(&metric(name), table, &labels, first..=last);
            read.map_or_else(ControlFlow::Break, ControlFlow::Continue)
        });
        if let ControlFlow::Break(error) = read.map_err(failed)? {
            return Err(error);
        }
        self.response.end();
        Ok(())
    }

    fn read(
        &mut self,
        name: &str,
        table: &dyn Table,
        labels: &[LabelMatcher<'_>],
        times: RangeInclusive<i64>,
    ) -> Result<(), ApiError> {
        let field = |name: &str| table.fields().iter().position(|field| field.name == name);
        let fields: Vec<usize> = [VALUE_FIELD, NON_FINITE].into_iter().filter_map(field).collect();
        if fields.is_empty() {
            return Ok(());
        }
        table.prepare(&times).map_err(failed)?;
        let names =
            label_names(table.tags().iter().map(String::as_str).collect(), self.has_classic_names);
        let tags: Vec<_> =
            labels.iter().map(|test| names.iter().position(|it| it == test.label)).collect();
        let (has_value, has_others) = (field(VALUE_FIELD).is_some(), field(NON_FINITE).is_some());
        let mut series = table.alive();
        series.retain(|series| {
            labels
                .iter()
                .zip(&tags)
                .all(|(test, tag)| test.matches(tag.map_or("", |tag| table.tag(*series, tag))))
        });
        let scan = Scan {
            series: &series,
            fields: &fields,
            times,
            newest_first: false,
            enough: None,
            sketches: false,
        };
        let (mut latest, mut samples) = (None, Vec::new());
        let Self { response, left, cancellation, .. } = self;
        let mut end = |series: Option<usize>, samples: &mut Vec<(i64, f64)>| {
            if let Some(series) = series.filter(|_| !samples.is_empty()) {
                let labels =
                    names.iter().enumerate().map(|(at, tag)| (&**tag, table.tag(series, at)));
                response.add(labels.chain([(NAME_LABEL, name)]), samples.drain(..));
            }
        };
        let mut over = None;
        table
            .scan(&scan, &mut |series, chunk| {
                if over.is_some() {
                    return ControlFlow::Break(());
                }
                if latest != Some(series) {
                    end(latest.replace(series), &mut samples);
                }
                for (row, time) in chunk.times.iter().enumerate() {
                    let cells =
                        |at: usize| chunk.columns[at].has(row).then_some(chunk.columns[at].cells);
                    let value = match cells(0).filter(|_| has_value) {
                        Some(Cells::Float(cells)) => cells[row],
                        Some(Cells::Integer(cells)) => cells[row] as f64,
                        Some(Cells::Unsigned(cells)) => cells[row] as f64,
                        Some(Cells::Boolean(cells)) => f64::from(u8::from(cells[row])),
                        _ => match cells(fields.len() - 1).filter(|_| has_others) {
                            Some(Cells::String(cells))
                                if let Some(value) = non_finite_value(cells[row]) =>
                            {
                                value
                            }
                            _ => continue,
                        },
                    };
                    let time = time.div_euclid(MILLISECOND);
                    match samples.last_mut() {
                        // Prometheus allows one sample per millisecond.
                        Some((before, last)) if *before == time => *last = value,
                        _ => samples.push((time, value)),
                    }
                }
                *left = left.saturating_sub(chunk.times.len());
                if *left == 0 {
                    over =
                        Some(ApiError::new(413, "too many samples: select a shorter time range"));
                } else if cancellation.is_cancelled() {
                    over = Some(ApiError::new(408, Stopped.to_string()));
                }
                ControlFlow::Continue(())
            })
            .map_err(failed)?;
        end(latest, &mut samples);
        over.map_or(Ok(()), Err)
    }
}

fn failed(error: impl Into<SourceError>) -> ApiError {
    let error = error.into();
    ApiError::unavailable(&*error).unwrap_or_else(|| ApiError::new(500, error.to_string()))
}

/// The label of each tag. Tags that need no other name keep theirs; the others get underscores until they are unique.
fn label_names(tags: Vec<&str>, is_classic: bool) -> Vec<String> {
    let name = |tag: &str| if is_classic { classic(tag, "") } else { tag.to_owned() };
    let mut taken: HashSet<String> =
        tags.iter().chain([&NAME_LABEL]).map(|tag| (*tag).to_owned()).collect();
    let unique = |tag: &str| {
        let mut own = name(tag);
        if own != tag || tag == NAME_LABEL {
            while !taken.insert(own.clone()) {
                own.push('_');
            }
        }
        own
    };
    tags.into_iter().map(unique).collect()
}

/// Converts to a name of letters, digits, `_` and `also` that does not begin with a digit.
fn classic(name: &str, also: &str) -> String {
    let plain =
        name.chars().map(|c| if c.is_ascii_alphanumeric() || also.contains(c) { c } else { '_' });
    name.starts_with(|c: char| c.is_ascii_digit()).then_some('_').into_iter().chain(plain).collect()
}
