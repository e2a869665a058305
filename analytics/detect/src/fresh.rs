//! Topics without a model: each series is compared with its own past.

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

/// Events of a series whose likeness is kept. A burst of samples may have many before the first one is told.
const RECENT: usize = 64;

/// Fewer values are remembered than of a file, since the cost of each sample grows with them.
const OPTIONS: FieldOptions = FieldOptions { memory: 2500, threshold: 1.1, quiet: 100, start: 150 };

/// Fields of all series that are watched at most: each takes 0.2 MB.
const MOST: usize = 5000;

/// A sample that is so far ahead of the clock has a wrong time, ns.
pub(crate) const AHEAD: i64 = 3_600_000_000_000;

/// A topic or table that no model was trained for.
pub struct Fresh {
    topic: Arc<str>,
    ty: TypeHandle,
    extractor: Extractor,
    alarms: f64,
    /// ns of event time.
    cool_down: i64,
    series: HashMap<(Arc<str>, Arc<str>), Series>,
    is_full: bool,
}

/// Rows of a series that wait at most, and how long they do, in ns: they are looked at together, since that costs less.
const TOGETHER: usize = 64;
const WAIT: i64 = 100_000_000;

/// What one point says, or one symbol of it.
struct Series {
    watch: Watch,
    /// Rows that were not looked at yet, each with when it came.
    waiting: Vec<(i64, Vec<f64>)>,
    arrivals: Vec<i64>,
    last: i64,
    /// When that came, on the arrival clock.
    arrived: Option<i64>,
    /// What goes on. Findings that follow each other soon are one event.
    open: Option<Anomaly>,
    /// What is unusual in the last events, and since when that was.
    near: VecDeque<(i64, Near)>,
}

/// The values of a field that stand out, and those before that were most like them.
#[derive(Clone, Debug, PartialEq)]
pub struct Near {
    /// The field.
    pub field: String,
    /// What it did, and when it did something like that.
    pub like: Likeness,
}

impl Fresh {
    /// Looks at the numeric fields of a topic, or at those that are named.
    ///
    /// # Errors
    /// When it has none, or not those.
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

    /// Its name.
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Its type.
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
            None if *watched + fields > MOST => {
                if !std::mem::replace(&mut self.is_full, true) {
                    tracing::warn!(
                        topic = &*self.topic,
                        "it has more than {MOST} fields in all its series: the others are not watched"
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
        if time < series.last || time.saturating_sub(now) > AHEAD {
            stats.late.fetch_add(1, Relaxed);
            return;
        }
        (series.last, series.arrived) = (time, Some(now));
        series.waiting.push((time, row.values.to_vec()));
        series.arrivals.push(now);
        stats.windows.fetch_add(1, Relaxed);
        if series.waiting.len() >= TOGETHER {
            let name = Name { topic: &self.topic, key: &key, fields: self.extractor.fields() };
            series.look(&name, self.cool_down, out);
        }
    }

    /// Looks at all that waits.
    fn look(&mut self, out: &mut Vec<Detection>) {
        let before = out.len();
        for (key, series) in &mut self.series {
            let name = Name { topic: &self.topic, key, fields: self.extractor.fields() };
            series.look(&name, self.cool_down, out);
        }
        in_order(&mut out[before..]);
    }

    /// What stands out most in an event that goes on or has just ended.
    pub(crate) fn near(&self, anomaly: &Anomaly) -> Option<&Near> {
        let own = self.series.iter().filter(|(key, _)| *key.0 == *anomaly.point);
        let mut near = own.flat_map(|(_, series)| series.near.iter().rev());
        near.find(|(start, near)| {
            *start == anomaly.start_ns && anomaly.fields.first() == Some(&near.field)
        })
        .map(|(_, near)| near)
    }

    /// A point has left, or everybody: that is no silence.
    pub(crate) fn leave(&mut self, point: Option<&str>, out: &mut Vec<Detection>) {
        self.look(out);
        let gone = self.series.iter_mut().filter(|(key, _)| point.is_none_or(|it| it == &*key.0));
        for (_, series) in gone {
            series.watch.leave();
            series.arrived = None;
        }
    }

    /// Looks for series that have been silent for too long, while somebody writes the topic.
    pub(crate) fn listen(&mut self, now: i64, out: &mut Vec<Detection>) {
        let before = out.len();
        let fields = self.extractor.fields();
        for (key, series) in &mut self.series {
            let Some(arrived) = series.arrived else { continue };
            let pause = now.saturating_sub(arrived);
            let name = Name { topic: &self.topic, key, fields };
            let is_silent = |series: &Series| series.watch.silence(pause) >= 1.0;
            let waits = |series: &Series| {
                series.arrivals.first().is_some_and(|first| now.saturating_sub(*first) >= WAIT)
            };
            if waits(series) || is_silent(series) {
                series.look(&name, self.cool_down, out);
            }
            if !is_silent(series) {
                continue;
            }
            // While it lasts, it gets longer.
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

    /// Nothing comes any more: closes what is open.
    pub(crate) fn finish(&mut self, now: i64, out: &mut Vec<Detection>) {
        self.look(out);
        let mut series: Vec<_> = self.series.iter_mut().collect();
        series.sort_by(|one, other| one.0.cmp(other.0));
        let fields = self.extractor.fields();
        for (key, series) in series {
            let name = Name { topic: &self.topic, key, fields };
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

/// What was found in several series at a time.
fn in_order(found: &mut [Detection]) {
    found.sort_by(|one, other| {
        (one.noticed, &one.anomaly.point).cmp(&(other.noticed, &other.anomaly.point))
    });
}

impl Series {
    /// Looks at the rows that wait.
    fn look(&mut self, name: &Name<'_>, cool_down: i64, out: &mut Vec<Detection>) {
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
            let mut tell = |phase, anomaly| out.push(Detection { phase, noticed, anomaly });
            if let Some(open) = open.as_ref().filter(|_| !was_open) {
                tell(Phase::Opened, open.clone());
            }
            let busy = watch.is_busy();
            let over = |open: &mut Anomaly| !busy && time.saturating_sub(open.end_ns) >= cool_down;
            if let Some(open) = open.take_if(over) {
                tell(Phase::Closed, open);
            }
        });
        waiting.clear();
        arrivals.clear();
    }
}

/// What a series is called.
struct Name<'a> {
    topic: &'a str,
    key: &'a (Arc<str>, Arc<str>),
    fields: &'a [String],
}

impl Name<'_> {
    /// Makes a finding an event, or a part of the one that goes on.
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
            // The most unusual one comes first.
            open.fields.retain(|field| !own.contains(field));
            open.fields.splice(..0, own);
            open.score = finding.score;
            let like = finding.like.clone().zip(open.fields.first().cloned());
            if let Some((like, field)) = like {
                near.pop_back_if(|(start, last)| (*start, &last.field) == (open.start_ns, &field));
                near.push_back((open.start_ns, Near { field, like }));
                near.drain(..near.len().saturating_sub(RECENT));
            }
            open.model = format!("novelty/{kind}");
        } else {
            let more = own.into_iter().filter(|field| !open.fields.contains(field));
            open.fields.extend(more.collect::<Vec<_>>());
        }
    }
}
