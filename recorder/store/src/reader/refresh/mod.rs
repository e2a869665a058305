//! Refreshes a snapshot, in an order that makes it consistent beside a writer.
//!
//! 1. Open every journal segment: an open file keeps its bytes when the writer removes it.
//! 2. Read the index, and the watermarks of every LMDB environment of format 1 that has changed.
//! 3. List the journal again and open what is new. If a segment of step 1 is gone, start over:
//!    segments are removed oldest first, so another may have come and gone unseen by step 2.
//! 4. Read the journal from where the last refresh stopped.
//!
//! The writer removes a segment only after its records are in files. So step 2 finds what step 1
//! misses, and step 4 finds what step 2 does not have yet. The index says up to which sequence
//! number (*seq*) records are in files, which removes the duplicates.

mod index;
mod journal;
mod problems;
mod remote;
mod tail;
mod v1_envs;

use std::os::unix::fs::MetadataExt;
use std::{fs, io};

use super::snapshot::{Snapshot, SnapshotTopic};
use crate::base::{JOURNAL, Problem, StoreError};
use crate::catalog::{self, Catalog};
use crate::index::Rollup;
use index::read_index;
use journal::{JournalFollower, JournalRecords};
use problems::log_once;
use v1_envs::read_v1_envs;

/// A refresh starts over at most this often, which is more than a writer with the smallest sensible
/// segments can cause.
const MAX_ATTEMPTS: u32 = 1000;

/// What a reader remembers between refreshes, so that it reads only what is new.
#[derive(Debug, Default)]
pub struct Refresher {
    journal: JournalFollower,
    /// The version of the catalog that was read last, or `None` if there was no file.
    catalog: Option<CatalogVersion>,
    /// [`Snapshot::corrections`] when the journal was last read from its start.
    corrections: u64,
}

/// The writer either appends to the catalog or replaces it, so one of these changes.
#[derive(Debug, PartialEq, Eq)]
struct CatalogVersion {
    bytes: u64,
    inode: u64,
}

impl Refresher {
    /// Updates the snapshot. Damage is added to `problems`, unless it is there already.
    pub fn refresh(
        &mut self,
        snapshot: &mut Snapshot,
        problems: &mut Vec<Problem>,
    ) -> Result<(), StoreError> {
        snapshot.generation = snapshot.tables.borrowed.generation();
        // Read the progress of rollups before the rows that it describes.
        snapshot.tables.rollups = Rollup::read(&snapshot.dir).into();
        let rows_in_files = self.read_files(snapshot, problems)?;

        if self.corrections != snapshot.corrections {
            // After a correction the snapshot has dropped the rows that it had from the journal.
            self.journal.rewind();
            self.corrections = snapshot.corrections;
            snapshot.tail.clear();
        }
        let JournalRecords { samples, batches } = self.journal.read(problems)?;
        // The writer stores a series before its samples, so now the catalog has all that were read.
        self.read_catalog(snapshot, problems)?;
        remote::resolve_sample_files(snapshot);

        tail::drop_flushed_samples(snapshot);
        tail::add_samples(snapshot, samples, problems);
        tail::update_rows(snapshot, batches, rows_in_files, problems);

        let watermarks = snapshot.v1_envs.values().flat_map(|v1_env| v1_env.marks.values());
        let samples_in_v1_envs = watermarks.map(|mark| mark.seq).max().unwrap_or(0);
        let last_flushed = samples_in_v1_envs.max(snapshot.through_files).max(rows_in_files);
        snapshot.through = snapshot.through.max(self.journal.last_seq()).max(last_flushed);
        Ok(())
    }

    /// Runs steps 1 to 3. Returns the seq up to which files have all rows.
    fn read_files(
        &mut self,
        snapshot: &mut Snapshot,
        problems: &mut Vec<Problem>,
    ) -> Result<u64, StoreError> {
        for _ in 0..MAX_ATTEMPTS {
            self.journal.open_segments(snapshot)?;
            let before = self.journal.inodes();

            read_v1_envs(snapshot, !before.is_empty(), problems)?;
            let rows_in_files = read_index(snapshot, problems)?;

            self.journal.open_segments(snapshot)?;
            let after = self.journal.inodes();
            // If there was no segment before, nothing shows that a new one is the first since then.
            if after.starts_with(&before) && before.is_empty() == after.is_empty() {
                return Ok(rows_in_files);
            }
        }

        let path = snapshot.dir.join(JOURNAL);
        Err(StoreError::io(&path, "follow")(io::ErrorKind::ResourceBusy.into()))
    }

    /// Updates the topics and series, if the catalog has changed.
    fn read_catalog(
        &mut self,
        snapshot: &mut Snapshot,
        problems: &mut Vec<Problem>,
    ) -> Result<(), StoreError> {
        let path = catalog::path(&snapshot.dir);
        let version = match fs::metadata(&path) {
            Ok(meta) => Some(CatalogVersion { bytes: meta.len(), inode: meta.ino() }),
            Err(e) if e.kind() == io::ErrorKind::NotFound => None,
            Err(e) => return Err(StoreError::io(&path, "read")(e)),
        };
        // If the catalog is lost, the series come from the sample files, which may have changed.
        let is_lost = version.is_none() && !snapshot.files.is_empty();
        if version == self.catalog && !is_lost {
            return Ok(());
        }

        let mut catalog = Catalog::read(&snapshot.dir)?;
        let mut lacks_series = false;
        for file in &snapshot.files {
            lacks_series |= catalog.adopt(&file.directory.series);
        }
        if lacks_series {
            log_once(problems, Problem::new(&path, 0, catalog::LACKS, catalog::RESTORE));
        }
        for damage in &catalog.damage {
            log_once(problems, Problem::journal(&path, damage));
        }

        for (id, meta) in catalog.topics.into_iter().enumerate() {
            match snapshot.topics.get_mut(id) {
                Some(old) if old.meta == meta => {}
                Some(old) => *old = SnapshotTopic::new(meta),
                None => snapshot.topics.push(SnapshotTopic::new(meta)),
            }
        }
        snapshot.series = catalog.series;
        self.catalog = version;
        Ok(())
    }
}
