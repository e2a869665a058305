//! Runs a model of windows, such as an autoencoder, on the series of one topic.
//!
//! [`WindowDetector::push`] turns samples into rows and cuts them into windows. These wait until
//! [`WindowDetector::score`] gives them to the model in one batch, and [`Events`] turns the scores
//! into anomalies. A series that pauses for too long is *stale*, which is an anomaly too.
//!
//! `now` is always on the arrival clock: the host's clock when live, and event time in a recording.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use serde::{Deserialize, Serialize};
use tidewire_idl::{InstanceState, Sample};
use tidewire_models::model::Calibration;
use tidewire_models::{Model, Score, Scorer};
use tidewire_stream::{Extractor, Row, SeriesKey, StreamStats, Window, Windows};
use tidewire_types::event::Anomaly;

use super::drift::{FitChange, ModelDrift, RateCheck};
use crate::arrivals::{Arrivals, Continuity, Delivery, InputState, MAX_CLOCK_SKEW_NS};
use crate::error::{DecodeError, EncodeError};
use crate::event::{Detection, Events};
use crate::incident::{Evidence, Excursions};
use crate::machines::Machines;
use crate::online::{Near, WatchScope};
use crate::options::FALSE_ALARMS;
use crate::past::RecentRows;
use crate::series_id::SeriesId;
use crate::{DetectError, DetectOptions, DetectStats, point};

/// Series per topic whose recent rows are kept, to show beside an anomaly. Each takes about 0.2 MB.
const MAX_SERIES_WITH_HISTORY: usize = 500;

pub(super) struct WindowDetector {
    topic: Arc<str>,
    extractor: Extractor,
    windows: Windows,
    scorer: Scorer,
    events: Events,
    machines: Machines,
    /// The series by collection point and group, which is the rest of a sample's key.
    series: HashMap<SeriesId, KnownSeries>,
    /// The windows that wait to be scored, each with the time at which it was completed.
    pending: Vec<(i64, Window)>,
    /// A reused buffer for the output of `windows`.
    completed: Vec<Window>,
    /// The series that were reported as stale, and have sent nothing since.
    silent: HashSet<SeriesKey>,
    /// The counts of `windows` that have been added to the node's statistics.
    counted: StreamStats,
    /// The highest event time of a sample.
    newest: i64,
    drifts: HashMap<SeriesKey, ModelDrift>,
    /// How far the fields of each series have moved from their levels.
    excursions: HashMap<SeriesKey, Excursions>,
    recent_rows: HashMap<SeriesKey, RecentRows>,
}

struct KnownSeries {
    key: SeriesKey,
    arrivals: Arrivals,
    rate: RateCheck,
}

/// A series in the detector's saved state. The order of the fields is the file format.
#[derive(Serialize, Deserialize)]
struct SavedSeries<'a> {
    point: &'a str,
    group: &'a str,
    arrivals: Arrivals,
    calibration: Calibration,
}

impl WindowDetector {
    pub fn new(
        topic: &str,
        model: &Arc<Model>,
        extractor: Extractor,
        options: &DetectOptions,
    ) -> Result<Self, DetectError> {
        let header = model.header();
        let windows = Windows::new(header.window.clone())?;
        let events = Events::new(&header.id, &header.fields, options.events.clone())
            .with_tags(extractor.is_sparse());
        if options.false_alarms != FALSE_ALARMS {
            tracing::warn!(
                model = header.id,
                "a model of windows keeps the threshold of its training, whatever the sensitivity"
            );
        }
        Ok(Self {
            topic: topic.into(),
            extractor,
            windows,
            scorer: Scorer::new(model.clone()),
            events,
            machines: Machines::default(),
            series: HashMap::new(),
            pending: Vec::new(),
            completed: Vec::new(),
            silent: HashSet::new(),
            counted: StreamStats::default(),
            newest: i64::MIN,
            drifts: HashMap::new(),
            excursions: HashMap::new(),
            recent_rows: HashMap::new(),
        })
    }

    /// Swaps in another model. The state of the series and their open events are kept.
    pub fn swap(&mut self, model: Arc<Model>, stats: &DetectStats) -> Result<(), DetectError> {
        let header = model.header();
        if header.window != *self.windows.spec() {
            self.windows = Windows::new(header.window.clone())?;
            self.counted = StreamStats::default();
            self.pending = Vec::new();
        }
        self.events.rename(&header.id);
        self.forget_drifts(stats);
        self.scorer = Scorer::new(model);
        Ok(())
    }

    /// Takes the series that the outgoing model did not fit out of the node's count.
    pub fn forget_drifts(&mut self, stats: &DetectStats) {
        let unfit = self.drifts.values().filter(|drift| drift.is_unfit()).count();
        stats.unfit.fetch_sub(unfit as u64, Relaxed);
        self.drifts.clear();
    }

