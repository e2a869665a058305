//! Finds the events in one signal: values that are unlike all before them.
//!
//! Two *views* score each value. [`Field`] compares the last few values with earlier ones, and
//! [`Period`] compares whole periods if the signal repeats. Each score is divided by a threshold,
//! which a [`Quota`] adapts to the allowed false alarms, so that 1 or more is an event.
//!
//! Some jumps are normal and raise no event: a flag that changes between known values, and a known
//! *switch* between operating modes, as when a pump starts.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::field::{Field, FieldOptions, LONG_WINDOW};
use crate::finding::{JUST_BELOW_THRESHOLD, Likeness, Observation, compress};
use crate::flag::Flag;
use crate::jumps::Jumps;
use crate::period::Period;
use crate::quota::Quota;
use crate::switch::{SwitchPhase, Switches};

/// An event this many times stronger than the last one is raised even in its quiet time.
const STRONGER_FACTOR: f64 = 2.0;

/// The threshold of the period view, as a multiple of that of the field view.
const PERIOD_THRESHOLD: f64 = 1.25;

/// The initial threshold after a change of mode, as a multiple of that at the start. It applies at
/// every such change anew.
const RELEARNED_THRESHOLD: f64 = 1.6;

/// Noise reaches scores up to this now and then.
const MAX_NOISE_SCORE: f64 = 1.35;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct LastEvent {
    row: u64,
    peak_score: f64,
}

/// The scores of one value in both views, each divided by its threshold.
#[derive(Clone, Copy)]
struct ViewScores {
    field: f64,
    /// This is `None` unless the signal repeats.
    period: Option<f64>,
}

