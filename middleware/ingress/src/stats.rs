//! The counters of an ingress, by topic, endpoint and broker.
//!
//! The `…Stats` types and [`TopicCount`] are live, and any thread may read them while the ingress
//! runs. A `…Report` is a copy at one moment, as `--json` prints it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::Serialize;

use crate::mqtt::{BrokerReport, BrokerStats};
use crate::{Reason, Reject};

/// This many of the first rejections for each reason become the endpoint's `last_problem`.
const FIRST_PROBLEMS_SHOWN: u64 = 16;

/// After those only one in this many does, so that a flood costs no copy for every packet.
const PROBLEM_SAMPLING_INTERVAL: u64 = 1024;

/// Counts of a whole ingress.
#[derive(Debug, Default)]
pub struct IngressStats {
    ready: AtomicBool,
    topics: Mutex<BTreeMap<String, Arc<TopicCount>>>,
    endpoints: Mutex<Vec<Arc<EndpointStats>>>,
    brokers: Mutex<Vec<Arc<BrokerStats>>>,
}

/// Counts of one topic.
#[derive(Debug, Default)]
pub struct TopicCount {
    /// Samples the bus took.
    pub written: AtomicU64,
    /// Samples the bus refused.
    pub refused: AtomicU64,
    /// Samples written without a reader. A topic has up to two writers, for XCDR1 and XCDR2.
    unread: [AtomicU64; 2],
    /// Samples that were not passed to a writer, because it had no reader.
    pub(crate) withheld: AtomicU64,
}

impl TopicCount {
    /// Samples written while no reader was matched.
    pub fn unread(&self) -> u64 {
        self.unread.iter().map(read).sum::<u64>() + read(&self.withheld)
    }

    pub(crate) fn set_unread(&self, writer_index: usize, count: u64) {
        self.unread[writer_index].store(count, Ordering::Relaxed);
    }
}

/// Counts of one endpoint.
#[derive(Debug, Default)]
pub struct EndpointStats {
    name: String,
    /// UDP: the description of the receive method.
    rung: Mutex<String>,
    /// Clients connected so far.
    pub connections: AtomicU64,
    /// Frames, lines or (where they held none) datagrams that came.
    pub received: AtomicU64,
    /// The total size of what `received` counts.
    pub bytes: AtomicU64,
    /// Datagrams that came (UDP).
    pub datagrams: AtomicU64,
    /// Datagrams the kernel dropped because we were too slow (UDP).
    pub dropped_by_kernel: AtomicU64,
    /// Datagrams dropped by `max_rate` (UDP).
    pub over_rate: AtomicU64,
    /// Datagrams from addresses that are not in `sources` (UDP).
    pub foreign: AtomicU64,
    /// Replies a client was too slow to read (Unix).
    pub replies_dropped: AtomicU64,
    /// The rejections for each reason, in the order of [`Reason::ALL`].
    rejected: [AtomicU64; Reason::ALL.len()],
    last_problem: Mutex<String>,
}

/// The counts of one endpoint at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct EndpointReport {
    /// The endpoint as given.
    pub endpoint: String,
    /// UDP: the receive method, and why no faster one is used.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub rung: String,
    /// Unix: clients so far.
    pub connections: u64,
    /// Frames or lines.
    pub received: u64,
    /// The total size of what `received` counts.
    pub bytes: u64,
    /// UDP datagrams.
    pub datagrams: u64,
    /// Dropped by the kernel because the ingress was too slow.
    pub dropped_by_kernel: u64,
    /// Dropped for the rate limit.
    pub over_rate: u64,
    /// Dropped for their source.
    pub foreign: u64,
    /// Replies not read in time.
    pub replies_dropped: u64,
    /// Refused frames, lines and clients by reason; zeros are left out.
    pub rejected: BTreeMap<&'static str, u64>,
    /// The message of the last rejection.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub last_problem: String,
}

