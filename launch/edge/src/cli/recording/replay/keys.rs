//! The keys that control a replay, including those of `ros2 bag play`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crossterm::event::KeyCode;
use tidewire_replay::{Command, Controls};

use crate::cli::recording::keyboard::Keyboard;

pub const HELP: &str = "space: pause; up, down: rate; left, right: 5 s, PgUp, PgDn: 1 min; in a \
     pause s or right: next sample";

/// The up and down keys make the replay a tenth faster or slower.
const RATE_FACTOR: f64 = 1.1;
const ARROW_SEEK_S: f64 = 5.0;
const PAGE_SEEK_S: f64 = 60.0;

/// Sends a command to `controls` for each key, or returns `None` if standard input is not a
/// terminal. The caller keeps `paused` up to date, because the right arrow steps in a pause.
pub fn read(controls: Controls, paused: Arc<AtomicBool>) -> anyhow::Result<Option<Keyboard>> {
    Keyboard::new(move |key| {
        if let Some(command) = command(key, &paused) {
            controls.send(command);
        }
    })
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
