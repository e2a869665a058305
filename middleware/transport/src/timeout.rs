//! Turns a caller's timeout into the instant at which it ends.

use std::time::{Duration, Instant};

/// This is effectively infinite, yet too short to overflow an `Instant`.
const MAX_TIMEOUT: Duration = Duration::from_secs(1 << 30);

/// Returns when a wait ends that begins now. Callers pass `Duration::MAX` to wait forever.
///
/// ```
/// use std::time::{Duration, Instant};
///
/// let year = Duration::from_secs(365 * 24 * 3600);
/// assert!(tidewire_transport::deadline_after(Duration::MAX) > Instant::now() + year);
/// ```
#[inline]
pub fn deadline_after(timeout: Duration) -> Instant {
    Instant::now() + timeout.min(MAX_TIMEOUT)
}
