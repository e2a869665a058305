//! The log of imported files and how their times were read: read differently, a file would give other rows.

use std::collections::HashMap;
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tidewire_store::TableName;
use tidewire_text::{hex, unpack};

use super::RowsError;
use super::placement::Placement;

/// Inside a recording.
const LOG_FILE: &str = "imports.jsonl";

/// A file is identified by the beginning of its uncompressed content, since it may grow.
const HASHED_BYTES: u64 = 64 << 10;

/// One line of the log: a file with rows of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// How many of its first bytes are hashed, and their SHA-256.
    bytes: u64,
    sum: String,
    table: String,
    /// How its times were read, as reported to the user.
    pub how: String,
    /// The resulting time of its first row, in ns since the Unix epoch.
    pub first: i64,
    /// The arrival number of that row. Releases without one moved rows of equal series and time 1 ns apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrival: Option<i64>,
    /// One for each batch. Earlier releases logged none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub placements: Vec<Placement>,
}

/// The log's entries for the file that is being imported.
#[derive(Debug)]
pub struct ImportLog {
    list: PathBuf,
    bytes: u64,
    sum: String,
    known: HashMap<String, Entry>,
}

impl ImportLog {
    pub fn open(recording: &Path, file: &Path) -> Result<Self, RowsError> {
        let open = || File::open(file).map_err(RowsError::io("open", file));
        let (mut packed, mut head) = (Vec::new(), Vec::new());
        open()?.take(HASHED_BYTES).read_to_end(&mut packed).map_err(RowsError::io("read", file))?;
        let read = unpack(open()?).and_then(|it| it.take(HASHED_BYTES).read_to_end(&mut head));
        read.map_err(RowsError::io("read", file))?;
        let list = recording.join(LOG_FILE);
        let text = match fs::read_to_string(&list) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            text => text.map_err(RowsError::io("read", &list))?,
        };
        let (mut sums, mut known) = (HashMap::new(), HashMap::new());
        // A torn line is ignored.
        for entry in text.lines().filter_map(|line| serde_json::from_str::<Entry>(line).ok()) {
            let Some(bytes) = usize::try_from(entry.bytes).ok().filter(|it| *it > 0) else {
                continue;
            };
            // Earlier releases hashed a compressed file as it is.
            let own = sums
                .entry(bytes)
                .or_insert_with(|| [&head, &packed].map(|it| it.get(..bytes).map(sum)));
            if own.iter().flatten().any(|own| *own == entry.sum) {
                known.insert(entry.table.clone(), entry);
            }
        }
        Ok(Self { list, bytes: head.len() as u64, sum: sum(&head), known })
    }

    /// How the file was read when it was imported into a table.
    pub fn find(&self, table: &TableName) -> Option<Entry> {
        self.known.get(&table.to_string()).cloned()
    }

    /// Records how it was read now.
    pub fn add(
        &mut self,
        table: &TableName,
        how: &str,
        first: i64,
        arrival: Option<i64>,
        placements: Vec<Placement>,
    ) -> Result<(), RowsError> {
        let (bytes, sum, table) = (self.bytes, self.sum.clone(), table.to_string());
        let entry = Entry { bytes, sum, table, how: how.to_owned(), first, arrival, placements };
        if self.known.get(&entry.table) == Some(&entry) {
            return Ok(());
        }
        let line = serde_json::to_string(&entry)
            .map_err(|error| RowsError::io("write", &self.list)(error.into()))?;
        let list = OpenOptions::new().create(true).append(true).open(&self.list);
        // A new line first, in case the previous one was torn.
        let written = list.and_then(|mut list| list.write_all(format!("\n{line}\n").as_bytes()));
        written.map_err(RowsError::io("write", &self.list))?;
        self.known.insert(entry.table.clone(), entry);
        Ok(())
    }
}

fn sum(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}
