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

pub(crate) mod files;
pub(crate) mod journal;
mod metadata;
pub(crate) mod scrub;
pub(crate) mod shard;

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use crate::base::{JOURNAL, Manifest, PARTS, StoreError, disk_bytes};
use crate::catalog::{self, Catalog};
use crate::index;
use crate::v1::{path, period_ns};

pub use crate::base::problem::Problem;
pub use scrub::Scrub;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VerifyReport {
    /// Samples in sealed blocks, each decoded.
    pub sealed_samples: u64,
    /// Samples that only the journal has.
    pub journal_samples: u64,
    pub blocks: u64,
    /// Rows of tables in files, each decoded.
    pub rows: u64,
    /// Files of samples and of tables read.
    pub files: u64,
    pub shards: u64,
    pub segments: u64,
    /// Bytes after the journal's last whole record: a write that a crash tore and that was never
    /// acknowledged, or one that is going on now. No damage.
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    pub done: u64,
    /// Bytes of the recording when it began.
    pub total: u64,
}

/// Verifies a whole recording, also beside a writer: the metadata files, the catalog, the checksums and continuity of the journal,
/// every block of every data file, and the shards of format 1. It uses plain reads, so no damage can crash the process.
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
    // Journal first: what is flushed meanwhile is then found in a file as well, and counted once by its seq.
    let segments = journal::read(dir, &mut report)?;
    done += segments.iter().map(|s| s.bytes.len() as u64).sum::<u64>();
    progress(Progress { done: done.min(total), total });
    let catalog = read_catalog(dir, &mut report);
    let mut marks = shard::Marks::new();
    for key in path::list(dir, period_ns, !segments.is_empty())? {
        let shard = key.dir(dir, period_ns);
        done += shard::verify(&shard, &key, catalog.as_ref(), &mut marks, &mut report);
        progress(Progress { done: done.min(total), total });
    }
    // A writer may compact meanwhile. Then the new files are read too.
    let mut done_files = HashSet::new();
    let mut counts_by_file = HashMap::new();
    let mut listing = files::list(dir, &mut report)?;
    let listing = loop {
        let next = listing.parts.iter().find(|entry| !done_files.contains(&entry.number)).copied();
        let Some(entry) = next else {
            let known = report.problems.len();
            listing = files::list(dir, &mut report)?;
            // Report a damaged index only once.
            report.problems.truncate(known);
            match listing.parts.iter().all(|entry| done_files.contains(&entry.number)) {
                true => break listing,
                false => continue,
            }
        };
        done_files.insert(entry.number);
        let mut of_file = VerifyReport::default();
        if !files::verify(dir, entry, catalog.as_ref(), &mut of_file) {
            if files::list(dir, &mut report)?.parts.contains(&entry) {
                let remedy = "restore the file from a copy";
                let path = entry.path(dir);
                report.problems.push(Problem::new(&path, 0, "the file is missing", remedy));
            }
            continue;
        }
        report.problems.append(&mut of_file.problems);
        counts_by_file.insert(entry.number, of_file);
        done += entry.bytes;
        progress(Progress { done: done.min(total), total });
    };
    // The content of a file that was replaced after it was read is counted in its successor.
    for of_file in listing.parts.iter().filter_map(|entry| counts_by_file.get(&entry.number)) {
        report.files += 1;
        report.blocks += of_file.blocks;
        report.sealed_samples += of_file.sealed_samples;
        report.rows += of_file.rows;
    }
    set_aside(dir, &mut report);
    metadata::verify(dir, &mut report.problems);
    journal::continuity(dir, &segments, &listing, &mut report)?;
    journal::verify(&segments, &manifest, catalog.as_ref(), &marks, listing.sealed, &mut report);
    progress(Progress { done: total, total });
    Ok(report)
}

/// Damage in the journal, the catalog and the metadata files.
pub(crate) fn logs_and_metadata(dir: &Path) -> Result<Vec<Problem>, StoreError> {
    let (manifest, mut report) = (Manifest::read(dir)?, VerifyReport::default());
    let segments = journal::read(dir, &mut report)?;
    let catalog = read_catalog(dir, &mut report);
    let sealed = files::list(dir, &mut report)?.sealed;
    metadata::verify(dir, &mut report.problems);
    journal::verify(
        &segments,
        &manifest,
        catalog.as_ref(),
        &shard::Marks::new(),
        sealed,
        &mut report,
    );
    Ok(report.problems)
}

/// What could not be read when the recording was last opened for writing.
fn set_aside(dir: &Path, report: &mut VerifyReport) {
    for folder in [PARTS, JOURNAL] {
        let files = std::fs::read_dir(dir.join(folder)).into_iter().flatten().flatten();
        let damaged = |path: &PathBuf| path.extension().is_some_and(|kind| kind == "damaged");
        let mut files: Vec<PathBuf> = files.map(|file| file.path()).filter(damaged).collect();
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
            let damage = catalog.damage.iter();
            report
                .problems
                .extend(damage.map(|d| Problem::new(&path, d.offset, d.what.clone(), remedy)));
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
