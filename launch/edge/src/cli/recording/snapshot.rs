//! Prints the state of a recorder in snapshot mode, and the snapshots of a recording.
//!
//! In that mode a recorder holds the latest samples in memory, and writes them as a *snapshot* when
//! it is triggered. `details` is the free-form JSON of the recorder's report.

use std::path::Path;

use serde_json::Value;
use tidewire_capture::snapshots::{ListedSnapshot, SnapshotState};

use crate::base::output;

/// Tracks which snapshots have been reported.
#[derive(Default)]
pub struct SnapshotNotices {
    reported: u64,
}

impl SnapshotNotices {
    /// The message for a snapshot that has just been written.
    pub fn next(&mut self, details: &Value, dir: &Path) -> Option<String> {
        let status = &details["snapshot"];
        let count = status["snapshots"].as_u64()?;
        if count == self.reported || status["writing"] != 0 {
            return None;
        }
        self.reported = count;
        Some(format!(
            "snapshot {count}: {}, of the last {:.1} s, added to {}",
            output::number(status["samples"].as_u64().unwrap_or_default(), "sample"),
            status["seconds"].as_f64().unwrap_or_default(),
            dir.display(),
        ))
    }
}

/// What is buffered; `None` outside snapshot mode.
pub fn buffered(details: &Value) -> Option<String> {
    let status = &details["snapshot"];
    let bytes = output::bytes(status["bytes"].as_u64()?);
    Some(format!("{} in memory, {bytes}", output::number(status["held"].as_u64()?, "sample")))
}

/// A line for each snapshot.
pub fn table(snapshots: &[ListedSnapshot]) -> String {
    let rows = snapshots.iter().map(|snapshot| {
        let seconds = snapshot.end_ns.saturating_sub(snapshot.start_ns) as f64 / 1e9;
        vec![
            snapshot.id.clone(),
            snapshot.site().unwrap_or("-").to_owned(),
            output::time(snapshot.start_ns),
            format!("{seconds:.1} s"),
            snapshot.trigger.topic.clone().unwrap_or_else(|| "(request)".into()),
            output::count(snapshot.topics.len() as u64),
            output::count(snapshot.samples()),
            output::bytes(snapshot.bytes()),
            state(snapshot).to_owned(),
        ]
    });
    let headers = [
        "SNAPSHOT", "SITE", "START", ">LASTS", "TRIGGER", ">TOPICS", ">SAMPLES", ">PAYLOAD",
        "STATE",
    ];
    output::table(&headers, rows)
}

fn state(snapshot: &ListedSnapshot) -> &'static str {
    if snapshot.left_out().is_some() {
        "left out"
    } else if !snapshot.is_complete() {
        "uploading"
    } else if snapshot.state == SnapshotState::Interrupted {
        "interrupted"
    } else {
        "complete"
    }
}
