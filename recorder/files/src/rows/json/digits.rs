//! Finds the numbers of a JSON text as they are written, since the parser rounds them to doubles.

use std::ops::Range;

use serde_json::Value as Json;
use tidewire_csv::Precision;

use crate::rows::conflicts::FLOAT_DIGITS;

/// Yields the byte range of each number in a valid JSON text.
fn number_ranges(text: &str) -> impl Iterator<Item = Range<usize>> {
    let bytes = text.as_bytes();
    std::iter::successors(next_number(bytes, 0), |previous| next_number(bytes, previous.end))
}

/// Finds the next number from an `offset` that is not inside a string.
#[inline]
fn next_number(bytes: &[u8], mut offset: usize) -> Option<Range<usize>> {
    let mut is_in_string = false;
    loop {
        match *bytes.get(offset)? {
            b'"' => is_in_string = !is_in_string,
            // The escaped byte is skipped, since it may be a quote.
            b'\\' if is_in_string => offset += 1,
            b'-' | b'0'..=b'9' if !is_in_string => break,
            _ => {}
        }
        offset += 1;
    }

    let is_part = |byte: &&u8| matches!(byte, b'-' | b'+' | b'.' | b'e' | b'E' | b'0'..=b'9');
    let length = bytes[offset..].iter().take_while(is_part).count();
    Some(offset..offset + length)
}

/// Whether a number loses digits in the parser, which keeps integers of 64 bits.
pub fn is_rounded(number: &str, precision: &mut Precision) -> bool {
    number.parse::<i64>().is_err()
        && number.parse::<u64>().is_err()
        && precision.is_lost(number, '.')
}

/// Whether some number of a valid JSON text loses digits in the parser.
pub fn has_rounded_number(text: &str, precision: &mut Precision) -> bool {
    number_ranges(text)
        .any(|range| range.len() > usize::from(FLOAT_DIGITS) && is_rounded(&text[range], precision))
}

/// Parses a valid JSON text with each number as a string.
pub fn as_written(text: &str) -> Option<Json> {
    let mut quoted = String::with_capacity(text.len() * 2);
    let mut copied_until = 0;
    for range in number_ranges(text) {
        quoted.extend([&text[copied_until..range.start], "\"", &text[range.clone()], "\""]);
        copied_until = range.end;
    }
    quoted.push_str(&text[copied_until..]);
    serde_json::from_str(&quoted).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_strings_stay_as_they_are() {
        let text = r#"{"a\"1": -1.50e+2, "b\\": [0.10, "2", true], "é": {"c": 7}}"#;
        let expected = r#"{"a\"1":"-1.50e+2","b\\":["0.10","2",true],"é":{"c":"7"}}"#;
        assert_eq!(as_written(text).unwrap().to_string(), expected);
    }
}
