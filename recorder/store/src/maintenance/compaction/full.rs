//! Everything that the store does by itself to take less room, now and to the end.

use std::fs;
use std::path::Path;

use super::Merger;
use super::picker::Worth;
use crate::base::layout::{INDEX, disk_bytes};
use crate::engine::Engine;
use crate::engine::shared::Shared;
use crate::index::lmdb::DATA;
use crate::index::lmdb::write::shrink;
use crate::lock::WriterLock;
use crate::manifest::Manifest;
use crate::v1::path::{self, period_ns};
use crate::{StoreError, StoreOptions};

/// What a recording takes before and after it was made smaller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compacted {
    /// Bytes on disk before.
    pub before: u64,
    /// Bytes on disk now.
    pub after: u64,
    /// Files of blocks before, those that only the journal had included.
    pub files_before: usize,
    /// Files of blocks now.
    pub files_after: usize,
}

/// Makes a recording that nobody writes as small as it gets: the journal goes into files, small and late files are joined,
/// and LMDB's free pages go. `progress` hears how many files there are still.
///
/// ```
/// use tidewire_store::{Store, StoreOptions, TableName, Value};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// for time in 0..3 {
///     let mut batch = store.batch();
///     let rows = batch.rows(&TableName::new("tide"));
///     let (pier, level) = (rows.series([]), rows.column("level", Value::Float(0.0).kind()));
///     rows.set(level, Value::Float(1.5));
///     rows.end(pier, time);
///     store.write(batch)?;
///     store.flush()?;
/// }
/// store.close()?;
/// let compacted = tidewire_store::tables::compact(dir.path(), |_| {})?;
/// assert_eq!((compacted.files_before, compacted.files_after), (3, 1));
/// assert!(compacted.after < compacted.before);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// [`StoreError::Locked`] while somebody writes it, and as for [`Store::open`].
pub fn compact(
    dir: impl AsRef<Path>,
    mut progress: impl FnMut(usize),
) -> Result<Compacted, StoreError> {
    let dir = dir.as_ref();
    let manifest = Manifest::read(dir)?;
    let lock = WriterLock::take(dir)?;
    let before = disk_bytes(dir);
    let engine =
        Engine::start(dir.to_owned(), StoreOptions::default(), true, lock, None, Merger::run_on)?;
    engine.shared.seal_all()?;
    let files_before = engine.shared.files_listed();
    engine.shared.join_all(&mut progress)?;
    let files_after = engine.shared.files_listed();
    let lock = engine.close_locked()?;
    let period_ns = period_ns(&manifest);
    let shards = path::list(dir, period_ns, true)?.into_iter().map(|key| key.dir(dir, period_ns));
    for shard in shards.chain([dir.join(INDEX)]) {
        if fs::metadata(shard.join(DATA)).is_ok_and(|meta| meta.len() > 0) {
            shrink(dir, &shard)?;
        }
    }
    drop(lock);
    Ok(Compacted { before, after: disk_bytes(dir), files_before, files_after })
}

impl Shared {
    fn files_listed(&self) -> usize {
        self.index.lock().listing.parts.len()
    }

    /// Joins files until there is nothing left to join.
    fn join_all(
        self: &std::sync::Arc<Self>,
        progress: &mut dyn FnMut(usize),
    ) -> Result<(), StoreError> {
        let mut merger = Merger::new(self.clone());
        // Files of one size first: so each row is written again a few times only.
        for worth in [Worth::ALIKE, Worth::ANY] {
            merger.worth = worth;
            loop {
                let work = self.rewrite.background();
                let joined = match merger.join() {
                    // The others are joined all the same: this one stays apart from now on.
                    Err(StoreError::Damaged { .. }) => true,
                    joined => joined?,
                };
                drop(work);
                progress(self.files_listed());
                if !joined {
                    break;
                }
            }
        }
        Ok(())
    }
}
