//! The viewer node: shows live buses in Rerun until it is stopped.
//!
//! One thread joins the DDS domain of each *site*. In a loop, it opens a reader for each new topic,
//! hands the samples to the topic's renderer, and now and then flushes the renderers and the layout
//! of the views. On an overloaded host, the launcher has it *thin* fast curves by skipping samples.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rerun::RecordingStream;
use tidewire_bus::origin::Origin;
use tidewire_bus::select::is_ros_service;
use tidewire_bus::{Participant, RawReader, RawTopic, STEPS_TOPIC, TopicInfo};
use tidewire_idl::{InstanceState, Sample, TypeRegistry};
use tidewire_qos::names::{ROS_GRAPH, is_called, is_ros};
use tidewire_qos::{Durability, History, Profile, Qos};

use crate::renderer::Renderer;
use crate::robot::{LOCAL_ROBOT, Skeletons, robot_of_point};
use crate::scene::Scene;
use crate::{SiteSource, ViewError, ViewOptions, sink};

/// Several buses cannot be waited on at once, so they are polled. This is soon enough for the eye.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);
const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
const DISCOVERY_INTERVAL: Duration = Duration::from_millis(500);

/// How long a new topic waits for a type that its writer announces. All other topics wait too.
const TYPE_LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

const MAX_BATCH_SAMPLES: usize = 1024;

/// A topic with no more samples than this in a poll is slow, and is never thinned.
const MAX_SLOW_BATCH_SAMPLES: usize = 4;

/// This is 2^64 divided by the golden ratio, the multiplier of Fibonacci hashing.
const HASH_MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// What the node has done so far; readable while it runs.
#[derive(Debug, Default)]
pub struct ViewStats {
    /// Samples logged, before downsampling.
    pub samples: AtomicU64,
    /// Samples whose type is unknown or whose bytes do not fit it.
    pub undecoded: AtomicU64,
    /// Anomalies logged.
    pub anomalies: AtomicU64,
    /// No viewer is connected: the data is buffered meanwhile.
    pub waits: AtomicBool,
}

/// Shows the sites until `stop` is set. `ready` is called once with a line that says where to look.
///
/// # Errors
/// The target cannot be opened, a site cannot be joined, or Rerun fails.
pub fn run(
    options: &ViewOptions,
    types: &TypeRegistry,
    stop: &AtomicBool,
    stats: &ViewStats,
    ready: impl FnOnce(&str),
) -> Result<(), ViewError> {
    run_thinned(options, types, stop, stats, &AtomicU32::new(1), ready)
}

