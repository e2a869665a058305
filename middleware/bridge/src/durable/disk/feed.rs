//! A feed: one topic of one origin site, as each site on its route stores it.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_idl::{InstanceState, KeyHash, Sample, SampleInfo, TypeDescriptor};
use tidewire_qos::{Durability, History, Qos};

use super::cursor::{Cursor, Stored};
use super::log::{Log, Segment};
use super::{load, save};
use crate::durable::Error;
use crate::durable::entry::Entry;
use crate::durable::options::Rule;
use crate::durable::ranges::Ranges;
use crate::signal::Signal;

/// Writers that are remembered, at least.
const MIN_WRITERS: usize = 4096;

/// Samples per instance that late joiners get from a KEEP_ALL writer.
const KEEP_ALL_DEPTH: usize = 64;

/// Samples that late joiners get of a topic whose instance keys are unknown.
const UNKNOWN_KEY_DEPTH: usize = 1024;

/// How long the last segment of a log stays after all consumers have it.
const LINGER_NS: i64 = 60_000_000_000;

/// A topic as it is defined at its origin site.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Topic {
    /// Its name on the bus.
    pub name: String,
    /// The name of its type.
    pub type_name: String,
    /// Whether it has instances.
    pub keyed: bool,
    /// The type, if that site knows it.
    pub descriptor: Option<TypeDescriptor>,
    /// What its writers offer.
    pub qos: Qos,
}

impl Topic {
    /// Whether a sample's instance is unknown: it came over DDS, and its type is not known.
    pub(in crate::durable) fn has_unknown_key(&self, info: &SampleInfo) -> bool {
        self.keyed && self.descriptor.is_none() && info.key == KeyHash::default()
    }

    /// How many samples late joiners get of a sample's instance, or of all unknown instances together.
    pub(in crate::durable) fn depth_at(&self, info: &SampleInfo) -> Option<usize> {
        self.depth().map(|depth| {
            if self.has_unknown_key(info) { depth.max(UNKNOWN_KEY_DEPTH) } else { depth }
        })
    }

    /// How many samples of each instance late joiners get; `None` if it is VOLATILE.
    pub(in crate::durable) fn depth(&self) -> Option<usize> {
        (self.qos.durability >= Durability::TransientLocal).then_some(match self.qos.history {
            History::KeepLast(depth) => depth.max(1) as usize,
            History::KeepAll => KEEP_ALL_DEPTH,
        })
    }
}

/// The immutable description of a feed, which travels with it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FeedMeta {
    pub id: u64,
    /// When it was created, in ns since 1970. A new feed begins when the topic changes its type or QoS.
    #[serde(rename = "born")]
    pub created: i64,
    /// The origin site, and those that have relayed it.
    #[serde(rename = "way")]
    pub route: Vec<String>,
    /// Whether live samples wait for older ones.
    pub in_order: bool,
    pub topic: Topic,
}

impl FeedMeta {
    pub fn origin(&self) -> &str {
        self.route.first().map_or("", String::as_str)
    }

    /// Whether it is of the same topic and site as another one, and has begun later.
    pub fn follows(&self, other: &Self) -> bool {
        self.created > other.created
            && (self.origin(), &self.topic.name) == (other.origin(), &other.topic.name)
    }

    /// Its folder's name, and its key in the peers' state.
    pub fn key(&self) -> String {
        format!("{}-{:016x}", self.origin(), self.id)
    }
}

/// The highest sequence number and the latest source time of each local writer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<([u8; 16], (u64, i64))>", into = "Vec<([u8; 16], (u64, i64))>")]
pub struct Writers(HashMap<[u8; 16], (u64, i64)>);

impl Writers {
    /// Whether a sample is already in the log.
    pub fn has(&self, info: &SampleInfo) -> bool {
        let last = self.0.get(&info.writer.0);
        last.is_some_and(|(number, time)| info.sequence <= *number && info.source_time <= *time)
    }

    fn note(&mut self, info: &SampleInfo) {
        let (number, time) = self.0.entry(info.writer.0).or_insert((0, i64::MIN));
        (*number, *time) = (info.sequence.max(*number), info.source_time.max(*time));
        if self.0.len() > 2 * MIN_WRITERS {
            let mut all = Vec::from(std::mem::take(self));
            all.sort_by_key(|(_, (_, time))| *time);
            *self = all.split_off(MIN_WRITERS).into();
        }
    }
}

impl From<Vec<([u8; 16], (u64, i64))>> for Writers {
    fn from(all: Vec<([u8; 16], (u64, i64))>) -> Self {
        Self(all.into_iter().collect())
    }
}

