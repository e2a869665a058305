//! Removes what a replica group no longer owns once a move of data has ended.
//!
//! During a move, both the old and the new owner have the data. If the move is completed, the old
//! owner *purges* its originals. If it is aborted, the other group purges its copies.

use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;

use tidewire_table::part::Without;
use tidewire_table::{Table, TableView};

use super::map::{Assignment, GroupId, ShardMap};
use super::transfer::{owners_of_series, sharded_tables};
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::engine::Shared;
use crate::index::Removal;
use crate::index::marks::add;
use crate::maintenance::compaction::rewrite::OmittedRows;
use crate::reader::StoreReader;
use crate::rows::tags_of;

/// The series that one table loses.
struct PurgedSeries {
    view: TableView,
    series: Vec<u32>,
}

impl Shared {
    /// Removes the rows and samples of the move in `old` that `own_group` does not own in `new`.
    pub(crate) fn purge(
        &self,
        old: &ShardMap,
        new: &ShardMap,
        own_group: GroupId,
    ) -> Result<(), StoreError> {
        for (times, from, to) in old.moves() {
            let current = new.owners.at(*times.start());
            let is_completed = current == to;
            let [gains, losses] = to.gains_and_losses(from);
            let purging_groups = if is_completed { losses } else { gains };
            if purging_groups.contains(&own_group) {
                self.purge_epoch(&times, [from, to, current], own_group)?;
            }
        }

        if let Some(moving) = &old.moving
            && *moving.times.start() > i64::MIN
        {
            self.mark_cut_windows(*moving.times.start())?;
        }
        Ok(())
    }

    /// Purges one time range. Its `assignments` are the one before the move, the move's goal, and
    /// the current one.
    fn purge_epoch(
        &self,
        times: &RangeInclusive<i64>,
        assignments: [&Assignment; 3],
        own_group: GroupId,
    ) -> Result<(), StoreError> {
        let _deleting = self.begin_deletion();
        let tables = self.tables().held();
        let mut by_table = HashMap::new();
        for name in sharded_tables(&tables) {
            let Some(view) = tables.view(name, times)? else { continue };
            let series: Vec<u32> = owners_of_series(&tables, &view, times, assignments)
                .into_iter()
                .filter(|(_, owners)| is_left_over(*owners, own_group))
                .map(|(series, _)| series)
                .collect();
            if !series.is_empty() {
                by_table.insert(view.table().id, PurgedSeries { view, series });
            }
        }
        self.purge_rows(&by_table, times)?;

        let is_purged = |_: &TopicMeta, point: &str, _: &[u8]| {
            is_left_over(assignments.map(|assignment| assignment.of_point(point)), own_group)
        };
        for topic in self.topics_within(times)? {
            self.remove_samples(&topic, times, Some(&is_purged))?;
        }
        Ok(())
    }

    /// Rewrites each file once for all tables, which are given by their ids.
    fn purge_rows(
        &self,
        by_table: &HashMap<u32, PurgedSeries>,
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        if by_table.is_empty() {
            return Ok(());
        }
        let _rewrite = self.rewrite_lock.foreground();
        let (first, last) = times.clone().into_inner();
        for PurgedSeries { view, series } in by_table.values() {
            let table = &view.table().name;
            let tags = tags_of(view.all_series(), series);
            self.remove_offloaded(&Removal::Rows { table, series: &tags, first, last })?;
        }

        self.flush_rows()?;
        let omit = |table: &Table| {
            let series = &by_table.get(&table.id)?.series;
            Some(OmittedRows::Some(Without { series, times: times.clone() }))
        };
        for file in self.row_files().into_iter().filter(|file| file.touches(first, last)) {
            self.rewrite_row_files(&[file], omit, &|| false)?;
        }
        Ok(())
    }

    /// The topics that may have samples in a time range.
    fn topics_within(&self, times: &RangeInclusive<i64>) -> Result<BTreeSet<String>, StoreError> {
        if self.topic_names().is_empty() {
            return Ok(BTreeSet::new());
        }
        // A reader sees only what is on disk.
        self.sync()?;
        let remote_volumes = self.state.lock().tables.borrowed.source();
        let reader = StoreReader::open_with(&self.dir, self.tier, remote_volumes)?;

        let topics = reader.topics().into_iter().filter(|topic| {
            let extent = topic.first.zip(topic.last);
            let overlaps =
                extent.is_some_and(|(first, last)| first <= *times.end() && last >= *times.start());
            // If the reader lacks some of the topic, its extent proves nothing.
            overlaps || reader.require_whole(&topic.meta.name).is_err()
        });
        Ok(topics.map(|topic| topic.meta.name.clone()).collect())
    }

    /// Has the windows of rollups built again within which owners change at the time `cut`. They
    /// may have been built whole just before the change was decided.
    fn mark_cut_windows(&self, cut: i64) -> Result<(), StoreError> {
        let is_cut = |every: &i64| cut.rem_euclid(*every) != 0;
        if !self.tables().marks.values().any(|rolled| rolled.rollups.keys().any(is_cut)) {
            return Ok(());
        }
        self.update_marks(|all_marks| {
            for rolled in all_marks.values_mut() {
                rolled.version += 1;
                for (_, marks) in rolled.rollups.iter_mut().filter(|(every, _)| is_cut(every)) {
                    add(&mut marks.dirty, &(cut..=cut).into());
                }
            }
        })
    }
}

/// Whether a series was on its way from or to `own_group`, and has ended up with another owner.
fn is_left_over([from, to, current]: [GroupId; 3], own_group: GroupId) -> bool {
    let has_taken_part = from != to && (from == own_group || to == own_group);
    has_taken_part && current != own_group
}
