//! Numbers as people and spreadsheets write them: `1234.5`, `1.234,5`, `1 234,5`, `1'234.5`.
//!
//! A point or a comma may be the decimal sign or separate thousands. [`shape`] says which readings
//! one cell allows; once the column has settled its decimal sign, [`value`] reads the cell.

use crate::precision::KEPT_DIGITS;

/// Units that may follow their number without a space.
const UNIT_SYMBOLS: [char; 3] = ['%', '‰', '°'];

/// A longer word behind a number is not taken as a unit.
const MAX_UNIT_CHARS: usize = 8;

/// Which decimal signs a cell allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NumberShape {
    /// The number has neither a point nor a comma.
    Whole,
    /// The decimal sign must be the point: `1.5` or `1,234,567`.
    Point,
    /// The decimal sign must be the comma: `1,5` or `1.234.567`.
    Comma,
    /// The point may be the decimal sign or separate thousands: `1.234`.
    EitherPoint,
    /// The comma may be the decimal sign or separate thousands: `1,234`.
    EitherComma,
}

/// Spaces and apostrophes can separate thousands, but are never a decimal sign.
const fn is_spacer(c: char) -> bool {
    matches!(c, ' ' | '\u{a0}' | '\u{2009}' | '\u{202f}' | '\'' | '’')
}

/// Whether a text has nothing but digits. The empty text passes.
pub(crate) fn all_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

pub(crate) fn has_digit(text: &str) -> bool {
    text.bytes().any(|byte| byte.is_ascii_digit())
}

/// How many digits a text begins with.
pub(crate) fn leading_digits(text: &str) -> usize {
    text.bytes().take_while(u8::is_ascii_digit).count()
}

/// What kind of number the cell is, if it is one.
pub(crate) fn shape(cell: &str) -> Option<NumberShape> {
    let cell = cell.trim();
    if all_digits(cell) {
        return (!cell.is_empty()).then_some(NumberShape::Whole);
    }
    if let Some(shape) = common_shape(cell.as_bytes()) {
        return Some(shape);
    }

    if !cell.bytes().all(may_be_in_number) {
        return None;
    }

    let unsigned = cell.strip_prefix(['+', '-', '−']).unwrap_or(cell);
    let mantissa = without_exponent(unsigned)?;
    let has_exponent = mantissa.len() < unsigned.len();
    mantissa_shape(mantissa, has_exponent)
}

/// Turns most words and times away cheaply. Some spacers and one minus are not ASCII.
fn may_be_in_number(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'+'..=b'.' | b'e' | b'E' | b' ' | b'\'' | 0x80..)
}

/// A shortcut for `-12`, `12.5` and `12,5`, as most numbers are written. `None` decides nothing.
fn common_shape(cell: &[u8]) -> Option<NumberShape> {
    let unsigned = cell.strip_prefix(b"-").unwrap_or(cell);
    let digits = unsigned.iter().take_while(|byte| byte.is_ascii_digit()).count();
    match unsigned.split_at(digits) {
        ([], _) => None,
        (_, []) => Some(NumberShape::Whole),
        (whole, [b'.', fraction @ ..]) if fraction.iter().all(u8::is_ascii_digit) => {
            let is_ambiguous = may_be_thousands(whole, fraction);
            Some(if is_ambiguous { NumberShape::EitherPoint } else { NumberShape::Point })
        }
        (whole, [b',', fraction @ ..]) if fraction.iter().all(u8::is_ascii_digit) => {
            let is_ambiguous = may_be_thousands(whole, fraction);
            Some(if is_ambiguous { NumberShape::EitherComma } else { NumberShape::Comma })
        }
        _ => None,
    }
}

/// A shortcut for the [`value`] of a cell that has only a minus, a few digits and the `decimal`
/// sign. `None` decides nothing.
pub(crate) fn common_value(cell: &str, decimal: char) -> Option<f64> {
    let unsigned = cell.strip_prefix('-').unwrap_or(cell);
    if unsigned.len() > KEPT_DIGITS || !unsigned.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }

    let mut mantissa = 0_i64;
    let mut divisor = None;
    for byte in unsigned.bytes() {
        if byte.is_ascii_digit() {
            mantissa = 10 * mantissa + i64::from(byte - b'0');
            divisor = divisor.map(|divisor: i64| 10 * divisor);
        } else if char::from(byte) == decimal && divisor.is_none() {
            divisor = Some(1);
        } else {
            return None;
        }
    }
    // Both operands are exact, so the quotient is correctly rounded.
    let magnitude = mantissa as f64 / divisor.unwrap_or(1) as f64;
    Some(if unsigned.len() < cell.len() { -magnitude } else { magnitude })
}

