//! The detection engine, shared by live subscriptions and recordings: samples in, detections out.
//!
//! The engine has numbered *inputs*. First come the *lanes*, each of which runs a trained model on
//! a topic. Then come the topics that are watched without a model, which the public methods call
//! *fresh*. An *event* is an anomaly over its whole time, and gives one [`Detection`] when it opens
//! and one when it closes.
//!
//! There are two clocks. Event time is the samples' own. The arrival clock is the host's clock when
//! live, and event time again in a recording. Staleness is measured on the arrival clock, so that a
//! replayed experiment from years ago does not look stale.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_idl::{Guid, Sample};
use tidewire_types::event::Anomaly;

use crate::arrivals::{Arrivals, Delivery, InputState, Loss, Route};
use crate::error::{DecodeError, EncodeError};
use crate::event::{Detection, Phase};
use crate::incident::{Evidence, Incidents};
use crate::lane::{FindType, Lane};
use crate::online::{CompanionRow, Near, OnlineDetector, WatchScope};
use crate::{DetectError, DetectOptions, DetectStats};

/// Runs models, and detectors without a model, on their topics.
pub struct Engine {
    lanes: Vec<Lane>,
    untrained: Vec<OnlineDetector>,
    scope: WatchScope,
    /// Anomalies that are less than this apart are one incident, in ns of event time.
    cool_down: i64,
    stats: Arc<DetectStats>,
}

/// Where the engine keeps an input: an index into its lanes, or into its untrained detectors.
enum InputIndex {
    Lane(usize),
    Untrained(usize),
}

impl Engine {
    /// Loads the models and checks each against its topic's type; `find` looks that up by the names
    /// of the topic and the type.
    ///
    /// # Errors
    /// When a file is bad, a type unknown, or a model made for another type.
    pub fn new(
        options: &DetectOptions,
        find: &FindType<'_>,
        stats: Arc<DetectStats>,
    ) -> Result<Self, DetectError> {
        let mut lanes = Vec::new();
        for chosen in &options.models {
            for part in 0..Lane::parts(chosen)? {
                lanes.push(Lane::new(chosen, part, options, find)?);
            }
        }
        Self::with_lanes(options, lanes, stats)
    }

    /// Starts with the lanes of some of the models; [`Self::add_lane`] takes the others.
    pub(crate) fn with_lanes(
        options: &DetectOptions,
        lanes: Vec<Lane>,
        stats: Arc<DetectStats>,
    ) -> Result<Self, DetectError> {
        if options.models.is_empty() && options.topics.is_empty() {
            return Err(DetectError::NoModel);
        }
        Ok(Self {
            lanes,
            untrained: Vec::new(),
            scope: WatchScope::new(&options.points),
            cool_down: options.events.cool_down_ns(),
            stats,
        })
    }

    /// Adds a lane, and returns its input number. Those of the topics without a model go up by one.
    pub(crate) fn add_lane(&mut self, lane: Lane) -> usize {
        self.lanes.push(lane);
        self.lanes.len() - 1
    }

    fn locate(&self, input: usize) -> InputIndex {
        match input.checked_sub(self.lanes.len()) {
            None => InputIndex::Lane(input),
            Some(index) => InputIndex::Untrained(index),
        }
    }

    /// The writer of the last sample of an anomaly's collection point and topic.
    pub(crate) fn writer_of(&mut self, anomaly: &Anomaly) -> Option<Guid> {
        let lanes = self.lanes.iter_mut().filter(|lane| lane.topic() == anomaly.topic);
        let untrained =
            self.untrained.iter_mut().filter(|detector| detector.topic() == anomaly.topic);
        let mut series =
            lanes.flat_map(Lane::arrivals).chain(untrained.flat_map(OnlineDetector::arrivals));
        let (_, arrivals) = series.find(|(point, _)| *point == anomaly.point)?;
        Some(arrivals.writer())
    }

    fn lanes_on(&self, topic: &str) -> impl Iterator<Item = &Lane> {
        self.lanes.iter().filter(move |lane| lane.topic() == topic)
    }

    fn untrained_on(&self, topic: &str) -> impl Iterator<Item = &OnlineDetector> {
        self.untrained.iter().filter(move |detector| detector.topic() == topic)
    }

    /// Reloads models whose files have changed. If a new model does not fit, the old one stays.
    pub fn refresh(&mut self) {
        for lane in &mut self.lanes {
            lane.refresh(&self.stats);
        }
    }

    /// Topics that are watched without a model.
    pub fn fresh(&self) -> &[OnlineDetector] {
        &self.untrained
    }

