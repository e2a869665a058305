//! Finds the collection point of a sample: the machine, robot or gateway that it comes from.
//!
//! That is the name of the writer's participant, unless the writer is a bridge's proxy and
//! announces the [`Origin`] that it stands for. Every sample needs its point, so there are two
//! caches before discovery: a [`PointCache`] per participant, and a [`LastPoint`] per reader.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_shm::ShmDomain;
use tidewire_text::hex;
use tidewire_transport::Prefix;

use super::core::ParticipantCore;
use crate::backend::DdsParticipant;
use crate::origin::{BRIDGE_PREFIX, Origin, RecordingMark};

/// How long the fallback name is cached. A participant's first messages may arrive before its name.
const FALLBACK_NAME_TTL: Duration = Duration::from_millis(100);

/// Beyond this many writers the cached origins are dropped. Those of living writers are then looked
/// up again.
const MAX_CACHED_WRITERS: usize = 1 << 16;

/// How long a sample waits for the discovery of its writer, if that is a bridge's. Cyclone DDS may
/// match a writer before it reports it.
const ORIGIN_TIMEOUT: Duration = Duration::from_millis(50);

const ORIGIN_POLL_PERIOD: Duration = Duration::from_millis(1);

impl ParticipantCore {
    pub fn participant_name(&self, prefix: &Prefix) -> Arc<str> {
        self.points.participant_name(prefix, self.shm.as_ref(), self.dds.as_ref())
    }

    /// The collection point of a writer's samples.
    pub fn point_of(&self, writer: &Guid) -> Arc<str> {
        let origin = self.origin(writer);
        if origin.is_none() {
            self.points.assume_no_origin(writer);
        }
        let announced_point = origin.and_then(|known| known.point);
        announced_point.unwrap_or_else(|| self.participant_name(&writer.prefix()))
    }

    pub fn origin(&self, writer: &Guid) -> Option<KnownOrigin> {
        self.points.origin(writer, || self.discover_origins(writer))
    }

    /// Asks discovery for the origin of `writer`. Shared memory returns those of all its writers.
    fn discover_origins(&self, writer: &Guid) -> Vec<(Guid, Option<KnownOrigin>)> {
        let prefix = writer.prefix();
        // This participant's proxy writers enter the cache when they are created.
        if prefix == self.prefix {
            return Vec::new();
        }
        if let Some(shm) = &self.shm
            && shm.is_local(&prefix)
        {
            let writers = shm.endpoints().into_iter().filter(|endpoint| endpoint.writer);
            return writers.map(|writer| (writer.guid, KnownOrigin::of(&writer.qos))).collect();
        }

        let Some(dds) = &self.dds else { return Vec::new() };
        let is_bridge = self.participant_name(&prefix).starts_with(BRIDGE_PREFIX);
        let begun = Instant::now();
        loop {
            let discovered = dds.with_discovered(|known| {
                known.writers.get(writer).map(|endpoint| KnownOrigin::of(&endpoint.qos))
            });
            if let Some(origin) = discovered {
                return vec![(*writer, origin)];
            }
            if !is_bridge || begun.elapsed() > ORIGIN_TIMEOUT {
                return Vec::new();
            }
            std::thread::sleep(ORIGIN_POLL_PERIOD);
        }
    }
}

/// Names by prefix and origins by writer, looked up once each.
#[derive(Default)]
pub(crate) struct PointCache {
    names: RwLock<HashMap<Prefix, CachedName>>,
    /// A writer without an origin has `None`. Entries outlive their writers, whose samples may
    /// still be queued.
    origins: RwLock<HashMap<Guid, Option<KnownOrigin>>>,
    /// This grows when a name or an origin may have changed, which invalidates each [`LastPoint`].
    version: AtomicU64,
}

/// An origin, with its point in the form that samples share.
#[derive(Clone)]
pub(crate) struct KnownOrigin {
    pub origin: Arc<Origin>,
    pub point: Option<Arc<str>>,
    pub recording: Option<RecordingMark>,
}

impl KnownOrigin {
    pub fn of(qos: &Qos) -> Option<Self> {
        let origin = Origin::of(qos)?;
        Some(Self { recording: RecordingMark::of(qos), ..origin.into() })
    }
}

impl From<Origin> for KnownOrigin {
    fn from(origin: Origin) -> Self {
        let point = (!origin.point.is_empty()).then(|| origin.point.as_str().into());
        Self { origin: Arc::new(origin), point, recording: None }
    }
}

/// A name that discovery has provided, or a fallback. Only a fallback expires.
#[derive(Clone)]
struct CachedName {
    name: Arc<str>,
    expires: Option<Instant>,
}

impl CachedName {
    fn is_valid(&self) -> bool {
        self.expires.is_none_or(|expires| Instant::now() < expires)
    }
}

/// The point of the last sample's writer. Samples arrive in runs, so this saves most look-ups.
#[derive(Default)]
pub(crate) struct LastPoint(Option<WriterPoint>);

struct WriterPoint {
    writer: Guid,
    cache_version: u64,
    point: CachedName,
}

