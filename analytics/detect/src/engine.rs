//! The detection engine, shared by live subscriptions and recordings: samples in, detections out.
//!
//! There are two clocks. Event time is the samples' own. The arrival clock is the host's clock when
//! live, and event time again in a recording. Staleness is measured on the arrival clock, so that a
//! replayed experiment from years ago does not look stale.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::SystemTime;

use tidewire_idl::{InstanceState, Sample, TypeHandle};
use tidewire_models::{Model, Scorer};
use tidewire_stream::{Extractor, Row, SeriesKey, StreamError, StreamStats, Window, Windows};
use tidewire_types::event::Anomaly;

use crate::event::{Detection, Events, Phase};
use crate::online::{Near, OnlineDetector};
use crate::past::RecentRows;
use crate::{DetectError, DetectOptions, DetectStats};

/// Runs models, and detectors without a model, on their topics.
pub struct Engine {
    lanes: Vec<Lane>,
    fresh: Vec<OnlineDetector>,
    /// The number of fields in all series without a model.
    watched: usize,
    points: HashSet<String>,
    stats: Arc<DetectStats>,
}

/// One model on one topic.
pub struct Lane {
    topic: Arc<str>,
    ty: TypeHandle,
    extractor: Extractor,
    windows: Windows,
    scorer: Scorer,
    events: Events,
    keys: HashMap<(Arc<str>, String), SeriesKey>,
    pending: Vec<(i64, Window)>,
    cut: Vec<Window>,
    silent: HashSet<SeriesKey>,
    counted: StreamStats,
    newest: i64,
    /// The model's file, and its stamp when it was read.
    file: PathBuf,
    stamp: Stamp,
    drifts: HashMap<SeriesKey, Drift>,
    recent_rows: HashMap<SeriesKey, RecentRows>,
}

/// A file's modification time and length.
type Stamp = Option<(SystemTime, u64)>;

fn stamp(file: &Path) -> Stamp {
    let known = std::fs::metadata(file).ok()?;
    Some((known.modified().ok()?, known.len()))
}

/// Tracks model drift: the recent share of a series' windows above the threshold.
#[derive(Default)]
struct Drift {
    since: Option<i64>,
    windows: u32,
    above: f64,
    warned: bool,
}

/// Drift is judged over this many windows and ns, since a real fault is repaired sooner. A model is
/// unfit above the second share of windows, and fits again below the first.
const DRIFT_HORIZON: (u32, i64) = (500, 3_600_000_000_000);
const DRIFT_SHARES: (f64, f64) = (0.2, 0.5);

/// Series per topic whose recent rows are kept, to show beside an anomaly. Each takes about 0.2 MB.
const MAX_SERIES_WITH_HISTORY: usize = 500;