impl IngressStats {
    /// Whether every endpoint listens.
    pub fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Acquire)
    }

    pub(crate) fn set_ready(&self) {
        self.ready.store(true, Ordering::Release);
    }

    /// Includes a topic's counter in the reports. Only accepted topics are added, because clients
    /// can send unlimited names.
    pub(crate) fn add_topic(&self, topic: &str, count: Arc<TopicCount>) {
        self.topics.lock().insert(topic.to_owned(), count);
    }

    pub(crate) fn add_endpoint(&self, name: String) -> Arc<EndpointStats> {
        let stats = Arc::new(EndpointStats { name, ..EndpointStats::default() });
        self.endpoints.lock().push(stats.clone());
        stats
    }

    /// Creates the counters of a broker, which is also listed as an endpoint.
    pub(crate) fn add_broker(&self, name: String) -> Arc<BrokerStats> {
        let stats = Arc::new(BrokerStats::new(name.clone(), self.add_endpoint(name)));
        self.brokers.lock().push(stats.clone());
        stats
    }

    /// Whether the first attempt to subscribe is over at every broker.
    pub(crate) fn have_brokers_tried(&self) -> bool {
        self.brokers.lock().iter().all(|broker| broker.has_tried())
    }

    /// The state of every MQTT broker, in the order they were given.
    pub fn brokers(&self) -> Vec<BrokerReport> {
        self.brokers.lock().iter().map(|broker| broker.report()).collect()
    }

    /// Returns the counter of a topic, which sockets and brokers share. For an unknown topic it is
    /// a new one, which is not reported before [`Self::add_topic`].
    pub(crate) fn count_of(&self, topic: &str) -> Arc<TopicCount> {
        self.topics.lock().get(topic).cloned().unwrap_or_default()
    }

    /// Returns for each topic its name, the samples written and the samples refused by the bus.
    pub fn topics(&self) -> Vec<(String, u64, u64)> {
        let topics = self.topics.lock();
        topics
            .iter()
            .map(|(name, count)| (name.clone(), read(&count.written), read(&count.refused)))
            .collect()
    }

    /// The counter of every topic, by name.
    pub fn counts(&self) -> BTreeMap<String, Arc<TopicCount>> {
        self.topics.lock().clone()
    }

    /// Every endpoint's counts, in the order they were given.
    pub fn endpoints(&self) -> Vec<EndpointReport> {
        self.endpoints.lock().iter().map(|endpoint| endpoint.report()).collect()
    }
}

impl EndpointStats {
    pub(crate) fn add(counter: &AtomicU64, amount: u64) {
        counter.fetch_add(amount, Ordering::Relaxed);
    }

    pub(crate) fn set_receive_method(&self, description: String) {
        *self.rung.lock() = description;
    }

    fn rejected_for(&self, reason: Reason) -> &AtomicU64 {
        // The numbers of the reasons begin at 1.
        &self.rejected[reason as usize - 1]
    }

    /// Counts a refusal; the first of each reason is logged, the rest are only counted.
    pub(crate) fn reject(&self, reject: &Reject, from: &dyn std::fmt::Display) {
        let earlier = self.rejected_for(reject.reason).fetch_add(1, Ordering::Relaxed);
        if earlier == 0 {
            tracing::warn!(
                endpoint = self.name, reason = reject.reason.name(), %from,
                "refused: {}; further ones of this kind are only counted", reject.text
            );
        }
        if earlier < FIRST_PROBLEMS_SHOWN || earlier.is_multiple_of(PROBLEM_SAMPLING_INTERVAL) {
            *self.last_problem.lock() = reject.to_string();
        }
    }

    /// The counts now.
    pub fn report(&self) -> EndpointReport {
        let rejected = Reason::ALL
            .into_iter()
            .map(|reason| (reason.name(), read(self.rejected_for(reason))))
            .filter(|(_, count)| *count > 0);
        EndpointReport {
            endpoint: self.name.clone(),
            rung: self.rung.lock().clone(),
            connections: read(&self.connections),
            received: read(&self.received),
            bytes: read(&self.bytes),
            datagrams: read(&self.datagrams),
            dropped_by_kernel: read(&self.dropped_by_kernel),
            over_rate: read(&self.over_rate),
            foreign: read(&self.foreign),
            replies_dropped: read(&self.replies_dropped),
            rejected: rejected.collect(),
            last_problem: self.last_problem.lock().clone(),
        }
    }
}

fn read(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}
