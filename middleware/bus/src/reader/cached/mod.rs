//! Cached readers: `read` as well as `take`, with sample and instance states (DDS 1.4, 2.2.2.5).
//!
//! These are the public handles, which build queries and decode their results. The samples are in
//! the cache of their [`ReaderCore`]. An instance's *handle* is its key hash.

mod reads;

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_filter::Filter;
use tidewire_idl::{Guid, KeyHash, TypeHandle, TypeSupport};
use tidewire_qos::Qos;

use super::cache::{CacheAccess, CacheQuery, CachedSample, InstanceScope, SelectedSample, States};
use super::core::ReaderCore;
use super::methods::reader_methods;
use super::raw::RawReader;
use super::status::reader_statuses;
use super::typed::Reader;
use crate::error::{BusError, ReadError};
use crate::waitset::ReadCondition;
use reads::reads;

/// A reader of `T` with a cache. See
/// [`Participant::cached_reader`](crate::Participant::cached_reader).
///
/// HISTORY, RESOURCE_LIMITS, LIFESPAN and READER_DATA_LIFECYCLE limit the cache. Samples move into
/// it on each read or wait, and every 5 ms, so writers do not block on a reader with free capacity.
///
/// ```
/// use std::time::Duration;
/// use tidewire_bus::{InstanceStateKind, Participant, SampleStateKind, States, ViewStateKind};
/// use tidewire_qos::Qos;
/// use tidewire_types::sensor::Temperature;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let reader = bus.cached_reader::<Temperature>("temperature", &Qos::reliable())?;
/// let writer = bus.writer::<Temperature>("temperature", &Qos::reliable())?;
/// writer.wait_for_readers(1, Duration::from_secs(10))?;
/// let pump = Temperature { point: "pump1".into(), celsius: 21.5 };
/// writer.write(&pump)?;
///
/// let read = reader.read(usize::MAX, States::NOT_READ)?;
/// let states = read[0].states;
/// assert_eq!(read[0].data.as_ref(), Some(&pump));
/// assert_eq!(states.sample_state, SampleStateKind::NotRead);
/// assert_eq!(states.view_state, ViewStateKind::New);
/// assert!(reader.read(usize::MAX, States::NOT_READ)?.is_empty(), "read, but not taken");
///
/// writer.dispose(&pump)?;
/// let handle = reader.lookup_instance(&pump)?.expect("it was written");
/// let taken = reader.take_instance(handle, usize::MAX, States::NOT_ALIVE)?;
/// assert_eq!(taken[0].states.sample_state, SampleStateKind::Read);
/// assert_eq!(taken[1].states.instance_state, InstanceStateKind::NotAliveDisposed);
/// assert!(taken[1].data.is_none() && taken[1].key.as_ref().unwrap().point == "pump1");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct CachedReader<T> {
    pub(super) core: Arc<ReaderCore>,
    _type: PhantomData<fn() -> T>,
}

/// A cached reader whose samples have serialised `data` and `key`. See
/// [`Participant::raw_cached_reader`](crate::Participant::raw_cached_reader).
///
/// ```
/// use std::time::Duration;
/// use tidewire_bus::{Participant, RawTopic, States};
/// use tidewire_idl::TypeSupport;
/// use tidewire_qos::Qos;
/// use tidewire_types::sensor::Temperature;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let topic = RawTopic::new("temperature", Temperature::TYPE_NAME, true);
/// let ty = Temperature::descriptor();
/// let reader = bus.raw_cached_reader(&topic, Some(&ty), &Qos::reliable())?;
/// let writer = bus.writer::<Temperature>("temperature", &Qos::reliable())?;
/// writer.wait_for_readers(1, Duration::from_secs(10))?;
/// let pump = Temperature { point: "pump1".into(), celsius: 21.5 };
/// writer.write(&pump)?;
/// let taken = reader.take(1, States::ANY)?;
/// assert_eq!(Temperature::decode(taken[0].data.as_ref().unwrap())?, pump);
/// let key = reader.key_value(taken[0].info.key)?.expect("it is known");
/// assert_eq!(Temperature::decode_key(&key)?.point, "pump1");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct RawCachedReader {
    pub(super) core: Arc<ReaderCore>,
}

impl<T: TypeSupport> Reader<T> {
    /// Converts this reader into a cached one, which reads by state and by instance.
    ///
    /// # Errors
    /// [`BusError::Thread`](crate::BusError::Thread) if a background thread cannot be started.
    pub fn cached(self) -> Result<CachedReader<T>, BusError> {
        self.core.enable_cache()?;
        Ok(CachedReader { core: self.core, _type: PhantomData })
    }
}

impl RawReader {
    /// Converts this reader into a cached one, which reads by state and by instance.
    ///
    /// # Errors
    /// [`BusError::UnknownKey`] if the topic has a key and the reader does not know the type;
    /// [`BusError::Thread`] if a background thread cannot be started.
    pub fn cached(self) -> Result<RawCachedReader, BusError> {
        self.core.enable_cache()?;
        Ok(RawCachedReader { core: self.core })
    }
}