/// What precedes the exponent, if there is one. `None` if the exponent is malformed.
fn without_exponent(number: &str) -> Option<&str> {
    let Some((mantissa, exponent)) = number.split_once(['e', 'E']) else { return Some(number) };
    let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    (!digits.is_empty() && all_digits(digits)).then_some(mantissa)
}

/// The shape of digits with any points and commas ("marks") between them.
fn mantissa_shape(mantissa: &str, has_exponent: bool) -> Option<NumberShape> {
    let Some(last_mark) = mantissa.bytes().rposition(|byte| matches!(byte, b'.' | b',')) else {
        return is_integer(mantissa).then_some(NumberShape::Whole);
    };
    let whole = &mantissa[..last_mark];
    let fraction = &mantissa[last_mark + 1..];
    if !all_digits(fraction) {
        return None;
    }

    let last_is_point = mantissa[last_mark..].starts_with('.');
    let count = |mark: u8| mantissa.bytes().filter(|byte| *byte == mark).count();
    match (count(b'.'), count(b',')) {
        (1, 0) | (0, 1) => {
            let is_valid = if whole.is_empty() { !fraction.is_empty() } else { is_integer(whole) };
            let is_ambiguous =
                !has_exponent && may_be_thousands(whole.as_bytes(), fraction.as_bytes());
            is_valid.then_some(match (last_is_point, is_ambiguous) {
                (true, false) => NumberShape::Point,
                (true, true) => NumberShape::EitherPoint,
                (false, false) => NumberShape::Comma,
                (false, true) => NumberShape::EitherComma,
            })
        }
        // A mark that repeats separates thousands, so the other one is the decimal sign.
        (_, 0) => is_grouped_by(mantissa, '.').then_some(NumberShape::Comma),
        (0, _) => is_grouped_by(mantissa, ',').then_some(NumberShape::Point),
        // Where both occur, the last one is the decimal sign.
        _ if last_is_point => is_grouped_by(whole, ',').then_some(NumberShape::Point),
        _ => is_grouped_by(whole, '.').then_some(NumberShape::Comma),
    }
}

/// Whether a single mark between these digits could separate thousands.
fn may_be_thousands(before: &[u8], after: &[u8]) -> bool {
    after.len() == 3 && matches!(before.len(), 1..=3) && before[0] != b'0'
}

/// Whether a text is digits, perhaps with spaces or apostrophes between thousands.
fn is_integer(text: &str) -> bool {
    match text.chars().find(|c| is_spacer(*c)) {
        Some(spacer) => is_grouped_by(text, spacer),
        None => !text.is_empty() && all_digits(text),
    }
}

/// Whether a text is digits with `mark` between all thousands.
fn is_grouped_by(text: &str, mark: char) -> bool {
    text.split([mark]).enumerate().all(|(index, group)| {
        let min_digits = if index == 0 { 1 } else { 3 };
        (min_digits..=3).contains(&group.len()) && all_digits(group)
    })
}

/// The number and the unit of `4.25 bar`, `45%` or `21°C`. Letters directly after a number make it
/// a code, such as `12A`.
pub(crate) fn split_unit(cell: &str) -> Option<(&str, &str)> {
    let cell = cell.trim();
    let unit_start = cell.find(|c: char| c.is_alphabetic() || UNIT_SYMBOLS.contains(&c))?;
    let (number, unit) = cell.split_at(unit_start);

    let is_apart = number.ends_with(is_spacer) || unit.starts_with(UNIT_SYMBOLS);
    // The only digits that end a unit are the powers in `m2` and `m3`.
    let is_unit = unit.chars().count() <= MAX_UNIT_CHARS
        && !unit.contains(char::is_whitespace)
        && !unit.ends_with(|c: char| c.is_ascii_digit() && !matches!(c, '2' | '3'));
    (is_apart && is_unit && shape(number).is_some()).then(|| (number.trim_end(), unit))
}

