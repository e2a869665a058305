//! Scores one field alone, at one pace: its ticks, or all rows of a fast series.
//!
//! The raw values are turned into a *signal*: the rate of a counter, the steps of a direction, or
//! else the values themselves. The signal is searched for events (values unlike the earlier ones)
//! and tones (new power at some frequency).
//!
//! To *splice* a part is to tell it that the next value does not continue the last one.

use serde::{Deserialize, Serialize};

use crate::cadence::{Cadence, Interval};
use crate::counter::Counter;
use crate::direction::DirectionSteps;
use crate::event_scorer::EventScorer;
use crate::field::{FieldOptions, LONG_WINDOW};
use crate::finding::Observation;
use crate::spectrum::{KnownBands, Spectrum, Tone};

/// Values are clipped to this, so that sums of their squares stay finite.
pub const MAX_MAGNITUDE: f64 = 1e100;

/// The result for one value.
#[derive(Clone, Debug)]
pub struct ScoredValue {
    /// The signal, for scoring all fields together. It is NaN if this value gave none.
    pub signal: f64,
    /// The field has become a counter, or has ceased to be one.
    pub is_redefined: bool,
    /// The field is known to switch between operating modes, such as off and full load.
    pub has_modes: bool,
    /// The value is part of a known switch between them.
    pub is_switching: bool,
    pub is_flag: bool,
    pub follows_gap: bool,
    pub event: Observation,
    pub tone: Option<Tone>,
}

impl ScoredValue {
    pub fn missing(time: i64) -> Self {
        Self {
            signal: f64::NAN,
            is_redefined: false,
            has_modes: false,
            is_switching: false,
            is_flag: false,
            follows_gap: false,
            event: Observation::of(time, 0.0),
            tone: None,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Channel {
    cadence: Cadence,
    counter: Counter,
    /// This is set if a trained model knows that the field is a direction.
    steps: Option<DirectionSteps>,
    /// A trained model predicts the field from the others.
    is_predicted: bool,
    events: EventScorer,
    spectrum: Spectrum,
}

impl Channel {
    pub fn new(options: FieldOptions) -> Self {
        Self {
            cadence: Cadence::default(),
            counter: Counter::default(),
            steps: None,
            is_predicted: false,
            events: EventScorer::new(options, None),
            spectrum: Spectrum::default(),
        }
    }

    /// Adapts the thresholds to `per_day` false alarms a day.
    pub fn set_alarms(&mut self, per_day: f64) {
        self.events.set_alarms(per_day);
    }

    /// Compares the spectrum with that of training from now on.
    pub fn set_bands(&mut self, known: KnownBands) {
        self.spectrum = Spectrum::trained(known);
    }

    /// Takes the full circle if the field is a direction. Returns whether that changes its signal.
    pub fn set_turn(&mut self, turn: Option<f64>) -> bool {
        let is_redefined = self.steps.as_ref().map(|steps| steps.turn) != turn;
        if is_redefined {
            self.steps = turn.map(DirectionSteps::new);
            self.counter = Counter::default();
            self.events.restart();
        }
        is_redefined
    }

    pub fn is_predicted(&self) -> bool {
        self.is_predicted
    }

    pub fn set_predicted(&mut self, is_predicted: bool) {
        self.is_predicted = is_predicted;
    }

    /// Takes the tone that lasts for normal.
    pub fn accept(&mut self) {
        self.spectrum.accept();
    }

    /// Whether the signal is the values themselves.
    pub fn has_plain_values(&self) -> bool {
        !self.counter.is_counter() && self.steps.is_none()
    }

    /// Returns a channel for all rows of a series that has turned out to be fast. The values so far
    /// go with it if they `were_fast` too.
    pub fn split_off_rows(&mut self, were_fast: bool) -> Self {
        let mut rows = self.clone();
        let restarted = if were_fast { self } else { &mut rows };
        restarted.cadence = Cadence::default();
        restarted.counter = Counter::default();
        restarted.events.restart();

        rows.events.require_jumps();
        rows
    }

    /// Records that values before the next one were lost.
    pub fn lost_rows(&mut self) {
        self.counter.splice();
        if let Some(steps) = &mut self.steps {
            steps.splice();
        }
        self.spectrum.splice();
        self.events.splice();
        self.events.mute(LONG_WINDOW as u64);
    }

    /// Scores a value; one that is not finite is missing. `strictness` scales the threshold of a
    /// tone.
    pub fn push(&mut self, time: i64, value: f64, strictness: f64) -> ScoredValue {
        let was_counter = self.counter.is_counter();
        let interval = value.is_finite().then(|| self.cadence.push(time));
        let signal = interval.and_then(|interval| self.next_signal(interval, value));
        let is_redefined = self.counter.is_counter() != was_counter;
        if is_redefined {
            // Rates cannot be compared with a history of values, nor the other way round.
            self.events.restart();
        }

        let mut tone = None;
        let mut event = Observation::of(time, 0.0);
        if let Some(signal) = signal {
            tone = self.find_tone(signal, strictness);
            event = self.events.push(time, signal, self.is_predicted);
        }
        ScoredValue {
            signal: signal.unwrap_or(f64::NAN),
            is_redefined,
            has_modes: self.events.has_modes(),
            is_switching: self.events.is_switching(),
            is_flag: self.events.is_flag(),
            follows_gap: interval.is_some_and(|interval| interval.is_gap),
            event,
            tone,
        }
    }

    /// Only plain values have a spectrum. Counters and directions have none.
    fn find_tone(&mut self, signal: f64, strictness: f64) -> Option<Tone> {
        if !self.has_plain_values() {
            return None;
        }
        self.spectrum.push(signal, &self.cadence, strictness);
        self.spectrum.tone()
    }

    /// Turns a value into the signal. A counter or a direction gives none if its step is unknown.
    fn next_signal(&mut self, interval: Interval, value: f64) -> Option<f64> {
        // A row that was sent twice must not look as if the counter had stopped.
        if interval.is_zero && self.counter.stands_at(value) {
            return None;
        }

        let value = value.clamp(-MAX_MAGNITUDE, MAX_MAGNITUDE);
        if interval.is_gap
            && let Some(steps) = &mut self.steps
        {
            steps.splice();
        }
        let signal = match &mut self.steps {
            Some(steps) => steps.push(value),
            None => self.counter.push(value, interval.length),
        };

        if interval.is_gap || signal.is_none() {
            self.events.splice();
            self.spectrum.splice();
        }
        signal
    }
}
