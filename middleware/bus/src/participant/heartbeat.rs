//! The heartbeat thread: asserts this participant (LIVELINESS, DDS 1.4, 2.2.3.11) and detects expired leases.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_qos::policy::LivelinessKind;
use tidewire_shm::monotonic_ns;

use super::core::ParticipantCore;
use crate::error::BusError;
use crate::liveliness::Lease;

const HEARTBEAT_PERIOD: Duration = Duration::from_millis(5);

/// Times are from [`monotonic_ns`].
#[derive(Default)]
pub(crate) struct Heartbeat {
    started: OnceLock<()>,
    /// The leases of this participant's writers. Not the writers, since dropping one last may block.
    leases: Mutex<Vec<Weak<Lease>>>,
    beat: AtomicU64,
    /// When the application last asserted MANUAL_BY_PARTICIPANT liveliness, and when that was last
    /// sent over DDS.
    asserted: AtomicU64,
    sent: AtomicU64,
}

impl ParticipantCore {
    /// Asserts the MANUAL_BY_PARTICIPANT writers on this host.
    pub fn assert_liveliness(&self, now: u64) {
        self.heartbeat.asserted.fetch_max(now, Ordering::Relaxed);
        if let Some(shm) = &self.shm {
            shm.assert_alive(now);
        }
    }

    /// Asserts them over DDS: directly for an explicit assertion, otherwise from the heartbeat thread.
    pub fn assert_over_dds(&self, now: u64) {
        self.heartbeat.sent.store(now, Ordering::Relaxed);
        if let Some(dds) = &self.dds {
            dds.assert_liveliness();
        }
    }

    /// Monitors a writer's lease. The heartbeat has its own thread, because samples may keep the
    /// others busy.
    pub fn start_heartbeat(self: &Arc<Self>, lease: &Arc<Lease>) -> Result<(), BusError> {
        self.heartbeat.leases.lock().push(Arc::downgrade(lease));
        self.spawn_periodic(HEARTBEAT_PERIOD, "tidewire-pulse", &self.heartbeat.started, |core| {
            let now = monotonic_ns();
            let beat = core.heartbeat.beat.swap(now, Ordering::Relaxed);
            if let Some(shm) = &core.shm {
                shm.beat(now);
            }
            let asserted = core.heartbeat.asserted.load(Ordering::Relaxed);
            let (mut lost, mut shortest) = (false, u64::MAX);
            core.heartbeat.leases.lock().retain(|lease| {
                let Some(lease) = lease.upgrade() else { return false };
                lost |= match lease.kind {
                    // Lost if this thread did not run for a whole lease, and regained now that it runs.
                    LivelinessKind::Automatic => lease.check(beat, now),
                    _ => lease.check(asserted, now),
                };
                if lease.kind == LivelinessKind::ManualByParticipant {
                    shortest = shortest.min(lease.nanos);
                }
                true
            });
            // Writes to local readers also assert the writers that remote readers match.
            if asserted > core.heartbeat.sent.load(Ordering::Relaxed).saturating_add(shortest / 20)
            {
                core.assert_over_dds(asserted);
            }
            if lost {
                core.wakeups.wake();
            }
        })
    }
}
