//! The writer of a known type: it validates and encodes values, and computes their key hashes.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use tidewire_idl::{Guid, InstanceState, KeyHash, PlainCdr, TypeSupport};
use tidewire_qos::Qos;
use tidewire_transport::buffer::{self, LEAD};
use tidewire_transport::{EndpointSpec, now_ns};

use super::batch::FlushOnDrop;
use super::core::{WriteState, WriterCore};
use super::loan::Loan;
use super::methods::writer_methods;
use super::status::writer_statuses;
use crate::error::{BusError, WriteError};
use crate::participant::ParticipantCore;

/// Writes samples of `T`.
pub struct Writer<T> {
    // This field comes first, so that batched samples are sent before the writer is deleted.
    _flush: FlushOnDrop,
    pub(super) core: Arc<WriterCore>,
    _type: PhantomData<fn(&T)>,
}

impl<T: TypeSupport> Writer<T> {
    pub(crate) fn new(
        participant: &Arc<ParticipantCore>,
        topic: &str,
        qos: &Qos,
    ) -> Result<Self, BusError> {
        let mut spec = EndpointSpec::new(topic, T::TYPE_NAME, T::KEYED);
        spec.qos = qos.clone();
        spec.ty = Some(T::descriptor());
        Ok(Self {
            _flush: FlushOnDrop,
            core: WriterCore::new(participant, spec)?,
            _type: PhantomData,
        })
    }

    /// Writes `value` with the current time.
    ///
    /// # Errors
    /// [`WriteError::Timeout`] if a RELIABLE reader's queue stays full for `max_blocking_time`,
    /// [`WriteError::Invalid`] if a string or sequence exceeds its bound, [`WriteError::Instances`]
    /// if a new instance exceeds `max_instances`.
    pub fn write(&self, value: &T) -> Result<(), WriteError> {
        self.write_at(value, now_ns())
    }

    /// Writes `value` as written at `source_time`, ns since the Unix epoch.
    pub fn write_at(&self, value: &T, source_time: i64) -> Result<(), WriteError> {
        value.validate().map_err(|error| WriteError::Invalid {
            topic: self.core.spec.topic.clone(),
            reason: error.to_string(),
        })?;
        let mut state = self.core.state.lock();
        let key = self.cached_key_hash(&mut state, value);

        // The lead before the payload aligns its body. Sending puts a buffer back into `state`.
        let mut buffer = std::mem::take(&mut state.buffer);
        buffer.clear();
        buffer.resize(LEAD, 0);
        value.encode(self.core.encoding(), &mut buffer);
        self.core.send_buffer(&mut state, key, source_time, buffer, buffer::with_capacity)
    }

    /// Disposes the instance `value` belongs to; only its key members count.
    pub fn dispose(&self, value: &T) -> Result<(), WriteError> {
        self.end_instance(value, InstanceState::Disposed)
    }

    /// Unregisters the instance `value` belongs to: this writer will not write it again. Disposes
    /// it too, unless the QoS says `autodispose_unregistered_instances = false`.
    pub fn unregister(&self, value: &T) -> Result<(), WriteError> {
        self.end_instance(value, InstanceState::Unregistered)
    }

    /// Registers the instance of `value` and returns its handle: the key hash, which readers use
    /// too. Nothing is sent. A write registers implicitly, but
    /// [`lookup_instance`](Self::lookup_instance) does not find such instances, to save a look-up
    /// per write.
    ///
    /// # Errors
    /// [`WriteError::NoKey`] on a topic without a key, [`WriteError::Instances`] beyond
    /// `max_instances`.
    pub fn register_instance(&self, value: &T) -> Result<KeyHash, WriteError> {
        let key_payload = self.encode_key(value)?;
        let handle = value.key_hash();
        self.core.admit(InstanceState::Alive, handle)?;
        self.core.registered.add(handle, key_payload);
        Ok(handle)
    }

    /// The handle of the instance `value` belongs to, if it was registered and not unregistered
    /// since.
    pub fn lookup_instance(&self, value: &T) -> Option<KeyHash> {
        let handle = value.key_hash();
        self.core.registered.key(&handle).map(|_| handle)
    }

    /// The key members of a registered instance, with defaults in all others.
    pub fn key_value(&self, handle: KeyHash) -> Option<T> {
        T::decode_key(&self.core.registered.key(&handle)?).ok()
    }

    /// Sends a dispose or an unregister, whose payload is the serialised key.
    fn end_instance(&self, value: &T, change: InstanceState) -> Result<(), WriteError> {
        let key_payload = self.encode_key(value)?;
        let handle = value.key_hash();

        let mut state = self.core.state.lock();
        self.core.send(&mut state, change, handle, now_ns(), &key_payload)?;
        if change == InstanceState::Unregistered {
            self.core.registered.remove(&handle);
        }
        Ok(())
    }

    fn encode_key(&self, value: &T) -> Result<Vec<u8>, WriteError> {
        if !T::KEYED {
            return Err(WriteError::NoKey(self.core.spec.topic.clone()));
        }
        let mut key_payload = Vec::new();
        value.encode_key(self.core.encoding(), &mut key_payload);
        Ok(key_payload)
    }

    /// The key hash of `value`, cached for the last key.
    fn cached_key_hash(&self, state: &mut WriteState, value: &T) -> KeyHash {
        if !T::KEYED {
            return KeyHash::default();
        }
        let mut buffer = std::mem::take(&mut state.buffer);
        buffer.clear();
        value.encode_key(self.core.encoding(), &mut buffer);
        if buffer != state.last_key {
            state.last_key.clone_from(&buffer);
            state.last_key_hash = value.key_hash();
        }
        state.buffer = buffer;
        state.last_key_hash
    }
}

impl<T: PlainCdr> Writer<T> {
    /// Loans a sample to fill in place: in shared memory if a local reader is matched, otherwise in
    /// the DDS send buffer. [`Loan::send`] sends it; dropping it does not.
    ///
    /// # Errors
    /// [`WriteError::Shm`] if shared memory is exhausted.
    pub fn loan(&self) -> Result<Loan<'_, T>, WriteError> {
        Loan::new(&self.core)
    }
}

writer_methods!(impl<T> Writer<T>);
writer_statuses!(impl<T> Writer<T>);
