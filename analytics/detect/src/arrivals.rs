//! Follows the arrival of one series' rows, to tell a silent source from rows that were lost,
//! delayed or read twice.

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, SampleInfo};

/// Live, a row may be under way for this long before its absence counts, ns.
const DELIVERY_GRACE_NS: i64 = 500_000_000;

/// The delivery delays of a series are taken to vary by at most this much, ns.
const MAX_JITTER_NS: i64 = 300_000_000_000;

/// Each bound of the delays moves inwards by 1 s in this many seconds.
const JITTER_DECAY: i64 = 20;

/// After a restart, rows that are this much older than the saved ones are another run, ns.
const MAX_REWIND_NS: i64 = 60_000_000_000;

/// A sample that is this far ahead of the clock has a wrong timestamp.
pub(crate) const MAX_CLOCK_SKEW_NS: i64 = 3_600_000_000_000;

/// When and how a sample reached the detector.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delivery {
    /// On the arrival clock.
    pub now: i64,
    pub route: Route,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// It was taken as soon as it had arrived.
    Direct,
    /// It waited for the detector.
    Backlog,
    /// It was read from the recording to fill a gap.
    CatchUp,
}

/// Samples that will never be delivered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Loss<'a> {
    /// The first sample after them.
    pub next: &'a SampleInfo,
    pub now: i64,
}

/// What the absence of samples on an input means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InputState {
    /// It has no writer: its series are not silent.
    Gone,
    /// Samples wait to be processed: it means nothing.
    Behind,
    /// All samples that have arrived are processed, but more may be under way.
    Live,
    /// All samples up to now are processed.
    Complete,
}

/// How a row relates to the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Continuity {
    /// It has been delivered by the other route already.
    Duplicate,
    Follows,
    /// Rows may be missing before it.
    AfterLoss,
    /// Time has gone back across a restart, as when a file is played again.
    StartsOver,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Arrivals {
    writer: [u8; 16],
    /// Times of the newest rows from the bus and from the recording.
    live_until: i64,
    recorded_until: i64,
    after_loss: bool,
    /// It was loaded from a file, and has had no live row since.
    #[serde(skip)]
    is_restored: bool,
    /// Since when no row has come: event time and arrival clock. `None` if none is expected.
    #[serde(skip)]
    idle_since: Option<(i64, i64)>,
    /// The lowest and the highest recent difference of arrival clock and event time.
    #[serde(skip)]
    delays: Option<(i64, i64)>,
}

impl Default for Arrivals {
    fn default() -> Self {
        Self {
            writer: [0; 16],
            live_until: i64::MIN,
            recorded_until: i64::MIN,
            after_loss: false,
            is_restored: false,
            idle_since: None,
            delays: None,
        }
    }
}

impl Arrivals {
    /// Call after loading: the rows so far are not taken again by either route.
    pub fn restore(&mut self) {
        let newest = self.live_until.max(self.recorded_until);
        (self.live_until, self.recorded_until, self.is_restored) = (newest, newest, true);
    }

    /// The writer of the last row.
    pub fn writer(&self) -> Guid {
        Guid(self.writer)
    }

    pub fn is_restored(&self) -> bool {
        self.is_restored
    }

    pub fn push(&mut self, info: &SampleInfo, delivery: Delivery) -> Continuity {
        let (time, Delivery { now, route }) = (info.source_time, delivery);
        let is_live = route != Route::CatchUp;
        // The rows of a table have no writer.
        let is_new_writer = info.writer != Guid::default() && info.writer.0 != self.writer;
        let is_new_run = self.is_restored && is_new_writer;
        if is_new_run && is_live && time < self.recorded_until.saturating_sub(MAX_REWIND_NS) {
            *self = Self::default();
            self.push(info, delivery);
            return Continuity::StartsOver;
        }
        let (own, other) = match is_live {
            true => (&mut self.live_until, self.recorded_until),
            false => (&mut self.recorded_until, self.live_until),
        };
        if time <= other && other > i64::MIN {
            return Continuity::Duplicate;
        }
        *own = time.max(*own);
        if route == Route::Direct {
            self.measure_delay(now.saturating_sub(time), now);
        }
        if is_new_writer {
            self.writer = info.writer.0;
        }
        self.is_restored &= !is_live;
        self.idle_since = Some((self.live_until.max(self.recorded_until), now));
        match std::mem::take(&mut self.after_loss) || is_new_run {
            true => Continuity::AfterLoss,
            false => Continuity::Follows,
        }
    }

    fn measure_delay(&mut self, delay: i64, now: i64) {
        let elapsed = self.idle_since.map_or(0, |(_, arrived)| now.saturating_sub(arrived).max(0));
        let decay = elapsed / JITTER_DECAY;
        let (lowest, highest) = self.delays.unwrap_or((delay, delay));
        self.delays = Some((
            lowest.saturating_add(decay).clamp(delay.saturating_sub(MAX_JITTER_NS), delay),
            highest.saturating_sub(decay).clamp(delay, delay.saturating_add(MAX_JITTER_NS)),
        ));
    }

