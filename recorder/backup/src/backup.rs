//! Making a backup.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Component, Path, PathBuf};

use tidewire_store::checkpoint::{Checkpoint, DataFile, data_files, verify_other_files};
use tidewire_store::replication::shards::Share;
use tidewire_store::volumes::{Item, ReadAt, RemoteFile, RemoteVolumes};

use crate::manifest::{CHUNK_BYTES, FORMAT, File, Volume};
use crate::repository::{CHUNKS, digest};
use crate::{Backup, BackupError, Progress, Repository};

/// The checkpoint holds open the files that are not copied yet. Copying continues before it until they are this few.
const MAX_OPEN_FILES: usize = 32;

/// The limit on those rounds, in case the recording grows faster than it is copied.
const MAX_ROUNDS: usize = 8;

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BackupReport {
    pub backup: Backup,
    /// Bytes that the repository did not have before.
    pub new_bytes: u64,
    /// What the backup lacks, or may lack.
    pub warnings: Vec<String>,
}

pub struct Upload<'a> {
    repository: &'a Repository,
    dir: &'a Path,
    /// The chunks that the repository has, with their lengths.
    stored: HashMap<String, u64>,
    /// Those of them that were read back: now, or for the latest backup.
    verified: HashSet<String>,
    /// Immutable files that are in the repository, by name and version.
    known: HashMap<(String, String), File>,
    /// Block files that are copied, by name, with their damage.
    copied: HashMap<String, (File, Vec<String>)>,
    pub new_bytes: u64,
    progress: Progress,
    report: &'a mut dyn FnMut(Progress),
}

impl Repository {
    /// Backs up everything that the recording in a folder has acknowledged so far. It takes no lock and writes nothing
    /// there, apart from a tier's cache. `remote_volumes` supplies the volumes that other recorders of a cluster keep.
    /// Of a sharded cluster it has only that folder's group: see [`Self::back_up_groups`].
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
        self.between_prunes(progress, |progress| {
            self.copy_recording(dir, &source, remote_volumes, progress)
        })
    }

    /// `source` is the absolute path of `dir`.
    fn copy_recording(
        &self,
        dir: &Path,
        source: &Path,
        remote_volumes: Option<&dyn RemoteVolumes>,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<BackupReport, BackupError> {
        let id = self.next_id()?;
        let mut upload = Upload::begin(self, dir, progress)?;
        for _ in 0..MAX_ROUNDS {
            if upload.data_files()? <= MAX_OPEN_FILES {
                break;
            }
        }
        let scratch = tempfile::tempdir().map_err(BackupError::io(&std::env::temp_dir()))?;
        let checkpoint =
            Checkpoint::take(dir, scratch.path(), &|file| upload.copied.contains_key(&file.name))?;
        let open = checkpoint.data.iter().flat_map(|(_, open)| open).chain(&checkpoint.files);
        upload.progress.total += open.map(|file| file.len).sum::<u64>();
        let away: Vec<u64> = offloaded(&checkpoint).collect();
        let (mut files, mut damage) = (Vec::new(), Vec::new());
        for (file, open) in checkpoint.data {
            if let Some(open) = open {
                upload.data_file(&file, &open.file)?;
            }
            if let Some((file, problems)) = upload.copied.remove(&file.name) {
                files.push(file);
                damage.extend(problems);
            }
        }
        damage.extend(verify_other_files(dir)?.iter().map(ToString::to_string));
        for open in checkpoint.files {
            files.push(upload.file(open.name, String::new(), &open.file, open.len)?);
        }
        let tier = tidewire_tiers::remote_volumes(dir);
        let volumes = away.into_iter().map(|id| {
            let own = tier.as_deref().filter(|tier| tier.holds(id));
            upload.volume(id, own.or(remote_volumes).or(tier.as_deref()))
        });
        let volumes = volumes.collect::<Result<_, _>>()?;
        let empty = Backup::empty(FORMAT, id, source.display().to_string());
        let backup = Backup { damage, files, volumes, ..empty };
        self.commit(&backup)?;
        let warnings = Share::lacks(dir).into_iter().collect();
        Ok(BackupReport { backup, new_bytes: upload.new_bytes, warnings })
    }

    /// Checks the recording and the repository's location, and returns the absolute path of the former.
    pub(crate) fn prepare(&self, dir: &Path) -> Result<PathBuf, BackupError> {
        let source = std::path::absolute(dir).map_err(BackupError::io(dir))?;
        data_files(dir)?;
        let place = Path::new(self.address());
        if place.is_absolute() {
            if resolved(place).starts_with(resolved(&source)) {
                return Err(BackupError::Inside(self.address().to_owned()));
            }
            // Private, since it will hold every row and the hashes of the tokens.
            let mut folder = fs::DirBuilder::new();
            folder.recursive(true).mode(0o700).create(place).map_err(BackupError::io(place))?;
        }
        Ok(source)
    }
}

/// The offloaded volumes that have data.
pub fn offloaded(checkpoint: &Checkpoint) -> impl Iterator<Item = u64> {
    let away = checkpoint.away.iter();
    away.filter(|it| it.away.is_some_and(|it| it.rows + it.samples > 0)).map(|it| it.id)
}

pub fn data_version(meta: &fs::Metadata) -> String {
    format!("{}-{}.{}", meta.len(), meta.mtime(), meta.mtime_nsec())
}

