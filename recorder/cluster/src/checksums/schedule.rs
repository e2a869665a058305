//! Decides when the next routine round is due, so that rounds take about 1 % of a core.

use std::time::Duration;

/// The pause before a round is this many times as long as the round is expected to take.
const REST_FACTOR: u32 = 99;
pub const MIN_REST: Duration = Duration::from_secs(60);
const MAX_REST: Duration = Duration::from_secs(24 * 3600);

/// One core reads and hashes about this many bytes of compressed files in a second.
const HASHED_BYTES_PER_SECOND: f64 = 50e6;

/// Returns how long a leader rests between two rounds.
///
/// The size of the recording counts too, because the last round says nothing about a recorder
/// that has just started or is being filled. Both would pay for a long round when they are busiest.
pub fn rest(last_round: Duration, bytes_on_disk: u64) -> Duration {
    let expected_by_size = Duration::from_secs_f64(bytes_on_disk as f64 / HASHED_BYTES_PER_SECOND);
    let expected = last_round.max(expected_by_size);
    (expected * REST_FACTOR).clamp(MIN_REST, MAX_REST)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIGABYTE: u64 = 1_000_000_000;

    #[test]
    fn a_large_recording_rests_before_its_first_round() {
        assert_eq!(rest(Duration::ZERO, GIGABYTE), Duration::from_secs(1980));
    }

    #[test]
    fn a_slow_round_lengthens_the_rest() {
        assert_eq!(rest(Duration::from_secs(30), GIGABYTE), Duration::from_secs(2970));
    }

    #[test]
    fn rounds_are_between_a_minute_and_a_day_apart() {
        assert_eq!(rest(Duration::ZERO, 0), MIN_REST);
        assert_eq!(rest(Duration::ZERO, u64::MAX), MAX_REST);
    }
}
