//! Verification: reads a whole recording and reports each problem with its location and a remedy.
//!
//! ```
//! use tidewire_store::{Store, StoreOptions, verify};
//!
//! let dir = tempfile::tempdir()?;
//! Store::open(dir.path(), StoreOptions::default())?.close()?;
//! let report = verify(dir.path(), |_| {})?;
//! assert!(report.is_clean());
//!
//! std::fs::write(dir.path().join("catalog.twl"), "something else entirely, forty bytes or more")?;
//! let report = verify(dir.path(), |_| {})?;
//! assert_eq!(report.problems[0].file, dir.path().join("catalog.twl"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub(crate) mod block;
pub(crate) mod files;
pub(crate) mod journal;
mod metadata;
pub(crate) mod scrub;
pub(crate) mod v1_env;

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use crate::base::{JOURNAL, Manifest, PARTS, StoreError, disk_bytes};
use crate::catalog::{self, Catalog};
use crate::index::{self, Entry, Listing};
use crate::v1::{path, period_ns};

pub use crate::base::problem::Problem;
pub use scrub::Scrub;

/// What a verification has read, and the problems that it has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerifyReport {
    /// Samples in sealed blocks, each decoded.
    pub sealed_samples: u64,
    /// Samples that only the journal has.
    pub journal_samples: u64,
    pub blocks: u64,
    /// Rows of tables in files, each decoded.
    pub rows: u64,
    /// Sample files and row files.
    pub files: u64,
    /// LMDB environments of format 1.
    pub shards: u64,
    /// Files of the journal.
    pub segments: u64,
    /// Bytes after the journal's last whole record: a write that a crash tore and that was never
    /// acknowledged, or one that is going on now. They are no damage.
    pub torn_bytes: u64,
    pub problems: Vec<Problem>,
}

impl VerifyReport {
    pub fn is_clean(&self) -> bool {
        self.problems.is_empty()
    }

    pub fn samples(&self) -> u64 {
        self.sealed_samples + self.journal_samples
    }
}

/// How many bytes have been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    pub done: u64,
    /// The size of the recording when the work began.
    pub total: u64,
}

/// Verifies a whole recording, also beside a writer: the metadata files, the catalog, the checksums
/// and continuity of the journal, every block of every data file, and the LMDB environments of
/// format 1. It uses plain reads, so no damage can crash the process.
///
/// # Errors
/// Only if the manifest is missing or of a newer version. All else is a [`Problem`] in the report.
pub fn verify(
    dir: impl AsRef<Path>,
    mut progress: impl FnMut(Progress),
) -> Result<VerifyReport, StoreError> {
    let dir = dir.as_ref();
    let manifest = Manifest::read(dir)?;
    let period_ns = period_ns(&manifest);
    let mut report = VerifyReport::default();
    let total = disk_bytes(dir);
    let mut done = 0;
    let mut advance = |bytes: u64| {
        done += bytes;
        progress(Progress { done: u64::min(done, total), total });
    };

    // The journal is read first. What is flushed meanwhile is then found in a file as well, and
    // counted once by its seq.
    let segments = journal::read(dir, &mut report)?;
    advance(segments.iter().map(|segment| segment.bytes.len() as u64).sum());
    let catalog = read_catalog(dir, &mut report);
    let catalog = catalog.as_ref();

    let mut v1_env_seqs = v1_env::SealedSeqs::new();
    for key in path::list(dir, period_ns, !segments.is_empty())? {
        let v1_env = key.dir(dir, period_ns);
        let bytes = v1_env::verify_v1_env(&v1_env, &key, catalog, &mut v1_env_seqs, &mut report);
        advance(bytes);
    }
    let listing = verify_data_files(dir, catalog, &mut report, &mut advance)?;
    report_files_set_aside(dir, &mut report);
    metadata::verify(dir, &mut report.problems);

    journal::verify_continuity(dir, &segments, &listing, &mut report)?;
    journal::verify_segments(
        &segments,
        &manifest,
        catalog,
        &v1_env_seqs,
        listing.last_sample_seq,
        &mut report,
    );
    progress(Progress { done: total, total });
    Ok(report)
}

