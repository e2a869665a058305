//! Writing serialised payloads.

use std::sync::Arc;
use std::time::Duration;

use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, TypeHandle};
use tidewire_qos::Qos;
use tidewire_transport::EndpointSpec;

use super::batch::FlushOnDrop;
use super::core::WriterCore;
use super::status::writer_statuses;
use crate::backend::Backend;
use crate::error::{BusError, WriteError};
use crate::origin::Origin;
use crate::participant::{ParticipantCore, RawTopic};
use crate::support::{self, EndpointRole};

/// Writes serialised samples, encapsulation header included, without knowing their type.
pub struct RawWriter {
    // It is dropped first.
    _flush: FlushOnDrop,
    pub(super) core: Arc<WriterCore>,
}

impl RawWriter {
    pub(crate) fn new(
        core: &Arc<ParticipantCore>,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
    ) -> Result<Self, BusError> {
        Ok(Self { _flush: FlushOnDrop, core: WriterCore::new(core, Self::spec(topic, ty, qos)?)? })
    }

    pub(crate) fn proxy(
        core: &Arc<ParticipantCore>,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
        origin: &Origin,
    ) -> Result<Self, BusError> {
        let mut spec = Self::spec(topic, ty, qos)?;
        origin.announce(&mut spec.qos);
        let mut checked = spec.qos.clone();
        if core.transports().dds == Some(Backend::RustDds) {
            // RustDDS leaves USER_DATA out, and shared memory still announces it.
            checked.user_data.clear();
        }
        support::check(&spec.topic, &checked, EndpointRole::Writer, core.transports())?;
        Ok(Self { _flush: FlushOnDrop, core: WriterCore::open(core, spec)? })
    }

    fn spec(
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
    ) -> Result<EndpointSpec, BusError> {
        let mut spec = EndpointSpec::new(&topic.name, &topic.type_name, topic.keyed);
        spec.qos = qos.clone();
        spec.ty = ty.cloned();
        support::check_raw_writer(&spec)?;
        Ok(spec)
    }

    /// Writes `payload` with `source_time` (ns since the Unix epoch). `key` is the key hash for
    /// local readers. Without it, and over DDS, readers that know the type compute it. The payload
    /// must have the encoding that the QoS announces (`data_representation`, by default XCDR1).
    ///
    /// # Errors
    /// [`WriteError::Timeout`] if a RELIABLE reader's queue stays full for `max_blocking_time`.
    pub fn write(
        &self,
        payload: &[u8],
        source_time: i64,
        key: Option<KeyHash>,
    ) -> Result<(), WriteError> {
        self.send(InstanceState::Alive, payload, source_time, key)
    }

    /// Rolls back the sequence number of a write that timed out and reached no reader, so that a
    /// retry is not counted as a loss. Returns whether it did.
    pub fn take_back(&self) -> bool {
        self.core.take_back()
    }

    /// The sequence number of the last change, as readers on shared memory see it. Over DDS it is
    /// [`dds_data_written`](Self::dds_data_written).
    #[doc(hidden)]
    pub fn local_sequence(&self) -> u64 {
        self.core.state.lock().sequence
    }

    /// Disposes the instance whose serialised key, header included, is `key_payload`.
    pub fn dispose(
        &self,
        key_payload: &[u8],
        key: Option<KeyHash>,
        source_time: i64,
    ) -> Result<(), WriteError> {
        self.send(InstanceState::Disposed, key_payload, source_time, key)
    }

    /// Unregisters the instance whose serialised key, header included, is `key_payload`.
    pub fn unregister(
        &self,
        key_payload: &[u8],
        key: Option<KeyHash>,
        source_time: i64,
    ) -> Result<(), WriteError> {
        self.send(InstanceState::Unregistered, key_payload, source_time, key)
    }

    /// Writes a received or recorded sample again, or its dispose or unregister, with this source time. The payload is not copied for DDS.
    #[doc(hidden)]
    pub fn forward(&self, sample: &Sample, source_time: i64) -> Result<(), WriteError> {
        let Sample { info, payload } = sample;
        self.check(info.state, payload)?;
        let key = if self.core.spec.keyed { info.key } else { KeyHash::default() };
        self.core.send_shared(&mut self.core.state.lock(), info.state, key, source_time, payload)
    }

