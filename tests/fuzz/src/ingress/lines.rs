//! Fuzzes line protocol at the ingress, and predicts the samples and replies for each line.
//!
//! The measurement `temp` is mapped to the type `Temperature`. Any other becomes a generic `Row`.

use std::borrow::Cow;

use tidewire_idl::{CdrType, TypeSupport};
use tidewire_ingress::frame::Frame;
use tidewire_ingress::line::{self, FieldValue, Line};
use tidewire_ingress::{Format, Reason};
use tidewire_types::line::{Cell, Row, Scalar, read_tags};
use tidewire_types::sensor::Temperature;

use super::line_generator::{self, GeneratedText, escape};
use super::outcome::Outcome;
use super::pieces;
use super::transports::{self, Transport};
use crate::input::Input;
use crate::random::Dice;

/// Sends valid and malformed lines over a Unix stream socket (split anywhere), in packets and in
/// datagrams. Valid lines become the expected samples; the others are rejected by line number.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let max_bytes = 256 + input.below(512);
    let ingress = transports::ingress(max_bytes);
    let transport = input.pick(&[Transport::Stream, Transport::Packets, Transport::Datagrams]);
    let generated = line_generator::generate(&mut input);
    let text = &generated.bytes;

    let mut samples = Vec::new();
    let mut outcomes = Vec::new();
    for line in split(&generated, max_bytes, transport) {
        outcomes.push(match line {
            Some(line) => outcome(&line, &mut samples),
            None => Outcome::Refused { id: 0, reason: Reason::TooLarge },
        });
    }

    if transport == Transport::Datagrams {
        let (report, written) = transports::datagram(&ingress, Format::Lines, text, &mut input);
        assert_samples(&written, &samples);
        let refused = outcomes.iter().filter_map(Outcome::reason).count();
        assert_eq!(report.rejected.values().sum::<u64>(), refused as u64);
    } else if !text.is_empty() {
        let parts = match transport {
            Transport::Stream => transports::cut(text, &mut input),
            _ => vec![text.clone()],
        };
        let output = transports::connection(&ingress, Format::Lines, transport, &parts);
        assert_samples(&output.written, &samples);
        assert_replies(&output.replies, &outcomes);
    }

    pieces::check(Format::Lines, max_bytes, &transports::cut(data, &mut input));
    pieces::check(Format::Lines, max_bytes, &transports::cut(text, &mut input));
}

/// Returns the lines as the ingress finds them, with `None` for those that are too long. In an
/// intact text, they must be the generated ones.
fn split(text: &GeneratedText, max_bytes: usize, transport: Transport) -> Vec<Option<Vec<u8>>> {
    // Line feeds alone do not delimit lines that contain strings, valid or not.
    let is_stream = transport == Transport::Stream;
    let lines = pieces::lines(max_bytes, &text.bytes, is_stream);

    if !text.is_damaged && text.lines.iter().all(|line| line.len() <= max_bytes) {
        // An empty line at the end of a stream does not count, and datagrams have no empty lines.
        let mut expected: Vec<_> = text.lines.iter().collect();
        expected.pop_if(|line| line.is_empty());
        expected.retain(|line| !line.is_empty() || is_stream);
        assert_eq!(lines.iter().flatten().collect::<Vec<_>>(), expected);
    }
    lines
}

/// Each rejected line gets a reply with its number and the reason, and no other line gets one.
fn assert_replies(replies: &[u8], outcomes: &[Outcome]) {
    let mut replies = str::from_utf8(replies).expect("replies are UTF-8").lines();
    for (number, outcome) in (1..).zip(outcomes) {
        let Some(reason) = outcome.reason() else { continue };
        let reply = replies.next().unwrap_or_default();
        let start = format!("error: line {number}: ");
        let end = format!("({})", reason.name());
        assert!(reply.starts_with(&start) && reply.ends_with(&end), "{start}{end}: {reply}");
    }
    assert_eq!(replies.next(), None, "the replies to the client");
}

/// The sample expected from a line. Without a timestamp it gets its arrival time.
#[derive(Debug)]
struct ExpectedSample {
    topic: String,
    time: Option<i64>,
    /// This is `None`, and not compared, if the ingress has to convert a member's value.
    data: Option<SampleData>,
}

#[derive(Debug, PartialEq)]
enum SampleData {
    Row(Row),
    Temperature(Temperature),
}

