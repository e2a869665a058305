//! The instances of a cached reader under HISTORY, RESOURCE_LIMITS, LIFESPAN and
//! READER_DATA_LIFECYCLE. This module is independent of transports and threads.
//!
//! An instance's *handle* is its key hash. A writer *registers* an instance by writing or disposing
//! it. An instance that is no longer alive is *reclaimed* once it has neither samples nor writers.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_qos::policy::{AccessScope, ReaderDataLifecycle, ResourceLimits};
use tidewire_qos::{Duration, Qos};

use super::instance::{CachedInstance, NewChange};
use super::kinds::InstanceStateKind;
use crate::reader::change::ChangeHeader;
use crate::status::RejectedReason;

pub(crate) struct InstanceStore {
    /// The depth of KEEP_LAST, or `None` under KEEP_ALL.
    depth: Option<usize>,
    limits: ResourceLimits,
    delays: ReaderDataLifecycle,
    /// Whether samples of different instances stay in order (PRESENTATION, DDS 1.4, 2.2.3.6).
    pub(super) ordered: bool,
    pub(super) instances: BTreeMap<KeyHash, CachedInstance>,
    /// The number of samples with data.
    data_count: usize,
    registrations: RegistrationCounts,
    /// Whether any sample had a lifespan.
    has_lifespans: bool,
    /// Entries are numbered by arrival, across all instances.
    next_order: u64,
}

impl InstanceStore {
    pub fn new(qos: &Qos) -> Self {
        let presentation = &qos.presentation;
        Self {
            depth: qos.history.depth().map(|depth| depth as usize),
            limits: qos.resource_limits,
            delays: qos.reader_data_lifecycle,
            ordered: presentation.ordered_access
                && presentation.access_scope != AccessScope::Instance,
            instances: BTreeMap::new(),
            data_count: 0,
            registrations: RegistrationCounts::default(),
            has_lifespans: false,
            next_order: 0,
        }
    }

    /// Checks a change against RESOURCE_LIMITS (DDS 1.4, 2.2.3.19). Only samples with data count.
    pub fn check_limits(&self, new_change: &NewChange) -> Result<(), RejectedReason> {
        let instance = self.instances.get(&new_change.info.key);

        if instance.is_none()
            && new_change.info.state != InstanceState::Unregistered
            && is_full(self.limits.max_instances, self.instances.len())
        {
            return Err(RejectedReason::ByInstancesLimit);
        }
        let count = instance.map_or(0, |instance| instance.data_count);
        // Under KEEP_LAST a new sample takes the place of the instance's oldest.
        let replaces = self.depth.is_some_and(|depth| count >= depth);
        if new_change.info.state != InstanceState::Alive || replaces {
            return Ok(());
        }
        if is_full(self.limits.max_samples_per_instance, count) {
            return Err(RejectedReason::BySamplesPerInstanceLimit);
        }
        if is_full(self.limits.max_samples, self.data_count) {
            return Err(RejectedReason::BySamplesLimit);
        }
        Ok(())
    }

    /// Inserts a change that passed [`check_limits`](Self::check_limits). `key` extracts the
    /// serialised key.
    pub fn insert(
        &mut self,
        new_change: NewChange,
        now: i64,
        key: impl FnOnce(&NewChange) -> Option<Bytes>,
    ) {
        let handle = new_change.info.key;
        let order = self.allocate_order();
        if new_change.info.state == InstanceState::Unregistered
            && !self.instances.contains_key(&handle)
        {
            return;
        }

        let instance =
            self.instances.entry(handle).or_insert_with(|| CachedInstance::new(&new_change.info));
        if instance.key.is_none() {
            instance.key = key(&new_change);
        }
        if new_change.info.state == InstanceState::Alive {
            if self.depth.is_some_and(|depth| instance.data_count >= depth) {
                instance.drop_oldest_value();
                self.data_count -= 1;
            }
            self.data_count += 1;
        }
        self.has_lifespans |= new_change.expires != 0;

        let writer = new_change.info.writer;
        let was_registered = instance.writers.contains(&writer);
        instance.insert(new_change, order, now);
        let is_registered = instance.writers.contains(&writer);
        if is_registered && !was_registered {
            self.registrations.add(writer);
        } else if was_registered && !is_registered {
            self.registrations.remove(&writer);
        }
        if instance.is_reclaimable() {
            self.instances.remove(&handle);
        }
    }

    /// Writers that have registered instances.
    pub fn writers(&self) -> impl Iterator<Item = &Guid> {
        self.registrations.by_writer.keys()
    }

