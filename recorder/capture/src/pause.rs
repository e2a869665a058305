//! Pauses of a recorder, and the samples that they skip.
//!
//! A paused recorder goes on reading, and discards samples by their reception time. The exception
//! are *latched* samples: the last one of each instance of a TRANSIENT_LOCAL writer. They describe
//! a state that still holds after the pause, so they are recorded when it ends.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{Guid, KeyHash, Sample, now_ns};

/// How long an ended pause applies to a backlog. If it applied for ever, a clock that is set back
/// would repeat it.
const MAX_BACKLOG_AGE: Duration = Duration::from_secs(60);

/// Pauses and resumes a recorder from any thread: see
/// [`StartOptions::pause`](crate::StartOptions::pause). Clones share the state.
///
/// Samples received during a pause are skipped and [counted](crate::StatsHandle::skipped). Of a
/// TRANSIENT_LOCAL topic, the last one of each writer and instance is recorded when the pause ends.
/// Rows of tables, and TRANSIENT or PERSISTENT topics, are recorded regardless, since their writers
/// rely on the recorder to keep them.
///
/// ```
/// let options = tidewire_capture::StartOptions::default();
/// let pause = options.pause.clone();
/// // While a recorder runs with these options:
/// pause.set(true);
/// assert!(options.pause.is_paused());
/// ```
#[derive(Clone, Debug, Default)]
pub struct PauseSwitch(Arc<Mutex<Pauses>>);

impl PauseSwitch {
    /// Begins or ends a pause. It takes effect at once.
    pub fn set(&self, is_paused: bool) {
        self.0.lock().set(is_paused, now_ns());
    }

    /// Begins a pause, or ends the current one.
    pub fn toggle(&self) {
        let mut pauses = self.0.lock();
        let is_paused = pauses.since.is_some();
        pauses.set(!is_paused, now_ns());
    }

    pub fn is_paused(&self) -> bool {
        self.0.lock().since.is_some()
    }

    /// The current pause and the recent ones.
    pub(crate) fn pauses(&self) -> Pauses {
        let mut pauses = self.0.lock();
        pauses.ended.retain(|pause| pause.ended_at.elapsed() < MAX_BACKLOG_AGE);
        // If the clock was set back, the pause must still cover what arrives now.
        pauses.since = pauses.since.map(|since| since.min(now_ns()));
        pauses.clone()
    }
}

/// Pauses by reception time, in ns since the Unix epoch. A recorder that is behind thus still
/// records what came before a pause.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pauses {
    /// When the current pause began, if there is one.
    since: Option<i64>,
    ended: Vec<EndedPause>,
}

#[derive(Clone, Debug)]
struct EndedPause {
    reception_times: Range<i64>,
    /// The end on the monotonic clock, from which [`MAX_BACKLOG_AGE`] counts.
    ended_at: Instant,
}

impl Pauses {
    fn set(&mut self, is_paused: bool, now: i64) {
        if is_paused {
            self.since.get_or_insert(now);
        } else if let Some(since) = self.since.take() {
            self.ended.push(EndedPause { reception_times: since..now, ended_at: Instant::now() });
        }
    }

    /// Whether a sample with this reception time came during a pause.
    pub fn cover(&self, reception_time: i64) -> bool {
        self.since.is_some_and(|since| reception_time >= since)
            || self.ended.iter().any(|pause| pause.reception_times.contains(&reception_time))
    }
}

/// The samples of one topic that came during pauses.
#[derive(Default)]
pub(crate) struct SkippedSamples {
    dropped: u64,
    /// The state of a latched topic, which its writer never sends again.
    latched: HashMap<(Guid, KeyHash), Sample>,
}

impl SkippedSamples {
    pub fn add(&mut self, sample: Sample, is_latched: bool) {
        if !is_latched {
            self.dropped += 1;
            return;
        }

        let instance = (sample.info.writer, sample.info.key);
        let replaced = self.latched.insert(instance, sample);
        if replaced.is_some() {
            self.dropped += 1;
        }
    }

    /// How many samples were skipped. The latched ones count until they are taken.
    pub fn count(&self) -> u64 {
        self.dropped + self.latched.len() as u64
    }

    pub fn has_latched(&self) -> bool {
        !self.latched.is_empty()
    }

    pub fn has_latched_of(&self, writer: &Guid) -> bool {
        self.latched.keys().any(|(latching_writer, _)| latching_writer == writer)
    }

    /// The latched samples, in the order of their arrival.
    pub fn take_latched(&mut self) -> Vec<Sample> {
        let mut samples: Vec<Sample> = std::mem::take(&mut self.latched).into_values().collect();
        samples.sort_by_key(|sample| (sample.info.reception_time, sample.info.sequence));
        samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_covers_what_was_received_in_it_however_late_that_is_read() {
        let mut pauses = Pauses::default();
        for (is_paused, now) in [(false, 5), (true, 10), (true, 15), (false, 20), (true, 30)] {
            pauses.set(is_paused, now);
        }
        let covered = [9, 10, 19, 20, 29, 30, 99].map(|time| pauses.cover(time));
        assert_eq!(covered, [false, true, true, false, false, true, true]);
    }
}
