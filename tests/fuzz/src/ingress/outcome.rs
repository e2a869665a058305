//! The expected outcome of what a client sends.

use tidewire_ingress::Reason;

/// The outcome of one frame or line.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// Written, and acknowledged if the client requested it.
    Written { id: u32, answer: bool },
    /// Rejected; parsing continues.
    Refused { id: u32, reason: Reason },
    /// Rejected, and the rest of the stream or datagram cannot be parsed.
    Lost(Reason),
    /// Ignored, such as a comment.
    Nothing,
}

/// The reply to a frame, without its text.
#[derive(Debug, PartialEq)]
pub struct ReplySummary {
    pub id: u32,
    /// This is 0 for success, and otherwise a [`Reason`].
    pub code: u16,
    pub closes: bool,
}

impl Outcome {
    /// The reason under which a rejection is counted.
    pub fn reason(&self) -> Option<Reason> {
        match self {
            Self::Refused { reason, .. } | Self::Lost(reason) => Some(*reason),
            Self::Written { .. } | Self::Nothing => None,
        }
    }

    /// The expected reply in the frame protocol.
    pub fn reply(&self, is_stream: bool) -> Option<ReplySummary> {
        match *self {
            Self::Written { id, answer } => {
                answer.then_some(ReplySummary { id, code: 0, closes: false })
            }
            Self::Refused { id, reason } => {
                Some(ReplySummary { id, code: reason as u16, closes: false })
            }
            Self::Lost(reason) => {
                Some(ReplySummary { id: 0, code: reason as u16, closes: is_stream })
            }
            Self::Nothing => None,
        }
    }
}
