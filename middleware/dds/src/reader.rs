//! Readers, and how their samples are taken off RustDDS.

use std::sync::{Arc, Weak};
use std::task::Waker;

use rustdds::{Timestamp, no_key};
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_transport::Counter;
use tidewire_transport::dds::DdsSample;

use crate::discovery::guid;
use crate::inbox::Inbox;
use crate::inner::Inner;
use crate::keyed::KeyedReader;
use crate::payload::{RawAdapter, RawData};
use crate::poll::Command;
use crate::time::from_rtps;

/// A reader on the wire; dropping it leaves the topic.
pub struct DdsReader {
    pub(crate) guid: Guid,
    pub(crate) token: usize,
    pub(crate) participant: Arc<Inner>,
    pub(crate) foreign: Arc<Counter>,
    /// Weak: the receive thread owns it, and ends with the participant even if readers remain.
    pub(crate) inbox: Weak<Inbox>,
}

impl DdsReader {
    /// Its GUID.
    pub fn guid(&self) -> Guid {
        self.guid
    }

    /// Writers matched now.
    pub fn matched(&self) -> Vec<Guid> {
        self.participant.discovered.lock().matched(&self.guid)
    }

    /// Moves received samples to the sink on the caller's thread, so that a poller need not wait
    /// for the receive thread. It does nothing if another thread is doing so. Returns whether the
    /// sink now has all received samples.
    pub fn pump(&self) -> bool {
        self.inbox.upgrade().is_some_and(|inbox| inbox.poll(&self.participant, self.guid.prefix()))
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
    pub fn set_called(&self, called: bool) {
        if let Some(inbox) = self.inbox.upgrade() {
            inbox.notifier.set_called(called);
            // For notifications from before the listener was set.
            self.participant.command(Command::Arrived(self.token));
        }
    }

    /// Samples dropped because their writer announced another type on the same topic name.
    pub fn foreign(&self) -> u64 {
        self.foreign.get()
    }
}

impl Drop for DdsReader {
    fn drop(&mut self) {
        self.participant.command(Command::Remove(self.token));
    }
}

/// How often a waker is armed before the unread socket notifications are drained. RustDDS writes a
/// byte for each into a socket that holds about 270.
const ARMS_PER_DRAIN: u32 = 64;

/// Attempts per call to arm a keyed reader's waker, which succeeds only while nothing arrives.
const ARM_ATTEMPTS: u32 = 4;

pub(crate) enum Port {
    Keyed(KeyedReader),
    /// With the number of times that its waker was armed.
    Unkeyed(Box<no_key::SimpleDataReader<RawData, RawAdapter>>, u32),
}

impl Port {
    /// Takes all received samples, and arms `notifier`, if given, for the next arrival.
    ///
    /// It takes before it arms, because RustDDS may still be calling the waker, and arming would block. Then it takes
    /// what arrived meanwhile. Returns whether it is armed, which fails if samples arrive as fast as they are taken.
    pub fn take(
        &mut self,
        batch: &mut Vec<DdsSample>,
        topic: &str,
        notifier: Option<&Waker>,
    ) -> bool {
        match self {
            Self::Keyed(reader) => {
                reader.take(batch, topic);
                let Some(notifier) = notifier else { return false };
                for _ in 0..ARM_ATTEMPTS {
                    if reader.arm(notifier, batch, topic) {
                        return true;
                    }
                    reader.take(batch, topic);
                }
                false
            }
            Self::Unkeyed(reader, times) => {
                take_unkeyed(reader, batch, topic, Timestamp::ZERO);
                let Some(notifier) = notifier else { return false };
                if *times % ARMS_PER_DRAIN == 0 {
                    reader.drain_read_notifications();
                }
                *times = times.wrapping_add(1);
                reader.set_waker(Some(notifier.clone()));
                // It also ends at a dispose, which a topic without key has no use for.
                take_unkeyed(reader, batch, topic, Timestamp::ZERO);
                true
            }
        }
    }

    /// Like [`take`](Self::take) without a waker, for a new VOLATILE reader. It drops samples from
    /// before `made`, since all readers of a topic in a participant share RustDDS's cache.
    pub fn take_new(&mut self, batch: &mut Vec<DdsSample>, topic: &str, made: Timestamp) {
        match self {
            Self::Keyed(reader) => {
                // The reception time is unavailable, so use the source time.
                reader.take(batch, topic);
                batch.retain(|sample| sample.source_time >= from_rtps(made));
            }
            Self::Unkeyed(reader, _) => take_unkeyed(reader, batch, topic, made),
        }
    }
}

fn take_unkeyed(
    reader: &no_key::SimpleDataReader<RawData, RawAdapter>,
    batch: &mut Vec<DdsSample>,
    topic: &str,
    since: Timestamp,
) {
    loop {
        match reader.try_take_one() {
            Ok(None) => return,
            Ok(Some(change)) if change.receive_instant < since => {}
            Ok(Some(change)) => batch.push(DdsSample {
                writer: guid(change.writer_guid),
                sequence: i64::from(change.sequence_number) as u64,
                source_time: change.source_timestamp().map_or(0, from_rtps),
                key: KeyHash::default(),
                state: InstanceState::Alive,
                payload: change.sample.payload,
            }),
            Err(error) => {
                tracing::warn!(topic, %error, "a sample that cannot be read was dropped");
                if fatal(&error) {
                    return;
                }
            }
        }
    }
}

/// Errors that a retry would only repeat.
pub(crate) fn fatal(error: &rustdds::dds::ReadError) -> bool {
    !matches!(error, rustdds::dds::ReadError::Deserialization { .. })
}
