//! Repair: makes a damaged recording consistent again, with everything that is still readable.
//!
//! It works in order of dependency: manifest, journal, index, catalog, LMDB environments of
//! format 1, data files. Each step first saves the damaged file in a quarantine folder ([`ASIDE`]),
//! then records the loss there, and then replaces the file atomically. So a repair that is killed
//! loses nothing, and the next one resumes it.
//!
//! ```
//! use tidewire_store::repair::{RepairOptions, repair};
//! use tidewire_store::{Store, StoreOptions, verify};
//!
//! let dir = tempfile::tempdir()?;
//! Store::open(dir.path(), StoreOptions::default())?.close()?;
//! let catalog = dir.path().join("catalog.twl");
//! std::fs::write(&catalog, "something else entirely, forty bytes or more")?;
//! assert!(!verify(dir.path(), |_| {})?.is_clean());
//!
//! let repaired = repair(dir.path(), &RepairOptions::default(), |_| {})?;
//! assert_eq!(repaired.damage[0].file, catalog);
//! assert!(repaired.aside.is_some_and(|aside| aside.join("catalog.twl").exists()));
//! assert!(verify(dir.path(), |_| {})?.is_clean());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod aside;
mod catalog;
mod damage;
mod files;
mod index;
mod journal;
mod log;
mod manifest;
mod types;
mod v1_envs;

use std::fs;
use std::path::{Path, PathBuf};

use tidewire_idl::TypeDescriptor;

use super::thread::start_engine;
use super::verify::{Progress, is_set_aside, verify};
use crate::base::{JOURNAL, MANIFEST, PARTS, Problem, StoreError, disk_bytes};
use crate::catalog::Catalog;
use crate::files::OsFiles;
use crate::index::TierAccess;
use crate::lock::WriterLock;
use crate::v1::period_ns;
use aside::Quarantine;

pub use aside::ASIDE;
pub use damage::Damage;

#[derive(Clone, Debug, Default)]
pub struct RepairOptions {
    /// Report the damage and write nothing.
    pub dry_run: bool,
    /// Types that topics may have. Where the catalog has lost a topic's type, the one that its
    /// samples fit is taken.
    pub types: Vec<TypeDescriptor>,
}

/// What a repair has found and done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// All damage, also that of a repair before this one which was interrupted.
    pub damage: Vec<Damage>,
    /// The folder that has all damaged files as they were. `None` if there are none, or nothing was
    /// to be written.
    pub aside: Option<PathBuf>,
    /// The problems that [`verify`](fn@verify) still finds.
    pub left: Vec<Problem>,
}

/// Repairs a closed recording. Readable data stays, and damaged files are quarantined.
///
/// # Errors
/// [`StoreError::Locked`] while a writer has it open, [`StoreError::NotARecording`],
/// [`StoreError::NewerVersion`], and I/O errors. It may be retried.
pub fn repair(
    dir: impl AsRef<Path>,
    options: &RepairOptions,
    progress: impl FnMut(Progress),
) -> Result<Repaired, StoreError> {
    repair_tiered(dir, TierAccess::default(), options, progress)
}

/// Repairs like [`repair`]. A rebuilt index also gets the tables whose rows are all in the tier.
pub fn repair_tiered(
    dir: impl AsRef<Path>,
    tier: TierAccess,
    options: &RepairOptions,
    mut progress: impl FnMut(Progress),
) -> Result<Repaired, StoreError> {
    let dir = dir.as_ref();
    let (manifest, damage) = manifest::read(dir)?;
    let lock = if options.dry_run { WriterLock::look(dir)? } else { Some(WriterLock::take(dir)?) };
    let mut repair = Repair {
        dir,
        tier,
        types: &options.types,
        period_ns: period_ns(&manifest),
        catalog: Catalog::default(),
        aside: if options.dry_run { None } else { Some(Quarantine::open(dir)?) },
        damage: Vec::new(),
        needs_replay: false,
        progress: &mut progress,
        read: Progress { done: 0, total: disk_bytes(dir) },
    };
    if let Some(damage) = damage
        && repair.quarantine(&dir.join(MANIFEST), vec![damage])?
    {
        manifest.write(&OsFiles, dir)?;
    }
    repair.repair_contents()?;

    let Repair { aside, mut damage, needs_replay, .. } = repair;
    let (Some(aside), Some(lock)) = (aside, lock) else {
        // A dry run ends here.
        return Ok(Repaired { damage, ..Repaired::default() });
    };
    if aside.is_empty() {
        return Ok(Repaired::default());
    }
    if needs_replay {
        replay_journal(dir, tier, lock)?;
    } else {
        drop(lock);
    }

    let report = verify(dir, progress)?;
    damage.splice(..0, aside.earlier(&damage));
    let folder = aside.finish()?;
    Ok(Repaired { damage, aside: Some(folder), left: report.problems })
}

