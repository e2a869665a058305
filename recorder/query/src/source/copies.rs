//! Hides the rows that a group receives during a move, until it owns them.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{SchemaRef, TimestampNanosecondType};
use datafusion::catalog::Session;
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use tidewire_influxql::{Field, Piece, Scan, SourceError, Table, Take, TakePiece};
use tidewire_store::replication::shards::{GroupId, INTERNAL_DATABASE, ShardMap};
use tidewire_store::rollups::{Coverage, Ranges, Windows};
use tidewire_store::{DATABASE, Rollup, Series, StoreError, TableName, Tables};

use crate::source::table::Together;
use crate::source::{
    BatchScan, BatchSink, BlockSummary, Extent, Partition, Role, Run, ScanRequest, TableId,
    TableSource, TableSummary,
};

type Times = RangeInclusive<i64>;

/// A move in which a group gains rows.
pub(crate) struct Copies {
    map: Arc<ShardMap>,
    own: GroupId,
    /// For counting rows.
    state: Arc<SessionState>,
}

impl Copies {
    /// `None` if the group gains none.
    pub fn of(map: Arc<ShardMap>, own: GroupId, state: Arc<SessionState>) -> Option<Arc<Self>> {
        let gains = map.moves().any(|(_, from, to)| to.gains_and_losses(from)[0].contains(&own));
        gains.then(|| Arc::new(Self { map, own, state }))
    }

    /// A table of `tables` without the copies.
    pub fn hide(
        self: &Arc<Self>,
        table: Arc<dyn TableSource>,
        tables: &Tables,
    ) -> Arc<dyn TableSource> {
        let (name, is_topic) = match table.id() {
            TableId::Topic(name) => (TableName::new(name), true),
            TableId::Rows(name) if name.database == INTERNAL_DATABASE => return table,
            TableId::Rows(name) => {
                let source = tables.marks().get(&TableName::new(&name.name));
                let is_rollup = name.database == DATABASE && Rollup::is_one(&name);
                (name, is_rollup && source.is_some_and(|it| it.is_topic))
            }
        };
        Arc::new(OwnRows { table, key: Key { copies: self.clone(), name, is_topic } })
    }
}

/// The move of one table.
#[derive(Clone)]
struct Key {
    copies: Arc<Copies>,
    name: TableName,
    is_topic: bool,
}

impl Key {
    /// Groups series by the parts of a time range in which they are no copies. `value` has their values of the tags.
    fn visible<'a, S: Copy>(
        &self,
        series: &[S],
        tags: &'a [String],
        value: impl Fn(usize, usize) -> &'a str,
        times: &Times,
    ) -> BTreeMap<Vec<(i64, i64)>, Vec<S>> {
        let (Copies { map, own, .. }, mut index) = (&*self.copies, Series::default());
        let tags_of = |at| {
            tags.iter().enumerate().map(|(tag, name)| (&**name, value(at, tag))).collect::<Vec<_>>()
        };
        let numbers: Vec<u32> = (0..series.len()).map(|at| index.add(tags_of(at))).collect();
        let mut hidden = vec![Vec::new(); series.len()];
        for (times, from, to) in map.moves() {
            let mut keys =
                [from, to].map(|it| (it, it.sharding.key(&self.name, self.is_topic).of(&index)));
            for (number, hidden) in numbers.iter().zip(&mut hidden) {
                let [from, to] = keys.each_mut().map(|(it, key)| it.owners.of(key.slot(*number)));
                hidden.extend((from != *own && to == *own).then(|| times.clone()));
            }
        }
        let mut groups: BTreeMap<_, Vec<S>> = BTreeMap::new();
        for (series, hidden) in series.iter().zip(hidden) {
            groups.entry(without(times, &hidden)).or_default().push(*series);
        }
        groups
    }
}

/// The parts of a range outside of some others, which ascend.
fn without(times: &Times, hidden: &[Times]) -> Vec<(i64, i64)> {
    let (mut parts, mut from) = (Vec::new(), Some(*times.start()));
    for hidden in hidden {
        parts.extend(from.zip(hidden.start().checked_sub(1)));
        from = from.zip(hidden.end().checked_add(1)).map(|(from, next)| from.max(next));
    }
    parts.extend(from.zip(Some(i64::MAX)));
    let parts = parts.into_iter().map(|(first, last)| (first, last.min(*times.end())));
    parts.filter(|(first, last)| first <= last).collect()
}

