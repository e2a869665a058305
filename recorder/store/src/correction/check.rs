//! Plans a correction, and refuses it if its result would be wrong.
//!
//! It must not merge distinct rows, take a name that is in use, make history expire sooner, or run
//! out of space. Nor may it change a rollup's window whose rows have expired, since that window
//! could not be built again. In a cluster every replica checks before the correction enters the
//! log, where it can no longer be refused.

use std::time::Duration;

use tidewire_table::{TableName, timestamp_text};
use tidewire_text::size::format_size;

use super::condition::Matcher;
use super::convert::Conversion;
use super::delete_rows::RowDeletion;
use super::edit::TableEdit;
use super::plan::{CorrectionPlan, RollupEffect};
use super::request::{Action, Correction};
use super::set_tag::Retagging;
use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::ranges::ceil;
use crate::index::{Ranges, Source};
use crate::rollups::coverage::configured_rollups;
use crate::rows::Tables;

/// A plan holds each *stretch* of adjacent deleted rows in memory. This many take about 300 MB.
const MAX_STRETCHES: usize = 5_000_000;

/// What a deletion by value removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Removed {
    pub rows: u64,
    /// The windows of rollups, which are built again from the remaining rows.
    pub windows: u64,
}

impl Correction {
    /// Counts what it would remove of a snapshot.
    ///
    /// # Errors
    /// A file cannot be read, or [`StoreError::Uncorrectable`].
    pub fn dry_run(&self, tables: &Tables) -> Result<Removed, StoreError> {
        let plan = self.exact_plan(tables)?;
        Ok(Removed { rows: plan.removed_rows, windows: plan.removed_windows })
    }

    /// Works out the effect on a snapshot, without judging it.
    pub(super) fn plan(
        &self,
        tables: &Tables,
        max_stretches: usize,
    ) -> Result<CorrectionPlan<'_>, StoreError> {
        let action = &self.action;
        let mut plan = CorrectionPlan::default();
        for table in self.tables() {
            match action {
                Action::DeleteRows(rows) | Action::SetTag { rows, .. } if rows.times.is_empty() => {
                }
                Action::DeleteRows(selection) => {
                    let matcher = Matcher::new(selection)?;
                    let deletion =
                        RowDeletion { tables, action, selection, matcher, max_stretches };
                    deletion.add_to(&mut plan, &table)?;
                }
                Action::SetTag { rows, .. } => {
                    let matcher = Matcher::new(rows)?;
                    let retagging = Retagging { tables, action, times: &rows.times, matcher };
                    retagging.add_to(&mut plan, &table)?;
                }
                Action::ConvertFields { from, into, kind } => {
                    Conversion { tables, action, from, into, kind: *kind }
                        .add_to(&mut plan, &table)?;
                }
                // A change of names or columns concerns all rows of the table and its rollups.
                Action::DropFields(_) | Action::RenameField { .. } | Action::RenameTable { .. } => {
                    let rollups = RollupEffect::all(tables, &table);
                    let names = rollups.iter().map(|rollup| &rollup.table).chain([&table]);
                    plan.edits.extend(names.map(|name| TableEdit::new(name, action)));
                }
            }
        }
        plan.edits.iter_mut().for_each(TableEdit::cover_changes);
        Ok(plan)
    }

    /// Makes the plan, and refuses one that would lose rows, or leave a rollup wrong.
    fn exact_plan(&self, tables: &Tables) -> Result<CorrectionPlan<'_>, StoreError> {
        let mut plan = self.plan(tables, MAX_STRETCHES)?;
        if let Some(refusal) = plan.lossy_conversion.take() {
            return Err(refusal);
        }
        if let Some((first, last)) = plan.collisions {
            let [first, last] = [first, last].map(timestamp_text);
            return Err(StoreError::uncorrectable(
                format!(
                    "rows from {first} to {last} would get the tags and the time of other rows"
                ),
                format!(
                    "delete the unwanted ones first, or add time < '{first}' or time > '{last}'"
                ),
            ));
        }

        let lost: Ranges =
            plan.rollups.iter().flat_map(|rollup| rollup.lost.iter().cloned()).collect();
        refuse_expired(&lost)?;
        Ok(plan)
    }
}

