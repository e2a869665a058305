//! Restoring a backup, and checking one.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use tidewire_store::files::{Files, OsFiles, make_root};
use tidewire_store::manifest::MANIFEST;
use tidewire_store::replication::shards::Share;
use tidewire_store::volumes::RemoteFile;
use tidewire_store::{Problem, Store};

use crate::manifest::File;
use crate::{Backup, BackupError, Progress, Repository};

/// The recording is assembled in this subfolder, so that a partial one is never mistaken for a recording.
const STAGING: &str = ".restoring";

impl Repository {
    /// Reads every chunk of a backup, and compares its checksum.
    ///
    /// # Errors
    /// The first chunk that is missing or damaged.
    pub fn check(
        &self,
        backup: &Backup,
        report: &mut dyn FnMut(Progress),
    ) -> Result<(), BackupError> {
        let mut progress = Progress { done: 0, total: backup.bytes() };
        backup
            .all_files()
            .try_for_each(|file| self.fetch(file, &mut progress, report, &mut |_| Ok(())))
    }

    /// Makes a recording of a backup in a new or empty folder, with all its data on the local disk. It belongs to no cluster.
    /// Returns what [`verify`](tidewire_store::verify) finds in it. The groups of a sharded cluster get a subfolder each.
    ///
    /// # Errors
    /// The folder is not empty, writing to the disk fails, or a chunk is missing or damaged. It can be started again.
    pub fn restore(
        &self,
        backup: &Backup,
        dir: &Path,
        report: &mut dyn FnMut(Progress),
    ) -> Result<Vec<Problem>, BackupError> {
        make_root(&OsFiles, dir).map_err(BackupError::io(dir))?;
        let mut there = fs::read_dir(dir).map_err(BackupError::io(dir))?.flatten();
        if there.any(|file| file.file_name() != STAGING && file.file_name() != "lost+found") {
            return Err(BackupError::NotEmpty(dir.to_owned()));
        }
        if !backup.groups.is_empty() {
            return self.restore_groups(backup, dir, report);
        }
        let staging = dir.join(STAGING);
        remove(&staging)?;
        let staged = self.stage(backup, &staging, report).and_then(|()| publish(&staging, dir));
        let _ = fs::remove_dir_all(&staging);
        staged?;
        let verified =
            tidewire_store::verify(dir, |it| report(Progress { done: it.done, total: it.total }))?;
        Ok(verified.problems)
    }

    fn restore_groups(
        &self,
        backup: &Backup,
        dir: &Path,
        report: &mut dyn FnMut(Progress),
    ) -> Result<Vec<Problem>, BackupError> {
        let mut problems = Vec::new();
        for (name, share) in &backup.groups {
            problems.extend(self.restore(share, &self.inside(dir, name)?, report)?);
        }
        Ok(problems)
    }

    /// The path of a name from a manifest, which must not lead out of the folder.
    fn inside(&self, dir: &Path, name: &str) -> Result<PathBuf, BackupError> {
        if !Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
            let what = format!("{name:?} is not a file of a recording");
            return Err(BackupError::Damaged { object: self.address().to_owned(), what });
        }
        Ok(dir.join(name))
    }

    fn stage(
        &self,
        backup: &Backup,
        dir: &Path,
        report: &mut dyn FnMut(Progress),
    ) -> Result<(), BackupError> {
        let mut progress = Progress { done: 0, total: backup.bytes() };
        for file in &backup.files {
            self.write(file, dir, &mut progress, report)?;
        }
        // Opening the store flushes the journal into files.
        let store = Store::open_without_maintenance(dir)?;
        for volume in &backup.volumes {
            let mut loans = Vec::new();
            for (item, file) in &volume.files {
                self.write(file, dir, &mut progress, report)?;
                let path = dir.join(&file.name);
                let open = fs::File::open(&path).map_err(BackupError::io(&path))?;
                loans.push(RemoteFile { item: item.clone(), path, file: Arc::new(open) });
            }
            let loans = Arc::new(loans);
            while !store.restore_volume(volume.id, &loans, store.changed())? {}
            remove(&dir.join("volumes"))?;
        }
        store.close()?;
        forget_recorders(dir)?;
        // All volumes are local now. Their numbers were entries of the old cluster's log.
        remove(&dir.join("volumes.json"))
    }

    fn write(
        &self,
        file: &File,
        dir: &Path,
        progress: &mut Progress,
        report: &mut dyn FnMut(Progress),
    ) -> Result<(), BackupError> {
        let path = self.inside(dir, &file.name)?;
        let folder = path.parent().unwrap_or(dir);
        let mode = if file.name == "tokens.json" { 0o600 } else { 0o666 };
        let create = || OpenOptions::new().write(true).create_new(true).mode(mode).open(&path);
        let mut out =
            make_root(&OsFiles, folder).and_then(|()| create()).map_err(BackupError::io(&path))?;
        self.fetch(file, progress, report, &mut |bytes| {
            out.write_all(bytes).map_err(BackupError::io(&path))
        })?;
        out.sync_all().and_then(|()| OsFiles.sync_dir(folder)).map_err(BackupError::io(&path))
    }

    fn fetch(
        &self,
        file: &File,
        progress: &mut Progress,
        report: &mut dyn FnMut(Progress),
        take: &mut dyn FnMut(&[u8]) -> Result<(), BackupError>,
    ) -> Result<(), BackupError> {
        for (name, bytes) in file.pieces() {
            take(self.chunk(name)?.as_ref())?;
            progress.done += bytes;
            report(*progress);
        }
        Ok(())
    }
}

/// Removes the old cluster's addresses from the shard map. The share of the only group is a whole recording, and needs no map.
fn forget_recorders(dir: &Path) -> Result<(), BackupError> {
    let Some(mut share) = Share::read(dir)? else { return Ok(()) };
    if share.map.groups.iter().all(|group| group.id == share.group) {
        return remove(&dir.join(Share::FILE));
    }
    share.map.groups.iter_mut().for_each(|group| group.nodes.clear());
    share.write(dir).map_err(BackupError::io(&dir.join(Share::FILE)))
}

/// Moves everything up. The manifest makes it a recording, and comes last.
fn publish(staging: &Path, dir: &Path) -> Result<(), BackupError> {
    let moved = || {
        for file in fs::read_dir(staging)?.collect::<Result<Vec<_>, _>>()? {
            if file.file_name() != MANIFEST {
                fs::rename(file.path(), dir.join(file.file_name()))?;
            }
        }
        OsFiles.sync_dir(dir)?;
        fs::rename(staging.join(MANIFEST), dir.join(MANIFEST))?;
        OsFiles.sync_dir(dir)
    };
    moved().map_err(BackupError::io(dir))
}

/// Removes a file or a folder, if it is there.
fn remove(path: &Path) -> Result<(), BackupError> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(BackupError::io(path)(error)),
        _ => Ok(()),
    }
}
