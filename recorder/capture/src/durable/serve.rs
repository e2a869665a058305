//! The durability service's thread: caches the samples that the recorder feeds it, and sends them
//! to readers that join late.
//!
//! A late reader gets only the samples of writers that it would have matched. So each sample is
//! cached with its writer's *offer*, the QoS that the writer has announced in discovery.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{DurabilityService, HistoryRequest, Participant, now_ns};
use tidewire_idl::Guid;
use tidewire_qos::policy::{Durability, DurabilityService as ServicePolicy, History};
use tidewire_qos::{Profile, Qos};
use tidewire_store::StoreReader;

use super::DurableSample;
use super::cache::DurableCache;
use super::restore::restore;
use crate::options::DurableOptions;
use crate::stats::DurableStats;

/// How often the service checks for new readers.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How often expired samples are evicted.
const SWEEP_INTERVAL: Duration = Duration::from_millis(500);

/// A new participant has found all writers after this long. Until then, a sweep would take them for
/// gone.
const REDISCOVERY_TIME: Duration = Duration::from_secs(10);

/// After this many samples in a row the thread sweeps, if that is due, and updates its counters.
const MAX_SAMPLES_PER_POLL: usize = 1024;

struct ServedTopic {
    type_name: String,
    cache: DurableCache,
    /// The offer of the topic's first durable writer. It stands in for those of unknown writers.
    default_offer: Arc<Qos>,
    /// Whether the cache was filled from the recording, and so has seen all that writers may send
    /// again.
    is_restored: bool,
}

/// The state of the channel from the recorder after a poll.
#[derive(PartialEq, Eq)]
enum FeedState {
    Drained,
    Backlogged,
    Closed,
}

pub(super) struct DurabilityWorker {
    participant: Participant,
    service: DurabilityService,
    options: DurableOptions,
    profile: Option<Profile>,
    topics: HashMap<String, ServedTopic>,
    writer_offers: HashMap<Guid, Arc<Qos>>,
    last_discovery: Option<Instant>,
    stats: Arc<Mutex<DurableStats>>,
}

impl DurabilityWorker {
    pub fn new(
        participant: Participant,
        service: DurabilityService,
        options: DurableOptions,
        profile: Option<Profile>,
        stats: Arc<Mutex<DurableStats>>,
    ) -> Self {
        Self {
            participant,
            service,
            options,
            profile,
            topics: HashMap::new(),
            writer_offers: HashMap::new(),
            last_discovery: None,
            stats,
        }
    }

    /// Runs until the recorder drops the sender of `feed`.
    pub fn run(mut self, recording: &StoreReader, feed: &Receiver<DurableSample>) {
        self.restore(recording);

        let mut sweep_due = Instant::now() + SWEEP_INTERVAL;
        loop {
            if self.follow_recorder() {
                sweep_due = Instant::now() + REDISCOVERY_TIME;
            }
            let feed_state = self.poll_feed(feed);
            if feed_state == FeedState::Closed {
                return;
            }

            if Instant::now() >= sweep_due {
                self.sweep();
                sweep_due = Instant::now() + SWEEP_INTERVAL;
            }

            // Requests wait for the backlog, so that a reader receives everything that was recorded
            // before it was discovered.
            if feed_state == FeedState::Drained {
                for request in &self.service.requests() {
                    self.answer(request);
                }
            }

            self.stats.lock().kept =
                self.topics.values().map(|topic| topic.cache.len() as u64).sum();
        }
    }

    /// Moves the service with the recorder to a later network. Returns whether it did.
    fn follow_recorder(&mut self) -> bool {
        if !self.participant.follow_successor() {
            return false;
        }
        match DurabilityService::new(&self.participant) {
            Ok(service) => self.service = service,
            Err(error) => tracing::warn!(%error, "late readers on the new network get no history"),
        }
        true
    }

    /// Caches the samples that have arrived. It waits only for the first one.
    fn poll_feed(&mut self, feed: &Receiver<DurableSample>) -> FeedState {
        let mut timeout = POLL_INTERVAL;
        for _ in 0..MAX_SAMPLES_PER_POLL {
            match feed.recv_timeout(timeout) {
                Ok(sample) => self.keep(sample),
                Err(RecvTimeoutError::Timeout) => return FeedState::Drained,
                Err(RecvTimeoutError::Disconnected) => return FeedState::Closed,
            }
            timeout = Duration::ZERO;
        }
        FeedState::Backlogged
    }

