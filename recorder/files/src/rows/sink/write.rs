//! Compares a batch with the recording, and writes it unless that is needless or would do harm.
//!
//! An import is refused if it would overwrite the values of another file, or store the rows of this
//! file a second time under other tags or times. The recording's *import log* tells the two apart:
//! it says whether and how this file was imported before. *Rules* are the user's hooks that may
//! change rows as they are written.

use std::ops::RangeInclusive;

use tidewire_store::{Batch, Rows, TableName};

use super::{RowSink, TiePolicy};
use crate::rows::conflicts::format_time;
use crate::rows::destination::DestinationTable;
use crate::rows::import_log::{ImportEntry, ImportLog};
use crate::rows::placement::BatchPlacement;
use crate::rows::{RowsError, common};

/// The table in which rules report failures. Other rules rightly add other rows to it.
const QUARANTINE: &str = "quarantine";

impl RowSink<'_> {
    /// Writes a batch with rows of any tables.
    pub fn write_batch(&mut self, mut batch: Batch) -> Result<(), RowsError> {
        self.access.check_cancelled()?;
        for (table, _) in batch.take_refused() {
            self.check_access(&table)?;
        }

        // Rules run before the comparison, since they may put rows into other series and tables.
        let has_rules = batch.tables().iter().any(|rows| rows.table().is_watched());
        let mut batch = self.store.run_write_hook(batch)?;

        // Existing rows are not written again: they may be in a tier.
        let mut unchanged_tables = Vec::new();
        for rows in batch.finished_tables() {
            self.find_long_integers(rows);
            let is_stored = self.reconcile(rows, has_rules)?;
            if is_stored {
                unchanged_tables.push(rows.table().name.clone());
            }
        }
        batch.retain(|name| !unchanged_tables.contains(name));

        // Waiting for the disk keeps the reader from running ahead of it.
        let seq = self.store.write(batch)?;
        Ok(self.store.wait(seq)?)
    }

    /// Compares the rows of one table with those that it has, and gives events their arrival
    /// numbers. Returns `true` if the rows need not be written.
    fn reconcile(&mut self, rows: &mut Rows, has_rules: bool) -> Result<bool, RowsError> {
        let Some((_, first_time)) = rows.places().next() else { return Ok(false) };
        let times = time_range(rows);
        let name = rows.table().name.clone();
        // The destination leaves the map for the time being, so that `self` stays usable.
        let mut destination = match self.destinations.remove(&name) {
            Some(destination) => destination,
            None => self.open_destination(&name, first_time)?,
        };

        let may_overwrite = self.replaces || self.may_repeat;
        let is_events = self.forces_events
            || self.ties == Some(TiePolicy::KeepAsEvents)
            || rows.is_numbered()
            || (!may_overwrite && destination.continues_feed(rows, &times));
        let is_stored = if is_events {
            destination.add_events(rows, &times, self.replaces, self.store)
        } else {
            let was_stored = destination.add_rows(rows, &times, self.may_repeat);
            // An earlier row of the file may have overwritten them since, which they then undo.
            let may_be_overwritten = self.may_repeat && destination.is_written;
            was_stored && !may_be_overwritten
        };

        if name.name != QUARANTINE && destination.would_duplicate(rows, &times, has_rules) {
            let title = self.title(&name);
            return Err(self.file_error(format!(
                "its rows are in table `{title}` already, under the tags that other rules or \
                 lookup files gave them, so they would be duplicated. {}",
                self.reimport_hint(&title)
            )));
        }
        destination.placements.push(BatchPlacement::of(rows, has_rules));
        self.check_conflicts(&name, &mut destination, is_events)?;

        // IMPORTANT: events are logged before they are written, so that an interrupted import
        // resumes with the same arrival numbers.
        if is_events {
            self.log_import(&name, &destination, &destination.earlier_placements)?;
        }
        destination.is_written |= !is_stored;
        self.destinations.insert(name, destination);
        Ok(is_stored)
    }

    /// Fails if the file changes stored values that it may not change.
    fn check_conflicts(
        &self,
        name: &TableName,
        destination: &mut DestinationTable,
        is_events: bool,
    ) -> Result<(), RowsError> {
        if let Some(time) = destination.ambiguous_time {
            let title = self.title(name);
            let time = format_time(time);
            return Err(self.file_error(format!(
                "table `{title}` has more events at {time} than this file, so it is unclear which \
                 to replace: remove the time range with `tidewire delete`, and import it again"
            )));
        }

        let Some(difference) = &mut destination.conflicts.first_difference else { return Ok(()) };
        let title = self.title(name);
        // The text is replaced for good, since the final notes quote it, too.
        if !self.access.may_read(&title) {
            "they are not shown without read access".clone_into(difference);
        }
        // A file that is imported again may have been corrected, or has grown from the middle of
        // its last value.
        if self.replaces || destination.is_reimport {
            return Ok(());
        }
        let events_hint = if is_events { "" } else { ", and `--events` keeps both" };
        Err(self.file_error(format!(
            "table `{title}` has other values for the same times: {difference}. If these are of \
             another device, distinguish them with `--table` or `--tag`; `--replace` overwrites \
             the existing ones{events_hint}"
        )))
    }

    /// Takes a snapshot of a table before the file's first row for it, which has `first_time`.
    fn open_destination(
        &mut self,
        name: &TableName,
        first_time: i64,
    ) -> Result<DestinationTable, RowsError> {
        // Damaged rows count as missing, so that this import may restore them.
        let before =
            self.store.tables().view_past_damage(name, &(i64::MIN..=i64::MAX), &mut |_| {})?;
        let before = before.filter(|before| !before.is_empty());

        // An earlier import no longer matters once the table has been emptied.
        let earlier = if before.is_some() { self.earlier_import(name, first_time)? } else { None };
        let logged_arrival = earlier.as_ref().and_then(|entry| entry.first_arrival);
        let first_arrival = logged_arrival.unwrap_or_else(|| self.store.reserve_arrivals(1));
        Ok(DestinationTable::new(before, earlier, first_time, first_arrival))
    }

    /// Returns how this file was imported into a table before. Fails if its rows got other times
    /// then.
    fn earlier_import(
        &mut self,
        name: &TableName,
        first_time: i64,
    ) -> Result<Option<ImportEntry>, RowsError> {
        let Some(entry) = self.import_log()?.find(name) else { return Ok(None) };
        let then = &entry.time_reading;
        let now = self.time_reading();

        // Another way to read times does no harm if it gives the same first time. That proves
        // nothing if there is a further part, such as the time of day, which may be 0 in the first
        // row.
        let has_other_parts = adds_time_column(then, &now) || adds_time_column(&now, then);
        let gives_same_times =
            entry.first_time == first_time && !has_other_parts && !self.counts_from_start;
        if gives_same_times || *then == now {
            return Ok(Some(entry));
        }

        let title = self.store.tables().catalog().title(name);
        Err(self.file_error(format!(
            "its rows are in table `{title}` already, read with {then}. With {now} they would be \
             duplicated. {}",
            self.reimport_hint(&title)
        )))
    }

    /// Describes how times are read, as in ``time `date`, year, month, day, zone UTC``.
    ///
    /// IMPORTANT: the import log stores and compares this text, so those facts keep their wording.
    fn time_reading(&self) -> String {
        let facts = common::time_facts(&self.facts);
        facts.map(|(name, fact)| format!("{name} {fact}")).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn log_import(
        &mut self,
        name: &TableName,
        destination: &DestinationTable,
        placements: &[BatchPlacement],
    ) -> Result<(), RowsError> {
        let time_reading = self.time_reading();
        // An entry without an arrival number makes the next import move rows of equal times again.
        let first_arrival = (self.unique_times.moved == 0).then_some(destination.first_arrival);
        self.import_log()?.add(
            name,
            time_reading,
            destination.first_time,
            first_arrival,
            placements,
        )
    }

    pub(super) fn import_log(&mut self) -> Result<&mut ImportLog, RowsError> {
        Ok(match &mut self.import_log {
            Some(log) => log,
            vacant => vacant.insert(ImportLog::open(self.store.dir(), self.path)?),
        })
    }
}

fn time_range(rows: &Rows) -> RangeInclusive<i64> {
    let times = || rows.places().map(|(_, time)| time);
    times().fold(i64::MAX, i64::min)..=times().fold(i64::MIN, i64::max)
}

/// Whether one [way to read times](RowSink::time_reading) takes the columns of another, and more,
/// as ``time `date` and `hour`, …`` does with ``time `date`, …``.
fn adds_time_column(fewer: &str, more: &str) -> bool {
    fewer
        .split_once("`, ")
        .is_some_and(|(columns, _)| more.starts_with(&format!("{columns}` and `")))
}
