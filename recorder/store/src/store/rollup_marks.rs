//! Makes sure that every rollup has marks.
//!
//! The index has *marks* for each rollup of each *source* (a table or topic): which windows are
//! dirty, and where rows have expired. A new rollup starts out all dirty.
//!
//! A rollup may also have rows but no marks, as after an upgrade. It is then *adopted*: the data
//! has to tell how far the source's rows have expired, because the windows up to there are all that
//! is left of them.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tidewire_table::TableName;

use super::Store;
use crate::base::StoreError;
use crate::catalog::Retention;
use crate::index::marks::{named_source, unused_number};
use crate::index::{AllMarks, Marks, Ranges, Rolled, Rollup, rollup_table, source_of};
use crate::reader::StoreReader;
use crate::rollups::coverage::configured_rollups;
use crate::rows::Tables;

#[derive(Clone, Copy)]
struct RollupSource<'a> {
    table: &'a TableName,
    is_topic: bool,
}

/// A rollup that becomes all dirty, and gets marks if it has none.
struct MarkReset<'a> {
    source: RollupSource<'a>,
    /// The length of its windows in ns.
    every: i64,
    adopted: Option<Marks>,
}

/// Compares the marks of a snapshot with the configured rollups.
struct MarkSurvey<'a> {
    store: &'a Store,
    tables: &'a Tables,
    retention: Arc<Retention>,
    adopts: bool,
    /// Only the adoption of a topic's rollup needs a reader. It is `None` if opening has failed.
    reader: OnceCell<Option<StoreReader>>,
}

impl Store {
    /// Gives marks to the configured rollups that lack them, and marks those dirty that are no
    /// longer configured. Unless it `adopts`, a rollup without marks counts as new.
    pub(super) fn reconcile_marks(&self, adopts: bool) -> Result<(), StoreError> {
        let tables = self.tables();
        if tables.rollups.is_empty() && tables.marks.is_empty() {
            return Ok(());
        }
        let topics = self.topics_as_tables();
        let survey = MarkSurvey {
            store: self,
            tables: &tables,
            retention: self.shared.retention(),
            adopts,
            reader: OnceCell::new(),
        };

        let mut resets = Vec::new();
        for table in &tables.catalog.tables {
            // A table that has the name of a topic has no rollups.
            if !Rollup::is_one(table) && !topics.contains(table) {
                resets.extend(survey.resets(RollupSource { table, is_topic: false }));
            }
        }
        for table in &topics {
            resets.extend(survey.resets(RollupSource { table, is_topic: true }));
        }

        if resets.is_empty() {
            return Ok(());
        }
        self.shared.update_marks(|all_marks| apply_resets(all_marks, resets))
    }

    /// Gives marks to rollup tables that are about to get their first rows, even if this recorder
    /// has not got their setting yet.
    pub(super) fn mark_new_rollups(&self, new_tables: &[&TableName]) -> Result<(), StoreError> {
        let marks = self.tables().marks;
        let unmarked: Vec<(TableName, i64)> = new_tables
            .iter()
            .filter(|table| source_of(&marks, table).is_none())
            .filter_map(|table| named_source(table).zip(Rollup::named_length(table)))
            .collect();
        if unmarked.is_empty() {
            return Ok(());
        }

        let topics = self.topics_as_tables();
        self.shared.update_marks(|all_marks| {
            let unused_numbers = unused_number(all_marks)..;
            for ((source, every), number) in unmarked.into_iter().zip(unused_numbers) {
                let new =
                    Rolled { number, is_topic: topics.contains(&source), ..Rolled::default() };
                let rolled = all_marks.entry(source).or_insert(new);
                let unbuilt = Marks::unbuilt(rolled.gone());
                rolled.rollups.entry(every).or_insert(unbuilt);
                rolled.version += 1;
            }
        })
    }

    /// In the marks, a topic counts as a table of the default database.
    fn topics_as_tables(&self) -> HashSet<TableName> {
        self.shared.topic_names().into_iter().map(TableName::new).collect()
    }
}

