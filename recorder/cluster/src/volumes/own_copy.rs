//! Brings a copy of a volume up to date that a snapshot has [set aside](SetAside).
//!
//! This is the only way by which such a copy is read, copied or counted again
//! (`docs/decisions/0015-volumes.md`). One in the tier that has missed nothing is simply used
//! again. Any other gets the missed rewrites in a scratch recording, and is restored from there.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use std::{fs, io};

use tidewire_store::activity::Work;
use tidewire_store::volumes::{Item, RemoteFile, RemoteFiles, Volume};
use tidewire_store::{Store, StoreError};

use super::history::{LoggedRewrite, RewriteHistory, Unrepeatable};
use crate::recorder::Recorder;
use crate::snapshot::{ScratchFolder, SetAside};

/// Each pass repeats only the rewrites that came during the one before, so they soon become short.
const MAX_PASSES: usize = 20;

#[derive(Debug, thiserror::Error)]
pub enum OwnCopyError {
    #[error("this recorder has not caught up with a leader")]
    Lagging,
    #[error(
        "no other recorder sends volume {volume}, and this recorder's own copy is not used: \
         {reason}. Start the recorder that has it. If that is lost, save the rows from {place}, and \
         run: tidewire cluster give-up {volume}"
    )]
    Unrepeatable { volume: u64, reason: Unrepeatable, place: String },
    #[error("{} does not have volume {volume} in files of its own", dir.display())]
    Incomplete { dir: PathBuf, volume: u64 },
    #[error("{0}")]
    Tier(String),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A recorder's copy of one volume, in a recording that is set aside or in its tier.
pub struct OwnCopy<'a> {
    recorder: &'a Arc<Recorder>,
    set_aside: SetAside,
    volume: Volume,
}

impl<'a> OwnCopy<'a> {
    /// Finds the newest one.
    pub fn find(recorder: &'a Arc<Recorder>, volume: Volume) -> Option<Self> {
        let all = recorder.volumes.set_aside.lock();
        let set_aside = all.iter().rfind(|set_aside| set_aside.inventory.has(volume.id))?.clone();
        Some(Self { recorder, set_aside, volume })
    }

    /// Whether it belongs to a recording that was damaged.
    pub fn is_suspect(&self) -> bool {
        self.set_aside.inventory.is_suspect
    }

    fn is_in_tier(&self) -> bool {
        self.set_aside.inventory.in_tier.contains(&self.volume.id)
    }

    /// Uses a copy in the tier again if it has missed nothing, and returns whether it did.
    pub fn reinstate(&self) -> Result<bool, OwnCopyError> {
        if !self.is_in_tier() {
            return Ok(false);
        }
        let Some(tier) = self.recorder.tier() else { return Ok(false) };
        self.catch_up()?;

        // IMPORTANT: the lock keeps the next rewrite waiting until the tier holds the volume.
        let history = self.recorder.volumes.history.lock();
        if !self.missed(&history).is_ok_and(|missed| missed.is_empty()) {
            return Ok(false);
        }
        tier.reinstate(self.volume.id).map_err(OwnCopyError::Tier)?;
        Ok(true)
    }

    /// Applies the missed rewrites, and makes the result the store's local copy. It does nothing if
    /// further rewrites keep coming meanwhile.
    pub fn restore(&self, store: &Store) -> Result<(), OwnCopyError> {
        let began = Instant::now();
        let id = self.volume.id;
        self.catch_up()?;
        let mut change_count = store.change_count();
        let mut missed = self.missed(&self.recorder.volumes.history.lock())?;

        let folder = ScratchFolder::new(&self.recorder.dir);
        let scratch = self.open_scratch(folder.path())?;
        let mut repeated = 0;
        for _ in 0..MAX_PASSES {
            for rewrite in missed.iter().skip(repeated) {
                rewrite.apply(&scratch)?;
            }
            repeated = missed.len();
            let incomplete =
                OwnCopyError::Incomplete { dir: self.set_aside.dir.clone(), volume: id };
            let files =
                as_remote_files(scratch.serve_volume(id)?.ok_or(incomplete)?, folder.path());

            // The last of them may have yet to begin in the store, which would apply it once more.
            self.catch_up()?;
            if store.restore_volume(id, &files, change_count)? {
                let bytes = files.iter().map(|file| file.item.bytes).sum();
                let subject = format_args!(
                    "volume {id} is this recorder's own copy, with {repeated} deletions and \
                     corrections repeated"
                );
                store.activity().report(Work::Snapshot, began, bytes, subject);
                break;
            }

            // The history keeps what this copy has missed, so the list has only grown at its end.
            change_count = store.change_count();
            missed = self.missed(&self.recorder.volumes.history.lock())?;
        }
        Ok(())
    }

