//! The tests of this crate from outside, as one program: each is a module below.

mod band;
mod grid;
mod plausible;

/// Returns a source of uniform noise from -1 to 1. Every source gives the same sequence.
fn noise() -> impl FnMut() -> f64 {
    let mut seed = 7u64;
    move || {
        // This is a linear congruential generator, of which the top 24 bits are used.
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 40) as f64 / f64::from(1 << 23) - 1.0
    }
}
