//! The same rows in each format that the server takes.

use std::collections::HashMap;
use std::fmt::Write;

use prost::Message;

/// A write format, and its endpoint.
#[derive(Debug)]
pub struct Format {
    pub name: &'static str,
    pub(super) path: &'static str,
    /// Parameters of the path.
    pub(super) params: &'static [(&'static str, &'static str)],
    encode: fn(&[ParsedLine<'_>]) -> Vec<u8>,
}

/// The formats that are measured. Line protocol is the first.
pub const FORMATS: [Format; 5] = [
    Format { name: "line protocol", path: "/write", params: &[], encode: lines },
    Format { name: "JSON", path: "/ingest", params: &[("format", "json")], encode: json },
    Format { name: "CSV", path: "/ingest", params: CSV, encode: csv },
    Format { name: "Protobuf, points", path: "/ingest", params: PROTOBUF, encode: points },
    Format { name: "Protobuf, series", path: "/ingest", params: PROTOBUF, encode: series },
];

const PROTOBUF: &[(&str, &str)] = &[("format", "protobuf")];

const CSV: &[(&str, &str)] = &[
    ("format", "csv"),
    ("measurement", "cpu"),
    (
        "tags",
        "hostname,region,datacenter,rack,os,arch,team,service,service_version,service_environment",
    ),
];

impl Format {
    /// Converts lines of the table `cpu`, which must have no escapes, to this format.
    pub fn encode(&self, lines: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(lines);
        let rows: Vec<ParsedLine<'_>> =
            text.split_inclusive('\n').filter_map(ParsedLine::parse).collect();
        (self.encode)(&rows)
    }
}

struct ParsedLine<'a> {
    line: &'a str,
    tags: Vec<(&'a str, &'a str)>,
    fields: Vec<(&'a str, &'a str)>,
    time: &'a str,
}

impl<'a> ParsedLine<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut parts = line.trim_end().split(' ');
        let tags = named_values(parts.next()?);
        let fields = named_values(parts.next()?);
        Some(Self { line, tags, fields, time: parts.next()? })
    }

    fn columns(&self) -> impl Iterator<Item = &(&'a str, &'a str)> {
        self.tags.iter().chain(&self.fields)
    }

    fn named_tags(&self) -> HashMap<String, String> {
        self.tags.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn time(&self) -> i64 {
        self.time.parse().unwrap_or_default()
    }
}

/// Splits `a=1,b=2`. The table's name in front of the tags has no `=`, and is left out.
fn named_values(text: &str) -> Vec<(&str, &str)> {
    text.split(',').filter_map(|pair| pair.split_once('=')).collect()
}

fn number(text: &str) -> f64 {
    text.parse().unwrap_or_default()
}

fn lines(rows: &[ParsedLine<'_>]) -> Vec<u8> {
    rows.iter().flat_map(|row| row.line.bytes()).collect()
}

fn json(rows: &[ParsedLine<'_>]) -> Vec<u8> {
    let mut out = String::from("[");
    for (index, row) in rows.iter().enumerate() {
        out += if index == 0 { "" } else { "," };
        out += "{\"measurement\":\"cpu\",\"tags\":{";
        for (index, (name, value)) in row.tags.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            let _ = write!(out, "{comma}\"{name}\":\"{value}\"");
        }
        out += "},\"fields\":{";
        for (index, (name, value)) in row.fields.iter().enumerate() {
            let comma = if index == 0 { "" } else { "," };
            let _ = write!(out, "{comma}\"{name}\":{value}");
        }
        let _ = write!(out, "}},\"timestamp\":{}}}", row.time);
    }
    out += "]";
    out.into_bytes()
}

fn csv(rows: &[ParsedLine<'_>]) -> Vec<u8> {
    let mut out = String::new();
    if let Some(row) = rows.first() {
        push_csv_line(&mut out, "time", row.columns().map(|(name, _)| *name));
    }
    for row in rows {
        push_csv_line(&mut out, row.time, row.columns().map(|(_, value)| *value));
    }
    out.into_bytes()
}

fn push_csv_line<'a>(out: &mut String, time: &str, cells: impl Iterator<Item = &'a str>) {
    out.push_str(time);
    for cell in cells {
        out.push(',');
        out.push_str(cell);
    }
    out.push('\n');
}

fn points(rows: &[ParsedLine<'_>]) -> Vec<u8> {
    let value = |text: &str| Value { double_value: Some(number(text)) };
    let point = |row: &ParsedLine<'_>| Point {
        measurement: "cpu".into(),
        tags: row.named_tags(),
        fields: row.fields.iter().map(|(name, text)| ((*name).to_owned(), value(text))).collect(),
        time: Some(row.time()),
    };
    Points { points: rows.iter().map(point).collect(), series: Vec::new() }.encode_to_vec()
}

fn series(rows: &[ParsedLine<'_>]) -> Vec<u8> {
    let mut series: Vec<Series> = Vec::new();
    let mut index_by_tags = HashMap::new();
    for row in rows {
        let index = *index_by_tags.entry(&row.tags).or_insert(series.len());
        if index == series.len() {
            series.push(empty_series(row));
        }

        series[index].times.push(row.time());
        for (column, (_, text)) in series[index].columns.iter_mut().zip(&row.fields) {
            column.doubles.push(number(text));
        }
    }
    Points { points: Vec::new(), series }.encode_to_vec()
}

fn empty_series(row: &ParsedLine<'_>) -> Series {
    let columns =
        row.fields.iter().map(|(name, _)| Column { name: (*name).into(), doubles: Vec::new() });
    Series {
        measurement: "cpu".into(),
        tags: row.named_tags(),
        times: Vec::new(),
        columns: columns.collect(),
    }
}

/// This and the following messages mirror `points.proto`, as far as numbers need it.
#[derive(Message)]
struct Points {
    #[prost(message, repeated, tag = "1")]
    points: Vec<Point>,
    #[prost(message, repeated, tag = "2")]
    series: Vec<Series>,
}

#[derive(Message)]
struct Point {
    #[prost(string, tag = "1")]
    measurement: String,
    #[prost(map = "string, string", tag = "2")]
    tags: HashMap<String, String>,
    #[prost(map = "string, message", tag = "3")]
    fields: HashMap<String, Value>,
    #[prost(sfixed64, optional, tag = "4")]
    time: Option<i64>,
}

#[derive(PartialEq, Message)]
struct Value {
    #[prost(double, optional, tag = "1")]
    double_value: Option<f64>,
}

#[derive(Message)]
struct Series {
    #[prost(string, tag = "1")]
    measurement: String,
    #[prost(map = "string, string", tag = "2")]
    tags: HashMap<String, String>,
    #[prost(sfixed64, repeated, tag = "3")]
    times: Vec<i64>,
    #[prost(message, repeated, tag = "4")]
    columns: Vec<Column>,
}

#[derive(Message)]
struct Column {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(double, repeated, tag = "2")]
    doubles: Vec<f64>,
}
