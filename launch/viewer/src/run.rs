use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rerun::RecordingStream;
use tidewire_bus::origin::Origin;
use tidewire_bus::select::is_ros_service;
use tidewire_bus::{EndpointInfo, Participant, RawReader, RawTopic, STEPS_TOPIC};
use tidewire_idl::{InstanceState, Sample, TypeRegistry};
use tidewire_qos::names::{ROS_GRAPH, is_called, is_ros};
use tidewire_qos::{Durability, History, Profile, Qos};

use crate::renderer::Renderer;
use crate::robot::{LOCAL_ROBOT, Skeletons, robot_of_point};
use crate::scene::Scene;
use crate::{SiteSource, ViewError, ViewOptions, sink};

const FLUSH_INTERVAL: Duration = Duration::from_millis(100);
/// Up to this many samples of a topic per poll are never downsampled.
const MIN_SAMPLES_TO_THIN: usize = 4;
const DISCOVERY_INTERVAL: Duration = Duration::from_millis(500);
/// How long a new topic waits for a type that its writer announces. All other topics wait too.
const TYPE_LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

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
/// As [`run`].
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
    let profile = options.qos.as_deref().map(|spec| {
        tidewire_qos::load(spec).map_err(|source| ViewError::Qos { spec: spec.to_owned(), source })
    });
    let profile = profile.transpose()?;
    let sink = sink::open(options)?;
    let join = |site| Site::join(site, options, profile.clone());
    let mut sites = options.sites.iter().map(join).collect::<Result<Vec<_>, _>>()?;
    ready(&sink.notice);

    let mut scene = Scene::default();
    let mut flushed = Instant::now();
    while !stop.load(Ordering::Relaxed) {
        let every = every.load(Ordering::Relaxed).max(1);
        for site in &mut sites {
            site.discover(types);
            site.drain(&sink.stream, stats, every)?;
        }
        if flushed.elapsed() >= FLUSH_INTERVAL * every {
            flushed = Instant::now();
            flush(&mut sites, &sink.stream, &mut scene, false)?;
            stats.waits.store(sink.waits(), Ordering::Relaxed);
        }
        // Several buses cannot be waited on at once; an update every 20 ms is soon enough.
        std::thread::sleep(Duration::from_millis(20));
    }
    flush(&mut sites, &sink.stream, &mut scene, true)?;
    sink.stream.flush_with_timeout(Duration::from_secs(1)).ok();
    Ok(())
}

