//! Bus → logs.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use bytes::Bytes;
use tidewire_bus::{RawReader, RawTopic, TopicInfo, now_ns};
use tidewire_idl::{Sample, TypeHandle};
use tidewire_qos::{DataRepresentation, Durability, History, Qos, Reliability};

use super::backfill::{Past, Runs};
use super::throttle::Throttle;
use crate::durable::disk::feed::{Feed, FeedMeta, Writers};
use crate::durable::disk::random;
use crate::durable::shared::Shared;
use crate::durable::{Error, Topic};
use crate::run::{Bus, TYPE_TIMEOUT, is_bridge};

/// Samples of a topic that are read before it is another one's turn.
const SAMPLES_PER_TURN: usize = 1024;

/// How far a sample's source time may lie before the last time that the bridge is known to have read the bus.
const BACKFILL_MARGIN_NS: i64 = 60_000_000_000;

const LOG: &str = "samples of this site cannot be stored, so their writers are blocked";
const LOST: &str = "they were lost on the bus before the bridge got them";
const NOT_APPENDED: &str = "the log could not store them before the bridge stopped";

/// A feed of this site, and what is on its way into it.
struct Inlet {
    feed: Arc<Feed>,
    /// The writers' positions when this source of samples began.
    before: Writers,
    throttle: Option<Throttle>,
    ready: Vec<Sample>,
    is_warned: bool,
}

struct Source {
    reader: RawReader,
    topic: Topic,
    /// `None` during the backfill from a recording. Live samples are held meanwhile.
    inlet: Option<Inlet>,
    held: Vec<Sample>,
    lost: u64,
    is_warned: bool,
}

pub struct Intake {
    shared: Arc<Shared>,
    runs: Runs,
    sources: HashMap<String, Source>,
    pub holds: bool,
    /// For [`Bus::is_discovery_due`].
    looked: Option<(Instant, u64)>,
    /// When the log last had every received sample.
    reached: i64,
}

impl Intake {
    pub fn new(shared: &Arc<Shared>) -> Result<Self, Error> {
        let (shared, runs) = (shared.clone(), Runs::load(&shared.store)?);
        Ok(Self { shared, runs, sources: HashMap::new(), holds: false, looked: None, reached: 0 })
    }

    /// Before the bridge writes anything onto this bus.
    pub fn join(&mut self, bus: &Bus) -> Result<(), Error> {
        self.runs.begin(bus.participant.guid_prefix())
    }

    /// Backfills from a recording what was written since the bridge last read the bus.
    pub fn backfill(&mut self, past: &mut dyn Past, stop: &AtomicBool) -> Result<(), Error> {
        let Some(until) = self.runs.until else { return Ok(()) };
        let (shared, begun) = (&self.shared, now_ns());
        let (mut inlets, mut failed) = (HashMap::new(), None);
        let mut take = |topic: &Topic, samples: Vec<Sample>| {
            let is_local = |it: &Sample| {
                !is_bridge(&it.info.point) && !self.runs.prefixes.contains(&it.info.writer.prefix())
            };
            let mut samples = samples.into_iter().filter(is_local).peekable();
            if samples.peek().is_none() {
                return Ok(());
            }
            let inlet = match inlets.entry(topic.name.clone()) {
                std::collections::hash_map::Entry::Occupied(known) => known.into_mut(),
                free => free.or_insert(Inlet::open(shared, topic, false)?),
            };
            samples.for_each(|sample| inlet.offer(sample));
            inlet.write(shared)
        };
        let read = past.since(
            until.saturating_sub(BACKFILL_MARGIN_NS),
            &|topic| shared.filter.passes(topic),
            &mut |topic, samples| {
                failed = take(topic, samples).err();
                failed.is_none() && !stop.load(Ordering::Relaxed)
            },
        );
        failed.map_or(Ok(()), Err)?;
        inlets.values_mut().try_for_each(|inlet| inlet.end(shared))?;
        match read {
            Err(error) => tracing::warn!(
                "what was written while the bridge did not run cannot be backfilled: {error}"
            ),
            Ok(()) if !stop.load(Ordering::Relaxed) => self.runs.until = Some(begun),
            Ok(()) => {}
        }
        Ok(())
    }

    /// Opens a reader for each topic that crosses and has a writer that is no bridge.
    pub fn discover(&mut self, bus: &Bus) {
        if !bus.is_discovery_due(&mut self.looked) {
            return;
        }
        for mut topic in bus.participant.topics() {
            topic.writers.retain(|writer| !is_bridge(&writer.participant_name));
            if topic.writers.is_empty() || !self.shared.filter.passes(&topic.name) {
                continue;
            }
            if self.sources.get_mut(&topic.name).is_some_and(|it| it.still_matches(&topic)) {
                continue;
            }
            if let Some(mut before) = self.sources.remove(&topic.name) {
                while before.drain(&self.shared, bus, false).unwrap_or(false) {}
                before.end(&self.shared);
            }
            self.sources.extend(Source::open(bus, &topic).map(|source| (topic.name, source)));
        }
    }

