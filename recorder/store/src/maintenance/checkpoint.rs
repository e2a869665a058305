//! A consistent set of a recording's files for a backup, taken without a lock while another process
//! writes.
//!
//! Data files are immutable, so they can be copied beforehand: see [`data_files`]. A [`Checkpoint`]
//! holds the remaining files open, including the journal. It has everything that was acknowledged
//! before it was taken.
//!
//! ```
//! use tidewire_store::checkpoint::{Checkpoint, Companion};
//! use tidewire_store::{Store, StoreOptions};
//!
//! let dir = tempfile::tempdir()?;
//! let scratch = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! std::fs::write(dir.path().join("notes.txt"), "new bearing")?;
//! let companions = [Companion::File("notes.txt")];
//! let checkpoint = Checkpoint::take_with(dir.path(), scratch.path(), &companions, &|_| false)?;
//! assert!(checkpoint.files.iter().any(|file| file.name == "notes.txt"));
//! assert!(checkpoint.files.iter().any(|file| file.name == "tidewire.json"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::verify::files::verify_file;
use super::verify::{VerifyReport, verify_logs_and_metadata};
use crate::base::{INDEX, JOURNAL, MANIFEST, Manifest, Problem, StoreError};
use crate::catalog::{self, Catalog};
use crate::files::OsFiles;
use crate::index::lmdb::DATA;
use crate::index::{Entry, Index, Listing, Volume, Volumes, late_rows, volumes};
use crate::journal::segment;
use crate::v1::path::V1_FOLDER;

pub use super::companion::{Companion, RELEASED_COMPANIONS};

/// An attempt is repeated if the writer changes the index during it.
const MAX_ATTEMPTS: usize = 1000;

/// The store's own metadata, which is replaced or appended to.
const METADATA: [&str; 4] = [late_rows::FILE, volumes::FILE, "rollups.json", "shards.json"];

/// A data file that the index lists.
#[derive(Clone, Debug)]
pub struct DataFile {
    /// The path within the recording.
    pub name: String,
    entry: Entry,
}

/// The current data files of a recording.
pub fn data_files(dir: &Path) -> Result<Vec<DataFile>, StoreError> {
    Manifest::read(dir)?;
    Ok(Listing::read(dir)?.parts.into_iter().map(DataFile::new).collect())
}

impl DataFile {
    fn new(entry: Entry) -> Self {
        Self { name: entry.path(Path::new("")).to_string_lossy().into_owned(), entry }
    }

    /// Reads the file back as [`verify`](fn@crate::verify) does. A file that is gone has no
    /// problems.
    pub fn verify(&self, dir: &Path) -> Vec<Problem> {
        let mut report = VerifyReport::default();
        let catalog = Catalog::read(dir).ok();
        let exists = verify_file(dir, self.entry, catalog.as_ref(), &mut report);
        if exists { report.problems } else { Vec::new() }
    }
}

/// An open file of a checkpoint. Its first `len` bytes do not change any more.
#[derive(Debug)]
pub struct OpenFile {
    /// The path within the recording.
    pub name: String,
    /// The file, which stays readable after it was removed.
    pub file: File,
    /// The bytes that belong to the checkpoint.
    pub len: u64,
}

/// The files of a recording as of one moment.
#[derive(Debug)]
pub struct Checkpoint {
    /// The listed data files. Those that the caller has copied already are not open.
    pub data: Vec<(DataFile, Option<OpenFile>)>,
    /// All other files: metadata, journal, catalog, manifest and index.
    pub files: Vec<OpenFile>,
    /// Volumes that are in a tier or on other recorders.
    pub away: Vec<Volume>,
}

impl Checkpoint {
    /// Takes a checkpoint with the companions that version 0.1 had.
    #[doc(hidden)]
    pub fn take(
        dir: &Path,
        scratch: &Path,
        is_copied: &dyn Fn(&DataFile) -> bool,
    ) -> Result<Self, StoreError> {
        Self::take_with(dir, scratch, RELEASED_COMPANIONS, is_copied)
    }

