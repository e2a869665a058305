//! A consistent set of a recording's files for a backup, taken without a lock while another process writes.
//!
//! Data files are immutable, so they can be copied beforehand: see [`data_files`]. A [`Checkpoint`] holds the remaining files open,
//! including the journal. It has everything that was acknowledged before it was taken.
//!
//! ```
//! use tidewire_store::checkpoint::Checkpoint;
//! use tidewire_store::{Store, StoreOptions};
//!
//! let (dir, scratch) = (tempfile::tempdir()?, tempfile::tempdir()?);
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let checkpoint = Checkpoint::take(dir.path(), scratch.path(), &|_| false)?;
//! assert!(checkpoint.files.iter().any(|file| file.name == "tidewire.json"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::verify::files::verify as verify_file;
use super::verify::{VerifyReport, logs_and_metadata};
use crate::base::{INDEX, JOURNAL, MANIFEST, Manifest, Problem, StoreError};
use crate::catalog::{self, Catalog};
use crate::files::OsFiles;
use crate::index::lmdb::DATA;
use crate::index::{Entry, Index, Listing, Volume, Volumes, late_rows, volumes};
use crate::journal::segment;

/// Retries when the index changes meanwhile.
const MAX_ATTEMPTS: usize = 1000;

/// Metadata that is replaced or appended to. It may not be newer than the journal.
const METADATA: [&str; 9] = [
    late_rows::FILE,
    volumes::FILE,
    "rollups.json",
    "shards.json",
    "tokens.json",
    "boards.json",
    "imports.jsonl",
    "unfinished.txt",
    "snapshots.jsonl",
];

/// Folders whose files are only ever replaced as a whole, with the ending of their names: the shards of format 1, and the attachments
/// and metadata of imported files.
const REPLACED_FILES: [(&str, &str); 2] = [("shards", DATA), ("extras", ".mcap")];

/// A data file that the index lists.
#[derive(Clone, Debug)]
pub struct DataFile {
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

    /// Reads it back as [`verify`](fn@crate::verify) does. A file that is gone has no problems.
    pub fn verify(&self, dir: &Path) -> Vec<Problem> {
        let mut report = VerifyReport::default();
        match verify_file(dir, self.entry, Catalog::read(dir).ok().as_ref(), &mut report) {
            true => report.problems,
            false => Vec::new(),
        }
    }
}

/// An open file of a checkpoint. Its first `len` bytes do not change any more.
#[derive(Debug)]
pub struct OpenFile {
    pub name: String,
    /// The file, which stays readable after it was removed.
    pub file: File,
    /// The bytes that belong to the checkpoint.
    pub len: u64,
}

/// The files of a recording as of one moment.
#[derive(Debug)]
pub struct Checkpoint {
    /// Those that the caller has copied already are not open.
    pub data: Vec<(DataFile, Option<OpenFile>)>,
    pub files: Vec<OpenFile>,
    /// Volumes that are in a tier or on other recorders.
    pub away: Vec<Volume>,
}

impl Checkpoint {
    /// Takes a checkpoint. It writes a copy of the index into the empty folder `scratch`.
    pub fn take(
        dir: &Path,
        scratch: &Path,
        is_copied: &dyn Fn(&DataFile) -> bool,
    ) -> Result<Self, StoreError> {
        Manifest::read(dir)?;
        let mut opened: HashMap<String, Option<OpenFile>> = HashMap::new();
        for _ in 0..MAX_ATTEMPTS {
            let (volumes, listing) = (Volumes::read(dir)?, Listing::read(dir)?);
            let data: Vec<DataFile> = listing.parts.iter().copied().map(DataFile::new).collect();
            let mut missing = None;
            for file in &data {
                if !opened.contains_key(&file.name) {
                    let own =
                        if is_copied(file) { Some(None) } else { open(dir, &file.name)?.map(Some) };
                    match own {
                        Some(own) => drop(opened.insert(file.name.clone(), own)),
                        None => missing = Some(dir.join(&file.name)),
                    }
                }
            }
            let mut files = Vec::new();
            let mut names = METADATA.map(str::to_owned).to_vec();
            for (folder, ending) in REPLACED_FILES {
                names.extend(files_below(dir, Path::new(folder), ending)?);
            }
            for name in names {
                files.extend(open(dir, &name)?);
            }
            files.extend(journal(dir)?);
            // If the index has not changed, no segment was removed whose records these files lack.
            if Listing::read(dir)? != listing || Volumes::read(dir)? != volumes {
                continue;
            }
            if let Some(path) = missing {
                return Err(StoreError::damaged(&path, 0, "the file is missing"));
            }
            // After the journal, so that they describe all of it.
            for path in [catalog::path(Path::new("")), MANIFEST.into()] {
                files.extend(open(dir, &path.to_string_lossy())?);
            }
            Index::create(scratch, &scratch.join(INDEX), &OsFiles, &listing)?;
            files.extend(open(scratch, &format!("{INDEX}/{DATA}"))?);
            let with_file = |file: DataFile| {
                let own = opened.remove(&file.name).flatten();
                (file, own)
            };
            let data = data.into_iter().map(with_file).collect();
            let away = volumes.away().map(|(volume, _)| *volume).collect();
            return Ok(Self { data, files, away });
        }
        let source = io::Error::other("its files changed during every attempt; try again");
        Err(StoreError::io(dir, "take a checkpoint")(source))
    }
}

/// Verifies the files of a checkpoint other than its [`DataFile`]s.
pub fn verify_other_files(dir: &Path) -> Result<Vec<Problem>, StoreError> {
    let mut problems = logs_and_metadata(dir)?;
    problems
        .retain(|it| ["cluster", "tiers"].iter().all(|own| !it.file.starts_with(dir.join(own))));
    Ok(problems)
}

/// `None` if the file is not there.
fn open(dir: &Path, name: &str) -> Result<Option<OpenFile>, StoreError> {
    let path = dir.join(name);
    match File::open(&path).and_then(|file| Ok((file.metadata()?.len(), file))) {
        Ok((len, file)) => Ok(Some(OpenFile { name: name.to_owned(), file, len })),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StoreError::io(&path, "open")(error)),
    }
}

/// The segments. The oldest are removed first, so those before a missing one are in files, too.
fn journal(dir: &Path) -> Result<Vec<OpenFile>, StoreError> {
    let mut files = Vec::new();
    for segment in segment::list(&dir.join(JOURNAL))? {
        match open(dir, &segment::path(Path::new(JOURNAL), segment.first_seq).to_string_lossy())? {
            Some(file) => files.push(file),
            None => files.clear(),
        }
    }
    Ok(files)
}

/// The files below a folder whose names have this ending.
fn files_below(dir: &Path, folder: &Path, ending: &str) -> Result<Vec<String>, StoreError> {
    let (path, mut names) = (dir.join(folder), Vec::new());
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
