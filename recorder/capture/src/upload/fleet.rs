//! The state of the sites that upload to a recording, which its bridge leaves in
//! `uploads/fleet.json` for commands and the server.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_log::files::{OsFiles, make_root};
use tidewire_log::note;

use super::error::UploadError;
use super::inbox;

/// A running bridge writes the file at least this often.
pub const WRITE_INTERVAL: Duration = Duration::from_secs(2);

/// A file of this age is that of a bridge that was killed, or hangs.
const MAX_AGE_NS: u64 = 15_000_000_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Link {
    Up,
    Down,
    /// The office's own bridge is not running.
    #[default]
    Unknown,
}

/// What the office knows of a site. Of one that is away, that is how it last was.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Robot {
    pub robot: String,
    pub link: Link,
    pub last_contact_ns: Option<i64>,
    /// The samples that it has yet to send.
    pub backlog: u64,
    /// How far its clock is ahead of the office's, as far as that is certain.
    pub clock_offset_ms: f64,
    pub version: Option<String>,
    pub free_bytes: Option<u64>,
    pub bytes_today: u64,
    /// How many further robots use its name, and are refused.
    pub twins: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct FleetFile {
    time_ns: i64,
    robots: Vec<Robot>,
}

fn path(recording: &Path) -> PathBuf {
    inbox::folder(recording).join("fleet.json")
}

/// # Errors
/// The file cannot be written now.
pub fn write(recording: &Path, robots: Vec<Robot>) -> Result<(), UploadError> {
    let folder = inbox::folder(recording);
    if !folder.exists() {
        make_root(&OsFiles, &folder).map_err(UploadError::io(&folder, "create"))?;
    }
    let file = FleetFile { time_ns: now_ns(), robots };
    let json = serde_json::to_vec(&file).expect("plain data with string keys");
    let path = path(recording);
    note::write(&path, json, 0).map_err(UploadError::io(&path, "write"))
}

/// The sites by name. There are none unless a bridge uploads to the recording.
///
/// # Errors
/// The file cannot be read.
pub fn read(recording: &Path) -> Result<Vec<Robot>, UploadError> {
    let path = path(recording);
    let json = note::read(&path).map_err(UploadError::io(&path, "read"))?.unwrap_or_default();
    // The file is never synced, so after a power cut it may be invalid.
    let FleetFile { time_ns, mut robots } = serde_json::from_slice(&json).unwrap_or_default();
    if now_ns().abs_diff(time_ns) > MAX_AGE_NS {
        robots.iter_mut().for_each(|robot| robot.link = Link::Unknown);
    }
    Ok(robots)
}