impl MarkSurvey<'_> {
    fn resets<'s>(&self, source: RollupSource<'s>) -> Vec<MarkReset<'s>> {
        let Tables { catalog, rollups, marks, .. } = self.tables;
        let title =
            if source.is_topic { source.table.name.clone() } else { catalog.title(source.table) };
        let configured = configured_rollups(rollups, &title);
        let rolled = marks.get(source.table);
        let mut resets = Vec::new();

        if let Some(rolled) = rolled {
            let has_changed_kind = rolled.is_topic != source.is_topic;
            for (&every, marks) in &rolled.rollups {
                let is_newly_retired =
                    !configured.contains_key(&every) && marks.dirty != Ranges::all();
                if has_changed_kind || is_newly_retired {
                    resets.push(MarkReset { source, every, adopted: None });
                }
            }
        }

        for (every, rollup) in configured {
            if rolled.is_some_and(|rolled| rolled.rollups.contains_key(&every)) {
                continue;
            }
            let exists = catalog.tables.contains(&rollup_table(source.table, every));
            let adopted =
                if self.adopts && exists { Some(self.adopt(source, rollup)) } else { None };
            resets.push(MarkReset { source, every, adopted });
        }
        resets
    }

    /// Estimates from which time on the source has all its rows, and returns marks that say so.
    fn adopt(&self, source: RollupSource<'_>, rollup: &Rollup) -> Marks {
        let first_time = self.first_time(source);
        let max_age = self.max_age(source);
        let current_window = rollup.window(self.store.now());

        let has_size_limit =
            self.retention.max_bytes.is_some() || self.retention.min_free.is_some();
        let rows_from = match first_time {
            // A limit on size may have cut the first window.
            Some(first) if has_size_limit => first.saturating_add(1),
            Some(first) => rollup.window(first),
            None => current_window,
        };

        // Retention removes whole files, so rows may also be missing after the first one.
        let past_retention = i64::MIN..self.store.shared.cutoff(max_age).min(current_window);
        let holes_until =
            self.end_of_holes(source, rollup.every, &past_retention).unwrap_or(past_retention.end);
        let mut complete_from = rows_from.max(holes_until).min(current_window);

        // The marks of another rollup know how far rows have expired.
        if let Some(rolled) = self.tables.marks.get(source.table)
            && let Some(gone) = rolled.gone().outward(rollup.every).hull()
        {
            complete_from = complete_from.min(gone.end);
        }

        let first_window = self.tables.first_time(&rollup_table(source.table, rollup.every));
        let may_have_older_windows = first_window.is_none_or(|first| first < complete_from);
        Marks::adopted(rollup, if may_have_older_windows { complete_from } else { i64::MIN })
    }

    /// Up to where, within `times`, the rollup shows that rows have expired: through its last
    /// window without rows, and maybe in the next one. Returns `None` if the data cannot be read.
    fn end_of_holes(
        &self,
        source: RollupSource<'_>,
        every: i64,
        times: &Range<i64>,
    ) -> Option<i64> {
        let with_rows = if source.is_topic {
            self.reader()?.windows(&source.table.name, every, times.clone()).ok()?
        } else {
            self.tables.windows(source.table, every, times.clone()).ok()?
        };
        let rollup = rollup_table(source.table, every);
        let stored = self.tables.windows(&rollup, every, times.clone()).ok()?;

        let Some(last_hole) = stored.iter().rfind(|start| !with_rows.contains(start)) else {
            return Some(i64::MIN);
        };
        let next = stored.range(last_hole + 1..).next().unwrap_or(last_hole);
        Some(next.saturating_add(every).min(times.end))
    }

    fn first_time(&self, source: RollupSource<'_>) -> Option<i64> {
        if source.is_topic {
            self.reader()?.first_time(&source.table.name)
        } else {
            self.tables.first_time(source.table)
        }
    }

    fn max_age(&self, source: RollupSource<'_>) -> Option<Duration> {
        if source.is_topic {
            self.retention.age(&source.table.name)
        } else {
            self.store.shared.table_max_age(&self.retention, source.table)
        }
    }

    fn reader(&self) -> Option<&StoreReader> {
        let open = || self.store.reader().ok();
        self.reader.get_or_init(open).as_ref()
    }
}

fn apply_resets(all_marks: &mut AllMarks, mut resets: Vec<MarkReset<'_>>) {
    // Adopted rollups go first: the others learn from them what has expired.
    resets.sort_by_key(|reset| reset.adopted.is_none());

    let mut next_number = unused_number(all_marks);
    for MarkReset { source, every, adopted } in resets {
        let is_new_source = !all_marks.contains_key(source.table);
        let rolled = all_marks.entry(source.table.clone()).or_default();
        if is_new_source {
            rolled.number = next_number;
            next_number += 1;
        }
        rolled.is_topic = source.is_topic;
        rolled.version += 1;

        let initial = adopted.unwrap_or_else(|| Marks::unbuilt(rolled.gone()));
        let marks = rolled.rollups.entry(every).or_insert(initial);
        marks.dirty = Ranges::all();
    }
}
