//! Backs up one recording, while another process may be writing it.
//!
//! 1. The *data files*, which never change, are copied ahead.
//! 2. A *checkpoint* fixes the files of one moment, and holds open those that are not copied yet.
//! 3. Those files are copied, and then the *volumes*: old data in a tier or on other recorders.
//! 4. The manifest commits the backup.

use std::collections::HashMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;
use tidewire_store::checkpoint::{Checkpoint, Companion, DataFile, data_files, verify_other_files};
use tidewire_store::correction::last_position;
use tidewire_store::replication::shards::Share;
use tidewire_store::volumes::{RemoteFiles, RemoteVolumes};

use crate::manifest::{FORMAT, File, Volume};
use crate::upload::{FileKey, Upload};
use crate::{Backup, BackupError, Progress, Repository};

/// The checkpoint holds open the files that are not copied yet. Copying continues before it until
/// they are this few.
const MAX_OPEN_FILES: usize = 32;

/// The limit on those rounds, in case the recording grows faster than it is copied.
const MAX_ROUNDS: usize = 8;

/// In a cluster, the checkpoint is taken this often until its volumes match it.
const MAX_CHECKPOINTS: usize = 5;
const CHECKPOINT_PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BackupReport {
    pub backup: Backup,
    /// Bytes that the repository did not have before.
    pub new_bytes: u64,
    /// What the backup lacks, or may lack.
    pub warnings: Vec<String>,
}

impl Repository {
    /// Backs up everything that the recording in a folder has acknowledged so far. It takes no lock
    /// and writes nothing there, apart from a tier's cache. `remote_volumes` supplies the volumes
    /// that other recorders of a cluster keep. Of a sharded cluster it has only that folder's
    /// group: see [`Self::back_up_groups`].
    ///
    /// # Errors
    /// The recording or the repository cannot be used. What was copied is used by the next attempt.
    pub fn back_up(
        &self,
        dir: &Path,
        remote_volumes: Option<&dyn RemoteVolumes>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<BackupReport, BackupError> {
        let source = self.prepare(dir)?;
        let tier = tidewire_tiers::remote_volumes(dir);
        let lost_files = || tier.as_ref().map(|tier| tier.lost_files());
        self.between_prunes(progress, |progress| {
            let lost_before = lost_files();
            match self.copy_recording(dir, &source, remote_volumes, progress) {
                // The tier has replaced files that were listed. No chunk is uploaded twice.
                Err(_) if lost_files() != lost_before => {
                    self.copy_recording(dir, &source, remote_volumes, progress)
                }
                copied => copied,
            }
        })
    }

    /// Makes the backup, under a lock that the caller holds. `source` is the absolute path of
    /// `dir`.
    fn copy_recording(
        &self,
        dir: &Path,
        source: &Path,
        remote_volumes: Option<&dyn RemoteVolumes>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<BackupReport, BackupError> {
        let id = self.next_id()?;
        let upload = Upload::begin(self, dir, progress)?;
        let mut copier = RecordingCopier { dir, upload, copied: HashMap::new() };
        for _ in 0..MAX_ROUNDS {
            let new_files = copier.copy_new_data_files()?;
            if new_files <= MAX_OPEN_FILES {
                break;
            }
        }

        let ListedCheckpoint { checkpoint, volumes, _scratch } =
            copier.take_checkpoint(&self.companions, remote_volumes)?;
        let CopiedCheckpoint { files, damage } = copier.copy_checkpoint(checkpoint)?;
        let volumes = volumes.into_iter().map(|(id, files)| copier.copy_volume(id, &files));
        let volumes = volumes.collect::<Result<_, _>>()?;

        let empty = Backup::empty(FORMAT, id, source.display().to_string());
        let backup = Backup { damage, files, volumes, ..empty }.with_owner(dir)?;
        self.commit(&backup)?;
        let warnings = Share::lacks(dir).into_iter().collect();
        Ok(BackupReport { backup, new_bytes: copier.upload.new_bytes, warnings })
    }

    /// Checks the recording and the repository's location, and returns the absolute path of the
    /// former.
    pub(crate) fn prepare(&self, dir: &Path) -> Result<PathBuf, BackupError> {
        let source = std::path::absolute(dir).map_err(BackupError::io(dir))?;
        // This fails unless the folder is a readable recording.
        data_files(dir)?;

        let location = Path::new(self.address());
        // The address of a folder is an absolute path, and that of a bucket is not.
        if location.is_absolute() {
            if resolved(location).starts_with(resolved(&source)) {
                return Err(BackupError::Inside(self.address().to_owned()));
            }
            // The folder is private, since it will hold every row and the hashes of the tokens.
            let mut folder = fs::DirBuilder::new();
            folder
                .recursive(true)
                .mode(0o700)
                .create(location)
                .map_err(BackupError::io(location))?;
        }
        Ok(source)
    }
}

/// Copies the files of the recording in `dir`.
struct RecordingCopier<'a> {
    dir: &'a Path,
    upload: Upload<'a>,
    /// The data files so far, by name. Only those that the checkpoint lists join the backup.
    copied: HashMap<String, CopiedDataFile>,
}

struct CopiedDataFile {
    file: File,
    /// The first problem that was found in the file.
    damage: Option<String>,
}

struct CopiedCheckpoint {
    files: Vec<File>,
    damage: Vec<String>,
}

/// A checkpoint, and the files of its offloaded volumes.
struct ListedCheckpoint {
    checkpoint: Checkpoint,
    volumes: Vec<(u64, RemoteFiles)>,
    _scratch: TempDir,
}

impl RecordingCopier<'_> {
    /// Takes a checkpoint whose volumes have had the same corrections as its own files.
    fn take_checkpoint(
        &self,
        companions: &[Companion],
        other_recorders: Option<&dyn RemoteVolumes>,
    ) -> Result<ListedCheckpoint, BackupError> {
        let is_copied = |file: &DataFile| self.copied.contains_key(&file.name);
        let mut attempt = 1;
        loop {
            let correction = last_position(self.dir)?;
            let scratch =
                tempfile::tempdir().map_err(BackupError::io(&tempfile::env::temp_dir()))?;
            let checkpoint =
                Checkpoint::take_with(self.dir, scratch.path(), companions, &is_copied)?;
            let mut listed = self.list_volumes(&checkpoint, other_recorders);

            if let Some(volume) = offloaded(&checkpoint).next()
                && last_position(self.dir)? != correction
            {
                let what = "it is being corrected; try again".to_owned();
                listed = Err(BackupError::Volume { volume, what });
            }
            // Another recorder refuses while it has applied a correction that this one has yet to.
            if listed.is_ok() || other_recorders.is_none() || attempt == MAX_CHECKPOINTS {
                return Ok(ListedCheckpoint { checkpoint, volumes: listed?, _scratch: scratch });
            }
            attempt += 1;
            std::thread::sleep(CHECKPOINT_PAUSE);
        }
    }

