//! One instance in a reader's cache: its life cycle (DDS 1.4, 2.2.2.5.1.4) and its samples.
//!
//! An instance *ends* when it is disposed or has no writers left, which adds an entry without data.
//! A later write revives it and begins a new *generation*. Generations are counted separately for
//! the two ways to end.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, SampleInfo};

use super::kinds::{InstanceStateKind, ViewStateKind};

/// A sample, dispose or unregister on its way into the cache.
#[derive(Clone, Debug)]
pub(crate) struct NewChange {
    pub info: SampleInfo,
    pub payload: Bytes,
    /// The expiry time; 0 for never.
    pub expires: i64,
    /// Whether it ends the instance for all writers.
    pub disposes: bool,
}

/// A cached sample, with the generation counts that its instance had when it arrived.
#[derive(Debug)]
pub(super) struct CacheEntry {
    pub info: SampleInfo,
    /// `None` for a state change without data.
    pub payload: Option<Bytes>,
    pub expires: i64,
    /// The entry's number in the arrival order of the whole cache, which also identifies it.
    pub order: u64,
    pub read: bool,
    pub disposed_generation: u32,
    pub no_writers_generation: u32,
}

#[derive(Debug)]
pub(super) struct CachedInstance {
    pub state: InstanceStateKind,
    pub view: ViewStateKind,
    pub disposed_generation: u32,
    pub no_writers_generation: u32,
    /// The writers that have registered it, by writing or disposing, and not unregistered it since.
    pub writers: BTreeSet<Guid>,
    pub samples: VecDeque<CacheEntry>,
    /// The number of samples with data, which HISTORY and RESOURCE_LIMITS limit.
    pub data_count: usize,
    /// When it entered its current NOT_ALIVE state, in ns since the Unix epoch.
    pub ended_at: i64,
    /// The instance's serialised key, if it is known.
    pub key: Option<Bytes>,
    /// The metadata of the last change, from which an end for a departed writer is made.
    last_info: SampleInfo,
}

impl CachedInstance {
    pub fn new(first: &SampleInfo) -> Self {
        Self {
            state: InstanceStateKind::Alive,
            view: ViewStateKind::New,
            disposed_generation: 0,
            no_writers_generation: 0,
            writers: BTreeSet::new(),
            samples: VecDeque::new(),
            data_count: 0,
            ended_at: 0,
            key: None,
            last_info: first.clone(),
        }
    }

    /// Applies a change. An entry that it adds gets the number `order`.
    pub fn insert(&mut self, new_change: NewChange, order: u64, now: i64) {
        let NewChange { info, payload, expires, disposes } = new_change;
        self.last_info = info.clone();
        match info.state {
            InstanceState::Alive => {
                self.writers.insert(info.writer);
                self.revive();
                self.data_count += 1;
                self.push_entry(info, Some(payload), expires, order);
            }
            InstanceState::Disposed => {
                self.writers.insert(info.writer);
                self.end(InstanceStateKind::NotAliveDisposed, info, order, now);
            }
            InstanceState::Unregistered => {
                self.writers.remove(&info.writer);
                if disposes {
                    self.end(InstanceStateKind::NotAliveDisposed, info, order, now);
                } else if self.writers.is_empty() && self.state == InstanceStateKind::Alive {
                    self.end(InstanceStateKind::NotAliveNoWriters, info, order, now);
                }
            }
        }
    }

    /// Removes a writer that is gone. Returns true if that ends an instance.
    pub fn remove_writer(&mut self, writer: &Guid, order: u64, now: i64) -> bool {
        let was_registered = self.writers.remove(writer);
        let ends =
            was_registered && self.writers.is_empty() && self.state == InstanceStateKind::Alive;
        if ends {
            let info = SampleInfo {
                source_time: now,
                reception_time: now,
                writer: *writer,
                sequence: 0,
                state: InstanceState::Unregistered,
                ..self.last_info.clone()
            };
            self.end(InstanceStateKind::NotAliveNoWriters, info, order, now);
        }
        ends
    }

    /// Starts a new generation if the instance was not alive.
    fn revive(&mut self) {
        match self.state {
            InstanceStateKind::Alive => return,
            InstanceStateKind::NotAliveDisposed => self.disposed_generation += 1,
            InstanceStateKind::NotAliveNoWriters => self.no_writers_generation += 1,
        }
        self.state = InstanceStateKind::Alive;
        self.view = ViewStateKind::New;
    }

    fn end(&mut self, state: InstanceStateKind, info: SampleInfo, order: u64, now: i64) {
        if self.state == state {
            return;
        }
        self.state = state;
        self.ended_at = now;
        // Only the last state change without data is kept.
        self.samples.retain(|entry| entry.payload.is_some());
        self.push_entry(info, None, 0, order);
    }

    fn push_entry(&mut self, info: SampleInfo, payload: Option<Bytes>, expires: i64, order: u64) {
        self.samples.push_back(CacheEntry {
            info,
            payload,
            expires,
            order,
            read: false,
            disposed_generation: self.disposed_generation,
            no_writers_generation: self.no_writers_generation,
        });
    }

    pub fn drop_oldest_value(&mut self) {
        if let Some(oldest) = self.samples.iter().position(|entry| entry.payload.is_some()) {
            self.samples.remove(oldest);
            self.data_count -= 1;
        }
    }

    /// Removes these samples and returns how many had data. Removing from the front, the usual
    /// case, needs no scan.
    pub fn remove(&mut self, orders: &BTreeSet<u64>) -> usize {
        let before = self.data_count;
        let mut remaining = orders.len();
        while let Some(front) = self.samples.front()
            && orders.contains(&front.order)
        {
            self.data_count -= usize::from(front.payload.is_some());
            self.samples.pop_front();
            remaining -= 1;
        }
        if remaining > 0 {
            self.retain(|entry| !orders.contains(&entry.order));
        }
        before - self.data_count
    }

    /// Removes the samples that `keep` rejects and returns how many had data.
    pub fn retain(&mut self, mut keep: impl FnMut(&CacheEntry) -> bool) -> usize {
        let before = self.data_count;
        self.samples.retain(|entry| {
            let stays = keep(entry);
            if !stays && entry.payload.is_some() {
                self.data_count -= 1;
            }
            stays
        });
        before - self.data_count
    }

    /// Whether the instance can be reclaimed: it has no writers and no samples left.
    pub fn is_reclaimable(&self) -> bool {
        self.samples.is_empty() && self.writers.is_empty() && self.state != InstanceStateKind::Alive
    }

    /// The sum of both generation counts.
    pub fn generation(&self) -> u32 {
        self.disposed_generation + self.no_writers_generation
    }
}

impl CacheEntry {
    pub fn generation(&self) -> u32 {
        self.disposed_generation + self.no_writers_generation
    }
}
