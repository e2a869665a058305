//! Fast number parsing for line protocol, JSON and CSV.
//!
//! Each parser takes the whole input and the offset of a number, and returns the number with the
//! offset after it. Digits are converted eight at a time within one `u64` (SWAR).
//!
//! [`float`] (line protocol) and [`json`] (also used for CSV) each have three tiers, which all
//! round correctly:
//!
//! 1. inlined code reads numbers with up to seven digits on each side of the point;
//! 2. `long_…` reads up to 19 digits, also near the end of the input;
//! 3. `library_…` hands the rest, such as exponents, to the standard library or to `serde_json`.

use crate::name::read_word;

/// Whether a byte ends a field's value in line protocol.
pub fn ends_value(byte: u8) -> bool {
    matches!(byte, b',' | b' ' | b'\n' | b'\r')
}

const FLOAT_POWERS_OF_TEN: [f64; 8] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7];

const POWERS_OF_TEN: [u64; MAX_DIGITS + 1] = {
    let mut powers = [1; MAX_DIGITS + 1];
    let mut exponent = 1;
    while exponent <= MAX_DIGITS {
        powers[exponent] = 10 * powers[exponent - 1];
        exponent += 1;
    }
    powers
};

/// Integers up to this one are exactly representable as floats.
pub const MAX_EXACT_INTEGER: u64 = 1 << 53;

/// This many digits always fit into 64 bits.
const MAX_DIGITS: usize = 19;

/// Appends digits to `number`, and returns the result and the offset after them. The result is
/// meaningless beyond [`MAX_DIGITS`] digits.
#[inline]
fn append_digits(bytes: &[u8], mut offset: usize, mut number: u64) -> (u64, usize) {
    while let Some(chunk) = bytes.get(offset..).and_then(read_word) {
        let (values, count) = digit_values(chunk);
        if count == 0 {
            return (number, offset);
        }
        // The shift drops the bytes after the digits, and pads with leading zeros.
        let appended = combine_digits(values << (64 - 8 * count));
        number = number.wrapping_mul(POWERS_OF_TEN[count]).wrapping_add(appended);
        offset += count;
        if count < 8 {
            return (number, offset);
        }
    }

    // Less than a word is left.
    while let Some(digit @ b'0'..=b'9') = bytes.get(offset) {
        number = number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
        offset += 1;
    }
    (number, offset)
}

/// Converts eight bytes to digit values, and counts the leading digits.
#[inline]
fn digit_values(chunk: u64) -> (u64, usize) {
    // This maps '0'..='9' to 0..=9, and every other byte to 10 or more.
    let values = chunk ^ 0x3030_3030_3030_3030;
    // Adding 0x76 takes 10 to 0x80, so the top bit of a byte marks a non-digit.
    let non_digits = (values.wrapping_add(0x7676_7676_7676_7676) | values) & 0x8080_8080_8080_8080;
    (values, non_digits.trailing_zeros() as usize / 8)
}