impl ReaderCore {
    /// Whether `query` selects any sample of the cache.
    pub fn has_cached(&self, query: &CacheQuery<'_>) -> bool {
        self.cache.get().is_some_and(|cache| cache.has(self, query))
    }

    fn get<R>(
        &self,
        query: &CacheQuery<'_>,
        access: CacheAccess,
        decode: impl FnMut(&SelectedSample) -> Result<R, ReadError>,
    ) -> Result<Vec<R>, ReadError> {
        match self.cache.get() {
            Some(cache) => cache.get(self, query, access, decode),
            None => Ok(Vec::new()),
        }
    }

    /// Returns `handle` if the cache has that instance.
    fn known_handle(&self, handle: KeyHash) -> Result<Option<KeyHash>, ReadError> {
        let Some(cache) = self.cache.get() else { return Ok(None) };
        Ok(cache.knows(self, handle)?.then_some(handle))
    }

    fn key_of(&self, handle: KeyHash) -> Result<Option<Bytes>, ReadError> {
        self.cache.get().map_or(Ok(None), |cache| cache.key(self, handle))
    }
}

/// Builds the public sample, with `decode` for data and `decode_key` for keys.
fn to_cached_sample<D>(
    selected: &SelectedSample,
    decode: impl FnOnce(&Bytes) -> Result<D, ReadError>,
    decode_key: impl FnOnce(&Bytes) -> Option<D>,
) -> Result<CachedSample<D>, ReadError> {
    let SelectedSample { info, payload, key, states, .. } = selected;
    Ok(CachedSample {
        data: payload.as_ref().map(decode).transpose()?,
        key: match payload {
            Some(_) => None,
            None => key.as_ref().and_then(decode_key),
        },
        info: info.clone(),
        states: *states,
    })
}

impl<T: TypeSupport> CachedReader<T> {
    fn decode(&self, selected: &SelectedSample) -> Result<CachedSample<T>, ReadError> {
        let decode = |payload: &Bytes| self.core.decode(&selected.info, payload);
        to_cached_sample(selected, decode, |key| T::decode_key(key).ok())
    }

    /// The handle of the instance `value` belongs to, if the reader knows it; only key members
    /// count.
    pub fn lookup_instance(&self, value: &T) -> Result<Option<KeyHash>, ReadError> {
        self.core.known_handle(value.key_hash())
    }

    /// The key members of an instance, with defaults in all others; `None` if it is not known, or
    /// the topic has no key.
    pub fn key_value(&self, handle: KeyHash) -> Result<Option<T>, ReadError> {
        Ok(self.core.key_of(handle)?.and_then(|key| T::decode_key(&key).ok()))
    }

    /// A QueryCondition: true while a sample in these states satisfies `expression`.
    /// [`tidewire_filter`] documents the grammar.
    ///
    /// # Errors
    /// [`BusError::Filter`] for an invalid expression or parameter.
    pub fn query_condition(
        &self,
        states: States,
        expression: &str,
        parameters: &[&str],
    ) -> Result<ReadCondition, BusError> {
        let filter = Filter::new(&T::descriptor(), expression, parameters)?;
        Ok(ReadCondition::new(&self.core, states, Some(filter)))
    }
}

impl RawCachedReader {
    fn decode(&self, selected: &SelectedSample) -> Result<CachedSample<Bytes>, ReadError> {
        to_cached_sample(selected, |payload| Ok(payload.clone()), |key| Some(key.clone()))
    }

    /// The handle of the instance with this serialised key, header included, if the reader knows
    /// it.
    pub fn lookup_instance(&self, key_payload: &[u8]) -> Result<Option<KeyHash>, ReadError> {
        let keys = self.core.incoming.key_reader();
        let handle = keys.and_then(|keys| keys.key_hash_of_key(key_payload).ok());
        self.core.known_handle(handle.unwrap_or_default())
    }

    /// The serialised key of an instance; `None` if it is not known, or the topic has no key.
    pub fn key_value(&self, handle: KeyHash) -> Result<Option<Bytes>, ReadError> {
        self.core.key_of(handle)
    }

    /// A QueryCondition: true while a sample in these states satisfies `expression`.
    /// [`tidewire_filter`] documents the grammar.
    ///
    /// # Errors
    /// [`BusError::Filter`] for an invalid expression or parameter.
    pub fn query_condition(
        &self,
        ty: &TypeHandle,
        states: States,
        expression: &str,
        parameters: &[&str],
    ) -> Result<ReadCondition, BusError> {
        let filter = Filter::new(ty, expression, parameters)?;
        Ok(ReadCondition::new(&self.core, states, Some(filter)))
    }
}

reads!(CachedSample<T>; impl<T: TypeSupport> CachedReader<T>);
reads!(CachedSample<Bytes>; impl RawCachedReader);
reader_methods!(impl<T> CachedReader<T>);
reader_statuses!(impl<T> CachedReader<T>);
reader_methods!(impl RawCachedReader);
reader_statuses!(impl RawCachedReader);