    /// Fills the caches of the PERSISTENT topics from the recording.
    fn restore(&mut self, recording: &StoreReader) {
        let restored = restore(recording, |meta, qos, sample| {
            let served = self.topics.entry(meta.name.clone()).or_insert_with(|| {
                let knows_instances = !meta.keyed || meta.descriptor.is_some();
                let policy = service_policy(&self.options, self.profile.as_ref(), &meta.name, qos);
                ServedTopic {
                    type_name: meta.type_name.clone(),
                    cache: DurableCache::new(knows_instances, policy),
                    default_offer: Arc::new(qos.clone()),
                    is_restored: true,
                }
            });
            served.cache.keep(sample, &served.default_offer);
        });

        match restored {
            Ok(0) => {}
            Ok(samples) => tracing::info!(samples, "PERSISTENT topics read from the recording"),
            Err(error) => tracing::error!(
                %error,
                "not all of the PERSISTENT topics could be read from the recording: late joiners get incomplete history; see `tidewire verify`"
            ),
        }
    }

    /// Caches a sample if its writer offers TRANSIENT or PERSISTENT.
    fn keep(&mut self, DurableSample { topic, sample, is_repeated }: DurableSample) {
        self.discover_if_unknown(&sample.info.writer);

        let served = self.topics.entry(topic.name.clone()).or_insert_with(|| {
            let policy =
                service_policy(&self.options, self.profile.as_ref(), &topic.name, &topic.offered);
            ServedTopic {
                type_name: topic.type_name.clone(),
                cache: DurableCache::new(topic.knows_instances, policy),
                default_offer: topic.offered.clone(),
                is_restored: false,
            }
        });
        // An offer that equals the default shares its `Arc`, so that a reader is matched against it
        // once.
        let offer = match self.writer_offers.get(&sample.info.writer) {
            Some(offer) if **offer != *served.default_offer => offer,
            _ => &served.default_offer,
        };

        let was_restored = is_repeated && served.is_restored;
        if offer.durability > Durability::TransientLocal && !was_restored {
            served.cache.keep(sample, offer);
        }
    }

    fn discover_if_unknown(&mut self, writer: &Guid) {
        if self.writer_offers.contains_key(writer) {
            return;
        }
        // A writer that has left stays unknown, and may have many samples. So not each of them
        // causes a search.
        if self.last_discovery.is_none_or(|last| last.elapsed() >= POLL_INTERVAL) {
            self.discover();
        }
    }

    /// Records the QoS of the present writers, and returns them.
    fn discover(&mut self) -> HashSet<Guid> {
        self.last_discovery = Some(Instant::now());
        let writers = self.participant.topics().into_iter().flat_map(|topic| topic.writers);
        let mut present = HashSet::new();
        for writer in writers {
            present.insert(writer.guid);
            self.writer_offers.entry(writer.guid).or_insert_with(|| Arc::new(writer.qos));
        }
        present
    }

    /// Evicts expired samples and ended instances from all caches.
    fn sweep(&mut self) {
        let present = self.discover();
        // Discovery lists a dead writer until its lease expires. If it ran on this host, the
        // participant knows sooner.
        let is_there =
            |writer: &Guid| present.contains(writer) && self.participant.is_there(writer);
        let now = now_ns();
        for topic in self.topics.values_mut() {
            topic.cache.sweep(now, is_there);
        }

        // Entries hold their writers' QoS, so departed writers can be forgotten.
        self.writer_offers.retain(|writer, _| present.contains(writer));
    }

    /// Sends a late reader its history, which is empty if the service has no such topic and type.
    fn answer(&self, request: &HistoryRequest) {
        let history = match self.topics.get(request.topic.as_str()) {
            Some(topic) if topic.type_name == request.type_name => {
                topic.cache.history(&request.qos, now_ns())
            }
            _ => Vec::new(),
        };

        let samples = history.len() as u64;
        match self.service.answer(request, history) {
            Ok(()) => {
                tracing::debug!(topic = request.topic, samples, "a late reader was served");
                let mut stats = self.stats.lock();
                stats.answered += 1;
                stats.served += samples;
            }
            Err(error) => {
                tracing::warn!(topic = request.topic, %error, "a late reader gets no history yet");
            }
        }
    }
}

/// The DURABILITY_SERVICE policy of a topic.
///
/// RustDDS announces none, so it can be configured. The first of these that differs from the
/// default applies: the profile's policy, the writer's, and the depth in the options.
fn service_policy(
    options: &DurableOptions,
    profile: Option<&Profile>,
    topic: &str,
    offered: &Qos,
) -> ServicePolicy {
    let default = Qos::default_writer().durability_service;
    if let Some(profile) = profile {
        let configured = profile.writer_qos(topic).durability_service;
        if configured != default {
            return configured;
        }
    }

    match options.depth {
        Some(depth) if offered.durability_service == default => {
            ServicePolicy { history: History::KeepLast(depth.max(1)), ..default }
        }
        _ => offered.durability_service,
    }
}