/// The value of eight digits (SWAR): neighbours are combined into numbers of two, four and eight.
#[inline]
fn combine_digits(digits: u64) -> u64 {
    let pairs = digits.wrapping_mul(10).wrapping_add(digits >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = pairs.wrapping_mul(100).wrapping_add(pairs >> 16) & 0x0000_ffff_0000_ffff;
    fours.wrapping_mul(10_000).wrapping_add(fours >> 32) & 0xffff_ffff
}

/// A run of one to seven digits, which fits into one word together with the byte after it.
struct ShortDigits {
    number: u64,
    /// How many digits there are.
    digits: usize,
    /// The byte after the digits.
    next: u8,
}

/// Parses one to seven digits without a branch for each. Returns `None` if there are none or more,
/// or if fewer than eight bytes are left.
#[inline]
fn short_digits(bytes: &[u8], offset: usize) -> Option<ShortDigits> {
    let chunk = read_word(bytes.get(offset..)?)?;
    let (values, digits) = digit_values(chunk);
    // Zero wraps around, so one comparison checks both bounds.
    if digits.wrapping_sub(1) >= 7 {
        return None;
    }
    // The shift drops the bytes after the digits, and pads with leading zeros.
    let number = combine_digits(values << (64 - 8 * digits));
    Some(ShortDigits { number, digits, next: (chunk >> (8 * digits)) as u8 })
}

/// Parses a float of line protocol. Returns it, the offset after it and the byte there, or `None`
/// if there is no valid float.
#[inline]
pub fn float(bytes: &[u8], start: usize) -> Option<(f64, usize, u8)> {
    short_float(bytes, start).or_else(|| long_float(bytes, start))
}

/// The first tier of [`float`].
#[inline(always)]
fn short_float(bytes: &[u8], start: usize) -> Option<(f64, usize, u8)> {
    let (is_negative, digits_start) = sign(bytes, start)?;
    let ShortDigits { number, digits, next } = short_digits(bytes, digits_start)?;
    let end = digits_start + digits;
    if next != b'.' {
        return ends_value(next).then_some((with_sign(number as f64, is_negative), end, next));
    }

    let fraction = short_digits(bytes, end + 1).filter(|fraction| ends_value(fraction.next))?;
    let number = with_sign(with_fraction(number, &fraction), is_negative);
    Some((number, end + 1 + fraction.digits, fraction.next))
}

/// Whether a number begins with a minus, and where its digits do.
#[inline(always)]
fn sign(bytes: &[u8], start: usize) -> Option<(bool, usize)> {
    let is_negative = *bytes.get(start)? == b'-';
    Some((is_negative, start + usize::from(is_negative)))
}

/// Sets the sign bit without a branch, which readings around zero would mispredict half the time.
#[inline(always)]
fn with_sign(magnitude: f64, is_negative: bool) -> f64 {
    f64::from_bits(magnitude.to_bits() | u64::from(is_negative) << 63)
}

/// Returns `whole.fraction`, where each part has at most seven digits.
#[inline(always)]
fn with_fraction(whole: u64, fraction: &ShortDigits) -> f64 {
    // x86-64 converts a signed integer in one instruction, and an unsigned one in six.
    let mantissa = (whole * POWERS_OF_TEN[fraction.digits] + fraction.number) as i64;
    // Both operands of the division are exact, so the quotient is correctly rounded.
    mantissa as f64 / FLOAT_POWERS_OF_TEN[fraction.digits]
}

/// The second tier of [`float`].
#[inline(never)]
fn long_float(bytes: &[u8], start: usize) -> Option<(f64, usize, u8)> {
    let (is_negative, digits_start) = sign(bytes, start)?;
    let (mut mantissa, mut offset) = append_digits(bytes, digits_start, 0);
    let mut digit_count = offset - digits_start;
    let mut decimals = 0;
    if bytes.get(offset) == Some(&b'.') {
        let fraction_start = offset + 1;
        (mantissa, offset) = append_digits(bytes, fraction_start, mantissa);
        decimals = offset - fraction_start;
        digit_count += decimals;
    }
    let next = *bytes.get(offset)?;
    if digit_count == 0 || digit_count > MAX_DIGITS || !ends_value(next) {
        return library_float(bytes, start);
    }

    let number = divide(mantissa, POWERS_OF_TEN[decimals]);
    Some((with_sign(number, is_negative), offset, next))
}

/// Returns the correctly rounded quotient, even if a float cannot hold `number` exactly.
#[inline]
fn divide(number: u64, divisor: u64) -> f64 {
    if number == 0 {
        return 0.0;
    }

    // The shift gives the quotient 63 or 64 bits. That is more than a float keeps, and the last one
    // is a sticky bit for the remainder, so the conversion rounds correctly.
    let shift = 63 + number.leading_zeros() - divisor.leading_zeros();
    let shifted = u128::from(number) << shift;
    let quotient = shifted / u128::from(divisor);
    let remainder = shifted % u128::from(divisor);
    let quotient = quotient as u64 | u64::from(remainder > 0);

    // This is 2^-shift: a float's exponent has a bias of 1023 and begins at bit 52.
    let scale = f64::from_bits(u64::from(1023 - shift) << 52);
    quotient as f64 * scale
}

fn is_number_byte(byte: &u8) -> bool {
    byte.is_ascii_digit() || b"+-.eE".contains(byte)
}

/// The last tier of [`float`].
#[cold]
#[inline(never)]
fn library_float(bytes: &[u8], start: usize) -> Option<(f64, usize, u8)> {
    let len = bytes[start..].iter().position(|byte| ends_value(*byte))?;
    let token = &bytes[start..start + len];
    if !token.iter().all(is_number_byte) {
        return None;
    }
    let number: f64 = std::str::from_utf8(token).ok()?.parse().ok()?;
    number.is_finite().then_some((number, start + len, bytes[start + len]))
}

/// Parses one to [`MAX_DIGITS`] digits without a sign.
#[inline]
fn magnitude(bytes: &[u8], start: usize) -> Option<(u64, usize)> {
    let (number, end) = append_digits(bytes, start, 0);
    (end > start && end - start <= MAX_DIGITS).then_some((number, end))
}

/// A signed integer and the offset after it; `None` if it is invalid or needs the slow path.
#[inline]
pub fn signed(bytes: &[u8], start: usize) -> Option<(i64, usize)> {
    let (is_negative, digits_start) = sign(bytes, start)?;
    let (number, offset) = magnitude(bytes, digits_start)?;
    let number = i64::try_from(number).ok()?;
    Some((if is_negative { -number } else { number }, offset))
}

/// An integer field: digits and an `i`.
#[inline]
pub fn integer(bytes: &[u8], start: usize) -> Option<(i64, usize)> {
    let (number, offset) = signed(bytes, start)?;
    (*bytes.get(offset)? == b'i').then_some((number, offset + 1))
}

/// An unsigned field: digits and a `u`.
#[inline]
pub fn unsigned(bytes: &[u8], start: usize) -> Option<(u64, usize)> {
    let (number, offset) = magnitude(bytes, start)?;
    (*bytes.get(offset)? == b'u').then_some((number, offset + 1))
}

/// Parses a count of units since the Unix epoch, with up to nine decimals, into nanoseconds. `unit`
/// is the length of a unit in nanoseconds.
#[inline]
pub fn epoch_time(bytes: &[u8], start: usize, unit: i64) -> Option<(i64, usize)> {
    let (whole, end) = magnitude(bytes, start)?;
    let whole = i64::try_from(whole).ok()?.checked_mul(unit)?;
    if bytes.get(end) != Some(&b'.') {
        return Some((whole, end));
    }
    let (fraction, after) = append_digits(bytes, end + 1, 0);
    let decimals = after - end - 1;
    if !matches!(decimals, 1..=9) {
        return None;
    }
    let fraction = fraction * unit as u64 / POWERS_OF_TEN[decimals];
    Some((whole.checked_add(fraction as i64)?, after))
}

/// A number from JSON or CSV. These formats do not say which type it should be stored as.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Literal {
    /// A non-negative integer.
    Whole(u64),
    Negative(i64),
    Float(f64),
}