    /// Appends received samples to the logs. True if a topic has used up its turn: there may be more.
    pub fn drain(&mut self, bus: &Bus) -> bool {
        let (now, mut is_more, mut outcome) = (now_ns(), false, Ok(()));
        for source in self.sources.values_mut() {
            match source.drain(&self.shared, bus, self.holds) {
                Ok(has_more) => is_more |= has_more,
                Err(error) => outcome = Err(error),
            }
        }
        if self.shared.note(LOG, outcome).is_some() && !is_more && !self.holds {
            self.reached = now;
        }
        is_more
    }

    /// Periodically saves how far the bus was read.
    pub fn review(&mut self) {
        let unsaved = self.runs.until.map_or(0, |until| self.reached.saturating_sub(until));
        if unsaved > BACKFILL_MARGIN_NS / 4 {
            // If this fails, the next backfill only reads more of the recording.
            let _ = self.runs.reach(self.reached);
        }
    }

    /// Appends the samples that a rate limit held back.
    pub fn end(self) {
        self.sources.into_values().for_each(|source| source.end(&self.shared));
    }
}

impl Source {
    fn open(bus: &Bus, info: &TopicInfo) -> Option<Self> {
        let Bus { participant, types, profile } = bus;
        let (name, type_name) = (&info.name, &info.writers.first()?.type_name);
        let mut offers =
            info.writers.iter().filter(|it| it.type_name == *type_name).map(|it| &it.qos);
        let mut qos = offers.next()?.clone();
        // The strongest QoS that all writers match.
        for other in offers {
            qos.durability = qos.durability.min(other.durability);
            if other.reliability == Reliability::BestEffort {
                qos.reliability = Reliability::BestEffort;
            }
        }
        // DDS does not announce it.
        qos.history =
            profile.as_ref().map_or(qos.history, |profile| profile.writer_qos(name).history);
        let requested =
            profile.as_ref().map_or_else(|| request(&qos), |profile| profile.reader_qos(name));
        let announced = || participant.discovered_type(name, TYPE_TIMEOUT).ok();
        let ty: Option<TypeHandle> = types.get(type_name).or_else(announced);
        let reader =
            bus.reader(&RawTopic::new(name, type_name, info.keyed), ty.as_ref(), &requested)?;
        let (name, type_name, descriptor) =
            (name.clone(), type_name.clone(), ty.as_deref().cloned());
        let topic = Topic { name, type_name, keyed: info.keyed, descriptor, qos };
        Some(Self { reader, topic, inlet: None, held: Vec::new(), lost: 0, is_warned: false })
    }

    /// Whether some writer still matches its reader. Logs a warning about writers that do not.
    fn still_matches(&mut self, topic: &TopicInfo) -> bool {
        let of_type = || topic.writers.iter().filter(|it| it.type_name == self.topic.type_name);
        let serving =
            of_type().filter(|it| tidewire_qos::check(&it.qos, self.reader.qos()).is_empty());
        let serving = serving.count();
        // With a profile, a new reader would request the same QoS.
        let stays =
            serving > 0 || self.inlet.is_none() || of_type().any(|it| it.qos == self.topic.qos);
        if stays && serving < topic.writers.len() && !std::mem::replace(&mut self.is_warned, true) {
            let name = &topic.name;
            tracing::warn!(
                "some writers of topic {name:?} have another type or QoS, and their samples are not forwarded: `tidewire why {name}` explains"
            );
        }
        stays
    }

    /// True if it has used up its turn.
    fn drain(&mut self, shared: &Shared, bus: &Bus, holds: bool) -> Result<bool, Error> {
        let is_local = |it: &Sample| bus.is_local(it);
        let mut samples = Vec::new();
        if holds {
            let count = self.reader.take_into(&mut samples, SAMPLES_PER_TURN);
            // Copies: a payload may lie in memory that its writer needs back.
            let copy =
                |it: Sample| Sample { payload: Bytes::copy_from_slice(&it.payload), info: it.info };
            self.held.extend(samples.into_iter().filter(is_local).map(copy));
            return Ok(count == SAMPLES_PER_TURN);
        }
        let inlet = match &mut self.inlet {
            Some(inlet) => inlet,
            none => none.insert(Inlet::open(shared, &self.topic, true)?),
        };
        std::mem::take(&mut self.held).into_iter().for_each(|sample| inlet.offer(sample));
        // Samples of a failed append come first, and until then the reader is not drained.
        inlet.write(shared)?;
        let count = self.reader.take_into(&mut samples, SAMPLES_PER_TURN);
        samples.into_iter().filter(is_local).for_each(|sample| inlet.offer(sample));
        if let Some(throttle) = &mut inlet.throttle {
            throttle.pass(now_ns(), &mut inlet.ready);
        }
        let before = std::mem::replace(&mut self.lost, self.reader.lost());
        inlet.feed.count_dropped(self.lost.saturating_sub(before), LOST);
        inlet.write(shared)?;
        Ok(count == SAMPLES_PER_TURN)
    }