    /// Takes a checkpoint of the store's files and the `companions`. It writes a copy of the index
    /// into the empty folder `scratch`.
    pub fn take_with(
        dir: &Path,
        scratch: &Path,
        companions: &[Companion],
        is_copied: &dyn Fn(&DataFile) -> bool,
    ) -> Result<Self, StoreError> {
        Manifest::read(dir)?;
        let mut secured = SecuredFiles::default();
        for _ in 0..MAX_ATTEMPTS {
            let volumes = Volumes::read(dir)?;
            let listing = Listing::read(dir)?;
            let data: Vec<DataFile> = listing.parts.iter().copied().map(DataFile::new).collect();
            let missing = secured.add(dir, &data, is_copied)?;
            let mut files = open_metadata(dir, companions)?;
            files.extend(open_journal(dir)?);

            // If the index has not changed, no segment was removed whose records these files lack.
            if Listing::read(dir)? != listing || Volumes::read(dir)? != volumes {
                continue;
            }
            // The index still lists the file, so no compaction has removed it.
            if let Some(path) = missing {
                return Err(StoreError::damaged(&path, 0, "the file is missing"));
            }

            // The catalog and the manifest come after the journal, so that they describe all of it.
            for path in [catalog::path(Path::new("")), MANIFEST.into()] {
                files.extend(open(dir, &path.to_string_lossy())?);
            }
            Index::create(scratch, &scratch.join(INDEX), &OsFiles, &listing)?;
            files.extend(open(scratch, &format!("{INDEX}/{DATA}"))?);

            let data = data.into_iter().map(|file| secured.take(file)).collect();
            let away = volumes.away().map(|(volume, _)| *volume).collect();
            return Ok(Self { data, files, away });
        }
        let source = io::Error::other("its files changed during every attempt; try again");
        Err(StoreError::io(dir, "take a checkpoint")(source))
    }
}

/// The data files that a compaction can no longer take away, by name: each is open, or `None` if
/// the caller has copied it. They are kept from one attempt to the next.
#[derive(Default)]
struct SecuredFiles(HashMap<String, Option<OpenFile>>);

impl SecuredFiles {
    /// Secures those of `files` that are new. If some are missing, it returns the path of one.
    fn add(
        &mut self,
        dir: &Path,
        files: &[DataFile],
        is_copied: &dyn Fn(&DataFile) -> bool,
    ) -> Result<Option<PathBuf>, StoreError> {
        let mut missing = None;
        for file in files {
            if self.0.contains_key(&file.name) {
                continue;
            }
            if is_copied(file) {
                self.0.insert(file.name.clone(), None);
            } else if let Some(opened) = open(dir, &file.name)? {
                self.0.insert(file.name.clone(), Some(opened));
            } else {
                missing = Some(dir.join(&file.name));
            }
        }
        Ok(missing)
    }

    fn take(&mut self, file: DataFile) -> (DataFile, Option<OpenFile>) {
        let opened = self.0.remove(&file.name).flatten();
        (file, opened)
    }
}

/// Verifies the files of a checkpoint other than its [`DataFile`]s.
pub fn verify_other_files(dir: &Path) -> Result<Vec<Problem>, StoreError> {
    let mut problems = verify_logs_and_metadata(dir)?;
    // A checkpoint has no files of these folders.
    for folder in ["cluster", "tiers"] {
        problems.retain(|problem| !problem.file.starts_with(dir.join(folder)));
    }
    Ok(problems)
}

/// Opens a file and notes its present length. Returns `None` if it is not there.
fn open(dir: &Path, name: &str) -> Result<Option<OpenFile>, StoreError> {
    let path = dir.join(name);
    match File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file))) {
        Ok((len, file)) => Ok(Some(OpenFile { name: name.to_owned(), file, len })),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::io(&path, "open")(error)),
    }
}

/// Opens the [`METADATA`], the samples of format 1 and the companions, as far as they exist. They
/// may not be newer than the journal, so they are opened before it.
fn open_metadata(dir: &Path, companions: &[Companion]) -> Result<Vec<OpenFile>, StoreError> {
    let mut names = METADATA.map(str::to_owned).to_vec();
    names.extend(files_below(dir, Path::new(V1_FOLDER), DATA)?);
    for companion in companions {
        match *companion {
            Companion::File(name) => names.push(name.to_owned()),
            Companion::Folder { name, ending } => {
                names.extend(files_below(dir, Path::new(name), ending)?)
            }
        }
    }

    let mut files = Vec::new();
    for name in names {
        files.extend(open(dir, &name)?);
    }
    Ok(files)
}

fn open_journal(dir: &Path) -> Result<Vec<OpenFile>, StoreError> {
    let mut files = Vec::new();
    for segment in segment::list(&dir.join(JOURNAL))? {
        let name = segment::path(Path::new(JOURNAL), segment.first_seq);
        match open(dir, &name.to_string_lossy())? {
            Some(file) => files.push(file),
            // The oldest segments are removed first, so those before this one are obsolete too.
            None => files.clear(),
        }
    }
    Ok(files)
}

/// The files below a folder whose names have this ending.
fn files_below(dir: &Path, folder: &Path, ending: &str) -> Result<Vec<String>, StoreError> {
    let path = dir.join(folder);
    let mut names = Vec::new();
    let entries = match fs::read_dir(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(names),
        entries => entries.map_err(StoreError::io(&path, "list"))?,
    };
    for entry in entries {
        let name: PathBuf = folder.join(entry.map_err(StoreError::io(&path, "list"))?.file_name());
        if dir.join(&name).is_dir() {
            names.extend(files_below(dir, &name, ending)?);
        } else if name.to_string_lossy().ends_with(ending) {
            names.push(name.to_string_lossy().into_owned());
        }
    }
    Ok(names)
}
