//! Lockstep: each sample is written when the readers are done with the previous one.

use std::time::{Duration, Instant};

use tidewire_bus::RawWriter;

/// How often the stop flag is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A reader that takes nothing for this long is reported.
const WARN_AFTER: Duration = Duration::from_secs(5);

/// The readers that a replay in lockstep waits for.
#[derive(Default)]
pub(crate) struct Lockstep {
    reported: Vec<String>,
}

impl Lockstep {
    /// Waits until all RELIABLE readers are done with what `writer` has written, or until the replay is stopped.
    pub(crate) fn wait(&mut self, writer: &RawWriter, mut stopped: impl FnMut() -> bool) {
        let begun = Instant::now();
        while !writer.wait_until_taken(POLL_INTERVAL) && !stopped() {
            let is_reported = || self.reported.iter().any(|topic| topic == writer.topic());
            if begun.elapsed() >= WARN_AFTER && !is_reported() {
                self.reported.push(writer.topic().to_owned());
                tracing::warn!(
                    topic = writer.topic(),
                    "the replay waits for a reader that has not taken the last sample"
                );
            }
        }
    }
}