struct OwnRows {
    table: Arc<dyn TableSource>,
    key: Key,
}

impl OwnRows {
    /// Reads all times, as the index also counts the copies.
    fn count(&self) -> Result<Counter> {
        let request = ScanRequest {
            projection: vec![0],
            filters: Vec::new(),
            limit: None,
            max_partitions: 1,
        };
        let (scan, mut counter) =
            (self.scan(&*self.key.copies.state, &request)?, Counter::default());
        scan.read(&Partition::of(&*scan, scan.series().to_vec()), &[0], &mut counter)?;
        Ok(counter)
    }
}

impl TableSource for OwnRows {
    fn id(&self) -> TableId {
        self.table.id()
    }

    fn name(&self) -> &str {
        self.table.name()
    }

    fn row_noun(&self) -> &'static str {
        self.table.row_noun()
    }

    fn schema(&self) -> SchemaRef {
        self.table.schema()
    }

    fn scan_schema(&self) -> SchemaRef {
        self.table.scan_schema()
    }

    fn role_at(&self, column: usize) -> Role {
        self.table.role_at(column)
    }

    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown {
        self.table.push_down(filter)
    }

    fn scan(&self, session: &dyn Session, request: &ScanRequest) -> Result<Box<dyn BatchScan>> {
        let columns = self.table.columns().into_iter().enumerate();
        let (columns, tags) = columns.filter(|(at, _)| self.role_at(*at) == Role::Tag).unzip();
        let scan = self.table.scan(session, request)?;
        Ok(Box::new(OwnScan { scan, key: self.key.clone(), columns, tags }))
    }

    fn series(&self, memory: usize) -> Result<Option<Box<dyn Table + Send>>, StoreError> {
        let own = |table| Box::new(OwnSeries { table, key: self.key.clone() }) as _;
        Ok(self.table.series(memory)?.map(own))
    }

    fn summary(&self) -> Result<TableSummary, StoreError> {
        let all = self.table.summary()?;
        let counted = all.rows.and_then(|_| Ok(self.count()?));
        let times = counted.as_ref().ok().and_then(|it| it.times);
        Ok(TableSummary { rows: counted.map(|it| it.rows), bytes: None, times, ..all })
    }

    fn extent(&self) -> Extent {
        Extent { rows: None, ..self.table.extent() }
    }

    fn was_written(&self) -> bool {
        self.table.was_written()
    }

    fn end_time(&self, now: i64) -> Option<i64> {
        self.table.end_time(now)
    }

    fn warning(&self) -> Option<String> {
        self.table.warning()
    }

    /// A window that begins before the move may have been rebuilt with copies.
    fn rollups(&self) -> Result<Vec<Coverage>, StoreError> {
        let mut all = self.table.rollups()?;
        for (times, ..) in self.key.copies.map.moves() {
            let moving = Ranges::from(times);
            all.iter_mut().for_each(|it| it.clean = it.clean.minus(&moving.outward(it.every)));
        }
        Ok(all)
    }

    fn changed_windows(&self, rollup: &Rollup, open: i64) -> Result<Windows, StoreError> {
        self.table.changed_windows(rollup, open)
    }

    fn windows(&self, every: i64, times: Range<i64>) -> Result<Windows, StoreError> {
        self.table.windows(every, times)
    }
}

#[derive(Default)]
struct Counter {
    rows: u64,
    times: Option<(i64, i64)>,
}

impl BatchSink for Counter {
    fn batch_rows(&self) -> usize {
        8192
    }

    fn send(&mut self, batch: RecordBatch, _: &[Run], _: &[ArrayRef]) -> Result<bool> {
        let times = batch.column(0).as_primitive::<TimestampNanosecondType>().values().iter();
        self.rows += batch.num_rows() as u64;
        self.times = times.map(|time| (*time, *time)).chain(self.times).reduce(Extent::span);
        Ok(true)
    }

    fn is_closed(&self) -> bool {
        false
    }

    fn takes_summaries(&self) -> bool {
        true
    }

