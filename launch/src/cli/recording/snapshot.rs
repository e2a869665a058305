//! Prints the state of a recorder in snapshot mode.

use std::path::Path;

use serde_json::Value;

use crate::base::output;

/// Tracks which snapshots have been reported.
#[derive(Default)]
pub struct Notices {
    snapshots: u64,
}

impl Notices {
    /// The message for a snapshot that has just been written.
    pub fn next(&mut self, details: &Value, dir: &Path) -> Option<String> {
        let now = &details["snapshot"];
        let count = now["snapshots"].as_u64()?;
        if count == self.snapshots || now["writing"] != 0 {
            return None;
        }
        self.snapshots = count;
        Some(format!(
            "snapshot {count}: {}, of the last {:.1} s, added to {}",
            output::number(now["samples"].as_u64().unwrap_or_default(), "sample"),
            now["seconds"].as_f64().unwrap_or_default(),
            dir.display(),
        ))
    }
}

/// What is buffered; `None` outside snapshot mode.
pub fn buffered(details: &Value) -> Option<String> {
    let now = &details["snapshot"];
    let bytes = output::bytes(now["bytes"].as_u64()?);
    Some(format!("{} in memory, {bytes}", output::number(now["held"].as_u64()?, "sample")))
}
