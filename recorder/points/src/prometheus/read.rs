//! Remote read: `prometheus.ReadRequest` and `prometheus.ReadResponse`.

use crate::protobuf::wire::{Broken, Value as Plain, Wire, put_bytes, put_varint};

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
    let (mut queries, mut wire) = (Vec::new(), Wire::new(bytes));
    while let Some(field) = wire.next()? {
        match field {
            (1, Plain::Bytes(message)) => queries.push(query(message)?),
            (1, _) => return Err(Broken::Invalid.into()),
            // The accepted response types, which always include plain samples.
            _ => {}
        }
    }
    Ok(queries)
}

fn query(message: &[u8]) -> Result<Query, ReadError> {
    let (mut query, mut wire) = (Query::default(), Wire::new(message));
    while let Some(field) = wire.next()? {
        match field {
            (1, Plain::Varint(time)) => query.start = time as i64,
            (2, Plain::Varint(time)) => query.end = time as i64,
            (3, Plain::Bytes(message)) => query.matchers.push(matcher(message)?),
            (1..=3, _) => return Err(Broken::Invalid.into()),
            _ => {}
        }
    }
    Ok(query)
}

fn matcher(message: &[u8]) -> Result<Matcher, ReadError> {
    let (mut matcher, mut wire) = (Matcher::default(), Wire::new(message));
    let text = |bytes: &[u8]| {
        let text = std::str::from_utf8(bytes).map_err(|_| ReadError("expected UTF-8".into()));
        text.map(str::to_owned)
    };
    while let Some(field) = wire.next()? {
        match field {
            (1, Plain::Varint(how)) => {
                matcher.how = match how {
                    0 => Comparison::Equal,
                    1 => Comparison::NotEqual,
                    2 => Comparison::Matches,
                    3 => Comparison::MatchesNot,
                    other => return Err(ReadError(format!("there is no comparison {other}"))),
                };
            }
            (2, Plain::Bytes(name)) => matcher.name = text(name)?,
            (3, Plain::Bytes(value)) => matcher.value = text(value)?,
            (1..=3, _) => return Err(Broken::Invalid.into()),
            _ => {}
        }
    }
    Ok(matcher)
}

/// Builds a response: the series of each query, in the order of the queries.
#[derive(Clone, Debug, Default)]
pub struct ReadResponse {
    bytes: Vec<u8>,
    /// The series of the current query.
    result: Vec<u8>,
}

impl ReadResponse {
    /// Adds a series to the current query's result: its labels in any order, and its samples in ascending order of
    /// their times, which are milliseconds since the Unix epoch.
    pub fn add<'l>(
        &mut self,
        labels: impl IntoIterator<Item = (&'l str, &'l str)>,
        samples: impl IntoIterator<Item = (i64, f64)>,
    ) {
        let (mut series, mut part) = (Vec::new(), Vec::new());
        let mut labels: Vec<_> =
            labels.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        labels.sort_unstable();
        for (name, value) in labels {
            part.clear();
            put_bytes(&mut part, 1, name.as_bytes());
            put_bytes(&mut part, 2, value.as_bytes());
            put_bytes(&mut series, 1, &part);
        }
        for (time, value) in samples {
            part.clear();
            part.push(1 << 3 | 1);
            part.extend_from_slice(&value.to_le_bytes());
            part.push(2 << 3);
            put_varint(&mut part, time as u64);
            put_bytes(&mut series, 2, &part);
        }
        put_bytes(&mut self.result, 1, &series);
    }

    /// Ends the result of a query. It must also be called for an empty result.
    pub fn end(&mut self) {
        put_bytes(&mut self.bytes, 1, &self.result);
        self.result.clear();
    }

    /// The whole response, to be compressed with snappy.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}
