//! All that a `Watch` keeps of one field: its views at both paces, and its open findings.
//!
//! A value passes two stages. [`WatchedField::score`] needs nothing but the field, so it can take
//! many rows at once. [`WatchedField::follow`] depends on what the other fields do in the same row.

use serde::{Deserialize, Serialize};

use crate::channel::{Channel, ScoredValue};
use crate::field::{FieldOptions, LONG_WINDOW};
use crate::finding::{Finding, FindingTracker, JUST_BELOW_THRESHOLD, Kind, Observation};
use crate::shift::{Reported, Shift};
use crate::spectrum::Tone;
use crate::stuck::Stuck;
use crate::tick::{Beat, TickValue};

/// A series that turns out to be fast within so many rows has been so from its start.
const FIRST_ROWS: u64 = 32;
/// For so many ticks the shift view takes every row, so that a fast series needs no longer warm-up.
const SHIFT_ON_ROWS_TICKS: u64 = 100;

/// Which views judge a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// All views.
    Measurement,
    /// A part of an arm, which may move anywhere. The view of the arm judges it.
    Joint,
    /// It lags behind the work, as a temperature does, so it may reach any level, but not by a jump.
    Lagging,
    /// A pose may have any level. Only its events count.
    Pose,
    /// It only helps a model to predict the others.
    Input,
}

/// What the first stage says of one value.
pub struct FieldScores {
    /// This is set for every row of a fast series.
    row: Option<ScoredValue>,
    /// This is set at a tick, and has the value of the tick too.
    tick: Option<(f64, ScoredValue)>,
}

impl FieldScores {
    pub fn tick(&self) -> Option<&ScoredValue> {
        self.tick.as_ref().map(|(_, scored)| scored)
    }

    pub fn tone(&self) -> Option<Tone> {
        self.row.as_ref()?.tone
    }
}

/// What the second stage needs to know of the whole series.
#[derive(Clone, Copy)]
pub struct SeriesState {
    pub beat: Beat,
    pub event_tolerance: f64,
    pub patience: f64,
    /// What the shift view reports, since the level view cannot.
    pub shifts: Reported,
    pub is_model_judging: bool,
    /// For how many ticks a field has been where it always rests, if the machine is parked.
    pub parked_ticks: Option<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WatchedField {
    role: Role,
    ticks: Channel,
    /// A fast series has a second channel, for what happens between two ticks.
    rows: Option<Channel>,
    tick_value: TickValue,
    shift: Shift,
    stuck: Stuck,
    /// When the value last changed.
    unchanged_since: i64,
    event_finding: FindingTracker,
    shift_finding: FindingTracker,
    stuck_finding: FindingTracker,
}

impl WatchedField {
    pub fn new(role: Role, options: FieldOptions) -> Self {
        // Nothing is ever searched in the history of such a field.
        let memory = if role.has_events() { options.memory } else { LONG_WINDOW };
        Self {
            role,
            ticks: Channel::new(FieldOptions { memory, ..options }),
            rows: None,
            tick_value: TickValue::default(),
            shift: Shift::default(),
            stuck: Stuck::default(),
            unchanged_since: 0,
            event_finding: FindingTracker::default(),
            shift_finding: FindingTracker::default(),
            stuck_finding: FindingTracker::default(),
        }
    }

    pub fn role(&self) -> Role {
        self.role
    }

    /// Changes the role, and returns whether what the field has learned suits the new one.
    pub fn try_set_role(&mut self, role: Role) -> bool {
        let is_alike = role.has_events() && self.role.has_events();
        if is_alike {
            self.role = role;
        }
        is_alike
    }

    pub fn channels(&mut self) -> impl Iterator<Item = &mut Channel> {
        [&mut self.ticks].into_iter().chain(&mut self.rows)
    }

    /// Learns how long healthy values stay the same, from those of some ticks.
    pub fn teach_rests(&mut self, values: impl Iterator<Item = f64>) {
        for value in values {
            self.stuck.count(value);
            self.stuck.accept();
        }
        self.stuck.interrupt();
    }

    /// Takes the shift, the tone and the stuck value that last for normal.
    pub fn accept(&mut self) {
        self.channels().for_each(Channel::accept);
        self.shift.accept();
        self.stuck.accept();
    }

    pub fn shift(&mut self) -> &mut Shift {
        &mut self.shift
    }

    /// Whether it has left its range so lately that no view can have called that a state.
    pub fn is_undecided(&self) -> bool {
        self.role == Role::Measurement && self.shift.is_away()
    }

    /// For how many ticks the field has been where it always rests.
    pub fn resting_ticks(&self) -> Option<u64> {
        self.stuck.resting_run().filter(|_| self.role == Role::Measurement)
    }