impl From<Writers> for Vec<([u8; 16], (u64, i64))> {
    fn from(writers: Writers) -> Self {
        writers.0.into_iter().collect()
    }
}

/// The deduplication state for the entries before an index, which the log may have trimmed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Checkpoint {
    until: u64,
    /// The numbers of another site's entries.
    numbers: Ranges,
    /// The number of this site's next entry, and its writers.
    next: u64,
    writers: Writers,
}

impl Checkpoint {
    fn note(&mut self, entry: &Entry, is_own: bool) {
        if is_own {
            self.next = self.next.max(entry.number + 1);
            self.writers.note(&entry.sample.info);
        } else {
            self.numbers.add(entry.number..entry.number.saturating_add(1));
        }
    }
}

pub struct Feed {
    pub meta: FeedMeta,
    pub key: String,
    pub dir: PathBuf,
    pub is_own: bool,
    pub rule: Rule,
    pub log: Log,
    /// Raised on each append.
    pub events: Signal,
    checkpoint: Mutex<Checkpoint>,
    /// The index up to which the checkpoint is saved.
    saved_until: Mutex<u64>,
    /// Samples that the rate limit replaced by later ones.
    pub thinned: AtomicU64,
    /// Samples that some consumer will never get, by reason.
    pub losses: Mutex<BTreeMap<&'static str, u64>>,
}

impl Feed {
    /// Opens or creates the feed in a folder.
    pub fn open(
        dir: &Path,
        meta: FeedMeta,
        is_own: bool,
        rule: Rule,
        segment: u64,
    ) -> Result<Self, Error> {
        let described = dir.join("feed.json");
        if !described.exists() {
            fs::create_dir_all(dir).map_err(Error::io("make", dir))?;
            save(&described, &meta)?;
            let listed = dir.parent().map_or(Ok(()), tidewire_log::files::sync_dir);
            listed.map_err(Error::io("make", dir))?;
        }
        let mut checkpoint: Checkpoint = load(&dir.join("memory.json"))?.unwrap_or_default();
        let saved_until = checkpoint.until;
        let log =
            Log::open(dir, segment, saved_until, &mut |entry| checkpoint.note(entry, is_own))?;
        // Other sites may have entries that this disk has lost. Their numbers must not come again.
        checkpoint.next = (checkpoint.next + (1 << 32)).max(now_ns().unsigned_abs());
        Ok(Self {
            key: meta.key(),
            meta,
            dir: dir.to_owned(),
            is_own,
            rule,
            log,
            events: Signal::default(),
            checkpoint: Mutex::new(checkpoint),
            saved_until: Mutex::new(saved_until),
            thinned: AtomicU64::new(0),
            losses: Mutex::default(),
        })
    }

    /// Moves local samples into the log. After an error the rest stay in `samples`.
    pub fn write(&self, samples: &mut Vec<Sample>) -> Result<(), Error> {
        let checkpoint = self.checkpoint.lock();
        let entry = |(number, sample): (u64, &Sample)| Entry { number, sample: sample.clone() };
        let entries: Vec<Entry> = (checkpoint.next..).zip(&*samples).map(entry).collect();
        let (taken, outcome) = self.append(checkpoint, &entries);
        samples.drain(..taken);
        outcome
    }

    /// Appends those entries of another site that have not come before, by any route.
    pub fn take(&self, mut entries: Vec<Entry>) -> Result<(), Error> {
        let checkpoint = self.checkpoint.lock();
        entries.retain(|entry| !checkpoint.numbers.has(entry.number));
        self.append(checkpoint, &entries).1
    }

    /// Returns how many were appended, even after an error.
    fn append(
        &self,
        mut checkpoint: parking_lot::MutexGuard<'_, Checkpoint>,
        entries: &[Entry],
    ) -> (usize, Result<(), Error>) {
        let (mut taken, mut outcome) = (0, Ok(()));
        while taken < entries.len() && outcome.is_ok() {
            outcome = self.log.append(&entries[taken..]).map(|count| {
                entries[taken..][..count]
                    .iter()
                    .for_each(|entry| checkpoint.note(entry, self.is_own));
                taken += count;
            });
        }
        drop(checkpoint);
        if taken > 0 {
            self.events.raise();
        }
        (taken, outcome)
    }

    pub fn writers(&self) -> Writers {
        self.checkpoint.lock().writers.clone()
    }

    /// Continues an earlier feed of the same topic: with its writers, and with its history if the type is the same.
    pub fn inherit(&self, last: &Self) -> Result<(), Error> {
        let (own, before) = (&self.meta.topic, &last.meta.topic);
        if own.depth().is_some() && (&own.type_name, own.keyed) == (&before.type_name, before.keyed)
        {
            let state = last.state(u64::MAX)?.into_iter().map(|it| it.entry.sample);
            self.write(&mut state.collect())?;
        }
        self.checkpoint.lock().writers = last.writers();
        self.save_checkpoint(u64::MAX)
    }

