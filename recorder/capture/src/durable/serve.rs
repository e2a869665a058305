//! The service's thread: caches samples and serves late joiners.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{DurabilityService as Service, HistoryRequest, Participant, now_ns};
use tidewire_idl::{Guid, Sample};
use tidewire_qos::policy::{Durability, DurabilityService, History};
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

const MAX_SAMPLES_PER_POLL: usize = 1024;

struct Topic {
    type_name: String,
    kept: DurableCache,
    offered: Arc<Qos>,
    /// Whether it was restored from the recording, with all that writers may send again.
    restored: bool,
}

pub(super) struct DurabilityWorker {
    participant: Participant,
    service: Service,
    options: DurableOptions,
    profile: Option<Profile>,
    topics: HashMap<String, Topic>,
    offers: HashMap<Guid, Arc<Qos>>,
    last_discovery: Option<Instant>,
    stats: Arc<Mutex<DurableStats>>,
}

impl DurabilityWorker {
    pub fn new(
        participant: Participant,
        service: Service,
        options: DurableOptions,
        profile: Option<Profile>,
        stats: &Arc<Mutex<DurableStats>>,
    ) -> Self {
        let (topics, offers) = (HashMap::new(), HashMap::new());
        let (last_discovery, stats) = (None, stats.clone());
        Self { participant, service, options, profile, topics, offers, last_discovery, stats }
    }

    /// Runs until the recorder drops the sender.
    pub fn run(mut self, past: &StoreReader, fed: &Receiver<DurableSample>) {
        self.restore(past);
        let mut sweep = Instant::now();
        loop {
            let mut round = 0;
            loop {
                match fed.recv_timeout(if round == 0 { POLL_INTERVAL } else { Duration::ZERO }) {
                    Ok(fed) => self.take(fed),
                    Err(RecvTimeoutError::Timeout) => break,
                    Err(RecvTimeoutError::Disconnected) => return,
                }
                round += 1;
                if round == MAX_SAMPLES_PER_POLL {
                    break;
                }
            }
            if sweep.elapsed() >= SWEEP_INTERVAL {
                self.sweep();
                sweep = Instant::now();
            }
            // A reader receives everything that was recorded before it was discovered.
            if round < MAX_SAMPLES_PER_POLL {
                self.service.requests().iter().for_each(|request| self.serve_readers(request));
            }
            self.stats.lock().kept = self.topics.values().map(|t| t.kept.len() as u64).sum();
        }
    }

    fn restore(&mut self, past: &StoreReader) {
        let restored = restore(past, |meta, qos, sample| {
            let has_instances = !meta.keyed || meta.descriptor.is_some();
            let topic = self.topics.entry(meta.name.clone()).or_insert_with(|| Topic {
                type_name: meta.type_name.clone(),
                kept: DurableCache::new(
                    has_instances,
                    service_qos(&self.options, &self.profile, &meta.name, qos),
                ),
                offered: Arc::new(qos.clone()),
                restored: true,
            });
            topic.kept.keep(sample, &topic.offered);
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

    fn take(&mut self, fed: DurableSample) {
        let DurableSample { topic: of, sample, again } = fed;
        // There may be many samples of writers that have already left.
        if !self.offers.contains_key(&sample.info.writer)
            && self
                .last_discovery
                .is_none_or(|last_discovery| last_discovery.elapsed() >= POLL_INTERVAL)
        {
            self.discover();
        }
        let (options, profile) = (&self.options, &self.profile);
        let topic = self.topics.entry(of.name.clone()).or_insert_with(|| Topic {
            type_name: of.type_name.clone(),
            kept: DurableCache::new(
                of.has_instances,
                service_qos(options, profile, &of.name, &of.offered),
            ),
            offered: of.offered.clone(),
            restored: false,
        });
        let offered = match self.offers.get(&sample.info.writer) {
            // Equal offers share one `Arc`, so that a reader is matched against it once.
            Some(offered) if **offered != *topic.offered => offered.clone(),
            _ => topic.offered.clone(),
        };
        if offered.durability > Durability::TransientLocal && !(again && topic.restored) {
            topic.kept.keep(sample, &offered);
        }
    }

    /// Records the QoS of the present writers, and returns them.
    fn discover(&mut self) -> HashSet<Guid> {
        self.last_discovery = Some(Instant::now());
        let writers = self.participant.topics().into_iter().flat_map(|topic| topic.writers);
        let mut present = HashSet::new();
        for writer in writers {
            present.insert(writer.guid);
            self.offers.entry(writer.guid).or_insert_with(|| Arc::new(writer.qos));
        }
        present
    }

    fn sweep(&mut self) {
        let present = self.discover();
        let is_there =
            |writer: &Guid| present.contains(writer) && self.participant.is_there(writer);
        let now = now_ns();
        for topic in self.topics.values_mut() {
            topic.kept.sweep(now, is_there);
        }
        // Entries hold their writers' QoS, so departed writers can be forgotten.
        self.offers.retain(|writer, _| present.contains(writer));
    }

    fn serve_readers(&self, request: &HistoryRequest) {
        let topic = self.topics.get(request.topic.as_str());
        let topic = topic.filter(|topic| topic.type_name == request.type_name);
        let history = topic.map(|topic| topic.kept.history(&request.qos, now_ns()));
        let history: Vec<(Sample, i64)> = history.unwrap_or_default();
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

/// The DURABILITY_SERVICE of a topic. RustDDS announces none: a profile's applies, and then the configured depth.
fn service_qos(
    options: &DurableOptions,
    profile: &Option<Profile>,
    topic: &str,
    offered: &Qos,
) -> DurabilityService {
    let default = Qos::default_writer().durability_service;
    if let Some(profile) = profile {
        let configured = profile.writer_qos(topic).durability_service;
        if configured != default {
            return configured;
        }
    }
    match options.depth {
        Some(depth) if offered.durability_service == default => {
            DurabilityService { history: History::KeepLast(depth.max(1)), ..default }
        }
        _ => offered.durability_service,
    }
}
