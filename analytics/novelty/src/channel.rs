//! Scores one field alone: decides what kind of signal it is, and combines the views that apply.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::cadence::Cadence;
use crate::counter::Counter;
use crate::direction::DirectionSteps;
use crate::field::{Field, FieldOptions, LONG_WINDOW};
use crate::finding::{Likeness, Observation, compress};
use crate::flag::Flag;
use crate::period::Period;
use crate::quota::Quota;
use crate::spectrum::{KnownBands, Spectrum, Tone};
use crate::stuck::Stuck;
use crate::switch::{Phase, Switches};

/// Values are clipped to this, so that sums of their squares stay finite.
pub const MAX_MAGNITUDE: f64 = 1e100;

/// An event this many times stronger than the last one is raised even in its quiet time.
const STRONGER_FACTOR: f64 = 2.0;

/// The threshold of the view of one period, over that of the field.
const PERIOD_THRESHOLD: f64 = 1.25;

/// The first threshold after a switch, over that at the start. It applies at every switch anew.
const RELEARNED_THRESHOLD: f64 = 1.6;

/// Noise reaches scores up to this now and then.
const PLAIN_SCORE: f64 = 1.35;

/// The result for one value.
#[derive(Clone, Debug)]
pub struct Scored {
    /// The value as the joint views take it: a counter's rate, or NaN if there is none.
    pub signal: f64,
    /// The field has become a counter, or has ceased to be one.
    pub is_redefined: bool,
    pub has_modes: bool,
    pub event: Observation,
    pub stuck: Observation,
    pub tone: Option<Tone>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Channel {
    cadence: Cadence,
    counter: Counter,
    /// A model may know that the field is a direction.
    steps: Option<DirectionSteps>,
    /// A model predicts it from the other fields.
    is_predicted: bool,
    views: Views,
    spectrum: Spectrum,
    stuck: Stuck,
    /// When the value last changed.
    since: i64,
}

impl Channel {
    pub fn new(options: FieldOptions) -> Self {
        Self {
            cadence: Cadence::default(),
            counter: Counter::default(),
            steps: None,
            is_predicted: false,
            views: Views::new(options, None),
            spectrum: Spectrum::default(),
            stuck: Stuck::default(),
            since: 0,
        }
    }

    /// Adapts the thresholds to `per_day` false alarms a day.
    pub fn set_alarms(&mut self, per_day: f64) {
        self.views.per_day = Some(per_day);
        self.views.quota = Some(Quota::new(per_day, self.views.threshold));
    }

    pub fn set_bands(&mut self, known: KnownBands) {
        self.spectrum = Spectrum::trained(known);
    }

    /// Takes the full circle if the field is a direction. Returns whether that changes its signal.
    pub fn set_turn(&mut self, turn: Option<f64>) -> bool {
        let is_redefined = self.steps.as_ref().map(|steps| steps.turn) != turn;
        if is_redefined {
            self.steps = turn.map(DirectionSteps::new);
            self.counter = Counter::default();
            self.views = Views::new(self.views.options, self.views.per_day);
        }
        is_redefined
    }

    pub fn set_predicted(&mut self, is_predicted: bool) {
        self.is_predicted = is_predicted;
    }

    /// Learns how long healthy values stay the same.
    pub fn teach_rests(&mut self, values: impl Iterator<Item = f64>) {
        for value in values {
            self.stuck.push(value);
        }
        self.stuck.interrupt();
    }

    /// Records that values before the next one were lost.
    pub fn lost_rows(&mut self) {
        self.counter.splice();
        self.steps.iter_mut().for_each(DirectionSteps::splice);
        self.spectrum.splice();
        self.views.splice();
        self.views.mute(LONG_WINDOW as u64);
    }

