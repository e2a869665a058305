//! Recognises ISO 8601 times in the columns of values, so that they can be stored as timestamps.
//!
//! This check may see every text of a file, so it only compares characters and parses nothing.

/// A date and a time of day. `0` stands for any digit, and `T` also for a space.
const PATTERN: &[u8; 16] = b"0000-00-00T00:00";

/// The whole years that 64 bits of nanoseconds cover. Four digits compare as their numbers do.
const YEARS: std::ops::RangeInclusive<&str> = "1678"..="2261";

/// Whether a text has the form of an ISO 8601 date and time, in a year that 64 bits of nanoseconds
/// cover. It may still be no valid date.
///
/// ```
/// use tidewire_csv::is_iso_time;
///
/// assert!(is_iso_time("2026-05-01 14:00:00.25+02"));
/// assert!(!is_iso_time("2026-05-01") && !is_iso_time("9999-12-31T00:00:00Z"));
/// ```
pub fn is_iso_time(text: &str) -> bool {
    let Some((start, rest)) = text.as_bytes().split_first_chunk::<16>() else { return false };
    let has_pattern = start.iter().zip(PATTERN).all(|(byte, wanted)| match wanted {
        b'0' => byte.is_ascii_digit(),
        b'T' => matches!(byte, b'T' | b' '),
        _ => byte == wanted,
    });
    has_pattern && YEARS.contains(&&text[..4]) && skip_seconds(rest).is_some_and(is_optional_zone)
}

/// Skips `:05` or `:05.25`, if it is there. `None` if the fraction has not one to nine digits.
fn skip_seconds(text: &[u8]) -> Option<&[u8]> {
    match text {
        [b':', b'0'..=b'5', b'0'..=b'9', b'.', fraction @ ..] => {
            let digits = fraction.iter().take_while(|byte| byte.is_ascii_digit()).count();
            (1..=9).contains(&digits).then(|| &fraction[digits..])
        }
        [b':', b'0'..=b'5', b'0'..=b'9', rest @ ..] => Some(rest),
        _ => Some(text),
    }
}

/// Whether a text is empty, `Z`, or an offset such as `+02`, `+0200` or `+02:00`.
fn is_optional_zone(text: &[u8]) -> bool {
    match text {
        [] | [b'Z'] => true,
        [b'+' | b'-', offset @ ..] => match offset {
            [_, _] | [_, _, _, _] => offset.iter().all(u8::is_ascii_digit),
            [h1, h2, b':', m1, m2] => [h1, h2, m1, m2].into_iter().all(u8::is_ascii_digit),
            _ => false,
        },
        _ => false,
    }
}
