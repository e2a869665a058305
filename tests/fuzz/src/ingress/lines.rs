//! Line protocol.

use std::borrow::Cow;

use tidewire_idl::{CdrType, TypeSupport};
use tidewire_ingress::frame::Frame;
use tidewire_ingress::line::{self, FieldValue, Line};
use tidewire_ingress::{Format, Reason};
use tidewire_types::line::{Cell, Row, Scalar, read_tags};
use tidewire_types::sensor::Temperature;

use super::outcome::Outcome;
use super::pieces;
use super::transports::{self, REFUSED};
use crate::input::Input;
use crate::random::Dice;

/// Sends valid and malformed lines over a Unix stream socket (split anywhere), in packets and in datagrams. Valid lines become
/// the expected samples; the others are rejected by line number.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let max = 256 + input.below(512);
    let ingress = transports::ingress(max);
    let (transport, mut text) = (input.below(3), Vec::new());
    let (mut right, mut damaged) = (Vec::new(), false);
    for _ in 0..16 {
        let mut line = line(&mut input).into_bytes();
        if input.chance(4) {
            damage(&mut line, &mut input);
            damaged = true;
        }
        text.extend_from_slice(&line);
        let more = input.more();
        let end = if input.chance(4) { "\r\n" } else { "\n" };
        if more {
            text.extend_from_slice(end.as_bytes());
            line.extend_from_slice(end.trim_end_matches('\n').as_bytes());
        }
        damaged |= line.len() > max;
        right.push(line);
        if !more {
            break;
        }
    }
    // Line feeds alone do not delimit lines that contain strings, valid or not.
    let lines = pieces::lines(max, &text, transport == 0);
    if !damaged {
        // An empty line at the end of a stream does not count, and datagrams have no empty lines.
        right.pop_if(|line| line.is_empty());
        right.retain(|line| !line.is_empty() || transport == 0);
        assert_eq!(lines.iter().flatten().collect::<Vec<_>>(), right.iter().collect::<Vec<_>>());
    }
    let mut samples = Vec::new();
    let too_long = Outcome::Refused { id: 0, reason: Reason::TooLarge };
    let mut outcome_of = |line: &Vec<u8>| outcome(line, &mut samples);
    let outcomes: Vec<_> =
        lines.iter().map(|l| l.as_ref().map_or(too_long.clone(), &mut outcome_of)).collect();
    let refused = outcomes.iter().filter_map(Outcome::reason);
    if transport == 2 {
        let (report, written) = transports::datagram(&ingress, Format::Lines, &text, &mut input);
        compare(&written, &samples);
        assert_eq!(report.rejected.values().sum::<u64>(), refused.count() as u64);
    } else if !text.is_empty() {
        let whole = std::slice::from_ref(&text);
        let parts =
            if transport == 0 { transports::cut(&text, &mut input) } else { whole.to_vec() };
        let output = transports::connection(&ingress, Format::Lines, transport == 1, &parts);
        compare(&output.written, &samples);
        let replies = String::from_utf8(output.replies).expect("replies are UTF-8");
        let numbered = (1..).zip(&outcomes);
        let expected = numbered.filter_map(|(n, outcome)| Some((n, outcome.reason()?)));
        let mut replies = replies.lines();
        for (number, reason) in expected {
            let reply = replies.next().unwrap_or_default();
            let (begins, ends) =
                (format!("error: line {number}: "), format!("({})", reason.name()));
            assert!(
                reply.starts_with(&begins) && reply.ends_with(&ends),
                "{begins}{ends}: {reply}"
            );
        }
        assert_eq!(replies.next(), None, "the replies to the client");
    }
    pieces::check(Format::Lines, max, &transports::cut(data, &mut input));
    pieces::check(Format::Lines, max, &transports::cut(&text, &mut input));
}

/// The sample expected from a line. Without a timestamp it gets its arrival time.
#[derive(Debug)]
struct Expected {
    topic: String,
    time: Option<i64>,
    /// Not compared if the line maps to a user type and its members are unusual.
    data: Option<Data>,
}

#[derive(Debug, PartialEq)]
enum Data {
    Row(Row),
    Temperature(Temperature),
}

