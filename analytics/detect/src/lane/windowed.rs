//! Runs a model of windows, such as an autoencoder, on the series of one topic.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_idl::{InstanceState, Sample};
use tidewire_models::model::Calibration;
use tidewire_models::{Model, Scorer};
use tidewire_stream::{Extractor, Row, SeriesKey, StreamStats, Window, Windows};
use tidewire_types::event::Anomaly;

use crate::arrivals::{Arrivals, Continuity, Delivery, InputState, MAX_CLOCK_SKEW_NS};
use crate::event::{Detection, Events};
use crate::incident::{Evidence, Excursions};
use crate::online::{Near, Scope};
use crate::options::FALSE_ALARMS;
use crate::past::RecentRows;
use crate::{DetectError, DetectOptions, DetectStats, point};

pub(super) struct WindowDetector {
    topic: Arc<str>,
    extractor: Extractor,
    windows: Windows,
    scorer: Scorer,
    events: Events,
    /// By collection point and group.
    series: HashMap<(Arc<str>, String), (SeriesKey, Arrivals)>,
    pending: Vec<(i64, Window)>,
    cut: Vec<Window>,
    silent: HashSet<SeriesKey>,
    counted: StreamStats,
    newest: i64,
    drifts: HashMap<SeriesKey, Drift>,
    excursions: HashMap<SeriesKey, Excursions>,
    recent_rows: HashMap<SeriesKey, RecentRows>,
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
            series: HashMap::new(),
            pending: Vec::new(),
            cut: Vec::new(),
            silent: HashSet::new(),
            counted: StreamStats::default(),
            newest: i64::MIN,
            drifts: HashMap::new(),
            excursions: HashMap::new(),
            recent_rows: HashMap::new(),
        })
    }

    /// Swaps in another model. The state of the series and their open events are kept.
    pub fn swap(&mut self, model: Arc<Model>) -> Result<(), DetectError> {
        let header = model.header();
        if header.window != *self.windows.spec() {
            self.windows = Windows::new(header.window.clone())?;
            (self.counted, self.pending) = (StreamStats::default(), Vec::new());
        }
        self.events.rename(&header.id);
        self.drifts.clear();
        self.scorer = Scorer::new(model);
        Ok(())
    }

    pub fn near(&self, anomaly: &Anomaly) -> Option<Near> {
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

    pub fn newest(&self) -> i64 {
        self.newest
    }

    pub fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.events.evidence(anomaly)
    }

    /// The arrivals of each series, with its collection point.
    pub fn arrivals(&mut self) -> impl Iterator<Item = (&str, &mut Arrivals)> {
        self.series.iter_mut().map(|((point, _), (_, arrivals))| (&**point, arrivals))
    }

    /// Takes a sample; its windows wait for [`score`](Self::score).
    pub fn push(
        &mut self,
        sample: &Sample,
        delivery: Delivery,
        scope: &Scope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) {
        let (time, now) = (sample.info.source_time, delivery.now);
        self.newest = self.newest.max(time);
        if sample.info.state != InstanceState::Alive {
            return self.forget(|key| key.point == sample.info.point);
        }
        let Ok(row) = self.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return;
        };
        let point = point::of_sample(&sample.info, row.point);
        // Most samples can share the string of their writer.
        let point: Arc<str> =
            if *point == *sample.info.point { sample.info.point.clone() } else { point.into() };
        if !row.concerned || !scope.includes(&point, row.group) {
            return;
        }
        let entry = self.series.entry((point, row.group.to_string()));
        let (key, arrivals) = entry.or_insert_with_key(|(point, group)| {
            (SeriesKey::new(&self.topic, point, group), Arrivals::default())
        });
        let mut awaited = arrivals.awaited_since();
        match arrivals.push(&sample.info, delivery) {
            Continuity::Duplicate => return,
            Continuity::Follows => {}
            // No window may span the missing rows.
            Continuity::AfterLoss => {
                self.windows.remove(key);
                awaited = None;
            }
            Continuity::StartsOver => {
                self.windows.remove(key);
                self.scorer.remove(key);
                self.recent_rows.remove(key);
                (self.newest, awaited) = (time, None);
            }
        }
        // The arrival clock shows a silence only while the detector is up to date.
        if let Some(since) = awaited.filter(|_| time.saturating_sub(now) <= MAX_CLOCK_SKEW_NS)
            && let Some(score) = self.scorer.silence(key, time.saturating_sub(since))
            && score.ratio() > 1.0
        {
            self.events.silence(key, since, time, &score, now, out);
            self.silent.insert(key.clone());
        }
        if self.silent.remove(key) {
            self.events.spoke(key);
            self.events.advance(time, now, out);
        }
        let row = Row { time, sequence: sample.info.sequence, values: row.values.to_vec() };
        let has_capacity = self.recent_rows.len() < MAX_SERIES_WITH_HISTORY;
        match self.recent_rows.get_mut(key) {
            // An event is compared with the rows before it, however long it lasts.
            Some(_) if self.events.is_open_for(key) => {}
            Some(past) => past.push(time, &row.values),
            None if has_capacity => {
                self.recent_rows.entry(key.clone()).or_default().push(time, &row.values);
            }
            None => {}
        }
        self.windows.push(key, row, now, &mut self.cut);
        self.pending.extend(self.cut.drain(..).map(|window| (now, window)));
    }

    /// Idle series stop waiting for late rows, stale series are reported, and calm events close.
    pub fn tick(
        &mut self,
        now: i64,
        input: InputState,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        self.windows.advance(now, &mut self.cut);
        self.pending.extend(self.cut.drain(..).map(|window| (now, window)));
        self.score(&|| now, stats, out)?;
        if input == InputState::Gone {
            self.forget(|_| true);
            self.events.finish(now, out);
        }
        for (key, arrivals) in self.series.values() {
            if let Some((since, pause)) = arrivals.silence(now, input)
                && let Some(score) = self.scorer.silence(key, pause).filter(|s| s.ratio() > 1.0)
            {
                self.events.silence(key, since, since.saturating_add(pause), &score, now, out);
                self.silent.insert(key.clone());
            }
        }
        self.events.advance(self.newest, now, out);
        self.count(stats);
        Ok(())
    }

    /// The stream has ended: scores what is left and closes every event.
    pub fn finish(
        &mut self,
        now: i64,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) -> Result<(), DetectError> {
        self.windows.flush(&mut self.cut);
        self.pending.extend(self.cut.drain(..).map(|window| (now, window)));
        self.score(&|| now, stats, out)?;
        self.events.finish(now, out);
        self.count(stats);
        Ok(())
    }

    /// What has been learned since training.
    pub fn save(&self) -> postcard::Result<Vec<u8>> {
        let all = self.series.values().map(|(key, arrivals)| {
            (&*key.point, &*key.group, arrivals, self.scorer.calibration(key))
        });
        postcard::to_allocvec(&all.collect::<Vec<_>>())
    }

    pub fn restore(&mut self, saved: &[u8]) -> postcard::Result<()> {
        let all: Vec<(&str, &str, Arrivals, Calibration)> = postcard::from_bytes(saved)?;
        for (point, group, mut arrivals, calibration) in all {
            let key = SeriesKey::new(&self.topic, point, group);
            arrivals.restore();
            self.scorer.restore(&key, calibration);
            self.series.insert((key.point.clone(), group.to_owned()), (key, arrivals));
        }
        Ok(())
    }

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
                let is_open = self.events.is_open_for(&window.series);
                let excursions = self.excursions.entry(window.series.clone()).or_default();
                let new = window.values.chunks(window.fields.max(1));
                let new = new.skip(window.length().saturating_sub(hop as usize));
                new.for_each(|row| excursions.push(row, is_open));
                self.events.measure(&window.series, excursions);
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

    /// Drops the windows of series whose source has left cleanly.
    fn forget(&mut self, which: impl Fn(&SeriesKey) -> bool) {
        for (key, arrivals) in self.series.values_mut() {
            if which(key) && arrivals.awaited_since().is_some() {
                arrivals.leave();
                self.windows.remove(key);
                self.recent_rows.remove(key);
                self.silent.remove(key);
                self.events.gone(key);
            }
        }
    }

    fn count(&mut self, stats: &DetectStats) {
        let now = self.windows.stats();
        stats.late.fetch_add(now.late - self.counted.late, Relaxed);
        stats.invalid.fetch_add(now.invalid - self.counted.invalid, Relaxed);
        self.counted = now;
    }
}