    /// Updates the writers of a known instance for a change that was filtered out, for example by
    /// OWNERSHIP.
    pub fn apply_filtered(&mut self, change: &ChangeHeader, now: i64) {
        let ChangeHeader { state, key, writer, .. } = *change;
        let order = self.allocate_order();
        let Some(instance) = self.instances.get_mut(&key) else { return };
        if state != InstanceState::Unregistered {
            if instance.writers.insert(writer) {
                self.registrations.add(writer);
            }
            return;
        }
        if instance.writers.contains(&writer) {
            self.registrations.remove(&writer);
        }
        instance.remove_writer(&writer, order, now);
        if instance.is_reclaimable() {
            self.instances.remove(&key);
        }
    }

    /// Removes a writer that is gone. Returns true if that ends an instance.
    pub fn remove_writer(&mut self, writer: &Guid, now: i64) -> bool {
        let mut ended = false;
        let mut order = self.next_order;
        for instance in self.instances.values_mut() {
            if instance.remove_writer(writer, order, now) {
                ended = true;
                order += 1;
            }
        }
        self.next_order = order;
        self.registrations.by_writer.remove(writer);
        // Reclaims disposed instances that have no samples left.
        self.instances.retain(|_, instance| !instance.is_reclaimable());
        ended
    }

    pub fn may_purge(&self) -> bool {
        self.has_lifespans
            || !self.delays.autopurge_disposed_samples_delay.is_infinite()
            || !self.delays.autopurge_nowriter_samples_delay.is_infinite()
    }

    /// Drops expired samples (LIFESPAN) and purges ended instances (READER_DATA_LIFECYCLE, DDS 1.4,
    /// 2.2.3.22). Returns true if an ended instance was affected.
    pub fn purge(&mut self, now: i64) -> bool {
        if !self.may_purge() {
            return false;
        }

        let delays = self.delays;
        let mut purged = false;
        self.instances.retain(|_, instance| {
            self.data_count -=
                instance.retain(|entry| !tidewire_transport::is_over(entry.expires, now));
            let delay = match instance.state {
                InstanceStateKind::Alive => return true,
                InstanceStateKind::NotAliveDisposed => delays.autopurge_disposed_samples_delay,
                InstanceStateKind::NotAliveNoWriters => delays.autopurge_nowriter_samples_delay,
            };
            if has_elapsed(delay, instance.ended_at, now) {
                purged |= !instance.samples.is_empty();
                self.data_count -= instance.retain(|_| false);
            }
            !instance.is_reclaimable()
        });
        purged
    }

    /// Removes the entries with these numbers from an instance.
    pub fn remove(&mut self, handle: KeyHash, orders: &BTreeSet<u64>) {
        if let Some(instance) = self.instances.get_mut(&handle) {
            self.data_count -= instance.remove(orders);
            if instance.is_reclaimable() {
                self.instances.remove(&handle);
            }
        }
    }

    /// Drops an undecodable sample. If `keyed` and its key was unreadable too, it drops the
    /// spurious instance.
    pub fn remove_broken(&mut self, handle: KeyHash, order: u64, keyed: bool) {
        self.remove(handle, &[order].into());

        let Some(instance) = self.instances.get(&handle) else { return };
        let is_spurious = keyed && instance.key.is_none() && instance.samples.is_empty();
        if is_spurious {
            for writer in &instance.writers {
                self.registrations.remove(writer);
            }
            self.instances.remove(&handle);
        }
    }

    fn allocate_order(&mut self) -> u64 {
        let order = self.next_order;
        self.next_order += 1;
        order
    }
}

/// How many instances each writer has registered. A writer with none has no entry.
#[derive(Default)]
struct RegistrationCounts {
    by_writer: HashMap<Guid, usize>,
}

impl RegistrationCounts {
    fn add(&mut self, writer: Guid) {
        *self.by_writer.entry(writer).or_default() += 1;
    }

    fn remove(&mut self, writer: &Guid) {
        let Some(count) = self.by_writer.get_mut(writer) else { return };
        *count -= 1;
        if *count == 0 {
            self.by_writer.remove(writer);
        }
    }
}

fn is_full(limit: Option<u32>, count: usize) -> bool {
    limit.is_some_and(|limit| count >= limit as usize)
}

/// Whether `delay` has passed between two times in nanoseconds. An infinite one never has.
fn has_elapsed(delay: Duration, since: i64, now: i64) -> bool {
    let delay = delay.nanos().and_then(|nanos| i64::try_from(nanos).ok());
    delay.is_some_and(|delay| now.saturating_sub(since) >= delay)
}