    /// Notes a loss, if it may concern this series of the collection point `point`.
    pub fn lose(&mut self, point: &str, Loss { next, now }: Loss<'_>) {
        if next.writer.0 == self.writer || next.writer == Guid::default() || *next.point == *point {
            self.after_loss = true;
            // A silence can be known only from the end of the loss.
            self.idle_since = self.idle_since.map(|(since, _)| (since.max(next.source_time), now));
        }
    }

    /// The source has left cleanly.
    pub fn leave(&mut self) {
        self.idle_since = None;
    }

    /// The detector did not run for `stall` ns before `now`: that time is no silence.
    pub fn discount(&mut self, stall: i64, now: i64) {
        if let Some((_, arrived)) = &mut self.idle_since {
            *arrived = arrived.saturating_add(stall).min(now);
        }
    }

    /// The event time since which the next row is awaited.
    pub fn awaited_since(&self) -> Option<i64> {
        self.idle_since.map(|(since, _)| since)
    }

    /// The event time since which the source has written nothing, and for how long that is certain.
    pub fn silence(&self, now: i64, input: InputState) -> Option<(i64, i64)> {
        let (since, arrived) = self.idle_since?;
        let grace = match input {
            InputState::Gone | InputState::Behind => return None,
            InputState::Complete => 0,
            // A source that sends in batches pauses on the arrival clock only.
            InputState::Live => {
                let jitter = self.delays.map_or(0, |(low, high)| high.saturating_sub(low));
                DELIVERY_GRACE_NS + 2 * jitter.min(MAX_JITTER_NS)
            }
        };
        Some((since, now.saturating_sub(arrived).saturating_sub(grace).max(0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: i64 = 1_000_000_000;

    fn info(writer: u8, time: i64) -> SampleInfo {
        SampleInfo {
            source_time: time,
            reception_time: time,
            writer: Guid([writer; 16]),
            sequence: 1,
            key: Default::default(),
            state: Default::default(),
            point: format!("p{writer}").into(),
        }
    }

    fn direct(now: i64) -> Delivery {
        Delivery { now, route: Route::Direct }
    }

    #[test]
    fn stalls_backlogs_and_losses_are_no_silence() {
        let mut arrivals = Arrivals::default();
        arrivals.push(&info(1, S), direct(S));
        assert_eq!(arrivals.silence(9 * S, InputState::Complete), Some((S, 8 * S)));
        assert_eq!(arrivals.silence(9 * S, InputState::Live), Some((S, 15 * S / 2)));
        assert_eq!(arrivals.silence(9 * S, InputState::Behind), None);
        arrivals.discount(8 * S, 9 * S);
        assert_eq!(arrivals.silence(9 * S, InputState::Live), Some((S, 0)));

        arrivals.lose("p1", Loss { next: &info(2, 20 * S), now: 20 * S });
        assert_eq!(arrivals.awaited_since(), Some(S), "another writer's loss");
        arrivals.lose("p1", Loss { next: &info(1, 20 * S), now: 20 * S });
        assert_eq!(arrivals.silence(21 * S, InputState::Complete), Some((20 * S, S)));
        assert_eq!(arrivals.push(&info(1, 21 * S), direct(21 * S)), Continuity::AfterLoss);
        assert_eq!(arrivals.push(&info(1, 22 * S), direct(22 * S)), Continuity::Follows);
    }

    #[test]
    fn the_pause_between_batches_is_no_silence() {
        let mut arrivals = Arrivals::default();
        for time in 1..=10 {
            arrivals.push(&info(1, time * S), direct(10 * S));
        }
        assert_eq!(arrivals.silence(20 * S, InputState::Live), Some((10 * S, 0)));
        assert!(arrivals.silence(60 * S, InputState::Live).unwrap().1 > 30 * S);
    }

    #[test]
    fn a_row_is_taken_by_one_route_only() {
        let mut arrivals = Arrivals::default();
        let mut push = |time, route| {
            arrivals.push(&info(1, time), Delivery { now: 9, route }) != Continuity::Duplicate
        };
        assert!(push(1, Route::Direct) && push(1, Route::Direct), "rows may share a time");
        assert!(!push(1, Route::CatchUp) && push(2, Route::CatchUp) && push(3, Route::CatchUp));
        assert!(!push(3, Route::Backlog) && push(4, Route::Backlog));
    }

    #[test]
    fn after_a_restart_another_writer_does_not_continue_the_series() {
        let mut saved = Arrivals::default();
        saved.push(&info(1, 100 * S), direct(100 * S));
        saved.restore();
        let next = |writer, time| saved.clone().push(&info(writer, time), direct(200 * S));
        assert_eq!(next(1, 101 * S), Continuity::Follows);
        assert_eq!(next(2, 200 * S), Continuity::AfterLoss);
        assert_eq!(next(2, S), Continuity::StartsOver);
    }
}
