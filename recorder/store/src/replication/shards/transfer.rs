//! Moves rows between groups: the old owner exports them, the new one applies them, and the group that does not own them purges them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_table::part::Without;
use tidewire_table::{Batch, Column, Registry, TableName, TableView, Want};

use super::map::{Assignment, GroupId, INTERNAL_DATABASE, ShardMap};
use crate::base::StoreError;
use crate::catalog::{Table, TopicMeta};
use crate::engine::Shared;
use crate::index::marks::{add, unused_number};
use crate::index::{Marks, Ranges, Removal, Rolled, Rollup, TableEntry, source_of};
use crate::maintenance::compaction::rewrite::OmittedRows;
use crate::reader::{Scan, StoreReader};
use crate::replication::samples::Samples;
use crate::rows::{Tables, table_error, tags_of, to_bytes};

/// Rows or samples of about this size are sent at once.
const BATCH_BYTES: usize = 2 << 20;

/// What the new owner receives, in this order.
#[derive(Debug)]
pub enum Moved {
    Topic(Box<TopicMeta>),
    Marks(Box<MovedMarks>),
    /// An encoded batch.
    Rows(Vec<u8>),
    /// Encoded [`Samples`].
    Samples(Vec<u8>),
}

/// Where the rollups of a table or topic stand for rows that have expired.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MovedMarks {
    pub(crate) source: Table,
    /// `None` for a topic. No row may be left that would create the table.
    pub(crate) table: Option<TableEntry>,
    /// By the length of their windows.
    pub(crate) rollups: Vec<(i64, Marks)>,
}

pub type Send<'a> = dyn FnMut(GroupId, Moved) -> Result<(), StoreError> + 'a;

/// One epoch of a move, on the group that exports it.
struct Export<'a, 's> {
    reader: &'a StoreReader,
    tables: &'a Tables,
    times: RangeInclusive<i64>,
    from: &'a Assignment,
    to: &'a Assignment,
    own: GroupId,
    send: &'a mut Send<'s>,
}

/// Sends everything that a group loses in the move of a map.
pub fn export(
    reader: &StoreReader,
    map: &ShardMap,
    own: GroupId,
    send: &mut Send<'_>,
) -> Result<(), StoreError> {
    let tables = &reader.tables();
    for (times, from, to) in map.moves() {
        let [gains, losses] = to.gains_and_losses(from);
        if !losses.contains(&own) {
            continue;
        }
        let mut export = Export { reader, tables, times, from, to, own, send: &mut *send };
        // IMPORTANT: marks, rollups, rows. The new owner would remove windows without rows, and rebuild windows from too few.
        for group in gains.into_iter().filter(|group| *group != own) {
            export.marks(group)?;
        }
        let (rollups, rows): (Vec<_>, Vec<_>) = sharded(tables).partition(|it| Rollup::is_one(it));
        rollups.into_iter().chain(rows).try_for_each(|table| export.rows(table))?;
        reader.topics().iter().try_for_each(|it| export.samples(&it.meta.name, &it.points))?;
    }
    Ok(())
}

fn sharded(tables: &Tables) -> impl Iterator<Item = &TableName> {
    tables.catalog().tables.iter().filter(|table| table.database != INTERNAL_DATABASE)
}

/// The series of a view in a time range, each with its owners under some assignments.
fn owners<const N: usize>(
    tables: &Tables,
    view: &TableView,
    times: &RangeInclusive<i64>,
    assignments: [&Assignment; N],
) -> Vec<(u32, [GroupId; N])> {
    let name = &view.table().name;
    let is_topic = source_of(&tables.marks, name).is_some_and(|it| tables.marks[&it.0].is_topic);
    let mut keys =
        assignments.map(|it| (it, it.sharding.key(name, is_topic).of(view.all_series())));
    let owners = |series| keys.each_mut().map(|(it, key)| it.owners.of(key.slot(series)));
    let series = view.series_in(times);
    series.iter().copied().zip(series.iter().copied().map(owners)).collect()
}

