//! Prometheus remote read: decodes a `prometheus.ReadRequest` and encodes a
//! `prometheus.ReadResponse`. The caller runs the queries, and handles the snappy compression.

use super::schema::{
    self, label, matcher, query, query_result, read_response, sample, time_series,
};
use crate::protobuf::wire::{
    Broken, FIXED64, VARINT, Wire, WireValue, put_bytes, put_varint, short_key,
};

/// A query for all samples of some series in a time range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// The start, in milliseconds since the Unix epoch.
    pub start: i64,
    /// The inclusive end.
    pub end: i64,
    /// A series must match all of them.
    pub matchers: Vec<Matcher>,
}

/// A condition on one label, such as `job!="a"`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matcher {
    /// The label's name. `__name__` is the metric's name.
    pub name: String,
    /// What it is compared with.
    pub value: String,
    /// How it is compared.
    pub how: Comparison,
}

/// How labels are compared. A missing label counts as empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Comparison {
    /// `=`
    #[default]
    Equal,
    /// `!=`
    NotEqual,
    /// `=~`: the value is a regular expression for the whole label.
    Matches,
    /// `!~`
    MatchesNot,
}

/// The bytes are not a valid request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is not a prometheus.ReadRequest, decompressed with snappy: {0}")]
pub struct ReadError(String);

impl From<Broken> for ReadError {
    fn from(broken: Broken) -> Self {
        Self(broken.to_string())
    }
}

/// Decodes the queries of a request, after snappy decompression.
///
/// # Errors
/// The bytes are not a `ReadRequest`.
pub fn read_request(bytes: &[u8]) -> Result<Vec<Query>, ReadError> {
    let mut queries = Vec::new();
    let mut wire = Wire::new(bytes);
    while let Some(field) = wire.next()? {
        match field {
            (schema::read_request::QUERY, WireValue::Bytes(message)) => {
                queries.push(decode_query(message)?)
            }
            (schema::read_request::QUERY, _) => return Err(Broken::Invalid.into()),
            // The accepted response types are ignored, since they always include plain samples.
            _ => {}
        }
    }
    Ok(queries)
}

fn decode_query(message: &[u8]) -> Result<Query, ReadError> {
    let mut query = Query::default();
    let mut wire = Wire::new(message);
    while let Some(field) = wire.next()? {
        match field {
            (query::START_MS, WireValue::Varint(time)) => query.start = time as i64,
            (query::END_MS, WireValue::Varint(time)) => query.end = time as i64,
            (query::MATCHER, WireValue::Bytes(message)) => {
                query.matchers.push(decode_matcher(message)?)
            }
            (query::START_MS | query::END_MS | query::MATCHER, _) => {
                return Err(Broken::Invalid.into());
            }
            _ => {}
        }
    }
    Ok(query)
}

fn decode_matcher(message: &[u8]) -> Result<Matcher, ReadError> {
    let mut matcher = Matcher::default();
    let mut wire = Wire::new(message);
    while let Some(field) = wire.next()? {
        match field {
            (matcher::COMPARISON, WireValue::Varint(code)) => {
                matcher.how = decode_comparison(code)?
            }
            (matcher::NAME, WireValue::Bytes(name)) => matcher.name = decode_string(name)?,
            (matcher::VALUE, WireValue::Bytes(value)) => matcher.value = decode_string(value)?,
            (matcher::COMPARISON | matcher::NAME | matcher::VALUE, _) => {
                return Err(Broken::Invalid.into());
            }
            _ => {}
        }
    }
    Ok(matcher)
}

fn decode_comparison(code: u64) -> Result<Comparison, ReadError> {
    match code {
        0 => Ok(Comparison::Equal),
        1 => Ok(Comparison::NotEqual),
        2 => Ok(Comparison::Matches),
        3 => Ok(Comparison::MatchesNot),
        other => Err(ReadError(format!("there is no comparison {other}"))),
    }
}

fn decode_string(bytes: &[u8]) -> Result<String, ReadError> {
    let text = std::str::from_utf8(bytes).map_err(|_| ReadError("expected UTF-8".into()))?;
    Ok(text.to_owned())
}

/// Builds a response: the series of each query, in the order of the queries.
#[derive(Clone, Debug, Default)]
pub struct ReadResponse {
    /// The encoded results of the queries that have ended.
    bytes: Vec<u8>,
    /// The series of the current query.
    result: Vec<u8>,
}

impl ReadResponse {
    /// Adds a series to the current query's result: its labels in any order, and its samples in
    /// ascending order of their times, which are milliseconds since the Unix epoch.
    pub fn add<'l>(
        &mut self,
        labels: impl IntoIterator<Item = (&'l str, &'l str)>,
        samples: impl IntoIterator<Item = (i64, f64)>,
    ) {
        // Prometheus expects labels sorted by name, and takes an empty one for a missing one.
        let mut labels: Vec<_> =
            labels.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        labels.sort_unstable();

        let mut series = Vec::new();
        let mut message = Vec::new();
        for (name, value) in labels {
            message.clear();
            put_bytes(&mut message, label::NAME, name.as_bytes());
            put_bytes(&mut message, label::VALUE, value.as_bytes());
            put_bytes(&mut series, time_series::LABEL, &message);
        }
        for (time, value) in samples {
            message.clear();
            message.push(short_key(sample::VALUE, FIXED64));
            message.extend_from_slice(&value.to_le_bytes());
            message.push(short_key(sample::TIME_MS, VARINT));
            put_varint(&mut message, time as u64);
            put_bytes(&mut series, time_series::SAMPLE, &message);
        }
        put_bytes(&mut self.result, query_result::SERIES, &series);
    }

    /// Ends the result of a query. It must also be called for an empty result.
    pub fn end(&mut self) {
        put_bytes(&mut self.bytes, read_response::RESULT, &self.result);
        self.result.clear();
    }

    /// The whole response, to be compressed with snappy.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}
