//! The step between a transport and the bus: counts one whole frame or line, decodes it and passes
//! it on. The Unix and UDP endpoints share it, and each deals with rejections in its way.

use std::sync::Arc;
use std::time::Duration;

use tidewire_bus::now_ns;

use crate::frame::Frame;
use crate::line::LineMap;
use crate::stats::EndpointStats;
use crate::{Format, Reason, Reject};

/// Publishes a sample. The `i64` is its source time, in ns since the Unix epoch.
pub(crate) type WriteSample<'a> =
    &'a (dyn Fn(&Frame<'_>, i64, EncodedBy) -> Result<(), Reject> + Sync);

/// Who has encoded the payload of a sample, which decides whether it is trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EncodedBy {
    /// The client encoded it, so it must be validated.
    Client,
    /// The ingress encoded it, so the payload and any key are valid.
    Ingress,
}

/// Receives lines in place of the bus, one at a time, unchanged and without the final line feed. It
/// returns [`Reason::Backpressure`] for a line that it may accept later. Unix socket clients then
/// wait, and datagrams are lost.
pub type LineSink<'a> = &'a (dyn Fn(&[u8]) -> Result<(), Reject> + Sync);

const FULL_SINK_RETRY_DELAY: Duration = Duration::from_millis(20);

/// The destinations of the frames and lines of a transport.
pub(crate) struct Intake<'a> {
    pub write: WriteSample<'a>,
    /// Parses lines and converts them to samples.
    pub lines: Arc<LineMap>,
    /// Takes lines instead of the bus.
    pub sink: Option<LineSink<'a>>,
    /// Tells whether to reject a line now instead of waiting longer for a full sink.
    pub gives_up_on_full_sink: &'a (dyn Fn() -> bool + Sync),
}

/// What has become of a frame or line, with all that a reply needs.
pub(crate) struct IntakeOutcome {
    /// The client's id of the frame. It is 0 for a line.
    pub id: u32,
    /// Whether the client wants a reply on success.
    pub wants_reply: bool,
    pub result: Result<(), Reject>,
}

impl Intake<'_> {
    /// Takes exactly one frame or line. The caller counts a rejection, since it knows the sender.
    pub fn ingest(&self, format: Format, bytes: &[u8], stats: &EndpointStats) -> IntakeOutcome {
        EndpointStats::add(&stats.received, 1);
        EndpointStats::add(&stats.bytes, bytes.len() as u64);
        match format {
            Format::Frames => self.ingest_frame(bytes),
            Format::Lines => self.ingest_line(bytes),
        }
    }

    fn ingest_frame(&self, bytes: &[u8]) -> IntakeOutcome {
        match Frame::decode(bytes) {
            Ok(frame) => {
                let time = if frame.source_time == 0 { now_ns() } else { frame.source_time };
                let result = (self.write)(&frame, time, EncodedBy::Client);
                IntakeOutcome { id: frame.id, wants_reply: frame.answer, result }
            }
            Err(reject) => {
                IntakeOutcome { id: Frame::id_of(bytes), wants_reply: false, result: Err(reject) }
            }
        }
    }

    fn ingest_line(&self, bytes: &[u8]) -> IntakeOutcome {
        let result = match self.sink {
            None => self.lines.write(bytes, self.write),
            Some(sink) => self.send_to_sink(bytes, sink),
        };
        IntakeOutcome { id: 0, wants_reply: false, result }
    }

    fn send_to_sink(&self, bytes: &[u8], sink: LineSink<'_>) -> Result<(), Reject> {
        // The line is parsed only to keep invalid lines, comments and empty lines from the sink.
        if self.lines.read(bytes)?.is_none() {
            return Ok(());
        }

        loop {
            let result = sink(bytes);
            let is_full = matches!(result, Err(Reject { reason: Reason::Backpressure, .. }));
            if !is_full || (self.gives_up_on_full_sink)() {
                return result;
            }
            std::thread::sleep(FULL_SINK_RETRY_DELAY);
        }
    }
}
