//! The path of one change (a sample, a dispose or an unregister) through a writer.
//!
//! With the writer's state locked, the change is checked against `max_instances` and numbered. It
//! then goes to shared memory, to DDS if that is needed, and into the history for late joiners. If
//! one transport fails, the other still gets the change.
//!
//! Shared memory copies the payload, while DDS and the history need to own one. The three `send*`
//! entry points differ in how they come by it. A loan in shared memory uses the single steps.

use bytes::Bytes;
use tidewire_idl::{InstanceState, KeyHash};
use tidewire_shm::{Delivered, ShmWriter, monotonic_ns};
use tidewire_transport::buffer::{self, LEAD};
use tidewire_transport::{DISPOSES, SampleMeta, now_ns};

use super::core::{WriteState, WriterCore};
use crate::error::WriteError;

/// Payloads of at least this size are handed to DDS without a copy.
const MIN_ZERO_COPY_BYTES: usize = 4096;

impl WriterCore {
    /// Sends one change on both transports. `payload` is the sample, or the serialised key.
    pub(super) fn send(
        &self,
        state: &mut WriteState,
        change: InstanceState,
        key: KeyHash,
        source_time: i64,
        payload: &[u8],
    ) -> Result<(), WriteError> {
        self.publish(state, change, key, source_time, payload, || buffer::copied(payload))
    }

    /// Sends the sample that follows the [`LEAD`] bytes of alignment in `buffer`, and leaves a
    /// buffer in `state` for the next write. If a copy would cost more than a new buffer, DDS gets
    /// `buffer` itself and `allocate` replaces it.
    pub(super) fn send_buffer(
        &self,
        state: &mut WriteState,
        key: KeyHash,
        source_time: i64,
        buffer: Vec<u8>,
        allocate: impl FnOnce(usize) -> Vec<u8>,
    ) -> Result<(), WriteError> {
        let change = InstanceState::Alive;
        if buffer.len() >= MIN_ZERO_COPY_BYTES && self.needs_dds() {
            let payload = buffer::freeze(buffer);
            let sent = self.publish(state, change, key, source_time, &payload, || payload.clone());
            state.buffer = allocate(payload.len());
            return sent;
        }

        let payload = &buffer[LEAD..];
        let sent =
            self.publish(state, change, key, source_time, payload, || buffer::copied(payload));
        state.buffer = buffer;
        sent
    }

    /// Like [`send`](Self::send), but DDS gets a reference to `payload` instead of a copy.
    pub(super) fn send_shared(
        &self,
        state: &mut WriteState,
        change: InstanceState,
        key: KeyHash,
        source_time: i64,
        payload: &Bytes,
    ) -> Result<(), WriteError> {
        // A history must not keep alive the larger buffer that the payload may be part of.
        if self.is_durable() {
            return self.send(state, change, key, source_time, payload);
        }
        self.publish(state, change, key, source_time, payload, || payload.clone())
    }

    fn publish(
        &self,
        state: &mut WriteState,
        change: InstanceState,
        key: KeyHash,
        source_time: i64,
        payload: &[u8],
        owned_payload: impl Fn() -> Bytes,
    ) -> Result<(), WriteError> {
        let is_new_instance = self.admit(change, key)?;
        // A late joiner gets the history before any live sample.
        self.serve_new_readers(state);
        let meta = self.begin_change(state, change, key, source_time);

        let shm_result = match &mut state.shm {
            Some(shm) => {
                shm.send(&meta, payload).map_err(|error| WriteError::shm(&self.spec.topic, error))
            }
            None => Ok(Delivered::default()),
        };
        let shm_sent_nothing = state.shm.as_ref().is_some_and(ShmWriter::has_sent_nothing);
        state.last_was_unsent = shm_sent_nothing && state.history.is_none() && !self.needs_dds();

        let dds_result = self.send_over_dds(&meta, &owned_payload);
        if let Some(history) = &mut state.history {
            history.keep(meta, owned_payload());
        }
        self.finish_change(state, change, key, is_new_instance, shm_result, dds_result)
    }

    /// Checks `max_instances`. Returns whether the instance has newly been counted against it.
    #[inline]
    pub(super) fn admit(&self, change: InstanceState, key: KeyHash) -> Result<bool, WriteError> {
        let Some(instances) = &self.instance_limit else { return Ok(false) };
        let mut instances = instances.lock();
        instances.admit(change, key).ok_or_else(|| WriteError::Instances {
            topic: self.spec.topic.clone(),
            limit: instances.limit,
        })
    }