/// The name and the version of a volume's file.
pub fn volume_file(volume: u64, number: usize, file: &RemoteFile) -> (String, String) {
    let Item { first, last, rows, bytes, .. } = file.item;
    (
        format!("volumes/{volume}-{number}"),
        format!("{} {first} {last} {rows} {bytes}", file.path.display()),
    )
}

/// An absolute path without links and `..`, also if its end does not exist yet.
fn resolved(path: &Path) -> PathBuf {
    path.components().fold(PathBuf::new(), |mut path, part| {
        match part {
            Component::ParentDir => _ = path.pop(),
            part => path.push(part),
        }
        fs::canonicalize(&path).unwrap_or(path)
    })
}

impl<'a> Upload<'a> {
    pub fn begin(
        repository: &'a Repository,
        dir: &'a Path,
        report: &'a mut dyn FnMut(Progress),
    ) -> Result<Self, BackupError> {
        let stored: HashMap<String, u64> = repository.place.list(CHUNKS)?.into_iter().collect();
        let latest = match repository.find(None) {
            Err(BackupError::NotFound { .. } | BackupError::Damaged { .. }) => None,
            latest => Some(latest?),
        };
        let is_stored =
            |file: &&File| file.pieces().all(|(name, bytes)| stored.get(name) == Some(&bytes));
        let files: Vec<&File> =
            latest.iter().flat_map(Backup::all_files).filter(is_stored).collect();
        let verified = files.iter().flat_map(|file| file.chunks.iter().cloned()).collect();
        let immutable = files.into_iter().filter(|file| !file.version.is_empty());
        let known = immutable
            .map(|file| ((file.name.clone(), file.version.clone()), file.clone()))
            .collect();
        let (copied, progress) = Default::default();
        Ok(Self {
            repository,
            dir,
            stored,
            verified,
            known,
            copied,
            new_bytes: 0,
            progress,
            report,
        })
    }

    /// Adds bytes to the total of the progress.
    pub fn expect(&mut self, bytes: u64) {
        self.progress.total += bytes;
    }

    /// Whether the repository has this version of a file.
    pub fn knows(&self, name: &str, version: &str) -> bool {
        self.known.contains_key(&(name.to_owned(), version.to_owned()))
    }

    fn advance(&mut self, bytes: u64) {
        self.progress.done += bytes;
        self.progress.total = self.progress.total.max(self.progress.done);
        (self.report)(self.progress);
    }

    /// Copies the current block files, and returns how many were new.
    fn data_files(&mut self) -> Result<usize, BackupError> {
        let mut new = data_files(self.dir)?;
        new.retain(|file| !self.copied.contains_key(&file.name));
        let lengths = new.iter().flat_map(|file| fs::metadata(self.dir.join(&file.name)));
        self.progress.total += lengths.map(|file| file.len()).sum::<u64>();
        for file in &new {
            let path = self.dir.join(&file.name);
            match fs::File::open(&path) {
                // Compaction has replaced it.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                open => self.data_file(file, &open.map_err(BackupError::io(&path))?)?,
            }
        }
        Ok(new.len())
    }

    fn data_file(&mut self, file: &DataFile, open: &fs::File) -> Result<(), BackupError> {
        let meta = open.metadata().map_err(BackupError::io(&self.dir.join(&file.name)))?;
        let mut version = data_version(&meta);
        let mut damage = Vec::new();
        if !self.knows(&file.name, &version) {
            damage.extend(file.verify(self.dir).first().map(ToString::to_string));
        }
        if !damage.is_empty() {
            // The next backup checks it again.
            version.clear();
        }
        let copy = self.file(file.name.clone(), version, open, meta.len())?;
        self.copied.insert(file.name.clone(), (copy, damage));
        Ok(())
    }

    fn volume(
        &mut self,
        id: u64,
        remote_volumes: Option<&dyn RemoteVolumes>,
    ) -> Result<Volume, BackupError> {
        let loans = remote_volumes
            .map_or_else(|| Err("its location is unknown".to_owned()), |it| it.borrow(id));
        let loans = loans.map_err(|what| BackupError::Volume { volume: id, what })?;
        let mut files = Vec::new();
        for (number, loan) in loans.iter().enumerate() {
            let (name, version) = volume_file(id, number, loan);
            let len = loan.file.size().map_err(BackupError::io(&loan.path))?;
            let file = self.file(name, version, &*loan.file, len)?;
            files.push((loan.item.clone(), file));
        }
        Ok(Volume { id, files })
    }

    /// Copies the first `len` bytes of a file, unless the repository has this version.
    pub fn file(
        &mut self,
        name: String,
        version: String,
        source: &dyn ReadAt,
        len: u64,
    ) -> Result<File, BackupError> {
        if let Some(known) = self.known.get(&(name.clone(), version.clone())).cloned() {
            self.advance(len);
            return Ok(known);
        }
        let mut chunks = Vec::new();
        for offset in (0..len).step_by(CHUNK_BYTES as usize) {
            let length = CHUNK_BYTES.min(len - offset);
            let mut bytes = vec![0; length as usize];
            source.read_at(&mut bytes, offset).map_err(BackupError::io(&self.dir.join(&name)))?;
            let chunk = digest(&bytes);
            // An interrupted backup may have left it.
            let is_there =
                || self.stored.contains_key(&chunk) && self.repository.chunk(&chunk).is_ok();
            if !self.verified.contains(&chunk) && !is_there() {
                self.repository.put_chunk(&chunk, bytes)?;
                self.new_bytes += length;
            }
            self.verified.insert(chunk.clone());
            chunks.push(chunk);
            self.advance(length);
        }
        Ok(File { name, bytes: len, version, chunks })
    }
}
