//! The detection engine, shared by live subscriptions and recordings: samples in, detections out.
//!
//! There are two clocks. Event time is the samples' own. The arrival clock is the host's clock when
//! live, and event time again in a recording. Staleness is measured on the arrival clock, so that a
//! replayed experiment from years ago does not look stale.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_idl::{Guid, Sample};
use tidewire_types::event::Anomaly;

use crate::arrivals::{Arrivals, Delivery, InputState, Loss, Route};
use crate::event::{Detection, Phase};
use crate::incident::{Evidence, Incidents};
use crate::lane::{FindType, Lane};
use crate::online::{Near, OnlineDetector, Scope};
use crate::{DetectError, DetectOptions, DetectStats};

/// Runs models, and detectors without a model, on their topics.
///
/// Its inputs are numbered: first the lanes, then the topics without a model.
pub struct Engine {
    lanes: Vec<Lane>,
    fresh: Vec<OnlineDetector>,
    scope: Scope,
    /// In ns of event time.
    cool_down: i64,
    stats: Arc<DetectStats>,
}

impl Engine {
    /// Loads the models and checks each against its topic's type; `find` gets (topic, type).
    ///
    /// # Errors
    /// When a file is bad, a type unknown, or a model made for another type.
    pub fn new(
        options: &DetectOptions,
        find: &FindType<'_>,
        stats: Arc<DetectStats>,
    ) -> Result<Self, DetectError> {
        let lanes = options.models.iter().map(|chosen| Lane::new(chosen, options, find));
        Self::with_lanes(options, lanes.collect::<Result<_, _>>()?, stats)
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
            fresh: Vec::new(),
            scope: Scope { points: options.points.iter().cloned().collect(), fields: 0 },
            cool_down: options.events.cool_down_ns(),
            stats,
        })
    }

    /// Returns the lane's input. Those of the topics without a model move up by one.
    pub(crate) fn add_lane(&mut self, lane: Lane) -> usize {
        self.lanes.push(lane);
        self.lanes.len() - 1
    }

    /// The writer of the last sample of an anomaly's collection point and topic.
    pub(crate) fn writer_of(&mut self, anomaly: &Anomaly) -> Option<Guid> {
        let lanes = self.lanes.iter_mut().filter(|lane| lane.topic() == anomaly.topic);
        let fresh = self.fresh.iter_mut().filter(|topic| topic.topic() == anomaly.topic);
        let mut all =
            lanes.flat_map(Lane::arrivals).chain(fresh.flat_map(OnlineDetector::arrivals));
        all.find(|(point, _)| *point == anomaly.point).map(|(_, arrivals)| arrivals.writer())
    }

    /// Reloads models whose files have changed. If a new model does not fit, the old one stays.
    pub fn refresh(&mut self) {
        self.lanes.iter_mut().for_each(|lane| lane.refresh(&self.stats));
    }

    /// Topics that are watched without a model.
    pub fn fresh(&self) -> &[OnlineDetector] {
        &self.fresh
    }

    /// The most anomalous subsequence of an open or just closed event, and its nearest neighbour.
    pub fn near(&self, anomaly: &Anomaly) -> Option<Near> {
        let fresh = self.fresh.iter().filter(|topic| topic.topic() == anomaly.topic);
        let lanes = self.lanes.iter().filter(|lane| lane.topic() == anomaly.topic);
        let fresh = fresh.filter_map(|topic| topic.near(anomaly).cloned()).next();
        fresh.or_else(|| lanes.filter_map(|lane| lane.near(anomaly)).next())
    }

    /// Adds a topic without a model.
    pub fn watch(&mut self, topic: OnlineDetector) {
        self.fresh.push(topic);
    }

    /// Takes a sample of a topic without a model, given by its index.
    pub fn push_fresh(
        &mut self,
        topic: usize,
        sample: &Sample,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        self.take(self.lanes.len() + topic, sample, Delivery { now, route: Route::Direct }, out);
    }

    /// The lanes; a sample goes to each whose topic it is of.
    pub fn lanes(&self) -> &[Lane] {
        &self.lanes
    }

    /// Takes a sample of lane `lane` that arrived at `arrival`; windows wait for
    /// [`score`](Self::score).
    pub fn push(&mut self, lane: usize, sample: &Sample, arrival: i64, out: &mut Vec<Detection>) {
        self.take(lane, sample, Delivery { now: arrival, route: Route::Direct }, out);
    }

    pub(crate) fn take(
        &mut self,
        input: usize,
        sample: &Sample,
        delivery: Delivery,
        out: &mut Vec<Detection>,
    ) {
        let before = out.len();
        let Self { lanes, fresh, scope, stats, .. } = self;
        stats.samples.fetch_add(1, Relaxed);
        match input.checked_sub(lanes.len()) {
            None => lanes[input].push(sample, delivery, scope, stats, out),
            Some(topic) => fresh[topic].push(sample, delivery, scope, stats, out),
        }
        tally(stats, &out[before..]);
    }

    /// Records that samples of an input are missing.
    pub(crate) fn lose(&mut self, input: usize, loss: Loss<'_>) {
        let lose = |(point, arrivals): (&str, &mut Arrivals)| arrivals.lose(point, loss);
        match input.checked_sub(self.lanes.len()) {
            None => self.lanes[input].arrivals().for_each(lose),
            Some(topic) => self.fresh[topic].arrivals().for_each(lose),
        }
    }

    /// Records that the detector did not run for `stall` ns before `now`.
    pub(crate) fn discount(&mut self, stall: i64, now: i64) {
        let lanes = self.lanes.iter_mut().flat_map(Lane::arrivals);
        let all = lanes.chain(self.fresh.iter_mut().flat_map(OnlineDetector::arrivals));
        all.for_each(|(_, arrivals)| arrivals.discount(stall, now));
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
        tally(&self.stats, &out[before..]);
        Ok(())
    }

    /// Advances the arrival clock to `now`: idle series stop waiting for late rows, stale series
    /// are reported where `alive` says that the lane still has a writer, and calm events close.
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

    pub(crate) fn tick_inputs(
        &mut self,
        now: i64,
        state: &dyn Fn(usize) -> InputState,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        let before = out.len();
        for (input, lane) in self.lanes.iter_mut().enumerate() {
            lane.hand_over(now, &mut self.scope, &self.stats, out)?;
            lane.tick(now, state(input), &self.stats, out)?;
        }
        for (topic, input) in self.fresh.iter_mut().zip(self.lanes.len()..) {
            topic.tick(now, state(input), out);
        }
        tally(&self.stats, &out[before..]);
        Ok(())
    }

    /// The stream has ended: scores what is left and closes every event.
    ///
    /// # Errors
    /// When a detector's computation fails.
    pub fn finish(&mut self, now: i64, out: &mut Vec<Detection>) -> Result<(), DetectError> {
        let before = out.len();
        for lane in &mut self.lanes {
            lane.finish(now, &self.stats, out)?;
        }
        self.fresh.iter_mut().for_each(|topic| topic.finish(now, out));
        tally(&self.stats, &out[before..]);
        Ok(())
    }

    /// The evidence of an open or just closed event.
    pub(crate) fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        let mut fresh = self.fresh.iter().filter(|topic| topic.topic() == anomaly.topic);
        let mut lanes = self.lanes.iter().filter(|lane| lane.topic() == anomaly.topic);
        let fresh = fresh.find_map(|topic| topic.evidence(anomaly));
        fresh.or_else(|| lanes.find_map(|lane| lane.evidence(anomaly)))
    }

    /// Moves the latest detections into their incidents.
    pub(crate) fn report(&self, detections: &mut Vec<Detection>, incidents: &mut Incidents) {
        for detection in detections.drain(..) {
            let anomaly = &detection.anomaly;
            let (near, fallback) = (self.near(anomaly), Evidence::of(anomaly));
            let evidence = self.evidence(anomaly).unwrap_or(&fallback);
            incidents.add(detection, near, evidence, self.cool_down);
        }
    }

    /// Ends the incidents that their topics have passed. An input without writers has passed all.
    pub(crate) fn advance(&self, incidents: &mut Incidents, state: &dyn Fn(usize) -> InputState) {
        incidents.advance(|wanted| {
            let lanes = self.lanes.iter().map(|lane| (lane.topic(), lane.newest()));
            let all = lanes.chain(self.fresh.iter().map(|it| (it.topic(), it.newest())));
            let own = all.enumerate().filter(|(_, (topic, _))| *topic == wanted);
            let own = own.filter(|(input, _)| state(*input) != InputState::Gone);
            own.map(|(_, (_, newest))| newest).min().unwrap_or(i64::MAX)
        });
    }

    /// Identifies what an input learns: its saved state fits only an input with the same fingerprint.
    pub(crate) fn fingerprint(&self, input: usize) -> String {
        match input.checked_sub(self.lanes.len()) {
            None => self.lanes[input].fingerprint(),
            Some(topic) => self.fresh[topic].fingerprint(),
        }
    }

    /// Scores the waiting rows of an input, and serialises what it has learned.
    pub(crate) fn save(
        &mut self,
        input: usize,
        out: &mut Vec<Detection>,
    ) -> postcard::Result<Vec<u8>> {
        let before = out.len();
        let saved = match input.checked_sub(self.lanes.len()) {
            None => self.lanes[input].save(out),
            Some(topic) => self.fresh[topic].save(out),
        };
        tally(&self.stats, &out[before..]);
        saved
    }

    pub(crate) fn restore(&mut self, input: usize, saved: &[u8]) -> postcard::Result<()> {
        match input.checked_sub(self.lanes.len()) {
            None => self.lanes[input].restore(saved, &mut self.scope),
            Some(topic) => self.fresh[topic].restore(saved, &mut self.scope),
        }
    }
}

fn tally(stats: &DetectStats, detections: &[Detection]) {
    for detection in detections {
        match detection.phase {
            Phase::Opened => stats.opened.fetch_add(1, Relaxed),
            Phase::Closed => stats.closed.fetch_add(1, Relaxed),
        };
    }
}
