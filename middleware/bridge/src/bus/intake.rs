//! Bus → logs.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::origin::Origin;
use tidewire_bus::{EndpointInfo, TopicInfo, now_ns};
use tidewire_idl::{Guid, Sample};
use tidewire_qos::names::ros_topic;

use super::backfill::{Past, Runs};
use super::inlet::{Inlet, Witness, feed_of_writer};
use super::source::{Ros, Source, is_forwardable};
use super::{Bus, is_bridge};
use crate::context::Context;
use crate::log::checkpoint::WriterProgress;
use crate::{Error, Topic};

/// How far a sample's source time may lie before the last time that the bridge is known to have read the bus.
const BACKFILL_MARGIN_NS: i64 = 60_000_000_000;

/// How long the writers of the last run stay listed while discovery has yet to find them again.
const REDISCOVERY_TIME: Duration = Duration::from_secs(15);

/// How long the intake waits for samples, and how long for space in a log in memory.
const IDLE_POLL: Duration = Duration::from_millis(10);
const BLOCKED_POLL: Duration = Duration::from_millis(1);

const ACTIVITY: &str = "samples of this site cannot be stored, so their writers are blocked";

pub struct Intake {
    context: Arc<Context>,
    /// `None` if the log is in memory.
    runs: Option<Runs>,
    sources: HashMap<String, Source>,
    ros: Ros,
    /// Live samples are held meanwhile.
    pub is_backfilling: bool,
    first_discovery: Option<Instant>,
    /// When the log last had every received sample.
    reached: i64,
}

impl Intake {
    pub fn new(context: &Arc<Context>) -> Result<Self, Error> {
        Ok(Self {
            context: context.clone(),
            runs: context.store.dir().map(Runs::load).transpose()?,
            sources: HashMap::new(),
            ros: Ros::default(),
            is_backfilling: false,
            first_discovery: None,
            reached: 0,
        })
    }

    /// A later backfill must not take the samples that the bridge itself has published.
    pub fn remember_participants(&mut self, bus: &Bus) -> Result<(), Error> {
        let Some(runs) = &mut self.runs else { return Ok(()) };
        for prefix in bus.prefixes() {
            if !runs.prefixes.contains(&prefix) {
                runs.begin(prefix)?;
            }
        }
        Ok(())
    }

    /// Backfills from a recording what was written since the bridge last read the bus.
    pub fn backfill(&mut self, past: &mut dyn Past, stop: &AtomicBool) -> Result<(), Error> {
        let Some(runs) = &mut self.runs else { return Ok(()) };
        let Some(until) = runs.until else { return Ok(()) };
        let begun = now_ns();
        let context = &*self.context;
        let mut backfill = Backfill { context, runs, inlets: Vec::new(), writers: HashMap::new() };
        let mut outcome = Ok(());
        let read = past.since(
            until.saturating_sub(BACKFILL_MARGIN_NS),
            &|topic| context.routes.outwards().passes(topic),
            &mut |topic, samples| {
                outcome = backfill.take(topic, samples);
                outcome.is_ok() && !stop.load(Ordering::Relaxed)
            },
        );
        outcome?;
        backfill.inlets.iter_mut().try_for_each(|inlet| inlet.end(context))?;
        match read {
            Err(error) => tracing::warn!(
                "what was written while the bridge did not run cannot be backfilled: {error}"
            ),
            Ok(()) if !stop.load(Ordering::Relaxed) => runs.until = Some(begun),
            Ok(()) => {}
        }
        Ok(())
    }

    /// Follows the writers of each topic that leaves this site.
    pub fn discover(&mut self, bus: &Bus, topics: &[TopicInfo]) {
        let mut listed: HashMap<&str, Vec<&EndpointInfo>> = HashMap::new();
        for topic in topics.iter().filter(|it| self.context.routes.outwards().passes(&it.name)) {
            let is_local = |writer: &&EndpointInfo| {
                is_forwardable(bus, &writer.guid, &writer.participant_name)
            };
            let writers: Vec<_> = topic.writers.iter().filter(is_local).collect();
            if !writers.is_empty() {
                self.sources.entry(topic.name.clone()).or_insert_with(|| {
                    Source::new(&topic.name, self.context.routes.own_rule(&topic.name).never_block)
                });
                listed.insert(&topic.name, writers);
            }
        }
        if self.sources.keys().any(|topic| ros_topic(topic).is_some()) {
            let graph = self.ros.graph.take(&bus.participant, topics);
            self.context.note("the nodes of ROS 2 cannot be discovered", graph);
        }
        for (topic, source) in &mut self.sources {
            source.discover(bus, &mut self.ros, listed.get(&**topic).map_or(&[], Vec::as_slice));
        }
        self.unlist_gone_writers();
    }