    /// Whether the backlog is not sent. A TRANSIENT_LOCAL topic's always is.
    pub fn is_live_only(&self) -> bool {
        self.rule.live_only && self.meta.topic.depth().is_none()
    }

    /// Whether live samples wait for the backlog. In a TRANSIENT_LOCAL topic an old sample must not arrive last.
    pub fn is_in_order(&self) -> bool {
        self.meta.in_order || self.meta.topic.depth().is_some()
    }

    /// Counts samples that some consumer will never get, and logs the first loss for each reason.
    pub fn count_dropped(&self, samples: u64, why: &'static str) {
        if samples > 0 {
            let mut losses = self.losses.lock();
            if !losses.contains_key(why) {
                let topic = &self.meta.topic.name;
                tracing::warn!(
                    "{samples} samples of topic {topic:?} are dropped: {why}; further ones are only counted"
                );
            }
            *losses.entry(why).or_default() += samples;
        }
    }

    /// Saves a checkpoint, unless the last one covers the entries before this index.
    pub fn save_checkpoint(&self, until: u64) -> Result<(), Error> {
        let mut saved_until = self.saved_until.lock();
        if *saved_until >= until {
            return Ok(());
        }
        let held = self.checkpoint.lock();
        let checkpoint = Checkpoint { until: self.log.next(), ..held.clone() };
        drop(held);
        // IMPORTANT: the entries first. A number that is saved without its entry would be rejected as a duplicate when it is
        // resent.
        self.log.sync()?;
        save(&self.dir.join("memory.json"), &checkpoint)?;
        *saved_until = checkpoint.until;
        Ok(())
    }

    /// Removes the whole segments before an index. With `keeps_state` they are compacted to what late joiners get; unless it
    /// `is_urgent`, that waits until it is worth the work.
    pub fn trim_before(&self, until: u64, is_urgent: bool, keeps_state: bool) -> Result<(), Error> {
        let old =
            self.log.removable(until, if is_urgent { i64::MAX } else { now_ns() - LINGER_NS });
        let depth = self.meta.topic.depth().filter(|_| keeps_state);
        if old.is_empty() || depth.is_some() && !Log::is_worth_compacting(&old, is_urgent) {
            return Ok(());
        }
        self.save_checkpoint(until)?;
        match depth {
            Some(_) => self.log.compact(&old, &compacted(&old, &self.meta.topic)?),
            None => self.log.remove(&old),
        }
    }

    /// What late joiners get of the entries before an index.
    pub fn state(&self, until: u64) -> Result<Vec<Stored>, Error> {
        if self.meta.topic.depth().is_none() {
            return Ok(Vec::new());
        }
        let (mut state, mut cursor) = (LastSamples::new(&self.meta.topic), Cursor::new(0));
        while cursor.index() < until.min(self.log.next()) {
            cursor.read(&self.log, until, 1 << 20)?.into_iter().for_each(|it| state.add(it));
        }
        Ok(state.end())
    }
}

fn compacted(old: &[Arc<Segment>], topic: &Topic) -> Result<Vec<Stored>, Error> {
    let (mut state, mut next) = (LastSamples::new(topic), 0);
    for segment in old {
        // After a crash during a compaction some entries exist twice.
        Cursor::walk(segment, &mut |it| {
            if it.index >= next {
                next = it.index + 1;
                state.add(it);
            }
        })?;
    }
    Ok(state.end())
}

/// The last samples of each instance.
struct LastSamples<'t> {
    topic: &'t Topic,
    instances: HashMap<[u8; 16], VecDeque<Stored>>,
}

impl<'t> LastSamples<'t> {
    fn new(topic: &'t Topic) -> Self {
        Self { topic, instances: HashMap::new() }
    }

    fn add(&mut self, mut stored: Stored) {
        let Sample { info, payload } = &mut stored.entry.sample;
        let depth = self.topic.depth_at(info).unwrap_or(0);
        if info.state == InstanceState::Unregistered && !self.topic.has_unknown_key(info) {
            self.instances.remove(&info.key.0);
            return;
        }
        // A copy, so that the whole read buffer is not retained.
        *payload = Bytes::copy_from_slice(payload);
        let instance = self.instances.entry(info.key.0).or_default();
        instance.push_back(stored);
        if instance.len() > depth {
            instance.pop_front();
        }
    }

    fn end(self) -> Vec<Stored> {
        let mut all: Vec<Stored> = self.instances.into_values().flatten().collect();
        all.sort_by_key(|it| it.index);
        all
    }
}
