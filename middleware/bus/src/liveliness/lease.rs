//! A writer's side of LIVELINESS: counts how often the writer was not asserted within its lease.
//!
//! Writes and explicit assertions renew the lease, and the participant's heartbeat thread checks
//! it. All times are from [`monotonic_ns`].

use parking_lot::Mutex;
use tidewire_qos::policy::{Liveliness, LivelinessKind};
use tidewire_shm::monotonic_ns;

use super::LivelinessLost;

/// The finite lease of a local writer.
pub(crate) struct Lease {
    pub kind: LivelinessKind,
    pub nanos: u64,
    state: Mutex<LeaseState>,
}

struct LeaseState {
    last_asserted: u64,
    alive: bool,
    lost: LivelinessLost,
}

impl Lease {
    /// Starts the lease now. `None` if it is infinite.
    pub fn new(liveliness: Liveliness) -> Option<Self> {
        let nanos = liveliness.lease.nanos()?;
        let state = LeaseState {
            last_asserted: monotonic_ns(),
            alive: true,
            lost: LivelinessLost::default(),
        };
        Some(Self { kind: liveliness.kind, nanos, state: Mutex::new(state) })
    }

    /// Renews the lease: the writer or its participant was asserted at `now`.
    pub fn assert(&self, now: u64) {
        let mut state = self.state.lock();
        // A lapse that no periodic check has seen still counts.
        state.check(self.nanos, now);
        state.last_asserted = state.last_asserted.max(now);
        state.alive = true;
    }

    /// Whether liveliness was lost since the last check. `participant_asserted` is the last
    /// participant-wide assertion for this kind.
    pub fn check(&self, participant_asserted: u64, now: u64) -> bool {
        let mut state = self.state.lock();
        if self.kind != LivelinessKind::ManualByTopic && participant_asserted > state.last_asserted
        {
            state.last_asserted = participant_asserted;
        }
        state.check(self.nanos, now)
    }

    pub fn lost(&self) -> LivelinessLost {
        self.state.lock().lost
    }
}

impl LeaseState {
    /// Updates `alive`, and returns whether the lease has just run out.
    fn check(&mut self, lease: u64, now: u64) -> bool {
        let in_time = now.saturating_sub(self.last_asserted) <= lease;
        let lost = self.alive && !in_time;
        self.alive = in_time;
        self.lost.total += u64::from(lost);
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_qos::Duration;

    const MS: u64 = 1_000_000;

    fn lease(kind: LivelinessKind) -> (Lease, u64) {
        let lease = Lease::new(Liveliness { kind, lease: Duration::from_millis(100) }).unwrap();
        let start = lease.state.lock().last_asserted;
        (lease, start)
    }

    #[test]
    fn each_time_a_lease_runs_out_counts_once() {
        assert!(Lease::new(Liveliness::default()).is_none());
        let (lease, start) = lease(LivelinessKind::ManualByTopic);
        assert!(!lease.check(start + 90 * MS, start + 100 * MS));
        assert!(lease.check(start + 90 * MS, start + 101 * MS), "others' assertions do not count");
        assert!(!lease.check(0, start + 500 * MS), "it is lost still");
        lease.assert(start + 600 * MS);
        assert!(!lease.check(0, start + 700 * MS));
        // Asserted too late, with no check in between.
        lease.assert(start + 800 * MS);
        assert_eq!(lease.lost(), LivelinessLost { total: 2, total_change: 0 });
    }

    #[test]
    fn other_kinds_are_asserted_together() {
        for kind in [LivelinessKind::Automatic, LivelinessKind::ManualByParticipant] {
            let (lease, start) = lease(kind);
            assert!(!lease.check(start + 90 * MS, start + 150 * MS));
            assert!(lease.check(start + 90 * MS, start + 200 * MS));
            assert!(!lease.check(start + 190 * MS, start + 200 * MS));
            assert!(lease.check(start + 190 * MS, start + 300 * MS));
            assert_eq!(lease.lost().total, 2, "{kind}");
        }
    }
}
