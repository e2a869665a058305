//! The reader of a known type: it decodes the payloads that its [`ReaderCore`] takes.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use tidewire_filter::Filter;
use tidewire_idl::{Guid, InstanceState, SampleInfo, TypeSupport};
use tidewire_qos::Qos;
use tidewire_transport::EndpointSpec;

use super::core::{ReaderCore, ReaderKind};
use super::methods::reader_methods;
use super::status::reader_statuses;
use crate::error::{BusError, ReadError};
use crate::participant::ParticipantCore;

/// A decoded sample and its metadata.
#[derive(Clone, Debug, PartialEq)]
pub struct TypedSample<T> {
    /// The value.
    pub data: T,
    /// Writer, time and instance.
    pub info: SampleInfo,
}

/// A sample, or a change of an instance's state.
#[derive(Clone, Debug, PartialEq)]
pub enum Change<T> {
    /// A sample.
    Data(TypedSample<T>),
    /// An instance was disposed or unregistered, as `info.state` says.
    Ended {
        /// Writer, time and instance.
        info: SampleInfo,
        /// The key members, with defaults in all others; `None` where the writer sent only a hash.
        key: Option<T>,
    },
}

/// Reads samples of `T`.
pub struct Reader<T> {
    pub(super) core: Arc<ReaderCore>,
    _type: PhantomData<fn() -> T>,
}

impl<T: TypeSupport> Reader<T> {
    pub(crate) fn new(
        participant: &Arc<ParticipantCore>,
        topic: &str,
        qos: &Qos,
        filter: Option<Filter>,
        kind: ReaderKind,
    ) -> Result<Self, BusError> {
        let mut spec = EndpointSpec::new(topic, T::TYPE_NAME, T::KEYED);
        spec.qos = qos.clone();
        let ty = T::descriptor();
        spec.ty = Some(ty.clone());
        Ok(Self::from_core(ReaderCore::new(participant, spec, Some(&ty), filter, kind)?))
    }

    pub(super) fn from_core(core: Arc<ReaderCore>) -> Self {
        Self { core, _type: PhantomData }
    }

    /// Takes the next sample, if any. Disposes and unregisters are skipped: see
    /// [`take_change`](Self::take_change).
    ///
    /// # Errors
    /// [`ReadError::Decode`] for a payload that is not a valid `T`. The next call continues after
    /// it.
    pub fn take(&self) -> Result<Option<TypedSample<T>>, ReadError> {
        loop {
            match self.take_change()? {
                Some(Change::Data(sample)) => return Ok(Some(sample)),
                Some(Change::Ended { .. }) => {}
                None => return Ok(None),
            }
        }
    }

    /// Takes the next sample, dispose or unregister, if any.
    pub fn take_change(&self) -> Result<Option<Change<T>>, ReadError> {
        let Some((info, payload)) = self.core.take()? else {
            return Ok(None);
        };
        if info.state != InstanceState::Alive {
            let key = T::decode_key(&payload).ok();
            return Ok(Some(Change::Ended { info, key }));
        }
        let data = self.core.decode(&info, &payload)?;
        Ok(Some(Change::Data(TypedSample { data, info })))
    }

    /// The next sample, waiting for it up to `timeout`.
    pub fn recv_timeout(&self, timeout: Duration) -> Result<Option<TypedSample<T>>, ReadError> {
        self.core.retry_until(timeout, || self.take())
    }

    /// The next sample, for async code.
    pub async fn recv(&self) -> Result<TypedSample<T>, ReadError> {
        self.core.retry_async(|| self.take()).await
    }
}

impl ReaderCore {
    pub(super) fn decode<T: TypeSupport>(
        &self,
        info: &SampleInfo,
        payload: &[u8],
    ) -> Result<T, ReadError> {
        T::decode(payload).map_err(|error| ReadError::Decode {
            topic: self.spec.topic.clone(),
            writer: info.writer,
            reason: error.to_string(),
        })
    }
}

reader_methods!(impl<T> Reader<T>);
reader_statuses!(impl<T> Reader<T>);
