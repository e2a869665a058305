//! The public handle of a reader.
//!
//! The handle returns no samples. They go to the *sink* that the reader was created with, moved
//! there by the participant's receive thread, by a thread that waits, or by a caller of
//! [`DdsReader::pump`]. The reader's *inbox* coordinates these threads.
//!
//! `backend`, `keyed` and `unkeyed` wrap the readers of RustDDS that the samples come from.

mod backend;
mod keyed;
mod unkeyed;

use std::sync::{Arc, Weak};

use tidewire_idl::Guid;
use tidewire_transport::Counter;

use crate::inbox::{Inbox, ReaderDelivery};
use crate::poll::ReceiveCommand;
use crate::state::ParticipantState;
pub(crate) use backend::RustDdsReader;

/// A reader on the wire; dropping it leaves the topic.
pub struct DdsReader {
    guid: Guid,
    /// Identifies the reader in commands to the receive thread.
    token: usize,
    participant: Arc<ParticipantState>,
    foreign_samples: Arc<Counter>,
    /// The receive thread owns the inbox, and ends with the participant even if readers remain.
    inbox: Weak<Inbox>,
}

impl DdsReader {
    /// Hands a new reader to the receive thread, which begins to deliver its samples.
    pub(crate) fn start(
        guid: Guid,
        token: usize,
        delivery: ReaderDelivery,
        participant: &Arc<ParticipantState>,
    ) -> Self {
        let foreign_samples = delivery.foreign_samples.clone();
        let siblings = participant.siblings(&delivery.topic);
        let owned_inbox = Inbox::new(token, participant, siblings, delivery);
        let inbox = Arc::downgrade(&owned_inbox);
        participant.send(ReceiveCommand::AddReader(token, owned_inbox));
        Self { guid, token, participant: participant.clone(), foreign_samples, inbox }
    }

    /// The GUID by which other participants know the reader.
    pub fn guid(&self) -> Guid {
        self.guid
    }

    /// The writers that are matched now.
    pub fn matched(&self) -> Vec<Guid> {
        self.participant.discovered.lock().matched(&self.guid)
    }

    /// Moves received samples to the sink on the caller's thread, so that a poller need not wait
    /// for the receive thread. It does nothing if another thread is doing so. Returns whether the
    /// sink now has all received samples.
    pub fn pump(&self) -> bool {
        let Some(inbox) = self.inbox.upgrade() else { return false };
        inbox.poll(&self.participant)
    }

    /// Like [`pump`](Self::pump), but also finds samples for which RustDDS sent no notification.
    pub fn pump_all(&self) -> bool {
        if let Some(inbox) = self.inbox.upgrade() {
            inbox.notifier.force_check();
        }
        self.pump()
    }

    /// Sets whether the sink's flush calls a listener, which expects to run on the receive thread.
    /// That thread is then notified of every arrival. A poller still drains on its own thread.
    pub fn set_called(&self, has_listener: bool) {
        if let Some(inbox) = self.inbox.upgrade() {
            inbox.notifier.set_has_listener(has_listener);
            // The receive thread may not have heard of samples that arrived before the listener was
            // set.
            self.participant.send(ReceiveCommand::Drain(self.token));
        }
    }

    /// Samples dropped because their writer announced another type on the same topic name.
    pub fn foreign(&self) -> u64 {
        self.foreign_samples.get()
    }
}

impl Drop for DdsReader {
    fn drop(&mut self) {
        self.participant.send(ReceiveCommand::RemoveReader(self.token));
    }
}
