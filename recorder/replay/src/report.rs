//! What a replay tells its caller: a [`Progress`] again and again while it runs, and a [`Summary`]
//! at its end.

use std::time::{Duration, Instant};

use serde::Serialize;
use tidewire_capture::latency::Histogram;

/// How often the progress callback is called. A command causes a further call.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// The state of a running replay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Progress {
    /// Recorded time played since the start, in ns.
    pub position_ns: i64,
    /// Recorded time to play, in ns.
    pub duration_ns: i64,
    /// The same position as a recorded time, in ns since the Unix epoch.
    pub time_ns: i64,
    /// The speed relative to the recording.
    pub rate: f64,
    pub paused: bool,
    /// Samples written so far, in all rounds.
    pub samples: u64,
    /// Samples per second since the previous report.
    pub samples_per_s: f64,
    /// The current round of a loop, counted from 1.
    pub round: u64,
}

/// What a replay did.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    /// A summary of each topic, in the recording's order.
    pub topics: Vec<TopicSummary>,
    pub samples: u64,
    pub rounds: u64,
    /// Wall time from the first sample to the last acknowledgement, in ns.
    pub elapsed_ns: u64,
    /// The longest delay of a sample after its due time, in ns.
    pub late_ns: u64,
    /// The median delay of a sample after its due time, in µs. `None` if none had a due time, as
    /// with an infinite rate.
    pub timing_us_p50: Option<f64>,
    /// The 99th percentile of that delay.
    pub timing_us_p99: Option<f64>,
    pub timing_us_max: Option<f64>,
    /// Whether every RELIABLE reader has acknowledged everything.
    pub acknowledged: bool,
    /// Damaged parts of the recording that were left out; a warning named each.
    pub damaged: u64,
}

impl Summary {
    /// Fills in the timing from the delays of all samples after their due times, in ns.
    pub(crate) fn with_timing(self, lateness: &Histogram) -> Self {
        let to_micros = |ns: Option<i64>| ns.map(|ns| ns as f64 / 1e3);
        Self {
            late_ns: lateness.max().unwrap_or(0).unsigned_abs(),
            timing_us_p50: to_micros(lateness.quantile(0.5)),
            timing_us_p99: to_micros(lateness.quantile(0.99)),
            timing_us_max: to_micros(lateness.max()),
            ..self
        }
    }
}

/// One topic of a [`Summary`].
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct TopicSummary {
    /// The recorded name.
    pub recorded: String,
    /// The name it was written under.
    pub topic: String,
    /// Samples written, disposes included.
    pub samples: u64,
    /// Payload bytes written.
    pub bytes: u64,
    /// Recorded disposes that lack their key, and rows that cannot be encoded as samples.
    pub skipped: u64,
    /// How many readers the topic had when the replay ended.
    pub readers: usize,
}

/// Passes the progress to the caller's callback.
pub(crate) struct ProgressReporter<'a> {
    callback: &'a mut dyn FnMut(Progress),
    /// The player and its controller keep this up to date.
    pub(crate) progress: Progress,
    sent_at: Instant,
    samples_when_sent: u64,
}

impl<'a> ProgressReporter<'a> {
    pub(crate) fn new(callback: &'a mut dyn FnMut(Progress), duration_ns: i64) -> Self {
        let progress = Progress { duration_ns, ..Progress::default() };
        Self { callback, progress, sent_at: Instant::now(), samples_when_sent: 0 }
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        now >= self.sent_at + PROGRESS_INTERVAL
    }

    pub(crate) fn send(&mut self) {
        let written = (self.progress.samples - self.samples_when_sent) as f64;
        // The lower bound prevents a division by zero.
        let seconds = self.sent_at.elapsed().as_secs_f64().max(1e-9);
        self.progress.samples_per_s = written / seconds;

        self.sent_at = Instant::now();
        self.samples_when_sent = self.progress.samples;
        (self.callback)(self.progress);
    }
}
