//! Reads single keys from the terminal while a recorder or a replay runs.
//!
//! For that the terminal's line buffering and echo are turned off, and they have to be restored
//! however the process ends or is suspended. So one thread reads keys, and another handles signals.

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

/// Shells report this code, 128 + SIGINT, for a command that Ctrl-C has ended.
const INTERRUPTED_EXIT_CODE: i32 = 130;

/// Reads keys as they are pressed. Dropping it leaves the terminal as it was.
pub struct Keyboard {
    stop: Stop,
    terminal: Arc<Terminal>,
    /// Tells the thread that reads keys to end.
    ended: Arc<AtomicBool>,
    signals: Handle,
    threads: Vec<JoinHandle<()>>,
}

impl Keyboard {
    /// Returns `None` if standard input is not a terminal. `on_key` runs on another thread.
    pub fn new(on_key: impl Fn(KeyCode) + Send + 'static) -> anyhow::Result<Option<Self>> {
        let Some(terminal) = Terminal::of_input() else { return Ok(None) };
        let terminal = Arc::new(terminal);
        let signals = Signals::new([SIGINT, SIGQUIT, SIGTERM, SIGTSTP])?;
        let ended = Arc::new(AtomicBool::new(false));
        let stop = Stop::default();
        let mut keyboard = Self {
            stop: stop.clone(),
            terminal: terminal.clone(),
            ended: ended.clone(),
            signals: signals.handle(),
            threads: Vec::new(),
        };

        let key_terminal = terminal.clone();
        keyboard.threads.push(spawn(move || read_keys(&key_terminal, &ended, on_key)));
        keyboard.threads.push(spawn(move || handle_signals(signals, &terminal, &stop)));
        Ok(Some(keyboard))
    }
}

impl Drop for Keyboard {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
        self.signals.close();
        // An incomplete escape sequence blocks the reader indefinitely, so it is not joined.
        let deadline = Instant::now() + 4 * POLL_INTERVAL;
        while Instant::now() < deadline && !self.threads.iter().all(JoinHandle::is_finished) {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.terminal.restore();
    }
}

/// The flag that the first Ctrl-C sets. The second one ends the process at once; a keyboard
/// restores the terminal before that.
pub fn stop_flag(keyboard: Option<&Keyboard>) -> anyhow::Result<Stop> {
    match keyboard {
        Some(keyboard) => Ok(keyboard.stop.clone()),
        None => Stop::at_keyboard(),
    }
}

fn read_keys(terminal: &Terminal, ended: &AtomicBool, on_key: impl Fn(KeyCode)) {
    while !ended.load(Ordering::Relaxed) {
        // After Ctrl-Z the process may continue in the background, or return to the foreground.
        if !terminal.is_foreground() {
            std::thread::sleep(POLL_INTERVAL);
            continue;
        }
        terminal.enter_key_mode();
        if let Some(key) = poll_key() {
            on_key(key);
        }
    }
}

fn handle_signals(mut signals: Signals, terminal: &Terminal, stop: &Stop) {
    for signal in signals.forever() {
        if matches!(signal, SIGTSTP | SIGQUIT) {
            terminal.restore();
            let _ = emulate_default_handler(signal);
        } else if stop.is_set() {
            terminal.restore();
            exit(INTERRUPTED_EXIT_CODE);
        } else {
            stop.set();
        }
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
    fn is_foreground(&self) -> bool {
        tcgetpgrp(stdin()).is_ok_and(|group| group == getpgrp())
    }

    /// Turns off line buffering and echo. Ctrl-C and newline handling are unchanged.
    fn enter_key_mode(&self) {
        let Ok(mut settings) = tcgetattr(stdin()) else { return };
        let line_by_line = LocalModes::ICANON | LocalModes::ECHO;
        if settings.local_modes.intersects(line_by_line) {
            settings.local_modes.remove(line_by_line);
            let _ = tcsetattr(stdin(), OptionalActions::Now, &settings);
        }
    }

    fn restore(&self) {
        if self.is_foreground() {
            let _ = tcsetattr(stdin(), OptionalActions::Now, &self.0);
        }
    }
}

/// Waits for a key for at most [`POLL_INTERVAL`].
fn poll_key() -> Option<KeyCode> {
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