impl Shared {
    /// Checks that this replica could apply a correction now. Some other replica may lack rows
    /// before `spread_until`.
    pub(crate) fn check_as_replica(
        &self,
        correction: &Correction,
        spread_until: Option<i64>,
    ) -> Result<(), StoreError> {
        let tables = self.tables();
        let held = tables.clone().held();
        // These volumes have rows that only other recorders hold.
        let elsewhere = tables
            .volumes
            .away()
            .filter(|(volume, content)| content.rows > 0 && held.volumes.get(volume.id).is_none());
        let spread_until = elsewhere.map(|(volume, _)| volume.until).max().max(spread_until);

        let plan = self.checked_plan(correction, &tables, &held)?;
        refuse_expired(&self.windows_below_floors(&plan))?;
        if let Some(until) = spread_until {
            require_whole_rows(correction, &plan, until)?;
        }
        Ok(())
    }

    /// The windows that a plan changes although the log has ordered their rows to expire.
    ///
    /// Each replica removes such rows in its own time. One that is down cannot be asked, and may
    /// have only the windows left.
    fn windows_below_floors(&self, plan: &CorrectionPlan<'_>) -> Ranges {
        let mut windows = Vec::new();
        for rollup in &plan.rollups {
            let floor =
                self.expiry.floors().of(&Source { name: rollup.source.clone(), is_topic: false });
            // This replica may not have built the windows of the removed rows yet.
            let edits = plan.edits.iter().filter(|edit| edit.table == rollup.source);
            let removed = edits.flat_map(|edit| edit.removed.values().flatten());
            let changed = removed
                .map(|stretch| rollup.window(stretch.start().time))
                .chain(rollup.dirty.iter().cloned());
            windows.extend(changed.filter(|window| window.start < floor));
        }
        windows.into_iter().collect()
    }

    /// Makes the plan, with all checks that a single recorder needs. `held` is the part of `tables`
    /// that this store would rewrite.
    pub(super) fn checked_plan<'c>(
        &self,
        correction: &'c Correction,
        tables: &Tables,
        held: &Tables,
    ) -> Result<CorrectionPlan<'c>, StoreError> {
        for table in correction.tables() {
            self.require_free_names(correction, tables, &table)?;
            self.require_same_retention_and_rollups(
                tables,
                &table,
                &correction.action.name_of(&table),
            )?;
        }
        let plan = correction.exact_plan(tables)?;
        self.require_space(&plan, held)?;
        Ok(plan)
    }

    fn require_free_names(
        &self,
        correction: &Correction,
        tables: &Tables,
        table: &TableName,
    ) -> Result<(), StoreError> {
        // A statement that has reached only some groups of a cluster is sent again. A group that
        // has applied it has the new name without the old one, and that is no conflict.
        let last_summary = self.index.lock().listing.correction.summary.clone();
        let is_repeated = last_summary == correction.to_string();

        let stored = tables.table(table);
        let new_name = correction.action.name_of(table);
        if new_name != *table {
            let is_taken = tables.table(&new_name).is_some()
                || !RollupEffect::all(tables, &new_name).is_empty();
            if is_taken && (stored.is_some() || !is_repeated) {
                let what = format!("the table `{}` already exists", new_name.name);
                return Err(StoreError::uncorrectable(what, "choose another name, or drop it"));
            }
        }

        let fields = stored.map(|table| table.schema.read().fields()).unwrap_or_default();
        let exists = |name: &str| fields.iter().any(|field| *field.name == *name);
        for (from, to) in correction.action.field_names() {
            if let Some(to) = to
                && exists(&to)
                && (exists(&from) || !is_repeated)
            {
                let what = format!("the field `{to}` of `{}` already exists", table.name);
                return Err(StoreError::uncorrectable(what, "choose another name, or drop it"));
            }
        }
        Ok(())
    }

    /// Retention and rollups select tables by name, so a new name could make history expire.
    fn require_same_retention_and_rollups(
        &self,
        tables: &Tables,
        old: &TableName,
        new: &TableName,
    ) -> Result<(), StoreError> {
        let retention = self.retention();
        let [old_age, new_age] =
            [old, new].map(|table| self.table_max_age(&retention, table).unwrap_or(Duration::MAX));
        if new_age < old_age {
            return Err(StoreError::uncorrectable(
                format!("rows of `{}` expire sooner than those of `{}`", new.name, old.name),
                "first give both names the same --keep",
            ));
        }

        let [old_rollups, new_rollups] = [old, new]
            .map(|table| configured_rollups(&tables.rollups, &tables.catalog.title(table)));
        match old_rollups.iter().find(|(every, _)| !new_rollups.contains_key(every)) {
            Some((_, rollup)) => Err(StoreError::uncorrectable(
                format!("`{}` would no longer be updated for `{}`", rollup.policy(), new.name),
                "first give both names the same --rollup",
            )),
            None => Ok(()),
        }
    }

    /// A limit on size removes the oldest local data, which would be what has come back from the
    /// tier.
    fn require_within_limits(&self, added: u64, free: u64) -> Result<(), StoreError> {
        let stored: u64 = self.index.lock().listing.parts.iter().map(|entry| entry.bytes).sum();
        let retention = self.retention();
        if self.excess_bytes(&retention, stored + added, Some(free.saturating_sub(added))) == 0 {
            return Ok(());
        }
        Err(StoreError::uncorrectable(
            format!(
                "up to {} would come back from the tier, more than --max-size or --min-free allows",
                format_size(added)
            ),
            "relax that limit, or limit a DELETE or UPDATE to a shorter time range",
        ))
    }

    /// The old files stay until all new ones are written.
    fn require_space(&self, plan: &CorrectionPlan<'_>, held: &Tables) -> Result<(), StoreError> {
        let volumes = plan.offloaded_volumes(held)?;
        let contents = volumes.iter().filter_map(|volume| volume.away);
        let recalled: u64 = contents.map(|content| content.bytes).sum();
        // A recalled volume is on disk twice: as it comes back, and corrected.
        let mut needed = 2 * recalled;
        for file in &held.parts.files {
            if !plan.edits_of(held, file)?.is_empty() {
                needed += file.entry.bytes;
            }
        }

        let free = self.options.files.free_bytes(&self.dir).unwrap_or(u64::MAX);
        if recalled > 0 {
            self.require_within_limits(2 * recalled, free)?;
        }
        let usable = free.saturating_sub(self.options.min_free_bytes);
        if needed <= usable {
            return Ok(());
        }
        Err(StoreError::uncorrectable(
            format!(
                "the corrected files need about {} of disk space, and {} are free",
                format_size(needed),
                format_size(usable)
            ),
            "free some space, or limit a DELETE or UPDATE to a shorter time range",
        ))
    }
}

