//! DEADLINE (DDS 1.4, 2.2.3.7): tracks when each instance needs its next sample, and counts misses.

use std::collections::HashMap;

use tidewire_idl::KeyHash;
use tidewire_qos::Duration;

/// Deadlines that passed without a sample (REQUESTED_ and OFFERED_DEADLINE_MISSED, DDS 1.4, 2.2.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeadlineMissed {
    /// Cumulative count: one for each period in which an instance had no sample.
    pub total: u64,
    /// The change in `total` since the status was last read.
    pub total_change: u64,
    /// The last instance that missed its deadline; all zero on topics without a key.
    pub last: KeyHash,
}

pub(crate) struct DeadlineTracker {
    period: i64,
    due: HashMap<KeyHash, i64>,
    checked: i64,
    found: i64,
    missed: DeadlineMissed,
}

impl DeadlineTracker {
    /// `None` if there is no deadline.
    pub fn new(period: Duration) -> Option<Self> {
        let period = i64::try_from(period.nanos()?).ok()?.max(1);
        Some(Self {
            period,
            due: HashMap::new(),
            checked: 0,
            found: 0,
            missed: DeadlineMissed::default(),
        })
    }

    /// Restarts the instance's deadline from `now`, or from the source time if the sample was
    /// written since the last check and only seen now.
    pub fn renew(&mut self, key: KeyHash, source_time: i64, now: i64) {
        self.found = now;
        let came = source_time.clamp(self.checked.min(now), now);
        let due = came.saturating_add(self.period);
        let entry = self.due.entry(key).or_insert(due);
        *entry = due.max(*entry);
    }

    pub fn end(&mut self, key: &KeyHash) {
        self.due.remove(key);
    }

    /// Whether unseen samples may be queued: an instance seems late, or no sample was seen for a
    /// while.
    pub fn may_have_unseen(&mut self, now: i64) -> bool {
        if now - self.found > self.period / 4 {
            self.found = now;
            return true;
        }
        self.due.values().any(|due| *due < now)
    }

    /// Counts missed deadlines. Returns true if there are new ones.
    pub fn check(&mut self, now: i64) -> bool {
        let before = self.missed.total;
        for (key, due) in self.due.iter_mut().filter(|(_, due)| **due < now) {
            let periods = (now - *due) / self.period + 1;
            *due += periods * self.period;
            self.missed.total += periods as u64;
            self.missed.last = *key;
        }
        self.checked = now;
        self.missed.total > before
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
