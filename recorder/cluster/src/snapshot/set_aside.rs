//! Recordings that a snapshot has replaced, and that are *set aside* for their copies of volumes.
//!
//! A snapshot lacks the volumes that its sender does not keep. The receiver's own copies, on its
//! disk or in its tier, have missed the skipped entries, and may be the only ones. An *inventory*
//! says which copies there are, and how far they have followed the log.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use tidewire_log::files::sync_dir;
use tidewire_store::StoreError;
use tidewire_store::correction::last_position;
use tidewire_store::volumes::{RemoteVolumes, Volumes};

use super::{Purpose, Ready};
use crate::ClusterError;
use crate::raft::applied::AppliedState;
use crate::raft::files::{self, CLUSTER_DIR};
use crate::volumes::history::CopyPosition;

/// The name of the first such folder. Further ones get a number.
const FOLDER: &str = "before";

const INVENTORY_FILE: &str = "inventory.json";

/// A recording that is set aside. Its files never change.
#[derive(Clone, Debug)]
pub struct SetAside {
    pub dir: PathBuf,
    pub inventory: Inventory,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Inventory {
    /// This is `None` if the recorder had failed to apply an entry.
    pub position: Option<CopyPosition>,
    /// The recording was replaced because it was damaged.
    pub is_suspect: bool,
    pub on_disk: BTreeSet<u64>,
    pub in_tier: BTreeSet<u64>,
}

impl Inventory {
    /// Lists the copies that a closed recording has, and that the `staged` snapshot lacks.
    pub(super) fn take(
        recording: &Path,
        tier: Option<&dyn RemoteVolumes>,
        staged: &Path,
        ready: &Ready,
    ) -> Result<Self, ClusterError> {
        let is_suspect = ready.purpose == Purpose::Heal;
        let on_own_disk = match local_volumes(recording) {
            Err(StoreError::Damaged { .. }) if is_suspect => BTreeSet::new(),
            result => result?,
        };

        let state_file = recording.join(CLUSTER_DIR).join(AppliedState::FILE);
        let state = files::read_if_intact::<AppliedState>(&state_file).unwrap_or_default();
        let correction = last_position(recording).ok().flatten();
        let position = CopyPosition { applied: state.applied_index(), correction };
        let position = (!ready.has_unapplied_entry).then_some(position);

        let mut inventory = Self { position, is_suspect, ..Self::default() };
        for lacking in Volumes::read(staged)?.iter().filter(|volume| volume.away.is_some()) {
            if on_own_disk.contains(&lacking.id) {
                inventory.on_disk.insert(lacking.id);
            } else if tier.is_some_and(|tier| tier.holds(lacking.id)) {
                inventory.in_tier.insert(lacking.id);
            }
        }
        Ok(inventory)
    }

    /// Version 0.2 has left no inventory, so all that is known is the folder's last correction.
    fn of_earlier_release(dir: &Path) -> Self {
        let position = last_position(dir).map(|correction| CopyPosition { applied: 0, correction });
        let on_disk = local_volumes(dir).unwrap_or_default();
        Self { position: position.ok(), on_disk, ..Self::default() }
    }

    pub(super) fn exists_in(dir: &Path) -> bool {
        dir.join(INVENTORY_FILE).exists()
    }

    pub(super) fn write(&self, dir: &Path) -> io::Result<()> {
        files::write(&dir.join(INVENTORY_FILE), self)
    }

    pub fn has(&self, volume: u64) -> bool {
        self.on_disk.contains(&volume) || self.in_tier.contains(&volume)
    }

    pub fn is_empty(&self) -> bool {
        self.on_disk.is_empty() && self.in_tier.is_empty()
    }
}

impl SetAside {
    /// Finds those in a cluster folder, the oldest first.
    pub fn list(cluster_dir: &Path) -> Result<Vec<Self>, ClusterError> {
        let mut found = Vec::new();
        for (_, dir) in numbered_folders(cluster_dir).map_err(ClusterError::io(cluster_dir))? {
            let inventory = files::read(&dir.join(INVENTORY_FILE))?;
            let inventory = inventory.unwrap_or_else(|| Inventory::of_earlier_release(&dir));
            found.push(Self { dir, inventory });
        }
        Ok(found)
    }

    /// Moves a folder with a recording and its inventory behind those that are set aside already.
    pub(super) fn add(cluster_dir: &Path, folder: &Path) -> io::Result<()> {
        let name = match numbered_folders(cluster_dir)?.last() {
            Some((number, _)) => format!("{FOLDER}-{}", number + 1),
            None => FOLDER.to_owned(),
        };
        sync_dir(folder)?;
        fs::rename(folder, cluster_dir.join(name))?;
        sync_dir(cluster_dir)
    }

    /// Takes a copy that is no longer needed off the inventory.
    pub fn release(&mut self, volume: u64) -> io::Result<()> {
        let mut rest = self.inventory.clone();
        rest.on_disk.remove(&volume);
        rest.in_tier.remove(&volume);
        rest.write(&self.dir)?;
        self.inventory = rest;
        Ok(())
    }

    /// Makes a recording in the folder `to` that can be changed without effect on this one.
    pub fn clone_into(&self, to: &Path) -> io::Result<()> {
        clone_folder(&self.dir, to)
    }
}

fn local_volumes(recording: &Path) -> Result<BTreeSet<u64>, StoreError> {
    let volumes = Volumes::read(recording)?;
    Ok(volumes.iter().filter(|volume| volume.away.is_none()).map(|volume| volume.id).collect())
}

/// The folders that are set aside, in the order of their numbers.
fn numbered_folders(cluster_dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut folders = Vec::new();
    for entry in fs::read_dir(cluster_dir)? {
        let entry = entry?;
        let number = match entry.file_name().to_string_lossy().strip_prefix(FOLDER) {
            Some("") => Some(1),
            suffix => suffix.and_then(|suffix| suffix.strip_prefix('-')?.parse().ok()),
        };
        folders.extend(number.map(|number| (number, entry.path())));
    }
    folders.sort();
    Ok(folders)
}

/// Data files never change, so they are linked. The others are copied.
fn clone_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (original, clone) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            clone_folder(&original, &clone)?;
        } else if from.ends_with("parts") {
            fs::hard_link(original, clone)?;
        } else if entry.file_name() != INVENTORY_FILE {
            fs::copy(original, clone)?;
        }
    }
    Ok(())
}