    /// Scores a value; one that is not finite is missing. `patience` scales the time after which
    /// a value is stuck, and `strictness` the threshold of a tone.
    pub fn push(&mut self, time: i64, value: f64, patience: f64, strictness: f64) -> Scored {
        let score = self.stuck.push(value) / patience;
        if self.stuck.is_new() {
            self.since = time;
        }
        let stuck = Observation::of(self.since, score);
        let was_counter = self.counter.is_counter();
        let signal = value.is_finite().then(|| self.signal(time, value)).flatten();
        let is_redefined = self.counter.is_counter() != was_counter;
        if is_redefined {
            self.views = Views::new(self.views.options, self.views.per_day);
        }
        let mut tone = None;
        if let Some(signal) = signal
            && !self.counter.is_counter()
            && self.steps.is_none()
        {
            self.spectrum.push(signal, &self.cadence, strictness);
            tone = self.spectrum.tone();
        }
        let event = match signal {
            Some(signal) => self.views.push(time, signal, self.is_predicted),
            None => Observation::of(time, 0.0),
        };
        let (signal, has_modes) = (signal.unwrap_or(f64::NAN), self.views.switches.has_modes());
        Scored { signal, is_redefined, has_modes, event, stuck, tone }
    }

    fn signal(&mut self, time: i64, value: f64) -> Option<f64> {
        let interval = self.cadence.push(time);
        // A repeated row is no standstill.
        if interval.is_zero && self.counter.stands_at(value) {
            return None;
        }
        let value = value.clamp(-MAX_MAGNITUDE, MAX_MAGNITUDE);
        if interval.is_gap {
            self.steps.iter_mut().for_each(DirectionSteps::splice);
        }
        let signal = match &mut self.steps {
            Some(steps) => steps.push(value),
            None => self.counter.push(value, interval.length),
        };
        if interval.is_gap || signal.is_none() {
            self.views.splice();
            self.spectrum.splice();
        }
        signal
    }
}

/// What has been learned about a signal.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Views {
    options: FieldOptions,
    field: Field,
    period: Period,
    flag: Flag,
    switches: Switches,
    /// The threshold until the quota has its own, and the false alarms a day that it aims at.
    threshold: f64,
    per_day: Option<f64>,
    quota: Option<Quota>,
    /// The view of one period has its own, so that it does not raise the threshold of the field.
    period_quota: Option<Quota>,
    /// Times of the values in the history, newest first.
    times: VecDeque<i64>,
    rows: u64,
    /// The first row after a switch or a loss that may raise an event.
    muted_until: u64,
    /// The row of the last event, and its highest score.
    last_event: Option<(u64, f64)>,
    /// An event that waits until it is clear whether it is a switch.
    held: Option<Observation>,
}

impl Views {
    fn new(options: FieldOptions, per_day: Option<f64>) -> Self {
        Self {
            options,
            field: Field::new(options),
            period: Period::default(),
            flag: Flag::default(),
            switches: Switches::default(),
            threshold: options.threshold,
            per_day,
            quota: per_day.map(|per_day| Quota::new(per_day, options.threshold)),
            period_quota: None,
            times: VecDeque::new(),
            rows: 0,
            muted_until: 0,
            last_event: None,
            held: None,
        }
    }

    fn splice(&mut self) {
        self.field.splice();
        self.period.splice();
    }

    fn mute(&mut self, rows: u64) {
        self.muted_until = self.muted_until.max(self.rows.saturating_add(rows));
        self.held = None;
    }

