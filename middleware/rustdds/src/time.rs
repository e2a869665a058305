//! Converts between ns since the Unix epoch and RTPS time, which counts *ticks* of 2^-32 s (RTPS
//! 2.5, 9.3.2.1).

use rustdds::Timestamp;

const NANOS_PER_SECOND: u128 = 1_000_000_000;
const TICKS_PER_SECOND: u128 = 1 << 32;

/// RTPS reserves the two highest values for "infinite" and "invalid".
const MAX_TICKS: u128 = u64::MAX as u128 - 2;

/// RTPS time begins in 1970 and ends in 2106: what lies outside is clamped.
pub(crate) fn to_rtps(nanos: i64) -> Timestamp {
    let nanos = u128::try_from(nanos).unwrap_or(0);
    // This rounds up, so that rounding down on the way back gives the same nanosecond.
    let ticks = (nanos * TICKS_PER_SECOND).div_ceil(NANOS_PER_SECOND).min(MAX_TICKS);
    Timestamp::from_ticks(ticks as u64)
}

/// Returns the time in ns since the Unix epoch.
pub(crate) fn from_rtps(time: Timestamp) -> i64 {
    (u128::from(time.to_ticks()) * NANOS_PER_SECOND / TICKS_PER_SECOND) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_nanosecond_survives_the_way_through_rtps() {
        for nanos in (0..5_000).map(|i| 1_795_000_000_123_456_789 + i * 7_919) {
            assert_eq!(from_rtps(to_rtps(nanos)), nanos);
        }
        assert_eq!(from_rtps(to_rtps(0)), 0);
        assert_eq!(from_rtps(to_rtps(-5)), 0);
    }
}