    fn end(self, shared: &Shared) {
        if let Some(mut inlet) = self.inlet
            && inlet.end(shared).is_err()
        {
            inlet.feed.count_dropped(inlet.ready.len() as u64, NOT_APPENDED);
        }
    }
}

impl Inlet {
    /// Continues the topic's feed, unless its type or QoS has changed. Only the bus knows QoS reliably, not a recording.
    fn open(shared: &Shared, topic: &Topic, is_of_bus: bool) -> Result<Self, Error> {
        let store = &shared.store;
        let (last, in_order) =
            (store.newest(&store.site, &topic.name), store.options.rule(&topic.name).in_order);
        // RustDDS leaves out the default representation, and Cyclone DDS names it.
        let spelled_out =
            |qos: &Qos| Qos { data_representation: qos.representations().to_vec(), ..qos.clone() };
        let is_same = |last: &FeedMeta| {
            let known = &last.topic;
            (&known.type_name, known.keyed, last.in_order)
                == (&topic.type_name, topic.keyed, in_order)
                && (!is_of_bus
                    || spelled_out(&known.qos) == spelled_out(&topic.qos)
                        && (topic.descriptor.is_none() || known.descriptor == topic.descriptor))
        };
        let before = last.as_ref().map(|last| last.writers()).unwrap_or_default();
        let feed = match last {
            Some(last) if is_same(&last.meta) => last,
            last => {
                let created = last.as_ref().map_or(0, |last| last.meta.created + 1).max(now_ns());
                let (route, topic) = (vec![store.site.clone()], topic.clone());
                let feed =
                    store.feed(FeedMeta { id: random(), created, route, in_order, topic })?;
                last.map_or(Ok(()), |last| feed.inherit(&last))?;
                feed
            }
        };
        let throttle = feed.rule.rate.map(Throttle::new);
        Ok(Self { feed, before, throttle, ready: Vec::new(), is_warned: false })
    }

    fn offer(&mut self, sample: Sample) {
        let topic = &self.feed.meta.topic;
        let has_no_key = topic.has_unknown_key(&sample.info);
        if has_no_key
            && (self.throttle.is_some() || topic.depth().is_some())
            && !std::mem::replace(&mut self.is_warned, true)
        {
            let what = if self.throttle.is_some() {
                "it is not downsampled"
            } else {
                "late readers at other sites get its last 1,024 samples"
            };
            tracing::warn!(
                "the instances of topic {:?} cannot be distinguished, so {what}: name its type's file with --types",
                topic.name
            );
        }
        match &mut self.throttle {
            _ if self.before.has(&sample.info) => {}
            Some(throttle) if !has_no_key => throttle.offer(sample, &mut self.ready),
            _ => self.ready.push(sample),
        }
    }

    fn write(&mut self, shared: &Shared) -> Result<(), Error> {
        if let Some(throttle) = &mut self.throttle {
            self.feed.thinned.fetch_add(std::mem::take(&mut throttle.left_out), Ordering::Relaxed);
        }
        if !self.ready.is_empty() {
            self.feed.write(&mut self.ready)?;
            shared.store.events.raise();
        }
        Ok(())
    }

    fn end(&mut self, shared: &Shared) -> Result<(), Error> {
        self.throttle.iter_mut().for_each(|throttle| throttle.end(&mut self.ready));
        self.write(shared)
    }
}

/// The reader that gets all that writers of this QoS offer, and drops nothing.
fn request(offered: &Qos) -> Qos {
    let whole = Qos::reliable();
    Qos {
        reliability: match offered.reliability {
            Reliability::BestEffort => Reliability::BestEffort,
            _ => whole.reliability,
        },
        durability: offered.durability.min(Durability::TransientLocal),
        history: History::KeepAll,
        ownership: offered.ownership,
        partition: offered.partition.clone(),
        data_representation: vec![DataRepresentation::Xcdr1, DataRepresentation::Xcdr2],
        ..whole
    }
}
