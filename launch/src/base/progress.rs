//! A progress line: rewritten in place on a terminal, printed every few seconds elsewhere, silent with `--json`.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use super::output::plain;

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
        let mut err = std::io::stderr().lock();
        // A closed terminal is no reason to stop recording.
        let _ = if self.live { write!(err, "\r\x1b[2K{line}") } else { writeln!(err, "{line}") };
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
