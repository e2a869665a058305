//! Handles the events of DDS discovery, on the backend's receive thread.
//!
//! Each event first updates what the participant knows of others, then its writers and readers, and
//! then goes to the application's subscribers. Waiting threads are woken last.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crossbeam_channel::{Receiver, TrySendError};
use tidewire_transport::dds::{DdsEvent, DdsStatus};

use super::core::ParticipantCore;
use super::discovery::{Event, to_event};
use super::points::KnownOrigin;
use crate::backend::DdsParticipant;

/// How many events a subscriber may fall behind before it misses some.
const EVENT_BACKLOG: usize = 4096;

impl ParticipantCore {
    pub fn subscribe(&self) -> Receiver<Event> {
        let (sender, receiver) = crossbeam_channel::bounded(EVENT_BACKLOG);
        self.subscribers.lock().push(sender);
        receiver
    }

    pub(super) fn observe_discovery(self: &Arc<Self>, dds: &DdsParticipant) {
        let weak = Arc::downgrade(self);
        let thread_refs = self.thread_refs.clone();
        dds.observe(move |event| {
            thread_refs.with(&weak, |core| core.on_discovery_event(event));
        });

        // A peer on this host responds within a millisecond or two, so DDS may have discovered it
        // before it was observed. Those events are made up for here.
        let known = dds.discovered();
        let participants = known.participants.into_values().map(DdsEvent::ParticipantFound);
        let writers = known.writers.into_values().map(DdsEvent::WriterFound);
        let readers = known.readers.into_values().map(DdsEvent::ReaderFound);
        for event in participants.chain(writers).chain(readers) {
            self.on_discovery_event(&event);
        }
    }

    fn on_discovery_event(&self, event: &DdsEvent) {
        // A refused type arrives as an incompatibility without a policy at fault. It is only
        // logged.
        let is_refused_type = self.report_refused_type(event);
        if !is_refused_type {
            self.update_points(event);
            self.services.on_discovery_event(event);
            self.followers.on_discovery_event(self, event);
            self.update_writers(event);
            self.update_readers(event);
            self.send_to_subscribers(event);
        }
        self.discovery_count.fetch_add(1, Ordering::Release);
        self.wakeups.wake();
    }

    /// Updates the cached names under which the sources of samples are reported.
    fn update_points(&self, event: &DdsEvent) {
        match event {
            DdsEvent::ParticipantFound(participant) if participant.prefix != self.prefix => {
                self.points.forget_name(&participant.prefix);
            }
            DdsEvent::WriterFound(writer) => {
                if let Some(origin) = KnownOrigin::of(&writer.qos) {
                    self.points.set_origin(writer.guid, origin);
                }
            }
            _ => {}
        }
    }

    fn update_writers(&self, event: &DdsEvent) {
        for writer in self.writers().iter() {
            writer.rematch();
            if let DdsEvent::Incompatible { local, remote, offered, requested } = event
                && writer.guid == *local
            {
                writer.statuses.add_incompatible(*remote, offered, requested);
            }
        }
    }

    fn update_readers(&self, event: &DdsEvent) {
        for reader in self.readers().iter() {
            reader.rematch();
            if let DdsEvent::Incompatible { local, remote, offered, requested } = event
                && reader.guid() == *local
            {
                reader.block_incompatible(*remote, offered, requested);
            }
            if let DdsEvent::Status { local, status } = event
                && reader.guid() == *local
                && let DdsStatus::LivelinessChanged { writer, is_alive, .. } = status
                && let (Some(writer), Some(is_alive)) = (writer, is_alive)
            {
                reader.on_liveliness_changed(*writer, *is_alive);
            }
        }
    }

    /// A subscriber whose channel is full misses the event. One that is gone is removed.
    fn send_to_subscribers(&self, event: &DdsEvent) {
        let Some(event) = to_event(self, event) else { return };
        self.subscribers.lock().retain(|subscriber| {
            let sent = subscriber.try_send(event.clone());
            !matches!(sent, Err(TrySendError::Disconnected(_)))
        });
    }
}
