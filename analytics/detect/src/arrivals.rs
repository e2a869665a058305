//! Follows the arrival of one series' rows, to tell a silent source from rows that were lost,
//! delayed or read twice.
//!
//! A row comes over the bus, or from the recording if the detector has missed it. There are two
//! clocks, both in ns. *Event time* is the row's own timestamp. The *arrival clock* is the host's
//! clock when live, and event time again in the scan of a recording.

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, SampleInfo};

/// Live, a row may be under way for this long before its absence counts, ns.
const DELIVERY_GRACE_NS: i64 = 500_000_000;

/// The delivery delays of a series are taken to vary by at most this much, ns.
const MAX_JITTER_NS: i64 = 300_000_000_000;

/// Each bound of the delays moves inwards by 1 s in this many seconds.
const JITTER_DECAY: i64 = 20;

/// After a restart, rows that are this much older than the saved ones are another run, ns.
pub(crate) const MAX_REWIND_NS: i64 = 60_000_000_000;

/// A sample that is this far ahead of the clock has a wrong timestamp, or a wrong clock.
pub(crate) const MAX_CLOCK_SKEW_NS: i64 = 3_600_000_000_000;

/// When and how a sample reached the detector.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delivery {
    /// The time on the arrival clock.
    pub now: i64,
    pub route: Route,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// The sample was taken as soon as it had arrived.
    Direct,
    /// The sample waited for the detector.
    Backlog,
    /// The sample was read from the recording to fill a gap.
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
    /// The input has no writer, so its series are not silent.
    Gone,
    /// Samples wait to be processed, so nothing can be said of a silence.
    Behind,
    /// All samples that have arrived are processed, but more may be under way.
    Live,
    /// All samples up to now are processed.
    Complete,
}

/// How a row relates to the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Continuity {
    /// The row has come both over the bus and from the recording, and this is the second time.
    Duplicate,
    Follows,
    /// Rows may be missing before it.
    AfterLoss,
    /// Time has gone back across a restart, as when a file is played again.
    StartsOver,
}

/// A time in which a source has certainly written nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pause {
    /// The event time at which it began.
    pub since: i64,
    pub length: i64,
}

impl Pause {
    pub fn end(self) -> i64 {
        self.since.saturating_add(self.length)
    }
}

/// The moment since which the next row is awaited, on both clocks.
#[derive(Clone, Copy, Debug)]
struct IdleSince {
    event_time: i64,
    arrival: i64,
}

/// The bounds of the recent delays, which are arrival times minus event times.
#[derive(Clone, Copy, Debug)]
struct DelayRange {
    lowest: i64,
    highest: i64,
}

