//! Reads the topics that leave this site from the bus, and appends their samples to the logs.
//!
//! The bridge's main thread drives the [`Intake`]: [`Intake::discover`] gives each topic that has
//! local writers a source, and [`Intake::drain`] lets the sources take turns at appending. With a
//! log on disk, the intake also saves until when it has read the bus, so that the next run can
//! *backfill* the gap from a recording.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{EndpointInfo, TopicInfo, now_ns};
use tidewire_idl::Guid;
use tidewire_qos::names::ros_topic;

use super::Bus;
use super::backfill::{Backfill, Past, Runs};
use super::ros::RosDiscovery;
use super::source::{TopicSource, is_forwardable};
use crate::Error;
use crate::context::BridgeContext;

/// How far a sample's source time may lie before the last time that the bridge is known to have
/// read the bus.
const BACKFILL_MARGIN_NS: i64 = 60_000_000_000;

/// How often that time is saved.
const PROGRESS_INTERVAL_NS: i64 = BACKFILL_MARGIN_NS / 4;

/// How long the writers of the last run stay listed while discovery has yet to find them again.
const REDISCOVERY_TIME: Duration = Duration::from_secs(15);

/// How often the intake looks at samples that it holds back, and at a log in memory that is full.
const HOLDING_POLL: Duration = Duration::from_millis(10);
const BLOCKED_POLL: Duration = Duration::from_millis(1);

const ACTIVITY: &str = "samples of this site cannot be stored, so their writers are blocked";

pub struct Intake {
    context: Arc<BridgeContext>,
    /// `None` if the log is in memory.
    runs: Option<Runs>,
    /// The source of each topic, by name.
    sources: HashMap<String, TopicSource>,
    ros: RosDiscovery,
    /// While this is set, live samples are held, so that they do not get ahead of the backfill.
    pub is_backfilling: bool,
    first_discovery: Option<Instant>,
    /// When the logs last had every received sample, in ns since 1970.
    caught_up_at: i64,
    /// [`Self::samples_taken`] when that time was last saved.
    taken_at_last_save: u64,
}

impl Intake {
    pub fn new(context: &Arc<BridgeContext>) -> Result<Self, Error> {
        Ok(Self {
            context: context.clone(),
            runs: context.store.dir().map(Runs::load).transpose()?,
            sources: HashMap::new(),
            ros: RosDiscovery::default(),
            is_backfilling: false,
            first_discovery: None,
            caught_up_at: 0,
            taken_at_last_save: 0,
        })
    }

