//! From scores to events: hysteresis per series, one event per machine and topic.
//!
//! A series becomes anomalous after some windows above the threshold, and calm after some well
//! below it. The first anomalous series of a machine opens an event, others join it, and it
//! closes when all have been calm for the cool-down.
//!
//! ```
//! use tidewire_detect::{EventOptions, Events};
//! use tidewire_models::{Kind, Score};
//! use tidewire_stream::SeriesKey;
//!
//! let contributions = vec![1.0];
//! let score = |value| Score {
//!     kind: Kind::Pca,
//!     value,
//!     threshold: 4.0,
//!     contributions: contributions.clone(),
//! };
//! let pump = SeriesKey::new("vibration", "pump1", "");
//! let mut events = Events::new("pump", &["x".into()], EventOptions::default());
//! let mut out = Vec::new();
//! for (i, value) in [1.0, 1.1, 5.0, 6.0, 5.5, 1.0, 0.9, 1.1, 1.0].into_iter().enumerate() {
//!     let end = i as i64 * 1_000_000_000;
//!     events.window(&pump, end - 1_000_000_000, end, &score(value), end, &mut out);
//! }
//! assert_eq!(out.len(), 2); // opened, closed
//! assert_eq!(out[1].anomaly.score, 6.0);
//! assert_eq!((out[0].anomaly.start_ns, out[1].anomaly.end_ns), (1_000_000_000, 4_000_000_000));
//! ```

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use tidewire_models::{Kind, Score};
use tidewire_stream::SeriesKey;
use tidewire_types::event::Anomaly;

use crate::EventOptions;
use crate::incident::{Evidence, Excursions};

/// Closed events per series whose details are kept: a burst may hold many unreported ones.
pub(crate) const MAX_RECENT_EVENTS: usize = 64;

/// Whether a detection opens or closes its event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It has begun; its end is not known yet.
    Opened,
    /// It is over; the sample has its final range, peak and fields.
    Closed,
}

/// An event's sample, to be published.
#[derive(Clone, Debug, PartialEq)]
pub struct Detection {
    /// Beginning or end.
    pub phase: Phase,
    /// When it was noticed, ns on the arrival clock.
    pub noticed: i64,
    /// The sample. Both phases of an event share point, topic and start.
    pub anomaly: Anomaly,
}

/// Events of one model's topic.
#[derive(Debug)]
pub struct Events {
    model: String,
    fields: Vec<String>,
    options: EventOptions,
    /// The groups of the series are tags, which name machines. The keys of a topic name parts of one machine.
    has_tags: bool,
    machines: BTreeMap<MachineKey, Machine>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct MachineKey {
    point: Arc<str>,
    tags: Option<Arc<str>>,
}

#[derive(Debug, Default)]
struct Machine {
    series: HashMap<Arc<str>, Series>,
    open: Option<OpenEvent>,
    /// Of the last closed events.
    evidence: VecDeque<Evidence>,
}

impl Machine {
    fn is_in_alarm(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.reported)
    }
}

#[derive(Debug, Default)]
struct Series {
    above: u32,
    calm: u32,
    /// Start of the first window above the threshold.
    since: i64,
    anomalous: bool,
    /// The series is anomalous because it is stale, which scores of windows cannot end.
    silent: bool,
}

#[derive(Debug)]
struct OpenEvent {
    topic: Arc<str>,
    start: i64,
    end: i64,
    peak: Score,
    /// The highest score of each contributing field, relative to its threshold.
    fields: BTreeMap<String, f64>,
    evidence: Evidence,
    reported: bool,
}

/// Further contributing fields are not listed.
const MAX_LISTED_FIELDS: usize = 16;

impl Events {
    /// Starts without events. `model` is the model's id, `fields` are the names of its fields.
    pub fn new(model: &str, fields: &[String], options: EventOptions) -> Self {
        let fields = fields.to_vec();
        Self { model: model.into(), fields, options, has_tags: false, machines: BTreeMap::new() }
    }

    /// Says whether the groups of the series are tags. Each then has its own events.
    pub(crate) fn with_tags(self, has_tags: bool) -> Self {
        Self { has_tags, ..self }
    }

    fn machine_of(&self, series: &SeriesKey) -> MachineKey {
        let tags = self.has_tags.then(|| series.group.clone());
        MachineKey { point: series.point.clone(), tags }
    }

