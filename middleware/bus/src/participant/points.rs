//! Collection points: the name of the participant behind a writer's GUID.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use tidewire_shm::ShmDomain;
use tidewire_text::hex;
use tidewire_transport::Prefix;

use crate::backend::DdsParticipant;

/// How long the fallback name is cached. A participant's first messages may arrive before its name.
const FALLBACK_NAME_TTL: Duration = Duration::from_millis(100);

/// Names by prefix, looked up once each.
#[derive(Default)]
pub(crate) struct Points {
    names: RwLock<HashMap<Prefix, CachedName>>,
    /// Counts invalidations.
    version: AtomicU64,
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
pub(crate) struct LastPoint(Option<(Prefix, u64, CachedName)>);

impl LastPoint {
    /// Like [`Points::of`], but calls `look_up` only on a cache miss.
    pub fn of(
        &mut self,
        points: &Points,
        prefix: &Prefix,
        look_up: impl FnOnce() -> Arc<str>,
    ) -> Arc<str> {
        let version = points.version.load(Ordering::Acquire);
        match &self.0 {
            Some((last, at, known)) if last == prefix && *at == version && known.is_valid() => {
                known.name.clone()
            }
            _ => {
                let name = look_up();
                let until = points.names.read().get(prefix).and_then(|known| known.until);
                self.0 = Some((*prefix, version, CachedName { name: name.clone(), until }));
                name
            }
        }
    }
}

impl Points {
    pub fn set(&self, prefix: Prefix, name: Arc<str>) {
        self.names.write().insert(prefix, CachedName { name, until: None });
    }

    pub fn forget(&self, prefix: &Prefix) {
        self.names.write().remove(prefix);
        self.version.fetch_add(1, Ordering::Release);
    }

    /// The participant's announced name, or else eight hex digits of its prefix.
    pub fn of(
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
        let points = Points::default();
        let prefix = [1, 16, 0, 0, 0xde, 0xad, 0xbe, 0xef, 0, 0, 0, 1];
        assert_eq!(&*points.of(&prefix, None, None), "deadbeef");
        points.set(prefix, "plant/arm".into());
        assert_eq!(&*points.of(&prefix, None, None), "plant/arm");
    }

    #[test]
    fn a_fallback_name_is_replaced_later() {
        let (points, mut last) = (Points::default(), LastPoint::default());
        let prefix = [7; 12];
        assert_eq!(&*last.of(&points, &prefix, || points.of(&prefix, None, None)), "07070707");
        std::thread::sleep(2 * FALLBACK_NAME_TTL);
        assert_eq!(&*last.of(&points, &prefix, || "plant/arm".into()), "plant/arm");
    }

    #[test]
    fn a_name_is_looked_up_again_after_a_discovery_event() {
        let (points, mut last) = (Points::default(), LastPoint::default());
        let prefix = [7; 12];
        let mut name = |now: &str| last.of(&points, &prefix, || now.into());
        assert_eq!(&*name("deadbeef"), "deadbeef");
        assert_eq!(&*name("plant/arm"), "deadbeef", "nothing has changed");
        points.forget(&[8; 12]);
        assert_eq!(&*name("plant/arm"), "plant/arm");
    }
}
