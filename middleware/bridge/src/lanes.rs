//! Routes the samples of other sites to the lanes of their topics.

use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use zenoh::sample::{Sample, SampleKind};

use crate::filter::Filter;
use crate::lane::Lane;
use crate::run::{BridgeStats, Bus};
use crate::signal::poll_until;
use crate::wire::{Header, feed_of, topic_of};

/// How long a reader may block a topic before a warning. Longer than a first sample waits for the topic's followers.
const BLOCKED_WARN_DELAY: Duration = Duration::from_secs(8);

pub struct Shared {
    pub site: String,
    /// Which start of this bridge.
    pub run: String,
    pub bus: Arc<Bus>,
    pub session: zenoh::Session,
    pub stats: BridgeStats,
    /// Topics and sites that were warned of.
    warned: Mutex<HashSet<(String, String)>>,
}

/// Bounded, since any program on zenoh can make up names.
const MAX_WARNINGS: usize = 4096;

impl Shared {
    pub fn new(
        (site, run): (&str, &str),
        bus: &Arc<Bus>,
        session: &zenoh::Session,
        stats: &BridgeStats,
    ) -> Arc<Self> {
        Arc::new(Self {
            site: site.to_owned(),
            run: run.to_owned(),
            bus: bus.clone(),
            session: session.clone(),
            stats: stats.clone(),
            warned: Mutex::default(),
        })
    }

    /// Counts a sample that cannot be accepted.
    pub fn refuse(&self, topic: &str, site: &str, why: &dyn Display) {
        self.stats.refused.fetch_add(1, Ordering::Relaxed);
        if self.should_warn(topic, site) {
            tracing::warn!("samples of topic {topic:?} of site {site:?} are refused: {why}");
        }
    }

    /// Counts samples that their site dropped before it could send them.
    pub fn miss(&self, topic: &str, site: &str, samples: u64) {
        self.stats.missed.fetch_add(samples, Ordering::Relaxed);
        if self.should_warn(topic, site) {
            tracing::warn!(
                "{samples} samples of topic {topic:?} of site {site:?} did not arrive: the link was down for \
                 too long, or is too slow for a BEST_EFFORT topic; further ones are only counted"
            );
        }
    }

    fn should_warn(&self, topic: &str, site: &str) -> bool {
        let mut warned = self.warned.lock();
        warned.len() < MAX_WARNINGS && warned.insert((topic.to_owned(), site.to_owned()))
    }
}

pub struct Lanes {
    shared: Arc<Shared>,
    filter: Filter,
    lanes: Mutex<HashMap<String, Arc<Lane>>>,
}

impl Lanes {
    pub fn new(shared: Arc<Shared>, filter: Filter) -> Self {
        Self { shared, filter, lanes: Mutex::default() }
    }

    /// The token of a topic has come or gone.
    pub fn offer(&self, token: &Sample) {
        let Some((site, run, topic)) = feed_of(token.key_expr().as_str()) else { return };
        if let Some(lane) = self.lane(site, &topic) {
            lane.offer(site, run, token.kind() == SampleKind::Put);
        }
    }

    /// A program, or a bridge of an older release, has put an unsolicited sample.
    pub fn put(&self, sample: &Sample) {
        let Some((site, topic)) = topic_of(sample.key_expr().as_str()) else { return };
        let Some(lane) = self.lane(site, &topic) else { return };
        let attachment = sample.attachment().map(|bytes| bytes.to_bytes()).unwrap_or_default();
        match Header::parse(&attachment) {
            Ok(header) => {
                if !lane.put(site, header, sample.payload().to_bytes().into_owned()) {
                    let why = "they arrive faster than local readers take them, and there is no backpressure";
                    self.shared.refuse(&topic, site, &why);
                }
            }
            Err(error) => self.shared.refuse(&topic, site, &error),
        }
    }

    /// The topic's lane, if it crosses.
    fn lane(&self, site: &str, topic: &str) -> Option<Arc<Lane>> {
        if site == self.shared.site || !self.filter.passes(topic) {
            return None;
        }
        let mut lanes = self.lanes.lock();
        let lane = lanes.entry(topic.to_owned()).or_insert_with(|| Lane::open(topic, &self.shared));
        Some(lane.clone())
    }

