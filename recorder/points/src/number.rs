//! Fast number parsing for line protocol and JSON, by hand where that is exact.

use crate::name::word;

/// Whether a byte ends a value.
pub fn is_end(byte: u8) -> bool {
    matches!(byte, b',' | b' ' | b'\n' | b'\r')
}

const POWERS: [f64; 8] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7];

const INTEGER_POWERS: [u64; MAX_DIGITS + 1] = {
    let mut powers = [1; MAX_DIGITS + 1];
    let mut at = 1;
    while at <= MAX_DIGITS {
        powers[at] = 10 * powers[at - 1];
        at += 1;
    }
    powers
};

/// This many digits always fit into 64 bits.
const MAX_DIGITS: usize = 19;

/// Appends digits to `number`, and returns the result and the offset after them. The result is meaningless beyond
/// [`MAX_DIGITS`] digits.
#[inline]
fn digits(bytes: &[u8], mut at: usize, mut number: u64) -> (u64, usize) {
    while let Some(chunk) = bytes.get(at..).and_then(word) {
        let (values, count) = values(chunk);
        if count == 0 {
            return (number, at);
        }
        // Pad with leading zeros.
        let more = join(values << (64 - 8 * count));
        (number, at) = (number.wrapping_mul(INTEGER_POWERS[count]).wrapping_add(more), at + count);
        if count < 8 {
            return (number, at);
        }
    }
    while let Some(digit) = bytes.get(at).map(|byte| byte.wrapping_sub(b'0')).filter(|d| *d < 10) {
        number = number.wrapping_mul(10).wrapping_add(u64::from(digit));
        at += 1;
    }
    (number, at)
}

/// Converts eight bytes to digit values, and counts the leading digits.
#[inline]
fn values(chunk: u64) -> (u64, usize) {
    let values = chunk ^ 0x3030_3030_3030_3030;
    let others = (values.wrapping_add(0x7676_7676_7676_7676) | values) & 0x8080_8080_8080_8080;
    (values, others.trailing_zeros() as usize / 8)
}