    fn machines_at<'a>(&'a self, point: &str) -> impl Iterator<Item = &'a Machine> + use<'a> {
        let first = MachineKey { point: point.into(), tags: None };
        let later = self.machines.range(first.clone()..);
        later.take_while(move |(key, _)| key.point == first.point).map(|(_, machine)| machine)
    }

    /// Attributes later events to another model.
    pub fn rename(&mut self, model: &str) {
        self.model = model.into();
    }

    /// Takes the score of a series' next window, whose newest rows lie in `start..=end` (event
    /// time), at `now` on the arrival clock.
    pub fn window(
        &mut self,
        key: &SeriesKey,
        start: i64,
        end: i64,
        score: &Score,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        let options = &self.options;
        let machine = self.machines.entry(self.machine_of(key)).or_default();
        let series = machine.series.entry(key.group.clone()).or_default();
        let ratio = score.ratio();
        if ratio >= 1.0 {
            if series.above == 0 {
                series.since = start;
            }
            (series.above, series.calm) = (series.above + 1, 0);
            let at_once = ratio >= options.open_at || score.kind == Kind::Flatline;
            if !series.anomalous && (series.above >= options.open_after || at_once) {
                series.anomalous = true;
            }
        } else if ratio < options.close_below {
            (series.above, series.calm) = (0, series.calm + 1);
            if series.calm >= options.close_after {
                series.anomalous = false;
            }
        } else {
            // Inside the hysteresis band: neither above nor calm.
            (series.above, series.calm) = (0, 0);
        }
        if series.anomalous && ratio >= 1.0 {
            let since = series.since;
            self.note(key, since, (start, end), score, now, out);
        }
        self.close_if_calm(&self.machine_of(key), end, now, out);
    }

    /// Takes the score of a silence since `start` that lasts at `end` (event time).
    pub fn silence(
        &mut self,
        key: &SeriesKey,
        start: i64,
        end: i64,
        score: &Score,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        let machine = self.machines.entry(self.machine_of(key)).or_default();
        let series = machine.series.entry(key.group.clone()).or_default();
        (series.anomalous, series.silent) = (true, true);
        self.note(key, start, (start, end), score, now, out);
    }

    /// Records that a stale series has resumed.
    pub fn spoke(&mut self, key: &SeriesKey) {
        let machine = self.machines.get_mut(&self.machine_of(key));
        if let Some(series) = machine.and_then(|machine| machine.series.get_mut(&key.group))
            && series.silent
        {
            *series = Series::default();
        }
    }

    /// Records that a series' instance was disposed: it is no longer anomalous.
    pub fn gone(&mut self, key: &SeriesKey) {
        if let Some(machine) = self.machines.get_mut(&self.machine_of(key)) {
            machine.series.remove(&key.group);
        }
    }

    /// Closes events whose cool-down has passed at event time `time`, for machines without windows.
    pub fn advance(&mut self, time: i64, now: i64, out: &mut Vec<Detection>) {
        for key in self.machines_with_event() {
            self.close_if_calm(&key, time, now, out);
        }
    }

    /// Closes everything: the stream has ended.
    pub fn finish(&mut self, now: i64, out: &mut Vec<Detection>) {
        for key in self.machines_with_event() {
            let open = self.machines.get_mut(&key).and_then(|machine| machine.open.take());
            out.extend(open.and_then(|open| self.close(&key, open, now)));
        }
    }

    fn machines_with_event(&self) -> Vec<MachineKey> {
        let with_event = self.machines.iter().filter(|(_, machine)| machine.open.is_some());
        with_event.map(|(key, _)| key.clone()).collect()
    }

    /// Events that are open now.
    pub fn open(&self) -> usize {
        self.machines.values().filter(|machine| machine.is_in_alarm()).count()
    }

    /// Whether a collection point has an open event.
    pub fn is_open(&self, point: &str) -> bool {
        self.machines_at(point).any(Machine::is_in_alarm)
    }

    /// Whether the machine of a series has an open event.
    pub(crate) fn is_open_for(&self, series: &SeriesKey) -> bool {
        self.machines.get(&self.machine_of(series)).is_some_and(Machine::is_in_alarm)
    }

    /// The evidence of an open or just closed event.
    pub(crate) fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.machines_at(&anomaly.point).find_map(|machine| {
            let open = machine.open.iter().map(|open| &open.evidence);
            open.chain(machine.evidence.iter().rev()).find(|it| it.belongs_to(anomaly))
        })
    }

    /// Adds the excursions of a series to the evidence of its open event.
    pub(crate) fn measure(&mut self, key: &SeriesKey, excursions: &Excursions) {
        let machine = self.machines.get_mut(&self.machine_of(key));
        if let Some(open) = machine.and_then(|machine| machine.open.as_mut()) {
            for (field, excursion) in self.fields.iter().zip(excursions.iter()) {
                open.evidence.measure(&field_name(key, field), excursion);
            }
        }
    }

    /// Takes the score of `start..=end` for a series that has been anomalous from `since`.
    fn note(
        &mut self,
        key: &SeriesKey,
        since: i64,
        (start, end): (i64, i64),
        score: &Score,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        let fields = self.names(key, score);
        let start = if self.is_open_for(key) { start } else { since };
        let machine_key = self.machine_of(key);
        let tags = machine_key.tags.as_deref().unwrap_or_default();
        let Some(machine) = self.machines.get_mut(&machine_key) else { return };
        let open = machine.open.get_or_insert_with(|| OpenEvent {
            topic: key.topic.clone(),
            start,
            end,
            peak: score.clone(),
            fields: BTreeMap::new(),
            evidence: Evidence::new(start, 0).of_machine(tags),
            reported: false,
        });
        open.end = open.end.max(end);
        // The leading field gets the score of the window, and the others their part of it.
        let highest = fields.iter().map(|(_, share)| *share).fold(f64::MIN_POSITIVE, f64::max);
        for (field, share) in fields {
            open.evidence.observe(&field, (start, end), share / highest * score.ratio());
            if share >= highest {
                open.evidence.describe(&field, score.kind.name(), 0.0);
            }
            let peak_share = open.fields.entry(field).or_insert(share);
            *peak_share = peak_share.max(share);
        }
        if score.ratio() > open.peak.ratio() {
            open.peak = score.clone();
        }
        let duration = open.end.saturating_sub(open.start);
        if !open.reported && duration >= self.options.min_duration_ms * 1_000_000 {
            open.reported = true;
            let anomaly = anomaly(&self.model, &key.point, open);
            out.push(Detection { phase: Phase::Opened, noticed: now, anomaly });
        }
    }

    fn close_if_calm(&mut self, key: &MachineKey, time: i64, now: i64, out: &mut Vec<Detection>) {
        let Some(machine) = self.machines.get_mut(key) else { return };
        let anomalous = machine.series.values().any(|s| s.anomalous);
        let cool_down = self.options.cool_down_ns();
        let over = |o: &mut OpenEvent| !anomalous && time.saturating_sub(o.end) >= cool_down;
        if let Some(open) = machine.open.take_if(over) {
            out.extend(self.close(key, open, now));
        }
    }

    fn close(&mut self, key: &MachineKey, open: OpenEvent, now: i64) -> Option<Detection> {
        // An event too short to be reported as opened is not reported as closed either.
        if !open.reported {
            return None;
        }
        let anomaly = anomaly(&self.model, &key.point, &open);
        let evidence = &mut self.machines.get_mut(key)?.evidence;
        evidence.push_back(open.evidence);
        evidence.drain(..evidence.len().saturating_sub(MAX_RECENT_EVENTS));
        Some(Detection { phase: Phase::Closed, noticed: now, anomaly })
    }

    fn names(&self, key: &SeriesKey, score: &Score) -> Vec<(String, f64)> {
        let name = |f: usize| field_name(key, &self.fields[f]);
        // Staleness concerns all fields alike.
        if score.contributions.is_empty() {
            return (0..self.fields.len()).map(|f| (name(f), score.ratio())).collect();
        }
        let known = score.leading().into_iter().filter(|f| *f < self.fields.len());
        known.map(|f| (name(f), score.contributions[f])).collect()
    }
}

fn field_name(key: &SeriesKey, field: &str) -> String {
    match key.group.as_ref() {
        "" => field.to_owned(),
        group => format!("{group}/{field}"),
    }
}

fn anomaly(model: &str, point: &str, open: &OpenEvent) -> Anomaly {
    let mut fields: Vec<(&String, &f64)> = open.fields.iter().collect();
    fields.sort_by(|a, b| b.1.total_cmp(a.1));
    Anomaly {
        point: point.into(),
        topic: open.topic.to_string(),
        start_ns: open.start,
        end_ns: open.end,
        score: open.peak.value,
        threshold: open.peak.threshold,
        fields: fields.into_iter().take(MAX_LISTED_FIELDS).map(|(name, _)| name.clone()).collect(),
        model: format!("{model}/{}", open.peak.kind),
    }
}
