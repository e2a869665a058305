//! The power spectrum of one frame of values, by a radix-2 fast Fourier transform.

use std::f64::consts::TAU;
use std::sync::LazyLock;

/// This must be a power of two. Longer frames tell frequencies apart better, and find a fault
/// later.
pub const FRAME_VALUES: usize = 256;
pub const BINS: usize = FRAME_VALUES / 2;

/// The sine and cosine of each step around the circle.
static CIRCLE: LazyLock<[(f64, f64); FRAME_VALUES]> = LazyLock::new(|| {
    std::array::from_fn(|step| (TAU * step as f64 / FRAME_VALUES as f64).sin_cos())
});

/// The power at each frequency, in cycles per frame. A Hann window keeps a strong tone out of
/// distant bins.
pub fn power_spectrum(frame: &[f64; FRAME_VALUES]) -> [f64; BINS] {
    let mean = frame.iter().sum::<f64>() / FRAME_VALUES as f64;
    let mut real = [0.0; FRAME_VALUES];
    let mut imaginary = [0.0; FRAME_VALUES];

    // The factor `1 - cos` is the Hann window. Bit-reversed order lets the passes work in place.
    for (index, (value, (_, cosine))) in frame.iter().zip(CIRCLE.iter()).enumerate() {
        let reversed = index.reverse_bits() >> (usize::BITS - FRAME_VALUES.ilog2());
        real[reversed] = (value - mean) * (1.0 - cosine);
    }

    // Each pass of Cooley and Tukey's algorithm joins pairs of transforms of half the length.
    for half in (0..FRAME_VALUES.ilog2()).map(|pass| 1 << pass) {
        for even in (0..FRAME_VALUES).filter(|index| index & half == 0) {
            let odd = even + half;
            let (sine, cosine) = CIRCLE[even % half * (BINS / half)];
            let turned_real = real[odd] * cosine + imaginary[odd] * sine;
            let turned_imaginary = imaginary[odd] * cosine - real[odd] * sine;
            real[odd] = real[even] - turned_real;
            imaginary[odd] = imaginary[even] - turned_imaginary;
            real[even] += turned_real;
            imaginary[even] += turned_imaginary;
        }
    }

    std::array::from_fn(|bin| real[bin].powi(2) + imaginary[bin].powi(2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tone_is_in_its_bin_and_the_two_beside_it() {
        let frame =
            std::array::from_fn(|index| 9.0 + (TAU * 37.0 * index as f64 / 256.0 + 1.0).sin());
        for (bin, power) in power_spectrum(&frame).into_iter().enumerate() {
            let amplitude = match bin.abs_diff(37) {
                0 => 128.0,
                1 => 64.0,
                _ => 0.0,
            };
            assert!((power.sqrt() - amplitude).abs() < 1e-9, "bin {bin}");
        }
    }
}
