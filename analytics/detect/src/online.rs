//! Online detection without a model: each series is compared with its own history.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_idl::{InstanceState, Sample, TypeHandle, TypeSupport};
use tidewire_novelty::{FieldOptions, Finding, Kind, Likeness, Watch};
use tidewire_stream::Extractor;
use tidewire_types::event::Anomaly;
use tidewire_types::line::Row;

use crate::event::{Detection, Phase};
use crate::{DetectError, DetectOptions, DetectStats};

/// Events per series whose nearest neighbour is kept: a burst may hold many unreported ones.
const MAX_RECENT_EVENTS: usize = 64;

/// Less history is kept than for a file, since the cost per sample grows with it.
const OPTIONS: FieldOptions = FieldOptions { memory: 2500, threshold: 1.1, quiet: 100, start: 150 };

/// Limits the watched fields, summed over all series: each takes 0.2 MB.
const MAX_FIELDS: usize = 5000;

/// A sample that is this far ahead of the clock has a wrong timestamp.
pub(crate) const MAX_CLOCK_SKEW_NS: i64 = 3_600_000_000_000;

/// A detector for a topic or table that has no trained model.
pub struct OnlineDetector {
    topic: Arc<str>,
    ty: TypeHandle,
    extractor: Extractor,
    alarms: f64,
    /// In ns of event time.
    cool_down: i64,
    series: HashMap<(Arc<str>, Arc<str>), Series>,
    is_full: bool,
}

/// Rows of a series are scored in batches, which costs less. These limit a batch's size and delay.
const MAX_BATCH_ROWS: usize = 64;
const MAX_BATCH_DELAY_NS: i64 = 100_000_000;

/// The detector of one collection point, or of one of its symbols.
struct Series {
    watch: Watch,
    /// Rows not scored yet, each with its time.
    waiting: Vec<(i64, Vec<f64>)>,
    arrivals: Vec<i64>,
    last: i64,
    /// When the last row arrived, on the arrival clock.
    arrived: Option<i64>,
    /// The open event. Findings in quick succession are merged into it.
    open: Option<Anomaly>,
    /// The nearest neighbours of recent events, by start time.
    near: VecDeque<(i64, Near)>,
}

/// A field's anomalous subsequence, and its nearest earlier neighbour.
#[derive(Clone, Debug, PartialEq)]
pub struct Near {
    pub field: String,
    /// The two subsequences, and the time of the earlier one.
    pub like: Likeness,
}

impl OnlineDetector {
    /// Watches the named fields of a topic, or all numeric ones.
    ///
    /// # Errors
    /// When it has no numeric field, or lacks a named one.
    pub fn new(
        topic: &str,
        ty: TypeHandle,
        fields: &[String],
        options: &DetectOptions,
    ) -> Result<Self, DetectError> {
        if ty.name == Row::TYPE_NAME && fields.is_empty() {
            return Err(DetectError::Lines { topic: topic.into() });
        }
        let extractor = Extractor::new(&ty, Some(fields).filter(|fields| !fields.is_empty()))?;
        Ok(Self {
            topic: topic.into(),
            ty,
            extractor,
            alarms: options.false_alarms,
            cool_down: options.events.cool_down_ms * 1_000_000,
            series: HashMap::new(),
            is_full: false,
        })
    }

    pub fn topic(&self) -> &str {
        &self.topic
    }

    pub fn ty(&self) -> &TypeHandle {
        &self.ty
    }

