//! The detector node: runs on live topics, and publishes anomalies, incidents and diagnostics.
//!
//! Each *input* of the [`Engine`] has a [`Subscription`]. An input is either a *lane*, which runs a
//! trained model, or a topic that is watched without one. One thread works at three rates:
//!
//! - Each *pass* reads some samples of every input, scores them, and publishes the results.
//! - A *tick*, 20 times a second, looks for silent series, operators' reviews and new topics.
//! - A *refresh*, at every tenth tick, reloads changed models and saves the state if that is due.

mod awaited_model;
mod catch_up;
mod checkpoint;
mod cursor;
mod diagnostics;
mod learned_file;
mod node_names;
mod options;
mod outputs;
mod replays;
mod subscription;
mod table_tail;
mod wrong_types;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use tidewire_bus::latency::{Stage, Stopwatch};
use tidewire_bus::{Participant, RawReader, RawTopic, now_ns};
use tidewire_idl::{KeyReader, TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::names::{is_called, ros_topic};
use tidewire_qos::{Profile, Qos};
use tidewire_types::line::Row;

use crate::arrivals::InputState;
use crate::discovery::Discovery;
use crate::engine::Engine;
use crate::event::Detection;
use crate::incident::{Incidents, Notice, Review};
use crate::online::{Near, OnlineDetector};
use crate::{DetectError, DetectOptions, DetectStats};
use awaited_model::AwaitedModel;
use catch_up::GapFiller;
use checkpoint::Checkpoints;
use cursor::InputItem;
use diagnostics::Diagnostics;
use node_names::NodeNames;
pub use options::LiveOptions;
use outputs::Outputs;
use subscription::{MAX_PASS_NS, Subscription};
use table_tail::TailedRecording;
use wrong_types::WrongTypes;

/// The time between two ticks, and the longest until the stop flag is seen.
const TICK_INTERVAL: Duration = Duration::from_millis(50);

/// Ticks between two checks for changed files and growing incidents.
const REFRESH_TICKS: u64 = 10;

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
/// It fails in the same cases as [`run`].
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
/// It fails in the same cases as [`run`].
pub fn run_with(
    participant: &Participant,
    types: &TypeRegistry,
    options: &DetectOptions,
    live: LiveOptions,
    stop: &AtomicBool,
    stats: &Arc<DetectStats>,
    mut on_notice: impl FnMut(&Notice),
) -> Result<(), DetectError> {
    let (lanes, untyped) = awaited_model::load(options, types)?;
    let engine = Engine::with_lanes(options, lanes, stats.clone())?;
    let profile = options.qos.as_deref().map(load_profile).transpose()?;
    let profile = profile.as_ref();
    let awaited =
        untyped.iter().map(|model| AwaitedModel::new(model, options.depth, types, profile));
    let has_diagnostics = live.is_ros || is_ros_name(&options.output);
    let anomaly_topic = anomaly_topic(&options.output);

    let mut node = DetectorNode {
        engine,
        outputs: Outputs::new(participant, &anomaly_topic, &live.incident_topic, profile)?,
        diagnostics: if has_diagnostics { Diagnostics::new(participant) } else { None },
        node_names: live.is_ros.then(|| NodeNames::new(participant)),
        inputs: Vec::new(),
        awaited: awaited.collect(),
        incidents: live.incidents,
        checkpoints: live.state.map(|state| Checkpoints::open(state, stats.clone())),
        tables: live.recording.clone().map(|dir| TailedRecording::new(dir, types)),
        recording: live.recording,
        discovery: Discovery::new(&options.topics, options.depth, types, profile),
        wrong_types: WrongTypes::default(),
        detections: Vec::new(),
        participant,
        options,
        types,
        stats,
    };

    // The earlier incidents left the bus with the process that published them.
    for incident in node.incidents.all() {
        node.outputs.publish_incident(incident, stats);
    }
    node.subscribe_lanes()?;
    node.run_until(stop, &mut on_notice)
}

fn load_profile(spec: &str) -> Result<Profile, DetectError> {
    tidewire_qos::load(spec).map_err(|source| DetectError::Qos { spec: spec.to_owned(), source })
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

struct DetectorNode<'a> {
    engine: Engine,
    /// The subscriptions, in the order of the engine's inputs.
    inputs: Vec<Subscription<'a>>,
    /// The models that wait for a writer to announce their type.
    awaited: Vec<AwaitedModel<'a>>,
    outputs: Outputs,
    diagnostics: Option<Diagnostics>,
    node_names: Option<NodeNames>,
    incidents: Incidents,
    checkpoints: Option<Checkpoints>,
    /// The folder from which missed samples are read.
    recording: Option<PathBuf>,
    /// The same recording, for the rows that reach it without the bus.
    tables: Option<TailedRecording<'a>>,
    discovery: Discovery<'a>,
    wrong_types: WrongTypes,
    /// Detections that are not in their incidents yet.
    detections: Vec<Detection>,
    participant: &'a Participant,
    options: &'a DetectOptions,
    types: &'a TypeRegistry,
    stats: &'a DetectStats,
}

impl DetectorNode<'_> {
    fn run_until(
        mut self,
        stop: &AtomicBool,
        on_notice: &mut impl FnMut(&Notice),
    ) -> Result<(), DetectError> {
        let mut next_tick = Instant::now() + TICK_INTERVAL;
        let mut ticks = 0_u64;
        let stopwatch = Stopwatch::new(Stage::Work, "");
        let mut last_pass = now_ns();
        while !stop.load(Relaxed) {
            // IMPORTANT: read the clock and the writers before the samples. A reader that is then
            // found empty has had nothing more until `now`, however long this thread is held up
            // meanwhile.
            let epoch = self.participant.epoch();
            let now = now_ns();
            let is_tick_due = Instant::now() >= next_tick;
            if is_tick_due {
                self.inputs.iter_mut().for_each(Subscription::count_writers);
            }

            // Time in which this thread did not run is no silence of the sources.
            let stall = now.saturating_sub(last_pass) - MAX_PASS_NS;
            if stall > 0 {
                self.engine.discount(stall, now);
            }
            last_pass = now;

            let taken = self.read(now)?;
            if let Some(stopwatch) = &stopwatch {
                stopwatch.note(now_ns() - now, taken as u64);
            }

            if is_tick_due {
                next_tick = Instant::now() + TICK_INTERVAL;
                ticks += 1;
                self.tick(now)?;
                if ticks.is_multiple_of(REFRESH_TICKS) {
                    self.refresh();
                }
                self.discover()?;
            }
            self.publish(on_notice);

            if taken == 0 {
                let wait = next_tick.saturating_duration_since(Instant::now()).min(TICK_INTERVAL);
                self.participant.wait_since(epoch, wait);
            }
        }
        self.finish(on_notice)
    }

    /// Subscribes to the topics of the models whose types are known at the start.
    fn subscribe_lanes(&mut self) -> Result<(), DetectError> {
        for input in 0..self.engine.lanes().len() {
            let lane = &self.engine.lanes()[input];
            let name = lane.topic().to_owned();
            let ty = lane.ty().clone();
            tracing::info!(topic = name, model = lane.model().header().id, "detecting");
            if ty.name == Row::TYPE_NAME && self.recording.is_none() {
                tracing::warn!(
                    table = name,
                    "its rows over HTTP are not seen without a recording: give -d"
                );
            }

            let is_keyed = KeyReader::new(&ty).is_some();
            let topic = RawTopic::new(&name, ty.name.clone(), is_keyed);
            let qos = self.discovery.reader_qos(&name, Qos::sensor_data());
            let reader = self.participant.raw_reader_of(&topic, &ty, &qos)?;
            self.subscribe(input, reader, &name, &ty);
        }
        self.count_inputs();
        Ok(())
    }

    /// Connects a new input of the engine, which continues from its saved state.
    fn subscribe(&mut self, input: usize, reader: RawReader, topic: &str, ty: &TypeHandle) {
        let gap_filler =
            self.recording.clone().map(|dir| GapFiller::new(dir, self.types, topic, ty));
        let mut subscription = Subscription::new(self.participant, topic, ty, reader, gap_filler);
        if let Some(checkpoints) = &mut self.checkpoints
            && let Some(positions) = checkpoints.restore(&mut self.engine, input, topic)
        {
            subscription.resume(positions);
        }
        self.inputs.insert(input, subscription);
        self.count_inputs();
    }

    /// An awaited model counts: the node is ready, though no robot has connected yet. A model counts
    /// once, however many topics it reads.
    fn count_inputs(&self) {
        let lanes = self.engine.lanes().iter().take(self.inputs.len());
        let companions = lanes.filter(|lane| lane.is_companion()).count();
        let awaited = self.awaited.iter().filter(|model| !model.is_companion()).count();
        self.stats.inputs.store((self.inputs.len() - companions + awaited) as u64, Relaxed);
    }

    /// Looks for new topics, tables, types and sites.
    fn discover(&mut self) -> Result<(), DetectError> {
        let options = self.options;
        let open = |topic: &str, ty| OnlineDetector::new(topic, ty, &options.fields, options);
        for (detector, reader) in self.discovery.poll(self.participant, open)? {
            self.watch(detector, reader);
        }
        self.follow_tables()?;
        self.start_awaited_models()?;
        self.find_sites();
        Ok(())
    }

    /// Adds a topic without a model as the last input.
    fn watch(&mut self, detector: OnlineDetector, reader: RawReader) {
        let topic = detector.topic().to_owned();
        let ty = detector.ty().clone();
        self.engine.watch(detector);
        self.subscribe(self.inputs.len(), reader, &topic, &ty);
    }

    fn start_awaited_models(&mut self) -> Result<(), DetectError> {
        // Going backwards keeps the remaining indexes valid when a model is removed.
        for index in (0..self.awaited.len()).rev() {
            let Some((lane, reader)) = self.awaited[index].poll(self.participant, self.options)?
            else {
                continue;
            };
            self.awaited.remove(index);

            let topic = lane.topic().to_owned();
            let ty = lane.ty().clone();
            tracing::info!(topic, model = lane.model().header().id, "detecting");
            let input = self.engine.add_lane(lane);
            self.subscribe(input, reader, &topic, &ty);
        }
        Ok(())
    }

    /// Whether an input is a table, or a wanted name or pattern may still turn out to mean one. A
    /// detector of typed topics alone need not keep up with the recording.
    fn may_watch_tables(&self) -> bool {
        let has_input =
            |wanted: &String| self.inputs.iter().any(|input| is_called(input.topic(), wanted));
        !self.options.topics.iter().all(has_input)
            || self.inputs.iter().any(Subscription::can_have_tail)
    }

    /// Looks for rows that have reached the recording without the bus.
    fn follow_tables(&mut self) -> Result<(), DetectError> {
        if !self.may_watch_tables() {
            return Ok(());
        }
        // The recording is taken out meanwhile, since adding an input borrows the whole node.
        let Some(mut tables) = self.tables.take() else { return Ok(()) };
        let now = now_ns();
        for source in tables.refresh() {
            let name = source.name();
            self.watch_table_if_wanted(&name)?;
            for input in &mut self.inputs {
                if input.can_have_tail() && input.topic() == name {
                    tables.follow(&source, &mut input.tail, now);
                }
            }
        }
        self.tables = Some(tables);
        Ok(())
    }

    fn watch_table_if_wanted(&mut self, name: &str) -> Result<(), DetectError> {
        match self.discovery.table_reader(self.participant, name) {
            Ok(Some(reader)) => {
                let fields = &self.options.fields;
                let detector = OnlineDetector::new(name, Row::descriptor(), fields, self.options)?;
                self.watch(detector, reader);
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, table = name, "not watched"),
        }
        Ok(())
    }

    /// Prepares diagnostics for each robot or plant whose topics a bridge brings here.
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
                InputItem::Sample(sample, delivery) => {
                    engine.deliver(input, sample, delivery, detections)
                }
                InputItem::Loss(loss) => engine.lose(input, loss),
            });
        }
        engine.score(&now_ns, detections)?;

        // The lag counts from when the slowest input should have been read again.
        let processed = inputs.iter().map(Subscription::processed_until).min();
        let next_poll = processed.unwrap_or(now).saturating_add(TICK_INTERVAL.as_nanos() as i64);
        stats.current_until.store(next_poll, Relaxed);
        Ok(taken)
    }

    fn tick(&mut self, now: i64) -> Result<(), DetectError> {
        let state = |input: usize| self.inputs[input].state();
        self.engine.tick_inputs(now, &state, &mut self.detections)?;
        self.engine.report(&mut self.detections, &mut self.incidents);
        self.engine.end_past_incidents(&mut self.incidents, &state);
        self.update_stats();
        self.apply_reviews_from_bus();
        if let Some(diagnostics) = &mut self.diagnostics {
            diagnostics.publish_due();
        }
        Ok(())
    }

    fn apply_reviews_from_bus(&mut self) {
        for request in self.outputs.take_reviews() {
            // All detectors get the same requests, so this may be another one's incident.
            let Some(incident) = self.incidents.find(&request.id) else { continue };
            let review = Review::new(incident, request.verdict.into(), &request.note);
            // The incident's next sample confirms the review, so that must be on disk first.
            if let Some(checkpoints) = &self.checkpoints
                && !checkpoints.add_review(&review)
            {
                continue;
            }
            self.incidents.review(review);
        }
    }

    fn update_stats(&self) {
        self.stats.lost.store(self.inputs.iter().map(Subscription::lost).sum(), Relaxed);
        self.stats.recovered.store(self.inputs.iter().map(Subscription::recovered).sum(), Relaxed);
        self.stats.withheld.store(self.incidents.withheld(), Relaxed);
    }

    fn refresh(&mut self) {
        self.engine.refresh();
        if let Some(node_names) = &mut self.node_names {
            node_names.refresh();
        }
        self.incidents.refresh(|anomaly| self.engine.evidence(anomaly));
        self.engine.learn_accepted(&self.incidents);
        self.end_left_over_statuses();

        if let Some(checkpoints) = &mut self.checkpoints {
            // `tidewire incident --state` writes reviews straight into the folder.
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

        self.wrong_types.check(self.participant, self.engine.lanes());
    }

    /// Tells the robots of faults that have ended while the detector was not running.
    fn end_left_over_statuses(&mut self) {
        let state = |input: usize| self.inputs[input].state();
        let newest = |topic: &str, point: &str| self.engine.event_time_of(topic, point, &state);
        for incident in self.incidents.take_left_over(newest) {
            if let Some(diagnostics) = &mut self.diagnostics {
                diagnostics.end_left_over(&incident);
            }
        }
    }

    fn publish(&mut self, on_notice: &mut impl FnMut(&Notice)) {
        self.engine.report(&mut self.detections, &mut self.incidents);
        for notice in self.incidents.take_notices() {
            on_notice(&notice);
            match &notice {
                Notice::Anomaly { detection, incident, .. } => {
                    self.outputs.publish_anomaly(detection, self.stats);
                    if let Some(diagnostics) = &mut self.diagnostics {
                        let writer = self.engine.writer_of(&detection.anomaly);
                        diagnostics.publish(detection, incident, writer);
                    }
                }
                Notice::Incident(incident) => {
                    self.outputs.publish_incident(incident, self.stats);
                    if let Some(diagnostics) = &mut self.diagnostics {
                        diagnostics.follow(incident);
                    }
                    if let Some(checkpoints) = &mut self.checkpoints {
                        checkpoints.incidents_changed();
                    }
                }
            }
        }
    }

    /// Closes and publishes all that is open, and saves the state.
    fn finish(mut self, on_notice: &mut impl FnMut(&Notice)) -> Result<(), DetectError> {
        if let Some(diagnostics) = &mut self.diagnostics {
            diagnostics.begin_stop();
        }
        self.engine.finish(now_ns(), &mut self.detections)?;
        self.engine.report(&mut self.detections, &mut self.incidents);
        self.engine.end_past_incidents(&mut self.incidents, &|_| InputState::Gone);
        self.publish(on_notice);
        if let Some(diagnostics) = &self.diagnostics {
            diagnostics.flush();
        }

        self.update_stats();
        self.stats.current_until.store(i64::MAX, Relaxed);

        if let Some(checkpoints) = &mut self.checkpoints {
            // An earlier write must be over before the same file is written again.
            checkpoints.wait();
            checkpoints.save_incidents(&self.incidents);
            checkpoints.save(&mut self.engine, &self.inputs, &mut self.detections);
            checkpoints.wait();
        }
        Ok(())
    }
}
