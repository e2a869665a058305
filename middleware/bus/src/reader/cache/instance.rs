//! One instance: its life cycle (DDS 1.4, 2.2.2.5.1.4) and its samples.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, SampleInfo};

use super::kinds::{InstanceStateKind, ViewStateKind};

#[derive(Clone, Debug)]
pub(crate) struct NewChange {
    pub info: SampleInfo,
    pub payload: Bytes,
    /// The expiry time; 0 for never.
    pub expires: i64,
    /// Whether it ends the instance for all writers.
    pub disposes: bool,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub info: SampleInfo,
    /// `None` for a state change without data.
    pub payload: Option<Bytes>,
    pub expires: i64,
    pub order: u64,
    pub read: bool,
    pub disposed_generation: u32,
    pub no_writers_generation: u32,
}

#[derive(Debug)]
pub(super) struct Instance {
    pub state: InstanceStateKind,
    pub view: ViewStateKind,
    pub disposed_generation: u32,
    pub no_writers_generation: u32,
    /// The writers that have registered it, by writing or disposing, and not unregistered it since.
    pub writers: BTreeSet<Guid>,
    pub samples: VecDeque<Entry>,
    /// The number of samples with data, which HISTORY and RESOURCE_LIMITS limit.
    pub values: usize,
    /// When it entered its current NOT_ALIVE state, in ns since the Unix epoch.
    pub ended: i64,
    /// Its serialised key, where it is known.
    pub key: Option<Bytes>,
    last: SampleInfo,
}

impl Instance {
    pub fn new(first: &SampleInfo) -> Self {
        Self {
            state: InstanceStateKind::Alive,
            view: ViewStateKind::New,
            disposed_generation: 0,
            no_writers_generation: 0,
            writers: BTreeSet::new(),
            samples: VecDeque::new(),
            values: 0,
            ended: 0,
            key: None,
            last: first.clone(),
        }
    }

    pub fn insert(&mut self, new_change: NewChange, order: u64, now: i64) {
        let NewChange { info, payload, expires, disposes } = new_change;
        self.last = info.clone();
        match info.state {
            InstanceState::Alive => {
                self.writers.insert(info.writer);
                self.revive();
                self.values += 1;
                self.keep(info, Some(payload), expires, order);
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
        let ends = self.writers.remove(writer)
            && self.writers.is_empty()
            && self.state == InstanceStateKind::Alive;
        if ends {
            let info = SampleInfo {
                source_time: now,
                reception_time: now,
                writer: *writer,
                sequence: 0,
                state: InstanceState::Unregistered,
                ..self.last.clone()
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
        (self.state, self.ended) = (state, now);
        // Only the last state change without data is kept.
        self.samples.retain(|entry| entry.payload.is_some());
        self.keep(info, None, 0, order);
    }

    fn keep(&mut self, info: SampleInfo, payload: Option<Bytes>, expires: i64, order: u64) {
        self.samples.push_back(Entry {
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
            self.values -= 1;
        }
    }

    /// Removes these samples and returns how many had data. Removing from the front, the usual
    /// case, needs no scan.
    pub fn remove(&mut self, orders: &BTreeSet<u64>) -> usize {
        let (before, mut left) = (self.values, orders.len());
        while let Some(front) = self.samples.front()
            && orders.contains(&front.order)
        {
            self.values -= usize::from(front.payload.is_some());
            self.samples.pop_front();
            left -= 1;
        }
        if left > 0 {
            self.retain(|entry| !orders.contains(&entry.order));
        }
        before - self.values
    }

    /// Removes the samples that `keep` rejects and returns how many had data.
    pub fn retain(&mut self, mut keep: impl FnMut(&Entry) -> bool) -> usize {
        let before = self.values;
        let values = &mut self.values;
        self.samples.retain(|entry| {
            let stays = keep(entry);
            *values -= usize::from(!stays && entry.payload.is_some());
            stays
        });
        before - self.values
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

impl Entry {
    pub fn generation(&self) -> u32 {
        self.disposed_generation + self.no_writers_generation
    }
}
