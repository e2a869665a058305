//! The crate's entry point: a [`Reader`] forwards each call to the reader of one [`Format`].

use tidewire_table::Batch;

use crate::csv::CsvReader;
use crate::heads::WireFormat;
use crate::json::JsonReader;
use crate::protobuf::ProtobufReader;
use crate::{CsvOptions, Heads, Lines, PointError, Report, Target};

/// How points are encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::large_enum_variant, reason = "there is one for each request")]
pub enum Format {
    /// InfluxDB's line protocol. A field keeps its type.
    Lines,
    /// Points in JSON: one, an array, or a sequence of them.
    Json,
    /// A table with one point in each row.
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
                let is_prometheus = parts.any(|part| part == "proto=prometheus.writerequest");
                if is_prometheus { Self::Prometheus } else { Self::Protobuf }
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
/// let heads = Heads::default();
/// let registry = Arc::default();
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
pub struct Reader<'a>(FormatReader<'a>);

#[derive(Debug)]
enum FormatReader<'a> {
    Lines(Box<Lines<'a>>),
    Json(Box<JsonReader<'a>>),
    Csv(Box<CsvReader<'a>>),
    Protobuf(Box<ProtobufReader<'a>>),
}

/// Dispatches a call to the reader of the format.
macro_rules! dispatch {
    ($inner:expr, $reader:ident => $call:expr) => {
        match $inner {
            FormatReader::Lines($reader) => $call,
            FormatReader::Json($reader) => $call,
            FormatReader::Csv($reader) => $call,
            FormatReader::Protobuf($reader) => $call,
        }
    };
}

impl<'a> Reader<'a> {
    /// Creates a reader that adds points to a batch. All readers for one registry should share
    /// `heads`.
    pub fn new(format: &Format, heads: &'a Heads, batch: Batch, target: Target<'a>) -> Self {
        let protobuf = |wire_format, batch| {
            FormatReader::Protobuf(Box::new(ProtobufReader::new(wire_format, heads, batch, target)))
        };
        Self(match format {
            Format::Lines => FormatReader::Lines(Box::new(Lines::new(heads, batch, target))),
            Format::Json => FormatReader::Json(Box::new(JsonReader::new(heads, batch, target))),
            Format::Csv(options) => {
                FormatReader::Csv(Box::new(CsvReader::new(options, heads, batch, target)))
            }
            Format::Protobuf => protobuf(WireFormat::Protobuf, batch),
            Format::Prometheus => protobuf(WireFormat::Prometheus, batch),
        })
    }

    /// Reads complete points and returns the number of bytes consumed. Pass the remainder again
    /// with the bytes that follow. There is a remainder if the batch is full, or if a point is
    /// incomplete and these are not the `last` bytes.
    pub fn read(&mut self, bytes: &[u8], last: bool) -> usize {
        dispatch!(&mut self.0, reader => reader.read(bytes, last))
    }

    /// Sets the timestamp of further points that have none, in nanoseconds since the Unix epoch.
    pub fn set_now(&mut self, now: i64) {
        match &mut self.0 {
            FormatReader::Lines(lines) => lines.set_now(now),
            FormatReader::Json(json) => json.builder.set_now(now),
            FormatReader::Csv(csv) => csv.builder.set_now(now),
            FormatReader::Protobuf(protobuf) => protobuf.builder.set_now(now),
        }
    }

    /// Stores these columns of CSV as exact decimals. Those that their table has as decimals need
    /// not be named.
    pub fn keep_exact(&mut self, columns: &[String]) {
        if let FormatReader::Csv(csv) = &mut self.0 {
            csv.exact_columns = columns.to_vec();
        }
    }

    /// Lets a field of line protocol change its type, as it may between the shards of InfluxDB.
    pub fn allow_type_changes(&mut self) {
        if let FormatReader::Lines(lines) = &mut self.0 {
            lines.may_change_types = true;
        }
    }

    /// Whether the batch must be [taken](Self::take) before more points are read.
    pub fn is_full(&self) -> bool {
        dispatch!(&self.0, reader => reader.is_full())
    }

    /// Returns the rows so far, and continues with an empty batch.
    pub fn take(&mut self, next: Batch) -> Batch {
        dispatch!(&mut self.0, reader => reader.take(next))
    }

    /// Returns the errors since the last call, at most the first 100.
    pub fn take_errors(&mut self) -> Vec<PointError> {
        std::mem::take(match &mut self.0 {
            FormatReader::Lines(lines) => &mut lines.report.mistakes,
            FormatReader::Json(json) => &mut json.builder.report.mistakes,
            FormatReader::Csv(csv) => &mut csv.builder.report.mistakes,
            FormatReader::Protobuf(protobuf) => &mut protobuf.builder.report.mistakes,
        })
    }

    /// The name of a CSV table, and the unit of each field that has one, once its header is read.
    #[doc(hidden)]
    pub fn units(&self) -> Option<(&str, Vec<(String, String)>)> {
        match &self.0 {
            FormatReader::Csv(csv) => csv.units(),
            _ => None,
        }
    }

    /// What was ambiguous in a CSV table, and how it was read.
    pub fn notes(&self) -> Vec<String> {
        match &self.0 {
            FormatReader::Csv(csv) => csv.notes(),
            _ => Vec::new(),
        }
    }

    /// The time of the oldest line of line protocol that was rejected as older than its retention
    /// policy.
    pub fn oldest_expired(&self) -> Option<i64> {
        match &self.0 {
            FormatReader::Lines(lines) => lines.oldest_expired,
            _ => None,
        }
    }

    /// Returns the rows and the report.
    pub fn end(self) -> (Batch, Report) {
        dispatch!(self.0, reader => reader.end())
    }
}
