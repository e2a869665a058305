//! A small parser of line protocol (`measurement,tag=a field=1 time`), which fills test databases.

use tidewire_influxql::Value;

/// One point.
#[derive(Clone, Debug)]
pub struct Line {
    pub measurement: String,
    pub tags: Vec<(String, String)>,
    pub fields: Vec<(String, Value)>,
    pub time: Option<i64>,
}

/// Whether double quotes protect a delimiter. They do so only among the fields.
#[derive(Clone, Copy, PartialEq)]
enum Quotes {
    Protect,
    Ignored,
}

/// Parses a text whose timestamps count `unit` nanoseconds each. Invalid lines are left out.
pub fn read(text: &str, unit: i64) -> Vec<Line> {
    text.lines().filter_map(|line| read_line(line, unit)).collect()
}

fn read_line(line: &str, unit: i64) -> Option<Line> {
    let line = line.trim_start();
    if line.is_empty() || line.starts_with('#') {
        return None;
    }
    let (key, rest) = split_once(line, ' ', Quotes::Ignored)?;
    let rest = rest.trim_start();
    let (fields, time) = split_once(rest, ' ', Quotes::Protect).unwrap_or((rest, ""));

    let mut parts = split(key, ',', Quotes::Ignored);
    let measurement = unescape(parts.remove(0));
    let mut tags = Vec::new();
    for part in parts {
        let (name, value) = split_once(part, '=', Quotes::Ignored)?;
        let name = unescape(name);
        if value.is_empty() || tags.iter().any(|(known, _)| *known == name) {
            return None;
        }
        tags.push((name, unescape(value)));
    }
    tags.sort();

    let mut values = Vec::new();
    for field in split(fields, ',', Quotes::Protect) {
        let (name, text) = split_once(field, '=', Quotes::Ignored)?;
        values.push((unescape(name), parse_value(text)?));
    }

    let time = match time.trim() {
        "" => None,
        time => Some(time.parse::<i64>().ok()?.checked_mul(unit)?),
    };
    Some(Line { measurement, tags, fields: values, time })
}

fn parse_value(text: &str) -> Option<Value> {
    match text {
        "t" | "T" | "true" | "True" | "TRUE" => return Some(Value::Boolean(true)),
        "f" | "F" | "false" | "False" | "FALSE" => return Some(Value::Boolean(false)),
        _ => {}
    }
    if let Some(text) = text.strip_prefix('"') {
        let text = text.strip_suffix('"')?;
        return Some(Value::from(text.replace("\\\"", "\"").replace("\\\\", "\\").as_str()));
    }
    if let Some(digits) = text.strip_suffix('i') {
        return digits.parse().ok().map(Value::Integer);
    }
    if let Some(digits) = text.strip_suffix('u') {
        return digits.parse().ok().map(Value::Unsigned);
    }

    // Rust would also parse `inf` and `NaN`, which line protocol does not have.
    if !text.chars().all(|c| c.is_ascii_digit() || "+-.eE".contains(c)) {
        return None;
    }
    text.parse().ok().map(Value::Float)
}

/// Splits a text at the first delimiter that is neither escaped nor protected by quotes.
fn split_once(text: &str, delimiter: char, quotes: Quotes) -> Option<(&str, &str)> {
    let mut escaped = false;
    let mut quoted = false;
    for (offset, c) in text.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' if quotes == Quotes::Protect => quoted = !quoted,
            c if c == delimiter && !quoted => return Some((&text[..offset], &text[offset + 1..])),
            _ => {}
        }
    }
    None
}

fn split(mut text: &str, delimiter: char, quotes: Quotes) -> Vec<&str> {
    let mut parts = Vec::new();
    while let Some((part, rest)) = split_once(text, delimiter, quotes) {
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