    /// Records the topics that a reader blocks, and warns of new ones.
    pub fn review(&self) {
        let lanes = self.lanes.lock();
        let waits = lanes
            .iter()
            .filter(|(_, lane)| lane.held().is_some_and(|time| time > BLOCKED_WARN_DELAY));
        let held: Vec<String> = waits.map(|(topic, _)| topic.clone()).collect();
        drop(lanes);
        let mut known = self.shared.stats.held.lock();
        for topic in held.iter().filter(|topic| !known.contains(topic)) {
            tracing::warn!(
                "topic {topic:?} of other sites waits for a RELIABLE reader here that takes nothing; other \
                 topics continue"
            );
        }
        *known = held;
    }

    /// Writes what was received, for at most `limit`, and warns of the rest.
    pub fn close(&self, limit: Duration) {
        let lanes: Vec<_> = self.lanes.lock().values().cloned().collect();
        lanes.iter().for_each(|lane| lane.close());
        poll_until(limit, || lanes.iter().all(|lane| lane.left().is_none()));
        let left: usize = lanes.iter().filter_map(|lane| lane.left()).sum();
        if left > 0 {
            tracing::warn!(
                "{left} samples of other sites were not written: readers did not take them within {limit:?} of \
                 the end"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::Instant;

    use tidewire_bus::RawTopic;
    use tidewire_qos::{History, Qos, ResourceLimits};

    use super::*;
    use crate::BridgeOptions;
    use crate::testing::{bus, header};

    const PAYLOAD: &[u8] = &[0, 1, 0, 0, 1, 2, 3, 4];
    const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

    fn lanes() -> Lanes {
        use zenoh::Wait;
        let session = zenoh::open(BridgeOptions::default().zenoh().unwrap()).wait().unwrap();
        let shared = Shared::new(("here", "1"), &bus(), &session, &BridgeStats::default());
        Lanes::new(shared, Filter::new(&["*".into()], &[]).unwrap())
    }

    fn put(lanes: &Lanes, topic: &str, header: Header) -> bool {
        lanes.lane("there", topic).unwrap().put("there", header, PAYLOAD.to_vec())
    }

    fn received(lanes: &Lanes) -> u64 {
        lanes.shared.stats.received.load(Ordering::Relaxed)
    }

    #[test]
    fn writing_ends_while_others_keep_sending() {
        let lanes = lanes();
        let ended = std::sync::atomic::AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| {
                let begun = Instant::now();
                for sequence in 1.. {
                    if ended.load(Ordering::Relaxed) {
                        return;
                    }
                    put(&lanes, "topic", Header { sequence, ..header() });
                    assert!(begun.elapsed() < Duration::from_secs(60), "writing does not end");
                }
            });
            while received(&lanes) == 0 {
                thread::sleep(Duration::from_millis(1));
            }
            lanes.close(Duration::from_secs(60));
            ended.store(true, Ordering::Relaxed);
        });
    }

    #[test]
    fn what_was_received_before_the_end_is_written() {
        let lanes = lanes();
        for sequence in 1..=16 {
            assert!(put(&lanes, "topic", Header { sequence, ..header() }));
        }
        lanes.close(Duration::from_secs(60));
        assert_eq!(received(&lanes), 16);
    }

    #[test]
    fn a_reader_that_takes_nothing_holds_up_neither_other_topics_nor_the_end() {
        let lanes = lanes();
        let one = ResourceLimits { max_samples: Some(1), ..ResourceLimits::default() };
        let full = Qos { history: History::KeepAll, resource_limits: one, ..Qos::reliable() };
        let raw = RawTopic::new("held", "T", true);
        let reader = lanes.shared.bus.participant.raw_reader(&raw, &full).unwrap();
        const MANY: u64 = 5000;
        for sequence in 1..=MANY {
            put(&lanes, "held", Header { sequence, ..header() });
            put(&lanes, "free", Header { sequence, writer: [2; 16], ..header() });
        }
        while lanes.shared.stats.written.lock().get("free") != Some(&MANY) {
            thread::sleep(Duration::from_millis(1));
        }
        lanes.close(CLOSE_TIMEOUT);
        let written = lanes.shared.stats.written.lock().clone();
        assert!(written["held"] < MANY, "{written:?}");
        // It resumes where it stopped.
        for _ in 0..MANY {
            assert!(reader.recv_timeout(Duration::from_secs(20)).unwrap().is_some());
        }
    }
}
