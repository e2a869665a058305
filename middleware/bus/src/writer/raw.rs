//! The writer of serialised payloads, for programs that pass samples on, such as bridges and
//! replay.

use std::sync::Arc;
use std::time::Duration;

use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, TypeHandle};
use tidewire_qos::Qos;
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::HEADER;

use super::batch::FlushOnDrop;
use super::core::WriterCore;
use super::methods::writer_methods;
use super::status::writer_statuses;
use crate::backend::Backend;
use crate::error::{BusError, WriteError};
use crate::origin::Origin;
use crate::participant::{ParticipantCore, RawTopic};
use crate::support::{self, EndpointRole};

/// Writes serialised samples, encapsulation header included, without knowing their type.
pub struct RawWriter {
    // This field comes first, so that batched samples are sent before the writer is deleted.
    _flush: FlushOnDrop,
    pub(super) core: Arc<WriterCore>,
}

impl RawWriter {
    pub(crate) fn new(
        participant: &Arc<ParticipantCore>,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
    ) -> Result<Self, BusError> {
        Ok(Self {
            _flush: FlushOnDrop,
            core: WriterCore::new(participant, Self::spec(topic, ty, qos)?)?,
        })
    }

    /// Creates a writer that stands for one at another site, and announces `origin` in its
    /// USER_DATA.
    pub(crate) fn proxy(
        participant: &Arc<ParticipantCore>,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
        origin: &Origin,
    ) -> Result<Self, BusError> {
        let mut spec = Self::spec(topic, ty, qos)?;
        origin.announce(&mut spec.qos);
        let mut checked = spec.qos.clone();
        if participant.transports().dds == Some(Backend::RustDds) {
            // The check would refuse USER_DATA, which RustDDS leaves out. It is allowed here,
            // because shared memory still announces it.
            checked.user_data.clear();
        }
        support::check(&spec.topic, &checked, EndpointRole::Writer, participant.transports())?;
        Ok(Self { _flush: FlushOnDrop, core: WriterCore::open(participant, spec)? })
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

    /// Writes a received or recorded sample again, or its dispose or unregister, with this source
    /// time. The payload is not copied for DDS.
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
        if payload.len() < HEADER {
            return Err(WriteError::Header { topic: spec.topic.clone(), len: payload.len() });
        }
        if change != InstanceState::Alive && !spec.keyed {
            return Err(WriteError::NoKey(spec.topic.clone()));
        }
        Ok(())
    }
}

writer_methods!(impl RawWriter);
writer_statuses!(impl RawWriter);
