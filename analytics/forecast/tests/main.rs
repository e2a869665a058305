//! The tests of this crate from outside, as one program: each is a module below.

mod band;
mod grid;
mod plausible;

/// Deterministic noise.
fn noise() -> impl FnMut() -> f64 {
    let mut seed = 7u64;
    move || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 40) as f64 / f64::from(1 << 23) - 1.0
    }
}