/// Fails if there are `lost` windows, which would have to be built again from expired rows.
fn refuse_expired(lost: &Ranges) -> Result<(), StoreError> {
    let Some(lost) = lost.hull() else { return Ok(()) };
    let [start, end] = [lost.start, lost.end].map(timestamp_text);
    Err(StoreError::uncorrectable(
        format!(
            "windows of rollups between {start} and {end} would have to be computed again, but their rows have expired"
        ),
        format!(
            "add time < '{start}' or time >= '{end}', or first delete those windows by time and tags"
        ),
    ))
}

/// Refuses to delete by value, or to rebuild windows, before `until`. There the parts of a row and
/// its windows may be on different recorders, each of which would judge only its own.
fn require_whole_rows(
    correction: &Correction,
    plan: &CorrectionPlan<'_>,
    until: i64,
) -> Result<(), StoreError> {
    let until = plan.rollups.iter().map(|rollup| ceil(until, rollup.every)).max().unwrap_or(until);
    let time = timestamp_text(until);
    let what = format!("the rows before {time} are spread over several recorders");
    if correction.tests_values_before(until) {
        let remedy = format!("add time >= '{time}', and delete older rows by time and tags");
        return Err(StoreError::uncorrectable(what, remedy));
    }

    let rebuilt = plan.rollups.iter().flat_map(|rollup| rollup.dirty.iter().cloned());
    let rebuilt: Ranges = rebuilt.filter(|window| window.end <= until).collect();
    let Some(rebuilt) = rebuilt.hull() else { return Ok(()) };
    let [start, end] = [rebuilt.start, rebuilt.end].map(timestamp_text);
    Err(StoreError::uncorrectable(
        format!("{what}, so windows of rollups cannot be joined or divided there"),
        format!("add time < '{start}' or time >= '{end}'"),
    ))
}
