//! Restores a backup into a folder, or checks that it could be restored.
//!
//! The files are downloaded into a staging subfolder, and opened there as a store. *Volumes*, the
//! old data that was in a tier or on other recorders, are made local, and what refers to the old
//! cluster is removed. Only then does the recording move up into the folder.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use tidewire_store::backup_times::BackupTimes;
use tidewire_store::files::{Files, OsFiles, make_root, replace};
use tidewire_store::manifest::MANIFEST;
use tidewire_store::replication::shards::Share;
use tidewire_store::volumes::RemoteFile;
use tidewire_store::{Problem, Store};

use crate::manifest::{File, Volume};
use crate::{Backup, BackupError, Progress, Repository};

/// The recording is assembled in this subfolder, so that a partial one is never mistaken for a
/// recording.
const STAGING: &str = ".restoring";

/// This file in the staging folder lists what is about to move up, in that order, one name on each
/// line. By it, the next restore tells the remains of an interrupted move from a user's files.
const MOVING: &str = ".moving";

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
        let mut download = Download::new(self, backup, report);
        for file in backup.all_files() {
            download.read_file(file, &mut |_| Ok(()))?;
        }
        Ok(())
    }

    /// Makes a recording of a backup in a new or empty folder, with all its data on the local disk.
    /// It belongs to no cluster. Returns what [`verify`](tidewire_store::verify) finds in it. The
    /// groups of a sharded cluster get a subfolder each.
    ///
    /// # Errors
    /// The folder is not empty, writing to the disk fails, or a chunk is missing or damaged. It can
    /// be started again.
    pub fn restore(
        &self,
        backup: &Backup,
        dir: &Path,
        report: &mut dyn FnMut(Progress),
    ) -> Result<Vec<Problem>, BackupError> {
        make_root(&OsFiles, dir).map_err(BackupError::io(dir))?;
        let staging = dir.join(STAGING);
        self.undo_partial_move(&staging, dir)?;
        require_empty(dir)?;

        remove(&staging)?;
        if let Err(error) = self.stage_all(backup, &staging, report) {
            let _ = fs::remove_dir_all(&staging);
            return Err(error);
        }
        publish(&staging, dir).map_err(BackupError::io(dir))?;

        let mut problems = Vec::new();
        for (folder, _) in self.recordings_of(backup, dir)? {
            BackupTimes::note_restore(&folder, &backup.id).map_err(BackupError::io(&folder))?;
            let verified = tidewire_store::verify(&folder, |progress| {
                report(Progress { done: progress.done, total: progress.total })
            })?;
            problems.extend(verified.problems);
        }
        Ok(problems)
    }

    /// The folder below `dir` and the backup of each recording: one, or one for each group.
    fn recordings_of<'b>(
        &self,
        backup: &'b Backup,
        dir: &Path,
    ) -> Result<Vec<(PathBuf, &'b Backup)>, BackupError> {
        if backup.groups.is_empty() {
            return Ok(vec![(dir.to_owned(), backup)]);
        }
        let shares = backup.groups.iter();
        shares.map(|(name, share)| Ok((self.path_inside(dir, name)?, share))).collect()
    }

    fn stage_all(
        &self,
        backup: &Backup,
        staging: &Path,
        report: &mut dyn FnMut(Progress),
    ) -> Result<(), BackupError> {
        for (folder, recording) in self.recordings_of(backup, staging)? {
            Download::new(self, recording, report).stage(&folder)?;
        }
        Ok(())
    }

    /// Removes what an earlier restore has moved up into `dir`, unless it has moved everything.
    fn undo_partial_move(&self, staging: &Path, dir: &Path) -> Result<(), BackupError> {
        let Ok(names) = fs::read_to_string(staging.join(MOVING)) else { return Ok(()) };
        if names.lines().last().is_none_or(|last| dir.join(last).exists()) {
            return Ok(());
        }
        for name in names.lines().filter(|name| !name.is_empty()) {
            remove(&self.path_inside(dir, name)?)?;
        }
        OsFiles.sync_dir(dir).map_err(BackupError::io(dir))
    }

    /// The path of a name from a manifest, which must not lead out of the folder.
    fn path_inside(&self, dir: &Path, name: &str) -> Result<PathBuf, BackupError> {
        if !Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
            let what = format!("{name:?} is not a file of a recording");
            return Err(BackupError::Damaged { object: self.address().to_owned(), what });
        }
        Ok(dir.join(name))
    }
}

/// Reads the files of one backup, and reports the progress.
struct Download<'a> {
    repository: &'a Repository,
    backup: &'a Backup,
    progress: Progress,
    report: &'a mut dyn FnMut(Progress),
}

