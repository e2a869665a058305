//! Collects the damage that a reader finds. Each refresh may find the same again, so a problem
//! counts only the first time.

use crate::base::Problem;

/// Adds and logs a problem, unless it is known.
pub fn log_once(problems: &mut Vec<Problem>, problem: Problem) {
    if !problems.contains(&problem) {
        tracing::error!(target: "tidewire_store::reader::refresh", "{problem}");
        problems.push(problem);
    }
}

/// Adds a problem without logging it, for damage that a read of the data returns as an error.
pub fn note_once(problems: &mut Vec<Problem>, problem: Problem) {
    if !problems.contains(&problem) {
        problems.push(problem);
    }
}
