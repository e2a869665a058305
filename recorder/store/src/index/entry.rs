//! What the index knows of a data file, and how data files are named.
//!
//! A name such as `parts/20261122T013000Z-7.tws` has the file's first time, its number and its
//! kind.

use std::path::{Path, PathBuf};

use crate::base::{PARTS, StoreError, format_utc};

const ROWS_EXTENSION: &str = "twp";
const SAMPLES_EXTENSION: &str = "tws";

/// Whether a data file has rows of tables or samples of topics. The index stores these values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    Tables = 0,
    Samples = 1,
}

impl FileKind {
    /// The kind of a file by its extension, or `None` if it is no data file.
    pub(crate) fn of_path(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()? {
            ROWS_EXTENSION => Some(Self::Tables),
            SAMPLES_EXTENSION => Some(Self::Samples),
            _ => None,
        }
    }
}

/// The index entry of a data file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub kind: FileKind,
    /// The number is unique among all files that the recording ever had.
    pub number: u64,
    /// The sequence number of the last journal record that may be in the file. If two files have a
    /// value for the same series, time and column, the higher seq wins.
    pub seq: u64,
    /// The first time in the file, in ns since the Unix epoch.
    pub min: i64,
    /// The last time in the file.
    pub max: i64,
    /// The number of rows or samples.
    pub rows: u64,
    pub bytes: u64,
}

impl Entry {
    /// The path of the file in the recording in `dir`.
    pub fn path(&self, dir: &Path) -> PathBuf {
        let time = format_utc(self.min.div_euclid(1_000_000_000));
        let extension = match self.kind {
            FileKind::Tables => ROWS_EXTENSION,
            FileKind::Samples => SAMPLES_EXTENSION,
        };
        dir.join(PARTS).join(format!("{time}-{}.{extension}", self.number))
    }
}

/// Everything in a recording's folder of data files, whether the index lists it or not.
pub fn files(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let dir = dir.join(PARTS);
    let entries = match std::fs::read_dir(&dir) {
        Ok(entries) => entries,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(e) => return Err(StoreError::io(&dir, "list")(e)),
    };
    let paths = entries.map(|entry| entry.map(|entry| entry.path()));
    paths.collect::<Result<_, _>>().map_err(StoreError::io(&dir, "list"))
}

/// The [`Entry::number`] in the name of a file.
pub fn number(path: &Path) -> Option<u64> {
    path.file_stem()?.to_str()?.rsplit('-').next()?.parse().ok()
}
