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
    encode: fn(&[Row<'_>]) -> Vec<u8>,
}

/// All of them, line protocol first.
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
    /// Lines of the table `cpu`, without escapes, in this format.
    pub fn encode(&self, lines: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(lines);
        let rows: Vec<Row<'_>> = text.split_inclusive('\n').filter_map(Row::of).collect();
        (self.encode)(&rows)
    }
}

struct Row<'a> {
    line: &'a str,
    tags: Vec<(&'a str, &'a str)>,
    fields: Vec<(&'a str, &'a str)>,
    time: &'a str,
}

impl<'a> Row<'a> {
    fn of(line: &'a str) -> Option<Self> {
        let mut parts = line.trim_end().split(' ');
        let mut pairs = || -> Option<Vec<_>> {
            Some(parts.next()?.split(',').filter_map(|pair| pair.split_once('=')).collect())
        };
        Some(Self { line, tags: pairs()?, fields: pairs()?, time: parts.next()? })
    }

    fn named_tags(&self) -> HashMap<String, String> {
        self.tags.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn time(&self) -> i64 {
        self.time.parse().unwrap_or_default()
    }
}

fn number(text: &str) -> f64 {
    text.parse().unwrap_or_default()
}

fn lines(rows: &[Row<'_>]) -> Vec<u8> {
    rows.iter().flat_map(|row| row.line.bytes()).collect()
}

fn json(rows: &[Row<'_>]) -> Vec<u8> {
    let mut out = String::from("[");
    for (at, row) in rows.iter().enumerate() {
        out += if at == 0 { "" } else { "," };
        out += "{\"measurement\":\"cpu\",\"tags\":{";
        for (at, (name, value)) in row.tags.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            let _ = write!(out, "{comma}\"{name}\":\"{value}\"");
        }
        out += "},\"fields\":{";
        for (at, (name, value)) in row.fields.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            let _ = write!(out, "{comma}\"{name}\":{value}");
        }
        let _ = write!(out, "}},\"timestamp\":{}}}", row.time);
    }
    out += "]";
    out.into_bytes()
}

fn csv(rows: &[Row<'_>]) -> Vec<u8> {
    let columns =
        |row: &Row<'_>, out: &mut String, first: &str, which: fn(&(&str, &str)) -> String| {
            *out += first;
            for pair in row.tags.iter().chain(&row.fields) {
                out.push(',');
                *out += &which(pair);
            }
            out.push('\n');
        };
    let mut out = String::new();
    if let Some(row) = rows.first() {
        columns(row, &mut out, "time", |(name, _)| (*name).to_owned());
    }
    for row in rows {
        columns(row, &mut out, row.time, |(_, value)| (*value).to_owned());
    }
    out.into_bytes()
}

fn points(rows: &[Row<'_>]) -> Vec<u8> {
    let value = |text: &str| Value { double_value: Some(number(text)) };
    let point = |row: &Row<'_>| Point {
        measurement: "cpu".into(),
        tags: row.named_tags(),
        fields: row.fields.iter().map(|(name, text)| ((*name).to_owned(), value(text))).collect(),
        time: Some(row.time()),
    };
    Points { points: rows.iter().map(point).collect(), series: Vec::new() }.encode_to_vec()
}

fn series(rows: &[Row<'_>]) -> Vec<u8> {
    let mut all: Vec<Series> = Vec::new();
    let mut places = HashMap::new();
    for row in rows {
        let place = *places.entry(&row.tags).or_insert_with(|| {
            let column =
                |(name, _): &(&str, &str)| Column { name: (*name).into(), doubles: vec![] };
            all.push(Series {
                measurement: "cpu".into(),
                tags: row.named_tags(),
                times: Vec::new(),
                columns: row.fields.iter().map(column).collect(),
            });
            all.len() - 1
        });
        all[place].times.push(row.time());
        for (column, (_, text)) in all[place].columns.iter_mut().zip(&row.fields) {
            column.doubles.push(number(text));
        }
    }
    Points { points: Vec::new(), series: all }.encode_to_vec()
}

/// As `points.proto` has it; of values only numbers.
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
