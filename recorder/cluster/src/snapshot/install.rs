//! Replaces a closed recording with the snapshot that is staged in its cluster folder.
//!
//! That takes many renames, so it is not atomic. Instead each step can be repeated, and the marker
//! of the staged snapshot is removed last.

use std::path::Path;
use std::{fs, io};

use tidewire_log::files::sync_dir;
use tidewire_store::replication::while_closed;
use tidewire_store::volumes::{TierAccess, Volumes};

use super::set_aside::{Inventory, SetAside};
use super::{
    COPY_DIR_PREFIX, INCOMING_DIR, Purpose, READY_FILE, RECORDING_DIR, REPLACED_DIR,
    REPLICATED_PARTS, Ready, VOLUMES_FILE,
};
use crate::ClusterError;
use crate::raft::Vote;
use crate::raft::applied::AppliedState;
use crate::raft::files::{self, CLUSTER_DIR, COMMITTED_FILE, LOG_DIR, PURGED_FILE, VOTE_FILE};

/// Installs a received snapshot, if there is one. After a crash in between, the next call resumes.
pub fn prepare(recording: &Path, tier_access: TierAccess) -> Result<(), ClusterError> {
    let cluster_dir = recording.join(CLUSTER_DIR);
    if !cluster_dir.exists() {
        return Ok(());
    }
    while_closed(recording, || {
        remove_scratch_folders(&cluster_dir).map_err(ClusterError::io(&cluster_dir))?;

        let incoming = cluster_dir.join(INCOMING_DIR);
        if incoming.join(READY_FILE).exists() {
            install(recording, tier_access, &cluster_dir, &incoming)?;
            tracing::info!("installed a snapshot from another recorder, replacing all local files");
        } else if incoming.exists() {
            // The snapshot is incomplete.
            fs::remove_dir_all(&incoming).map_err(ClusterError::io(&incoming))?;
        }
        Ok(())
    })?
}

/// Removes those that were in use when the recorder ended.
fn remove_scratch_folders(cluster_dir: &Path) -> io::Result<()> {
    let Ok(entries) = fs::read_dir(cluster_dir) else { return Ok(()) };
    for entry in entries.flatten() {
        if entry.file_name().to_string_lossy().starts_with(COPY_DIR_PREFIX) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

fn install(
    recording: &Path,
    tier_access: TierAccess,
    cluster_dir: &Path,
    incoming: &Path,
) -> Result<(), ClusterError> {
    let Some(ready) = files::read::<Ready>(&incoming.join(READY_FILE))? else { return Ok(()) };
    let staged = incoming.join(RECORDING_DIR);
    let replaced_dir = incoming.join(REPLACED_DIR);
    let tier = tier_access.find(recording);
    let io_error = || ClusterError::io(recording);

    // The journal is replaced first, so the recording still has its own metadata.
    if staged.join("journal").exists() && !Inventory::exists_in(&replaced_dir) {
        let inventory = Inventory::take(recording, tier.as_deref(), &staged, &ready)?;
        if !inventory.is_empty() {
            fs::create_dir_all(&replaced_dir).map_err(io_error())?;
            inventory.write(&replaced_dir).map_err(io_error())?;
        }
        stage_empty_volumes(recording, &staged).map_err(io_error())?;
        sync_dir(incoming).map_err(io_error())?;
    }
    // IMPORTANT: the tier is no part of a snapshot, so its copies are set aside where they are.
    if let Some(tier) = tier {
        tier.mark_outdated().map_err(io::Error::other).map_err(io_error())?;
    }

    replace_parts(recording, &staged, &replaced_dir).map_err(io_error())?;
    if replaced_dir.exists() {
        SetAside::add(cluster_dir, &replaced_dir).map_err(io_error())?;
    }
    replace_raft_state(cluster_dir, &ready).map_err(io_error())?;
    remove_staging_folder(incoming).map_err(io_error())
}

/// A snapshot for healing may be older than this recorder's first volume, whose bounds do not fit
/// the new files.
fn stage_empty_volumes(recording: &Path, staged: &Path) -> io::Result<()> {
    let staged_file = staged.join(VOLUMES_FILE);
    if staged_file.exists() || !recording.join(VOLUMES_FILE).exists() {
        return Ok(());
    }
    files::write(&staged_file, &Volumes::default())
}

/// Moves the staged files into the recording. The old ones go to `replaced_dir`, if that exists.
fn replace_parts(recording: &Path, staged: &Path, replaced_dir: &Path) -> io::Result<()> {
    for part in REPLICATED_PARTS {
        let new = staged.join(part);
        if !new.exists() {
            continue;
        }

        let old = recording.join(part);
        let aside = replaced_dir.join(part);
        if replaced_dir.exists() && old.exists() && !aside.exists() {
            fs::rename(&old, aside)?;
        }
        if old.is_dir() {
            fs::remove_dir_all(&old)?;
        } else if old.exists() {
            fs::remove_file(&old)?;
        }
        fs::rename(&new, &old)?;
    }
    sync_dir(recording)
}

fn replace_raft_state(cluster_dir: &Path, ready: &Ready) -> io::Result<()> {
    if ready.purpose == Purpose::CatchUp {
        // The log continues after the snapshot.
        let log = cluster_dir.join(LOG_DIR);
        if log.exists() {
            fs::remove_dir_all(&log)?;
        }
        fs::write(cluster_dir.join(COMMITTED_FILE), "")?;
        if let Some(applied) = ready.saved.applied {
            files::write(&cluster_dir.join(PURGED_FILE), &applied)?;
        }
    }
    files::write(&cluster_dir.join(AppliedState::FILE), &ready.saved)?;

    let vote_file = cluster_dir.join(VOTE_FILE);
    let own_vote = files::read_if_intact::<Vote>(&vote_file);
    if ready.purpose == Purpose::CatchUp && own_vote.is_none_or(|vote| vote < ready.vote) {
        files::write(&vote_file, &ready.vote)?;
    }
    Ok(())
}

fn remove_staging_folder(incoming: &Path) -> io::Result<()> {
    fs::remove_file(incoming.join(READY_FILE))?;
    // Otherwise the marker could reappear after a power failure, and the new log be discarded.
    sync_dir(incoming)?;
    fs::remove_dir_all(incoming)
}
