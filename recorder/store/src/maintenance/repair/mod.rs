//! Repair: makes a damaged recording consistent again, with everything that is still readable.
//!
//! It works in order of dependency: manifest, journal, index, catalog, shards of format 1, data files. Each step first saves the
//! damaged file in a quarantine folder ([`ASIDE`]), then records the loss there, and then replaces the file atomically. So a repair
//! that is killed loses nothing, and the next one resumes it.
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
mod files;
mod index;
mod journal;
mod log;
mod manifest;
mod shards;
mod types;

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_idl::TypeDescriptor;

use super::compaction::Compactor;
use super::verify::{Progress, verify};
use crate::base::{JOURNAL, PARTS, Problem, StoreError, StoreOptions, disk_bytes};
use crate::catalog::Catalog;
use crate::engine::Engine;
use crate::files::OsFiles;
use crate::lock::WriterLock;
use crate::v1::period_ns;
use aside::Quarantine;

pub use aside::ASIDE;

#[derive(Clone, Debug, Default)]
pub struct RepairOptions {
    /// Report the damage and write nothing.
    pub dry_run: bool,
    /// Types that topics may have. Where the catalog has lost a topic's type, the one that its samples fit is taken.
    pub types: Vec<TypeDescriptor>,
}

/// Damage at a byte offset of a file, and the data that it has cost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    pub file: PathBuf,
    pub offset: u64,
    pub what: String,
    /// The affected topics and tables. Empty if they are unknown.
    pub names: Vec<String>,
    pub samples: u64,
    pub rows: u64,
    /// Values lost from rows that remain.
    pub values: u64,
    /// The loss is larger than the counts.
    #[serde(default)]
    pub uncounted: bool,
    /// The first and the last time of the loss, in ns since the Unix epoch, if known.
    pub first: Option<i64>,
    pub last: Option<i64>,
}

impl Damage {
    fn new(file: &Path, offset: u64, what: impl Into<String>) -> Self {
        Self { file: file.to_owned(), offset, what: what.into(), ..Self::default() }
    }

    fn uncounted(self) -> Self {
        Self { uncounted: true, ..self }
    }

    /// Whether nothing is lost by it.
    pub fn is_mended(&self) -> bool {
        (self.samples, self.rows, self.values, self.uncounted) == (0, 0, 0, false)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// All damage, also that of a repair before this one which was interrupted.
    pub damage: Vec<Damage>,
    /// The folder that has all damaged files as they were. `None` if there are none, or nothing was to be written.
    pub aside: Option<PathBuf>,
    /// The problems that [`verify`](fn@verify) still finds.
    pub left: Vec<Problem>,
}

/// Repairs a closed recording. Readable data stays, and damaged files are quarantined.
///
/// # Errors
/// [`StoreError::Locked`] while a writer has it open, [`StoreError::NotARecording`], [`StoreError::NewerVersion`], and I/O errors.
/// It may be retried.
pub fn repair(
    dir: impl AsRef<Path>,
    options: &RepairOptions,
    mut progress: impl FnMut(Progress),
) -> Result<Repaired, StoreError> {
    let dir = dir.as_ref();
    let (manifest, damage) = manifest::read(dir)?;
    let lock = match options.dry_run {
        true => WriterLock::look(dir)?,
        false => Some(WriterLock::take(dir)?),
    };
    let mut repair = Repair {
        dir,
        types: &options.types,
        period_ns: period_ns(&manifest),
        catalog: Catalog::default(),
        aside: if options.dry_run { None } else { Some(Quarantine::open(dir)?) },
        damage: Vec::new(),
        replays: false,
        progress: &mut progress,
        read: Progress { done: 0, total: disk_bytes(dir) },
    };
    if let Some(damage) = damage
        && repair.quarantine(&dir.join(crate::base::manifest::MANIFEST), vec![damage])?
    {
        manifest.write(&OsFiles, dir)?;
    }
    repair.leftovers()?;
    let segments = repair.read_journal()?;
    let mut index = repair.index()?;
    repair.catalog(&segments, &index.listing)?;
    repair.journal(&segments)?;
    drop(segments);
    repair.shards()?;
    repair.files(&mut index)?;
    index.close();
    let Repair { aside, mut damage, replays, .. } = repair;
    let Some(aside) = aside else { return Ok(Repaired { damage, ..Repaired::default() }) };
    let Some(lock) = lock.filter(|_| aside.dir().is_some()) else { return Ok(Repaired::default()) };
    if replays {
        // Replay the journal and flush it.
        Engine::start(
            dir.to_owned(),
            StoreOptions::default(),
            true,
            lock,
            None,
            Compactor::run_maintenance_thread,
        )?
        .shut()?;
        for path in set_aside(dir)? {
            // The quarantine folder has a copy.
            fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))?;
        }
    } else {
        drop(lock);
    }
    let report = verify(dir, progress)?;
    damage.splice(..0, aside.earlier(&damage));
    let folder = aside.finish()?;
    Ok(Repaired { damage, aside: Some(folder), left: report.problems })
}

/// A running repair.
struct Repair<'a> {
    dir: &'a Path,
    types: &'a [TypeDescriptor],
    /// The period of the shards of format 1.
    period_ns: i64,
    catalog: Catalog,
    /// `None` if nothing is to be written.
    aside: Option<Quarantine>,
    damage: Vec<Damage>,
    /// The journal has to be replayed, as after a crash.
    replays: bool,
    progress: &'a mut dyn FnMut(Progress),
    read: Progress,
}

impl Repair<'_> {
    /// Records the damage of a file and quarantines it. Returns whether to rewrite it, which a dry run does not.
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

    fn advance(&mut self, bytes: u64) {
        self.read.done = self.read.total.min(self.read.done + bytes);
        (self.progress)(self.read);
    }

    /// What earlier openings could not read and left under another name.
    fn leftovers(&mut self) -> Result<(), StoreError> {
        for path in set_aside(self.dir)? {
            let what = "it could not be read completely when the recording was opened before";
            if self.quarantine(&path, vec![Damage::new(&path, 0, what).uncounted()])? {
                fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))?;
            }
        }
        Ok(())
    }

    fn name_of(&self, series: u32) -> Option<String> {
        let topic = self.catalog.series.get(series as usize)?.topic;
        Some(self.catalog.topics.get(topic.0 as usize)?.name.clone())
    }
}

/// Files that an opening has renamed since it could not read them.
fn set_aside(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let mut found = Vec::new();
    for folder in [PARTS, JOURNAL] {
        for entry in fs::read_dir(dir.join(folder)).into_iter().flatten() {
            let path = entry.map_err(StoreError::io(&dir.join(folder), "list"))?.path();
            found.extend(path.extension().is_some_and(|kind| kind == "damaged").then_some(path));
        }
    }
    found.sort();
    Ok(found)
}
