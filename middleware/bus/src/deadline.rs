//! DEADLINE (DDS 1.4, 2.2.3.7): tracks when each instance needs its next sample, and counts misses.
//!
//! A reader or writer renews an instance's deadline with each sample, and the participant's monitor
//! thread checks for misses. A reader sees a shared-memory sample only when it takes it, which may
//! be long after it arrived. All times are nanoseconds since the Unix epoch.

use std::collections::HashMap;

use tidewire_idl::KeyHash;
use tidewire_qos::Duration;

/// Deadlines that passed without a sample (REQUESTED_ and OFFERED_DEADLINE_MISSED, DDS 1.4,
/// 2.2.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeadlineMissed {
    /// Cumulative count: one for each period in which an instance had no sample.
    pub total: u64,
    /// The change in `total` since the status was last read.
    pub total_change: u64,
    /// The last instance that missed its deadline; all zero on topics without a key.
    pub last: KeyHash,
}

/// A reader that sees no samples looks for them this often in each deadline period.
const LOOKS_PER_PERIOD: i64 = 4;

/// The deadlines of the instances of one reader or writer.
pub(crate) struct DeadlineTracker {
    period: i64,
    /// The time by which each live instance needs its next sample.
    due: HashMap<KeyHash, i64>,
    /// When misses were last counted.
    last_check: i64,
    /// When a sample was last seen, or the reader was last told to look for some.
    last_look: i64,
    missed: DeadlineMissed,
}

impl DeadlineTracker {
    /// `None` if there is no deadline.
    pub fn new(period: Duration) -> Option<Self> {
        let period = i64::try_from(period.nanos()?).ok()?.max(1);
        Some(Self {
            period,
            due: HashMap::new(),
            last_check: 0,
            last_look: 0,
            missed: DeadlineMissed::default(),
        })
    }

    /// Restarts the instance's deadline for a sample that is seen at `now`.
    pub fn renew(&mut self, key: KeyHash, source_time: i64, now: i64) {
        self.last_look = now;

        // The sample arrived between the last check and now. Its source time is believed only
        // within that span, because it may be arbitrary, as in a replay.
        let earliest_arrival = self.last_check.min(now);
        let arrival = source_time.clamp(earliest_arrival, now);

        let new_due = arrival.saturating_add(self.period);
        let due = self.due.entry(key).or_insert(new_due);
        *due = new_due.max(*due);
    }

    /// Stops expecting samples of an instance that was disposed or unregistered.
    pub fn end(&mut self, key: &KeyHash) {
        self.due.remove(key);
    }

    /// Whether the reader should look for unseen samples and then [check](Self::check): an instance
    /// seems late, or no sample was seen for a while. The latter counts as a look.
    pub fn may_have_unseen(&mut self, now: i64) -> bool {
        if now - self.last_look > self.period / LOOKS_PER_PERIOD {
            self.last_look = now;
            return true;
        }
        self.due.values().any(|due| *due < now)
    }

    /// Counts missed deadlines. Returns true if there are new ones.
    pub fn check(&mut self, now: i64) -> bool {
        let total_before = self.missed.total;
        for (key, due) in self.due.iter_mut().filter(|(_, due)| **due < now) {
            let periods = (now - *due) / self.period + 1;
            *due += periods * self.period;
            self.missed.total += periods as u64;
            self.missed.last = *key;
        }
        self.last_check = now;
        self.missed.total > total_before
    }

    pub fn missed(&self) -> DeadlineMissed {
        self.missed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_period_without_a_sample_counts_once_for_each_instance() {
        assert!(DeadlineTracker::new(Duration::INFINITE).is_none());
        let (a, b) = (KeyHash([1; 16]), KeyHash([2; 16]));
        let mut deadlines = DeadlineTracker::new(Duration::from_nanos(100)).unwrap();
        assert!(!deadlines.check(10_000), "nothing has begun");
        deadlines.renew(a, 10_010, 10_010);
        deadlines.renew(b, 10_050, 10_050);
        assert!(!deadlines.check(10_110));
        deadlines.renew(a, 10_110, 10_110);
        assert!(!deadlines.may_have_unseen(10_120) && deadlines.may_have_unseen(10_151));
        assert!(deadlines.may_have_unseen(10_160) && deadlines.check(10_160));
        assert_eq!(deadlines.missed(), DeadlineMissed { total: 1, last: b, ..Default::default() });
        // Seen late, but written in time.
        deadlines.renew(a, 10_200, 10_300);
        assert!(deadlines.check(10_300));
        assert_eq!(deadlines.missed(), DeadlineMissed { total: 2, last: b, ..Default::default() });
        deadlines.end(&b);
        assert!(deadlines.check(10_550));
        assert_eq!(deadlines.missed(), DeadlineMissed { total: 5, last: a, ..Default::default() });
        // An old source time, as in a replay, does not show when the sample arrived.
        deadlines.renew(a, 5, 10_560);
        assert!(!deadlines.check(10_640));
    }
}
