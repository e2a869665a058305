//! Carries out one step of retention, and tells the user in the log what is gone.
//!
//! To *trim* a file is to rewrite it without the data before some time, and without whatever is
//! past the retention of its own table or topic at `expiry_time`.

use std::collections::{BTreeSet, HashMap};
use std::time::Instant;

use tidewire_table::Table;
use tidewire_table::part::Without;

use super::candidates::ExpiryTarget;
use super::plan::{ExpiryAction, PlannedRemoval};
use crate::base::{StoreError, Work, format_utc};
use crate::catalog::cutoff;
use crate::engine::Shared;
use crate::index::{Entry, FileKind};
use crate::maintenance::compaction::rewrite::OmittedRows;
use crate::samples::{BlockEntry, SampleFile, Sealed};

/// The log counts the tables or topics beyond this many instead of naming them.
const MAX_LOGGED_NAMES: usize = 20;

impl Shared {
    /// Removes or trims a candidate. The `latched` blocks take the place of a removed file.
    pub(super) fn carry_out_removal(
        &self,
        removal: &PlannedRemoval,
        latched: &[(u32, Sealed)],
        expiry_time: i64,
    ) -> Result<(), StoreError> {
        let PlannedRemoval { candidate, action, reason } = removal;
        let began = Instant::now();
        let names = match &candidate.target {
            ExpiryTarget::Folder { topics, .. } => topics.clone(),
            ExpiryTarget::File(entry) => self.names_in_file(*entry),
        };

        match (&candidate.target, *action) {
            (ExpiryTarget::Folder { path, .. }, _) => {
                std::fs::remove_dir_all(path).map_err(StoreError::io(path, "remove"))?;
            }
            (ExpiryTarget::File(entry), ExpiryAction::Remove) => {
                self.replace_blocks(*entry, latched)?
            }
            (ExpiryTarget::File(entry), ExpiryAction::Trim(before)) => {
                let is_trimmed = match entry.kind {
                    FileKind::Samples => self.trim_samples(*entry, before, expiry_time)?,
                    FileKind::Tables => self.trim_rows(*entry, before, expiry_time)?,
                };
                if !is_trimmed {
                    return Ok(());
                }
            }
        }

        self.activity.report(Work::Expiry, began, candidate.bytes, reason.description());
        if *action == ExpiryAction::TRIM_BY_AGE {
            self.log_trim_by_age(names);
        } else {
            log_removal(removal, names);
        }
        Ok(())
    }

    /// Returns `false` if there is nothing to remove, since samples expire only by whole blocks.
    fn trim_samples(
        &self,
        entry: Entry,
        before: i64,
        expiry_time: i64,
    ) -> Result<bool, StoreError> {
        let file = SampleFile::open(&self.dir, entry, true)?;
        let ages = self.block_ages(&file, &self.retention(), expiry_time);
        let expires = |block: &BlockEntry| ages.is_trimmed(block, before);

        // The last samples of latched topics are kept however old they are.
        let mut kept = self.latched_blocks(&file, &expires);
        let latched_samples: u32 = kept.iter().map(|(_, block)| block.header.count).sum();
        let expired_blocks = file.directory.blocks.iter().filter(|block| expires(block));
        let expired_samples: u32 = expired_blocks.map(|block| block.header.count).sum();
        if expired_samples == latched_samples {
            return Ok(false);
        }

        for (position, block) in file.directory.blocks.iter().enumerate() {
            if !expires(block) {
                kept.push((block.series, file.copy(position)?));
            }
        }
        self.replace_blocks(entry, &kept)?;
        Ok(true)
    }

    /// Returns whether the file was rewritten.
    fn trim_rows(&self, entry: Entry, before: i64, expiry_time: i64) -> Result<bool, StoreError> {
        let Some(file) = self.find_row_file(entry) else { return Ok(false) };
        let retention = self.retention();
        let part = self.open_row_file(&file)?;
        let mut series_by_table: HashMap<u32, Vec<u32>> = HashMap::new();
        for stored in part.tables() {
            let mut series = stored.series().to_vec();
            series.sort_unstable();
            series_by_table.insert(stored.table().id, series);
        }

        let omit = |table: &Table| {
            let series = series_by_table.get(&table.id)?;
            let table_cutoff = cutoff(self.table_max_age(&retention, &table.name), expiry_time);
            let times = i64::MIN..=before.max(table_cutoff).saturating_sub(1);
            Some(OmittedRows::Some(Without { series, times }))
        };
        self.rewrite_row_files(std::slice::from_ref(&file), omit, &|| false)
    }

    /// The tables or topics in a file, as the user names them. An unreadable file has none.
    fn names_in_file(&self, entry: Entry) -> Vec<String> {
        if entry.kind == FileKind::Samples {
            let Ok(file) = SampleFile::open(&self.dir, entry, false) else { return Vec::new() };
            let topics: BTreeSet<String> =
                file.directory.series.iter().map(|series| series.name.clone()).collect();
            return topics.into_iter().collect();
        }

        let Some(file) = self.find_row_file(entry) else { return Vec::new() };
        let Ok(part) = self.open_row_file(&file) else { return Vec::new() };
        let catalog = self.state.lock().tables.catalog.clone();
        part.tables().iter().map(|stored| catalog.title(&stored.table().name)).collect()
    }

    /// Each table has lost other times, so this only names those that expire at all.
    fn log_trim_by_age(&self, mut names: Vec<String>) {
        names.retain(|name| self.max_age_by_title(name).is_some());
        tracing::warn!("retention has removed expired rows from {}", names.join(", "));
    }
}

fn log_removal(removal: &PlannedRemoval, mut names: Vec<String>) {
    let format_time = |ns: i64| format_utc(ns.div_euclid(1_000_000_000));
    let from = format_time(removal.candidate.min);
    let to = match removal.action {
        ExpiryAction::Remove => format_time(removal.candidate.max),
        ExpiryAction::Trim(before) => format_time(before),
    };

    names.sort();
    let unnamed = names.len().saturating_sub(MAX_LOGGED_NAMES);
    names.truncate(MAX_LOGGED_NAMES);
    let names = names.join(", ");
    let more = if unnamed > 0 { format!(" and {unnamed} more") } else { String::new() };

    let why = removal.reason.description();
    tracing::warn!("{from} to {to} was deleted from {names}{more}: {why}");
}