    /// Copies the current data files, and returns how many were new.
    fn copy_new_data_files(&mut self) -> Result<usize, BackupError> {
        let mut new = data_files(self.dir)?;
        new.retain(|file| !self.copied.contains_key(&file.name));
        let metadata = new.iter().filter_map(|file| fs::metadata(self.dir.join(&file.name)).ok());
        self.upload.add_to_total(metadata.map(|meta| meta.len()).sum());

        for file in &new {
            let path = self.dir.join(&file.name);
            match fs::File::open(&path) {
                Ok(open) => self.copy_data_file(file, &open)?,
                // Compaction has replaced it.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(BackupError::io(&path)(error)),
            }
        }
        Ok(new.len())
    }

    /// Verifies a data file unless the latest backup has it, and copies it even if it is damaged.
    fn copy_data_file(&mut self, file: &DataFile, open: &fs::File) -> Result<(), BackupError> {
        let meta = open.metadata().map_err(BackupError::io(&self.dir.join(&file.name)))?;
        let mut key = FileKey::of_data_file(file.name.clone(), &meta);
        let mut damage = None;
        if !self.upload.has_file(&key)
            && let Some(problem) = file.verify(self.dir).first()
        {
            damage = Some(problem.to_string());
            // Without a version, the next backup checks the file again.
            key.version.clear();
        }

        let copy = self.upload.copy_file(key, open, meta.len())?;
        self.copied.insert(file.name.clone(), CopiedDataFile { file: copy, damage });
        Ok(())
    }

    /// Copies what is still missing of a checkpoint, and returns all its files.
    fn copy_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<CopiedCheckpoint, BackupError> {
        let open_data = checkpoint.data.iter().flat_map(|(_, open)| open);
        self.upload.add_to_total(open_data.chain(&checkpoint.files).map(|file| file.len).sum());

        let mut files = Vec::new();
        let mut damage = Vec::new();
        for (file, open) in checkpoint.data {
            if let Some(open) = open {
                self.copy_data_file(&file, &open.file)?;
            }
            if let Some(copied) = self.copied.remove(&file.name) {
                files.push(copied.file);
                damage.extend(copied.damage);
            }
        }

        damage.extend(verify_other_files(self.dir)?.iter().map(ToString::to_string));
        for open in checkpoint.files {
            let key = FileKey::unversioned(open.name);
            files.push(self.upload.copy_file(key, &open.file, open.len)?);
        }
        Ok(CopiedCheckpoint { files, damage })
    }

    /// Lists each volume in the recording's tier if that has it, and else on other recorders.
    fn list_volumes(
        &self,
        checkpoint: &Checkpoint,
        other_recorders: Option<&dyn RemoteVolumes>,
    ) -> Result<Vec<(u64, RemoteFiles)>, BackupError> {
        let tier = tidewire_tiers::remote_volumes(self.dir);
        let mut volumes = Vec::new();
        for id in offloaded(checkpoint) {
            let holder = match (tier.as_deref(), other_recorders) {
                (Some(tier), _) if tier.holds(id) => tier,
                (_, Some(recorders)) => recorders,
                // The tier's error will say why it lacks the volume.
                (Some(tier), None) => tier,
                (None, None) => {
                    let what = "its location is unknown".to_owned();
                    return Err(BackupError::Volume { volume: id, what });
                }
            };
            let files =
                holder.borrow(id).map_err(|what| BackupError::Volume { volume: id, what })?;
            volumes.push((id, files));
        }
        Ok(volumes)
    }

    fn copy_volume(&mut self, id: u64, remote_files: &RemoteFiles) -> Result<Volume, BackupError> {
        let mut files = Vec::new();
        for (index, remote) in remote_files.iter().enumerate() {
            let key = FileKey::of_volume_file(id, index, remote);
            let len = remote.file.size().map_err(BackupError::io(&remote.path))?;
            let file = self.upload.copy_file(key, &*remote.file, len)?;
            files.push((remote.item.clone(), file));
        }
        Ok(Volume { id, files })
    }
}

/// The offloaded volumes that have data.
pub fn offloaded(checkpoint: &Checkpoint) -> impl Iterator<Item = u64> {
    checkpoint
        .away
        .iter()
        .filter(|volume| volume.away.is_some_and(|content| content.rows + content.samples > 0))
        .map(|volume| volume.id)
}

/// An absolute path without links and `..`, also if its end does not exist yet.
fn resolved(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(component);
        }
        if let Ok(canonical) = fs::canonicalize(&resolved) {
            resolved = canonical;
        }
    }
    resolved
}
