//! Turns the scores of a model's windows into events: anomalies with a start and an end.
//!
//! A *machine* is a collection point, and has at most one open event on a topic. Its series differ
//! in their *group*: the other key fields. If the groups are the tags of lines, each is a machine
//! of its own.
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
use crate::series_id::qualified_field;

/// Closed events per series whose details are kept: a burst may hold many unreported ones.
const MAX_RECENT_EVENTS: usize = 64;

/// An anomaly lists at most this many of its contributing fields.
const MAX_LISTED_FIELDS: usize = 16;

/// Appends the details of an event, and drops the oldest beyond [`MAX_RECENT_EVENTS`].
pub(crate) fn push_recent<T>(recent: &mut VecDeque<T>, details: T) {
    recent.push_back(details);
    recent.drain(..recent.len().saturating_sub(MAX_RECENT_EVENTS));
}

/// Whether a detection opens or closes its event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The event has begun. Its end is not known yet.
    Opened,
    /// The event is over. The sample has its final range, peak and fields.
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
    /// Whether the groups of the series are tags, and so name machines rather than parts of one.
    has_tags: bool,
    machines: BTreeMap<MachineKey, MachineEvents>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct MachineKey {
    point: Arc<str>,
    tags: Option<Arc<str>>,
}

#[derive(Debug, Default)]
struct MachineEvents {
    /// The machine's series, by group.
    series: HashMap<Arc<str>, Hysteresis>,
    open: Option<OpenEvent>,
    /// What each field has contributed to the last closed events, oldest first.
    evidence: VecDeque<Evidence>,
}

impl MachineEvents {
    fn is_in_alarm(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.reported)
    }
}

/// Decides whether one series is anomalous.
#[derive(Debug, Default)]
struct Hysteresis {
    /// Consecutive windows above the threshold, and consecutive ones well below it.
    windows_above: u32,
    windows_calm: u32,
    /// Start of the first of the windows above the threshold.
    since: i64,
    anomalous: bool,
    /// The series is anomalous because it is stale. Its next row ends that.
    silent: bool,
}

impl Hysteresis {
    /// Takes the score of a window whose newest rows begin at `start`.
    fn update(&mut self, start: i64, score: &Score, options: &EventOptions) {
        let ratio = score.ratio();
        if ratio >= 1.0 {
            if self.windows_above == 0 {
                self.since = start;
            }
            self.windows_above += 1;
            self.windows_calm = 0;
            let opens_at_once = ratio >= options.open_at || score.kind == Kind::Flatline;
            if opens_at_once || self.windows_above >= options.open_after {
                self.anomalous = true;
            }
        } else if ratio < options.close_below {
            self.windows_above = 0;
            self.windows_calm += 1;
            if self.windows_calm >= options.close_after {
                self.anomalous = false;
            }
        } else {
            // A window between the two limits is neither above nor calm.
            self.windows_above = 0;
            self.windows_calm = 0;
        }
    }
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
    /// The event has reached the minimum duration, and was reported as opened.
    reported: bool,
}

impl OpenEvent {
    /// Adds the score of `start..=end`, and the contribution of each field to it.
    fn extend(&mut self, start: i64, end: i64, score: &Score, contributions: Vec<(String, f64)>) {
        self.end = self.end.max(end);
        if score.ratio() > self.peak.ratio() {
            self.peak = score.clone();
        }

        // The leading field gets the score of the window, and the others their part of it.
        let highest =
            contributions.iter().map(|(_, share)| *share).fold(f64::MIN_POSITIVE, f64::max);
        for (field, share) in contributions {
            self.evidence.observe(&field, (start, end), share / highest * score.ratio());
            if share >= highest {
                self.evidence.add_symptom(&field, score.kind.name(), 0.0);
            }
            let peak_share = self.fields.entry(field).or_insert(share);
            *peak_share = peak_share.max(share);
        }
    }

