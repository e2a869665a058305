//! Widens an `f32` to the `f64` of its shortest decimal: 0.1, not 0.10000000149011612.
//!
//! InfluxQL has only `f64`. Printing and parsing each value gives the right result but is slow, so
//! the value is first rounded to more and more decimal places, until it reads back the same.

/// The powers of ten whose product with any `f32` is exact as an `f64`: 5^12 has 28 bits.
const SCALES: [f64; 13] = [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12];

/// Up to 2^24, every integer is an `f32`.
const MAX_ROUNDED_VALUE: f64 = 16_777_216.0;

/// Adding this, 1.5 × 2^52, rounds away the fraction.
const ROUNDING_BIAS: f64 = 6_755_399_441_055_744.0;

/// Half the distance between two `f32`s is at most 2^-24 of them, which is just below this.
const MAX_RELATIVE_ERROR: f64 = 6e-8;

const MANTISSA_MASK: u32 = 0x7f_ffff;

/// Below a power of two, `f32`s lie closer together than above, and the nearest decimal is not
/// always the shortest. Such a value is tried with only this many of the [`SCALES`].
const SCALES_FOR_POWERS_OF_TWO: usize = 9;

pub(super) fn shortest_decimal(value: f32) -> f64 {
    let exact = f64::from(value);
    if exact.abs() <= MAX_ROUNDED_VALUE {
        let is_power_of_two = value.to_bits() & MANTISSA_MASK == 0;
        let end = if is_power_of_two { SCALES_FOR_POWERS_OF_TWO } else { SCALES.len() };
        for scale in &SCALES[min_decimal_places(exact)..end] {
            let scaled = exact * scale;
            // This test spares most divisions.
            if is_near_integer(scaled) {
                let rounded = scaled.round() / scale;
                if rounded as f32 == value {
                    return rounded;
                }
            }
        }
    }
    value.to_string().parse().unwrap_or(exact)
}

/// A lower bound of the places that a value needs. With more places there is always a decimal that
/// is as near, so what fails with six or three places also fails with fewer.
fn min_decimal_places(exact: f64) -> usize {
    if !is_near_integer(exact * SCALES[6]) {
        7
    } else if !is_near_integer(exact * SCALES[3]) {
        4
    } else {
        0
    }
}

fn is_near_integer(scaled: f64) -> bool {
    let nearest = (scaled + ROUNDING_BIAS) - ROUNDING_BIAS;
    (scaled - nearest).abs() <= scaled.abs() * MAX_RELATIVE_ERROR
}

#[cfg(test)]
mod tests {
    use super::shortest_decimal;

    #[test]
    fn floats_become_their_shortest_decimals() {
        for value in [0.0, 0.1, -4.1, 25.0, 1e-7, 3.4e38, 1013.25, 16_777_216.0, 1.0e-20, 0.3] {
            assert_eq!(shortest_decimal(value as f32), value);
        }
        assert_eq!(shortest_decimal(f32::INFINITY), f64::INFINITY);
        assert!(shortest_decimal(f32::NAN).is_nan());
    }

    /// The slow reference implementation.
    fn shortest(value: f32) -> f64 {
        let exact = f64::from(value);
        let near =
            (0..=8).map(|digits| 10f64.powi(digits)).map(|scale| (exact * scale).round() / scale);
        let near =
            near.take_while(|_| exact.abs() <= 16_777_216.0).find(|near| *near as f32 == value);
        near.unwrap_or_else(|| value.to_string().parse().unwrap())
    }

    #[test]
    fn the_fast_path_equals_the_reference() {
        let mut bits = 1u32;
        for round in 0..600_000 {
            bits = bits.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let value = match round % 4 {
                0 => f32::from_bits(bits),
                // Between 1e-10 and 1e7, with few digits, and powers of two.
                1 => f32::from_bits(0x2edb_0000 + (bits >> 1) % 0x1c3d_0000),
                2 => (bits % 100_000) as f32 / 1000.0,
                _ => f32::from_bits(bits & 0xff80_0000),
            };
            if !value.is_nan() {
                assert_eq!(shortest_decimal(value).to_bits(), shortest(value).to_bits(), "{value}");
            }
        }
    }
}
