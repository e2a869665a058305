//! Compact codecs for the numbers of part files, which still decode fast.
//!
//! Integers go through the pco compressor unless they are trivial. Floats with few decimals, as
//! sensors report them, are first multiplied by a power of ten and so become integers.

use super::codec::{CONST, DECIMAL};
use super::fast::put_steps;
use super::numbers::put_pco;
use super::{DecodeError, Streams, TIME_UNITS, put_numbers, put_quick, put_stream};

/// This level is enough for sensor data: higher levels cost time and save 1 %.
const PCO_LEVEL: usize = 6;
/// Up to this many values, pco's header may outweigh what it saves.
const MAX_SHORT_COLUMN: usize = 512;
/// The factor for each supported number of decimals.
pub const POWERS_OF_TEN: [f64; 9] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8];

/// Writes integers or times.
pub fn put_integers(out: &mut Vec<u8>, values: &[i64]) {
    let Some(first) = values.first() else { return put_numbers(out, values) };
    if values.iter().all(|value| value == first) {
        return put_stream(out, CONST, &first.to_le_bytes());
    }
    if put_steps(out, values) {
        return;
    }

    let start = out.len();
    put_pco(out, values, PCO_LEVEL);
    if values.len() <= MAX_SHORT_COLUMN {
        let mut packed = Vec::new();
        put_quick(&mut packed, values, &TIME_UNITS);
        if packed.len() < out.len() - start {
            out.truncate(start);
            out.extend_from_slice(&packed);
        }
    }
}

/// Writes floats. Short decimals become scaled integers, which compress to half the size.
pub fn put_floats(out: &mut Vec<u8>, values: &[f64]) {
    if values.iter().all(is_whole) {
        let integers: Vec<i64> = values.iter().map(|value| *value as i64).collect();
        put_scaled(out, 0, &integers);
    } else if let Some(digits) = fewest_decimals(values) {
        let scale = POWERS_OF_TEN[digits];
        let integers: Vec<i64> = values.iter().map(|value| scaled(*value, scale)).collect();
        put_scaled(out, digits, &integers);
    } else {
        put_pco(out, values, PCO_LEVEL);
    }
}

/// Writes floats that were multiplied by `10^digits`.
fn put_scaled(out: &mut Vec<u8>, digits: usize, integers: &[i64]) {
    let mut body = vec![digits as u8];
    put_integers(&mut body, integers);
    put_stream(out, DECIMAL, &body);
}

/// Whether a float comes back from an `i64` bit for bit, which -0.0 and NaN do not.
#[inline]
pub fn is_whole(value: &f64) -> bool {
    (*value as i64 as f64).to_bits() == value.to_bits()
}

/// Whether a float comes back bit for bit if it is stored with so many decimals.
#[inline]
fn is_exact(value: f64, digits: usize) -> bool {
    let scale = POWERS_OF_TEN[digits];
    (scaled(value, scale) as f64 / scale).to_bits() == value.to_bits()
}

fn scaled(value: f64, scale: f64) -> i64 {
    (value * scale).round() as i64
}

/// The fewest decimals that represent all values exactly, if there are at most 8.
pub fn fewest_decimals(values: &[f64]) -> Option<usize> {
    let mut digits = 0;
    for value in values {
        while !is_exact(*value, digits) {
            digits += 1;
            if digits == POWERS_OF_TEN.len() {
                return None;
            }
        }
    }
    // Earlier values were checked with fewer decimals.
    values.iter().all(|value| is_exact(*value, digits)).then_some(digits)
}

impl Streams<'_> {
    /// Reads the floats of a [`DECIMAL`] stream.
    pub(super) fn decimals(&mut self, count: usize) -> Result<Vec<f64>, DecodeError> {
        let body = self.next_body()?;
        let (digits, rest) = body.split_first().ok_or("a decimal column is truncated")?;
        let scale =
            POWERS_OF_TEN.get(usize::from(*digits)).ok_or("a column has too many decimals")?;
        let mut inner = self.nested(rest);
        let values = inner.integers(count)?;
        // What the nested stream has decoded counts against this reader's memory limit.
        self.budget = inner.budget;
        Ok(match digits {
            0 => values.into_iter().map(|value| value as f64).collect(),
            _ => values.into_iter().map(|value| value as f64 / scale).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floating_point_numbers_come_back_bit_for_bit() {
        let of = |make: fn(i64) -> f64| (0..3000).map(make).collect::<Vec<_>>();
        for (values, most) in [
            (vec![], 16),
            (vec![21.5], 20),
            (of(|i| (i % 100) as f64), 3000),
            (of(|i| i as f64 * 0.25), 60),
            (of(|i| (i * 7919 % 1000) as f64 / 100.0), 6000),
            (of(|i| (i as f64).sin()), 24_100),
            (of(|i| if i % 7 == 0 { -0.0 } else { f64::NAN }), 24_100),
            (vec![0.1 + 0.2, f64::INFINITY, f64::MIN_POSITIVE, 1e300, 9.1e18], 50),
            (vec![12.0, 0.1, 0.12], 40),
        ] {
            let mut out = Vec::new();
            put_floats(&mut out, &values);
            assert!(out.len() <= most, "{} bytes for {} values", out.len(), values.len());
            let back = Streams::within(&out, 1 << 20).floats(values.len()).unwrap();
            assert_eq!(values.len(), back.len());
            assert!(values.iter().zip(&back).all(|(a, b)| a.to_bits() == b.to_bits()));
        }
    }

    #[test]
    fn integers_come_back() {
        for values in
            [vec![], vec![3], vec![1, 2, 3], vec![9, 1, 250], (0..999).map(|i| i * i).collect()]
        {
            let mut out = Vec::new();
            put_integers(&mut out, &values);
            assert_eq!(Streams::within(&out, 1 << 20).integers(values.len()), Ok(values));
        }
    }
}