    pub(crate) fn push(
        &mut self,
        sample: &Sample,
        now: i64,
        points: &HashSet<String>,
        watched: &mut usize,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) {
        stats.samples.fetch_add(1, Relaxed);
        if sample.info.state != InstanceState::Alive {
            return self.leave(Some(&sample.info.point), out);
        }
        let Ok(row) = self.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return;
        };
        let point = row.point.unwrap_or(&sample.info.point);
        if !row.concerned || !points.is_empty() && !points.contains(point) {
            return;
        }
        let key = (Arc::from(point), Arc::from(row.group));
        let fields = row.values.len();
        let series = match self.series.get_mut(&key) {
            Some(series) => series,
            None if *watched + fields > MAX_FIELDS => {
                if !std::mem::replace(&mut self.is_full, true) {
                    tracing::warn!(
                        topic = &*self.topic,
                        "it has more than {MAX_FIELDS} fields in all its series: the others are not watched"
                    );
                }
                return;
            }
            None => {
                *watched += fields;
                let watch = Watch::new(fields, OPTIONS).with_alarms(self.alarms);
                let series = Series {
                    watch,
                    waiting: Vec::new(),
                    arrivals: Vec::new(),
                    last: i64::MIN,
                    arrived: Some(now),
                    open: None,
                    near: VecDeque::new(),
                };
                self.series.entry(key.clone()).or_insert(series)
            }
        };
        let time = sample.info.source_time;
        if time < series.last || time.saturating_sub(now) > MAX_CLOCK_SKEW_NS {
            stats.late.fetch_add(1, Relaxed);
            return;
        }
        (series.last, series.arrived) = (time, Some(now));
        series.waiting.push((time, row.values.to_vec()));
        series.arrivals.push(now);
        stats.windows.fetch_add(1, Relaxed);
        if series.waiting.len() >= MAX_BATCH_ROWS {
            let name =
                SeriesName { topic: &self.topic, key: &key, fields: self.extractor.fields() };
            series.score_pending(&name, self.cool_down, out);
        }
    }

    fn score_pending(&mut self, out: &mut Vec<Detection>) {
        let before = out.len();
        for (key, series) in &mut self.series {
            let name = SeriesName { topic: &self.topic, key, fields: self.extractor.fields() };
            series.score_pending(&name, self.cool_down, out);
        }
        in_order(&mut out[before..]);
    }

    /// The most anomalous subsequence of an open or just closed event.
    pub(crate) fn near(&self, anomaly: &Anomaly) -> Option<&Near> {
        let own = self.series.iter().filter(|(key, _)| *key.0 == *anomaly.point);
        let mut near = own.flat_map(|(_, series)| series.near.iter().rev());
        near.find(|(start, near)| {
            *start == anomaly.start_ns && anomaly.fields.first() == Some(&near.field)
        })
        .map(|(_, near)| near)
    }

    /// Records that a collection point, or all of them, left cleanly and so are not stale.
    pub(crate) fn leave(&mut self, point: Option<&str>, out: &mut Vec<Detection>) {
        self.score_pending(out);
        let gone = self.series.iter_mut().filter(|(key, _)| point.is_none_or(|it| it == &*key.0));
        for (_, series) in gone {
            series.watch.leave();
            series.arrived = None;
        }
    }

    /// Looks for stale series, while the topic has a writer.
    pub(crate) fn check_staleness(&mut self, now: i64, out: &mut Vec<Detection>) {
        let before = out.len();
        let fields = self.extractor.fields();
        for (key, series) in &mut self.series {
            let Some(arrived) = series.arrived else { continue };
            let pause = now.saturating_sub(arrived);
            let name = SeriesName { topic: &self.topic, key, fields };
            let is_silent = |series: &Series| series.watch.silence(pause) >= 1.0;
            let waits = |series: &Series| {
                series
                    .arrivals
                    .first()
                    .is_some_and(|first| now.saturating_sub(*first) >= MAX_BATCH_DELAY_NS)
            };
            if waits(series) || is_silent(series) {
                series.score_pending(&name, self.cool_down, out);
            }
            if !is_silent(series) {
                continue;
            }
            // The event grows while the series stays stale.
            let was_open = series.open.is_some();
            let finding = Finding {
                kind: Kind::Silent,
                start: series.last,
                end: series.last.saturating_add(pause),
                peak: series.last,
                score: series.watch.silence(pause),
                fields: (0..fields.len()).collect(),
                like: None,
            };
            name.add(&mut series.open, &mut series.near, &finding);
            let open = series.open.clone().filter(|_| !was_open);
            out.extend(open.map(|anomaly| Detection {
                phase: Phase::Opened,
                noticed: now,
                anomaly,
            }));
        }
        in_order(&mut out[before..]);
    }

    /// Ends the stream: closes the open events.
    pub(crate) fn finish(&mut self, now: i64, out: &mut Vec<Detection>) {
        self.score_pending(out);
        let mut series: Vec<_> = self.series.iter_mut().collect();
        series.sort_by(|one, other| one.0.cmp(other.0));
        let fields = self.extractor.fields();
        for (key, series) in series {
            let name = SeriesName { topic: &self.topic, key, fields };
            for finding in series.watch.end() {
                name.add(&mut series.open, &mut series.near, &finding);
            }
            let open = series.open.take();
            out.extend(open.map(|anomaly| Detection {
                phase: Phase::Closed,
                noticed: now,
                anomaly,
            }));
        }
    }
}

