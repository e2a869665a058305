//! One reader interface for all formats.

use tidewire_table::Batch;

use crate::csv::Csv;
use crate::heads::WireFormat;
use crate::json::Json;
use crate::protobuf::Protobuf;
use crate::{CsvOptions, Heads, Lines, PointError, Report, Target};

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "there is one for each request")]
pub enum Format {
    /// InfluxDB's line protocol. A field keeps its type.
    Lines,
    /// Points in JSON: one, an array, or a sequence of them.
    Json,
    Csv(CsvOptions),
    /// `tidewire.v1.Points`, as `points.proto` describes it.
    Protobuf,
    /// `prometheus.WriteRequest`, after snappy decompression.
    Prometheus,
}

impl Format {
    /// The format of a content type, if it names one.
    ///
    /// ```
    /// use tidewire_points::Format;
    ///
    /// assert_eq!(Format::of("application/json; charset=utf-8"), Some(Format::Json));
    /// assert_eq!(Format::of("application/x-www-form-urlencoded"), None);
    /// ```
    pub fn of(content_type: &str) -> Option<Self> {
        let mut parts = content_type.split(';').map(|part| part.trim().to_ascii_lowercase());
        Some(match parts.next()?.as_str() {
            "application/json"
            | "text/json"
            | "application/x-ndjson"
            | "application/ndjson"
            | "application/jsonl"
            | "application/x-jsonlines" => Self::Json,
            "text/csv" | "application/csv" => Self::Csv(CsvOptions::default()),
            "application/x-protobuf"
            | "application/protobuf"
            | "application/vnd.google.protobuf" => {
                match parts.any(|part| part == "proto=prometheus.writerequest") {
                    true => Self::Prometheus,
                    false => Self::Protobuf,
                }
            }
            "text/plain" | "application/vnd.influx.line-protocol" => Self::Lines,
            _ => return None,
        })
    }
}

/// Reads points in any format into a batch.
///
/// Bytes arrive in chunks that may end anywhere. An invalid point does not affect the others.
///
/// ```
/// use std::sync::Arc;
/// use tidewire_points::{Format, Heads, Reader, Target};
/// use tidewire_table::Batch;
///
/// let (heads, registry) = (Heads::default(), Arc::default());
/// let mut reader = Reader::new(&Format::Json, &heads, Batch::new(registry), Target::default());
/// let text = br#"{"measurement": "tide", "value": 1.25}
/// {"measurement": "tide", "value": 1.2"#;
/// let used = reader.read(text, false);
/// assert_eq!(text[used..].trim_ascii(), br#"{"measurement": "tide", "value": 1.2"#);
/// reader.read(br#"{"measurement": "tide", "value": {}}"#, true);
/// let (batch, report) = reader.end();
/// assert_eq!((batch.len(), report.taken, report.refused), (1, 1, 1));
/// assert!(report.to_string().starts_with("line 2, column 34, `value`: expected a number"));
/// ```
#[derive(Debug)]
pub struct Reader<'a>(Inner<'a>);

#[derive(Debug)]
enum Inner<'a> {
    Lines(Box<Lines<'a>>),
    Json(Box<Json<'a>>),
    Csv(Box<Csv<'a>>),
    Protobuf(Box<Protobuf<'a>>),
}

/// Dispatches a call to the reader of the format.
macro_rules! each {
    ($inner:expr, $reader:ident => $call:expr) => {
        match $inner {
            Inner::Lines($reader) => $call,
            Inner::Json($reader) => $call,
            Inner::Csv($reader) => $call,
            Inner::Protobuf($reader) => $call,
        }
    };
}

impl<'a> Reader<'a> {
    /// Creates a reader that adds points to a batch. All readers for one registry should share `heads`.
    pub fn new(format: &Format, heads: &'a Heads, batch: Batch, target: Target<'a>) -> Self {
        let protobuf = |wire_format, batch| {
            Inner::Protobuf(Box::new(Protobuf::new(wire_format, heads, batch, target)))
        };
        Self(match format {
            Format::Lines => Inner::Lines(Box::new(Lines::new(heads, batch, target))),
            Format::Json => Inner::Json(Box::new(Json::new(heads, batch, target))),
            Format::Csv(options) => Inner::Csv(Box::new(Csv::new(options, heads, batch, target))),
            Format::Protobuf => protobuf(WireFormat::Protobuf, batch),
            Format::Prometheus => protobuf(WireFormat::Prometheus, batch),
        })
    }

    /// Reads complete points and returns the number of bytes consumed. Pass the remainder again with the bytes that
    /// follow. There is a remainder if the batch is full, or if a point is incomplete and these are not the `last`
    /// bytes.
    pub fn read(&mut self, bytes: &[u8], last: bool) -> usize {
        each!(&mut self.0, reader => reader.read(bytes, last))
    }

    /// Sets the timestamp of further points that have none, in nanoseconds since the Unix epoch.
    pub fn set_now(&mut self, now: i64) {
        match &mut self.0 {
            Inner::Lines(lines) => lines.set_now(now),
            Inner::Json(json) => json.into.set_now(now),
            Inner::Csv(csv) => csv.into.set_now(now),
            Inner::Protobuf(protobuf) => protobuf.into.set_now(now),
        }
    }

    /// Stores these columns of CSV as exact decimals. Those that their table has as decimals need not be named.
    pub fn keep_exact(&mut self, columns: &[String]) {
        if let Inner::Csv(csv) = &mut self.0 {
            csv.exact = columns.to_vec();
        }
    }

    /// Lets a field of line protocol change its type, as it may between the shards of InfluxDB.
    pub fn allow_type_changes(&mut self) {
        if let Inner::Lines(lines) = &mut self.0 {
            lines.may_change_types = true;
        }
    }

    /// Whether the batch must be [taken](Self::take) before more points are read.
    pub fn is_full(&self) -> bool {
        each!(&self.0, reader => reader.is_full())
    }

    /// Returns the rows so far, and continues with an empty batch.
    pub fn take(&mut self, next: Batch) -> Batch {
        each!(&mut self.0, reader => reader.take(next))
    }

    /// Returns the errors since the last call, at most the first 100.
    pub fn take_errors(&mut self) -> Vec<PointError> {
        std::mem::take(match &mut self.0 {
            Inner::Lines(lines) => &mut lines.report.mistakes,
            Inner::Json(json) => &mut json.into.report.mistakes,
            Inner::Csv(csv) => &mut csv.into.report.mistakes,
            Inner::Protobuf(protobuf) => &mut protobuf.into.report.mistakes,
        })
    }

    /// What was ambiguous in a CSV table, and how it was read.
    pub fn notes(&self) -> Vec<String> {
        match &self.0 {
            Inner::Csv(csv) => csv.notes(),
            _ => Vec::new(),
        }
    }

    /// The time of the oldest line of line protocol that was rejected as older than its retention policy.
    pub fn oldest_expired(&self) -> Option<i64> {
        match &self.0 {
            Inner::Lines(lines) => lines.oldest_expired,
            _ => None,
        }
    }

    /// Returns the rows and the report.
    pub fn end(self) -> (Batch, Report) {
        each!(self.0, reader => reader.end())
    }
}