/// Looks up a type, in a recording's own catalogue or in the registry.
pub type FindType<'a> = dyn Fn(&str, &str) -> Option<TypeHandle> + 'a;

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
        if options.models.is_empty() && options.topics.is_empty() {
            return Err(DetectError::NoModel);
        }
        let mut lanes = Vec::new();
        for chosen in &options.models {
            // IMPORTANT: stamp before reading, so that a file replaced meanwhile is reloaded.
            let stamp = stamp(&chosen.file);
            let model = Arc::new(Model::load(&chosen.file)?);
            let topic = chosen.topic.clone().unwrap_or_else(|| model.header().topic.clone());
            let mut lane = Lane::new(model, &topic, options, find)?;
            (lane.file, lane.stamp) = (chosen.file.clone(), stamp);
            lanes.push(lane);
        }
        let points = options.points.iter().cloned().collect();
        Ok(Self { lanes, fresh: Vec::new(), watched: 0, points, stats })
    }

    /// Reloads models whose files have changed. If a new model does not fit, the old one stays.
    pub fn refresh(&mut self) {
        for lane in &mut self.lanes {
            let changed = stamp(&lane.file);
            if changed.is_none() || changed == lane.stamp {
                continue;
            }
            lane.stamp = changed;
            let file = lane.file.clone();
            let new = Model::load(&file).and_then(|model| {
                model.check_schema(&lane.ty.name, &lane.model().header().fields)?;
                Ok(model)
            });
            match new.map_err(DetectError::from).and_then(|model| lane.take(model)) {
                Ok(()) => {
                    let model = &lane.model().header().id;
                    tracing::info!(file = %file.display(), model, "model reloaded");
                    self.stats.swapped.fetch_add(1, Relaxed);
                }
                Err(error) => {
                    tracing::warn!(file = %file.display(), %error, "the file has changed, but the previous model stays in use")
                }
            }
        }
    }

    /// Topics that are watched without a model.
    pub fn fresh(&self) -> &[OnlineDetector] {
        &self.fresh
    }

    /// The most anomalous subsequence of an open or just closed event, and its nearest neighbour.
    pub fn near(&self, anomaly: &Anomaly) -> Option<Near> {
        let fresh = self.fresh.iter().filter(|topic| topic.topic() == anomaly.topic);
        let lanes = self.lanes.iter().filter(|lane| *lane.topic == *anomaly.topic);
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
        let before = out.len();
        self.fresh[topic].push(sample, now, &self.points, &mut self.watched, &self.stats, out);
        tally(&self.stats, &out[before..]);
    }

    /// The lanes; a sample goes to each whose topic it is of.
    pub fn lanes(&self) -> &[Lane] {
        &self.lanes
    }

    /// Takes a sample of lane `lane` that arrived at `arrival`; windows wait for
    /// [`score`](Self::score).
    pub fn push(&mut self, lane: usize, sample: &Sample, arrival: i64, out: &mut Vec<Detection>) {
        self.stats.samples.fetch_add(1, Relaxed);
        let before = out.len();
        let lane = &mut self.lanes[lane];
        lane.newest = lane.newest.max(sample.info.source_time);
        if sample.info.state != InstanceState::Alive {
            return lane.forget(&sample.info.point);
        }
        let Ok(row) = lane.extractor.read(&sample.payload) else {
            self.stats.undecodable.fetch_add(1, Relaxed);
            return;
        };
        if !row.concerned {
            return;
        }
        // The collection point is the sample's `point`, or the writer's name if the type has none.
        let point = match row.point {
            Some(point) if point != sample.info.point.as_ref() => point.into(),
            _ => sample.info.point.clone(),
        };
        if !self.points.is_empty() && !self.points.contains(point.as_ref()) {
            return;
        }
        let id = (point, row.group.to_string());
        let key = lane.keys.entry(id).or_insert_with_key(|(point, group)| SeriesKey {
            topic: lane.topic.clone(),
            point: point.clone(),
            group: group.as_str().into(),
        });
        let row = Row {
            time: sample.info.source_time,
            sequence: sample.info.sequence,
            values: row.values.to_vec(),
        };
        if lane.silent.remove(key) {
            lane.events.spoke(key);
            lane.events.advance(row.time, arrival, out);
            tally(&self.stats, &out[before..]);
        }
        let has_capacity = lane.recent_rows.len() < MAX_SERIES_WITH_HISTORY;
        match lane.recent_rows.get_mut(key) {
            // An event is compared with the rows before it, however long it lasts.
            Some(_) if lane.events.is_open(&key.point) => {}
            Some(past) => past.push(row.time, &row.values),
            None if has_capacity => {
                lane.recent_rows.entry(key.clone()).or_default().push(row.time, &row.values);
            }
            None => {}
        }
        lane.windows.push(key, row, arrival, &mut lane.cut);
        lane.pending.extend(lane.cut.drain(..).map(|w| (arrival, w)));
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
        let before = out.len();
        for (index, lane) in self.lanes.iter_mut().enumerate() {
            lane.windows.advance(now, &mut lane.cut);
            lane.pending.extend(lane.cut.drain(..).map(|w| (now, w)));
            lane.score(&|| now, &self.stats, out)?;
            if alive(index) {
                lane.check_staleness(now, out);
            } else {
                // Its writers have left cleanly: the series are not stale.
                lane.forget_all();
                lane.events.finish(now, out);
            }
            lane.events.advance(lane.newest, now, out);
            lane.count(&self.stats);
        }
        for (index, topic) in self.fresh.iter_mut().enumerate() {
            // A topic without writers is not stale.
            match alive(self.lanes.len() + index) {
                true => topic.check_staleness(now, out),
                false => topic.leave(None, out),
            }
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
            lane.windows.flush(&mut lane.cut);
            lane.pending.extend(lane.cut.drain(..).map(|w| (now, w)));
            lane.score(&|| now, &self.stats, out)?;
            lane.events.finish(now, out);
            lane.count(&self.stats);
        }
        self.fresh.iter_mut().for_each(|topic| topic.finish(now, out));
        tally(&self.stats, &out[before..]);
        Ok(())
    }
}

impl Lane {
    fn new(
        model: Arc<Model>,
        topic: &str,
        options: &DetectOptions,
        find: &FindType<'_>,
    ) -> Result<Self, DetectError> {
        let header = model.header();
        let ty = find(topic, &header.type_name).ok_or_else(|| DetectError::UnknownType {
            topic: topic.into(),
            type_name: header.type_name.clone(),
        })?;
        // Report a wrong type as such, before its missing fields.
        if ty.name != header.type_name {
            let fields = match Extractor::new(&ty, None) {
                Ok(all) => all.fields().to_vec(),
                // Line protocol rows carry their own field names.
                Err(StreamError::NoNumericField { .. }) => Vec::new(),
                Err(error) => return Err(error.into()),
            };
            model.check_schema(&ty.name, &fields)?;
        }
        let extractor = Extractor::new(&ty, Some(&header.fields))?;
        model.check_schema(extractor.type_name(), extractor.fields())?;
        let windows = Windows::new(header.window.clone())?;
        let events = Events::new(&header.id, &header.fields, options.events.clone());
        Ok(Self {
            topic: topic.into(),
            ty,
            extractor,
            windows,
            scorer: Scorer::new(model),
            events,
            keys: HashMap::new(),
            pending: Vec::new(),
            cut: Vec::new(),
            silent: HashSet::new(),
            counted: StreamStats::default(),
            newest: i64::MIN,
            file: PathBuf::new(),
            stamp: None,
            drifts: HashMap::new(),
            recent_rows: HashMap::new(),
        })
    }