/// Selects by a hash of the sequence number: every fourth sample of a writer with four instances
/// would be of the same instance.
fn is_chosen(sample: &Sample, every: u32) -> bool {
    ((sample.info.sequence.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as u32).is_multiple_of(every)
}

/// A replay has no site, but may announce a recorded point that begins with one.
fn robot_of_origin(origin: &Origin) -> &str {
    if origin.site.is_empty() && origin.point.contains('/') {
        robot_of_point(&origin.point)
    } else {
        &origin.site
    }
}

/// Sends the buffered points; with `at_once` also those of open intervals.
fn flush(
    sites: &mut [Site],
    out: &RecordingStream,
    scene: &mut Scene,
    at_once: bool,
) -> Result<(), ViewError> {
    for feed in sites.iter_mut().flat_map(|site| site.topics.values_mut()).flatten() {
        feed.renderer.flush(out, scene, at_once)?;
    }
    scene.send(out)
}

/// One bus and what is read from it. `None` marks a topic we cannot show.
struct Site {
    name: String,
    participant: Participant,
    topics: HashMap<String, Option<Feed>>,
    skeletons: Skeletons,
    exclude: Vec<String>,
    profile: Option<Profile>,
    max_hz: f64,
    is_one_of_several: bool,
    discovered: Option<Instant>,
    batch: Vec<Sample>,
}

struct Feed {
    reader: RawReader,
    renderer: Renderer,
}

impl Site {
    fn join(
        site: &SiteSource,
        options: &ViewOptions,
        profile: Option<Profile>,
    ) -> Result<Self, ViewError> {
        let name = options.name.clone().unwrap_or_else(|| format!("{}/viewer", site.name));
        let builder = Participant::builder()
            .domain(site.domain)
            .name(name)
            .profile(profile.clone())
            .peers(site.peers.clone().unwrap_or_default());
        let interfaces = site.interfaces.iter().flatten();
        let participant = interfaces
            .fold(builder, |builder, interface| builder.interface(interface.clone()))
            .build()
            .map_err(|source| ViewError::Join {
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
            discovered: None,
            batch: Vec::new(),
        })
    }

    /// Opens a reader for each topic that has a writer by now.
    fn discover(&mut self, types: &TypeRegistry) {
        if self.discovered.is_some_and(|then| then.elapsed() < DISCOVERY_INTERVAL) {
            return;
        }
        self.discovered = Some(Instant::now());
        for topic in self.participant.topics() {
            let unseen = !self.topics.contains_key(&topic.name);
            let is_left_out = self.exclude.iter().any(|name| is_called(&topic.name, name))
                || topic.name == ROS_GRAPH
                || topic.name == STEPS_TOPIC
                || is_ros_service(&topic.name);
            if topic.writers.is_empty() || !unseen || is_left_out {
                continue;
            }
            let is_durable =
                |writer: &EndpointInfo| writer.qos.durability >= Durability::TransientLocal;
            let ty = self.participant.topic_type(&topic, types, TYPE_LOOKUP_TIMEOUT);
            let feed = ty.and_then(|ty| {
                let raw = RawTopic::new(&topic.name, &topic.type_name, topic.keyed);
                let qos = match &self.profile {
                    Some(profile) => profile.reader_qos(&topic.name),
                    None => Qos {
                        // Samples written before the viewer joined are shown too.
                        durability: if topic.writers.iter().all(is_durable) {
                            Durability::TransientLocal
                        } else {
                            Durability::Volatile
                        },
                        // Fast DDS gives history to reliable readers alone, and one lost fragment would cost a whole image.
                        reliability: if is_ros(&topic.name, &topic.type_name)
                            && topic.writers.iter().all(|it| it.qos.reliability.is_reliable())
                        {
                            Qos::reliable().reliability
                        } else {
                            Qos::sensor_data().reliability
                        },
                        // Must be the same on both sides.
                        ownership: topic.writers[0].qos.ownership,
                        // Between two polls more samples may come than a short history keeps.
                        history: History::KeepAll,
                        ..Qos::sensor_data()
                    },
                };
                match self.participant.raw_reader_of(&raw, &ty, &qos) {
                    Ok(reader) => {
                        let mut renderer = Renderer::new(&self.name, &topic.name, &ty, self.max_hz);
                        if self.is_one_of_several {
                            renderer.qualify_frames();
                        }
                        Some(Feed { reader, renderer })
                    }
                    Err(error) => {
                        tracing::warn!(topic = %topic.name, %error, "topic not shown");
                        None
                    }
                }
            });
            self.topics.insert(topic.name, feed);
        }
    }

    fn drain(
        &mut self,
        out: &RecordingStream,
        stats: &ViewStats,
        every: u32,
    ) -> Result<(), ViewError> {
        for feed in self.topics.values_mut().flatten() {
            loop {
                self.batch.clear();
                if feed.reader.take_into(&mut self.batch, 1024) == 0 {
                    break;
                }
                let alive = |sample: &&Sample| sample.info.state == InstanceState::Alive;
                let is_fast = matches!(feed.renderer, Renderer::Curves(..))
                    && self.batch.len() > MIN_SAMPLES_TO_THIN;
                for sample in self.batch.iter().filter(alive) {
                    if is_fast && !is_chosen(sample, every) {
                        continue;
                    }
                    stats.samples.fetch_add(1, Ordering::Relaxed);
                    let origin = if matches!(feed.renderer, Renderer::Robot(_)) {
                        self.participant.origin_of(&sample.info.writer)
                    } else {
                        None
                    };
                    let robot = origin.as_deref().map_or(LOCAL_ROBOT, robot_of_origin);
                    if !feed.renderer.show(sample, robot, &mut self.skeletons, out)? {
                        stats.undecoded.fetch_add(1, Ordering::Relaxed);
                    } else if matches!(feed.renderer, Renderer::Anomalies(_)) {
                        stats.anomalies.fetch_add(1, Ordering::Relaxed);
                    }
                }
            }
        }
        Ok(())
    }
}