    /// The most anomalous subsequence of an open or just closed event, and its nearest neighbour.
    pub fn near(&self, anomaly: &Anomaly) -> Option<Near> {
        self.untrained_on(&anomaly.topic)
            .find_map(|detector| detector.near(anomaly).cloned())
            .or_else(|| self.lanes_on(&anomaly.topic).find_map(|lane| lane.near(anomaly)))
    }

    /// Adds a topic without a model.
    pub fn watch(&mut self, topic: OnlineDetector) {
        self.untrained.push(topic);
    }

    /// Takes a sample of a topic without a model, given by its index.
    pub fn push_fresh(
        &mut self,
        topic: usize,
        sample: &Sample,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        self.deliver(self.lanes.len() + topic, sample, Delivery { now, route: Route::Direct }, out);
    }

    /// The lanes. The caller passes a sample to every lane of its topic.
    pub fn lanes(&self) -> &[Lane] {
        &self.lanes
    }

    /// Takes a sample of lane `lane` that arrived at `arrival`; windows wait for
    /// [`score`](Self::score).
    pub fn push(&mut self, lane: usize, sample: &Sample, arrival: i64, out: &mut Vec<Detection>) {
        self.deliver(lane, sample, Delivery { now: arrival, route: Route::Direct }, out);
    }

    /// Passes a sample to an input.
    pub(crate) fn deliver(
        &mut self,
        input: usize,
        sample: &Sample,
        delivery: Delivery,
        out: &mut Vec<Detection>,
    ) {
        let before = out.len();
        let index = self.locate(input);
        let Self { lanes, untrained, scope, stats, .. } = self;
        stats.samples.fetch_add(1, Relaxed);
        match index {
            InputIndex::Lane(index) => {
                if let Some(row) = lanes[index].push(sample, delivery, scope, stats, out) {
                    pass_to_model(lanes, index, &row, delivery.now);
                }
            }
            InputIndex::Untrained(index) => {
                untrained[index].push(sample, delivery, scope, stats, out)
            }
        }
        count_detections(stats, &out[before..]);
    }

    /// Records that samples of an input are missing.
    pub(crate) fn lose(&mut self, input: usize, loss: Loss<'_>) {
        let lose = |(point, arrivals): (&str, &mut Arrivals)| arrivals.lose(point, loss);
        match self.locate(input) {
            InputIndex::Lane(index) => self.lanes[index].arrivals().for_each(lose),
            InputIndex::Untrained(index) => self.untrained[index].arrivals().for_each(lose),
        }
    }

    /// Records that the detector did not run for `stall` ns before `now`.
    pub(crate) fn discount(&mut self, stall: i64, now: i64) {
        let lanes = self.lanes.iter_mut().flat_map(Lane::arrivals);
        let untrained = self.untrained.iter_mut().flat_map(OnlineDetector::arrivals);
        for (_, arrivals) in lanes.chain(untrained) {
            arrivals.discount(stall, now);
        }
    }

    /// Scores the pending windows. `clock` reads the arrival clock.
    ///
    /// # Errors
    /// When a detector's computation fails.
    pub fn score(
        &mut self,
        clock: &dyn Fn() -> i64,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        let before = out.len();
        for lane in &mut self.lanes {
            lane.score(clock, &self.stats, out)?;
        }
        count_detections(&self.stats, &out[before..]);
        Ok(())
    }

    /// Advances the arrival clock to `now`: idle series stop waiting for late rows, stale series
    /// are reported where `alive` says that the input still has a writer, and calm events close.
    ///
    /// # Errors
    /// When a detector's computation fails.
    pub fn tick(
        &mut self,
        now: i64,
        alive: &dyn Fn(usize) -> bool,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        let state = |input| if alive(input) { InputState::Complete } else { InputState::Gone };
        self.tick_inputs(now, &state, out)
    }

    /// Works like [`Self::tick`], for inputs that may also be behind or still receiving.
    pub(crate) fn tick_inputs(
        &mut self,
        now: i64,
        state: &dyn Fn(usize) -> InputState,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        let before = out.len();
        for (input, lane) in self.lanes.iter_mut().enumerate() {
            if let Some(detector) = lane.online() {
                detector.release_rows(now, &mut self.scope, &self.stats, out);
            }
            lane.hand_over(now, &mut self.scope, &self.stats, out)?;
            lane.tick(now, state(input), &self.stats, out)?;
        }
        for (detector, input) in self.untrained.iter_mut().zip(self.lanes.len()..) {
            detector.tick(now, state(input), out);
        }
        count_detections(&self.stats, &out[before..]);
        Ok(())
    }