fn assert_samples(written: &[Vec<u8>], expected: &[ExpectedSample]) {
    assert_eq!(written.len(), expected.len(), "{expected:?}");
    for (bytes, expected) in written.iter().zip(expected) {
        let frame = Frame::decode(bytes).expect("it was written");
        assert_eq!(frame.topic, expected.topic);
        if let Some(time) = expected.time {
            assert_eq!(frame.source_time, time);
        }

        let data = if frame.type_name == Row::TYPE_NAME {
            let row = Row::decode(frame.payload).expect("a row");
            assert_eq!(frame.key, Some(row.key_hash()));
            SampleData::Row(row)
        } else {
            SampleData::Temperature(Temperature::decode(frame.payload).expect("a temperature"))
        };
        if let Some(expected) = &expected.data {
            assert_eq!(&data, expected);
        }
    }
}

/// The expected outcome of a line; appends its expected samples.
fn outcome(bytes: &[u8], samples: &mut Vec<ExpectedSample>) -> Outcome {
    let refused = |reason| Outcome::Refused { id: 0, reason };
    let Ok(text) = std::str::from_utf8(bytes) else { return refused(Reason::Malformed) };
    let line = match line::parse(text) {
        Ok(Some(line)) => line,
        Ok(None) => return Outcome::Nothing,
        Err(reject) => return refused(reject.reason),
    };
    let sample = if line.measurement == "temp" { temperature(&line) } else { row(&line) };
    let Some(sample) = sample else { return refused(Reason::Type) };
    if transports::refuses(&line.measurement) {
        return refused(Reason::Topic);
    }
    samples.push(sample);
    Outcome::Written { id: 0, answer: false }
}

/// The row for a line that maps to no user type; `None` if it does not fit.
fn row(line: &Line<'_>) -> Option<ExpectedSample> {
    let point = line.tags.iter().find(|(name, _)| name == "point");
    let mut tags: Vec<_> = line.tags.iter().filter(|(name, _)| name != "point").cloned().collect();
    tags.sort();
    let text = tags
        .iter()
        .map(|(name, value)| format!("{}={}", escape(name, ",= "), escape(value, ",= ")))
        .collect::<Vec<_>>()
        .join(",");
    assert_eq!(read_tags(&text).as_ref(), Ok(&tags), "tags are kept as they are written");

    let row = Row {
        point: point.map_or("ingress", |(_, point)| point).to_owned(),
        tags: text,
        fields: line.fields.iter().map(cell).collect(),
    };
    row.validate().ok()?;
    let topic = line.measurement.to_string();
    Some(ExpectedSample { topic, time: line.timestamp, data: Some(SampleData::Row(row)) })
}

fn cell((name, value): &(Cow<'_, str>, FieldValue<'_>)) -> Cell {
    let value = match value {
        FieldValue::Float(number) => Scalar::Number(*number),
        FieldValue::Integer(number) => Scalar::Integer(*number),
        FieldValue::Unsigned(number) => Scalar::UnsignedInteger(*number),
        FieldValue::Boolean(flag) => Scalar::Flag(*flag),
        FieldValue::String(text) => Scalar::Text(text.to_string()),
    };
    Cell { name: name.to_string(), value }
}

/// The sample for a line that maps to a user type; `None` if it does not fit.
fn temperature(line: &Line<'_>) -> Option<ExpectedSample> {
    let mut data = Temperature { point: "ingress".into(), celsius: 0.0 };
    let mut is_exact = true;
    for (name, value) in &line.tags {
        match (&**name, value.parse()) {
            ("point", _) => data.point = value.to_string(),
            ("celsius", Ok(celsius)) => {
                data.celsius = celsius;
                is_exact = false;
            }
            _ => return None,
        }
    }
    for (name, value) in &line.fields {
        let is_also_tag = line.tags.iter().any(|(tag, _)| tag == name);
        match (&**name, value) {
            _ if is_also_tag => return None,
            ("point", FieldValue::String(point)) => data.point = point.to_string(),
            ("celsius", FieldValue::Float(celsius)) => data.celsius = *celsius,
            ("celsius", FieldValue::Integer(number)) => {
                data.celsius = *number as f64;
                is_exact = false;
            }
            ("celsius", FieldValue::Unsigned(number)) => {
                data.celsius = *number as f64;
                is_exact = false;
            }
            _ => return None,
        }
    }
    data.validate().ok()?;
    let data = is_exact.then_some(SampleData::Temperature(data));
    Some(ExpectedSample { topic: "t/temp".into(), time: line.timestamp, data })
}
