//! Decodes, writes and counts each frame or line, for all endpoints.

use std::sync::Arc;
use std::time::Duration;

use tidewire_bus::now_ns;

use crate::frame::Frame;
use crate::line::LineMap;
use crate::stats::EndpointStats;
use crate::{Format, Reason, Reject};

/// Where the samples go, each with its source time in ns since the Unix epoch.
pub(crate) type Write<'a> = &'a (dyn Fn(&Frame<'_>, i64, Origin) -> Result<(), Reject> + Sync);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The client encoded it, so it must be validated.
    Client,
    /// The ingress encoded it, so the payload and any key are valid.
    Ingress,
}

/// Receives lines in place of the bus, one at a time, unchanged and without the final line feed. It returns
/// [`Reason::Backpressure`] for a line that it may accept later. Unix socket clients then wait, and datagrams are lost.
pub type LineSink<'a> = &'a (dyn Fn(&[u8]) -> Result<(), Reject> + Sync);

const RETRY_DELAY: Duration = Duration::from_millis(20);

pub(crate) struct Intake<'a> {
    pub write: Write<'a>,
    pub lines: Arc<LineMap>,
    /// Takes lines instead of the bus.
    pub sink: Option<LineSink<'a>>,
    /// Whether to stop waiting for a full sink.
    pub is_stopping: &'a (dyn Fn() -> bool + Sync),
}

pub(crate) struct Outcome {
    /// The client's id of the frame.
    pub id: u32,
    /// Whether the client wants a reply on success.
    pub answer: bool,
    pub result: Result<(), Reject>,
}

impl Intake<'_> {
    pub fn take(&self, format: Format, bytes: &[u8], stats: &EndpointStats) -> Outcome {
        EndpointStats::add(&stats.received, 1);
        EndpointStats::add(&stats.bytes, bytes.len() as u64);
        match format {
            Format::Frames => match Frame::decode(bytes) {
                Ok(frame) => {
                    let time = if frame.source_time == 0 { now_ns() } else { frame.source_time };
                    let result = (self.write)(&frame, time, Origin::Client);
                    Outcome { id: frame.id, answer: frame.answer, result }
                }
                Err(reject) => {
                    Outcome { id: Frame::id_of(bytes), answer: false, result: Err(reject) }
                }
            },
            Format::Lines => {
                let result = match self.sink {
                    None => self.lines.write(bytes, self.write),
                    Some(sink) => self.send_to_sink(bytes, sink),
                };
                Outcome { id: 0, answer: false, result }
            }
        }
    }

    fn send_to_sink(&self, bytes: &[u8], sink: LineSink<'_>) -> Result<(), Reject> {
        if self.lines.read(bytes)?.is_none() {
            return Ok(());
        }
        loop {
            match sink(bytes) {
                Err(reject) if reject.reason == Reason::Backpressure && !(self.is_stopping)() => {
                    std::thread::sleep(RETRY_DELAY);
                }
                taken => return taken,
            }
        }
    }
}
