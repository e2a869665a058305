//! NaN and infinite samples. They have their own field, so that they do not spoil sums and means of
//! `value`.

/// The name of the field for NaN and infinite samples. It holds `stale`, `NaN`, `+Inf` or `-Inf`.
pub const NON_FINITE: &str = "non_finite";

/// The NaN with which Prometheus marks the end of a series.
const STALE: u64 = 0x7ff0_0000_0000_0002;

/// The text that is stored for a sample that is not finite.
pub(crate) fn name(value: f64) -> &'static str {
    match value {
        f64::INFINITY => "+Inf",
        f64::NEG_INFINITY => "-Inf",
        _ if value.to_bits() == STALE => "stale",
        _ => "NaN",
    }
}

/// The sample that a text of the field [`NON_FINITE`] stands for.
///
/// ```
/// use tidewire_points::prometheus::non_finite_value;
///
/// assert_eq!(non_finite_value("-Inf"), Some(f64::NEG_INFINITY));
/// assert_eq!(non_finite_value("stale").map(f64::to_bits), Some(0x7ff0_0000_0000_0002));
/// ```
pub fn non_finite_value(text: &str) -> Option<f64> {
    let candidates = [f64::INFINITY, f64::NEG_INFINITY, f64::from_bits(STALE), f64::NAN];
    candidates.into_iter().find(|value| name(*value) == text)
}