impl MovedMarks {
    /// The marks of a table or topic within some times. `None` if no row has expired there.
    pub(crate) fn of(tables: &Tables, source: &TableName, times: &Ranges) -> Option<Self> {
        let rolled = tables.marks.get(source).filter(|_| source.database != INTERNAL_DATABASE)?;
        let fixed = tables.rollups.iter().map(|it| it.fixed).max().unwrap_or(i64::MIN);
        let within = |(every, marks): (&i64, &Marks)| {
            let expired = marks.expired.union(&(i64::MIN..fixed).into()).within(times);
            let (lost, uncounted) = (marks.lost.within(times), marks.uncounted.within(times));
            (*every, Marks { expired, lost, uncounted, ..Marks::default() })
        };
        let rollups: Vec<(i64, Marks)> = rolled.rollups.iter().map(within).collect();
        if rollups.iter().all(|(_, marks)| marks.gone().is_empty()) {
            return None;
        }
        let table =
            if rolled.is_topic { None } else { Some(TableEntry::of(&*tables.table(source)?)) };
        Some(Self { source: source.into(), table, rollups })
    }

    /// The name of its source, if that is a topic.
    pub fn topic(&self) -> Option<&str> {
        self.table.is_none().then_some(&self.source.name)
    }

    /// Whether it has more than the columns of a table.
    pub fn has_rollups(&self) -> bool {
        !self.rollups.is_empty()
    }
}

impl Export<'_, '_> {
    fn marks(&mut self, group: GroupId) -> Result<(), StoreError> {
        let (tables, times) = (self.tables, Ranges::from(self.times.clone()));
        for source in tables.marks.keys() {
            let Some(marks) = MovedMarks::of(tables, source, &times) else { continue };
            if let Some(topic) = marks.topic() {
                self.types(topic, group)?;
            }
            (self.send)(group, Moved::Marks(marks.into()))?;
        }
        Ok(())
    }

    fn types(&mut self, topic: &str, group: GroupId) -> Result<(), StoreError> {
        let mut types = self.reader.types(topic).into_iter();
        types.try_for_each(|meta| (self.send)(group, Moved::Topic(TopicMeta::clone(&meta).into())))
    }

    fn rows(&mut self, name: &TableName) -> Result<(), StoreError> {
        let Some(view) = self.tables.view(name, &self.times)? else { return Ok(()) };
        let mut by_group: BTreeMap<GroupId, Vec<u32>> = BTreeMap::new();
        for (series, [from, to]) in owners(self.tables, &view, &self.times, [self.from, self.to]) {
            if from == self.own && to != self.own {
                by_group.entry(to).or_default().push(series);
            }
        }
        for (group, series) in by_group {
            let send = &mut |bytes| (self.send)(group, Moved::Rows(bytes));
            send_rows(&view, series, &self.times, send)?;
        }
        Ok(())
    }

    fn samples(&mut self, topic: &str, points: &[String]) -> Result<(), StoreError> {
        let mut by_group: BTreeMap<GroupId, Vec<String>> = BTreeMap::new();
        for point in points.iter().filter(|point| self.from.of_point(point) == self.own) {
            by_group.entry(self.to.of_point(point)).or_default().push(point.clone());
        }
        by_group.remove(&self.own);
        let reader = self.reader;
        for (group, points) in by_group {
            let (start, end) = (Some(*self.times.start()), self.times.end().checked_add(1));
            let scan = Scan { topic: topic.to_owned(), start, end, points: Some(points) };
            let mut is_registered = false;
            send_samples(reader, &scan, &mut |bytes| {
                if !std::mem::replace(&mut is_registered, true) {
                    self.types(topic, group)?;
                }
                (self.send)(group, Moved::Samples(bytes))
            })?;
        }
        Ok(())
    }
}

type SendBytes<'a> = dyn FnMut(Vec<u8>) -> Result<(), StoreError> + 'a;

