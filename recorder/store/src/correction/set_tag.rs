//! Plans the change of a tag: finds the series that it concerns, in a table and its rollups.
//!
//! Series that end up with the same tags become one, and are called a *union*. If two of its
//! members have a row with the same key (time and arrival number), one would overwrite the other.
//! The plan notes that as a collision.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;

use tidewire_table::{Series, TableName, TableView};

use super::condition::Matcher;
use super::edit::{RowKey, TableEdit};
use super::plan::{CorrectionPlan, RollupEffect, each_row};
use super::request::Action;
use crate::base::StoreError;
use crate::index::Ranges;
use crate::rows::Tables;

/// Plans an [`Action::SetTag`] on a snapshot.
pub struct Retagging<'a, 'c> {
    pub tables: &'a Tables,
    pub action: &'c Action,
    pub times: &'c RangeInclusive<i64>,
    pub matcher: Matcher<'c>,
}

impl<'c> Retagging<'_, 'c> {
    pub fn add_to(
        &self,
        plan: &mut CorrectionPlan<'c>,
        table: &TableName,
    ) -> Result<(), StoreError> {
        if let Some(view) = self.tables.view(table, self.times)? {
            let (edit, unions) = self.select(&view, self.times);
            for union in unions.iter().filter(|union| union.len() > 1) {
                for time in collision_times(&view, union, self.times)? {
                    let (first, last) = plan.collisions.unwrap_or((time, time));
                    plan.collisions = Some((first.min(time), last.max(time)));
                }
            }
            plan.edits.push(edit);
        }

        for mut rollup in RollupEffect::all(self.tables, table) {
            plan.edits.extend(self.move_windows(&mut rollup)?);
            plan.rollups.push(rollup);
        }
        Ok(())
    }

    /// Returns the edit that retags the matching series, and their unions. A union includes the
    /// series that has its tags already, if there is one.
    fn select(
        &self,
        view: &TableView,
        times: &RangeInclusive<i64>,
    ) -> (TableEdit<'c>, Vec<Vec<u32>>) {
        let all_series = view.all_series();
        let mut edit = TableEdit::new(&view.table().name, self.action);
        // This numbers the distinct sets of new tags.
        let mut targets = Series::default();
        let mut unions: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for series in self.matcher.candidates(view, times) {
            let new_tags = edit.new_tags(all_series, series);
            let existing = all_series.find(new_tags.iter().copied());
            if existing != Some(series) {
                let target = targets.add(new_tags);
                unions.entry(target).or_insert_with(|| Vec::from_iter(existing)).push(series);
                edit.retagged.insert(series);
            }
        }
        (edit, unions.into_values().collect())
    }

    /// A window moves with its rows. It is built again if only some of them move, or if they join
    /// those of another window.
    fn move_windows(&self, rollup: &mut RollupEffect) -> Result<Option<TableEdit<'c>>, StoreError> {
        let times = rollup.around(self.times);
        let Some(view) = self.tables.view(&rollup.table, &times)? else { return Ok(None) };
        let (mut edit, unions) = self.select(&view, &times);
        for union in unions {
            let mut windows: BTreeMap<i64, BTreeSet<u32>> = BTreeMap::new();
            each_row(&view, &union, &[], &times, |series, RowKey { time, .. }, _, _| {
                windows.entry(rollup.window(time).start).or_default().insert(series);
            })?;

            for (start, members) in windows {
                let last = rollup.window(start).end - 1;
                let is_cut = !self.times.contains(&start) || !self.times.contains(&last);
                let moves = members.iter().any(|series| edit.retagged.contains(series));
                if moves && (is_cut || members.len() > 1) {
                    for series in members {
                        edit.remove_window(series, start, rollup.every);
                    }
                    rollup.rebuild(start);
                }
            }
        }
        Ok(Some(edit))
    }
}

/// The times at which several of some series have a row with the same key.
fn collision_times(
    view: &TableView,
    series: &[u32],
    times: &RangeInclusive<i64>,
) -> Result<Vec<i64>, StoreError> {
    // Usually one series ends before the other begins, and then no key has to be kept in memory.
    let mut extents: HashMap<u32, (i64, i64)> = HashMap::new();
    each_row(view, series, &[], times, |series, RowKey { time, .. }, _, _| {
        let (_first, last) = extents.entry(series).or_insert((time, time));
        *last = time;
    })?;
    let mut extents: Vec<_> = extents.into_values().collect();
    extents.sort_unstable();

    let mut overlaps = Vec::new();
    let mut covered_until = i64::MIN;
    for (first, last) in extents {
        let end = last.saturating_add(1);
        // This range is empty unless an earlier series reaches into this one.
        overlaps.push(first..end.min(covered_until));
        covered_until = covered_until.max(end);
    }

    let mut collisions = Vec::new();
    for overlap in Ranges::from_iter(overlaps).iter() {
        let mut keys = Vec::new();
        each_row(view, series, &[], &(overlap.start..=overlap.end - 1), |_, key, _, _| {
            keys.push(key)
        })?;
        keys.sort_unstable();
        collisions
            .extend(keys.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0].time));
    }
    Ok(collisions)
}
