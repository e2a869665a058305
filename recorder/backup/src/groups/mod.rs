//! Backups of a sharded cluster.
//!
//! One recorder of each group takes a checkpoint and keeps its files open (`serve`). All checkpoints have the same version of the
//! shard map, with no move under way, so every row is in exactly one of them. Then their files are copied (`client`).

mod client;
mod protocol;
mod serve;

use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_store::replication::shards::{Group, Shards};

use crate::backup::Upload;
use crate::manifest::{FORMAT, FORMAT_WITH_GROUPS, Volume};
use crate::{Backup, BackupError, BackupReport, Progress, Repository};
use client::{CheckpointFile, Connection, unexpected};
use protocol::{Entry, Listing, Request, Response};

pub use serve::serve_checkpoints;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The checkpoint of a group.
struct Opened {
    group: String,
    address: String,
    connection: Connection,
    listing: Listing,
}

impl Repository {
    /// Backs up all groups of the cluster that the recording in a folder belongs to. It waits at most `max_wait` for a moment at which
    /// no rows move between groups.
    ///
    /// # Errors
    /// As [`Self::back_up`]; no recorder of some group responds; or rows move for too long.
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

    /// `source` is the absolute path of `dir`.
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
        let all = loop {
            match open_all(shards)? {
                Some(all) => break all,
                None if began.elapsed() >= max_wait => return Err(BackupError::Moving),
                None => std::thread::sleep(RETRY_INTERVAL),
            }
        };
        upload.expect(all.iter().flat_map(|it| &it.listing.files).map(|file| file.bytes).sum());
        let mut backup = Backup::empty(FORMAT_WITH_GROUPS, id, source.display().to_string());
        let mut warnings = Vec::new();
        for opened in all {
            let (group, address) = (opened.group.clone(), opened.address.clone());
            warnings.extend(opened.listing.lag.iter().map(|why| {
                format!("the backup may lack the newest rows of group {group}: {address}: {why}")
            }));
            let share = copy(&mut upload, opened, &backup.id).map_err(|error| match error {
                BackupError::Io { source, .. } => BackupError::Group {
                    group: group.clone(),
                    what: format!("{address}: {source}"),
                },
                error => error,
            })?;
            backup.damage.extend(share.damage.iter().map(|it| format!("group {group}: {it}")));
            backup.groups.insert(group, share);
        }
        self.commit(&backup)?;
        Ok(BackupReport { backup, new_bytes: upload.new_bytes, warnings })
    }
}

/// A checkpoint of each group. `None` if the map is changing.
fn open_all(shards: &dyn Shards) -> Result<Option<Vec<Opened>>, BackupError> {
    let Some(map) = shards.map()? else { return Ok(None) };
    if map.moving.is_some() {
        shards.sync(map.coordinator());
        // A move does not end while one of its groups is down.
        let is_down = |group: &&Group| !shards.nodes(group.id).iter().any(|it| shards.probe(it));
        return map.groups.iter().find(is_down).map_or(Ok(None), |group| {
            Err(BackupError::Group {
                group: group.name.clone(),
                what: "no recorder responds".into(),
            })
        });
    }
    let mut all = Vec::new();
    for group in &map.groups {
        match open(shards, group, map.version) {
            Ok(Some(opened)) => all.push(opened),
            Ok(None) => {
                [map.coordinator(), group.id].into_iter().for_each(|id| shards.sync(id));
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
    Ok(Some(all))
}

/// Takes a checkpoint on a recorder of a group, if possible on one that has all its rows.
fn open(shards: &dyn Shards, group: &Group, version: u64) -> Result<Option<Opened>, BackupError> {
    // The same recorder as last time has the same files.
    let mut addresses = shards.nodes(group.id);
    addresses.sort();
    let (mut lagging, mut is_changing, mut reasons) = (None, false, Vec::new());
    for address in addresses {
        let request = Request::Open { group: group.id, version };
        let call = |connection: Connection| Ok((connection.call(&request)?, connection));
        match Connection::open(shards, &address).and_then(call) {
            Ok((Response::Opened(listing), connection)) => {
                let opened = Opened { group: group.name.clone(), address, connection, listing };
                if opened.listing.lag.is_none() {
                    return Ok(Some(opened));
                }
                lagging.get_or_insert(opened);
            }
            Ok((Response::OtherVersion, _)) => is_changing = true,
            other => reasons.push(format!("{address}: {}", other.err().unwrap_or_else(unexpected))),
        }
    }
    if is_changing || lagging.is_some() {
        return Ok(lagging.filter(|_| !is_changing));
    }
    let what =
        if reasons.is_empty() { "it has not been started".into() } else { reasons.join("; ") };
    Err(BackupError::Group { group: group.name.clone(), what })
}

fn copy(upload: &mut Upload<'_>, opened: Opened, id: &str) -> Result<Backup, BackupError> {
    let Opened { address, connection, listing, .. } = opened;
    let mut share = Backup::empty(FORMAT, id.to_owned(), format!("{address}:{}", listing.source));
    share.damage = listing.damage;
    share.volumes = listing.volumes.iter().map(|&id| Volume { id, files: Vec::new() }).collect();
    for (file, Entry { name, bytes, mut version, volume }) in listing.files.into_iter().enumerate()
    {
        let source = CheckpointFile { connection: &connection, file, bytes };
        if !version.is_empty() {
            // Files of two recorders may have the same name, length and time.
            version = format!("{address} {version}");
            if !upload.knows(&name, &version)
                && let Some(damage) = source.damage().map_err(BackupError::io(Path::new(&name)))?
            {
                share.damage.push(damage);
                version.clear();
            }
        }
        let copy = upload.file(name, version, &source, bytes)?;
        let own = volume
            .and_then(|(id, item)| Some((share.volumes.iter_mut().find(|it| it.id == id)?, item)));
        match own {
            Some((volume, item)) => volume.files.push((item, copy)),
            None => share.files.push(copy),
        }
    }
    Ok(share)
}