/// Verifies the listed files. A writer may flush and compact meanwhile, so this repeats until the
/// index has no new ones. Returns that last listing.
fn verify_data_files(
    dir: &Path,
    catalog: Option<&Catalog>,
    report: &mut VerifyReport,
    advance: &mut impl FnMut(u64),
) -> Result<Listing, StoreError> {
    let mut visited = HashSet::new();
    let mut counts_by_file = HashMap::new();
    let mut listing = files::read_listing(dir, report)?;
    loop {
        for &entry in &listing.parts {
            let is_new = visited.insert(entry.number);
            if is_new && let Some(counts) = verify_listed_file(dir, entry, catalog, report)? {
                counts_by_file.insert(entry.number, counts);
                advance(entry.bytes);
            }
        }

        // A damaged index is reported only once.
        let problem_count = report.problems.len();
        listing = files::read_listing(dir, report)?;
        report.problems.truncate(problem_count);
        if listing.parts.iter().all(|entry| visited.contains(&entry.number)) {
            break;
        }
    }

    // The content of a file that was replaced after it was read is counted in its successor.
    for counts in listing.parts.iter().filter_map(|entry| counts_by_file.get(&entry.number)) {
        report.files += 1;
        report.blocks += counts.blocks;
        report.sealed_samples += counts.sealed_samples;
        report.rows += counts.rows;
    }
    Ok(listing)
}

/// Adds the problems of a file to `report`, and returns its counts unless it is gone.
fn verify_listed_file(
    dir: &Path,
    entry: Entry,
    catalog: Option<&Catalog>,
    report: &mut VerifyReport,
) -> Result<Option<VerifyReport>, StoreError> {
    let mut file_report = VerifyReport::default();
    let exists = files::verify_file(dir, entry, catalog, &mut file_report);
    if exists {
        report.problems.append(&mut file_report.problems);
        return Ok(Some(file_report));
    }

    let is_still_listed = files::read_listing(dir, report)?.parts.contains(&entry);
    if is_still_listed {
        report.problems.push(files::missing_file(&entry.path(dir)));
    }
    Ok(None)
}

/// Finds damage in the journal, the catalog, the index and the metadata files.
pub(crate) fn verify_logs_and_metadata(dir: &Path) -> Result<Vec<Problem>, StoreError> {
    let manifest = Manifest::read(dir)?;
    let mut report = VerifyReport::default();
    let segments = journal::read(dir, &mut report)?;
    let catalog = read_catalog(dir, &mut report);
    let sealed = files::read_listing(dir, &mut report)?.last_sample_seq;
    metadata::verify(dir, &mut report.problems);

    // The v1 environments matter only for the counts, which are not returned.
    let v1_env_seqs = v1_env::SealedSeqs::new();
    journal::verify_segments(
        &segments,
        &manifest,
        catalog.as_ref(),
        &v1_env_seqs,
        sealed,
        &mut report,
    );
    Ok(report.problems)
}

/// Whether a writer has renamed this file because it could not read all of it.
pub(super) fn is_set_aside(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "damaged")
}

fn report_files_set_aside(dir: &Path, report: &mut VerifyReport) {
    for folder in [PARTS, JOURNAL] {
        let files = std::fs::read_dir(dir.join(folder)).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> =
            files.map(|file| file.path()).filter(|path| is_set_aside(path)).collect();
        files.sort();
        for path in files {
            let what = "it could not be read completely, and was set aside";
            let remedy = match folder {
                PARTS => index::RESTORE,
                _ => {
                    "what could be read of it is in the recording; remove it once you have inspected it"
                }
            };
            report.problems.push(Problem::new(&path, 0, what, remedy));
        }
    }
}

fn read_catalog(dir: &Path, report: &mut VerifyReport) -> Option<Catalog> {
    let path = catalog::path(dir);
    let remedy = "topics and series after that place may be unknown; restore the file from a copy";
    match Catalog::read(dir) {
        Ok(catalog) => {
            for damage in &catalog.damage {
                report.problems.push(Problem::new(
                    &path,
                    damage.offset,
                    damage.what.clone(),
                    remedy,
                ));
            }
            report.torn_bytes += catalog.torn;
            Some(catalog)
        }
        Err(error) => {
            let (offset, what) = error.into_damage();
            report.problems.push(Problem::new(&path, offset, what, remedy));
            None
        }
    }
}
