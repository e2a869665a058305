//! Generates text in line protocol, with awkward names, every spelling of a value, and some damage.

use std::borrow::Cow;
use std::collections::HashSet;

use tidewire_ingress::line::{self, FieldValue, Line};

use super::transports::REFUSED;
use crate::input::Input;
use crate::random::Dice;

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

const MAX_LINES: usize = 16;

#[derive(Default)]
pub struct GeneratedText {
    pub bytes: Vec<u8>,
    /// The lines have no line feed at their end, but may have a carriage return.
    pub lines: Vec<Vec<u8>>,
    pub is_damaged: bool,
}

pub fn generate(input: &mut Input<'_>) -> GeneratedText {
    let mut text = GeneratedText::default();
    for _ in 0..MAX_LINES {
        let mut line = line(input).into_bytes();
        if input.chance(4) {
            damage(&mut line, input);
            text.is_damaged = true;
        }

        // Where the input ends, the text does too, without a line break.
        let is_last = !input.more();
        if !is_last && input.chance(4) {
            line.push(b'\r');
        }
        text.bytes.extend(&line);
        text.lines.push(line);
        if is_last {
            break;
        }
        text.bytes.push(b'\n');
    }
    text
}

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
    // A leading `#` would start a comment, and leading spaces would be skipped.
    let start = line.measurement.trim_start_matches(['#', ' ', '\t']);
    line.measurement = if start.is_empty() { "m".into() } else { start.to_owned().into() };
    remove_repeated_names(&mut line.tags);
    remove_repeated_names(&mut line.fields);

    let text = write(&line, input);
    let read = line::parse(&text).unwrap_or_else(|reject| panic!("{text:?}: {reject}"));
    assert_eq!(read.as_ref(), Some(&line), "{text:?}");
    text
}

fn remove_repeated_names<T>(pairs: &mut Vec<(Cow<'_, str>, T)>) {
    let mut seen = HashSet::new();
    pairs.retain(|(name, _)| seen.insert(name.clone()));
}

fn write(line: &Line<'_>, input: &mut Input<'_>) -> String {
    let mut out = optional_space(input).to_owned();
    out += &escape(&line.measurement, ", ");
    for (tag, value) in &line.tags {
        out += &format!(",{}={}", escape(tag, ",= "), escape(value, ",= "));
    }
    for (index, (field, value)) in line.fields.iter().enumerate() {
        out += if index == 0 { input.pick(&[" ", "  "]) } else { "," };
        out += &format!("{}={}", escape(field, ",= "), spell(value, input));
    }
    if let Some(time) = line.timestamp {
        out += &format!("{}{time}", [" ", "   "][input.below(2)]);
    }
    out + optional_space(input)
}

fn optional_space(input: &mut Input<'_>) -> &'static str {
    if input.below(8) < 6 { "" } else { " " }
}

fn spell(value: &FieldValue<'_>, input: &mut Input<'_>) -> String {
    match value {
        FieldValue::Float(number) if input.chance(2) => format!("{number:e}"),
        FieldValue::Float(number) => number.to_string(),
        FieldValue::Integer(number) => format!("{number}i"),
        FieldValue::Unsigned(number) => format!("{number}u"),
        FieldValue::Boolean(flag) => flag.to_string(),
        FieldValue::String(text) => format!("\"{}\"", escape(text, "\"\\")),
    }
}

pub fn escape(text: &str, special: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if special.contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// A name or a tag's value: not empty, no line feed or NUL, and no backslash at its end, which
/// would escape what follows.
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
        let offset = input.below(line.len() + 1);
        let byte = special[input.below(special.len())];
        match input.below(6) {
            0 if offset < line.len() => line[offset] = input.next() as u8,
            1 if offset < line.len() => {
                line.remove(offset);
            }
            2 => line.truncate(offset),
            3 => {
                line.splice(offset..offset, std::iter::repeat_n(byte, input.below(900)));
            }
            _ => line.insert(offset, byte),
        }
    }
}
