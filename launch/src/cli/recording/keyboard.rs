//! Reads single keys from the terminal while a recorder or a replay runs.

use std::io::{IsTerminal, stdin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

use crossterm::event::{self, Event, KeyCode, KeyEventKind};
use rustix::process::getpgrp;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};
use signal_hook::consts::{SIGINT, SIGQUIT, SIGTERM, SIGTSTP};
use signal_hook::iterator::{Handle, Signals};
use signal_hook::low_level::{emulate_default_handler, exit};

use crate::base::Stop;

/// How often the reader checks for the end, and whether it owns the terminal.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Reads keys as they are pressed. Dropping it leaves the terminal as it was.
pub struct Keyboard {
    stop: Stop,
    terminal: Arc<Terminal>,
    ended: Arc<AtomicBool>,
    signals: Handle,
    threads: Vec<JoinHandle<()>>,
}

impl Keyboard {
    /// `None` if standard input is not a terminal. `on_key` runs on another thread.
    pub fn new(on_key: impl Fn(KeyCode) + Send + 'static) -> anyhow::Result<Option<Self>> {
        let Some(terminal) = Terminal::of_input() else { return Ok(None) };
        let terminal = Arc::new(terminal);
        let mut signals = Signals::new([SIGINT, SIGQUIT, SIGTERM, SIGTSTP])?;
        let ended = Arc::new(AtomicBool::new(false));
        let stop = Stop::default();
        let mut keyboard = Self {
            stop: stop.clone(),
            terminal: terminal.clone(),
            ended: ended.clone(),
            signals: signals.handle(),
            threads: Vec::new(),
        };
        keyboard.threads.push(spawn({
            let terminal = terminal.clone();
            move || {
                while !ended.load(Ordering::Relaxed) {
                    // After Ctrl-Z the process may continue in the background, or return to the foreground.
                    if !terminal.is_ours() {
                        std::thread::sleep(POLL_INTERVAL);
                        continue;
                    }
                    terminal.take();
                    if let Some(key) = pressed() {
                        on_key(key);
                    }
                }
            }
        }));
        keyboard.threads.push(spawn(move || {
            for signal in signals.forever() {
                match signal {
                    SIGTSTP | SIGQUIT => {
                        terminal.give_back();
                        let _ = emulate_default_handler(signal);
                    }
                    _ if stop.is_set() => {
                        terminal.give_back();
                        exit(130);
                    }
                    _ => stop.set(),
                }
            }
        }));
        Ok(Some(keyboard))
    }

    /// Set by the first Ctrl-C; the second one ends the process at once, with the terminal as it was.
    pub fn stop(&self) -> Stop {
        self.stop.clone()
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
        self.signals.close();
        // An incomplete escape sequence blocks the reader indefinitely.
        let until = Instant::now() + 4 * POLL_INTERVAL;
        while Instant::now() < until && !self.threads.iter().all(JoinHandle::is_finished) {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.terminal.give_back();
    }
}

/// The terminal of standard input, and its original settings.
struct Terminal(Termios);

impl Terminal {
    fn of_input() -> Option<Self> {
        if !stdin().is_terminal() {
            return None;
        }
        tcgetattr(stdin()).ok().map(Self)
    }

    /// Whether this process is in the foreground. A background process is stopped when it reads.
    fn is_ours(&self) -> bool {
        tcgetpgrp(stdin()).is_ok_and(|group| group == getpgrp())
    }

    /// Turns off line buffering and echo. Ctrl-C and newline handling are unchanged.
    fn take(&self) {
        let Ok(mut now) = tcgetattr(stdin()) else { return };
        let line_by_line = LocalModes::ICANON | LocalModes::ECHO;
        if now.local_modes.intersects(line_by_line) {
            now.local_modes.remove(line_by_line);
            let _ = tcsetattr(stdin(), OptionalActions::Now, &now);
        }
    }

    fn give_back(&self) {
        if self.is_ours() {
            let _ = tcsetattr(stdin(), OptionalActions::Now, &self.0);
        }
    }
}

/// A key, if one was pressed lately.
fn pressed() -> Option<KeyCode> {
    match event::poll(POLL_INTERVAL) {
        Ok(true) => {}
        Ok(false) => return None,
        // The terminal may be gone: avoid a busy loop.
        Err(_) => {
            std::thread::sleep(POLL_INTERVAL);
            return None;
        }
    }
    match event::read() {
        Ok(Event::Key(key)) if key.kind != KeyEventKind::Release => Some(key.code),
        _ => None,
    }
}