    /// Numbers a change, renews deadline and lease, and returns the change's header.
    #[inline]
    pub(super) fn begin_change(
        &self,
        state: &mut WriteState,
        change: InstanceState,
        key: KeyHash,
        source_time: i64,
    ) -> SampleMeta {
        state.sequence += 1;
        if state.renews_on_write {
            self.renew(state, change, key);
        }

        let mut flags = state.served.live_flags;
        if change == InstanceState::Unregistered && self.disposes_on_unregister() {
            flags |= DISPOSES;
        }
        SampleMeta {
            expires: self.lifespan.map_or(0, |nanos| source_time.saturating_add(nanos)),
            writer: self.guid,
            sequence: state.sequence,
            source_time,
            key,
            state: change,
            flags,
        }
    }

    fn disposes_on_unregister(&self) -> bool {
        self.spec.qos.writer_data_lifecycle.autodispose_unregistered_instances
    }

    /// Renews the instance's deadline and the writer's lease.
    #[cold]
    fn renew(&self, state: &mut WriteState, change: InstanceState, key: KeyHash) {
        if let Some(deadlines) = &mut state.deadlines {
            let now = now_ns();
            match change {
                InstanceState::Alive => deadlines.renew(key, now, now),
                InstanceState::Disposed | InstanceState::Unregistered => deadlines.end(&key),
            }
        }
        if let Some(lease) = &self.lease {
            let now = monotonic_ns();
            self.renew_lease(lease, now);
            if let Some(shm) = &state.shm {
                shm.assert_alive(now);
            }
        }
    }

    /// Sends over DDS, if that is needed.
    pub(super) fn send_over_dds(
        &self,
        meta: &SampleMeta,
        payload: impl FnOnce() -> Bytes,
    ) -> Result<(), WriteError> {
        let Some(dds) = &self.dds else { return Ok(()) };
        if !self.needs_dds() {
            return Ok(());
        }
        let sent = match meta.state {
            InstanceState::Alive => dds.write(payload(), meta.key, meta.source_time).map(drop),
            InstanceState::Disposed => dds.dispose(payload(), meta.key, meta.source_time),
            InstanceState::Unregistered => {
                let dispose = self.disposes_on_unregister();
                dds.unregister(payload(), meta.key, meta.source_time, dispose)
            }
        };
        sent.map_err(|error| WriteError::dds(&self.spec.topic, error))
    }

    /// Accounts for a change that both transports have had. If both failed, it returns the error of
    /// shared memory.
    #[inline(always)]
    pub(super) fn finish_change(
        &self,
        state: &mut WriteState,
        change: InstanceState,
        key: KeyHash,
        is_new_instance: bool,
        shm_result: Result<Delivered, WriteError>,
        dds_result: Result<(), WriteError>,
    ) -> Result<(), WriteError> {
        // A reader that joined during the send, or while a loan was being filled, has dropped the
        // sample. It gets it again with the history.
        self.serve_new_readers(state);

        let had_local_reader =
            shm_result.as_ref().is_ok_and(|delivered| *delivered != Delivered::default());
        let sent = shm_result.and(dds_result);
        self.update_instance_limit(change, key, is_new_instance, &sent);
        sent?;

        // `step` allows only one thread at a time, which the lock of `state` ensures.
        self.written.step();
        if !had_local_reader && !self.needs_dds() && !self.is_durable() {
            self.unread.step();
        }
        Ok(())
    }

    /// Stops counting an instance that was unregistered, or whose first change failed.
    #[inline]
    fn update_instance_limit(
        &self,
        change: InstanceState,
        key: KeyHash,
        is_new_instance: bool,
        sent: &Result<(), WriteError>,
    ) {
        let Some(instances) = &self.instance_limit else { return };
        let is_released = match sent {
            Ok(()) => change == InstanceState::Unregistered,
            // Some reader has received the change.
            Err(WriteError::Timeout { .. }) => false,
            Err(_) => is_new_instance,
        };
        if is_released {
            instances.lock().release(&key);
        }
    }

    /// Frees the last sequence number if its change reached no reader, so that a retry leaves no
    /// gap. Returns whether it did.
    pub(super) fn take_back(&self) -> bool {
        let mut state = self.state.lock();
        if !state.last_was_unsent {
            return false;
        }
        state.last_was_unsent = false;
        state.sequence -= 1;
        true
    }
}
