//! The Python package beside `cyclonedds` and `duckdb`.

use std::ffi::OsStr;
use std::path::Path;

use crate::script::{RunKind, Script};
use crate::{BenchError, Figure};

const SCRIPT: Script = Script {
    name: "python",
    files: &[("measure.py", include_str!("measure.py"))],
    kinds: &[
        RunKind { name: "rate", unit: "1/s", peer: "cyclonedds" },
        RunKind { name: "trip", unit: "µs", peer: "cyclonedds" },
        RunKind { name: "rows", unit: "1/s", peer: "duckdb" },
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
