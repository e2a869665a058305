//! Collection points: the origin that a writer announces, or else the name of its participant.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use tidewire_idl::Guid;
use tidewire_shm::ShmDomain;
use tidewire_text::hex;
use tidewire_transport::Prefix;

use crate::backend::DdsParticipant;
use crate::origin::Origin;

/// How long the fallback name is cached. A participant's first messages may arrive before its name.
const FALLBACK_NAME_TTL: Duration = Duration::from_millis(100);

/// Beyond this many writers the cached origins are dropped. Those of living writers are then looked up again.
const MAX_CACHED_WRITERS: usize = 1 << 16;

/// Names by prefix and origins by writer, looked up once each.
#[derive(Default)]
pub(crate) struct PointCache {
    names: RwLock<HashMap<Prefix, CachedName>>,
    /// A writer without an origin has `None`. Entries outlive their writers, whose samples may still be queued.
    origins: RwLock<HashMap<Guid, Option<KnownOrigin>>>,
    /// Counts invalidations.
    version: AtomicU64,
}

/// An origin, with its point in the form that samples share.
#[derive(Clone)]
pub(crate) struct KnownOrigin {
    pub origin: Arc<Origin>,
    pub point: Option<Arc<str>>,
}

impl From<Origin> for KnownOrigin {
    fn from(origin: Origin) -> Self {
        let point = (!origin.point.is_empty()).then(|| origin.point.as_str().into());
        Self { origin: Arc::new(origin), point }
    }
}

/// A cached name. A fallback name expires at `until`.
#[derive(Clone)]
struct CachedName {
    name: Arc<str>,
    until: Option<Instant>,
}

impl CachedName {
    fn is_valid(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() < until)
    }
}

/// Caches the last name, because samples arrive in runs.
#[derive(Default)]
pub(crate) struct LastPoint(Option<(Guid, u64, CachedName)>);

impl LastPoint {
    /// The point of a writer. It calls `look_up` only on a cache miss.
    pub fn point_of(
        &mut self,
        points: &PointCache,
        writer: &Guid,
        look_up: impl FnOnce() -> Arc<str>,
    ) -> Arc<str> {
        let version = points.version.load(Ordering::Acquire);
        match &self.0 {
            Some((last, at, known)) if last == writer && *at == version && known.is_valid() => {
                known.name.clone()
            }
            _ => {
                let name = look_up();
                let until = points.names.read().get(&writer.prefix()).and_then(|known| known.until);
                self.0 = Some((*writer, version, CachedName { name: name.clone(), until }));
                name
            }
        }
    }
}

impl PointCache {
    pub fn set_name(&self, prefix: Prefix, name: Arc<str>) {
        self.names.write().insert(prefix, CachedName { name, until: None });
    }

    pub fn forget_name(&self, prefix: &Prefix) {
        self.names.write().remove(prefix);
        self.version.fetch_add(1, Ordering::Release);
    }

    pub fn set_origin(&self, writer: Guid, origin: Origin) {
        self.origins.write().insert(writer, Some(origin.into()));
        self.version.fetch_add(1, Ordering::Release);
    }

    /// The origin of a writer. On a cache miss, `look_up` returns those of this writer and of any others that it came across.
    pub fn origin(
        &self,
        writer: &Guid,
        look_up: impl FnOnce() -> Vec<(Guid, Option<Origin>)>,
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
            origins.entry(guid).or_insert_with(|| origin.map(KnownOrigin::from));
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
        // DDS may find a participant of this host before shared memory does.
        let is_named_now = || shm.is_some_and(|shm| shm.name_of(prefix).is_some());
        let known = self.names.read().get(prefix).filter(|known| known.is_valid()).cloned();
        if let Some(known) = known.filter(|known| known.until.is_none() || !is_named_now()) {
            return known.name;
        }
        let name = shm
            .and_then(|shm| shm.name_of(prefix))
            .or_else(|| dds?.with_discovered(|known| known.participants.get(prefix)?.name.clone()));
        let until = name.is_none().then(|| Instant::now() + FALLBACK_NAME_TTL);
        let name = name.unwrap_or_else(|| unnamed(prefix));
        self.names.write().insert(*prefix, CachedName { name: name.clone(), until });
        name
    }
}

/// Vendors put their random bits into different places; the middle four bytes have some in all.
fn unnamed(prefix: &Prefix) -> Arc<str> {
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
