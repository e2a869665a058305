//! Describes the snapshots of a recording for `info`, `incident show` and the dashboard. A snapshot
//! is the stretch of samples that a recorder in snapshot mode has written on a trigger.

use std::ops::RangeInclusive;
use std::path::Path;

use serde_json::{Value, json};
use tidewire_capture::snapshots::{self, ListedSnapshot, Snapshot, SnapshotState};
use tidewire_store::StoreError;

use crate::base::output;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// The snapshots that overlap an incident's times, and were taken at the site of its collection
/// point.
pub fn of_incident(
    dir: &Path,
    point: &str,
    times: &RangeInclusive<i64>,
) -> Result<Vec<ListedSnapshot>, StoreError> {
    let mut listed = snapshots::finished_as_listed(dir)?;
    let plain: Vec<Snapshot> = listed.iter().map(|listed| Snapshot::clone(listed)).collect();
    let found = snapshots::around(&plain, point, times);
    listed.retain(|listed| found.contains(&&**listed));
    Ok(listed)
}

/// A snapshot of the recording in `dir` as JSON.
pub fn object(snapshot: &ListedSnapshot, dir: &Path) -> Value {
    let topics = snapshot.topics.iter().map(|(topic, extent)| {
        json!({ "topic": topic, "samples": extent.samples, "bytes": extent.bytes })
    });
    json!({
        "id": snapshot.id,
        "start_ns": snapshot.start_ns,
        "end_ns": snapshot.end_ns,
        "trigger": { "topic": snapshot.trigger.topic, "time_ns": snapshot.trigger.time_ns },
        "samples": snapshot.samples(),
        "bytes": snapshot.bytes(),
        "topics": topics.collect::<Vec<_>>(),
        "site": snapshot.site(),
        "complete": snapshot.is_complete(),
        "interrupted": snapshot.state == SnapshotState::Interrupted,
        "left_out": snapshot.left_out(),
        "command": view_command(snapshot, dir),
    })
}

/// The command that shows a snapshot's time in Rerun. Unlike a replay, it publishes nothing that a
/// robot could receive.
pub fn view_command(snapshot: &Snapshot, dir: &Path) -> String {
    // The range is in whole seconds, with one to spare at the start: a sample is written a little
    // before it is received.
    let from = snapshot.start_ns.div_euclid(NANOS_PER_SECOND) - 1;
    let to = snapshot.end_ns.div_euclid(NANOS_PER_SECOND) + 1;
    let dir = output::shell_word(&dir.to_string_lossy());
    format!("tidewire view -d {dir} --from {} --to {}", utc(from), utc(to))
}

fn utc(second: i64) -> String {
    jiff::Timestamp::from_second(second).unwrap_or_default().to_string()
}
