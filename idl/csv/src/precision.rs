//! Finds numbers that a double does not keep, so that an import can warn or store them exactly.
//!
//! Length alone does not tell: `0.16999999999999998` is just a printed double. A number is *kept*
//! if printing the nearest double gives its digits back.

/// A double keeps every number with this many digits.
pub(crate) const KEPT_DIGITS: usize = 15;

/// After this many longer numbers that were kept, a column is taken to hold printed doubles.
const CHECKED_NUMBERS: u32 = 1000;

/// No double has more than 767 significant digits, so printing more would only add zeros.
const MAX_PRINTED_DIGITS: usize = 800;

/// Checks the numbers of a column.
///
/// ```
/// let mut precision = tidewire_csv::Precision::default();
/// assert!(!precision.is_lost("0.16999999999999998", '.'));
/// assert!(!precision.is_lost("1.000000000000000056e-01", '.'), "a double, printed at length");
/// assert!(precision.is_lost("12.345.678.901,123456789", ','));
/// ```
#[derive(Clone, Debug, Default)]
pub struct Precision {
    /// How many numbers with more than [`KEPT_DIGITS`] were kept.
    kept_numbers: u32,
    /// The most digits among those numbers.
    most_kept_digits: usize,
}

impl Precision {
    /// Whether the digits of a number cannot be restored from the nearest double.
    pub fn is_lost(&mut self, number: &str, decimal: char) -> bool {
        if number.len() <= KEPT_DIGITS {
            return false;
        }
        let significant = significant_part(number);
        let digit_count = digits(significant).count();
        let is_trusted =
            self.kept_numbers >= CHECKED_NUMBERS && digit_count <= self.most_kept_digits;
        if digit_count <= KEPT_DIGITS || is_trusted {
            return false;
        }
        let Some(value) = crate::number::value(number, decimal) else { return false };

        // A program prints either the shortest digits of a double, or a fixed number of them.
        let is_same = |printed: String| digits(significant_part(&printed)).eq(digits(significant));
        let places = digit_count.min(MAX_PRINTED_DIGITS) - 1;
        let is_kept = is_same(format!("{value:e}")) || is_same(format!("{value:.places$e}"));
        if is_kept {
            self.kept_numbers = self.kept_numbers.saturating_add(1);
            self.most_kept_digits = self.most_kept_digits.max(digit_count);
        }
        !is_kept
    }
}

fn digits(text: &str) -> impl Iterator<Item = u8> {
    text.bytes().filter(u8::is_ascii_digit)
}

/// The part of a number from the first to the last digit that is not 0, without the exponent.
fn significant_part(number: &str) -> &str {
    let end = number.bytes().position(|byte| matches!(byte, b'e' | b'E')).unwrap_or(number.len());
    let mantissa = &number.as_bytes()[..end];
    let is_significant = |byte: &u8| matches!(byte, b'1'..=b'9');
    let Some(first) = mantissa.iter().position(is_significant) else { return "" };
    let last = mantissa.iter().rposition(is_significant).unwrap_or(first);
    &number[first..=last]
}