    fn unlist_gone_writers(&mut self) {
        let store = &self.context.store;
        let is_early =
            self.first_discovery.get_or_insert_with(Instant::now).elapsed() < REDISCOVERY_TIME;
        for feed in store.feeds().iter().filter(|feed| feed.is_own) {
            let source = self.sources.get(&feed.meta.topic.name);
            let is_alive = |guid: [u8; 16]| {
                source.and_then(|it| it.is_alive_in(&Guid(guid), &feed.key)).unwrap_or(is_early)
            };
            let listed = feed.writers();
            if !listed.writers.iter().all(|writer| is_alive(writer.guid)) {
                let alive = listed.writers.iter().filter(|writer| is_alive(writer.guid));
                feed.set_writers(listed.followed_by(store.id, alive.cloned().collect()));
                store.events.raise();
            }
        }
    }

    /// Appends received samples to the logs. True if a topic has used up its turn: there may be more.
    pub fn drain(&mut self, bus: &Bus) -> bool {
        let now = now_ns();
        let mut is_more = false;
        let mut outcome = Ok(());
        for source in self.sources.values_mut() {
            match source.drain(&self.context, bus, self.is_backfilling) {
                Ok(has_more) => is_more |= has_more,
                Err(error) => outcome = Err(error),
            }
        }
        if self.context.note(ACTIVITY, outcome).is_some() && !is_more && !self.is_backfilling {
            self.reached = now;
        }
        is_more
    }

    /// Whether samples are held until more is known of their writer.
    pub fn is_waiting(&self) -> bool {
        !self.is_backfilling && self.sources.values().any(Source::is_waiting)
    }

    /// Whether some topic is not read because its log has no space.
    pub fn is_blocked(&self) -> bool {
        self.sources.values().any(|source| source.is_blocked)
    }

    pub fn poll_interval(&self) -> Duration {
        if self.is_blocked() { BLOCKED_POLL } else { IDLE_POLL }
    }

    /// Periodically saves how far the bus was read. If that fails, the next backfill only reads more of the recording.
    pub fn save_progress(&mut self, bus: &Bus) {
        let _ = self.remember_participants(bus);
        let Some(runs) = &mut self.runs else { return };
        let unsaved = runs.until.map_or(0, |until| self.reached.saturating_sub(until));
        if unsaved > BACKFILL_MARGIN_NS / 4 {
            let _ = runs.reach(self.reached);
        }
    }

    /// Appends the samples that are held back. During a backfill they are left to the next one.
    pub fn end(&mut self, bus: &Bus) {
        if !self.is_backfilling {
            self.sources.values_mut().for_each(|source| source.end(&self.context, bus));
        }
    }
}

/// One pass over a recording.
struct Backfill<'a> {
    context: &'a Context,
    runs: &'a Runs,
    inlets: Vec<Inlet>,
    /// The inlet of each writer of a topic, and how far its samples were in the log before.
    writers: HashMap<(String, Guid), (usize, Option<WriterProgress>)>,
}

impl Backfill<'_> {
    fn take(&mut self, topic: &Topic, samples: Vec<Sample>) -> Result<(), Error> {
        for sample in samples {
            let info = &sample.info;
            if is_bridge(&info.point) || self.runs.prefixes.contains(&info.writer.prefix()) {
                continue;
            }
            let (inlet, logged) = self.inlet_of(topic, info.writer)?;
            if !logged.is_some_and(|logged| logged.includes(info)) {
                self.inlets[inlet].offer(sample);
            }
        }
        self.inlets.iter_mut().try_for_each(|inlet| inlet.write(self.context))
    }

    fn inlet_of(
        &mut self,
        topic: &Topic,
        writer: Guid,
    ) -> Result<(usize, Option<WriterProgress>), Error> {
        let key = (topic.name.clone(), writer);
        if let Some(known) = self.writers.get(&key) {
            return Ok(*known);
        }
        let mut topic = topic.clone();
        // The recorded QoS may be that of a proxy.
        Origin::remove(&mut topic.qos);
        let (feed, logged) = feed_of_writer(self.context, &writer, topic, Witness::Recording)?;
        let inlet = Inlet::find_or_add(&mut self.inlets, feed);
        self.writers.insert(key, (inlet, logged));
        Ok((inlet, logged))
    }
}
