//! Recognises further columns of times. It sees every text of a file, so it only compares characters.

/// A date and a time of day. `0` stands for any digit, and `T` also for a space.
const PATTERN: &[u8; 16] = b"0000-00-00T00:00";

/// Whether a text has the form of an ISO 8601 date and time, in a year that 64 bits of nanoseconds cover. It may still be no valid date.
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
    has_pattern && ("1678"..="2261").contains(&&text[..4]) && is_seconds_and_zone(rest)
}

fn is_seconds_and_zone(rest: &[u8]) -> bool {
    let zone = match rest {
        [b':', b'0'..=b'5', b'0'..=b'9', b'.', fraction @ ..] => {
            let digits = fraction.iter().take_while(|byte| byte.is_ascii_digit()).count();
            if !(1..=9).contains(&digits) {
                return false;
            }
            &fraction[digits..]
        }
        [b':', b'0'..=b'5', b'0'..=b'9', zone @ ..] => zone,
        zone => zone,
    };
    match zone {
        [] | [b'Z'] => true,
        [b'+' | b'-', offset @ ..] => match offset {
            [_, _] | [_, _, _, _] => offset.iter().all(u8::is_ascii_digit),
            [a, b, b':', c, d] => [a, b, c, d].into_iter().all(u8::is_ascii_digit),
            _ => false,
        },
        _ => false,
    }
}
