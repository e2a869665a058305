//! Refreshes what a snapshot knows of the LMDB environments of format 1.
//!
//! A *v1 environment* is an LMDB environment with the samples of one period. A snapshot keeps only
//! its *watermarks*, which say how far it has each series. A damaged v1 environment does not fail
//! the refresh, but only the reads that need it.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::problems::note_once;
use crate::base::{Problem, StoreError};
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::{PageError, read_meta};
use crate::index::lmdb::read::{check, read};
use crate::reader::snapshot::{FileDamage, Snapshot, V1EnvState};
use crate::v1::path;

/// Lists the v1 environments, and reads those that have changed. If the recording has a journal, it
/// is being written or its writer died, so an empty v1 environment is no damage.
pub fn read_v1_envs(
    snapshot: &mut Snapshot,
    has_journal: bool,
    problems: &mut Vec<Problem>,
) -> Result<(), StoreError> {
    let listed = path::list(&snapshot.dir, snapshot.period_ns, has_journal)?;
    let mut known = std::mem::take(&mut snapshot.v1_envs);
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
            Err(PageError::Bad(page)) => Arc::new(V1EnvState::broken(page.offset, page.what)),
            // Retention has dropped the v1 environment since it was listed.
            Err(PageError::Io(e)) if e.kind() == io::ErrorKind::NotFound => continue,
            Err(PageError::Io(e)) if e.kind() == io::ErrorKind::PermissionDenied => {
                return Err(StoreError::io(&file, "read")(e));
            }
            Err(PageError::Io(e)) => Arc::new(V1EnvState::broken(0, e.to_string())),
        };

        if let Some(FileDamage { offset, what }) = &state.damage {
            let remedy = "its samples are missing from all counts; restore the shard's folder";
            note_once(problems, Problem::new(&file, *offset, what.clone(), remedy));
        }
        snapshot.v1_envs.insert(key, state);
    }
    Ok(())
}

/// Checks all pages first, for a v1 environment that is new to the reader or was damaged.
fn check_and_read_watermarks(dir: &Path) -> V1EnvState {
    match check(dir) {
        Ok(()) => read_watermarks(dir),
        Err(error) => broken_by(error),
    }
}

/// Reads the watermarks of a v1 environment's newest commit.
fn read_watermarks(dir: &Path) -> V1EnvState {
    read(dir, |view| Ok(V1EnvState { txn: view.txn(), marks: view.marks()?, damage: None }))
        .unwrap_or_else(broken_by)
}

fn broken_by(error: StoreError) -> V1EnvState {
    let (offset, what) = error.into_damage();
    V1EnvState::broken(offset, what)
}
