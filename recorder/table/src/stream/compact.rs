//! Compact codecs for part files, which still decode fast.

use super::fast::put_steps;
use super::{CONST, DecodeError, Streams, put_numbers, put_pco, put_quick, put_stream};

/// `digits u8 | stream of integers`: floats with at most `digits` decimals, scaled.
pub const DECIMAL: u8 = 10;

/// Enough for sensor data: higher levels cost time and save 1 %.
const PCO_LEVEL: usize = 6;
/// Up to this many values, pco's header may outweigh what it saves.
const MAX_SHORT_COLUMN: usize = 512;
pub const POWERS: [f64; 9] = [1.0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8];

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
        put_quick(&mut packed, values, &[1_000_000_000, 1_000_000, 1_000]);
        if packed.len() < out.len() - start {
            out.truncate(start);
            out.extend_from_slice(&packed);
        }
    }
}

/// Writes floats. Short decimals become scaled integers, which compress to half the size.
pub fn put_floats(out: &mut Vec<u8>, values: &[f64]) {
    let whole = |value: &f64| (*value as i64 as f64).to_bits() == value.to_bits();
    let (digits, integers) = if values.iter().all(whole) {
        (0, values.iter().map(|value| *value as i64).collect::<Vec<_>>())
    } else {
        let Some(digits) = digits(values) else { return put_pco(out, values, PCO_LEVEL) };
        (digits, values.iter().map(|value| scaled(*value, POWERS[digits])).collect())
    };
    let mut body = vec![digits as u8];
    put_integers(&mut body, &integers);
    put_stream(out, DECIMAL, &body);
}

fn scaled(value: f64, scale: f64) -> i64 {
    (value * scale).round() as i64
}

/// The fewest decimals that represent all values exactly, if there are at most 8.
pub fn digits(values: &[f64]) -> Option<usize> {
    let exact = |value: &f64, digits: usize| {
        let scale = POWERS[digits];
        (scaled(*value, scale) as f64 / scale).to_bits() == value.to_bits()
    };
    let mut digits = 0;
    for value in values {
        while !exact(value, digits) {
            digits += 1;
            if digits == POWERS.len() {
                return None;
            }
        }
    }
    // Earlier values were checked with fewer decimals.
    values.iter().all(|value| exact(value, digits)).then_some(digits)
}

impl Streams<'_> {
    pub(super) fn decimals(&mut self, n: usize) -> Result<Vec<f64>, DecodeError> {
        let (_, body) = self.next()?;
        let (digits, rest) = body.split_first().ok_or("a decimal column is truncated")?;
        let scale = POWERS.get(usize::from(*digits)).ok_or("a column has too many decimals")?;
        let mut inner = self.inside(rest);
        let values = inner.integers(n)?;
        self.left = inner.left;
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