impl<'a> Download<'a> {
    fn new(
        repository: &'a Repository,
        backup: &'a Backup,
        report: &'a mut dyn FnMut(Progress),
    ) -> Self {
        Self { repository, backup, progress: Progress { done: 0, total: backup.bytes() }, report }
    }

    /// Assembles the whole recording in `dir`.
    fn stage(mut self, dir: &Path) -> Result<(), BackupError> {
        for file in &self.backup.files {
            self.write_file(file, dir)?;
        }

        // Opening the store flushes the journal into files.
        let store = Store::open_without_maintenance(dir)?;
        for volume in &self.backup.volumes {
            self.restore_volume(volume, &store, dir)?;
        }
        store.close()?;

        forget_recorders(dir)?;
        // All volumes are local now. Their numbers were entries of the old cluster's log.
        remove(&dir.join("volumes.json"))
    }

    /// Downloads a volume's files into `volumes/`, and has the store copy them from there.
    fn restore_volume(
        &mut self,
        volume: &Volume,
        store: &Store,
        dir: &Path,
    ) -> Result<(), BackupError> {
        let mut files = Vec::new();
        for (item, file) in &volume.files {
            self.write_file(file, dir)?;
            let path = dir.join(&file.name);
            let open = fs::File::open(&path).map_err(BackupError::io(&path))?;
            files.push(RemoteFile { item: item.clone(), path, file: Arc::new(open) });
        }

        let files = Arc::new(files);
        // The store refuses the copy if its data has changed meanwhile, and is then asked again.
        while !store.restore_volume(volume.id, &files, store.change_count())? {}
        remove(&dir.join("volumes"))
    }

    /// Downloads a file into `dir`, and makes it durable.
    fn write_file(&mut self, file: &File, dir: &Path) -> Result<(), BackupError> {
        let path = self.repository.path_inside(dir, &file.name)?;
        let folder = path.parent().unwrap_or(dir);
        make_root(&OsFiles, folder).map_err(BackupError::io(&path))?;

        // Only the owner may read the hashes of the tokens.
        let mode = if file.name == "tokens.json" { 0o600 } else { 0o666 };
        let mut out = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(&path)
            .map_err(BackupError::io(&path))?;
        self.read_file(file, &mut |bytes| out.write_all(bytes).map_err(BackupError::io(&path)))?;
        out.sync_all().map_err(BackupError::io(&path))?;
        OsFiles.sync_dir(folder).map_err(BackupError::io(&path))
    }

    /// Verifies each chunk of a file, and passes it to `take`.
    fn read_file(
        &mut self,
        file: &File,
        take: &mut dyn FnMut(&[u8]) -> Result<(), BackupError>,
    ) -> Result<(), BackupError> {
        for (name, length) in file.chunks_with_lengths() {
            take(self.repository.read_chunk(name)?.as_ref())?;
            self.progress.done += length;
            (self.report)(self.progress);
        }
        Ok(())
    }
}

/// Fails if a folder has more than an interrupted restore or a new file system leaves in it.
fn require_empty(dir: &Path) -> Result<(), BackupError> {
    let mut entries = fs::read_dir(dir).map_err(BackupError::io(dir))?.flatten();
    if entries.any(|entry| entry.file_name() != STAGING && entry.file_name() != "lost+found") {
        return Err(BackupError::NotEmpty(dir.to_owned()));
    }
    Ok(())
}

/// Removes the old cluster's addresses from the shard map. The share of the only group is a whole
/// recording, and needs no map.
fn forget_recorders(dir: &Path) -> Result<(), BackupError> {
    let Some(mut share) = Share::read(dir)? else { return Ok(()) };
    if share.map.groups.iter().all(|group| group.id == share.group) {
        return remove(&dir.join(Share::FILE));
    }
    share.map.groups.iter_mut().for_each(|group| group.nodes.clear());
    share.write(dir).map_err(BackupError::io(&dir.join(Share::FILE)))
}

/// Moves everything from `staging` up into `dir`, and removes `staging`. The store's manifest makes a
/// folder a recording, so it comes last, once all else is durable.
fn publish(staging: &Path, dir: &Path) -> io::Result<()> {
    let mut names = Vec::new();
    for file in fs::read_dir(staging)? {
        names.push(file?.file_name().to_string_lossy().into_owned());
    }
    names.sort_by_key(|name| name == MANIFEST);
    replace(&OsFiles, &staging.join(MOVING), names.join("\n").as_bytes())?;

    let last = names.pop();
    for step in [names.as_slice(), last.as_slice()] {
        for name in step {
            fs::rename(staging.join(name), dir.join(name))?;
        }
        OsFiles.sync_dir(dir)?;
    }
    fs::remove_dir_all(staging)
}

/// Removes a file or a folder, if it is there.
fn remove(path: &Path) -> Result<(), BackupError> {
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(BackupError::io(path)(error)),
        _ => Ok(()),
    }
}