/// The value of eight digits (SWAR): neighbours are combined into numbers of two, four and eight.
#[inline]
fn join(digits: u64) -> u64 {
    let pairs = digits.wrapping_mul(10).wrapping_add(digits >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = pairs.wrapping_mul(100).wrapping_add(pairs >> 16) & 0x0000_ffff_0000_ffff;
    fours.wrapping_mul(10_000).wrapping_add(fours >> 32) & 0xffff_ffff
}

/// Up to seven digits, parsed without a branch for each.
struct Short {
    number: u64,
    digits: usize,
    /// The byte after them.
    next: u8,
}

#[inline]
fn short(bytes: &[u8], at: usize) -> Option<Short> {
    let chunk = word(bytes.get(at..)?)?;
    let (values, digits) = values(chunk);
    if digits.wrapping_sub(1) >= 7 {
        return None;
    }
    // Pad with leading zeros.
    let number = join(values << (64 - 8 * digits));
    Some(Short { number, digits, next: (chunk >> (8 * digits)) as u8 })
}

/// A float, the offset after it and the byte there; `None` if there is no valid float.
#[inline]
pub fn float(bytes: &[u8], start: usize) -> Option<(f64, usize, u8)> {
    let Some(Short { number, digits, next }) = short(bytes, start) else {
        return long_float(bytes, start);
    };
    let end = start + digits;
    if next != b'.' {
        return if is_end(next) {
            Some((number as f64, end, next))
        } else {
            any_float(bytes, start)
        };
    }
    let Some(part) = short(bytes, end + 1).filter(|part| is_end(part.next)) else {
        return long_float(bytes, start);
    };
    // Both operands are exact, so the quotient is correctly rounded.
    let number = (number * INTEGER_POWERS[part.digits] + part.number) as f64;
    Some((number / POWERS[part.digits], end + 1 + part.digits, part.next))
}

/// The same with more digits, a sign, or near the end of the text.
#[inline(never)]
fn long_float(bytes: &[u8], start: usize) -> Option<(f64, usize, u8)> {
    let negative = *bytes.get(start)? == b'-';
    let first = start + usize::from(negative);
    let (mut number, mut at) = digits(bytes, first, 0);
    let (mut count, mut decimals) = (at - first, 0);
    if bytes.get(at) == Some(&b'.') {
        let point = at + 1;
        (number, at) = digits(bytes, point, number);
        decimals = at - point;
        count += decimals;
    }
    let next = *bytes.get(at)?;
    if count == 0 || count > MAX_DIGITS || !is_end(next) {
        return any_float(bytes, start);
    }
    let number = divide(number, INTEGER_POWERS[decimals]);
    Some((if negative { -number } else { number }, at, next))
}

/// The correctly rounded quotient.
#[inline]
fn divide(number: u64, by: u64) -> f64 {
    if number == 0 {
        return 0.0;
    }
    // Shifted so that the quotient has 63 or 64 bits. That is more than a float keeps, and the last one is a sticky bit
    // for the remainder, so the conversion rounds correctly.
    let shift = 63 + number.leading_zeros() - by.leading_zeros();
    let shifted = u128::from(number) << shift;
    let (quotient, rest) = (shifted / u128::from(by), shifted % u128::from(by));
    let quotient = quotient as u64 | u64::from(rest > 0);
    quotient as f64 * f64::from_bits(u64::from(1023 - shift) << 52)
}

#[cold]
#[inline(never)]
fn any_float(bytes: &[u8], start: usize) -> Option<(f64, usize, u8)> {
    let len = bytes[start..].iter().position(|byte| is_end(*byte))?;
    let token = &bytes[start..start + len];
    if !token.iter().all(|byte| byte.is_ascii_digit() || b"+-.eE".contains(byte)) {
        return None;
    }
    let number: f64 = std::str::from_utf8(token).ok()?.parse().ok()?;
    number.is_finite().then_some((number, start + len, bytes[start + len]))
}

/// Digits of an unsigned number of at most 64 bits.
#[inline]
fn whole(bytes: &[u8], start: usize) -> Option<(u64, usize)> {
    let (number, end) = digits(bytes, start, 0);
    (end > start && end - start <= MAX_DIGITS).then_some((number, end))
}

/// A signed integer and the offset after it; `None` if it is invalid or needs the slow path.
#[inline]
pub fn signed(bytes: &[u8], start: usize) -> Option<(i64, usize)> {
    let negative = *bytes.get(start)? == b'-';
    let (number, at) = whole(bytes, start + usize::from(negative))?;
    let number = i64::try_from(number).ok()?;
    Some((if negative { -number } else { number }, at))
}

/// An integer field: digits and an `i`.
#[inline]
pub fn integer(bytes: &[u8], start: usize) -> Option<(i64, usize)> {
    let (number, at) = signed(bytes, start)?;
    (*bytes.get(at)? == b'i').then_some((number, at + 1))
}

/// An unsigned field: digits and a `u`.
#[inline]
pub fn unsigned(bytes: &[u8], start: usize) -> Option<(u64, usize)> {
    let (number, at) = whole(bytes, start)?;
    (*bytes.get(at)? == b'u').then_some((number, at + 1))
}

/// Nanoseconds since the Unix epoch from a possibly fractional count of units, and the offset after it.
#[inline]
pub fn since(bytes: &[u8], start: usize, unit: i64) -> Option<(i64, usize)> {
    let (whole, end) = whole(bytes, start)?;
    let whole = i64::try_from(whole).ok()?.checked_mul(unit)?;
    if bytes.get(end) != Some(&b'.') {
        return Some((whole, end));
    }
    let (part, after) = digits(bytes, end + 1, 0);
    let decimals = after - end - 1;
    if !matches!(decimals, 1..=9) {
        return None;
    }
    let part = part * unit as u64 / INTEGER_POWERS[decimals];
    Some((whole.checked_add(part as i64)?, after))
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Literal {
    /// A non-negative integer.
    Whole(u64),
    Negative(i64),
    Float(f64),
}

/// A JSON number and the offset after it; `None` if it is invalid or may continue in the next chunk.
#[inline]
pub fn json(bytes: &[u8], start: usize) -> Option<(Literal, usize)> {
    let Some(Short { number, digits, next }) = short(bytes, start) else {
        return long_json(bytes, start);
    };
    let end = start + digits;
    if digits > 1 && bytes[start] == b'0' || matches!(next, b'e' | b'E') {
        return any_json(bytes, start);
    }
    if next != b'.' {
        return Some((Literal::Whole(number), end));
    }
    match short(bytes, end + 1) {
        Some(part) if !matches!(part.next, b'e' | b'E') => {
            // Both operands are exact, so the quotient is correctly rounded.
            let number = (number * INTEGER_POWERS[part.digits] + part.number) as f64;
            let number = number / POWERS[part.digits];
            Some((Literal::Float(number), end + 1 + part.digits))
        }
        _ => long_json(bytes, start),
    }
}

/// The same with more digits, a sign, or near the end of the text.
#[inline(never)]
fn long_json(bytes: &[u8], start: usize) -> Option<(Literal, usize)> {
    let negative = *bytes.get(start)? == b'-';
    let first = start + usize::from(negative);
    let (number, end) = digits(bytes, first, 0);
    let is_usual = |digits| digits <= MAX_DIGITS && (end == first + 1 || bytes[first] != b'0');
    let next = *bytes.get(end)?;
    if end == first || !is_usual(end - first) || matches!(next, b'e' | b'E') {
        return any_json(bytes, start);
    }
    if next != b'.' {
        let number = match (negative, i64::try_from(number)) {
            (false, _) => Literal::Whole(number),
            (true, Ok(number @ 1..)) => Literal::Negative(-number),
            _ => return any_json(bytes, start),
        };
        return Some((number, end));
    }
    let (number, after) = digits(bytes, end + 1, number);
    let decimals = after - end - 1;
    let next = *bytes.get(after)?;
    if decimals == 0 || !is_usual(after - first - 1) || matches!(next, b'e' | b'E') {
        return any_json(bytes, start);
    }
    let power = INTEGER_POWERS[decimals];
    // If both operands are exact, the quotient is correctly rounded.
    let number =
        if number < 1 << 53 { number as f64 / power as f64 } else { divide(number, power) };
    Some((Literal::Float(if negative { -number } else { number }), after))
}

#[cold]
#[inline(never)]
fn any_json(bytes: &[u8], start: usize) -> Option<(Literal, usize)> {
    let is_part = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
    let len = bytes[start..].iter().position(|byte| !is_part(byte))?;
    let number: serde_json::Number = serde_json::from_slice(&bytes[start..start + len]).ok()?;
    let number = match (number.as_u64(), number.as_i64()) {
        (Some(number), _) => Literal::Whole(number),
        (_, Some(number)) => Literal::Negative(number),
        _ => Literal::Float(number.as_f64().filter(|number| number.is_finite())?),
    };
    Some((number, start + len))
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn floats_are_those_of_the_standard_library() {
        let mut rng = StdRng::seed_from_u64(7);
        let mut texts: Vec<String> = ["0", "-0", "5.", ".5", "+1", "1e3", "-1.5E-2", "007.50"]
            .map(String::from)
            .into_iter()
            .chain(
                ["9007199254740993", "1.7976931348623157e308", "0.1", "123456789012345678901"]
                    .map(String::from),
            )
            .collect();
        for _ in 0..100_000 {
            let digits = rng.random_range(1..22);
            let mut text: String =
                (0..digits).map(|_| char::from(rng.random_range(b'0'..=b'9'))).collect();
            text.insert(rng.random_range(0..=digits), '.');
            texts.push(text);
            texts.push(f64::from_bits(rng.random::<u64>() & !(1 << 62)).to_string());
        }
        for text in texts {
            let line = format!("x={text},");
            let (number, end, _) = float(line.as_bytes(), 2).unwrap_or_else(|| panic!("{text}"));
            assert_eq!(
                (number.to_bits(), end),
                (text.parse::<f64>().unwrap().to_bits(), line.len() - 1),
                "{text}"
            );
        }
        for text in
            ["", "-", ".", "inf", "nan", "1e999", "1i", "1 ", "0x1", "1_0", "--1", "1.2.3", "é"]
        {
            let read = float(format!("{text}\t\n").as_bytes(), 0);
            assert!(read.is_none_or(|(_, end, _)| end < text.len()), "{text}");
        }
    }

    #[test]
    fn numbers_of_json_are_those_of_serde_json() {
        let mut rng = StdRng::seed_from_u64(8);
        let mut texts: Vec<String> = [
            "0",
            "-0",
            "-0.0",
            "00",
            "01",
            "-01",
            "1.",
            ".5",
            "-.5",
            "+1",
            "1e5",
            "1E-7",
            "1.5e+3",
            "1e999",
            "1e",
            "-",
            "",
            "9007199254740993",
            "18446744073709551615",
            "1.2.3",
            "1-2",
            "18446744073709551616",
            "-9223372036854775808",
            "-9223372036854775809",
            "0.1",
            "0.000000000000000000001",
            "123456789012345678.9",
            "9999999999999999999",
        ]
        .map(String::from)
        .into();
        for _ in 0..50_000 {
            let mut text = rng.random::<u64>().to_string();
            text.truncate(rng.random_range(1..=20));
            texts.push(text.clone());
            text.insert(rng.random_range(0..=text.len()), '.');
            texts.push(format!("-{text}"));
            texts.push(f64::from_bits(rng.random::<u64>() & !(1 << 62)).to_string());
        }
        for text in texts {
            let expected = match serde_json::from_str(&text) {
                Ok(serde_json::Value::Number(number)) => Some(number),
                _ => None,
            };
            let found =
                json(format!("{text},").as_bytes(), 0).filter(|(_, end)| *end == text.len());
            let found = found.and_then(|(number, _)| match number {
                Literal::Whole(number) => Some(number.into()),
                Literal::Negative(number) => Some(number.into()),
                Literal::Float(number) => serde_json::Number::from_f64(number),
            });
            assert_eq!(found, expected, "{text}");
        }
        assert_eq!(json(b"12", 0), None, "more digits may follow");
    }

    #[test]
    fn integers_have_64_bits() {
        for (text, number) in [
            ("0", Some(0)),
            ("-5", Some(-5)),
            ("12345678", Some(12_345_678)),
            ("1700000000123456789", Some(1_700_000_000_123_456_789)),
            ("-9223372036854775807", Some(-i64::MAX)),
            ("9223372036854775808", None),
            ("99999999999999999999", None),
            ("00000000000000000000001", None),
            ("-", None),
            ("1234567a", Some(1_234_567)),
            ("12:45678", Some(12)),
            ("12/45678", Some(12)),
        ] {
            let found = signed(format!("{text}\n").as_bytes(), 0).map(|(number, _)| number);
            assert_eq!(found, number, "{text}");
        }
        assert_eq!(integer(b"17i,", 0), Some((17, 3)));
        assert_eq!(integer(b"17u,", 0), None);
        assert_eq!(unsigned(b"17u,", 0), Some((17, 3)));
        assert_eq!(unsigned(b"-1u,", 0), None);
    }
}