    fn push(&mut self, time: i64, value: f64, is_predicted: bool) -> Observation {
        let is_usual_flag = self.flag.push(value);
        let phase = self.follow_switch(value);
        let judged = self.field.push(value);
        let period = self.period.push(value).map(|score| score / PERIOD_THRESHOLD);
        self.times.truncate(self.options.memory + LONG_WINDOW);
        self.times.push_front(time);
        let row = self.rows;
        self.rows += 1;
        if row < self.muted_until {
            return Observation::of(time, 0.0);
        }
        let threshold = self.quota.as_ref().map_or(self.threshold, Quota::limit);
        let (own, period) = if is_usual_flag { (0.0, None) } else { (judged.score, period) };
        if let Some(quota) = self.quota.as_mut().filter(|_| phase == Phase::Steady) {
            quota.push(time, own);
        }
        let period = period.map(|score| score / threshold.max(self.period_threshold(time, score)));
        let own = own / threshold;
        let score = match period {
            _ if row < self.options.start => 0.0,
            // The view of one period is the steadier one, so it leads below the threshold.
            Some(period) => (own * own.min(1.0)).max(period),
            None => own,
        };
        let mut now = Observation::of(time, score);
        if now.begins {
            now.like = judged.like.and_then(|ago| self.likeness(ago));
        }
        if let Some(held) = self.held.take() {
            let start = held.start;
            now = Observation { start, ..if held.score > now.score { held } else { now } };
        }
        if phase == Phase::Undecided && now.begins {
            self.held = Some(now);
            return Observation::of(time, 0.0);
        }
        // An event stays in the view of one period for that long.
        let quiet =
            self.options.quiet.saturating_add(if own < 1.0 { self.period.length() } else { 0 });
        now.begins = now.begins && self.may_raise(row, now.score, quiet);
        let is_old = self.last_event.is_some_and(|(start, _)| row - start > LONG_WINDOW as u64);
        if is_predicted && own < 1.0 && is_old {
            // Only the view of one period still remembers the event. The model says whether the fault lasts.
            now.score = now.score.min(1.0f64.next_down());
        }
        now.score = on_fixed_scale(now.score, threshold / self.options.threshold);
        now
    }

    /// The adaptive threshold of the view of one period, before it learns this score.
    fn period_threshold(&mut self, time: i64, score: f64) -> f64 {
        let Some(per_day) = self.per_day else { return self.threshold };
        let quota = self.period_quota.get_or_insert_with(|| Quota::new(per_day, self.threshold));
        let threshold = quota.limit();
        quota.push(time, score);
        threshold
    }

    /// Mutes the views during a known switch between modes.
    fn follow_switch(&mut self, value: f64) -> Phase {
        let phase = self.switches.push(value);
        match phase {
            _ if self.flag.is_flag() => return Phase::Steady,
            Phase::Steady | Phase::Undecided => {}
            Phase::Switching => self.mute(1),
            Phase::Switched { ends_mode: false } => self.mute(LONG_WINDOW as u64),
            Phase::Switched { ends_mode: true } => {
                // Each mode has its own noise, and the history may hold none of this one.
                self.field.relearn();
                self.threshold = RELEARNED_THRESHOLD * self.options.threshold;
                self.quota = self.per_day.map(|per_day| Quota::new(per_day, self.threshold));
                self.period.splice();
                self.mute(self.options.quiet);
            }
        }
        phase
    }

    /// Whether a score above the threshold is a new event, rather than the rest of the last one.
    fn may_raise(&mut self, row: u64, score: f64, quiet: u64) -> bool {
        if let Some((last, peak)) = &mut self.last_event
            && row - *last <= quiet
            && score < STRONGER_FACTOR * *peak
        {
            *peak = peak.max(score);
            return false;
        }
        self.last_event = Some((row, score));
        true
    }

    fn likeness(&self, ago: usize) -> Option<Likeness> {
        let (then, now) = (self.field.stretch(ago), self.field.stretch(0));
        Some(Likeness { time: *self.times.get(ago)?, then, now })
    }
}

/// Users write rules against scores, so a plain fault scores the same however far the threshold was raised for the rate of rows.
/// Scores near the threshold stay near 1.
fn on_fixed_scale(score: f64, raised_by: f64) -> f64 {
    if score <= PLAIN_SCORE {
        return score;
    }
    // The steep power joins the two scales without a step.
    let gain = raised_by.clamp(1.0, (score / PLAIN_SCORE).powi(6));
    compress(score * gain).max(score)
}