fn compare(written: &[Vec<u8>], expected: &[Expected]) {
    assert_eq!(written.len(), expected.len(), "{expected:?}");
    for (bytes, expected) in written.iter().zip(expected) {
        let frame = Frame::decode(bytes).expect("it was written");
        assert_eq!(frame.topic, expected.topic);
        expected.time.inspect(|time| assert_eq!(frame.source_time, *time));
        let data = if frame.type_name == Row::TYPE_NAME {
            let row = Row::decode(frame.payload).expect("a row");
            assert_eq!(frame.key, Some(row.key_hash()));
            Data::Row(row)
        } else {
            Data::Temperature(Temperature::decode(frame.payload).expect("a temperature"))
        };
        expected.data.as_ref().inspect(|expected| assert_eq!(&data, *expected));
    }
}

/// The expected outcome of a line; appends its expected samples.
fn outcome(bytes: &[u8], samples: &mut Vec<Expected>) -> Outcome {
    let refused = |reason| Outcome::Refused { id: 0, reason };
    let Ok(text) = std::str::from_utf8(bytes) else { return refused(Reason::Malformed) };
    let line = match line::parse(text) {
        Ok(Some(line)) => line,
        Ok(None) => return Outcome::Nothing,
        Err(reject) => return refused(reject.reason),
    };
    let found = if line.measurement == "temp" { temperature(&line) } else { row(&line) };
    let Some(found) = found else { return refused(Reason::Type) };
    if transports::refuses(&line.measurement) {
        return refused(Reason::Topic);
    }
    samples.push(found);
    Outcome::Written { id: 0, answer: false }
}

/// The row for a line that maps to no user type; `None` if it does not fit.
fn row(line: &Line<'_>) -> Option<Expected> {
    let point = line.tags.iter().find(|(name, _)| name == "point");
    let mut tags: Vec<_> = line.tags.iter().filter(|(name, _)| name != "point").cloned().collect();
    tags.sort();
    let text = tags
        .iter()
        .map(|(name, value)| format!("{}={}", escape(name, ",= "), escape(value, ",= ")))
        .collect::<Vec<_>>()
        .join(",");
    assert_eq!(read_tags(&text).as_ref(), Ok(&tags), "tags are kept as they are written");
    let cell = |(name, value): &(Cow<'_, str>, FieldValue<'_>)| Cell {
        name: name.to_string(),
        value: match *value {
            FieldValue::Float(v) => Scalar::Number(v),
            FieldValue::Integer(v) => Scalar::Integer(v),
            FieldValue::Unsigned(v) => Scalar::UnsignedInteger(v),
            FieldValue::Boolean(v) => Scalar::Flag(v),
            FieldValue::String(ref v) => Scalar::Text(v.to_string()),
        },
    };
    let row = Row {
        point: point.map_or("ingress", |(_, point)| point).to_owned(),
        tags: text,
        fields: line.fields.iter().map(cell).collect(),
    };
    row.validate().ok()?;
    let (topic, time) = (line.measurement.to_string(), line.timestamp);
    Some(Expected { topic, time, data: Some(Data::Row(row)) })
}

/// The sample for a line that maps to a user type; `None` if it does not fit.
fn temperature(line: &Line<'_>) -> Option<Expected> {
    let mut data = Temperature { point: "ingress".into(), celsius: 0.0 };
    let mut usual = true;
    for (name, value) in &line.tags {
        match (&**name, value.parse()) {
            ("point", _) => data.point = value.to_string(),
            ("celsius", Ok(celsius)) => (data.celsius, usual) = (celsius, false),
            _ => return None,
        }
    }
    for (name, value) in &line.fields {
        let taken = line.tags.iter().any(|(tag, _)| tag == name);
        match (&**name, value) {
            _ if taken => return None,
            ("point", FieldValue::String(point)) => data.point = point.to_string(),
            ("celsius", FieldValue::Float(celsius)) => data.celsius = *celsius,
            ("celsius", FieldValue::Integer(v)) => (data.celsius, usual) = (*v as f64, false),
            ("celsius", FieldValue::Unsigned(v)) => (data.celsius, usual) = (*v as f64, false),
            _ => return None,
        }
    }
    data.validate().ok()?;
    let data = usual.then_some(Data::Temperature(data));
    Some(Expected { topic: "t/temp".into(), time: line.timestamp, data })
}

pub const WORDS: &[&str] =
    &["point", "temp", "celsius", "\\,", "\\=", "\\ ", "\\\"", "\\\\", ",", "=", "\"", "1i", "#"];

const NAMES: [&str; 12] = [
    "m",
    "host",
    "point",
    "temp",
    "celsius",
    REFUSED,
    "a b",
    "x,y=z",
    "ünï🍭",
    "\\n",
    "\"q\"",
    "t",
];

