//! What a long-running command says on standard error, unless `--json` is given: that it has
//! started, and its progress.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use super::output::{self, Audience, plain};
use super::wrap::shorten;

// How often a progress line is updated, by where it goes.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(500);
const QUICK_TERMINAL_INTERVAL: Duration = Duration::from_millis(90);
const LOG_INTERVAL: Duration = Duration::from_secs(5);
const LISTENER_INTERVAL: Duration = Duration::from_millis(100);

/// Moves the cursor to the start of its line, and erases the line.
const ERASE_LINE: &str = "\r\x1b[2K";

/// What a long-running command does, and what ends it.
#[derive(Clone, Debug)]
pub struct Activity {
    doing: String,
    /// The time after which the command stops. Zero means no limit.
    pub limit: Duration,
    end: Option<String>,
}

impl Activity {
    /// Describes an activity that only Ctrl-C ends. `doing` begins with a participle:
    /// `recording domain 0 into run1`.
    pub fn new(doing: impl Into<String>) -> Self {
        Self { doing: doing.into(), limit: Duration::ZERO, end: None }
    }

    /// Adds a time limit, unless that is zero.
    pub fn lasting(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    /// Adds the point where the activity ends by itself, if it has one: `at the end of the file`.
    pub fn ending(self, end: Option<impl Into<String>>) -> Self {
        Self { end: end.map(Into::into), ..self }
    }

    /// Tells the user that the command has started.
    pub fn announce(&self) {
        self.say("started");
    }

    /// Tells the user that the command is not ready yet.
    pub fn announce_delay(&self) {
        self.say("starting");
    }

    fn say(&self, state: &str) {
        if output::audience() == Audience::Person {
            output::note(&format!("{state}: {self}"));
        }
    }
}

impl std::fmt::Display for Activity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut ends = String::new();
        if let Ok(limit) = jiff::SignedDuration::try_from(self.limit)
            && !limit.is_zero()
        {
            ends += &format!("after {limit:#} or ");
        }
        if let Some(end) = &self.end {
            ends += &format!("{end} or ");
        }
        write!(f, "{}; stops {ends}on Ctrl-C", plain(&self.doing))
    }
}

/// A progress line: rewritten in place on a terminal, printed every few seconds elsewhere.
pub struct Progress {
    is_terminal: bool,
    quiet: bool,
    last_shown: Instant,
    interval: Duration,
    /// Receives the line instead of standard error.
    listener: Option<ProgressListener>,
}

type ProgressListener = Box<dyn FnMut(&str) + Send>;

impl Progress {
    pub fn new(quiet: bool) -> Self {
        let is_terminal = std::io::stderr().is_terminal();
        let interval = if is_terminal { TERMINAL_INTERVAL } else { LOG_INTERVAL };
        Self { is_terminal, quiet, last_shown: Instant::now(), interval, listener: None }
    }

    /// Passes the line to `listener` instead of printing it.
    pub fn to(listener: impl FnMut(&str) + Send + 'static) -> Self {
        Self {
            is_terminal: false,
            interval: LISTENER_INTERVAL,
            listener: Some(Box::new(listener)),
            ..Self::new(false)
        }
    }

    /// Updates ten times a second on a terminal, for a line that responds to keys.
    pub fn quick(mut self) -> Self {
        if self.is_terminal {
            self.interval = QUICK_TERMINAL_INTERVAL;
        }
        self
    }

    /// Shows `line`, if an update is due.
    pub fn show(&mut self, line: impl FnOnce() -> String) {
        if self.quiet || self.last_shown.elapsed() < self.interval {
            return;
        }
        self.last_shown = Instant::now();

        let line = line();
        let line = plain(&line);
        if let Some(listener) = &mut self.listener {
            listener(&line);
            return;
        }
        if !self.is_terminal {
            output::note(&line);
            return;
        }
        let mut stderr = std::io::stderr().lock();
        // A line that reaches the next row could not be rewritten.
        let line = shorten(&line, output::columns_of(&stderr) - 1);
        // A closed terminal is no reason to stop recording.
        let _ = write!(stderr, "{ERASE_LINE}{line}");
        let _ = stderr.flush();
    }

    /// Clears the line before other output.
    pub fn clear(&mut self) {
        if self.is_terminal && !self.quiet {
            let mut stderr = std::io::stderr().lock();
            let _ = write!(stderr, "{ERASE_LINE}");
            let _ = stderr.flush();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_activity_names_all_that_ends_it() {
        let playing = Activity::new("playing a.csv");
        assert_eq!(playing.to_string(), "playing a.csv; stops on Ctrl-C");
        assert_eq!(
            playing.lasting(Duration::from_secs(90)).ending(Some("at its end")).to_string(),
            "playing a.csv; stops after 1m 30s or at its end or on Ctrl-C"
        );
    }
}