/// Like [`run`], but draws only one in `every` samples of fast curves; `every` may change
/// meanwhile. All events are shown.
///
/// # Errors
/// The errors are those of [`run`].
pub fn run_thinned(
    options: &ViewOptions,
    types: &TypeRegistry,
    stop: &AtomicBool,
    stats: &ViewStats,
    every: &AtomicU32,
    ready: impl FnOnce(&str),
) -> Result<(), ViewError> {
    if options.sites.is_empty() {
        return Err(ViewError::NoSite);
    }
    let profile = options.qos.as_deref().map(load_profile).transpose()?;
    let sink = sink::open(options)?;
    let join = |site| LiveSite::join(site, options, profile.clone());
    let mut sites = options.sites.iter().map(join).collect::<Result<Vec<_>, _>>()?;
    ready(&sink.notice);

    let mut scene = Scene::default();
    let mut last_flush = Instant::now();
    while !stop.load(Ordering::Relaxed) {
        let every = every.load(Ordering::Relaxed).max(1);
        for site in &mut sites {
            site.discover(types);
            site.drain(&sink.stream, stats, every)?;
        }
        if last_flush.elapsed() >= FLUSH_INTERVAL * every {
            last_flush = Instant::now();
            flush(&mut sites, &sink.stream, &mut scene, false)?;
            stats.waits.store(sink.waits(), Ordering::Relaxed);
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    flush(&mut sites, &sink.stream, &mut scene, true)?;
    let _ = sink.stream.flush_with_timeout(FINAL_FLUSH_TIMEOUT);
    Ok(())
}

fn load_profile(spec: &str) -> Result<Profile, ViewError> {
    tidewire_qos::load(spec).map_err(|source| ViewError::Qos { spec: spec.to_owned(), source })
}

/// Selects one in `every` samples, by a hash of the sequence number. Plain counting would not do:
/// every fourth sample of a writer with four instances would be of the same instance.
fn survives_thinning(sample: &Sample, every: u32) -> bool {
    let hash = (sample.info.sequence.wrapping_mul(HASH_MULTIPLIER) >> 40) as u32;
    hash.is_multiple_of(every)
}

/// Names a bridged robot after its site. A replay has no site, but may announce a recorded point
/// that begins with one.
fn robot_of_origin(origin: &Origin) -> &str {
    if origin.site.is_empty() && origin.point.contains('/') {
        robot_of_point(&origin.point)
    } else {
        &origin.site
    }
}

/// Sends the buffered points and the layout. The final flush holds nothing back for later samples.
fn flush(
    sites: &mut [LiveSite],
    out: &RecordingStream,
    scene: &mut Scene,
    is_final: bool,
) -> Result<(), ViewError> {
    for feed in sites.iter_mut().flat_map(|site| site.topics.values_mut()).flatten() {
        feed.renderer.flush(out, scene, is_final)?;
    }
    scene.send(out)
}

/// One bus and what is read from it.
struct LiveSite {
    name: String,
    participant: Participant,
    /// A topic that cannot be shown has `None`, so that it is not tried again.
    topics: HashMap<String, Option<TopicFeed>>,
    skeletons: Skeletons,
    exclude: Vec<String>,
    profile: Option<Profile>,
    max_hz: f64,
    is_one_of_several: bool,
    last_discovery: Option<Instant>,
    /// This buffer is reused for the samples of each take.
    batch: Vec<Sample>,
}

struct TopicFeed {
    reader: RawReader,
    renderer: Renderer,
}

impl LiveSite {
    fn join(
        site: &SiteSource,
        options: &ViewOptions,
        profile: Option<Profile>,
    ) -> Result<Self, ViewError> {
        let name = options.name.clone().unwrap_or_else(|| format!("{}/viewer", site.name));
        let mut builder = Participant::builder()
            .domain(site.domain)
            .name(name)
            .profile(profile.clone())
            .peers(site.peers.clone().unwrap_or_default());
        for interface in site.interfaces.iter().flatten() {
            builder = builder.interface(interface.clone());
        }
        let participant = builder.build().map_err(|source| ViewError::Join {
            site: site.name.clone(),
            domain: site.domain,
            source,
        })?;

        Ok(Self {
            name: site.name.clone(),
            participant,
            topics: HashMap::new(),
            skeletons: Skeletons::default(),
            exclude: options.exclude.clone(),
            profile,
            max_hz: options.max_hz,
            is_one_of_several: options.sites.len() > 1,
            last_discovery: None,
            batch: Vec::new(),
        })
    }

    /// Opens a reader for each topic that has a writer by now.
    fn discover(&mut self, types: &TypeRegistry) {
        if self.last_discovery.is_some_and(|last| last.elapsed() < DISCOVERY_INTERVAL) {
            return;
        }
        self.last_discovery = Some(Instant::now());
        if self.participant.follow_network() {
            self.topics.clear();
        }

        for topic in self.participant.topics() {
            let is_new = !self.topics.contains_key(&topic.name);
            if is_new && !topic.writers.is_empty() && !self.leaves_out(&topic.name) {
                let feed = self.open_feed(&topic, types);
                self.topics.insert(topic.name, feed);
            }
        }
    }

    fn leaves_out(&self, topic: &str) -> bool {
        let is_internal = topic == ROS_GRAPH || topic == STEPS_TOPIC || is_ros_service(topic);
        is_internal || self.exclude.iter().any(|name| is_called(topic, name))
    }

    /// Returns `None` if the topic's type is unknown, or if the bus refuses a reader.
    fn open_feed(&self, topic: &TopicInfo, types: &TypeRegistry) -> Option<TopicFeed> {
        let ty = self.participant.topic_type(topic, types, TYPE_LOOKUP_TIMEOUT)?;
        let raw = RawTopic::new(&topic.name, &topic.type_name, topic.keyed);
        let qos = match &self.profile {
            Some(profile) => profile.reader_qos(&topic.name),
            None => qos_matching_writers(topic),
        };
        let reader = match self.participant.raw_reader_of(&raw, &ty, &qos) {
            Ok(reader) => reader,
            Err(error) => {
                tracing::warn!(topic = %topic.name, %error, "topic not shown");
                return None;
            }
        };

        let mut renderer = Renderer::new(&self.name, &topic.name, &ty, self.max_hz);
        if self.is_one_of_several {
            renderer.qualify_frames();
        }
        Some(TopicFeed { reader, renderer })
    }

    /// Shows the samples that have arrived. Of a fast curve, it shows only one in `every`.
    fn drain(
        &mut self,
        out: &RecordingStream,
        stats: &ViewStats,
        every: u32,
    ) -> Result<(), ViewError> {
        for feed in self.topics.values_mut().flatten() {
            loop {
                self.batch.clear();
                if feed.reader.take_into(&mut self.batch, MAX_BATCH_SAMPLES) == 0 {
                    break;
                }

                let is_fast = matches!(feed.renderer, Renderer::Curves(..))
                    && self.batch.len() > MAX_SLOW_BATCH_SAMPLES;
                for sample in &self.batch {
                    let is_alive = sample.info.state == InstanceState::Alive;
                    if is_alive && (!is_fast || survives_thinning(sample, every)) {
                        feed.show(sample, &self.participant, &mut self.skeletons, out, stats)?;
                    }
                }
            }
        }
        Ok(())
    }
}

impl TopicFeed {
    fn show(
        &mut self,
        sample: &Sample,
        participant: &Participant,
        skeletons: &mut Skeletons,
        out: &RecordingStream,
        stats: &ViewStats,
    ) -> Result<(), ViewError> {
        stats.samples.fetch_add(1, Ordering::Relaxed);
        // Only the renderer of robots needs to know where a sample comes from.
        let origin = match self.renderer {
            Renderer::Robot(_) => participant.origin_of(&sample.info.writer),
            _ => None,
        };
        let robot = origin.as_deref().map_or(LOCAL_ROBOT, robot_of_origin);

        let is_shown = self.renderer.show(sample, robot, skeletons, out)?;
        if !is_shown {
            stats.undecoded.fetch_add(1, Ordering::Relaxed);
        } else if matches!(self.renderer, Renderer::Anomalies { .. }) {
            stats.anomalies.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// Chooses the QoS of a reader from that of the topic's writers, of which there must be one.
fn qos_matching_writers(topic: &TopicInfo) -> Qos {
    let writers = &topic.writers;

    // If the writers keep samples, those from before the viewer joined are shown too.
    let are_durable =
        writers.iter().all(|writer| writer.qos.durability >= Durability::TransientLocal);
    let mut qos = Qos {
        durability: if are_durable { Durability::TransientLocal } else { Durability::Volatile },
        // Ownership must be the same on both sides.
        ownership: writers[0].qos.ownership,
        // Between two polls more samples may come than a short history keeps.
        history: History::KeepAll,
        ..Qos::sensor_data()
    };

    // Fast DDS gives history to reliable readers alone, and one lost fragment would cost a whole
    // image.
    let are_reliable = writers.iter().all(|writer| writer.qos.reliability.is_reliable());
    if are_reliable && is_ros(&topic.name, &topic.type_name) {
        qos.reliability = Qos::reliable().reliability;
    }
    qos
}
