//! Reads and writes `snapshots.jsonl`, the list of a recording's snapshots.
//!
//! Each change of a snapshot appends a line with its whole description, and the last intact line
//! counts. So a crash in the middle of a write loses only that change.
//!
//! Only the process that has the store open writes the file. Any process may read it.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use tidewire_log::files::{OsFiles, if_exists, replace, sync_parent};
use tidewire_store::{StoreError, json};

use super::entry::{Snapshot, SnapshotState};
use super::listed::ListedSnapshot;
use crate::companions::SNAPSHOTS_FILE;

/// Fewer outdated lines are not worth rewriting the file.
const MIN_OUTDATED_LINES: usize = 64;

/// Of the snapshots whose samples may be gone or never have come, this many of each site stay.
const MAX_TRANSIENT: usize = 1000;

/// The recorder's thread and the importer both append, and a compaction must not lose the other's
/// line.
static WRITE_LOCK: Mutex<()> = Mutex::new(());

pub(crate) fn path(dir: &Path) -> PathBuf {
    dir.join(SNAPSHOTS_FILE)
}

/// The finished snapshots of a recording, in the order in which they began or first arrived.
/// Damaged lines are skipped.
///
/// # Errors
/// The list exists, but cannot be read.
pub fn finished(dir: &Path) -> Result<Vec<Snapshot>, StoreError> {
    Ok(finished_as_listed(dir)?.into_iter().map(|listed| listed.snapshot).collect())
}

/// The [`finished`] snapshots, with all that the list has of them.
///
/// # Errors
/// The list exists, but cannot be read.
pub fn finished_as_listed(dir: &Path) -> Result<Vec<ListedSnapshot>, StoreError> {
    let mut snapshots = all(dir)?;
    snapshots.retain(|snapshot| snapshot.state != SnapshotState::Open);
    Ok(snapshots)
}

/// All snapshots of a recording: the [`finished`] ones and those that are open.
pub(crate) fn all(dir: &Path) -> Result<Vec<ListedSnapshot>, StoreError> {
    Ok(parse(&read(dir)?))
}

/// Adds or updates a snapshot, and returns once that is on disk.
pub(crate) fn put(dir: &Path, snapshot: &ListedSnapshot) -> Result<(), StoreError> {
    let _guard = WRITE_LOCK.lock();
    let path = path(dir);
    append(&path, encode_line(snapshot)).map_err(|source| StoreError::Io {
        path,
        doing: "write",
        source,
    })
}

/// Removes the outdated lines if they are the majority.
pub(crate) fn compact(dir: &Path) -> Result<(), StoreError> {
    let _guard = WRITE_LOCK.lock();
    let text = read(dir)?;
    let mut snapshots = parse(&text);
    forget_oldest_transient(&mut snapshots);
    let outdated = lines(&text).count() - snapshots.len();
    if outdated <= snapshots.len().max(MIN_OUTDATED_LINES) {
        return Ok(());
    }

    let path = path(dir);
    let text: Vec<u8> = snapshots.iter().flat_map(encode_line).collect();
    replace(&OsFiles, &path, &text).map_err(|source| StoreError::Io {
        path,
        doing: "write",
        source,
    })
}

/// A trigger that flaps would otherwise make the list grow without end.
fn forget_oldest_transient(snapshots: &mut Vec<ListedSnapshot>) {
    let mut counts: HashMap<Option<String>, usize> = HashMap::new();
    snapshots.reverse();
    snapshots.retain(|snapshot| {
        if !snapshot.is_range && snapshot.left_out().is_none() {
            return true;
        }
        let count = counts.entry(snapshot.site().map(str::to_owned)).or_default();
        *count += 1;
        *count <= MAX_TRANSIENT
    });
    snapshots.reverse();
}

/// The contents of the file. A missing file is an empty list.
fn read(dir: &Path) -> Result<Vec<u8>, StoreError> {
    let path = path(dir);
    match if_exists(fs::read(&path)) {
        Ok(text) => Ok(text.unwrap_or_default()),
        Err(source) => Err(StoreError::Io { path, doing: "read", source }),
    }
}

fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty())
}

/// The latest description of each snapshot, in the order of their first lines.
fn parse(text: &[u8]) -> Vec<ListedSnapshot> {
    let mut snapshots = Vec::new();
    let mut positions = HashMap::new();
    for snapshot in lines(text).filter_map(|line| json::decode::<ListedSnapshot>(line).ok()) {
        // Each site chooses its ids by itself.
        let key = (snapshot.site().map(str::to_owned), snapshot.id.clone());
        match positions.entry(key) {
            Entry::Occupied(known) => snapshots[*known.get()] = snapshot,
            Entry::Vacant(unknown) => {
                unknown.insert(snapshots.len());
                snapshots.push(snapshot);
            }
        }
    }
    snapshots
}

fn encode_line(snapshot: &ListedSnapshot) -> Vec<u8> {
    let mut line = json::encode(snapshot);
    line.push(b'\n');
    line
}

fn append(path: &Path, mut line: Vec<u8>) -> io::Result<()> {
    let mut file = File::options().read(true).append(true).create(true).open(path)?;
    // A crash may have torn the last line, which must not swallow this one.
    if ends_mid_line(&file)? {
        line.insert(0, b'\n');
    }

    file.write_all(&line)?;
    file.sync_data()?;
    // The file may be new, so its entry in the folder is synced, too.
    sync_parent(&OsFiles, path)
}

fn ends_mid_line(file: &File) -> io::Result<bool> {
    let Some(last_offset) = file.metadata()?.len().checked_sub(1) else { return Ok(false) };
    let mut last_byte = [0];
    file.read_exact_at(&mut last_byte, last_offset)?;
    Ok(last_byte != *b"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(id: &str, end_ns: i64) -> ListedSnapshot {
        Snapshot { id: id.into(), end_ns, state: SnapshotState::Finished, ..Snapshot::default() }
            .into()
    }

    #[test]
    fn the_last_whole_line_of_a_snapshot_counts() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        put(dir, &snapshot("a", 1)).unwrap();
        put(dir, &snapshot("b", 1)).unwrap();
        put(dir, &snapshot("b", 2)).unwrap();
        let text = read(dir).unwrap();
        fs::write(path(dir), &text[..text.len() - 9]).unwrap();
        put(dir, &snapshot("a", 3)).unwrap();
        put(dir, &Snapshot { id: "c".into(), ..Snapshot::default() }.into()).unwrap();
        assert_eq!(finished_as_listed(dir).unwrap(), [snapshot("a", 3), snapshot("b", 1)]);
    }

    #[test]
    fn compaction_keeps_the_current_lines_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let changes = (0..100).flat_map(|end| [snapshot("b", end), snapshot("a", end)]);
        fs::write(path(dir), changes.flat_map(|change| encode_line(&change)).collect::<Vec<u8>>())
            .unwrap();
        compact(dir).unwrap();
        assert_eq!(lines(&read(dir).unwrap()).count(), 2);
        assert_eq!(finished_as_listed(dir).unwrap(), [snapshot("b", 99), snapshot("a", 99)]);
    }
}
