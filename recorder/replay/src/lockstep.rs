//! Lockstep: each sample is written when the readers are done with the previous one.
//!
//! The wait has no time limit, so a reader that hangs stalls the replay. A warning then names its
//! topic.

use std::time::{Duration, Instant};

use tidewire_bus::RawWriter;

/// How often the wait checks for a stop or a seek.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A reader that takes nothing for this long is reported.
const WARN_AFTER: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Lockstep {
    /// Each topic gets only one warning.
    warned_topics: Vec<String>,
}

impl Lockstep {
    /// Waits until all RELIABLE readers are done with what `writer` has written, or until
    /// `is_interrupted` returns true.
    pub(crate) fn wait(&mut self, writer: &RawWriter, mut is_interrupted: impl FnMut() -> bool) {
        let started = Instant::now();
        while !writer.wait_until_taken(POLL_INTERVAL) && !is_interrupted() {
            if started.elapsed() >= WARN_AFTER {
                self.warn_once(writer.topic());
            }
        }
    }

    fn warn_once(&mut self, topic: &str) {
        if self.warned_topics.iter().any(|warned| warned == topic) {
            return;
        }
        self.warned_topics.push(topic.to_owned());
        tracing::warn!(topic, "the replay waits for a reader that has not taken the last sample");
    }
}
