//! Refreshes what a snapshot knows of the shards of format 1.
//!
//! A *shard* is an LMDB environment with the samples of one period. A snapshot keeps only its
//! *watermarks*, which say how far it has each series. A damaged shard does not fail the refresh,
//! but only the reads that need it.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::problems::note_once;
use crate::base::{Problem, StoreError};
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::{PageError, read_meta};
use crate::index::lmdb::read::{check, read};
use crate::reader::snapshot::{FileDamage, ShardState, Snapshot};
use crate::v1::path;

/// Lists the shards, and reads those that have changed. If the recording has a journal, it is being
/// written or its writer died, so an empty shard is no damage.
pub fn read_shards(
    snapshot: &mut Snapshot,
    has_journal: bool,
    problems: &mut Vec<Problem>,
) -> Result<(), StoreError> {
    let listed = path::list(&snapshot.dir, snapshot.period_ns, has_journal)?;
    let mut known = std::mem::take(&mut snapshot.shards);
    for key in listed {
        let dir = key.dir(&snapshot.dir, snapshot.period_ns);
        let file = dir.join(DATA);
        let intact_before = known.remove(&key).filter(|old| old.damage.is_none());
        let state = match read_meta(&file) {
            Ok(meta) => match intact_before {
                Some(old) if old.txn == meta.txn => old,
                Some(_) => Arc::new(read_watermarks(&dir)),
                None => Arc::new(check_and_read_watermarks(&dir)),
            },
            Err(PageError::Bad(page)) => Arc::new(ShardState::broken(page.offset, page.what)),
            // Retention has dropped the shard since it was listed.
            Err(PageError::Io(e)) if e.kind() == io::ErrorKind::NotFound => continue,
            Err(PageError::Io(e)) if e.kind() == io::ErrorKind::PermissionDenied => {
                return Err(StoreError::io(&file, "read")(e));
            }
            Err(PageError::Io(e)) => Arc::new(ShardState::broken(0, e.to_string())),
        };

        if let Some(FileDamage { offset, what }) = &state.damage {
            let remedy = "its samples are missing from all counts; restore the shard's folder";
            note_once(problems, Problem::new(&file, *offset, what.clone(), remedy));
        }
        snapshot.shards.insert(key, state);
    }
    Ok(())
}

/// Checks all pages first, for a shard that is new to the reader or was damaged.
fn check_and_read_watermarks(dir: &Path) -> ShardState {
    match check(dir) {
        Ok(()) => read_watermarks(dir),
        Err(error) => broken_by(error),
    }
}

/// Reads the watermarks of a shard's newest commit.
fn read_watermarks(dir: &Path) -> ShardState {
    read(dir, |view| Ok(ShardState { txn: view.txn(), marks: view.marks()?, damage: None }))
        .unwrap_or_else(broken_by)
}

fn broken_by(error: StoreError) -> ShardState {
    let (offset, what) = error.into_damage();
    ShardState::broken(offset, what)
}