    fn to_anomaly(&self, model: &str, point: &str) -> Anomaly {
        let mut fields: Vec<(&String, &f64)> = self.fields.iter().collect();
        fields.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        fields.truncate(MAX_LISTED_FIELDS);
        Anomaly {
            point: point.into(),
            topic: self.topic.to_string(),
            start_ns: self.start,
            end_ns: self.end,
            score: self.peak.value,
            threshold: self.peak.threshold,
            fields: fields.into_iter().map(|(name, _)| name.clone()).collect(),
            model: format!("{model}/{}", self.peak.kind),
        }
    }
}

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

    fn machines_at<'a>(&'a self, point: &str) -> impl Iterator<Item = &'a MachineEvents> + use<'a> {
        // The key without tags sorts before all others of its collection point.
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
        let machine = self.machines.entry(self.machine_of(key)).or_default();
        let series = machine.series.entry(key.group.clone()).or_default();
        series.update(start, score, &self.options);

        if series.anomalous && score.ratio() >= 1.0 {
            let since = series.since;
            self.open_or_extend(key, since, (start, end), score, now, out);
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
        series.anomalous = true;
        series.silent = true;
        self.open_or_extend(key, start, (start, end), score, now, out);
    }

    /// Records that a stale series has resumed.
    pub fn spoke(&mut self, key: &SeriesKey) {
        let machine = self.machines.get_mut(&self.machine_of(key));
        if let Some(series) = machine.and_then(|machine| machine.series.get_mut(&key.group))
            && series.silent
        {
            *series = Hysteresis::default();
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
            if let Some(open) = open {
                out.extend(self.close(&key, open, now));
            }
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
        self.machines_at(point).any(MachineEvents::is_in_alarm)
    }

    /// Whether the machine of a series has an open event.
    pub(crate) fn is_open_for(&self, series: &SeriesKey) -> bool {
        self.machines.get(&self.machine_of(series)).is_some_and(MachineEvents::is_in_alarm)
    }

    /// The evidence of an open or just closed event.
    pub(crate) fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.machines_at(&anomaly.point).find_map(|machine| {
            let open = machine.open.iter().map(|open| &open.evidence);
            open.chain(machine.evidence.iter().rev()).find(|evidence| evidence.belongs_to(anomaly))
        })
    }

    /// Records in the open event of a series how far each field has moved from its earlier level.
    pub(crate) fn add_excursions(&mut self, key: &SeriesKey, excursions: &Excursions) {
        let machine = self.machines.get_mut(&self.machine_of(key));
        if let Some(open) = machine.and_then(|machine| machine.open.as_mut()) {
            for (field, excursion) in self.fields.iter().zip(excursions.iter()) {
                open.evidence.add_excursion(&qualified_field(&key.group, field), excursion);
            }
        }
    }

    /// Takes the score of `start..=end` for a series that has been anomalous from `since`.
    fn open_or_extend(
        &mut self,
        key: &SeriesKey,
        since: i64,
        (start, end): (i64, i64),
        score: &Score,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        let contributions = self.contributions(key, score);
        // A new event goes back to the windows that the hysteresis has waited through.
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
        open.extend(start, end, score, contributions);

        let duration = open.end.saturating_sub(open.start);
        if !open.reported && duration >= self.options.min_duration_ms * 1_000_000 {
            open.reported = true;
            let anomaly = open.to_anomaly(&self.model, &key.point);
            out.push(Detection { phase: Phase::Opened, noticed: now, anomaly });
        }
    }

    fn close_if_calm(&mut self, key: &MachineKey, time: i64, now: i64, out: &mut Vec<Detection>) {
        let Some(machine) = self.machines.get_mut(key) else { return };
        if machine.series.values().any(|series| series.anomalous) {
            return;
        }
        let cool_down = self.options.cool_down_ns();
        if let Some(open) = machine.open.take_if(|open| time.saturating_sub(open.end) >= cool_down)
        {
            out.extend(self.close(key, open, now));
        }
    }

    fn close(&mut self, key: &MachineKey, open: OpenEvent, now: i64) -> Option<Detection> {
        // An event too short to be reported as opened is not reported as closed either.
        if !open.reported {
            return None;
        }
        let anomaly = open.to_anomaly(&self.model, &key.point);
        push_recent(&mut self.machines.get_mut(key)?.evidence, open.evidence);
        Some(Detection { phase: Phase::Closed, noticed: now, anomaly })
    }

    /// The names of the fields that lead a score, each with its contribution.
    fn contributions(&self, key: &SeriesKey, score: &Score) -> Vec<(String, f64)> {
        let name = |field: usize| qualified_field(&key.group, &self.fields[field]).into_owned();
        // Staleness concerns all fields alike.
        if score.contributions.is_empty() {
            return (0..self.fields.len()).map(|field| (name(field), score.ratio())).collect();
        }
        let leading = score.leading().into_iter().filter(|field| *field < self.fields.len());
        leading.map(|field| (name(field), score.contributions[field])).collect()
    }
}