/// A valid line, or a comment.
fn line(input: &mut Input<'_>) -> String {
    if input.chance(16) {
        let lead = ["", "#", " # "][input.below(3)];
        return if lead.is_empty() { String::new() } else { format!("{lead}{}", name(input)) };
    }
    let mut line = Line {
        measurement: name(input).into(),
        tags: (0..input.below(4)).map(|_| (name(input).into(), name(input).into())).collect(),
        fields: (0..1 + input.below(4)).map(|_| (name(input).into(), value(input))).collect(),
        timestamp: input.chance(2).then(|| input.next() as i64),
    };
    // One of these starts a comment; leading spaces are skipped.
    let start = line.measurement.trim_start_matches(['#', ' ', '\t']);
    line.measurement = if start.is_empty() { "m".into() } else { start.to_owned().into() };
    let mut seen = Vec::new();
    line.tags.retain(|(tag, _)| !seen.contains(tag) && (seen.push(tag.clone()), true).1);
    seen.clear();
    line.fields.retain(|(field, _)| !seen.contains(field) && (seen.push(field.clone()), true).1);
    let text = write(&line, input);
    let read = line::parse(&text).unwrap_or_else(|reject| panic!("{text:?}: {reject}"));
    assert_eq!(read.as_ref(), Some(&line), "{text:?}");
    text
}

fn write(line: &Line<'_>, input: &mut Input<'_>) -> String {
    let mut out = [" ".repeat(input.below(8) / 6), escape(&line.measurement, ", ")].concat();
    for (tag, value) in &line.tags {
        out += &format!(",{}={}", escape(tag, ",= "), escape(value, ",= "));
    }
    for (i, (field, value)) in line.fields.iter().enumerate() {
        out += if i == 0 { [" ", "  "][input.below(2)] } else { "," };
        out += &format!(
            "{}={}",
            escape(field, ",= "),
            match value {
                FieldValue::Float(v) if input.chance(2) => format!("{v:e}"),
                FieldValue::Float(v) => v.to_string(),
                FieldValue::Integer(v) => format!("{v}i"),
                FieldValue::Unsigned(v) => format!("{v}u"),
                FieldValue::Boolean(v) => v.to_string(),
                FieldValue::String(v) => format!("\"{}\"", escape(v, "\"\\")),
            }
        );
    }
    if let Some(time) = line.timestamp {
        out += &format!("{}{time}", [" ", "   "][input.below(2)]);
    }
    out + &" ".repeat(input.below(8) / 6)
}

fn escape(text: &str, special: &str) -> String {
    text.chars().fold(String::new(), |mut out, c| {
        if special.contains(c) {
            out.push('\\');
        }
        out.push(c);
        out
    })
}

/// A name or a tag's value: not empty, no line feed or NUL, and no backslash at its end, which would
/// escape what follows.
fn name(input: &mut Input<'_>) -> String {
    if input.chance(4) {
        let text = String::from_utf8_lossy(input.bytes(24)).replace(['\n', '\0'], "");
        return text.trim_end_matches('\\').to_owned() + "x";
    }
    NAMES[input.below(NAMES.len())].to_owned()
}

fn value(input: &mut Input<'_>) -> FieldValue<'static> {
    match input.below(5) {
        0 => FieldValue::Integer(input.next() as i64),
        1 => FieldValue::Unsigned(input.next()),
        2 => FieldValue::Boolean(input.chance(2)),
        3 if input.chance(4) => {
            FieldValue::String(format!("{}\n{}", name(input), name(input)).into())
        }
        3 => FieldValue::String(name(input).into()),
        _ => {
            let value = f64::from_bits(input.next());
            FieldValue::Float(if value.is_finite() { value } else { 21.5 })
        }
    }
}

/// Changes some bytes, or makes the line very long.
fn damage(line: &mut Vec<u8>, input: &mut Input<'_>) {
    let special = b",= \\\"\n\r#i\0\xff.eE-+t1";
    for _ in 0..1 + input.below(4) {
        let at = input.below(line.len() + 1);
        let byte = special[input.below(special.len())];
        match input.below(6) {
            0 if at < line.len() => line[at] = input.next() as u8,
            1 if at < line.len() => drop(line.remove(at)),
            2 => line.truncate(at),
            3 => drop(line.splice(at..at, std::iter::repeat_n(byte, input.below(900)))),
            _ => line.insert(at, byte),
        }
    }
}