/// Sorts the detections of several series.
fn in_order(found: &mut [Detection]) {
    found.sort_by(|one, other| {
        (one.noticed, &one.anomaly.point).cmp(&(other.noticed, &other.anomaly.point))
    });
}

impl Series {
    fn score_pending(&mut self, name: &SeriesName<'_>, cool_down: i64, out: &mut Vec<Detection>) {
        if self.waiting.is_empty() {
            return;
        }
        let Self { watch, waiting, arrivals, open, near, .. } = self;
        watch.push_all(waiting, |at, ended, watch| {
            let (time, noticed) = (waiting[at].0, arrivals[at]);
            let was_open = open.is_some();
            for finding in ended.iter().chain(watch.begun()) {
                name.add(open, near, finding);
            }
            let mut emit = |phase, anomaly| out.push(Detection { phase, noticed, anomaly });
            if let Some(open) = open.as_ref().filter(|_| !was_open) {
                emit(Phase::Opened, open.clone());
            }
            let busy = watch.is_busy();
            let over = |open: &mut Anomaly| !busy && time.saturating_sub(open.end_ns) >= cool_down;
            if let Some(open) = open.take_if(over) {
                emit(Phase::Closed, open);
            }
        });
        waiting.clear();
        arrivals.clear();
    }
}

/// Identifies a series in anomalies.
struct SeriesName<'a> {
    topic: &'a str,
    key: &'a (Arc<str>, Arc<str>),
    fields: &'a [String],
}

impl SeriesName<'_> {
    /// Opens an event for a finding, or merges it into the open one.
    fn add(&self, open: &mut Option<Anomaly>, near: &mut VecDeque<(i64, Near)>, finding: &Finding) {
        let (point, group) = self.key;
        let name = |at: &usize| match &**group {
            "" => self.fields[*at].clone(),
            group => format!("{group}/{}", self.fields[*at]),
        };
        let kind = match finding.kind {
            Kind::Event => "event",
            Kind::State => "state",
            Kind::Stuck => "stuck",
            Kind::Silent => "silent",
        };
        let open = open.get_or_insert_with(|| Anomaly {
            point: point.to_string(),
            topic: self.topic.into(),
            start_ns: finding.start,
            end_ns: finding.end,
            score: 0.0,
            threshold: 1.0,
            fields: Vec::new(),
            model: String::new(),
        });
        open.end_ns = open.end_ns.max(finding.end);
        let own: Vec<String> = finding.fields.iter().map(name).collect();
        if finding.score > open.score {
            // The highest-scoring field comes first.
            open.fields.retain(|field| !own.contains(field));
            open.fields.splice(..0, own);
            open.score = finding.score;
            let like = finding.like.clone().zip(open.fields.first().cloned());
            if let Some((like, field)) = like {
                near.pop_back_if(|(start, last)| (*start, &last.field) == (open.start_ns, &field));
                near.push_back((open.start_ns, Near { field, like }));
                near.drain(..near.len().saturating_sub(MAX_RECENT_EVENTS));
            }
            open.model = format!("novelty/{kind}");
        } else {
            let more = own.into_iter().filter(|field| !open.fields.contains(field));
            open.fields.extend(more.collect::<Vec<_>>());
        }
    }
}
