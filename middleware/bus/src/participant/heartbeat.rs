//! The heartbeat thread, which keeps up LIVELINESS (DDS 1.4, 2.2.3.11) for a participant's writers.
//!
//! Each beat asserts the AUTOMATIC writers in shared memory, checks every writer's lease, and
//! passes MANUAL_BY_PARTICIPANT assertions on to DDS. All times are from [`monotonic_ns`].

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_qos::policy::LivelinessKind;
use tidewire_shm::monotonic_ns;

use super::core::ParticipantCore;
use super::threads::NextRound;
use crate::error::BusError;
use crate::liveliness::Lease;

/// This gives four beats within the shortest lease that a writer may have.
const HEARTBEAT_PERIOD: Duration = Duration::from_millis(5);

/// Assertions that writes imply go over DDS at most this often within the shortest lease.
const MAX_DDS_ASSERTIONS_PER_LEASE: u64 = 20;

#[derive(Default)]
pub(crate) struct Heartbeat {
    started: OnceLock<()>,
    /// The leases of this participant's writers. The thread does not hold the writers themselves,
    /// because dropping the last reference to one may block.
    leases: Mutex<Vec<Weak<Lease>>>,
    last_beat: AtomicU64,
    /// When the application last asserted MANUAL_BY_PARTICIPANT liveliness.
    last_asserted: AtomicU64,
    /// The time of the last such assertion that was sent over DDS.
    last_sent: AtomicU64,
}

impl ParticipantCore {
    /// Asserts the MANUAL_BY_PARTICIPANT writers on this host.
    pub fn assert_liveliness(&self, now: u64) {
        self.heartbeat.last_asserted.fetch_max(now, Ordering::Relaxed);
        if let Some(shm) = &self.shm {
            shm.assert_alive(now);
        }
    }

    /// Asserts the MANUAL_BY_PARTICIPANT writers over DDS. An explicit assertion calls this at
    /// once, and the heartbeat thread does so for writes.
    pub fn assert_over_dds(&self, now: u64) {
        self.heartbeat.last_sent.store(now, Ordering::Relaxed);
        if let Some(dds) = &self.dds {
            dds.assert_liveliness();
        }
    }

    /// Monitors a writer's lease. The heartbeat has its own thread, because samples may keep the
    /// others busy.
    pub fn start_heartbeat(self: &Arc<Self>, lease: &Arc<Lease>) -> Result<(), BusError> {
        self.heartbeat.leases.lock().push(Arc::downgrade(lease));
        self.spawn_periodic(HEARTBEAT_PERIOD, "tidewire-pulse", &self.heartbeat.started, Self::beat)
    }

    fn beat(&self) -> NextRound {
        let heartbeat = &self.heartbeat;
        let now = monotonic_ns();
        let previous_beat = heartbeat.last_beat.swap(now, Ordering::Relaxed);
        if let Some(shm) = &self.shm {
            shm.beat(now);
        }

        let last_asserted = heartbeat.last_asserted.load(Ordering::Relaxed);
        let mut any_lost = false;
        let mut shortest_lease = u64::MAX;
        let mut leases = heartbeat.leases.lock();
        leases.retain(|lease| lease.strong_count() > 0);
        for lease in leases.iter().filter_map(Weak::upgrade) {
            any_lost |= match lease.kind {
                // Such a writer is lost if this thread did not run for a whole lease.
                LivelinessKind::Automatic => lease.check(previous_beat, now),
                _ => lease.check(last_asserted, now),
            };
            if lease.kind == LivelinessKind::ManualByParticipant {
                shortest_lease = shortest_lease.min(lease.nanos);
            }
        }
        let next_round = NextRound::due_if(!leases.is_empty());
        drop(leases);

        // Writes to local readers also assert the writers that remote readers match.
        let min_interval = shortest_lease / MAX_DDS_ASSERTIONS_PER_LEASE;
        let last_sent = heartbeat.last_sent.load(Ordering::Relaxed);
        if last_asserted > last_sent.saturating_add(min_interval) {
            self.assert_over_dds(last_asserted);
        }
        if any_lost {
            self.wakeups.wake();
        }
        next_round
    }
}
