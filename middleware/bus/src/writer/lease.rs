//! Asserts a writer's liveliness (LIVELINESS, DDS 1.4, 2.2.3.11).
//!
//! An assertion goes to three places: the writer's own [`Lease`], which counts its lapses, shared
//! memory for local readers, and DDS for remote ones. An AUTOMATIC writer needs none, because its
//! participant asserts it in the background.

use tidewire_qos::policy::LivelinessKind;
use tidewire_shm::monotonic_ns;

use super::core::WriterCore;
use crate::error::WriteError;
use crate::liveliness::{Lease, LivelinessLost};

impl WriterCore {
    /// Renews this writer's lease. Under MANUAL_BY_PARTICIPANT that asserts all such writers.
    pub(super) fn renew_lease(&self, lease: &Lease, now: u64) {
        lease.assert(now);
        if lease.kind == LivelinessKind::ManualByParticipant {
            self.participant.assert_liveliness(now);
        }
    }

    /// Asserts liveliness without a write (DDS 1.4, 2.2.2.4.2.22).
    pub fn assert_liveliness(&self) -> Result<(), WriteError> {
        if self.spec.qos.liveliness.kind == LivelinessKind::Automatic {
            return Ok(());
        }
        let now = monotonic_ns();
        if let Some(lease) = &self.lease {
            self.renew_lease(lease, now);
            if let Some(shm) = &self.state.lock().shm {
                shm.assert_alive(now);
            }
        }
        match &self.dds {
            Some(dds) => {
                dds.assert_liveliness().map_err(|error| WriteError::dds(&self.spec.topic, error))
            }
            None => Ok(()),
        }
    }

    /// How often the lease has run out. This does not count as reading the status.
    pub fn liveliness_losses(&self) -> LivelinessLost {
        self.lease.as_ref().map_or_else(Default::default, |lease| lease.lost())
    }
}
