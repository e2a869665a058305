//! `tidewire.json`: what makes a folder a recording, and which version of the format it has.
//!
//! A recording starts at [`FORMAT_VERSION`]. The version rises only when a newer feature is first
//! used, so older releases can read the recording until then.
//!
//! ```
//! use tidewire_store::{Manifest, Store, StoreOptions};
//!
//! let dir = tempfile::tempdir()?;
//! Store::open(dir.path(), StoreOptions::default())?.close()?;
//! assert_eq!(Manifest::read(dir.path())?.format, tidewire_store::FORMAT_VERSION);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::error::StoreError;
use super::options::{PartitionBy, StoreOptions};
use crate::files::{self, Files};

pub use super::layout::MANIFEST;

/// The format version of a new recording.
pub const FORMAT_VERSION: u64 = 2;

/// The format version of a recording that has [volumes](crate::volumes).
pub const WITH_VOLUMES: u64 = 3;

/// The format version of a recording with excerpts: payloads that stay compressed as they were
/// imported.
pub const WITH_EXCERPTS: u64 = 4;

/// The format version of a recording with an event table or a decimal field.
pub const WITH_EVENTS: u64 = 5;

/// The format version of a recording with a timestamp field or a list field.
pub const WITH_TYPED_FIELDS: u64 = 6;

/// The format version of a recording with a block of samples that is ordered by instance.
pub const WITH_INSTANCE_BLOCKS: u64 = 6;

/// This program reads no higher format version.
pub(crate) const NEWEST_FORMAT: u64 = WITH_TYPED_FIELDS;

/// The contents of `tidewire.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// Always `"tidewire recording"`.
    pub kind: String,
    pub format: u64,
    /// The period of an LMDB environment of format 1, in seconds.
    pub period_s: u64,
    /// Which collection points share an LMDB environment of format 1.
    pub partition: PartitionBy,
    /// When the recording was created: ns since the Unix epoch.
    pub created_ns: i64,
}

const KIND: &str = "tidewire recording";

impl Manifest {
    pub(crate) fn new(options: &StoreOptions, created_ns: i64) -> Self {
        Self {
            kind: KIND.to_owned(),
            format: FORMAT_VERSION,
            period_s: options.period.as_secs(),
            partition: options.partition,
            created_ns,
        }
    }

    /// Reads the manifest of the recording in `dir`. Fails if there is none, if it is invalid, or
    /// if its format is too new for this program.
    pub fn read(dir: &Path) -> Result<Self, StoreError> {
        let path = path(dir);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => {
                return Err(StoreError::NotARecording { dir: dir.to_owned() });
            }
            Err(source) => return Err(StoreError::Io { path, doing: "read", source }),
        };
        let invalid = |what: String| StoreError::Manifest { path: path.clone(), what };
        let json: serde_json::Value =
            serde_json::from_slice(&text).map_err(|e| invalid(format!("not JSON: {e}")))?;

        // Check the version first: a newer one may have other fields.
        if json["kind"] != KIND {
            return Err(invalid(format!("\"kind\" is {}, not {KIND:?}", json["kind"])));
        }
        let Some(found) = json["format"].as_u64() else {
            return Err(invalid("\"format\" is not a number".into()));
        };
        if found > NEWEST_FORMAT {
            return Err(StoreError::NewerVersion {
                dir: dir.to_owned(),
                found,
                supported: NEWEST_FORMAT,
            });
        }

        let manifest: Self = serde_json::from_value(json).map_err(|e| invalid(e.to_string()))?;
        if manifest.period_s == 0 {
            return Err(invalid("\"period_s\" is 0".into()));
        }
        Ok(manifest)
    }

    /// Raises the format version, so that older releases refuse the recording. Returns once that is
    /// on disk.
    pub(crate) fn raise(files: &dyn Files, dir: &Path, format: u64) -> Result<(), StoreError> {
        // If two threads raised the version at once, the lower one could be written last.
        static RAISING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
        let _raising = RAISING.lock();

        let manifest = Self::read(dir)?;
        if manifest.format >= format {
            return Ok(());
        }
        Self { format, ..manifest }.write(files, dir)
    }

    /// Replaces the file atomically and durably.
    pub(crate) fn write(&self, files: &dyn Files, dir: &Path) -> Result<(), StoreError> {
        let path = path(dir);
        let text = crate::base::json::encode_pretty(self);
        files::replace(files, &path, text.as_bytes()).map_err(StoreError::io(&path, "write"))
    }
}

fn path(dir: &Path) -> PathBuf {
    dir.join(MANIFEST)
}
