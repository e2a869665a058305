//! The reasons for which a participant stops receiving for good. The user sees them in
//! [`DdsError::Stopped`](crate::DdsError::Stopped).

use std::{fmt, io};

#[derive(Debug)]
pub(crate) enum BackendFailure {
    /// The receive thread cannot wait for its events.
    Poll(io::Error),
    RustDdsThreadDied,
    ReceiveThreadPanicked,
    /// An application thread has panicked while it took a reader's samples.
    ReaderPanicked,
}

impl fmt::Display for BackendFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Poll(error) => write!(f, "polling failed: {error}"),
            Self::RustDdsThreadDied => f.write_str("a RustDDS thread has died"),
            Self::ReceiveThreadPanicked => {
                f.write_str("its receive thread panicked inside RustDDS")
            }
            Self::ReaderPanicked => f.write_str("a reader panicked inside RustDDS"),
        }
    }
}

impl std::error::Error for BackendFailure {}
