//! Reading serialised payloads.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_filter::Filter;
use tidewire_idl::{Guid, Sample, TypeHandle};
use tidewire_qos::Qos;
use tidewire_transport::EndpointSpec;

use super::core::{ReaderCore, ReaderKind};
use super::status::reader_statuses;
use crate::error::{BusError, ReadError};
use crate::participant::{ParticipantCore, RawTopic};

/// Reads serialised samples, including the encapsulation header, without knowing their type. Disposes and
/// unregisters arrive as samples with that `info.state`, and with the serialised key as payload.
pub struct RawReader {
    pub(super) core: Arc<ReaderCore>,
}

impl RawReader {
    pub(crate) fn new(
        core: &Arc<ParticipantCore>,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
        filter: Option<Filter>,
        kind: ReaderKind,
    ) -> Result<Self, BusError> {
        let mut spec = EndpointSpec::new(&topic.name, &topic.type_name, topic.keyed);
        spec.qos = qos.clone();
        Ok(Self { core: ReaderCore::new(core, spec, ty.map(|ty| &**ty), filter, kind)? })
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
        self.core.until(timeout, || self.take())
    }

    /// The next sample, for async code.
    pub async fn recv(&self) -> Result<Sample, ReadError> {
        self.core.until_async(|| self.take()).await
    }
}

/// The methods that typed and raw readers share.
macro_rules! reader_state {
    ($($head:tt)*) => {
        $($head)* {
            /// Its GUID.
            pub fn guid(&self) -> Guid {
                self.core.guid()
            }

            /// Topic name.
            pub fn topic(&self) -> &str {
                &self.core.spec.topic
            }

            /// The policies it was created with.
            pub fn qos(&self) -> &Qos {
                &self.core.spec.qos
            }

            /// Changes taken so far.
            pub fn received(&self) -> u64 {
                self.core.received()
            }

            /// Samples that were written while matched but never arrived: sequence gaps and queue
            /// overflows.
            pub fn lost(&self) -> u64 {
                self.core.lost()
            }

            /// The content filter, with its current parameters.
            pub fn filter(&self) -> Option<Filter> {
                self.core.filter()
            }

            /// Sets the content filter's parameters for samples not taken yet (DDS 1.4,
            /// 2.2.2.3.3.2). DDS samples are filtered on arrival, so those already queued have
            /// passed the old parameters.
            ///
            /// # Errors
            /// [`BusError::Filter`] if the parameters do not fit the expression, in which case the
            /// old ones stay; [`BusError::NoFilter`] if the reader has no filter.
            pub fn set_expression_parameters(
                &self,
                parameters: &[&str],
            ) -> Result<(), BusError> {
                self.core.set_expression_parameters(parameters)
            }

            /// Samples that the content filter dropped. They count as neither received nor lost.
            pub fn filtered(&self) -> u64 {
                self.core.filtered()
            }

            /// Samples dropped because their writer announced another type on this topic.
            pub fn foreign(&self) -> u64 {
                self.core.foreign()
            }

            /// Waits until the durability services have sent this reader the history of a TRANSIENT
            /// or PERSISTENT topic, or the request is abandoned (DDS 1.4, 2.2.2.5.3.33). Later
            /// takes return the history first. Returns false on timeout, which also happens if
            /// there is no service. With lower durability it returns true at once, because
            /// TRANSIENT_LOCAL writers do not mark the end of their history.
            ///
            /// # Errors
            /// As for `take`.
            pub fn wait_for_historical_data(
                &self,
                timeout: Duration,
            ) -> Result<bool, crate::ReadError> {
                self.core.wait_for_historical_data(timeout)
            }

            /// The number of matched writers, local and remote.
            pub fn matched_writers(&self) -> usize {
                self.core.matched_writers()
            }

            /// Waits until at least `count` writers are matched.
            ///
            /// # Errors
            /// [`BusError::NobodyThere`] after `timeout`.
            pub fn wait_for_writers(
                &self,
                count: usize,
                timeout: Duration,
            ) -> Result<(), BusError> {
                self.core.wait_for_writers(count, timeout)
            }
        }
    };
}
pub(super) use reader_state;

reader_state!(impl RawReader);
reader_statuses!(impl RawReader);
