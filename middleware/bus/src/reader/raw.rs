//! The reader of serialised payloads, for programs that pass samples on, such as recorders and
//! bridges.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_filter::Filter;
use tidewire_idl::{Guid, Sample, TypeHandle};
use tidewire_qos::Qos;
use tidewire_transport::EndpointSpec;

use super::core::{ReaderCore, ReaderKind};
use super::methods::reader_methods;
use super::status::reader_statuses;
use crate::error::{BusError, ReadError};
use crate::participant::{ParticipantCore, RawTopic};

/// Reads serialised samples, including the encapsulation header, without knowing their type.
/// Disposes and unregisters arrive as samples with that `info.state`, and with the serialised key
/// as payload.
pub struct RawReader {
    pub(super) core: Arc<ReaderCore>,
}

impl RawReader {
    #[doc(hidden)]
    pub fn has_pending_samples(&self) -> bool {
        self.core.has_pending_samples()
    }

    /// The first and the last sequence number that have arrived from a writer over DDS.
    #[doc(hidden)]
    pub fn arrived_sequences(&self, writer: Guid) -> Option<RangeInclusive<u64>> {
        let arrivals = self.core.incoming.arrivals.lock();
        Some(arrivals.gaps.first(writer)?..=arrivals.gaps.last(writer))
    }

    /// Prepares for a writer that has appeared: see
    /// [`Participant::for_readers_of`](crate::Participant::for_readers_of).
    ///
    /// # Errors
    /// [`BusError::Shm`] if the writer uses shared memory, and the reader cannot.
    #[doc(hidden)]
    pub fn prepare_for(&self, writer: &crate::EndpointInfo) -> Result<(), BusError> {
        if writer.local { self.core.join_shared_memory() } else { Ok(()) }
    }

    pub(crate) fn new(
        participant: &Arc<ParticipantCore>,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
        filter: Option<Filter>,
        kind: ReaderKind,
    ) -> Result<Self, BusError> {
        let mut spec = EndpointSpec::new(&topic.name, &topic.type_name, topic.keyed);
        spec.qos = qos.clone();
        Ok(Self { core: ReaderCore::new(participant, spec, ty.map(Arc::as_ref), filter, kind)? })
    }

    /// Takes the next sample, if any.
    ///
    /// # Errors
    /// [`ReadError::Dds`] if no sample is queued and the DDS backend has died.
    pub fn take(&self) -> Result<Option<Sample>, ReadError> {
        let taken = self.core.take()?;
        Ok(taken.map(|(info, payload)| Sample { info, payload: payload.into_bytes() }))
    }

    /// Appends up to `max` samples to `out` and returns their number. An error stops it early and
    /// is logged. If the error persists, the next [`take`](Self::take) returns it.
    pub fn take_into(&self, out: &mut Vec<Sample>, max: usize) -> usize {
        self.take_batch(out, max, usize::MAX)
    }

    /// Like [`take_into`](Self::take_into), but it also stops once the samples have `max_bytes`.
    #[doc(hidden)]
    pub fn take_batch(&self, out: &mut Vec<Sample>, max: usize, max_bytes: usize) -> usize {
        self.core.incoming.is_taken_in_bulk.store(true, Ordering::Relaxed);
        let before = out.len();

        // Queued samples come in one run if the policies allow it, and the rest one by one.
        let mut bytes = self.core.take_run(out, max, max_bytes);
        while out.len() - before < max && bytes < max_bytes {
            match self.take() {
                Ok(Some(sample)) => {
                    bytes += sample.payload.len();
                    out.push(sample);
                }
                Ok(None) => break,
                Err(error) => {
                    tracing::warn!(topic = self.topic(), %error, "reading stopped early");
                    break;
                }
            }
        }
        out.len() - before
    }

    /// The next sample, waiting for it up to `timeout`.
    pub fn recv_timeout(&self, timeout: Duration) -> Result<Option<Sample>, ReadError> {
        self.core.retry_until(timeout, || self.take())
    }

    /// The next sample, for async code.
    pub async fn recv(&self) -> Result<Sample, ReadError> {
        self.core.retry_async(|| self.take()).await
    }
}

reader_methods!(impl RawReader);
reader_statuses!(impl RawReader);
