//! The same SQL on Tidewire, DuckDB and ClickHouse, over the data of a plant, a market, robots, a
//! request log and meters.

use std::ffi::OsStr;
use std::path::Path;

use crate::script::{RunKind, Script};
use crate::{BenchError, Figure};

const SCRIPT: Script = Script {
    name: "sql",
    files: &[
        ("measure.py", include_str!("measure.py")),
        ("loads.py", include_str!("loads.py")),
        ("statements.py", include_str!("statements.py")),
    ],
    kinds: &[
        RunKind { name: "duckdb", unit: "ms", peer: "DuckDB" },
        RunKind { name: "clickhouse", unit: "ms", peer: "ClickHouse" },
        RunKind { name: "mean", unit: "ms", peer: "the faster" },
        RunKind { name: "load", unit: "s", peer: "DuckDB" },
        RunKind { name: "size", unit: "MB", peer: "DuckDB" },
    ],
};

/// Measures the program `tidewire` on a plant of `rows` rows, with files under `dir`. Each
/// statement whose name contains `only` is compared with the faster peer.
///
/// # Errors
/// The interpreter cannot be run, a package is missing, or a result differs from DuckDB's.
pub fn run(
    tidewire: &Path,
    python: &OsStr,
    dir: &Path,
    rows: usize,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let port = crate::port::free_port().map_err(|error| BenchError::of("sql")(&error))?;
    let numbers = [rows, runs, port.into()].map(|number| number.to_string());
    let mut args = vec![tidewire.as_os_str(), only.as_ref()];
    args.extend(numbers.iter().map(OsStr::new));
    SCRIPT.run(python, dir, &args, progress)
}