    /// After a snapshot the recording may contain entries that the history does not have yet, and
    /// so may the copy. All of them are committed, so the leader has them.
    fn catch_up(&self) -> Result<(), OwnCopyError> {
        if self.recorder.catch_up_blocking() { Ok(()) } else { Err(OwnCopyError::Lagging) }
    }

    fn missed(&self, history: &RewriteHistory) -> Result<Vec<LoggedRewrite>, OwnCopyError> {
        let is_logged = self.recorder.volumes.placement.read().has_begun(&self.volume);
        let position = self.set_aside.inventory.position.ok_or(Unrepeatable::Forgotten);
        let missed = position.and_then(|copy| history.missed_by(copy, &self.volume, is_logged));
        missed.map_err(|reason| {
            let folder = self.set_aside.dir.display();
            let place = if self.is_in_tier() { "its tier".into() } else { folder.to_string() };
            OwnCopyError::Unrepeatable { volume: self.volume.id, reason, place }
        })
    }

    /// Opens a clone of the old recording that has the data of this volume alone. It knows the
    /// tables, types and rollups as they were, which the rewrites refer to.
    fn open_scratch(&self, dir: &Path) -> Result<Store, OwnCopyError> {
        let id = self.volume.id;
        self.set_aside.clone_into(dir)?;
        let scratch = Store::open_without_maintenance(dir)?;
        scratch.seal()?;
        let is_undivided =
            || scratch.volumes().iter().any(|state| state.volume.away.is_none() && !state.is_ready);
        while is_undivided() && scratch.compact_once()? {}

        // A last volume takes all data that is in none, so that it can be dropped like the others.
        scratch.begin_volume(u64::MAX, i64::MAX)?;
        for other in scratch.volumes().iter().filter(|state| state.volume.id != id) {
            scratch.offload_volume(other.volume.id)?;
        }

        if self.is_in_tier()
            && let Some(tier) = self.recorder.tier()
        {
            let objects = tier.borrow_once(id).map_err(OwnCopyError::Tier)?;
            scratch.restore_volume(id, &objects, scratch.change_count())?;
        }
        Ok(scratch)
    }
}

fn as_remote_files(listed: Vec<(Item, fs::File)>, dir: &Path) -> RemoteFiles {
    let files = listed.into_iter().map(|(item, file)| RemoteFile {
        path: dir.join(item.number.to_string()),
        item,
        file: Arc::new(file),
    });
    Arc::new(files.collect())
}

impl Recorder {
    /// Gives up the copies that are set aside for which `is_spare` holds, and removes the
    /// recordings that have no others.
    pub fn release_own_copies(&self, is_spare: impl Fn(u64) -> bool) -> io::Result<()> {
        let mut all = self.volumes.set_aside.lock();
        for set_aside in all.iter_mut() {
            let inventory = &set_aside.inventory;
            let copies = inventory.on_disk.union(&inventory.in_tier).copied();
            let spare: Vec<u64> = copies.filter(|id| is_spare(*id)).collect();
            spare.into_iter().try_for_each(|id| set_aside.release(id))?;
        }
        while let Some(index) = all.iter().position(|set_aside| set_aside.inventory.is_empty()) {
            fs::remove_dir_all(&all[index].dir)?;
            all.remove(index);
        }
        Ok(())
    }

    /// The volumes that this recorder may yet bring back from what is set aside.
    pub fn restorable_volumes(&self) -> BTreeSet<u64> {
        let mut volumes = BTreeSet::new();
        for SetAside { inventory, .. } in self.volumes.set_aside.lock().iter() {
            volumes.extend(inventory.on_disk.union(&inventory.in_tier));
        }
        &volumes - &*self.volumes.unusable_copies.lock()
    }

    /// Every copy of this recorder has had the rewrites up to this entry, also after a crash.
    pub fn rewrites_needed_after(&self) -> u64 {
        let all = self.volumes.set_aside.lock();
        let positions = all.iter().filter_map(|set_aside| set_aside.inventory.position);
        positions.map(|position| position.applied).fold(self.snapshot_index(), u64::min)
    }
}