    fn offer(&mut self, block: &BlockSummary) -> Result<bool> {
        self.rows += block.rows;
        self.times = self.times.into_iter().chain([(block.first, block.last)]).reduce(Extent::span);
        Ok(true)
    }
}

struct OwnScan {
    scan: Box<dyn BatchScan>,
    key: Key,
    /// The columns of the tags, and their names.
    columns: Vec<usize>,
    tags: Vec<String>,
}

impl OwnScan {
    fn split(&self, partition: &Partition) -> Vec<Partition> {
        let Partition { series, times, is_ordered } = partition;
        let arrays: Vec<ArrayRef> =
            self.columns.iter().map(|it| self.scan.tag(*it, series)).collect();
        let value = |at, tag: usize| {
            if arrays[tag].is_null(at) { "" } else { arrays[tag].as_string::<i32>().value(at) }
        };
        let groups = self.key.visible(series, &self.tags, value, times).into_iter();
        let parts = groups.flat_map(|(times, series)| {
            let is_ordered = *is_ordered;
            let part = move |(first, last)| Partition {
                series: series.clone(),
                times: first..=last,
                is_ordered,
            };
            times.into_iter().map(part)
        });
        parts.collect()
    }
}

impl BatchScan for OwnScan {
    fn name(&self) -> &'static str {
        self.scan.name()
    }

    fn explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.scan.explain(f)
    }

    fn series(&self) -> &[u32] {
        self.scan.series()
    }

    fn tag(&self, column: usize, series: &[u32]) -> ArrayRef {
        self.scan.tag(column, series)
    }

    fn times(&self) -> (i64, i64) {
        self.scan.times()
    }

    fn extent(&self) -> Option<Extent> {
        None
    }

    fn estimate(&self) -> Vec<(i64, i64, u64)> {
        self.scan.estimate()
    }

    fn can_order(&self) -> bool {
        false
    }

    fn summaries(
        &self,
        partition: &Partition,
        columns: &[usize],
        visit: &mut dyn FnMut(&BlockSummary) -> bool,
    ) {
        self.split(partition).iter().for_each(|part| self.scan.summaries(part, columns, visit));
    }

    fn read(
        &self,
        partition: &Partition,
        columns: &[usize],
        sink: &mut dyn BatchSink,
    ) -> Result<()> {
        self.split(partition).iter().try_for_each(|part| self.scan.read(part, columns, sink))
    }
}

struct OwnSeries {
    table: Box<dyn Table + Send>,
    key: Key,
}

impl OwnSeries {
    fn read(
        &self,
        scan: &Scan<'_>,
        together: Option<&Together<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let value = |at: usize, tag| self.table.tag(scan.series[at], tag);
        for (mut parts, all) in self.key.visible(scan.series, self.table.tags(), value, &scan.times)
        {
            if scan.newest_first {
                parts.reverse();
            }
            for series in all.chunks(1) {
                for (first, last) in &parts {
                    let (scan, mut is_done) =
                        (Scan { series, times: *first..=*last, ..scan.clone() }, false);
                    let mut take = |series, piece: Piece<'_>| {
                        let flow = take(series, piece);
                        is_done |= flow.is_break() && matches!(piece, Piece::Rows(_));
                        flow
                    };
                    match together {
                        Some(together) => self.table.scan_summed(&scan, together, &mut take)?,
                        None => {
                            self.table.scan(&scan, &mut |it, chunk| take(it, Piece::Rows(chunk)))?
                        }
                    }
                    if is_done {
                        break;
                    }
                }
            }
        }
        Ok(())
    }
}

impl Table for OwnSeries {
    fn tags(&self) -> &[String] {
        self.table.tags()
    }

    fn fields(&self) -> &[Field] {
        self.table.fields()
    }

    fn prepare(&self, times: &Times) -> Result<(), SourceError> {
        self.table.prepare(times)
    }

    fn series(&self) -> usize {
        self.table.series()
    }

    fn alive(&self) -> Vec<usize> {
        self.table.alive()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        self.table.tag(series, tag)
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        self.read(scan, None, &mut |series, piece| match piece {
            Piece::Rows(chunk) => take(series, chunk),
            Piece::Summaries(_) => ControlFlow::Break(()),
        })
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        together: &Together<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.read(scan, Some(together), take)
    }
}
