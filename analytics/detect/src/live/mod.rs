//! The detector node: runs on live topics, and publishes anomalies, incidents and diagnostics.

mod awaited_model;
mod catch_up;
mod checkpoint;
mod diagnostics;
mod node_names;
mod outputs;
mod subscription;
mod table_tail;
mod wrong_types;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tidewire_bus::latency::{Stage, Stopwatch};
use tidewire_bus::{Participant, RawReader, RawTopic, now_ns};
use tidewire_idl::{KeyReader, TypeRegistry, TypeSupport};
use tidewire_qos::names::{is_called, ros_topic};
use tidewire_qos::{History, Qos};
use tidewire_types::line::Row;

use crate::arrivals::InputState;
use crate::discovery::Discovery;
use crate::engine::Engine;
use crate::event::Detection;
use crate::incident::{self, Incidents, Notice, Review};
use crate::online::{Near, OnlineDetector};
use crate::{DetectError, DetectOptions, DetectStats, StateDir, StateError};
use awaited_model::AwaitedModel;
use catch_up::{Archive, Item};
use checkpoint::Checkpoints;
use diagnostics::Diagnostics;
use node_names::NodeNames;
use outputs::Outputs;
use subscription::{MAX_PASS_NS, Subscription};
use table_tail::TailedRecording;

/// How often staleness and the stop flag are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Ticks between two checks for changed files and growing incidents.
const REFRESH_TICKS: u64 = 10;

/// What a live detector uses beside its [`DetectOptions`].
#[derive(Debug)]
pub struct LiveOptions {
    recording: Option<PathBuf>,
    topic: String,
    state: Option<StateDir>,
    incidents: Incidents,
    is_ros: bool,
}

impl Default for LiveOptions {
    fn default() -> Self {
        let (topic, incidents) = (incident::TOPIC.into(), Incidents::default());
        Self { recording: None, topic, state: None, incidents, is_ros: false }
    }
}

impl LiveOptions {
    /// Reads samples that were lost, or written while it was down, from this recording.
    #[must_use]
    pub fn with_recording(self, recording: Option<PathBuf>) -> Self {
        Self { recording, ..self }
    }

    /// Publishes incidents on this topic.
    #[must_use]
    pub fn with_incident_topic(self, topic: String) -> Self {
        Self { topic, ..self }
    }

    /// Also publishes anomalies as ROS 2 diagnostics, and names the collection points of ROS 2
    /// topics after their nodes.
    #[must_use]
    pub fn with_ros(self, is_ros: bool) -> Self {
        Self { is_ros, ..self }
    }

    /// Continues from this state, and keeps it up to date.
    ///
    /// # Errors
    /// When its incidents cannot be read.
    pub fn with_state(self, state: StateDir) -> Result<Self, StateError> {
        let mut incidents = state.incidents()?;
        incidents.end_history();
        Ok(Self { state: Some(state), incidents, ..self })
    }
}

/// Runs until `stop` is set: takes the models' topics from the bus and publishes `Anomaly`
/// samples, two for each event (when it opens and, with its final range and peak, when it closes),
/// and `Incident` samples.
///
/// Reads best-effort, so that a slow detector never blocks a writer; `stats` counts lost samples.
///
/// # Errors
/// When a model cannot be loaded or does not fit its topic, or the bus refuses an endpoint.
pub fn run(
    participant: &Participant,
    types: &TypeRegistry,
    options: &DetectOptions,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
) -> Result<(), DetectError> {
    run_explained(participant, types, options, stop, stats, |_, _| {})
}

/// Like [`run`], and passes each detection with its most anomalous subsequence to the callback
/// before publishing it.
///
/// # Errors
/// As [`run`].
pub fn run_explained(
    participant: &Participant,
    types: &TypeRegistry,
    options: &DetectOptions,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
    mut on_detection: impl FnMut(&Detection, Option<&Near>),
) -> Result<(), DetectError> {
    run_with(participant, types, options, LiveOptions::default(), stop, stats, |notice| {
        if let Notice::Anomaly { detection, near, .. } = notice {
            on_detection(detection, near.as_ref());
        }
    })
}

