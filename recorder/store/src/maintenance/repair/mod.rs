//! Making a damaged recording whole again, with everything in it that can still be read.
//!
//! It goes from what others need to what needs others: manifest, journal, index, catalog, shards, files. Each step first
//! copies or links the damaged file into a folder of its own ([`ASIDE`]), then notes there what is lost, and then puts the
//! new file in its place at once. So a repair that is killed has lost nothing, and the next one goes on.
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

use super::compaction::Merger;
use super::verify::{Progress, verify};
use crate::base::layout::{JOURNAL, PARTS, disk_bytes};
use crate::base::problem::Problem;
use crate::catalog::Catalog;
use crate::engine::Engine;
use crate::files::OsFiles;
use crate::lock::WriterLock;
use crate::v1::path::period_ns;
use crate::{StoreError, StoreOptions};
use aside::Aside;

pub use aside::ASIDE;

/// Settings of [`repair`].
#[derive(Clone, Debug, Default)]
pub struct RepairOptions {
    /// Only say what is damaged; nothing is written.
    pub dry_run: bool,
    /// Types that topics may have. Where the catalog has lost a topic's type, the one that its samples fit is taken.
    pub types: Vec<TypeDescriptor>,
}

/// Something that is not as it was written, and what it costs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// The file.
    pub file: PathBuf,
    /// Where in it, in bytes.
    pub offset: u64,
    /// What is wrong there.
    pub what: String,
    /// The topics and tables that lose something. None if nobody knows which.
    pub names: Vec<String>,
    /// Samples that are lost.
    pub samples: u64,
    /// Rows that are lost.
    pub rows: u64,
    /// Values that are lost of rows that stay.
    pub values: u64,
    /// More is lost than can be counted.
    #[serde(default)]
    pub uncounted: bool,
    /// The first time of what is lost, in ns since the Unix epoch, if that is known.
    pub first: Option<i64>,
    /// The last one.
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

/// What a repair has found and done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// All damage, also that of a repair before this one which was interrupted.
    pub damage: Vec<Damage>,
    /// The folder that has all damaged files as they were. `None` if there are none, or nothing was to be written.
    pub aside: Option<PathBuf>,
    /// What [`verify`](fn@verify) finds afterwards.
    pub left: Vec<Problem>,
}

/// Puts right what is damaged in a recording that nobody writes. What can be read stays, and what cannot is kept aside.
///
/// # Errors
/// [`StoreError::Locked`] while somebody writes it, [`StoreError::NotARecording`], [`StoreError::NewerVersion`], and what
/// the disk refuses. It may be tried again.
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
    let mut work = Work {
        dir,
        types: &options.types,
        period_ns: period_ns(&manifest),
        catalog: Catalog::default(),
        aside: if options.dry_run { None } else { Some(Aside::open(dir)?) },
        damage: Vec::new(),
        replays: false,
        progress: &mut progress,
        read: Progress { done: 0, total: disk_bytes(dir) },
    };
    if let Some(damage) = damage
        && work.takes_out(&dir.join(crate::manifest::MANIFEST), vec![damage])?
    {
        manifest.write(&OsFiles, dir)?;
    }
    work.leftovers()?;
    let segments = work.read_journal()?;
    let mut index = work.index()?;
    work.catalog(&segments, &index.listing)?;
    work.journal(&segments)?;
    drop(segments);
    work.shards()?;
    work.files(&mut index)?;
    index.close();
    let Work { aside, mut damage, replays, .. } = work;
    let Some(aside) = aside else { return Ok(Repaired { damage, ..Repaired::default() }) };
    let Some(lock) = lock.filter(|_| aside.dir().is_some()) else { return Ok(Repaired::default()) };
    if replays {
        // What the journal has goes into files.
        Engine::start(dir.to_owned(), StoreOptions::default(), true, lock, None, Merger::run_on)?
            .shut()?;
        for path in set_aside(dir)? {
            // A copy of it is aside already.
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

/// A repair while it goes on.
struct Work<'a> {
    dir: &'a Path,
    types: &'a [TypeDescriptor],
    /// Of the shards of format 1.
    period_ns: i64,
    catalog: Catalog,
    /// `None` if nothing is to be written.
    aside: Option<Aside>,
    damage: Vec<Damage>,
    /// The journal has to be gone through as after a crash.
    replays: bool,
    progress: &'a mut dyn FnMut(Progress),
    read: Progress,
}

impl Work<'_> {
    /// Notes what is wrong with a file and keeps it aside. Whether it is to be written anew: else this is all.
    fn takes_out(&mut self, file: &Path, damage: Vec<Damage>) -> Result<bool, StoreError> {
        let Some(aside) = &mut self.aside else {
            self.damage.extend(damage);
            return Ok(false);
        };
        aside.keep(file)?;
        aside.note(&damage)?;
        self.damage.extend(damage);
        Ok(true)
    }

    /// Tells how far it has come.
    fn advance(&mut self, bytes: u64) {
        self.read.done = self.read.total.min(self.read.done + bytes);
        (self.progress)(self.read);
    }

    /// What earlier openings could not read and left under another name.
    fn leftovers(&mut self) -> Result<(), StoreError> {
        for path in set_aside(self.dir)? {
            let what = "it could not be read whole when the recording was opened before";
            if self.takes_out(&path, vec![Damage::new(&path, 0, what).uncounted()])? {
                fs::remove_file(&path).map_err(StoreError::io(&path, "remove"))?;
            }
        }
        Ok(())
    }

    /// What a topic's series is called.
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