    /// The values of an anomaly's leading field, beside the most similar earlier ones.
    pub fn near(&self, anomaly: &Anomaly) -> Option<Near> {
        let (id, kind) = anomaly.model.rsplit_once('/')?;
        let header = self.scorer.model().header();
        // A stale series has no values to show.
        if id != header.id || kind == "stale" {
            return None;
        }

        // The field is `group/name`, unless the slash belongs to its own name.
        let field = anomaly.fields.first()?;
        let (group, name) = field.rsplit_once('/').unwrap_or(("", field));
        let index = header.fields.iter().position(|known| known == name || known == field)?;

        let (_, rows) = self.recent_rows.iter().find(|(key, _)| {
            *key.point == *anomaly.point && (key.group.is_empty() || *key.group == *group)
        })?;
        let like = rows.likeness(index, (anomaly.start_ns, anomaly.end_ns))?;
        Some(Near { field: field.clone(), like })
    }

    pub fn newest(&self) -> i64 {
        self.newest
    }

    pub fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.events.evidence(anomaly)
    }

    /// The arrivals of each series, with its collection point.
    pub fn arrivals(&mut self) -> impl Iterator<Item = (&str, &mut Arrivals)> {
        self.series.values_mut().map(|series| (&*series.key.point, &mut series.arrivals))
    }

    /// Takes a sample; its windows wait for [`score`](Self::score).
    pub fn push(
        &mut self,
        sample: &Sample,
        delivery: Delivery,
        scope: &WatchScope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) {
        let time = sample.info.source_time;
        let now = delivery.now;
        self.newest = self.newest.max(time);
        if sample.info.state != InstanceState::Alive {
            let point = self.machines.point_of_writer(&sample.info.point).to_owned();
            self.forget(|key| *key.point == *point);
            return;
        }

        let Ok(row) = self.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return;
        };
        let point = point::of_sample(&sample.info, row.point);
        if !row.concerned || !scope.includes(&point, row.group) {
            return;
        }

        let entry = self.series.entry(self.machines.of_row(&sample.info, &row));
        let KnownSeries { key, arrivals, rate } =
            entry.or_insert_with_key(|SeriesId { point, group }| KnownSeries {
                key: SeriesKey::new(&self.topic, point, group),
                arrivals: Arrivals::default(),
                rate: RateCheck::default(),
            });
        rate.push(key, time, self.scorer.model().header());
        let awaited_since = arrivals.awaited_since();
        match arrivals.push(&sample.info, delivery) {
            Continuity::Duplicate => return,
            Continuity::Follows => {
                // A tick sees a silence only while the detector is up to date, so the pause before
                // each row is judged too.
                if let Some(since) = awaited_since
                    && time.saturating_sub(now) <= MAX_CLOCK_SKEW_NS
                    && let Some(score) = stale_score(&self.scorer, key, time.saturating_sub(since))
                {
                    self.events.silence(key, since, time, &score, now, out);
                    self.silent.insert(key.clone());
                }
            }
            // No window may span the missing rows.
            Continuity::AfterLoss => self.windows.remove(key),
            Continuity::StartsOver => {
                self.windows.remove(key);
                self.scorer.remove(key);
                self.recent_rows.remove(key);
                self.newest = time;
            }
        }
        if self.silent.remove(key) {
            self.events.spoke(key);
            self.events.advance(time, now, out);
        }

        let row = Row { time, sequence: sample.info.sequence, values: row.values.to_vec() };
        remember_row(&mut self.recent_rows, &self.events, key, &row);
        self.windows.push(key, row, now, &mut self.completed);
        self.queue_completed(now);
    }

    fn queue_completed(&mut self, now: i64) {
        self.pending.extend(self.completed.drain(..).map(|window| (now, window)));
    }

    /// Idle series stop waiting for late rows, stale series are reported, and calm events close.
    pub fn tick(
        &mut self,
        now: i64,
        input: InputState,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        self.windows.advance(now, &mut self.completed);
        self.queue_completed(now);
        self.score(&|| now, stats, out)?;

        if input == InputState::Gone {
            self.forget(|_| true);
            self.events.finish(now, out);
        }
        for KnownSeries { key, arrivals, .. } in self.series.values() {
            if let Some(pause) = arrivals.silence(now, input)
                && let Some(score) = stale_score(&self.scorer, key, pause.length)
            {
                self.events.silence(key, pause.since, pause.end(), &score, now, out);
                self.silent.insert(key.clone());
            }
        }

        self.events.advance(self.newest, now, out);
        self.count_refused_rows(stats);
        Ok(())
    }

    /// The stream has ended: scores what is left and closes every event.
    pub fn finish(
        &mut self,
        now: i64,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        self.windows.flush(&mut self.completed);
        self.queue_completed(now);
        self.score(&|| now, stats, out)?;
        self.events.finish(now, out);
        self.count_refused_rows(stats);
        Ok(())
    }

    /// Serialises what has been learned since training.
    pub fn save(&self) -> Result<Vec<u8>, EncodeError> {
        let series = self.series.values().map(|KnownSeries { key, arrivals, .. }| SavedSeries {
            point: &key.point,
            group: &key.group,
            arrivals: arrivals.clone(),
            calibration: self.scorer.calibration(key),
        });
        postcard::to_vec(&series.collect::<Vec<_>>())
    }

    pub fn restore(&mut self, saved: &[u8]) -> Result<(), DecodeError> {
        let series: Vec<SavedSeries<'_>> = postcard::from_bytes(saved)?;
        for SavedSeries { point, group, mut arrivals, calibration } in series {
            let key = SeriesKey::new(&self.topic, point, group);
            arrivals.restore();
            self.scorer.restore(&key, calibration);
            self.series.insert(
                SeriesId::new(point, group),
                KnownSeries { key, arrivals, rate: RateCheck::default() },
            );
        }
        Ok(())
    }

    /// Scores the windows that wait. `clock` is read afterwards, so the latency includes the model.
    pub fn score(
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

        for ((window, score), arrival) in windows.iter().zip(&scores).zip(arrivals) {
            stats.latency(now.saturating_sub(arrival));
            if let Some(score) = score {
                self.follow_drift(&window.series, window.end, score.ratio() > 1.0, stats);
                self.follow_events(window, score, now, out);
            }
        }
        Ok(())
    }

    /// Passes on the last hop of a scored window. Its other rows were in earlier windows.
    fn follow_events(
        &mut self,
        window: &Window,
        score: &Score,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        let hop = self.windows.spec().hop;
        let intervals = (window.length() as i64 - 1).max(1);
        let interval_ns = window.end.saturating_sub(window.start) / intervals;
        let hop_start = window.end - interval_ns * intervals.min(hop as i64);
        self.events.window(&window.series, hop_start, window.end, score, now, out);

        let is_open = self.events.is_open_for(&window.series);
        let excursions = self.excursions.entry(window.series.clone()).or_default();
        let rows = window.values.chunks(window.fields.max(1));
        for row in rows.skip(window.length().saturating_sub(hop)) {
            excursions.push(row, is_open);
        }
        self.events.add_excursions(&window.series, excursions);
    }

    /// Counts and warns of the series that the model no longer fits.
    fn follow_drift(&mut self, series: &SeriesKey, time: i64, is_above: bool, stats: &DetectStats) {
        match self.drifts.entry(series.clone()).or_default().push(time, is_above) {
            Some(FitChange::Lost) => {
                stats.unfit.fetch_add(1, Relaxed);
                let model = &self.scorer.model().header().id;
                tracing::warn!(%series, model, "for an hour most of its windows have been unlike the training data: if it is healthy, train the model again");
            }
            Some(FitChange::Regained) => {
                stats.unfit.fetch_sub(1, Relaxed);
            }
            None => {}
        }
    }

    /// Drops the windows of series whose source has left cleanly.
    fn forget(&mut self, has_left: impl Fn(&SeriesKey) -> bool) {
        for KnownSeries { key, arrivals, .. } in self.series.values_mut() {
            if has_left(key) && arrivals.awaited_since().is_some() {
                arrivals.leave();
                self.windows.remove(key);
                self.recent_rows.remove(key);
                self.silent.remove(key);
                self.events.gone(key);
            }
        }
    }

    fn count_refused_rows(&mut self, stats: &DetectStats) {
        let total = self.windows.stats();
        stats.late.fetch_add(total.late - self.counted.late, Relaxed);
        stats.invalid.fetch_add(total.invalid - self.counted.invalid, Relaxed);
        self.counted = total;
    }
}

/// The score of a pause, if it is long enough for the series to be stale.
fn stale_score(scorer: &Scorer, key: &SeriesKey, pause_ns: i64) -> Option<Score> {
    scorer.silence(key, pause_ns).filter(|score| score.ratio() > 1.0)
}

fn remember_row(
    recent_rows: &mut HashMap<SeriesKey, RecentRows>,
    events: &Events,
    key: &SeriesKey,
    row: &Row,
) {
    if let Some(rows) = recent_rows.get_mut(key) {
        // An event is compared with the rows before it, so a long one must not push them out.
        if !events.is_open_for(key) {
            rows.push(row.time, &row.values);
        }
    } else if recent_rows.len() < MAX_SERIES_WITH_HISTORY {
        recent_rows.entry(key.clone()).or_default().push(row.time, &row.values);
    }
}
