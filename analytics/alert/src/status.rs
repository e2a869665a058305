//! The status of the rules and their receivers.

use parking_lot::Mutex;
use serde::Serialize;

/// The latest status that [`crate::run`] has published.
#[derive(Debug, Default)]
pub struct AlertStats(Mutex<Status>);

/// A snapshot of the alert node's status.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Status {
    /// Whether start-up is complete.
    pub ready: bool,
    /// Rules in the file.
    pub rules: usize,
    /// Alerts whose condition has not held for long enough.
    pub pending: usize,
    /// Alerts that fire.
    pub firing: usize,
    /// Rules that cannot be evaluated or cannot fire, each with the reason.
    pub failing: Vec<(String, String)>,
    /// Samples written to the bus.
    pub written: u64,
    /// Samples that the bus refused.
    pub refused: u64,
    /// All receivers but the bus.
    pub receivers: Vec<ReceiverStatus>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ReceiverStatus {
    /// The receiver's host and port, without what may be a secret.
    pub to: String,
    /// Notifications not delivered yet.
    pub waiting: usize,
    /// Notifications that a full queue has dropped because later ones outdate them.
    pub dropped: u64,
    /// Why delivery currently fails.
    pub trouble: Option<String>,
}

impl AlertStats {
    pub fn snapshot(&self) -> Status {
        self.0.lock().clone()
    }

    pub(crate) fn set(&self, status: Status) {
        *self.0.lock() = status;
    }
}
