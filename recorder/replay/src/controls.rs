//! Commands to a running replay, from any thread.
//!
//! A sender only queues a command. The replay's own thread executes it between two samples, or
//! while it waits for the next one.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

/// A command to a running replay.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Command {
    /// Stops writing, and freezes the recorded time.
    Pause,
    /// Continues after a pause.
    Resume,
    /// Pauses a replay that plays, and resumes one that is paused.
    Toggle,
    /// Pauses, and writes this many samples at once.
    Step(u32),
    /// Seeks to this many seconds after the recording's first sample.
    Seek(f64),
    /// Seeks forward or back by this many seconds of recorded time.
    SeekBy(f64),
    /// Sets the speed relative to the recording.
    Rate(f64),
    /// Multiplies the current speed.
    RateBy(f64),
    /// Ends the replay, even one that loops.
    Stop,
}

/// The command queue of a running replay. Clones share it.
///
/// ```
/// use tidewire_replay::{Command, Controls, ReplayOptions};
///
/// let controls = Controls::default();
/// let options = ReplayOptions { controls: controls.clone(), ..ReplayOptions::new("run1") };
/// // While `run` plays with these options, any thread may say:
/// controls.send(Command::Pause);
/// # drop(options);
/// ```
#[derive(Clone, Debug, Default)]
pub struct Controls(Arc<Mutex<VecDeque<Command>>>);

impl Controls {
    /// Queues a command. Commands run in order, within about 20 ms.
    pub fn send(&self, command: Command) {
        self.0.lock().push_back(command);
    }

    pub(crate) fn next(&self) -> Option<Command> {
        self.0.lock().pop_front()
    }
}
