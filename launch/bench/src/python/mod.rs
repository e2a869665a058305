//! The Python package beside `cyclonedds` and `duckdb`.

use std::ffi::OsStr;
use std::path::Path;

use crate::script::Script;
use crate::{BenchError, Figure};

const SCRIPT: Script = Script {
    name: "python",
    files: &[("measure.py", include_str!("measure.py"))],
    kinds: &[
        ("rate", "1/s", "cyclonedds"),
        ("trip", "µs", "cyclonedds"),
        ("rows", "1/s", "duckdb"),
    ],
};

/// Measures in an interpreter that has the packages, with scratch files under `dir`. Reports the
/// measurements whose name contains `only`.
///
/// # Errors
/// The interpreter cannot be run, or a package is missing.
pub fn run(
    python: &OsStr,
    dir: &Path,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    SCRIPT.run(python, dir, &[runs.to_string().as_ref(), only.as_ref()], progress)
}
