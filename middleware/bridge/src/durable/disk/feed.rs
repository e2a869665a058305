//! One topic of one site, as every site keeps it that it passes.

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
const WRITERS: usize = 4096;

/// Samples of an instance that late readers get of a writer that keeps all.
const DEPTH: usize = 64;

/// Samples that late readers get of a topic whose instances cannot be told apart.
const BLIND: usize = 1024;

/// How long, in ns, the last segment of a log stays when everybody has it.
const LINGER: i64 = 60_000_000_000;

/// A topic as the site has it where it is written.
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
    /// Whether nobody can tell a sample's instance: it came over DDS, and its type is not known.
    pub(in crate::durable) fn is_blind_to(&self, info: &SampleInfo) -> bool {
        self.keyed && self.descriptor.is_none() && info.key == KeyHash::default()
    }

    /// How many samples late readers get of a sample's instance, or of all that cannot be told apart.
    pub(in crate::durable) fn depth_at(&self, info: &SampleInfo) -> Option<usize> {
        self.depth().map(|depth| if self.is_blind_to(info) { depth.max(BLIND) } else { depth })
    }

    /// How many samples of each instance late readers get; `None` if it is VOLATILE.
    pub(in crate::durable) fn depth(&self) -> Option<usize> {
        (self.qos.durability >= Durability::TransientLocal).then_some(match self.qos.history {
            History::KeepLast(depth) => depth.max(1) as usize,
            History::KeepAll => DEPTH,
        })
    }
}

/// What never changes of a feed, and travels with it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct About {
    pub id: u64,
    /// When it began, in ns since 1970. Another one begins when the topic changes its type or QoS.
    pub born: i64,
    /// The site where it is written, and those that it has passed since.
    pub way: Vec<String>,
    /// Whether live samples wait for older ones.
    pub in_order: bool,
    pub topic: Topic,
}

impl About {
    pub fn origin(&self) -> &str {
        self.way.first().map_or("", String::as_str)
    }

    /// Whether it is of the same topic and site as another one, and has begun later.
    pub fn follows(&self, other: &Self) -> bool {
        self.born > other.born
            && (self.origin(), &self.topic.name) == (other.origin(), &other.topic.name)
    }

    /// What its folder is called, here and in books.
    pub fn key(&self) -> String {
        format!("{}-{:016x}", self.origin(), self.id)
    }
}

/// How far each writer of this site has come: its highest number, and its latest time.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<([u8; 16], (u64, i64))>", into = "Vec<([u8; 16], (u64, i64))>")]
pub struct Writers(HashMap<[u8; 16], (u64, i64)>);

impl Writers {
    /// Whether a sample is one of those that have come.
    pub fn has(&self, info: &SampleInfo) -> bool {
        let last = self.0.get(&info.writer.0);
        last.is_some_and(|(number, time)| info.sequence <= *number && info.source_time <= *time)
    }