impl ViewScores {
    fn combined(self) -> f64 {
        match self.period {
            // The period view is the steadier one. Squaring the field's score below the threshold
            // lets the period lead there.
            Some(period) => (self.field * self.field.min(1.0)).max(period),
            None => self.field,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EventScorer {
    options: FieldOptions,
    field: Field,
    period: Period,
    flag: Flag,
    switches: Switches,
    /// This is set for the rows of a fast signal.
    jumps: Option<Jumps>,
    /// The threshold without a quota, and the one that a quota starts from.
    initial_threshold: f64,
    /// The allowed false alarms a day. Without them there are no quotas.
    per_day: Option<f64>,
    field_quota: Option<Quota>,
    /// The period view has its own quota, so that it does not raise the field's threshold.
    period_quota: Option<Quota>,
    /// Times of the values in the field's history, newest first.
    times: VecDeque<i64>,
    rows: u64,
    /// The first row after a switch or a loss that may raise an event.
    muted_until: u64,
    last_event: Option<LastEvent>,
    /// An event that waits until it is clear whether it is a switch.
    held: Option<Observation>,
}

impl EventScorer {
    pub fn new(options: FieldOptions, per_day: Option<f64>) -> Self {
        Self {
            options,
            field: Field::new(options),
            period: Period::default(),
            flag: Flag::default(),
            switches: Switches::default(),
            jumps: None,
            initial_threshold: options.threshold,
            per_day,
            field_quota: per_day.map(|per_day| Quota::new(per_day, options.threshold)),
            period_quota: None,
            times: VecDeque::new(),
            rows: 0,
            muted_until: 0,
            last_event: None,
            held: None,
        }
    }

    /// Forgets all that was learned, and keeps the settings.
    pub fn restart(&mut self) {
        let jumps = self.jumps.is_some().then(Jumps::default);
        *self = Self { jumps, ..Self::new(self.options, self.per_day) };
    }

    /// From now on, an event must begin with a jump, unless the signal repeats.
    pub fn require_jumps(&mut self) {
        self.jumps = Some(Jumps::default());
    }

    pub fn is_flag(&self) -> bool {
        self.flag.is_flag()
    }

    /// Adapts the thresholds to `per_day` false alarms a day.
    pub fn set_alarms(&mut self, per_day: f64) {
        self.per_day = Some(per_day);
        self.field_quota = Some(Quota::new(per_day, self.initial_threshold));
    }

    pub fn has_modes(&self) -> bool {
        self.switches.has_modes()
    }

    /// Whether the last value is part of a known switch that is made at once.
    pub fn is_switching(&self) -> bool {
        self.switches.is_in_abrupt_switch()
    }

    /// Records that the next value does not continue the last one.
    pub fn splice(&mut self) {
        self.field.splice();
        self.period.splice();
    }

    /// Scores the next `rows` values as 0, and drops a held event.
    pub fn mute(&mut self, rows: u64) {
        self.muted_until = self.muted_until.max(self.rows.saturating_add(rows));
        self.held = None;
    }

    /// Scores a value. `is_predicted` says whether a trained model watches the signal too.
    pub fn push(&mut self, time: i64, value: f64, is_predicted: bool) -> Observation {
        // Every part learns every value, also while events are muted.
        let is_usual_flag = self.flag.push(value);
        let phase = self.follow_switch(value);
        let judgement = self.field.push(value);
        let period_score = self.period.push(value);
        let follows_jump = self.jumps.as_mut().is_none_or(|jumps| jumps.push(time, value));
        self.times.truncate(self.options.memory + LONG_WINDOW);
        self.times.push_front(time);

        let row = self.rows;
        self.rows += 1;
        if row < self.muted_until {
            return Observation::of(time, 0.0);
        }

        // A score is judged by the threshold from before the quota learns it.
        let threshold = self.field_quota.as_ref().map_or(self.initial_threshold, Quota::limit);
        let field_score = if is_usual_flag { 0.0 } else { judgement.score };
        if phase == SwitchPhase::Steady
            && let Some(quota) = &mut self.field_quota
        {
            quota.push(time, field_score);
        }
        let period = match period_score {
            Some(score) if !is_usual_flag => Some(self.judge_period(time, score, threshold)),
            _ => None,
        };
        let cap = if follows_jump || period.is_some() { f64::MAX } else { JUST_BELOW_THRESHOLD };
        let scores = ViewScores { field: (field_score / threshold).min(cap), period };

        let is_warming_up = row < self.options.start;
        let mut event = Observation::of(time, if is_warming_up { 0.0 } else { scores.combined() });
        if event.begins {
            event.like = judgement.like.and_then(|lag| self.likeness(lag));
        }

        let mut event = self.merge_held(event);
        if phase == SwitchPhase::Undecided && event.begins {
            self.held = Some(event);
            return Observation::of(time, 0.0);
        }

        self.suppress_aftermath(&mut event, row, scores, is_predicted);
        if event.begins
            && let Some(jumps) = &mut self.jumps
        {
            jumps.remember(time);
        }
        event.score = on_fixed_scale(event.score, threshold / self.options.threshold);
        event
    }

    /// Divides a score of the period view by its threshold, and then lets its quota learn it.
    fn judge_period(&mut self, time: i64, score: f64, field_threshold: f64) -> f64 {
        let score = score / PERIOD_THRESHOLD;
        let mut threshold = self.initial_threshold;
        if let Some(per_day) = self.per_day {
            let quota = self.period_quota.get_or_insert_with(|| Quota::new(per_day, threshold));
            threshold = quota.limit();
            quota.push(time, score);
        }
        score / field_threshold.max(threshold)
    }

    /// Mutes events during a known switch between modes. A flag's changes are no switches.
    fn follow_switch(&mut self, value: f64) -> SwitchPhase {
        let phase = self.switches.push(value);
        if self.flag.is_flag() {
            return SwitchPhase::Steady;
        }

        match phase {
            SwitchPhase::Steady | SwitchPhase::Undecided => {}
            SwitchPhase::Switching => self.mute(1),
            SwitchPhase::Switched { ends_mode: false } => self.mute(LONG_WINDOW as u64),
            SwitchPhase::Switched { ends_mode: true } => self.relearn_noise(),
        }
        phase
    }

    /// Each mode has its own noise, and the history may hold none of the mode that begins now.
    fn relearn_noise(&mut self) {
        self.field.relearn();
        self.initial_threshold = RELEARNED_THRESHOLD * self.options.threshold;
        self.field_quota = self.per_day.map(|per_day| Quota::new(per_day, self.initial_threshold));
        self.period.splice();
        self.mute(self.options.quiet);
    }

    /// Returns the stronger of this event and the held one, with the start of the held one.
    fn merge_held(&mut self, event: Observation) -> Observation {
        match self.held.take() {
            Some(held) if held.score > event.score => held,
            Some(held) => Observation { start: held.start, ..event },
            None => event,
        }
    }

    /// Keeps the traces that the last event has left in the views from counting as a fault.
    fn suppress_aftermath(
        &mut self,
        event: &mut Observation,
        row: u64,
        scores: ViewScores,
        is_predicted: bool,
    ) {
        let is_field_calm = scores.field < 1.0;
        if event.begins {
            // An event stays in the period view for a whole period.
            let period_rows = if is_field_calm { self.period.length() } else { 0 };
            let quiet_rows = self.options.quiet.saturating_add(period_rows);
            event.begins = self.try_raise(row, event.score, quiet_rows);
        }

        let is_old = self.last_event.is_some_and(|last| row - last.row > LONG_WINDOW as u64);
        if is_predicted && is_field_calm && is_old {
            // Only the period view still remembers the event. The model says whether the fault
            // lasts.
            event.score = event.score.min(JUST_BELOW_THRESHOLD);
        }
    }

    /// Records a score above the threshold. Returns whether it is a new event, rather than the rest
    /// of the last one.
    fn try_raise(&mut self, row: u64, score: f64, quiet_rows: u64) -> bool {
        if let Some(last) = &mut self.last_event
            && row - last.row <= quiet_rows
            && score < STRONGER_FACTOR * last.peak_score
        {
            last.peak_score = last.peak_score.max(score);
            return false;
        }
        self.last_event = Some(LastEvent { row, peak_score: score });
        true
    }

    /// The newest values, beside those `lag` rows earlier.
    fn likeness(&self, lag: usize) -> Option<Likeness> {
        Some(Likeness {
            time: *self.times.get(lag)?,
            then: self.field.stretch(lag),
            now: self.field.stretch(0),
        })
    }
}

/// Undoes, for high scores, the factor by which a quota has raised the threshold.
///
/// Users write rules against scores, so a plain fault scores the same however far the threshold was
/// raised for the rate of rows. Scores near the threshold stay near 1.
fn on_fixed_scale(score: f64, raised_by: f64) -> f64 {
    if score <= MAX_NOISE_SCORE {
        return score;
    }
    // The steep power joins the two scales without a step.
    let gain = raised_by.clamp(1.0, (score / MAX_NOISE_SCORE).powi(6));
    compress(score * gain).max(score)
}