impl Literal {
    /// Converts a number of `serde_json`, unless it is too large for a float.
    pub(crate) fn from_json(number: &serde_json::Number) -> Option<Self> {
        if let Some(whole) = number.as_u64() {
            return Some(Self::Whole(whole));
        }
        if let Some(negative) = number.as_i64() {
            return Some(Self::Negative(negative));
        }
        number.as_f64().filter(|float| float.is_finite()).map(Self::Float)
    }
}

/// A JSON number and the offset after it; `None` if it is invalid or may continue in the next
/// chunk.
#[inline]
pub fn json(bytes: &[u8], start: usize) -> Option<(Literal, usize)> {
    let (is_negative, digits_start) = sign(bytes, start)?;
    let Some(ShortDigits { number, digits, next }) = short_digits(bytes, digits_start) else {
        return long_json(bytes, start);
    };
    let end = digits_start + digits;
    // JSON forbids leading zeros, so the library will reject such a number.
    let has_leading_zero = digits > 1 && bytes[digits_start] == b'0';
    if has_leading_zero || matches!(next, b'e' | b'E') {
        return library_json(bytes, start);
    }
    if next != b'.' {
        return if is_negative {
            long_json(bytes, start)
        } else {
            Some((Literal::Whole(number), end))
        };
    }
    match short_digits(bytes, end + 1) {
        Some(fraction) if !matches!(fraction.next, b'e' | b'E') => {
            let number = with_sign(with_fraction(number, &fraction), is_negative);
            Some((Literal::Float(number), end + 1 + fraction.digits))
        }
        _ => long_json(bytes, start),
    }
}