    /// The stream has ended: scores what is left and closes every event.
    ///
    /// # Errors
    /// When a detector's computation fails.
    pub fn finish(&mut self, now: i64, out: &mut Vec<Detection>) -> Result<(), DetectError> {
        let before = out.len();
        for lane in &mut self.lanes {
            if let Some(detector) = lane.online() {
                detector.release_rows(i64::MAX, &mut self.scope, &self.stats, out);
            }
            lane.finish(now, &self.stats, out)?;
        }
        for detector in &mut self.untrained {
            detector.finish(now, out);
        }
        count_detections(&self.stats, &out[before..]);
        Ok(())
    }

    /// What each field has contributed to an open or just closed event.
    pub(crate) fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.untrained_on(&anomaly.topic)
            .find_map(|detector| detector.evidence(anomaly))
            .or_else(|| self.lanes_on(&anomaly.topic).find_map(|lane| lane.evidence(anomaly)))
    }

    /// Moves the latest detections into their incidents.
    pub(crate) fn report(&self, detections: &mut Vec<Detection>, incidents: &mut Incidents) {
        for detection in detections.drain(..) {
            let anomaly = &detection.anomaly;
            let near = self.near(anomaly);
            let fallback = Evidence::of(anomaly);
            let evidence = self.evidence(anomaly).unwrap_or(&fallback);
            incidents.add(detection, near, evidence, self.cool_down);
        }
    }

    /// Lets the detectors learn what goes on of the incidents that a person has marked as normal.
    pub(crate) fn learn_accepted(&mut self, incidents: &Incidents) {
        for (anomaly, seen) in incidents.accepted() {
            let detectors =
                self.lanes.iter_mut().filter_map(Lane::online).chain(&mut self.untrained);
            for detector in detectors.filter(|detector| detector.topic() == anomaly.topic) {
                detector.accept(anomaly, seen);
            }
        }
    }

    /// Ends the incidents that the event time of their topics has left behind.
    pub(crate) fn end_past_incidents(
        &self,
        incidents: &mut Incidents,
        state: &dyn Fn(usize) -> InputState,
    ) {
        incidents.advance(|topic, point| self.event_time_of(topic, point, state));
    }

    /// The event time that all inputs of a topic have reached. One without writers holds nothing
    /// up.
    pub(crate) fn event_time_of(
        &self,
        topic: &str,
        point: &str,
        state: &dyn Fn(usize) -> InputState,
    ) -> i64 {
        let lanes = self.lanes.iter().map(|lane| (lane.topic(), lane.newest(point)));
        let untrained =
            self.untrained.iter().map(|detector| (detector.topic(), detector.newest(point)));

        let mut reached = i64::MAX;
        for (input, (input_topic, newest)) in lanes.chain(untrained).enumerate() {
            if input_topic == topic && state(input) != InputState::Gone {
                reached = reached.min(newest);
            }
        }
        reached
    }

    /// Identifies what an input learns: its saved state fits only an input with the same
    /// fingerprint.
    pub(crate) fn fingerprint(&self, input: usize) -> String {
        match self.locate(input) {
            InputIndex::Lane(index) => self.lanes[index].fingerprint(),
            InputIndex::Untrained(index) => self.untrained[index].fingerprint(),
        }
    }

    /// Scores the waiting rows of an input, and serialises what it has learned.
    pub(crate) fn save(
        &mut self,
        input: usize,
        out: &mut Vec<Detection>,
    ) -> Result<Vec<u8>, EncodeError> {
        let before = out.len();
        let saved = match self.locate(input) {
            InputIndex::Lane(index) => self.lanes[index].save(out),
            InputIndex::Untrained(index) => self.untrained[index].save(out),
        };
        count_detections(&self.stats, &out[before..]);
        saved
    }

    /// Continues an input from what [`Self::save`] has returned.
    pub(crate) fn restore(&mut self, input: usize, saved: &[u8]) -> Result<(), DecodeError> {
        match self.locate(input) {
            InputIndex::Lane(index) => self.lanes[index].restore(saved, &mut self.scope),
            InputIndex::Untrained(index) => self.untrained[index].restore(saved, &mut self.scope),
        }
    }
}

/// Passes a row from the lane of a companion to that of its model.
fn pass_to_model(lanes: &mut [Lane], companion: usize, row: &CompanionRow, now: i64) {
    for index in 0..lanes.len() {
        if lanes[index].is_part_with(&lanes[companion])
            && let Some(detector) = lanes[index].online()
        {
            detector.push_companion(row, now);
        }
    }
}

fn count_detections(stats: &DetectStats, detections: &[Detection]) {
    for detection in detections {
        match detection.phase {
            Phase::Opened => stats.opened.fetch_add(1, Relaxed),
            Phase::Closed => stats.closed.fetch_add(1, Relaxed),
        };
    }
}