/// Like [`run`], with a recording and a state. Passes each notice to the callback before
/// publishing it.
///
/// # Errors
/// As [`run`].
pub fn run_with(
    participant: &Participant,
    types: &TypeRegistry,
    options: &DetectOptions,
    live: LiveOptions,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
    mut on_notice: impl FnMut(&Notice),
) -> Result<(), DetectError> {
    let (lanes, awaited) = awaited_model::load(options, types)?;
    let engine = Engine::with_lanes(options, lanes, stats.clone())?;
    let profile = options.qos.as_deref().map(|spec| {
        tidewire_qos::load(spec)
            .map_err(|source| DetectError::Qos { spec: spec.to_owned(), source })
    });
    let profile = profile.transpose()?;
    let awaited = awaited
        .iter()
        .map(|model| AwaitedModel::new(model, options.depth, types, profile.as_ref()));
    let has_diagnostics = live.is_ros || is_ros_name(&options.output);
    let anomaly_topic = anomaly_topic(&options.output);
    let mut node = Node {
        engine,
        outputs: Outputs::new(participant, &anomaly_topic, &live.topic, profile.as_ref())?,
        diagnostics: if has_diagnostics { Diagnostics::new(participant) } else { None },
        node_names: live.is_ros.then(|| NodeNames::new(participant)),
        inputs: Vec::new(),
        awaited: awaited.collect(),
        incidents: live.incidents,
        checkpoints: live.state.map(|state| Checkpoints::open(state, stats.clone())),
        tables: live.recording.clone().map(|dir| TailedRecording::new(dir, types)),
        recording: live.recording,
        types,
        stats,
        detections: Vec::new(),
    };
    node.incidents.all().for_each(|incident| node.outputs.publish_incident(incident, stats));
    for input in 0..node.engine.lanes().len() {
        let lane = &node.engine.lanes()[input];
        let (name, ty) = (lane.topic().to_owned(), lane.ty().clone());
        tracing::info!(topic = name, model = lane.model().header().id, "detecting");
        if ty.name == Row::TYPE_NAME && node.recording.is_none() {
            tracing::warn!(
                table = name,
                "its rows over HTTP are not seen without a recording: give -d"
            );
        }
        let topic = RawTopic::new(&name, ty.name.clone(), KeyReader::new(&ty).is_some());
        let qos = match &profile {
            Some(profile) => profile.reader_qos(&name),
            None => Qos { history: History::KeepLast(options.depth), ..Qos::sensor_data() },
        };
        node.subscribe(input, participant.raw_reader_of(&topic, &ty, &qos)?, &name, &ty.name);
    }
    node.count_inputs();
    let mut search = Discovery::new(&options.topics, options.depth, types, profile.as_ref());
    let mut wrong_types = wrong_types::WrongTypes::default();
    let (mut next_tick, mut ticks) = (Instant::now() + POLL_INTERVAL, 0_u64);
    let (stopwatch, mut last_pass) = (Stopwatch::new(Stage::Work, ""), now_ns());
    while !stop.load(Relaxed) {
        // IMPORTANT: read the clock and the writers before the samples. A reader that is then found
        // empty has had nothing more until `now`, however long this thread is held up meanwhile.
        let (epoch, now) = (participant.epoch(), now_ns());
        let is_due = Instant::now() >= next_tick;
        if is_due {
            node.inputs.iter_mut().for_each(Subscription::count_writers);
        }
        let stall = now.saturating_sub(std::mem::replace(&mut last_pass, now)) - MAX_PASS_NS;
        if stall > 0 {
            node.engine.discount(stall, now);
        }
        let taken = node.read(now)?;
        if let Some(stopwatch) = &stopwatch {
            stopwatch.note(now_ns() - now, taken as u64);
        }
        if is_due {
            (next_tick, ticks) = (Instant::now() + POLL_INTERVAL, ticks + 1);
            node.tick(now)?;
            if ticks % REFRESH_TICKS == 0 {
                node.refresh();
                wrong_types.check(participant, node.engine.lanes());
            }
            let open = |topic: &str, ty| OnlineDetector::new(topic, ty, &options.fields, options);
            for (topic, reader) in search.poll(participant, open)? {
                let (name, ty) = (topic.topic().to_owned(), topic.ty().clone());
                node.engine.watch(topic);
                node.subscribe(node.inputs.len(), reader, &name, &ty.name);
            }
            node.follow_tables(&mut search, participant, options)?;
            node.start_awaited_models(participant, options)?;
            node.find_sites();
        }
        node.publish(&mut on_notice);
        if taken == 0 {
            let wait = next_tick.saturating_duration_since(Instant::now()).min(POLL_INTERVAL);
            participant.wait_since(epoch, wait);
        }
    }
    node.finish(&mut on_notice)
}

