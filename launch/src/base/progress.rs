//! What a long-running command says on standard error, unless `--json` is given: that it has started, and its progress.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use super::output::{self, Reader, plain};
use super::wrap::shorten;

/// What a long-running command does, and what ends it.
#[derive(Clone, Debug)]
pub struct Activity {
    doing: String,
    /// Zero: none.
    pub limit: Duration,
    end: Option<String>,
}

impl Activity {
    /// One that only Ctrl-C ends. `doing` begins with a participle: `recording domain 0 into run1`.
    pub fn new(doing: impl Into<String>) -> Self {
        Self { doing: doing.into(), limit: Duration::ZERO, end: None }
    }

    /// It also ends after this time, unless that is zero.
    pub fn lasting(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    /// It also ends by itself, if there is an `end`: `at the end of the file`.
    pub fn ending(self, end: Option<impl Into<String>>) -> Self {
        Self { end: end.map(Into::into), ..self }
    }

    /// Says that it has started.
    pub fn announce(&self) {
        self.say("started");
    }

    /// Says that it is not ready yet.
    pub fn announce_delay(&self) {
        self.say("starting");
    }

    fn say(&self, state: &str) {
        if output::reader() == Reader::Person {
            output::note(&format!("{state}: {self}"));
        }
    }
}

impl std::fmt::Display for Activity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let limit = jiff::SignedDuration::try_from(self.limit).ok().filter(|it| !it.is_zero());
        let ends =
            limit.map(|limit| format!("after {limit:#}")).into_iter().chain(self.end.clone());
        let ends: String = ends.map(|end| format!("{end} or ")).collect();
        write!(f, "{}; stops {ends}on Ctrl-C", plain(&self.doing))
    }
}

/// A progress line: rewritten in place on a terminal, printed every few seconds elsewhere.
pub struct Progress {
    live: bool,
    quiet: bool,
    last: Instant,
    every: Duration,
    /// Receives the line instead of standard error.
    listener: Option<Listener>,
}

type Listener = Box<dyn FnMut(&str) + Send>;

impl Progress {
    pub fn new(quiet: bool) -> Self {
        let live = std::io::stderr().is_terminal();
        let every = if live { Duration::from_millis(500) } else { Duration::from_secs(5) };
        Self { live, quiet, last: Instant::now(), every, listener: None }
    }

    /// A line that `listener` displays.
    pub fn to(listener: impl FnMut(&str) + Send + 'static) -> Self {
        let (every, listener) = (Duration::from_millis(100), Some(Box::new(listener) as Listener));
        Self { live: false, every, listener, ..Self::new(false) }
    }

    /// Updates ten times a second on a terminal, for a line that responds to keys.
    pub fn quick(mut self) -> Self {
        if self.live {
            self.every = Duration::from_millis(90);
        }
        self
    }

    /// Shows `line`, if an update is due.
    pub fn show(&mut self, line: impl FnOnce() -> String) {
        if self.quiet || self.last.elapsed() < self.every {
            return;
        }
        self.last = Instant::now();
        let line = line();
        let line = plain(&line);
        if let Some(listener) = &mut self.listener {
            return listener(&line);
        }
        if !self.live {
            return output::note(&line);
        }
        let mut err = std::io::stderr().lock();
        // A line that reaches the next row could not be rewritten.
        let line = shorten(&line, output::columns_of(&err) - 1);
        // A closed terminal is no reason to stop recording.
        let _ = write!(err, "\r\x1b[2K{line}");
        let _ = err.flush();
    }

    /// Clears the line before other output.
    pub fn clear(&mut self) {
        if self.live && !self.quiet {
            let mut err = std::io::stderr().lock();
            let _ = write!(err, "\r\x1b[2K");
            let _ = err.flush();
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