/// Opens and closes the recording, which moves the readable records of the journal into files.
fn replay_journal(dir: &Path, tier: TierAccess, lock: WriterLock) -> Result<(), StoreError> {
    start_engine(dir, tier, lock)?.shut()?;
    // The engine keeps damaged segments under another name, but the quarantine has them already.
    for path in files_set_aside(dir)? {
        fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))?;
    }
    Ok(())
}

/// A running repair. Each file of this folder adds the methods of one step.
struct Repair<'a> {
    dir: &'a Path,
    tier: TierAccess,
    types: &'a [TypeDescriptor],
    /// The period of the LMDB environments of format 1.
    period_ns: i64,
    /// This is empty until [`Self::repair_catalog`] has run.
    catalog: Catalog,
    /// A dry run has no quarantine.
    aside: Option<Quarantine>,
    damage: Vec<Damage>,
    /// The journal has to be replayed, as after a crash.
    needs_replay: bool,
    progress: &'a mut dyn FnMut(Progress),
    read: Progress,
}

impl Repair<'_> {
    /// Runs all steps after that for the manifest.
    fn repair_contents(&mut self) -> Result<(), StoreError> {
        self.quarantine_leftovers()?;
        let segments = self.read_journal()?;
        let mut index = self.repair_index()?;
        self.repair_catalog(&segments, &index.listing)?;
        self.check_journal(&segments)?;
        drop(segments);

        self.repair_v1_envs()?;
        self.repair_data_files(&mut index)?;
        index.close();
        Ok(())
    }

    /// Records the damage of a file and quarantines it. Returns whether to rewrite it, which a dry
    /// run does not.
    fn quarantine(&mut self, file: &Path, damage: Vec<Damage>) -> Result<bool, StoreError> {
        let Some(aside) = &mut self.aside else {
            self.damage.extend(damage);
            return Ok(false);
        };
        aside.keep(file)?;
        aside.note(&damage)?;
        self.damage.extend(damage);
        Ok(true)
    }

    /// Reports that some more bytes have been read.
    fn advance(&mut self, bytes: u64) {
        self.read.done = self.read.total.min(self.read.done + bytes);
        (self.progress)(self.read);
    }

    /// Moves the files that earlier openings could not read into the quarantine.
    fn quarantine_leftovers(&mut self) -> Result<(), StoreError> {
        for path in files_set_aside(self.dir)? {
            let what = "it could not be read completely when the recording was opened before";
            if self.quarantine(&path, vec![Damage::new(&path, 0, what).uncounted()])? {
                fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))?;
            }
        }
        Ok(())
    }

    fn topic_name(&self, series: u32) -> Option<String> {
        let topic = self.catalog.series.get(series as usize)?.topic;
        Some(self.catalog.topics.get(topic.0 as usize)?.name.clone())
    }
}

/// Files that an opening has renamed since it could not read them.
fn files_set_aside(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let mut found = Vec::new();
    for folder in [PARTS, JOURNAL] {
        for entry in fs::read_dir(dir.join(folder)).into_iter().flatten() {
            let path = entry.map_err(StoreError::io(&dir.join(folder), "list"))?.path();
            if is_set_aside(&path) {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}