fn is_ros_name(topic: &str) -> bool {
    topic.starts_with('/') || ros_topic(topic).is_some()
}

/// The topic of the `Anomaly` samples. They must not share a topic with the diagnostics.
fn anomaly_topic(output: &str) -> String {
    if is_called(diagnostics::TOPIC, output) {
        return DetectOptions::default().output;
    }
    if is_ros_name(output) {
        tracing::warn!(
            "`{output}` has no ROS 2 type: ROS 2 nodes get its anomalies on /diagnostics"
        );
    }
    output.to_owned()
}

struct Node<'a> {
    engine: Engine,
    /// In the order of the engine's inputs.
    inputs: Vec<Subscription<'a>>,
    awaited: Vec<AwaitedModel<'a>>,
    outputs: Outputs,
    diagnostics: Option<Diagnostics>,
    node_names: Option<NodeNames>,
    incidents: Incidents,
    checkpoints: Option<Checkpoints>,
    recording: Option<PathBuf>,
    tables: Option<TailedRecording<'a>>,
    types: &'a TypeRegistry,
    stats: &'a DetectStats,
    detections: Vec<Detection>,
}

impl Node<'_> {
    /// Connects a new input of the engine, which continues from its saved state.
    fn subscribe(&mut self, input: usize, reader: RawReader, topic: &str, type_name: &str) {
        let archive =
            self.recording.clone().map(|dir| Archive::new(dir, self.types, topic, type_name));
        let mut subscription = Subscription::new(topic, reader, archive);
        let engine = &mut self.engine;
        if let Some(saved) =
            self.checkpoints.as_mut().and_then(|it| it.restore(engine, input, topic))
        {
            subscription.resume(saved);
        }
        self.inputs.insert(input, subscription);
        self.count_inputs();
    }

    /// An awaited model counts: the node is ready, though no robot has connected yet.
    fn count_inputs(&self) {
        self.stats.inputs.store((self.inputs.len() + self.awaited.len()) as u64, Relaxed);
    }

    fn start_awaited_models(
        &mut self,
        participant: &Participant,
        options: &DetectOptions,
    ) -> Result<(), DetectError> {
        for at in (0..self.awaited.len()).rev() {
            let Some((lane, reader)) = self.awaited[at].poll(participant, options)? else {
                continue;
            };
            self.awaited.remove(at);
            let topic = lane.topic().to_owned();
            let ty = lane.ty().clone();
            tracing::info!(topic, model = lane.model().header().id, "detecting");
            let input = self.engine.add_lane(lane);
            self.subscribe(input, reader, &topic, &ty.name);
        }
        Ok(())
    }

    /// Looks for rows that have reached the recording without the bus.
    fn follow_tables(
        &mut self,
        search: &mut Discovery<'_>,
        participant: &Participant,
        options: &DetectOptions,
    ) -> Result<(), DetectError> {
        // A detector of typed topics alone need not keep up with the recording.
        let is_open =
            |wanted: &String| !self.inputs.iter().any(|input| is_called(input.topic(), wanted));
        if !options.topics.iter().any(is_open)
            && !self.inputs.iter().any(Subscription::can_have_tail)
        {
            return Ok(());
        }
        let Some(mut tables) = self.tables.take() else { return Ok(()) };
        let now = now_ns();
        for source in tables.refresh() {
            let name = source.name();
            match search.table_reader(participant, &name) {
                Ok(None) => {}
                Ok(Some(reader)) => {
                    self.engine.watch(OnlineDetector::new(
                        &name,
                        Row::descriptor(),
                        &options.fields,
                        options,
                    )?);
                    self.subscribe(self.inputs.len(), reader, &name, Row::TYPE_NAME);
                }
                Err(error) => tracing::warn!(%error, table = name, "not watched"),
            }
            for input in
                self.inputs.iter_mut().filter(|it| it.can_have_tail() && it.topic() == name)
            {
                let tail = input.tail.get_or_insert_with(|| tables.tail(&source, now));
                tables.open.iter().for_each(|recording| tail.begin(recording, now));
            }
        }
        self.tables = Some(tables);
        Ok(())
    }

    fn find_sites(&mut self) {
        if let Some(diagnostics) = &mut self.diagnostics {
            let topics: Vec<&str> = self.inputs.iter().map(Subscription::topic).collect();
            diagnostics.find_sites(&topics);
        }
    }

    /// Processes some samples of each input, and returns their number.
    fn read(&mut self, now: i64) -> Result<usize, DetectError> {
        let Self { engine, inputs, node_names, detections, stats, .. } = self;
        let lag = stats.live(now).lag_ns;
        stats.max_lag_ns.fetch_max(lag, Relaxed);
        let mut taken = 0;
        for (input, subscription) in inputs.iter_mut().enumerate() {
            taken += subscription.poll(now, node_names.as_mut(), &mut |item| match item {
                Item::Sample(sample, delivery) => engine.take(input, sample, delivery, detections),
                Item::Loss(loss) => engine.lose(input, loss),
            });
        }
        engine.score(&now_ns, detections)?;
        let processed = inputs.iter().map(Subscription::processed_until).min();
        let next_poll = processed.unwrap_or(now).saturating_add(POLL_INTERVAL.as_nanos() as i64);
        stats.current_until.store(next_poll, Relaxed);
        Ok(taken)
    }

    fn tick(&mut self, now: i64) -> Result<(), DetectError> {
        let state = |input: usize| self.inputs[input].state();
        self.engine.tick_inputs(now, &state, &mut self.detections)?;
        self.engine.report(&mut self.detections, &mut self.incidents);
        self.engine.advance(&mut self.incidents, &state);
        self.count();
        for request in self.outputs.take_reviews() {
            // Other detectors get the same requests.
            let Some(incident) = self.incidents.find(&request.id) else { continue };
            let review = Review::new(incident, request.verdict.into(), &request.note);
            // The incident's next sample confirms the review, so that must be on disk first.
            if self.checkpoints.as_ref().is_none_or(|it| it.add_review(&review)) {
                self.incidents.review(review);
            }
        }
        Ok(())
    }

    fn count(&self) {
        self.stats.lost.store(self.inputs.iter().map(Subscription::lost).sum(), Relaxed);
        self.stats.recovered.store(self.inputs.iter().map(Subscription::recovered).sum(), Relaxed);
        self.stats.withheld.store(self.incidents.withheld(), Relaxed);
    }

    fn refresh(&mut self) {
        self.engine.refresh();
        self.node_names.iter_mut().for_each(NodeNames::refresh);
        self.incidents.refresh(|anomaly| self.engine.evidence(anomaly));
        if let Some(checkpoints) = &mut self.checkpoints {
            for review in checkpoints.new_reviews() {
                if !self.incidents.has_review(&review) {
                    self.incidents.review(review);
                }
            }
            checkpoints.save_incidents(&self.incidents);
            if checkpoints.is_due() {
                checkpoints.save(&mut self.engine, &self.inputs, &mut self.detections);
            }
        }
    }

    fn publish(&mut self, on_notice: &mut impl FnMut(&Notice)) {
        self.engine.report(&mut self.detections, &mut self.incidents);
        for notice in self.incidents.notices() {
            on_notice(&notice);
            match &notice {
                Notice::Anomaly { detection, incident, .. } => {
                    self.outputs.publish(detection, self.stats);
                    if let Some(diagnostics) = &mut self.diagnostics {
                        let writer = self.engine.writer_of(&detection.anomaly);
                        diagnostics.publish(detection, incident, writer);
                    }
                }
                Notice::Incident(incident) => {
                    self.outputs.publish_incident(incident, self.stats);
                    self.checkpoints.iter_mut().for_each(Checkpoints::incidents_changed);
                }
            }
        }
    }

    fn finish(mut self, on_notice: &mut impl FnMut(&Notice)) -> Result<(), DetectError> {
        self.diagnostics.iter_mut().for_each(Diagnostics::begin_stop);
        self.engine.finish(now_ns(), &mut self.detections)?;
        self.engine.report(&mut self.detections, &mut self.incidents);
        self.engine.advance(&mut self.incidents, &|_| InputState::Gone);
        self.publish(on_notice);
        self.diagnostics.iter().for_each(Diagnostics::flush);
        self.count();
        self.stats.current_until.store(i64::MAX, Relaxed);
        if let Some(checkpoints) = &mut self.checkpoints {
            checkpoints.wait();
            checkpoints.save_incidents(&self.incidents);
            checkpoints.save(&mut self.engine, &self.inputs, &mut self.detections);
            checkpoints.wait();
        }
        Ok(())
    }
}
