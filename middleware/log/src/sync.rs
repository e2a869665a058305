//! When logs are synced. One rule holds for all of them:
//!
//! - Data is written at once, so that it survives the process.
//! - Data that someone waits for is synced at once.
//! - All other data is synced at the next multiple of the [`interval`], or once there is much of it.
//!
//! A sync costs a flash device some 20 kB however little it carries, so their number decides how
//! long the device lasts.

use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};
use std::{env, fmt};

use tidewire_text::duration::parse_duration;

/// The environment variable that sets the [`interval`], such as `10s`.
pub const INTERVAL_VARIABLE: &str = "TIDEWIRE_SYNC_INTERVAL";

const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);

/// A longer interval saves nothing, since Linux writes its cache back by itself.
const MAX_INTERVAL: Duration = Duration::from_secs(30);

/// A sync of this much adds little to the wear, so it need not wait for the interval.
pub const MAX_UNSYNCED_BYTES: usize = 1 << 20;

/// A [`SyncTimer`] that is hurried all the time leaves this long between the starts of its syncs.
const MIN_SPACING: Duration = Duration::from_millis(100);

// The command line reports a wrong value. A library can only do without it.
static INTERVAL: LazyLock<Duration> = LazyLock::new(|| read_interval().unwrap_or(DEFAULT_INTERVAL));

/// [`INTERVAL_VARIABLE`] has this text, which is no duration or too long a one.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidInterval(String);

impl fmt::Display for InvalidInterval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(text) = self;
        write!(f, "{INTERVAL_VARIABLE} is `{text}`: write a duration from 0s to {MAX_INTERVAL:?}")
    }
}

impl std::error::Error for InvalidInterval {}

/// How long the logs of this process may leave data unsynced that nobody waits for.
pub fn interval() -> Duration {
    *INTERVAL
}

/// Reads the [`interval`] from the environment.
pub fn read_interval() -> Result<Duration, InvalidInterval> {
    parse_interval(&env::var(INTERVAL_VARIABLE).unwrap_or_default())
}

/// Parses a value of [`INTERVAL_VARIABLE`].
pub fn parse_interval(text: &str) -> Result<Duration, InvalidInterval> {
    if text.is_empty() {
        return Ok(DEFAULT_INTERVAL);
    }
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    match parse_duration(text) {
        Some(interval) if interval <= MAX_INTERVAL => Ok(interval),
        _ => Err(InvalidInterval(text.to_owned())),
    }
}

/// Whether samples of a type report a fault. The seconds before one matter most, and the fault may
/// take the power with it, so such a sample has its log synced at once.
pub fn is_urgent_type(type_name: &str) -> bool {
    matches!(type_name.strip_prefix("tidewire::event::"), Some("Anomaly" | "Incident" | "Alert"))
}

/// When data that is written now has to be synced.
///
/// That is at a multiple of `interval` on the wall clock, so the logs of all processes sync
/// together and can share a commit of the file system. A wrong clock only shifts that moment.
pub fn next_due(interval: Duration) -> Instant {
    let wall_time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    Instant::now() + until_next_multiple(wall_time, interval)
}

fn until_next_multiple(time: Duration, interval: Duration) -> Duration {
    let Some(passed) = time.as_nanos().checked_rem(interval.as_nanos()) else {
        return Duration::ZERO;
    };
    interval - Duration::from_nanos(passed as u64)
}

/// Lets the thread that syncs a log sleep until a sync is due. It never wakes for an idle log.
#[derive(Debug, Default)]
pub struct SyncTimer {
    state: Mutex<TimerState>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct TimerState {
    /// `None` while there is nothing to sync.
    due: Option<Instant>,
    unsynced_bytes: usize,
    last_sync: Option<Instant>,
    is_closed: bool,
}

impl TimerState {
    fn soonest(&self) -> Instant {
        let spacing = MIN_SPACING.min(interval());
        self.last_sync.map_or_else(Instant::now, |last_sync| last_sync + spacing)
    }
}

impl SyncTimer {
    /// Schedules a sync for `bytes` that have been written.
    pub fn note_write(&self, bytes: usize) {
        let mut state = self.lock();
        state.unsynced_bytes = state.unsynced_bytes.saturating_add(bytes);
        if state.unsynced_bytes >= MAX_UNSYNCED_BYTES {
            let due = state.soonest();
            self.schedule(&mut state, due);
        } else if state.due.is_none() {
            self.schedule(&mut state, next_due(interval()));
        }
    }

    /// Schedules a sync that does not wait for the interval.
    pub fn hurry(&self) {
        let mut state = self.lock();
        let due = state.soonest();
        self.schedule(&mut state, due);
    }

    /// Ends the present and all later waits.
    pub fn close(&self) {
        self.lock().is_closed = true;
        self.changed.notify_all();
    }

    /// Sleeps until a sync is due, which the caller then has to make. Returns `false` once the timer
    /// is closed.
    pub fn wait(&self) -> bool {
        let mut state = self.lock();
        while !state.is_closed {
            let now = Instant::now();
            state = match state.due {
                None => self.changed.wait(state).unwrap_or_else(PoisonError::into_inner),
                Some(due) if now < due => {
                    let woken = self.changed.wait_timeout(state, due - now);
                    woken.unwrap_or_else(PoisonError::into_inner).0
                }
                Some(_) => {
                    *state = TimerState { last_sync: Some(now), ..TimerState::default() };
                    return true;
                }
            };
        }
        false
    }

    fn schedule(&self, state: &mut TimerState, due: Instant) {
        if state.due.is_none_or(|scheduled| due < scheduled) {
            state.due = Some(due);
            self.changed.notify_all();
        }
    }

    fn lock(&self) -> MutexGuard<'_, TimerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_needs_a_unit_and_has_a_limit() {
        assert_eq!(parse_interval(""), Ok(DEFAULT_INTERVAL));
        assert_eq!(parse_interval("0s"), Ok(Duration::ZERO));
        assert_eq!(parse_interval("250ms"), Ok(Duration::from_millis(250)));
        assert!(parse_interval("5").is_err() && parse_interval("1h").is_err());
    }

    #[test]
    fn writes_of_one_interval_are_due_at_the_same_moment() {
        let millis = Duration::from_millis;
        assert_eq!(until_next_multiple(millis(7_100), millis(1_000)), millis(900));
        assert_eq!(until_next_multiple(millis(7_999), millis(1_000)), millis(1));
        assert_eq!(until_next_multiple(millis(7_100), Duration::ZERO), Duration::ZERO);
    }

    #[test]
    fn only_a_write_schedules_a_sync_and_only_much_data_brings_it_forward() {
        let timer = SyncTimer::default();
        timer.hurry();
        assert!(timer.wait());
        assert_eq!(timer.lock().due, None, "an idle log is not synced");

        let later = Instant::now() + MAX_INTERVAL;
        timer.note_write(100);
        assert!(timer.lock().due.replace(later).is_some());
        timer.note_write(100);
        assert_eq!(timer.lock().due, Some(later));
        timer.note_write(MAX_UNSYNCED_BYTES);
        assert!(timer.lock().due < Some(later));

        timer.close();
        assert!(!timer.wait());
    }
}