    /// Saves the bridge's own participants, since a later backfill must not take the samples that
    /// they have published.
    pub fn remember_participants(&mut self, bus: &Bus) -> Result<(), Error> {
        let Some(runs) = &mut self.runs else { return Ok(()) };
        for prefix in bus.prefixes() {
            if !runs.prefixes.contains(&prefix) {
                runs.add_participant(prefix)?;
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

        let mut backfill = Backfill::new(context, runs);
        let mut outcome = Ok(());
        let read = past.since(
            until.saturating_sub(BACKFILL_MARGIN_NS),
            &|topic| context.routes.outwards().passes(topic),
            &mut |topic, samples| {
                outcome = backfill.append(topic, samples);
                outcome.is_ok() && !stop.load(Ordering::Relaxed)
            },
        );
        outcome?;
        backfill.finish()?;

        match read {
            Err(error) => tracing::warn!(
                "what was written while the bridge did not run cannot be backfilled: {error}"
            ),
            Ok(()) if !stop.load(Ordering::Relaxed) => runs.until = Some(begun),
            // An interrupted backfill is repeated by the next run.
            Ok(()) => {}
        }
        Ok(())
    }

    /// Follows the writers of each topic that leaves this site.
    pub fn discover(&mut self, bus: &Bus, topics: &[TopicInfo]) {
        let mut listed: HashMap<&str, Vec<&EndpointInfo>> = HashMap::new();
        for topic in
            topics.iter().filter(|topic| self.context.routes.outwards().passes(&topic.name))
        {
            let is_local = |writer: &&EndpointInfo| {
                is_forwardable(bus, &writer.guid, &writer.participant_name)
            };
            let writers: Vec<_> = topic.writers.iter().filter(is_local).collect();
            if !writers.is_empty() {
                self.sources.entry(topic.name.clone()).or_insert_with(|| {
                    let rule = self.context.routes.own_rule(&topic.name);
                    TopicSource::new(&topic.name, rule.never_block)
                });
                listed.insert(&topic.name, writers);
            }
        }

        if self.sources.keys().any(|topic| ros_topic(topic).is_some()) {
            let graph = self.ros.graph.take(&bus.participant, topics);
            self.context.report("the nodes of ROS 2 cannot be discovered", graph);
        }

        for (topic, source) in &mut self.sources {
            let writers = listed.get(topic.as_str()).map(Vec::as_slice).unwrap_or_default();
            source.discover(bus, &mut self.ros, writers);
        }
        self.unlist_gone_writers();
    }

    /// How many topics have had a writer in this run.
    pub fn topic_count(&self) -> usize {
        self.sources.len()
    }

    /// Removes those writers from the lists of this site's feeds that have left, or have moved to
    /// another feed.
    fn unlist_gone_writers(&mut self) {
        let store = &self.context.store;
        let first_discovery = self.first_discovery.get_or_insert_with(Instant::now);
        let may_be_rediscovered = first_discovery.elapsed() < REDISCOVERY_TIME;

        for feed in store.feeds().iter().filter(|feed| feed.is_own) {
            let source = self.sources.get(&feed.meta.topic.name);
            let is_alive = |guid: [u8; 16]| {
                let in_this_run =
                    source.and_then(|source| source.is_alive_in(&Guid(guid), &feed.key));
                in_this_run.unwrap_or(may_be_rediscovered)
            };

            let listed = feed.writers();
            if !listed.writers.iter().all(|writer| is_alive(writer.guid)) {
                let alive = listed.writers.iter().filter(|writer| is_alive(writer.guid));
                feed.set_writers(listed.followed_by(store.id, alive.cloned().collect()));
                feed.senders.raise();
            }
        }
    }

    /// Appends received samples to the logs. True if a topic has used up its turn: there may be
    /// more.
    pub fn drain(&mut self, bus: &Bus) -> bool {
        let now = now_ns();
        let mut may_have_more = false;
        let mut outcome = Ok(());
        for source in self.sources.values_mut() {
            match source.drain(&self.context, bus, self.is_backfilling) {
                Ok(has_more) => may_have_more |= has_more,
                Err(error) => outcome = Err(error),
            }
        }

        let is_stored = self.context.report(ACTIVITY, outcome).is_some();
        if is_stored && !may_have_more && !self.is_backfilling {
            self.caught_up_at = now;
        }
        may_have_more
    }

    /// Whether [`Self::discover`] may soon learn more of a writer, although the bus does not change.
    pub fn awaits_discovery(&self) -> bool {
        let holds_samples =
            !self.is_backfilling && self.sources.values().any(TopicSource::is_waiting);
        holds_samples || self.ros.expects_news()
    }

    /// Whether some topic is not read because its log has no space.
    pub fn is_blocked(&self) -> bool {
        self.sources.values().any(|source| source.is_blocked)
    }

    /// When to call [`Self::drain`] again. `None` if only a new sample gives it work.
    pub fn poll_interval(&self) -> Option<Duration> {
        if self.is_blocked() {
            Some(BLOCKED_POLL)
        } else if self.is_backfilling || self.sources.values().any(TopicSource::has_timers) {
            Some(HOLDING_POLL)
        } else {
            None
        }
    }

    /// Periodically saves how far the bus was read. If that fails, the next backfill only reads
    /// more of the recording.
    pub fn save_progress(&mut self, bus: &Bus) {
        let _ = self.remember_participants(bus);
        let Some(runs) = &mut self.runs else { return };
        let unsaved = runs.until.map_or(0, |until| self.caught_up_at.saturating_sub(until));
        if unsaved <= PROGRESS_INTERVAL_NS {
            return;
        }
        // An idle bridge writes nothing. The next backfill finds no samples in that time.
        let taken = Self::samples_taken(&self.context);
        if taken == self.taken_at_last_save {
            runs.until = Some(self.caught_up_at);
        } else if runs.save_until(self.caught_up_at).is_ok() {
            self.taken_at_last_save = taken;
        }
    }

    /// A count that grows with each sample of this site, whether it is logged or left out.
    fn samples_taken(context: &BridgeContext) -> u64 {
        let mut taken = 0;
        for feed in context.store.feeds().iter().filter(|feed| feed.is_own) {
            taken += feed.log.next_index();
            taken += feed.thinned.load(Ordering::Relaxed);
            taken += feed.undemanded.load(Ordering::Relaxed);
        }
        taken
    }

    /// Appends the samples that are held back. During a backfill they are left to the next one.
    pub fn finish(&mut self, bus: &Bus) {
        if !self.is_backfilling {
            for source in self.sources.values_mut() {
                source.finish(&self.context, bus);
            }
            // An idle time was not saved, and the next run may send further topics.
            if let Some(runs) = &mut self.runs
                && let Some(until) = runs.until
            {
                let _ = runs.save_until(until);
            }
        }
    }
}
