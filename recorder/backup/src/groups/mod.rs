//! Backups of a sharded cluster, whose rows are divided among *groups* of recorders by a *shard
//! map*.
//!
//! One recorder of each group takes a *checkpoint*, a consistent set of its files, and keeps those
//! open (`serve`). All checkpoints have the same version of the shard map, with no move under way,
//! so every row is in exactly one of them. Then their files are copied (`client`).

mod client;
mod protocol;
mod serve;

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_store::replication::shards::{Group, Shards};

use crate::manifest::{FORMAT, FORMAT_WITH_GROUPS, Volume};
use crate::upload::{FileKey, Upload};
use crate::{Backup, BackupError, BackupReport, Progress, Repository};
use client::{CheckpointFile, RecorderConnection, unexpected_response};
use protocol::{Listing, Request, Response};

pub use serve::{serve_checkpoints, serve_checkpoints_with};

/// How long a backup pauses when it finds the shard map changing.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The checkpoint of a group.
struct GroupCheckpoint {
    group: String,
    /// The recorder that holds the checkpoint.
    address: String,
    connection: RecorderConnection,
    listing: Listing,
}

impl Repository {
    /// Backs up all groups of the cluster that the recording in a folder belongs to. It waits at
    /// most `max_wait` for a moment at which no rows move between groups.
    ///
    /// # Errors
    /// The recording or the repository cannot be used; no recorder of some group responds; or rows
    /// move for too long.
    pub fn back_up_groups(
        &self,
        dir: &Path,
        shards: &dyn Shards,
        max_wait: Duration,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<BackupReport, BackupError> {
        let source = self.prepare(dir)?;
        self.between_prunes(progress, |progress| {
            self.copy_groups(dir, &source, shards, max_wait, progress)
        })
    }

    /// Makes the backup, under a lock that the caller holds. `source` is the absolute path of
    /// `dir`.
    fn copy_groups(
        &self,
        dir: &Path,
        source: &Path,
        shards: &dyn Shards,
        max_wait: Duration,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<BackupReport, BackupError> {
        let id = self.next_id()?;
        let began = Instant::now();
        let mut upload = Upload::begin(self, dir, progress)?;
        let checkpoints = loop {
            match take_checkpoints(shards)? {
                Some(checkpoints) => break checkpoints,
                None if began.elapsed() >= max_wait => return Err(BackupError::Moving),
                None => std::thread::sleep(RETRY_INTERVAL),
            }
        };
        let files = checkpoints.iter().flat_map(|checkpoint| &checkpoint.listing.files);
        upload.add_to_total(files.map(|file| file.bytes).sum());

        let mut backup = Backup::empty(FORMAT_WITH_GROUPS, id, source.display().to_string());
        let mut warnings = Vec::new();
        for checkpoint in checkpoints {
            let group = checkpoint.group.clone();
            let address = checkpoint.address.clone();
            if let Some(why) = &checkpoint.listing.lag {
                warnings.push(format!(
                    "the backup may lack the newest rows of group {group}: {address}: {why}"
                ));
            }
            let share = match copy_checkpoint(&mut upload, checkpoint, &backup.id) {
                Ok(share) => share,
                // The files are read over the connection, so this is a failure of the recorder.
                Err(BackupError::Io { source, .. }) => {
                    return Err(BackupError::Group { group, what: format!("{address}: {source}") });
                }
                Err(error) => return Err(error),
            };
            for problem in &share.damage {
                backup.damage.push(format!("group {group}: {problem}"));
            }
            backup.groups.insert(group, share);
        }

        let backup = backup.with_owner(dir)?;
        self.commit(&backup)?;
        Ok(BackupReport { backup, new_bytes: upload.new_bytes, warnings })
    }
}

/// Takes a checkpoint of each group. If the shard map is changing, it syncs the map for the next
/// attempt and returns `None`.
fn take_checkpoints(shards: &dyn Shards) -> Result<Option<Vec<GroupCheckpoint>>, BackupError> {
    let Some(map) = shards.map()? else { return Ok(None) };
    if map.moving.is_some() {
        shards.sync(map.coordinator());
        // A move does not end while one of its groups is down.
        if let Some(group) = map.groups.iter().find(|group| is_down(shards, group)) {
            return Err(BackupError::Group {
                group: group.name.clone(),
                what: "no recorder responds".into(),
            });
        }
        return Ok(None);
    }

    let mut checkpoints = Vec::new();
    for group in &map.groups {
        match take_checkpoint(shards, group, map.version) {
            Ok(Some(checkpoint)) => checkpoints.push(checkpoint),
            Ok(None) => {
                shards.sync(map.coordinator());
                shards.sync(group.id);
                return Ok(None);
            }
            Err(error) => {
                // The group may have been removed, or have other recorders now.
                shards.sync(map.coordinator());
                let is_newer = shards.map()?.is_some_and(|now| now.version != map.version);
                return if is_newer { Ok(None) } else { Err(error) };
            }
        }
    }
    Ok(Some(checkpoints))
}

fn is_down(shards: &dyn Shards, group: &Group) -> bool {
    !shards.nodes(group.id).iter().any(|address| shards.probe(address))
}

/// Takes a checkpoint on a recorder of a group, if possible on one that has all its rows. Returns
/// `None` if there is no such recorder, and some have another `version` of the shard map.
fn take_checkpoint(
    shards: &dyn Shards,
    group: &Group,
    version: u64,
) -> Result<Option<GroupCheckpoint>, BackupError> {
    // A fixed order picks the same recorder as last time, whose files the repository already has.
    let mut addresses = shards.nodes(group.id);
    addresses.sort();

    let mut first_lagging = None;
    let mut is_map_changing = false;
    let mut failures = Vec::new();
    for address in addresses {
        match request_checkpoint(shards, group, version, &address) {
            Ok(Some(checkpoint)) => {
                if checkpoint.listing.lag.is_none() {
                    return Ok(Some(checkpoint));
                }
                first_lagging.get_or_insert(checkpoint);
            }
            Ok(None) => is_map_changing = true,
            Err(error) => failures.push(format!("{address}: {error}")),
        }
    }

    if is_map_changing {
        return Ok(None);
    }
    if first_lagging.is_some() {
        return Ok(first_lagging);
    }
    let what =
        if failures.is_empty() { "it has not been started".into() } else { failures.join("; ") };
    Err(BackupError::Group { group: group.name.clone(), what })
}

/// Asks one recorder for a checkpoint. Returns `None` if it has another version of the shard map.
fn request_checkpoint(
    shards: &dyn Shards,
    group: &Group,
    version: u64,
    address: &str,
) -> io::Result<Option<GroupCheckpoint>> {
    let connection = RecorderConnection::open(shards, address)?;
    match connection.call(&Request::Open { group: group.id, version })? {
        Response::Opened(listing) => Ok(Some(GroupCheckpoint {
            group: group.name.clone(),
            address: address.to_owned(),
            connection,
            listing,
        })),
        Response::OtherVersion => Ok(None),
        _ => Err(unexpected_response()),
    }
}

/// Copies the files of a group, and returns its share of the backup `id`.
fn copy_checkpoint(
    upload: &mut Upload<'_>,
    checkpoint: GroupCheckpoint,
    id: &str,
) -> Result<Backup, BackupError> {
    let GroupCheckpoint { address, connection, listing, .. } = checkpoint;
    let mut share = Backup::empty(FORMAT, id.to_owned(), format!("{address}:{}", listing.source));
    share.damage = listing.damage;
    share.volumes = listing.volumes.iter().map(|&id| Volume { id, files: Vec::new() }).collect();

    // The order matters: reading a file makes the recorder close all earlier ones.
    for (index, entry) in listing.files.into_iter().enumerate() {
        let source = CheckpointFile { connection: &connection, index, bytes: entry.bytes };
        let mut key = FileKey::unversioned(entry.name);
        if !entry.version.is_empty() {
            // Files of two recorders may have the same name, length and time.
            key.version = format!("{address} {}", entry.version);
            if !upload.has_file(&key)
                && let Some(damage) =
                    source.damage().map_err(BackupError::io(Path::new(&key.name)))?
            {
                share.damage.push(damage);
                // Without a version, the next backup checks the file again.
                key.version.clear();
            }
        }

        let file = upload.copy_file(key, &source, entry.bytes)?;
        if let Some((volume_id, item)) = entry.volume
            && let Some(volume) = share.volumes.iter_mut().find(|volume| volume.id == volume_id)
        {
            volume.files.push((item, file));
        } else {
            share.files.push(file);
        }
    }
    Ok(share)
}