    fn note(&mut self, info: &SampleInfo) {
        let (number, time) = self.0.entry(info.writer.0).or_insert((0, i64::MIN));
        (*number, *time) = (info.sequence.max(*number), info.source_time.max(*time));
        if self.0.len() > 2 * WRITERS {
            let mut all = Vec::from(std::mem::take(self));
            all.sort_by_key(|(_, (_, time))| *time);
            *self = all.split_off(WRITERS).into();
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

/// What a feed knows of the entries before a place, which its log may have let go of.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Memory {
    until: u64,
    /// The numbers of another site's entries.
    numbers: Ranges,
    /// The number of this site's next entry, and its writers.
    next: u64,
    writers: Writers,
}

impl Memory {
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
    pub about: About,
    pub key: String,
    pub dir: PathBuf,
    pub is_own: bool,
    pub rule: Rule,
    pub log: Log,
    /// It has grown.
    pub news: Signal,
    memory: Mutex<Memory>,
    /// The place up to which the disk has that.
    remembered: Mutex<u64>,
    /// Samples that gave way to later ones.
    pub thinned: AtomicU64,
    /// Samples that somebody will never get, by reason.
    pub losses: Mutex<BTreeMap<&'static str, u64>>,
}

impl Feed {
    /// Opens the feed in a folder, or begins it there.
    pub fn open(
        dir: &Path,
        about: About,
        is_own: bool,
        rule: Rule,
        segment: u64,
    ) -> Result<Self, Error> {
        let described = dir.join("feed.json");
        if !described.exists() {
            fs::create_dir_all(dir).map_err(Error::io("make", dir))?;
            save(&described, &about)?;
            let listed = dir.parent().map_or(Ok(()), tidewire_log::files::sync_dir);
            listed.map_err(Error::io("make", dir))?;
        }
        let mut memory: Memory = load(&dir.join("memory.json"))?.unwrap_or_default();
        let remembered = memory.until;
        let log = Log::open(dir, segment, remembered, &mut |entry| memory.note(entry, is_own))?;
        // Other sites may have entries that this disk has lost. Their numbers must not come again.
        memory.next = (memory.next + (1 << 32)).max(now_ns().unsigned_abs());
        Ok(Self {
            key: about.key(),
            about,
            dir: dir.to_owned(),
            is_own,
            rule,
            log,
            news: Signal::default(),
            memory: Mutex::new(memory),
            remembered: Mutex::new(remembered),
            thinned: AtomicU64::new(0),
            losses: Mutex::default(),
        })
    }

    /// Moves samples of this site into the log. Those that it refuses stay.
    pub fn write(&self, samples: &mut Vec<Sample>) -> Result<(), Error> {
        let memory = self.memory.lock();
        let entry = |(number, sample): (u64, &Sample)| Entry { number, sample: sample.clone() };
        let entries: Vec<Entry> = (memory.next..).zip(&*samples).map(entry).collect();
        let (taken, outcome) = self.append(memory, &entries);
        samples.drain(..taken);
        outcome
    }

    /// Adds those entries of another site that have not come before, by whatever way.
    pub fn take(&self, mut entries: Vec<Entry>) -> Result<(), Error> {
        let memory = self.memory.lock();
        entries.retain(|entry| !memory.numbers.has(entry.number));
        self.append(memory, &entries).1
    }

    /// Tells how many were taken, also after an error.
    fn append(
        &self,
        mut memory: parking_lot::MutexGuard<'_, Memory>,
        entries: &[Entry],
    ) -> (usize, Result<(), Error>) {
        let (mut taken, mut outcome) = (0, Ok(()));
        while taken < entries.len() && outcome.is_ok() {
            outcome = self.log.append(&entries[taken..]).map(|count| {
                entries[taken..][..count].iter().for_each(|entry| memory.note(entry, self.is_own));
                taken += count;
            });
        }
        drop(memory);
        if taken > 0 {
            self.news.raise();
        }
        (taken, outcome)
    }

    pub fn writers(&self) -> Writers {
        self.memory.lock().writers.clone()
    }

    /// Goes on from another feed of the same topic: with its writers, and with its state if the type is the same.
    pub fn inherit(&self, last: &Self) -> Result<(), Error> {
        let (own, before) = (&self.about.topic, &last.about.topic);
        if own.depth().is_some() && (&own.type_name, own.keyed) == (&before.type_name, before.keyed)
        {
            let state = last.state(u64::MAX)?.into_iter().map(|it| it.entry.sample);
            self.write(&mut state.collect())?;
        }
        self.memory.lock().writers = last.writers();
        self.remember(u64::MAX)
    }

    /// Whether old samples are not sent. A topic's state always is.
    pub fn is_live_only(&self) -> bool {
        self.rule.live_only && self.about.topic.depth().is_none()
    }

    /// Whether live samples wait for older ones. Of a topic that has a state, an old sample must not be the last one.
    pub fn is_in_order(&self) -> bool {
        self.about.in_order || self.about.topic.depth().is_some()
    }

    /// Counts samples that somebody will never get, and says so the first time.
    pub fn lose(&self, samples: u64, why: &'static str) {
        if samples > 0 {
            let mut losses = self.losses.lock();
            if !losses.contains_key(why) {
                let topic = &self.about.topic.name;
                tracing::warn!(
                    "{samples} samples of topic {topic:?} are dropped: {why}; further ones are only counted"
                );
            }
            *losses.entry(why).or_default() += samples;
        }
    }

    /// Has the disk keep what is known of all entries, if it lacks some before this place.
    pub fn remember(&self, until: u64) -> Result<(), Error> {
        let mut remembered = self.remembered.lock();
        if *remembered >= until {
            return Ok(());
        }
        let held = self.memory.lock();
        let memory = Memory { until: self.log.next(), ..held.clone() };
        drop(held);
        // IMPORTANT: the entries first. A number that is remembered without its entry would be refused when it comes again.
        self.log.sync()?;
        save(&self.dir.join("memory.json"), &memory)?;
        *remembered = memory.until;
        Ok(())
    }

    /// Lets go of the entries before a place, as far as whole segments go. With `keeps_state` those stay that late readers get.
    /// Unless it `is_urgent`, that waits until it is worth the work.
    pub fn let_go(&self, until: u64, is_urgent: bool, keeps_state: bool) -> Result<(), Error> {
        let old = self.log.done_with(until, if is_urgent { i64::MAX } else { now_ns() - LINGER });
        let depth = self.about.topic.depth().filter(|_| keeps_state);
        if old.is_empty() || depth.is_some() && !Log::is_worth_folding(&old, is_urgent) {
            return Ok(());
        }
        self.remember(until)?;
        match depth {
            Some(_) => self.log.fold(&old, &folded(&old, &self.about.topic)?),
            None => self.log.remove(&old),
        }
    }

    /// What late readers get of the entries before a place.
    pub fn state(&self, until: u64) -> Result<Vec<Stored>, Error> {
        if self.about.topic.depth().is_none() {
            return Ok(Vec::new());
        }
        let (mut state, mut cursor) = (State::new(&self.about.topic), Cursor::new(0));
        while cursor.place() < until.min(self.log.next()) {
            cursor.read(&self.log, until, 1 << 20)?.into_iter().for_each(|it| state.add(it));
        }
        Ok(state.end())
    }
}

fn folded(old: &[Arc<Segment>], topic: &Topic) -> Result<Vec<Stored>, Error> {
    let (mut state, mut next) = (State::new(topic), 0);
    for segment in old {
        // After a crash within a fold some are there twice.
        Cursor::walk(segment, &mut |it| {
            if it.place >= next {
                next = it.place + 1;
                state.add(it);
            }
        })?;
    }
    Ok(state.end())
}

/// The last samples of each instance.
struct State<'t> {
    topic: &'t Topic,
    instances: HashMap<[u8; 16], VecDeque<Stored>>,
}

impl<'t> State<'t> {
    fn new(topic: &'t Topic) -> Self {
        Self { topic, instances: HashMap::new() }
    }

    fn add(&mut self, mut stored: Stored) {
        let Sample { info, payload } = &mut stored.entry.sample;
        let depth = self.topic.depth_at(info).unwrap_or(0);
        if info.state == InstanceState::Unregistered && !self.topic.is_blind_to(info) {
            self.instances.remove(&info.key.0);
            return;
        }
        // Not to hold all that was read with it.
        *payload = Bytes::copy_from_slice(payload);
        let instance = self.instances.entry(info.key.0).or_default();
        instance.push_back(stored);
        if instance.len() > depth {
            instance.pop_front();
        }
    }

    fn end(self) -> Vec<Stored> {
        let mut all: Vec<Stored> = self.instances.into_values().flatten().collect();
        all.sort_by_key(|it| it.place);
        all
    }
}