    /// The first stage. A value that is not finite is missing.
    pub fn score(&mut self, beat: Beat, value: f64, strictness: f64) -> FieldScores {
        let tick_value = self.tick_value.push(beat, value);
        if !self.role.has_events() {
            let tick = tick_value.map(|value| (value, ScoredValue::missing(beat.time)));
            return FieldScores { row: None, tick };
        }

        if beat.is_fast && self.rows.is_none() {
            self.rows = Some(self.ticks.split_off_rows(beat.ticks <= FIRST_ROWS));
        }
        FieldScores {
            row: self.rows.as_mut().map(|rows| rows.push(beat.time, value, strictness)),
            tick: tick_value.map(|value| (value, self.ticks.push(beat.time, value, strictness))),
        }
    }

    /// The second stage. Adds the findings that have ended to `ended`, and returns the field's
    /// score. Only a field that `should_change` can be stuck.
    pub fn follow(
        &mut self,
        field: usize,
        series: SeriesState,
        should_change: bool,
        scores: &mut FieldScores,
        ended: &mut Vec<Finding>,
    ) -> f64 {
        let beat = series.beat;
        let mut event = strongest_event(beat.time, scores);
        event.score /= series.event_tolerance;
        event.begins &= event.score >= 1.0;
        let mut shift = self.score_shift(series, scores);
        let mut stuck = match scores.tick {
            Some((value, _)) if should_change => self.score_stuck(series, value),
            _ => Observation::of(beat.time, 0.0),
        };

        ended.extend(self.event_finding.follow(Kind::Event, beat, &mut event, || vec![field]));
        ended.extend(self.shift_finding.follow(Kind::State, beat, &mut shift, || vec![field]));
        ended.extend(self.stuck_finding.follow(Kind::Stuck, beat, &mut stuck, || vec![field]));

        // A high score in the quiet time after an event opens no finding, so it must stay below 1.
        let cap = if self.event_finding.is_open() { f64::MAX } else { JUST_BELOW_THRESHOLD };
        let stuck_score = if stuck.begins { stuck.score } else { 0.0 };
        event.score.min(cap).max(stuck_score).max(shift.score)
    }

    fn score_shift(&mut self, series: SeriesState, scores: &FieldScores) -> Observation {
        let Beat { time, ticks, .. } = series.beat;
        // A machine that was off has cooled down.
        let is_lagging = self.role == Role::Lagging;
        if scores.tick().is_some_and(|tick| tick.is_redefined || (is_lagging && tick.follows_gap)) {
            self.shift = Shift::default();
        }

        // The signal of a counter or a direction is a step, whose size depends on the pace.
        let takes_rows = ticks <= SHIFT_ON_ROWS_TICKS && self.ticks.has_plain_values();
        let scored = scores.row.as_ref().filter(|_| takes_rows).or(scores.tick());
        let Some(scored) = scored.filter(|scored| !scored.signal.is_nan()) else {
            return Observation::of(time, 0.0);
        };
        let is_left_to_model = series.is_model_judging && self.ticks.is_predicted();
        let reported = match self.role {
            _ if scored.is_flag => Reported::None,
            Role::Measurement if !is_left_to_model => series.shifts,
            Role::Lagging => Reported::Jumps,
            _ => Reported::None,
        };
        let score = self.shift.push(time, scored.signal, reported);
        Observation::of(self.shift.start().unwrap_or(time), score)
    }

    fn score_stuck(&mut self, series: SeriesState, value: f64) -> Observation {
        self.stuck.count(value);
        if self.stuck.is_new() {
            self.unchanged_since = series.beat.time;
        }
        let score = self.stuck.judge(series.patience, series.parked_ticks);
        Observation::of(self.unchanged_since, score)
    }

    pub fn trackers(&self) -> [&FindingTracker; 3] {
        [&self.event_finding, &self.shift_finding, &self.stuck_finding]
    }

    pub fn trackers_mut(&mut self) -> [&mut FindingTracker; 3] {
        [&mut self.event_finding, &mut self.shift_finding, &mut self.stuck_finding]
    }
}

impl Role {
    pub fn has_events(self) -> bool {
        matches!(self, Self::Measurement | Self::Lagging | Self::Pose)
    }
}

/// Takes the event of the row or that of the tick. One that may open a finding comes first.
fn strongest_event(time: i64, scores: &mut FieldScores) -> Observation {
    let of_tick = scores.tick.as_mut().map(|(_, scored)| scored);
    let events = scores.row.iter_mut().chain(of_tick).map(|scored| &mut scored.event);
    let strongest = events
        .max_by(|one, other| one.begins.cmp(&other.begins).then(one.score.total_cmp(&other.score)));
    let nothing = Observation::of(time, 0.0);
    match strongest {
        Some(event) => std::mem::replace(event, nothing),
        None => nothing,
    }
}
