//! Captures the errors that Cyclone DDS logs during one of our calls.
//!
//! A failed call returns only a code, and the security plugins give their reason in the log. So the
//! log sink offers each error to [`capture`], and [`capturing`] attaches it to the call's failure.

use std::cell::RefCell;
use std::fmt::Display;

use crate::error::CycloneError;

thread_local! {
    /// `Some` while this thread is capturing.
    static CAPTURED: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// The error of a failed call, and the errors that Cyclone DDS logged during it.
pub(crate) struct FailedCall<E = CycloneError> {
    pub error: E,
    log: Vec<String>,
}

impl<E: Display> FailedCall<E> {
    /// The logged errors, or else the meaning of the return code.
    pub fn reason(&self) -> String {
        if self.log.is_empty() { self.error.to_string() } else { self.log.join("; ") }
    }
}

/// Runs `work`, and adds to its error what Cyclone DDS logs on this thread meanwhile.
pub(crate) fn capturing<R, E>(work: impl FnOnce() -> Result<R, E>) -> Result<R, FailedCall<E>> {
    CAPTURED.set(Some(Vec::new()));
    let result = work();
    let log = CAPTURED.take().unwrap_or_default();
    if result.is_ok() {
        // There is no failure to carry the messages, so they are logged after all.
        for message in &log {
            tracing::error!("Cyclone DDS: {message}");
        }
    }
    result.map_err(|error| FailedCall { error, log })
}

/// Captures a logged error. Returns false if this thread is not capturing.
pub(crate) fn capture(message: &str) -> bool {
    CAPTURED.with_borrow_mut(|captured| match captured {
        Some(captured) => {
            captured.push(without_error_code(message).to_owned());
            true
        }
        None => false,
    })
}

/// Strips the trailing error code.
fn without_error_code(message: &str) -> &str {
    let message = message.split("(code: ").next().unwrap_or(message);
    message.trim_end_matches([':', ' ', '\n'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_captured_during_a_call() {
        assert!(!capture("before"));
        let failed_call = capturing(|| -> Result<(), String> {
            assert!(capture("It is not allowed: no grant(code: 138)\n"));
            Err("Error".to_owned())
        })
        .unwrap_err();
        assert_eq!(
            (&*failed_call.error, &*failed_call.reason()),
            ("Error", "It is not allowed: no grant")
        );
        assert!(!capture("after"));
        assert_eq!(capturing(|| Err::<(), _>("Error".to_owned())).unwrap_err().reason(), "Error");
    }
}