    /// Swaps in another model. The state of the series and their open events are kept.
    fn take(&mut self, model: Model) -> Result<(), DetectError> {
        let header = model.header();
        if header.window != *self.windows.spec() {
            self.windows = Windows::new(header.window.clone())?;
            (self.counted, self.pending) = (StreamStats::default(), Vec::new());
        }
        self.events.rename(&header.id);
        self.drifts.clear();
        self.scorer = Scorer::new(model.into());
        Ok(())
    }

    fn near(&self, anomaly: &Anomaly) -> Option<Near> {
        let (id, kind) = anomaly.model.rsplit_once('/')?;
        let header = self.scorer.model().header();
        // A stale series has no values to show.
        if id != header.id || kind == "stale" {
            return None;
        }
        let field = anomaly.fields.first()?;
        let (group, name) = field.rsplit_once('/').unwrap_or(("", field));
        let at = header.fields.iter().position(|own| own == name || own == field)?;
        let own = |key: &SeriesKey| {
            *key.point == *anomaly.point && (key.group.is_empty() || *key.group == *group)
        };
        let (_, past) = self.recent_rows.iter().find(|(key, _)| own(key))?;
        let like = past.likeness(at, (anomaly.start_ns, anomaly.end_ns))?;
        Some(Near { field: field.clone(), like })
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    pub fn ty(&self) -> &TypeHandle {
        &self.ty
    }

    pub fn model(&self) -> &Arc<Model> {
        self.scorer.model()
    }

    fn score(
        &mut self,
        clock: &dyn Fn() -> i64,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let (arrivals, windows): (Vec<i64>, Vec<Window>) = self.pending.drain(..).unzip();
        let scores = self.scorer.score(&windows)?;
        let now = clock();
        stats.windows.fetch_add(windows.len() as u64, Relaxed);
        let hop = self.windows.spec().hop as i64;
        for ((window, score), arrival) in windows.iter().zip(&scores).zip(arrivals) {
            stats.latency(now.saturating_sub(arrival));
            if let Some(score) = score {
                self.fit(&window.series, window.end, score.ratio() > 1.0, stats);
                // Only a window's last hop is new; the rest has been scored before.
                let rows = (window.length() as i64 - 1).max(1);
                let length = window.end.saturating_sub(window.start);
                let newest = window.end - length / rows * hop.min(rows);
                self.events.window(&window.series, newest, window.end, score, now, out);
            }
        }
        Ok(())
    }

    /// Tracks whether the model still fits a series.
    fn fit(&mut self, series: &SeriesKey, time: i64, above: bool, stats: &DetectStats) {
        let fit = self.drifts.entry(series.clone()).or_default();
        let since = *fit.since.get_or_insert(time);
        fit.windows = fit.windows.saturating_add(1);
        fit.above +=
            (f64::from(u8::from(above)) - fit.above) / f64::from(fit.windows.min(DRIFT_HORIZON.0));
        let enough =
            fit.windows >= DRIFT_HORIZON.0 && time.saturating_sub(since) >= DRIFT_HORIZON.1;
        if enough && fit.above > DRIFT_SHARES.1 && !fit.warned {
            fit.warned = true;
            stats.unfit.fetch_add(1, Relaxed);
            let model = &self.scorer.model().header().id;
            tracing::warn!(%series, model, "for an hour most of its windows have been unlike the training data: if it is healthy, train the model again");
        } else if fit.warned && fit.above < DRIFT_SHARES.0 {
            fit.warned = false;
            stats.unfit.fetch_sub(1, Relaxed);
        }
    }

    fn check_staleness(&mut self, now: i64, out: &mut Vec<Detection>) {
        for (key, last, idle) in self.windows.idle(now) {
            if let Some(score) = self.scorer.silence(key, idle).filter(|s| s.ratio() > 1.0) {
                self.events.silence(key, last, last.saturating_add(idle), &score, now, out);
                self.silent.insert(key.clone());
            }
        }
    }

    /// Drops the series of a collection point whose instances are gone.
    fn forget(&mut self, point: &str) {
        self.forget_where(|key| key.point.as_ref() == point);
    }

    fn forget_all(&mut self) {
        self.forget_where(|_| true);
    }

    fn forget_where(&mut self, which: impl Fn(&SeriesKey) -> bool) {
        let gone: Vec<SeriesKey> = self.windows.series().filter(|k| which(k)).cloned().collect();
        for key in gone {
            self.windows.remove(&key);
            self.recent_rows.remove(&key);
            self.silent.remove(&key);
            self.events.gone(&key);
        }
    }

    fn count(&mut self, stats: &DetectStats) {
        let now = self.windows.stats();
        stats.late.fetch_add(now.late - self.counted.late, Relaxed);
        stats.invalid.fetch_add(now.invalid - self.counted.invalid, Relaxed);
        self.counted = now;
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
