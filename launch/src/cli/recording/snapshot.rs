//! A recorder that keeps the last samples in memory until somebody wants them.

use std::path::Path;

use serde_json::Value;

use crate::base::output;

/// What a running recorder has told of its snapshots.
#[derive(Default)]
pub struct Notices {
    snapshots: u64,
}

impl Notices {
    /// Says when a snapshot is written, once.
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

/// What is in memory; `None` if the recorder writes all at once.
pub fn buffered(details: &Value) -> Option<String> {
    let now = &details["snapshot"];
    let bytes = output::bytes(now["bytes"].as_u64()?);
    Some(format!("{} in memory, {bytes}", output::number(now["held"].as_u64()?, "sample")))
}
