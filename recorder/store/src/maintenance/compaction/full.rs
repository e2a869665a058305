//! Offline compaction, which makes a closed recording as small as it can be.
//!
//! It takes the same steps as the maintenance thread, but merges any two files that may be merged.

use std::fs;
use std::path::Path;

use super::Compactor;
use super::picker::MergeThreshold;
use crate::base::{INDEX, Manifest, StoreError, disk_bytes};
use crate::engine::Shared;
use crate::index::TierAccess;
use crate::index::lmdb::DATA;
use crate::index::lmdb::write::shrink;
use crate::lock::WriterLock;
use crate::maintenance::thread::start_engine;
use crate::v1::{path, period_ns};

/// The size of a recording before and after a compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compacted {
    pub before: u64,
    pub after: u64,
    /// Data files after the journal was flushed.
    pub files_before: usize,
    pub files_after: usize,
}

/// Compacts a closed recording fully: flushes the journal, merges small and late files, and drops
/// LMDB's free pages. `progress` gets the current number of files.
///
/// ```
/// use tidewire_store::{Store, StoreOptions, TableName, Value};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// for time in 0..3 {
///     let mut batch = store.batch();
///     let rows = batch.rows(&TableName::new("tide"));
///     let pier = rows.series([]);
///     let level = rows.column("level", Value::Float(0.0).kind());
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
/// [`StoreError::Locked`] while a writer has it open, and as for
/// [`Store::open`](crate::Store::open).
pub fn compact(
    dir: impl AsRef<Path>,
    progress: impl FnMut(usize),
) -> Result<Compacted, StoreError> {
    compact_tiered(dir, TierAccess::default(), progress)
}

/// Compacts like [`compact`] a recording that may have moved data to a tier.
pub fn compact_tiered(
    dir: impl AsRef<Path>,
    tier: TierAccess,
    mut progress: impl FnMut(usize),
) -> Result<Compacted, StoreError> {
    let dir = dir.as_ref();
    let manifest = Manifest::read(dir)?;
    let lock = WriterLock::take(dir)?;
    let before = disk_bytes(dir);

    let engine = start_engine(dir, tier, lock)?;
    engine.shared.seal_all()?;
    let files_before = engine.shared.listed_file_count();
    engine.shared.compact_all(&mut progress)?;
    let files_after = engine.shared.listed_file_count();

    // The lock keeps writers out while the LMDB files are replaced: the index, and any LMDB
    // environments of format 1.
    let lock = engine.close_locked()?;
    let period_ns = period_ns(&manifest);
    let v1_envs = path::list(dir, period_ns, true)?.into_iter().map(|key| key.dir(dir, period_ns));
    for environment in v1_envs.chain([dir.join(INDEX)]) {
        if fs::metadata(environment.join(DATA)).is_ok_and(|meta| meta.len() > 0) {
            shrink(dir, &environment)?;
        }
    }
    drop(lock);
    Ok(Compacted { before, after: disk_bytes(dir), files_before, files_after })
}

impl Shared {
    pub(crate) fn listed_file_count(&self) -> usize {
        self.index.lock().listing.parts.len()
    }

    /// Compacts until no files can be merged.
    fn compact_all(
        self: &std::sync::Arc<Self>,
        progress: &mut dyn FnMut(usize),
    ) -> Result<(), StoreError> {
        let mut compactor = Compactor::new(self.clone());
        // Files of similar size go first, so that each row is rewritten only a few times.
        for threshold in [MergeThreshold::SIMILAR_PAIR, MergeThreshold::ANY_PAIR] {
            compactor.threshold = threshold;
            loop {
                let rewrite = self.rewrite_lock.background();
                let has_more = match compactor.compact_step() {
                    // The damaged file is excluded from now on. Continue with the others.
                    Err(StoreError::Damaged { .. }) => true,
                    has_more => has_more?,
                };
                drop(rewrite);
                progress(self.listed_file_count());
                if !has_more {
                    break;
                }
            }
        }
        Ok(())
    }
}