/// The value of a cell that has a [`shape`]. `decimal` is `.` or `,`.
pub(crate) fn value(cell: &str, decimal: char) -> Option<f64> {
    let cell = cell.trim();
    let fits = match shape(cell)? {
        NumberShape::Whole | NumberShape::EitherPoint | NumberShape::EitherComma => true,
        NumberShape::Point => decimal == '.',
        NumberShape::Comma => decimal == ',',
    };
    if !fits {
        return None;
    }
    if decimal == '.'
        && let Ok(value) = cell.parse()
    {
        return Some(value);
    }
    normalize(cell, decimal).parse().ok()
}

/// A number without digit grouping, and with a point as its decimal sign.
pub(crate) fn normalize(cell: &str, decimal: char) -> String {
    cell.chars()
        .filter_map(|c| match c {
            '−' => Some('-'),
            c if c == decimal => Some('.'),
            '.' | ',' => None,
            c if is_spacer(c) => None,
            c => Some(c),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_shows_its_decimal_sign_or_not() {
        for (cell, right) in [
            ("12", Some(NumberShape::Whole)),
            (" -3 ", Some(NumberShape::Whole)),
            ("1 234 567", Some(NumberShape::Whole)),
            ("1.5", Some(NumberShape::Point)),
            ("0.125", Some(NumberShape::Point)),
            (".5", Some(NumberShape::Point)),
            ("5.", Some(NumberShape::Point)),
            ("1234.567", Some(NumberShape::Point)),
            ("1.234e5", Some(NumberShape::Point)),
            ("1,234,567", Some(NumberShape::Point)),
            ("1'234.5", Some(NumberShape::Point)),
            ("1,234.5", Some(NumberShape::Point)),
            ("1,5", Some(NumberShape::Comma)),
            ("0,125", Some(NumberShape::Comma)),
            ("1.234.567", Some(NumberShape::Comma)),
            ("1\u{202f}234,5", Some(NumberShape::Comma)),
            ("−1.234,5", Some(NumberShape::Comma)),
            ("1.234", Some(NumberShape::EitherPoint)),
            ("-12,345", Some(NumberShape::EitherComma)),
            ("", None),
            ("-", None),
            (".", None),
            ("1.2.3", None),
            ("12,34,56", None),
            ("1 2", None),
            ("--1", None),
            ("e5", None),
            ("1e", None),
            ("10.0.0.1", None),
            ("5 V", None),
            ("1,234,5.6", None),
            ("1.5.2,3", None),
        ] {
            assert_eq!(shape(cell), right, "{cell}");
        }
    }

    #[test]
    fn a_unit_stands_apart_from_its_number() {
        for (cell, right) in [
            ("4.25 bar", Some(("4.25", "bar"))),
            ("-45%", Some(("-45", "%"))),
            ("1.024,5 m³/h", Some(("1.024,5", "m³/h"))),
            ("21°C", Some(("21", "°C"))),
            ("12A", None),
            ("1.5e3", None),
            ("12 Main Street", None),
            ("3 x 5", None),
            ("%", None),
            ("idle", None),
        ] {
            assert_eq!(split_unit(cell), right, "{cell}");
        }
    }

    #[test]
    fn the_shortcuts_agree_with_the_general_rules() {
        let mut shortened = 0;
        for number in (0..200_000_u64).map(|index| index.pow(3) / 7) {
            let mut digits = number.to_string();
            let mark = [".", ",", ""][number as usize % 3];
            digits.insert_str(number as usize % 11 % (digits.len() + 1), mark);
            let cell = format!("{}{digits}", ["", "-"][number as usize % 2]);

            if let Some(shape) = common_shape(cell.as_bytes()) {
                assert_eq!(Some(shape), mantissa_shape(&digits, false), "{cell}");
            }
            for decimal in ['.', ','] {
                let Some(short) = common_value(&cell, decimal) else { continue };
                assert_eq!(
                    Some(short.to_bits()),
                    value(&cell, decimal).map(f64::to_bits),
                    "{cell}"
                );
                shortened += 1;
            }
        }
        assert!(shortened > 100_000, "{shortened}");
    }

    #[test]
    fn the_sign_decides_the_value() {
        for (cell, point, comma) in [
            ("12", Some(12.0), Some(12.0)),
            ("1.234", Some(1.234), Some(1234.0)),
            ("1,234", Some(1234.0), Some(1.234)),
            ("1.234,5", None, Some(1234.5)),
            ("−1 234.5", Some(-1234.5), None),
            ("2,5e-3", None, Some(0.0025)),
            ("1’000", Some(1000.0), Some(1000.0)),
        ] {
            assert_eq!((value(cell, '.'), value(cell, ',')), (point, comma), "{cell}");
        }
    }
}
