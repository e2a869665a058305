//! Caches what a reader must know about the writer of each DDS sample.
//!
//! The facts come from discovery, which must not be queried under the queue's lock. The cache lives
//! under that lock, so the usual sample takes no other. Each discovery event invalidates it.

use std::collections::HashMap;
use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;
use tidewire_idl::Guid;
use tidewire_transport::Prefix;

use super::{Arrivals, IncomingSamples};

/// A cache of writers or participants is emptied at this size. Entries are then looked up again.
const MAX_CACHED_PEERS: usize = 1024;

#[derive(Clone, Copy)]
pub(super) struct WriterInfo {
    guid: Guid,
    /// The discovery event count at which this was cached.
    discovery_count: u32,
    /// Whether the writer's samples reach this reader through shared memory.
    pub is_local: bool,
    /// Whether the writer is slowed down while the reader is behind. A local one is not, because
    /// what it sends over DDS is for its other readers.
    pub may_be_pressed: bool,
    /// The announced lifespan, in nanoseconds.
    pub lifespan: Option<i64>,
}

#[derive(Default)]
pub(super) struct WriterCache {
    by_guid: HashMap<Guid, WriterInfo>,
    /// The writer of the last sample, because samples arrive in runs.
    last: Option<WriterInfo>,
}

impl WriterCache {
    #[inline]
    fn get(&mut self, guid: &Guid, discovery_count: u32) -> Option<WriterInfo> {
        if let Some(last) = self.last
            && last.guid == *guid
            && last.discovery_count == discovery_count
        {
            return Some(last);
        }
        let writer = *self.by_guid.get(guid)?;
        if writer.discovery_count != discovery_count {
            return None;
        }
        self.last = Some(writer);
        Some(writer)
    }

    fn insert(&mut self, writer: WriterInfo) {
        if self.by_guid.len() >= MAX_CACHED_PEERS {
            self.by_guid.clear();
        }
        self.by_guid.insert(writer.guid, writer);
        self.last = Some(writer);
    }
}

impl IncomingSamples {
    pub fn invalidate_writers(&self) {
        self.discovery_count.fetch_add(1, Ordering::AcqRel);
    }

    /// Locks the queue, and looks up the writer of an arriving sample.
    pub(super) fn lock_with_writer(&self, guid: &Guid) -> (MutexGuard<'_, Arrivals>, WriterInfo) {
        let discovery_count = self.discovery_count.load(Ordering::Acquire);
        let mut arrivals = self.arrivals.lock();
        if let Some(writer) = arrivals.writers.get(guid, discovery_count) {
            return (arrivals, writer);
        }

        let writer = MutexGuard::unlocked(&mut arrivals, || self.look_up(guid, discovery_count));
        arrivals.writers.insert(writer);
        (arrivals, writer)
    }

    fn look_up(&self, guid: &Guid, discovery_count: u32) -> WriterInfo {
        let is_local = self.is_local(&guid.prefix());
        let lifespan = self.lifespan(guid);
        let may_be_pressed = !is_local && self.backend_may_press(guid);
        WriterInfo { guid: *guid, discovery_count, is_local, may_be_pressed, lifespan }
    }

    fn backend_may_press(&self, writer: &Guid) -> bool {
        let Some(participant) = self.participant() else { return false };
        participant.dds.as_ref().is_some_and(|dds| dds.may_press(writer))
    }

    fn lifespan(&self, writer: &Guid) -> Option<i64> {
        let participant = self.participant()?;
        if writer.prefix() == participant.prefix {
            return participant.own_writer(writer)?.lifespan;
        }
        let nanos = participant.dds.as_ref()?.with_discovered(|known| {
            known.writers.get(writer).and_then(|writer| writer.qos.lifespan.nanos())
        })?;
        i64::try_from(nanos).ok()
    }

    /// Whether the samples of `prefix` arrive through shared memory. A participant registers there
    /// before DDS discovers its first endpoint, so the first result stays valid.
    fn is_local(&self, prefix: &Prefix) -> bool {
        if let Some(local) = self.locality.read().get(prefix) {
            return *local;
        }
        let local = self.participant().is_some_and(|participant| participant.is_local(prefix));
        let mut known = self.locality.write();
        if known.len() >= MAX_CACHED_PEERS {
            known.clear();
        }
        known.insert(*prefix, local);
        local
    }
}