    fn send(
        &self,
        change: InstanceState,
        payload: &[u8],
        source_time: i64,
        key: Option<KeyHash>,
    ) -> Result<(), WriteError> {
        self.check(change, payload)?;
        let mut state = self.core.state.lock();
        self.core.send(&mut state, change, key.unwrap_or_default(), source_time, payload)
    }

    fn check(&self, change: InstanceState, payload: &[u8]) -> Result<(), WriteError> {
        let spec = &self.core.spec;
        if payload.len() < 4 {
            return Err(WriteError::Header { topic: spec.topic.clone(), len: payload.len() });
        }
        if change != InstanceState::Alive && !spec.keyed {
            return Err(WriteError::NoKey(spec.topic.clone()));
        }
        Ok(())
    }
}

/// The methods that typed and raw writers share.
macro_rules! writer_state {
    ($($head:tt)*) => {
        $($head)* {
            /// Its GUID.
            pub fn guid(&self) -> Guid {
                self.core.guid
            }

            /// Topic name.
            pub fn topic(&self) -> &str {
                &self.core.spec.topic
            }

            /// The policies it was created with.
            pub fn qos(&self) -> &Qos {
                &self.core.spec.qos
            }

            /// Asserts MANUAL liveliness without writing (DDS 1.4, 2.2.3.11). Every write also
            /// asserts it.
            ///
            /// # Errors
            /// [`WriteError::Dds`] if the assertion could not be sent to remote readers.
            pub fn assert_liveliness(&self) -> Result<(), WriteError> {
                self.core.assert_liveliness()
            }

            /// The number of matched readers, local and remote.
            pub fn matched_readers(&self) -> usize {
                self.core.matched_readers()
            }

            /// Waits until at least `count` readers are matched.
            ///
            /// # Errors
            /// [`BusError::NobodyThere`] after `timeout`.
            pub fn wait_for_readers(
                &self,
                count: usize,
                timeout: Duration,
            ) -> Result<(), BusError> {
                self.core.wait_for_readers(count, timeout)
            }

            /// Whether all expected readers are matched: those already discovered, and programs
            /// that follow new topics
            /// ([`Participant::follow_topics`](crate::Participant::follow_topics)), such as a
            /// recorder. Wait for this before the first sample, because a VOLATILE reader gets
            /// nothing from before its match.
            ///
            /// A new participant needs half a second for DDS discovery, and up to 1.5 s if a peer
            /// announces no reader. After that this is true at once if the topic has no follower,
            /// and within about 50 ms otherwise. After 5 s it is true regardless, and a warning
            /// names the missing followers.
            pub fn is_followed(&self) -> bool {
                crate::followers::is_followed(&self.core)
            }

            /// Waits until [`is_followed`](Self::is_followed); false after `timeout`.
            pub fn wait_for_followers(&self, timeout: Duration) -> bool {
                self.core.wait_for_followers(timeout)
            }

            /// Changes written so far, disposes included.
            pub fn written(&self) -> u64 {
                self.core.written()
            }

            /// Changes written while no reader was matched. Always 0 above VOLATILE durability,
            /// which keeps them for late joiners.
            pub fn unread(&self) -> u64 {
                self.core.unread()
            }

            /// Changes sent as DDS data. It stays 0 while every reader is on this host and
            /// durability is VOLATILE.
            pub fn dds_data_written(&self) -> u64 {
                self.core.dds_data_written()
            }

            /// Waits until every matched remote RELIABLE reader has acknowledged everything
            /// written. Returns false on timeout.
            pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
                self.core.wait_for_acknowledgments(timeout)
            }

            /// Waits until the RELIABLE readers are done with everything written: local ones have
            /// taken it and polled again, and remote ones have acknowledged it. Returns false on
            /// timeout. Other writes on this writer block meanwhile.
            pub fn wait_until_taken(&self, timeout: Duration) -> bool {
                self.core.wait_until_taken(timeout)
            }
        }
    };
}
pub(super) use writer_state;

writer_state!(impl RawWriter);
writer_statuses!(impl RawWriter);