impl LastPoint {
    /// The point of a writer. It calls `look_up` only on a cache miss.
    pub fn point_of(
        &mut self,
        points: &PointCache,
        writer: &Guid,
        look_up: impl FnOnce() -> Arc<str>,
    ) -> Arc<str> {
        let version = points.version.load(Ordering::Acquire);
        if let Some(last) = &self.0
            && last.writer == *writer
            && last.cache_version == version
            && last.point.is_valid()
        {
            return last.point.name.clone();
        }

        let name = look_up();
        // A fallback name expires here when it does in the participant's cache.
        let expires = points.names.read().get(&writer.prefix()).and_then(|known| known.expires);
        let point = CachedName { name: name.clone(), expires };
        self.0 = Some(WriterPoint { writer: *writer, cache_version: version, point });
        name
    }
}

impl PointCache {
    pub fn set_name(&self, prefix: Prefix, name: Arc<str>) {
        self.names.write().insert(prefix, CachedName { name, expires: None });
    }

    pub fn forget_name(&self, prefix: &Prefix) {
        self.names.write().remove(prefix);
        self.version.fetch_add(1, Ordering::Release);
    }

    pub fn set_origin(&self, writer: Guid, origin: KnownOrigin) {
        self.origins.write().insert(writer, Some(origin));
        self.version.fetch_add(1, Ordering::Release);
    }

    /// The origin of a writer. On a cache miss, `look_up` returns those of this writer and of any
    /// others that it came across.
    pub fn origin(
        &self,
        writer: &Guid,
        look_up: impl FnOnce() -> Vec<(Guid, Option<KnownOrigin>)>,
    ) -> Option<KnownOrigin> {
        if let Some(known) = self.origins.read().get(writer) {
            return known.clone();
        }
        let found = look_up();
        let mut origins = self.origins.write();
        if origins.len() > MAX_CACHED_WRITERS {
            origins.clear();
        }
        for (guid, origin) in found {
            origins.entry(guid).or_insert(origin);
        }
        origins.get(writer).cloned().flatten()
    }

    /// Spares further look-ups of a writer that has sent a sample, and is not found.
    pub fn assume_no_origin(&self, writer: &Guid) {
        if !self.origins.read().contains_key(writer) {
            self.origins.write().entry(*writer).or_default();
        }
    }

    /// The participant's announced name, or else eight hex digits of its prefix.
    pub fn participant_name(
        &self,
        prefix: &Prefix,
        shm: Option<&ShmDomain>,
        dds: Option<&DdsParticipant>,
    ) -> Arc<str> {
        let name_in_shm = || shm?.name_of(prefix);
        let name_in_dds =
            || dds?.with_discovered(|known| known.participants.get(prefix)?.name.clone());

        let cached = self.names.read().get(prefix).filter(|cached| cached.is_valid()).cloned();
        if let Some(cached) = cached {
            // DDS may find a participant of this host before shared memory does. Its fallback
            // name is replaced as soon as shared memory has the real one.
            let is_outdated = cached.expires.is_some() && name_in_shm().is_some();
            if !is_outdated {
                return cached.name;
            }
        }

        let entry = match name_in_shm().or_else(name_in_dds) {
            Some(name) => CachedName { name, expires: None },
            None => CachedName {
                expires: Some(Instant::now() + FALLBACK_NAME_TTL),
                name: fallback_name(prefix),
            },
        };
        self.names.write().insert(*prefix, entry.clone());
        entry.name
    }
}

/// Vendors put their random bits into different places; the middle four bytes have some in all.
fn fallback_name(prefix: &Prefix) -> Arc<str> {
    hex(&prefix[4..8]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unnamed_participant_is_eight_hex_digits() {
        let points = PointCache::default();
        let prefix = [1, 16, 0, 0, 0xde, 0xad, 0xbe, 0xef, 0, 0, 0, 1];
        assert_eq!(&*points.participant_name(&prefix, None, None), "deadbeef");
        points.set_name(prefix, "plant/arm".into());
        assert_eq!(&*points.participant_name(&prefix, None, None), "plant/arm");
    }

    #[test]
    fn a_fallback_name_is_replaced_later() {
        let (points, mut last) = (PointCache::default(), LastPoint::default());
        let prefix = [7; 12];
        assert_eq!(
            &*last
                .point_of(&points, &Guid([7; 16]), || points.participant_name(&prefix, None, None)),
            "07070707"
        );
        std::thread::sleep(2 * FALLBACK_NAME_TTL);
        assert_eq!(&*last.point_of(&points, &Guid([7; 16]), || "plant/arm".into()), "plant/arm");
    }

    #[test]
    fn a_name_is_looked_up_again_after_a_discovery_event() {
        let (points, mut last) = (PointCache::default(), LastPoint::default());
        let mut name = |now: &str| last.point_of(&points, &Guid([7; 16]), || now.into());
        assert_eq!(&*name("deadbeef"), "deadbeef");
        assert_eq!(&*name("plant/arm"), "deadbeef", "nothing has changed");
        points.forget_name(&[8; 12]);
        assert_eq!(&*name("plant/arm"), "plant/arm");
    }
}
