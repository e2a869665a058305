//! The recording's log of imported tabular files, with one line of JSON for each file and table.
//!
//! It lets a second import of a file give the same rows as the first, or else be refused: with its
//! times read differently, a file would give other rows. Lines are only appended, and the last one
//! for a file and table counts.

use std::collections::HashMap;
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tidewire_store::TableName;
use tidewire_text::{hex, unpack};

use super::RowsError;
use super::placement::BatchPlacement;
use crate::companions::LOG_FILE;

/// A file is identified by the beginning of its uncompressed content, since it may grow.
const HASHED_BYTES: u64 = 64 << 10;

/// One line of the log: a file with rows of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportEntry {
    #[serde(rename = "bytes")]
    hashed_bytes: u64,
    #[serde(rename = "sum")]
    sha256: String,
    table: String,
    /// How the file's times were read, as reported to the user.
    #[serde(rename = "how")]
    pub time_reading: String,
    /// The resulting time of its first row, in ns since the Unix epoch.
    #[serde(rename = "first")]
    pub first_time: i64,
    /// The arrival number of that row, which orders rows of equal series and time. Releases without
    /// one moved such rows 1 ns apart.
    #[serde(rename = "arrival", default, skip_serializing_if = "Option::is_none")]
    pub first_arrival: Option<i64>,
    /// Where each batch of rows went. Earlier releases did not log this.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub placements: Vec<BatchPlacement>,
}

/// The log's entries for the file that is being imported.
#[derive(Debug)]
pub struct ImportLog {
    path: PathBuf,
    hashed_bytes: u64,
    sha256: String,
    entries_by_table: HashMap<String, ImportEntry>,
}

impl ImportLog {
    pub fn open(recording: &Path, file: &Path) -> Result<Self, RowsError> {
        let open = || File::open(file).map_err(RowsError::io("open", file));
        // Earlier releases hashed a compressed file as it is.
        let raw_head = read_head(open()?).map_err(RowsError::io("read", file))?;
        let head = unpack(open()?).and_then(read_head).map_err(RowsError::io("read", file))?;

        let path = recording.join(LOG_FILE);
        let text = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            text => text.map_err(RowsError::io("read", &path))?,
        };
        Ok(Self {
            path,
            hashed_bytes: head.len() as u64,
            sha256: sha256_hex(&head),
            entries_by_table: matching_entries(&text, [&head, &raw_head]),
        })
    }

    /// Returns how the file was read when it was last imported into a table.
    pub fn find(&self, table: &TableName) -> Option<ImportEntry> {
        self.entries_by_table.get(&table.to_string()).cloned()
    }

    /// Records how the file is read now, unless the log says just that already.
    pub fn add(
        &mut self,
        table: &TableName,
        time_reading: String,
        first_time: i64,
        first_arrival: Option<i64>,
        placements: &[BatchPlacement],
    ) -> Result<(), RowsError> {
        let entry = ImportEntry {
            hashed_bytes: self.hashed_bytes,
            sha256: self.sha256.clone(),
            table: table.to_string(),
            time_reading,
            first_time,
            first_arrival,
            placements: placements.to_vec(),
        };
        if self.entries_by_table.get(&entry.table) != Some(&entry) {
            self.append(&entry).map_err(RowsError::io("write", &self.path))?;
            self.entries_by_table.insert(entry.table.clone(), entry);
        }
        Ok(())
    }

    fn append(&self, entry: &ImportEntry) -> std::io::Result<()> {
        let line = serde_json::to_string(entry)?;
        let mut log = OpenOptions::new().create(true).append(true).open(&self.path)?;
        // A line feed comes first, in case the previous line was torn.
        log.write_all(format!("\n{line}\n").as_bytes())?;
        tidewire_log::output::sync(&self.path)
    }
}

/// Returns, by table, the last entries for a file that begins like one of the `heads`.
fn matching_entries(log: &str, heads: [&[u8]; 2]) -> HashMap<String, ImportEntry> {
    let mut hashes_by_length = HashMap::new();
    let mut entries = HashMap::new();
    for line in log.lines() {
        // A torn line is ignored.
        let Ok(entry) = serde_json::from_str::<ImportEntry>(line) else { continue };
        // The file may have been shorter then, so each entry says how much to hash.
        let Ok(length @ 1..) = usize::try_from(entry.hashed_bytes) else { continue };
        let hashes = hashes_by_length
            .entry(length)
            .or_insert_with(|| heads.map(|head| head.get(..length).map(sha256_hex)));
        if hashes.iter().flatten().any(|hash| *hash == entry.sha256) {
            entries.insert(entry.table.clone(), entry);
        }
    }
    entries
}

fn read_head(file: impl Read) -> std::io::Result<Vec<u8>> {
    let mut head = Vec::new();
    file.take(HASHED_BYTES).read_to_end(&mut head)?;
    Ok(head)
}

fn sha256_hex(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}