/// The second tier of [`json`].
#[inline(never)]
fn long_json(bytes: &[u8], start: usize) -> Option<(Literal, usize)> {
    let (is_negative, digits_start) = sign(bytes, start)?;
    let (whole, whole_end) = append_digits(bytes, digits_start, 0);
    let whole_digits = whole_end - digits_start;
    let next = *bytes.get(whole_end)?;
    let has_leading_zero = whole_digits > 1 && bytes[digits_start] == b'0';
    if !matches!(whole_digits, 1..=MAX_DIGITS) || has_leading_zero || matches!(next, b'e' | b'E') {
        return library_json(bytes, start);
    }

    if next != b'.' {
        let integer = match (is_negative, i64::try_from(whole)) {
            (false, _) => Literal::Whole(whole),
            (true, Ok(magnitude @ 1..)) => Literal::Negative(-magnitude),
            // The library decides about `-0` and about numbers below `-i64::MAX`.
            _ => return library_json(bytes, start),
        };
        return Some((integer, whole_end));
    }

    let (mantissa, end) = append_digits(bytes, whole_end + 1, whole);
    let decimals = end - whole_end - 1;
    let next = *bytes.get(end)?;
    if decimals == 0 || whole_digits + decimals > MAX_DIGITS || matches!(next, b'e' | b'E') {
        return library_json(bytes, start);
    }

    Some((Literal::Float(with_sign(scale_down(mantissa, decimals), is_negative)), end))
}

/// Returns `mantissa` with its last `decimals` digits behind the point.
#[inline]
fn scale_down(mantissa: u64, decimals: usize) -> f64 {
    let power = POWERS_OF_TEN[decimals];
    // If both operands are exact, the quotient is correctly rounded.
    if mantissa < MAX_EXACT_INTEGER {
        mantissa as f64 / power as f64
    } else {
        divide(mantissa, power)
    }
}

/// A number such as `-12,5`, and the offset after it. The caller checks what follows there.
#[inline]
pub fn with_decimal_comma(bytes: &[u8], start: usize) -> Option<(Literal, usize)> {
    let (is_negative, digits_start) = sign(bytes, start)?;
    let (whole, whole_end) = magnitude(bytes, digits_start)?;
    if *bytes.get(whole_end)? != b',' {
        return json(bytes, start).filter(|(_, end)| *end == whole_end);
    }

    let (mantissa, end) = append_digits(bytes, whole_end + 1, whole);
    let decimals = end - whole_end - 1;
    if decimals == 0 || whole_end - digits_start + decimals > MAX_DIGITS {
        return None;
    }
    Some((Literal::Float(with_sign(scale_down(mantissa, decimals), is_negative)), end))
}

/// The last tier of [`json`].
#[cold]
#[inline(never)]
fn library_json(bytes: &[u8], start: usize) -> Option<(Literal, usize)> {
    let len = bytes[start..].iter().position(|byte| !is_number_byte(byte))?;
    let number: serde_json::Number = serde_json::from_slice(&bytes[start..start + len]).ok()?;
    Some((Literal::from_json(&number)?, start + len))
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
            texts.push(format!("-{text}"));
            texts.push(text);
            texts.push(f64::from_bits(rng.random::<u64>() & !(1 << 62)).to_string());
        }
        for text in texts {
            let expected = (text.parse::<f64>().unwrap().to_bits(), 2 + text.len(), b',');
            // The first tier reads whole words, so it needs more bytes after the number.
            for line in [format!("x={text},"), format!("x={text},another=1")] {
                let found = float(line.as_bytes(), 2);
                let found = found.map(|(number, end, next)| (number.to_bits(), end, next));
                assert_eq!(found, Some(expected), "{line}");
            }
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
            // The first tier reads whole words, so it needs more bytes after the number.
            let found = json(format!("{text},\"another\":1").as_bytes(), 0);
            assert_eq!(found, json(format!("{text},").as_bytes(), 0), "{text}");
            let found = found.filter(|(_, end)| *end == text.len());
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
