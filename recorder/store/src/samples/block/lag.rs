//! How much later than their source times the samples of a block were received.
//!
//! Retention adds it to the block's times, so that a source whose clock is behind loses nothing that has just arrived. Imported
//! samples bring their old reception times along, and have no lag.

/// The unit of a lag. Anything shorter is ordinary latency, and counts as none.
const STEP_NS: i64 = 8_000_000_000;

/// A lag takes the flags of a block's header from this bit on. The 29 bits hold 136 years.
const FIRST_FLAG_BIT: u32 = 3;
const MAX_STEPS: u32 = u32::MAX >> FIRST_FLAG_BIT;

/// The time from the largest source time of a block to its latest reception time, rounded up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReceptionLag {
    steps: u32,
}

impl ReceptionLag {
    pub fn between(source_time: i64, reception_time: i64) -> Self {
        let lag = reception_time.saturating_sub(source_time);
        if lag < STEP_NS {
            return Self::default();
        }
        let steps = lag.unsigned_abs().div_ceil(STEP_NS.unsigned_abs());
        Self { steps: steps.min(MAX_STEPS.into()) as u32 }
    }

    pub fn from_flags(flags: u32) -> Self {
        Self { steps: flags >> FIRST_FLAG_BIT }
    }

    pub fn to_flags(self) -> u32 {
        self.steps << FIRST_FLAG_BIT
    }

    pub fn add_to(self, source_time: i64) -> i64 {
        source_time.saturating_add(i64::from(self.steps) * STEP_NS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lag_never_dates_a_sample_before_its_reception() {
        let now = 1_800_000_000_123_456_789;
        let lag = ReceptionLag::between(100, now);
        assert!((now..now + STEP_NS).contains(&lag.add_to(100)));
        assert_eq!(ReceptionLag::from_flags(lag.to_flags() | 1), lag);
        for source_time in [now - STEP_NS + 1, now, i64::MAX] {
            assert_eq!(ReceptionLag::between(source_time, now).to_flags(), 0);
        }
        assert_eq!(ReceptionLag::between(i64::MIN, now).steps, MAX_STEPS);
    }
}