/// Passes on the rows of some series as encoded batches, with their columns exactly as they are stored.
pub(crate) fn send_rows(
    view: &TableView,
    mut series: Vec<u32>,
    times: &RangeInclusive<i64>,
    send: &mut SendBytes<'_>,
) -> Result<(), StoreError> {
    let view = TableView::columns(view.table().clone(), view.layers().to_vec());
    let all = view.all_series();
    all.sort(&mut series);
    let fields: Vec<usize> = (0..view.fields().len()).collect();
    let new_batch = || Batch::new(Arc::new(Registry::default()));
    let mut send = |batch: Batch| to_bytes(batch)?.map_or(Ok(()), &mut *send);
    let (mut batch, mut bytes, mut sent) = (new_batch(), 0, Ok(()));
    let want = Want { times: times.clone(), ..Want::new(&series, &fields) };
    let read = view.read(&want, &mut |series, piece| {
        if sent.is_err() {
            return ControlFlow::Break(());
        }
        let order: Vec<u32> = piece.rows.clone().map(|row| row as u32).collect();
        let columns = view.fields().iter().zip(piece.cells).filter_map(|(field, cells)| {
            let column = Column { name: field.name.clone(), kind: field.kind };
            Some((column, (*cells)?.gather(&order)))
        });
        let columns: Vec<_> = columns.collect();
        bytes += 8 * order.len() + columns.iter().map(|it| it.1.bytes()).sum::<usize>();
        let rows = batch.rows(&view.table().name);
        let tags = all.tags().enumerate().map(|(at, tag)| (&**tag, all.value(series, at)));
        let tags: Vec<(&str, &str)> = tags.collect();
        bytes += tags.iter().map(|(_, value)| value.len()).sum::<usize>();
        let own = rows.series(tags);
        rows.extend(&vec![own; order.len()], piece.times.to_vec(), columns);
        if bytes >= BATCH_BYTES {
            sent = send(std::mem::replace(&mut batch, new_batch()));
            bytes = 0;
        }
        ControlFlow::Continue(())
    });
    read.map_err(table_error).and(sent).and_then(|()| send(batch))
}

/// Passes on the samples of a scan as encoded [`Samples`].
pub(crate) fn send_samples(
    reader: &StoreReader,
    scan: &Scan,
    send: &mut SendBytes<'_>,
) -> Result<(), StoreError> {
    let types = reader.types(&scan.topic);
    let mut samples = Samples::default();
    for chunk in reader.scan(scan)? {
        let chunk = chunk?;
        let meta = chunk.topic();
        let number = types.iter().position(|it| it.same_type(meta)).unwrap_or_default();
        for sample in chunk.samples()? {
            samples.put(number as u32, meta, &sample);
            if samples.len() >= BATCH_BYTES {
                send(std::mem::take(&mut samples).into_bytes())?;
            }
        }
    }
    if samples.is_empty() { Ok(()) } else { send(samples.into_bytes()) }
}

impl Shared {
    pub(crate) fn apply_moved_marks(&self, moved: &MovedMarks) -> Result<(), StoreError> {
        let _deleting = self.begin_deletion();
        let _rewrite = self.rewrite_lock.foreground();
        let source = TableName::from(moved.source.clone());
        if let Some(entry) = &moved.table {
            entry.register(&self.registry());
            let entry = TableEntry::of(&self.registry().table(&source));
            self.publish(
                |listing| listing.add_tables([entry]),
                |tables| {
                    let catalog = Arc::make_mut(&mut tables.catalog);
                    catalog.databases.entry(source.database.clone()).or_default();
                    catalog.tables.insert(source.clone());
                },
            )?;
        }
        if !moved.has_rollups() {
            return Ok(());
        }
        self.update_marks(|all| {
            let number = unused_number(all);
            let new = Rolled { number, is_topic: moved.table.is_none(), ..Rolled::default() };
            let rolled = all.entry(source).or_insert(new);
            rolled.version += 1;
            for (every, theirs) in &moved.rollups {
                let new = || Marks::unbuilt(Ranges::default());
                let own = rolled.rollups.entry(*every).or_insert_with(new);
                add(&mut own.expired, &theirs.expired);
                add(&mut own.lost, &theirs.lost);
                add(&mut own.uncounted, &theirs.uncounted);
            }
        })
    }

