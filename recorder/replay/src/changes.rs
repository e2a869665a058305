//! Tells whether discovery has news. The replay looks for new bridges and refused readers before
//! every sample, which must cost next to nothing while the bus stays the same.

use tidewire_bus::Participant;

#[derive(Default)]
pub(crate) struct DiscoveryChanges {
    /// The participant's count of changes at the last call.
    seen: Option<u64>,
}

impl DiscoveryChanges {
    /// Whether a participant, reader or writer has come or gone since the last call. The first call
    /// returns true.
    #[inline]
    pub(crate) fn take_change(&mut self, participant: &Participant) -> bool {
        let current = Some(participant.changes());
        let has_changed = self.seen != current;
        self.seen = current;
        has_changed
    }
}
