//! Captures the errors that Cyclone DDS logs during one of our calls.

use std::cell::RefCell;

thread_local! {
    /// `Some` while this thread is capturing.
    static CAPTURED: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

pub(crate) struct Refusal {
    pub code: String,
    log: Vec<String>,
}

impl Refusal {
    /// The logged errors, or else the meaning of the return code.
    pub fn reason(&self) -> String {
        if self.log.is_empty() { self.code.clone() } else { self.log.join("; ") }
    }
}

/// Runs `work`, and adds to its error what Cyclone DDS logs on this thread meanwhile.
pub(crate) fn capturing<R>(work: impl FnOnce() -> Result<R, String>) -> Result<R, Refusal> {
    CAPTURED.set(Some(Vec::new()));
    let result = work();
    let log = CAPTURED.take().unwrap_or_default();
    if result.is_ok() {
        log.iter().for_each(|message| tracing::error!("Cyclone DDS: {message}"));
    }
    result.map_err(|code| Refusal { code, log })
}

/// Captures a logged error. Returns false if this thread is not capturing.
pub(crate) fn capture(message: &str) -> bool {
    CAPTURED.with_borrow_mut(|heard| match heard {
        Some(heard) => {
            heard.push(plain(message).to_owned());
            true
        }
        None => false,
    })
}

/// Strips the trailing error code.
fn plain(message: &str) -> &str {
    let message = message.split("(code: ").next().unwrap_or(message);
    message.trim_end_matches([':', ' ', '\n'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_captured_during_a_call() {
        assert!(!capture("before"));
        let refusal = capturing(|| -> Result<(), String> {
            assert!(capture("It is not allowed: no grant(code: 138)\n"));
            Err("Error".to_owned())
        })
        .unwrap_err();
        assert_eq!((&*refusal.code, &*refusal.reason()), ("Error", "It is not allowed: no grant"));
        assert!(!capture("after"));
        assert_eq!(capturing(|| Err::<(), _>("Error".to_owned())).unwrap_err().reason(), "Error");
    }
}
