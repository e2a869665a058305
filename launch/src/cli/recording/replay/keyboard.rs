//! Keyboard controls of a replay, including those of `ros2 bag play`.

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
use tidewire_replay::{Command, Controls};

use crate::base::Stop;

pub const HELP: &str = "space: pause; up, down: rate; left, right: 5 s, PgUp, PgDn: 1 min; in a pause s or right: next sample";

/// A tenth faster or slower.
const RATE_FACTOR: f64 = 1.1;
const ARROW_SEEK_S: f64 = 5.0;
const PAGE_SEEK_S: f64 = 60.0;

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
    /// `None` if standard input is not a terminal. `paused` mirrors the state of the replay.
    pub fn new(controls: &Controls, paused: &Arc<AtomicBool>) -> anyhow::Result<Option<Self>> {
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
        let (controls, paused) = (controls.clone(), paused.clone());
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
                    if let Some(command) = pressed().and_then(|key| command(key, &paused)) {
                        controls.send(command);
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

fn command(key: KeyCode, paused: &AtomicBool) -> Option<Command> {
    Some(match key {
        KeyCode::Char(' ') => Command::Toggle,
        KeyCode::Char('s') => Command::Step(1),
        KeyCode::Right if paused.load(Ordering::Relaxed) => Command::Step(1),
        KeyCode::Right => Command::SeekBy(ARROW_SEEK_S),
        KeyCode::Left => Command::SeekBy(-ARROW_SEEK_S),
        KeyCode::PageDown => Command::SeekBy(PAGE_SEEK_S),
        KeyCode::PageUp => Command::SeekBy(-PAGE_SEEK_S),
        KeyCode::Up => Command::RateBy(RATE_FACTOR),
        KeyCode::Down => Command::RateBy(1.0 / RATE_FACTOR),
        _ => return None,
    })
}