    /// Removes the rows and samples of the move in `old` that this group does not own in `new`: the originals after a move, and
    /// the copies after an aborted one.
    pub(crate) fn purge(
        &self,
        old: &ShardMap,
        new: &ShardMap,
        own: GroupId,
    ) -> Result<(), StoreError> {
        let goes =
            |[from, to, now]: [GroupId; 3]| from != to && now != own && [from, to].contains(&own);
        for (times, from, to) in old.moves() {
            let assignments = [from, to, new.owners.at(*times.start())];
            let [gains, losses] = to.gains_and_losses(from);
            let purging = if assignments[2] == to { losses } else { gains };
            if !purging.contains(&own) {
                continue;
            }
            let _deleting = self.begin_deletion();
            let (tables, mut series) = (self.tables().held(), HashMap::new());
            for name in sharded(&tables) {
                let Some(view) = tables.view(name, &times)? else { continue };
                let owners = owners(&tables, &view, &times, assignments).into_iter();
                let gone: Vec<u32> = owners.filter(|it| goes(it.1)).map(|it| it.0).collect();
                if !gone.is_empty() {
                    series.insert(view.table().id, (view, gone));
                }
            }
            self.purge_rows(&series, &times)?;
            let goes = |_: &TopicMeta, point: &str, _: &[u8]| {
                goes(assignments.map(|assignment| assignment.of_point(point)))
            };
            for topic in self.topics_within(&times)? {
                self.remove_samples(&topic, &times, Some(&goes))?;
            }
        }
        match &old.moving {
            Some(moving) if *moving.times.start() > i64::MIN => {
                self.mark_cut_windows(*moving.times.start())
            }
            _ => Ok(()),
        }
    }

    /// Has the windows around a change of owners built again. They may have been built whole just before the change was decided.
    fn mark_cut_windows(&self, cut: i64) -> Result<(), StoreError> {
        let is_cut = |every: &i64| cut.rem_euclid(*every) != 0;
        if !self.tables().marks.values().any(|rolled| rolled.rollups.keys().any(is_cut)) {
            return Ok(());
        }
        self.update_marks(|all| {
            for rolled in all.values_mut() {
                rolled.version += 1;
                for (_, marks) in rolled.rollups.iter_mut().filter(|(every, _)| is_cut(every)) {
                    add(&mut marks.dirty, &(cut..=cut).into());
                }
            }
        })
    }

    /// Rewrites each file once for all tables.
    fn purge_rows(
        &self,
        series: &HashMap<u32, (TableView, Vec<u32>)>,
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        if series.is_empty() {
            return Ok(());
        }
        let (_rewrite, first, last) =
            (self.rewrite_lock.foreground(), *times.start(), *times.end());
        for (view, series) in series.values() {
            let (table, series) = (&view.table().name, &tags_of(view.all_series(), series));
            self.remove_offloaded(&Removal::Rows { table, series, first, last })?;
        }
        self.flush_rows()?;
        for file in self.row_files().into_iter().filter(|file| file.touches(first, last)) {
            let omit = |table: &tidewire_table::Table| {
                let (_, series) = series.get(&table.id)?;
                Some(OmittedRows::Some(Without { series, times: times.clone() }))
            };
            self.rewrite_row_files(&[file], omit, &|| false)?;
        }
        Ok(())
    }

    /// The topics that may have samples in a time range.
    fn topics_within(&self, times: &RangeInclusive<i64>) -> Result<BTreeSet<String>, StoreError> {
        if self.topic_names().is_empty() {
            return Ok(BTreeSet::new());
        }
        self.sync()?;
        let source = self.state.lock().tables.borrowed.source();
        let reader = StoreReader::open_with(&self.dir, source)?;
        let topics = reader.topics().into_iter().filter(|topic| {
            let extent = topic.first.zip(topic.last);
            extent.is_some_and(|(first, last)| first <= *times.end() && last >= *times.start())
                || reader.require_whole(&topic.meta.name).is_err()
        });
        Ok(topics.map(|topic| topic.meta.name.clone()).collect())
    }
}
