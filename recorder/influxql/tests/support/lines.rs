//! Line protocol, as much of it as the tests need.

use tidewire_influxql::Value;

/// One point.
#[derive(Clone, Debug)]
pub struct Line {
    pub measurement: String,
    pub tags: Vec<(String, String)>,
    pub fields: Vec<(String, Value)>,
    pub time: Option<i64>,
}

/// The points of a text; wrong lines are left out.
pub fn read(text: &str, unit: i64) -> Vec<Line> {
    text.lines().filter_map(|line| read_line(line, unit)).collect()
}

fn read_line(line: &str, unit: i64) -> Option<Line> {
    let line = line.trim_start();
    if line.is_empty() || line.starts_with('#') {
        return None;
    }
    let (key, rest) = cut(line, ' ', false)?;
    let (fields, time) = cut(rest.trim_start(), ' ', true).unwrap_or((rest.trim_start(), ""));
    let mut parts = split(key, ',', false);
    let measurement = unescape(parts.remove(0));
    let mut tags = Vec::new();
    for part in parts {
        let (name, value) = cut(part, '=', false)?;
        let name = unescape(name);
        if value.is_empty() || tags.iter().any(|(known, _)| *known == name) {
            return None;
        }
        tags.push((name, unescape(value)));
    }
    tags.sort();
    let mut values = Vec::new();
    for field in split(fields, ',', true) {
        let (name, text) = cut(field, '=', false)?;
        values.push((unescape(name), value(text)?));
    }
    let time = match time.trim() {
        "" => None,
        time => Some(time.parse::<i64>().ok()?.checked_mul(unit)?),
    };
    Some(Line { measurement, tags, fields: values, time })
}

fn value(text: &str) -> Option<Value> {
    match text {
        "t" | "T" | "true" | "True" | "TRUE" => return Some(Value::Boolean(true)),
        "f" | "F" | "false" | "False" | "FALSE" => return Some(Value::Boolean(false)),
        _ => {}
    }
    if let Some(text) = text.strip_prefix('"') {
        let text = text.strip_suffix('"')?;
        return Some(Value::from(text.replace("\\\"", "\"").replace("\\\\", "\\").as_str()));
    }
    if let Some(whole) = text.strip_suffix('i') {
        return whole.parse().ok().map(Value::Integer);
    }
    if let Some(whole) = text.strip_suffix('u') {
        return whole.parse().ok().map(Value::Unsigned);
    }
    let is_number = |c: char| c.is_ascii_digit() || "+-.eE".contains(c);
    text.parse().ok().filter(|_| text.chars().all(is_number)).map(Value::Float)
}

/// What is before and after the first delimiter that is neither escaped nor quoted.
fn cut(text: &str, mark: char, quotes: bool) -> Option<(&str, &str)> {
    let (mut escaped, mut quoted) = (false, false);
    for (at, c) in text.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' if quotes => quoted = !quoted,
            c if c == mark && !quoted => return Some((&text[..at], &text[at + 1..])),
            _ => {}
        }
    }
    None
}

fn split(mut text: &str, mark: char, quotes: bool) -> Vec<&str> {
    let mut parts = Vec::new();
    while let Some((part, rest)) = cut(text, mark, quotes) {
        parts.push(part);
        text = rest;
    }
    parts.push(text);
    parts
}

/// A backslash counts only before a blank, a comma or an equals sign.
fn unescape(text: &str) -> String {
    text.replace("\\,", ",").replace("\\=", "=").replace("\\ ", " ")
}
