//! Sends the data that a replica group loses in a move to its new owners.
//!
//! A *move* gives a range of time a new assignment of series to groups. That range may span several
//! *epochs*, each with another old assignment, and these are exported one by one. Nothing is
//! removed here: `purge` does that once the move has ended.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use tidewire_table::{TableName, TableView};

use super::batches::{send_rows, send_samples};
use super::map::{Assignment, GroupId, INTERNAL_DATABASE, ShardMap};
use super::moved_marks::MovedMarks;
use crate::base::StoreError;
use crate::catalog::TopicMeta;
use crate::index::{Ranges, Rollup, source_of};
use crate::reader::{Scan, StoreReader};
use crate::rows::Tables;

/// What the new owner receives, in this order.
#[derive(Debug)]
pub enum Moved {
    Topic(Box<TopicMeta>),
    Marks(Box<MovedMarks>),
    /// An encoded batch.
    Rows(Vec<u8>),
    /// Encoded [`Samples`](crate::replication::Samples).
    Samples(Vec<u8>),
}

/// Delivers data to a group.
pub type Send<'a> = dyn FnMut(GroupId, Moved) -> Result<(), StoreError> + 'a;

/// One epoch of a move, on the group that exports it.
struct EpochExport<'a, 's> {
    reader: &'a StoreReader,
    tables: &'a Tables,
    times: RangeInclusive<i64>,
    from: &'a Assignment,
    to: &'a Assignment,
    own_group: GroupId,
    send: &'a mut Send<'s>,
}

/// Sends everything that a group loses in the move of a map.
pub fn export(
    reader: &StoreReader,
    map: &ShardMap,
    own_group: GroupId,
    send: &mut Send<'_>,
) -> Result<(), StoreError> {
    let tables = &reader.tables();
    for (times, from, to) in map.moves() {
        let [gains, losses] = to.gains_and_losses(from);
        if !losses.contains(&own_group) {
            continue;
        }
        let mut export =
            EpochExport { reader, tables, times, from, to, own_group, send: &mut *send };

        // IMPORTANT: the order is marks, rollups, rows. Otherwise the new owner would remove
        // windows without rows, and rebuild windows from too few.
        for group in gains.into_iter().filter(|group| *group != own_group) {
            export.send_marks(group)?;
        }
        let (rollups, others): (Vec<_>, Vec<_>) =
            sharded_tables(tables).partition(|table| Rollup::is_one(table));
        for table in rollups.into_iter().chain(others) {
            export.send_table(table)?;
        }
        for topic in reader.topics() {
            export.send_topic(&topic.meta.name, &topic.points)?;
        }
    }
    Ok(())
}

/// All tables but the internal ones, of which each group has its own.
pub(super) fn sharded_tables(tables: &Tables) -> impl Iterator<Item = &TableName> {
    tables.catalog().tables.iter().filter(|table| table.database != INTERNAL_DATABASE)
}

/// The series of a view in a time range, each with its owners under some assignments.
pub(super) fn owners_of_series<const N: usize>(
    tables: &Tables,
    view: &TableView,
    times: &RangeInclusive<i64>,
    assignments: [&Assignment; N],
) -> Vec<(u32, [GroupId; N])> {
    let name = &view.table().name;
    // The rollups of a topic are placed as its samples are.
    let is_of_topic =
        source_of(&tables.marks, name).is_some_and(|(source, _)| tables.marks[&source].is_topic);
    let mut keys = assignments
        .map(|assignment| assignment.sharding.key(name, is_of_topic).of(view.all_series()));

    let with_owners = view.series_in(times).into_iter().map(|series| {
        let owners = std::array::from_fn(|i| assignments[i].owners.of(keys[i].slot(series)));
        (series, owners)
    });
    with_owners.collect()
}

impl EpochExport<'_, '_> {
    fn send_marks(&mut self, group: GroupId) -> Result<(), StoreError> {
        let tables = self.tables;
        let times = Ranges::from(self.times.clone());
        for source in tables.marks.keys() {
            let Some(marks) = MovedMarks::of(tables, source, &times) else { continue };
            if let Some(topic) = marks.topic() {
                self.send_types(topic, group)?;
            }
            (self.send)(group, Moved::Marks(marks.into()))?;
        }
        Ok(())
    }

    /// Sends every type that a topic has had. Batches of samples only name their type.
    fn send_types(&mut self, topic: &str, group: GroupId) -> Result<(), StoreError> {
        for meta in self.reader.types(topic) {
            (self.send)(group, Moved::Topic(TopicMeta::clone(&meta).into()))?;
        }
        Ok(())
    }

    fn send_table(&mut self, name: &TableName) -> Result<(), StoreError> {
        let Some(view) = self.tables.view(name, &self.times)? else { return Ok(()) };
        let mut by_group: BTreeMap<GroupId, Vec<u32>> = BTreeMap::new();
        let owners = owners_of_series(self.tables, &view, &self.times, [self.from, self.to]);
        for (series, [from, to]) in owners {
            if from == self.own_group && to != self.own_group {
                by_group.entry(to).or_default().push(series);
            }
        }

        for (group, series) in by_group {
            let send = &mut |bytes| (self.send)(group, Moved::Rows(bytes));
            send_rows(&view, series, &self.times, send)?;
        }
        Ok(())
    }

    fn send_topic(&mut self, topic: &str, points: &[String]) -> Result<(), StoreError> {
        let mut by_group: BTreeMap<GroupId, Vec<String>> = BTreeMap::new();
        for point in points.iter().filter(|point| self.from.of_point(point) == self.own_group) {
            by_group.entry(self.to.of_point(point)).or_default().push(point.clone());
        }
        by_group.remove(&self.own_group);

        let reader = self.reader;
        for (group, points) in by_group {
            let scan = Scan {
                topic: topic.to_owned(),
                start: Some(*self.times.start()),
                end: self.times.end().checked_add(1),
                points: Some(points),
            };
            // A group learns of the topic only if it gets samples.
            let mut has_types = false;
            send_samples(reader, &scan, &mut |bytes| {
                if !has_types {
                    has_types = true;
                    self.send_types(topic, group)?;
                }
                (self.send)(group, Moved::Samples(bytes))
            })?;
        }
        Ok(())
    }
}
