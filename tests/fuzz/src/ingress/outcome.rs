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

/// The reply to a frame: its id, a code, and whether the connection closes.
pub type Reply = (u32, u16, bool);

impl Outcome {
    /// The reason under which a rejection is counted.
    pub fn reason(&self) -> Option<Reason> {
        match self {
            Self::Refused { reason, .. } | Self::Lost(reason) => Some(*reason),
            Self::Written { .. } | Self::Nothing => None,
        }
    }

    /// The expected reply in the frame protocol.
    pub fn reply(&self, stream: bool) -> Option<Reply> {
        match *self {
            Self::Written { id, answer } => answer.then_some((id, 0, false)),
            Self::Refused { id, reason } => Some((id, reason as u16, false)),
            Self::Lost(reason) => Some((0, reason as u16, stream)),
            Self::Nothing => None,
        }
    }
}
