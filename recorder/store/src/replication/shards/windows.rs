//! Whether a change of owners may divide the windows of rollups.
//!
//! A window stays with its rows. So series should move to another replica group only at a time at
//! which the windows of all rollups end: at a common multiple of their lengths.

/// A change of owners waits at most this long for the end of all windows.
pub const MAX_WINDOW_WAIT_NS: i64 = 24 * 3_600_000_000_000;

/// Whether windows of these lengths end together often enough for the owners to change only then.
/// Otherwise a window within which they change is stored in parts.
pub fn windows_stay_whole(lengths: impl IntoIterator<Item = i64>) -> bool {
    lengths.into_iter().fold(1, common_multiple) <= MAX_WINDOW_WAIT_NS
}

/// The least common multiple of two lengths, or `i64::MAX` if that is less.
pub fn common_multiple(one: i64, other: i64) -> i64 {
    let other = other.max(1);
    // Euclid's algorithm finds the greatest common divisor.
    let mut divisor = one;
    let mut rest = other;
    while rest > 0 {
        (divisor, rest) = (rest, divisor % rest);
    }
    (one / divisor).saturating_mul(other)
}