/// How the rows of one series have arrived. It is saved with the detector's state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Arrivals {
    writer: [u8; 16],
    /// Event times of the newest rows from the bus and from the recording.
    live_until: i64,
    recorded_until: i64,
    /// Rows may have been lost since the last one.
    after_loss: bool,
    /// The series was loaded from a file, and has had no live row since.
    #[serde(skip)]
    is_restored: bool,
    /// This is `None` while no row is expected.
    #[serde(skip)]
    idle_since: Option<IdleSince>,
    #[serde(skip)]
    delays: Option<DelayRange>,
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
        self.live_until = newest;
        self.recorded_until = newest;
        self.is_restored = true;
    }

    /// The writer of the last row.
    pub fn writer(&self) -> Guid {
        Guid(self.writer)
    }

    /// Whether the series was loaded from a file and its source has not come back.
    pub fn is_dormant(&self) -> bool {
        self.is_restored && self.idle_since.is_none()
    }

    /// Takes the next row, and says how it relates to the rows before it.
    pub fn push(&mut self, info: &SampleInfo, delivery: Delivery) -> Continuity {
        let time = info.source_time;
        let Delivery { now, route } = delivery;
        let is_live = route != Route::CatchUp;
        // The rows of a table have no writer.
        let is_new_writer = info.writer != Guid::default() && info.writer.0 != self.writer;
        let is_new_run = self.is_restored && is_new_writer;
        if is_new_run && is_live && time < self.recorded_until.saturating_sub(MAX_REWIND_NS) {
            *self = Self::default();
            self.push(info, delivery);
            return Continuity::StartsOver;
        }

        // Rows of one route may share a time, so only the other route makes a row a duplicate.
        let other_route_until = if is_live { self.recorded_until } else { self.live_until };
        if time <= other_route_until && other_route_until > i64::MIN {
            return Continuity::Duplicate;
        }

        if is_live {
            self.live_until = self.live_until.max(time);
            self.is_restored = false;
        } else {
            self.recorded_until = self.recorded_until.max(time);
        }
        // On the other routes, the delay would be the detector's own.
        if route == Route::Direct {
            self.measure_delay(now.saturating_sub(time), now);
        }
        if is_new_writer {
            self.writer = info.writer.0;
        }
        let event_time = self.live_until.max(self.recorded_until);
        self.idle_since = Some(IdleSince { event_time, arrival: now });

        let may_have_gap = self.after_loss || is_new_run;
        self.after_loss = false;
        if may_have_gap { Continuity::AfterLoss } else { Continuity::Follows }
    }

    /// Narrows the range of delays by the time since the last row, and widens it to include
    /// `delay`.
    fn measure_delay(&mut self, delay: i64, now: i64) {
        let elapsed = self.idle_since.map_or(0, |idle| now.saturating_sub(idle.arrival).max(0));
        let decay = elapsed / JITTER_DECAY;
        let DelayRange { lowest, highest } =
            self.delays.unwrap_or(DelayRange { lowest: delay, highest: delay });
        self.delays = Some(DelayRange {
            lowest: lowest.saturating_add(decay).clamp(delay.saturating_sub(MAX_JITTER_NS), delay),
            highest: highest
                .saturating_sub(decay)
                .clamp(delay, delay.saturating_add(MAX_JITTER_NS)),
        });
    }

    /// Notes a loss, if it may concern this series of the collection point `point`.
    pub fn lose(&mut self, point: &str, Loss { next, now }: Loss<'_>) {
        if next.writer.0 == self.writer || next.writer == Guid::default() || *next.point == *point {
            self.after_loss = true;
            // A silence can be known only from the end of the loss.
            if let Some(idle) = &mut self.idle_since {
                idle.event_time = idle.event_time.max(next.source_time);
                idle.arrival = now;
            }
        }
    }

    /// Records that the source has left cleanly, so no row is awaited.
    pub fn leave(&mut self) {
        self.idle_since = None;
    }

    /// The detector did not run for `stall` ns before `now`: that time is no silence.
    pub fn discount(&mut self, stall: i64, now: i64) {
        if let Some(idle) = &mut self.idle_since {
            idle.arrival = idle.arrival.saturating_add(stall).min(now);
        }
    }

    /// The event time since which the next row is awaited.
    pub fn awaited_since(&self) -> Option<i64> {
        self.idle_since.map(|idle| idle.event_time)
    }

    /// The pause of the source up to `now`, or `None` if the absence of rows says nothing.
    pub fn silence(&self, now: i64, input: InputState) -> Option<Pause> {
        let idle = self.idle_since?;
        let grace = match input {
            InputState::Gone | InputState::Behind => return None,
            InputState::Complete => 0,
            // A source that sends in batches pauses on the arrival clock only.
            InputState::Live => {
                let jitter =
                    self.delays.map_or(0, |delays| delays.highest.saturating_sub(delays.lowest));
                DELIVERY_GRACE_NS + 2 * jitter.min(MAX_JITTER_NS)
            }
        };
        let length = now.saturating_sub(idle.arrival).saturating_sub(grace).max(0);
        Some(Pause { since: idle.event_time, length })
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

    fn pause(since: i64, length: i64) -> Pause {
        Pause { since, length }
    }

    fn direct(now: i64) -> Delivery {
        Delivery { now, route: Route::Direct }
    }

    #[test]
    fn stalls_backlogs_and_losses_are_no_silence() {
        let mut arrivals = Arrivals::default();
        arrivals.push(&info(1, S), direct(S));
        assert_eq!(arrivals.silence(9 * S, InputState::Complete), Some(pause(S, 8 * S)));
        assert_eq!(arrivals.silence(9 * S, InputState::Live), Some(pause(S, 15 * S / 2)));
        assert_eq!(arrivals.silence(9 * S, InputState::Behind), None);
        arrivals.discount(8 * S, 9 * S);
        assert_eq!(arrivals.silence(9 * S, InputState::Live), Some(pause(S, 0)));

        arrivals.lose("p1", Loss { next: &info(2, 20 * S), now: 20 * S });
        assert_eq!(arrivals.awaited_since(), Some(S), "another writer's loss");
        arrivals.lose("p1", Loss { next: &info(1, 20 * S), now: 20 * S });
        assert_eq!(arrivals.silence(21 * S, InputState::Complete), Some(pause(20 * S, S)));
        assert_eq!(arrivals.push(&info(1, 21 * S), direct(21 * S)), Continuity::AfterLoss);
        assert_eq!(arrivals.push(&info(1, 22 * S), direct(22 * S)), Continuity::Follows);
    }

    #[test]
    fn the_pause_between_batches_is_no_silence() {
        let mut arrivals = Arrivals::default();
        for time in 1..=10 {
            arrivals.push(&info(1, time * S), direct(10 * S));
        }
        assert_eq!(arrivals.silence(20 * S, InputState::Live), Some(pause(10 * S, 0)));
        assert!(arrivals.silence(60 * S, InputState::Live).unwrap().length > 30 * S);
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
