//! Repairs the names of fields in an export of InfluxDB.
//!
//! `influx_inspect` escapes the quotes in a field's name. InfluxDB 1 undoes that, but line protocol
//! has no such escape.

use std::borrow::Cow;

use tidewire_line::{lines, parse};

const ESCAPED_QUOTE: &str = "\\\"";

pub fn has_escaped_quote(text: &[u8]) -> bool {
    // The search for one byte is much faster, and usually settles it.
    text.contains(&b'\\') && text.windows(2).any(|pair| pair == ESCAPED_QUOTE.as_bytes())
}

/// Rewrites whole lines of an export, so that the names of fields are as InfluxDB has them.
///
/// ```
/// let text = tidewire_files::rows::influx::unescape_quotes(br#"pipe 2\"=1i,note="\"" 5"#);
/// assert_eq!(text.trim_ascii(), br#"pipe 2"=1i,note="\"" 5"#);
/// ```
pub fn unescape_quotes(text: &[u8]) -> Cow<'_, [u8]> {
    if !has_escaped_quote(text) {
        return text.into();
    }
    let mut plain = Vec::with_capacity(text.len());
    for line in lines(text) {
        match unescape_field_names(line) {
            Some(rewritten) => plain.extend(rewritten.bytes()),
            None => plain.extend(line),
        }
        plain.push(b'\n');
    }
    plain.into()
}

/// Returns `None` if the line stays as it is. It has to be parsed, since an escaped quote in a
/// string value is valid.
fn unescape_field_names(line: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(line).ok()?;
    let Ok(Some(mut point)) = parse(text) else { return None };
    if !point.fields.iter().any(|(name, _)| name.contains(ESCAPED_QUOTE)) {
        return None;
    }
    for (name, _) in &mut point.fields {
        *name = name.replace(ESCAPED_QUOTE, "\"").into();
    }
    Some(point.to_string())
}
