//! Hides the rows that a replica group receives during a move, until it owns them.
//!
//! In a sharded cluster each series is hashed to a slot, and the shard map says which group owns a
//! slot in which time range. A *move* copies rows to their next owner. Until it ends, these
//! *copies* are in two groups, and a query would count them twice.
//!
//! So the receiving group wraps each table in an [`OwnedTable`]. Its scans read each series only in
//! the time ranges that are not being moved here, and it withholds statistics that include copies.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Range, RangeInclusive};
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

use crate::source::table::{IsInOneWindow, rows_only};
use crate::source::{
    BatchScan, BatchSink, BlockSummary, ColumnRole, Extent, Partition, ScanRequest, SeriesRun,
    TableId, TableSource, TableSummary,
};

/// A first and a last time. Unlike a `RangeInclusive`, it can be part of a `BTreeMap`'s key.
type TimeSpan = (i64, i64);

/// The index of `time` in the schema of every table.
const TIME_COLUMN: usize = 0;

/// The batch size of the scan that counts rows.
const COUNTING_BATCH_ROWS: usize = 8192;

/// A move in which a group gains rows.
pub(crate) struct IncomingMove {
    map: Arc<ShardMap>,
    own_group: GroupId,
    /// The DataFusion session that plans the scans which count rows.
    state: Arc<SessionState>,
}

impl IncomingMove {
    /// Returns `None` if the map has no move in which `own_group` gains rows.
    pub fn of(
        map: Arc<ShardMap>,
        own_group: GroupId,
        state: Arc<SessionState>,
    ) -> Option<Arc<Self>> {
        let gains_rows = map.moves().any(|(_, old, new)| {
            let [gaining_groups, _] = new.gains_and_losses(old);
            gaining_groups.contains(&own_group)
        });
        gains_rows.then(|| Arc::new(Self { map, own_group, state }))
    }

    /// Wraps a table so that it shows no copies. `tables` tells which rollups belong to topics.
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
                (name, is_rollup && source.is_some_and(|source| source.is_topic))
            }
        };
        Arc::new(OwnedTable {
            table,
            table_move: TableMove { copies: self.clone(), name, is_topic },
        })
    }
}

/// The move as it applies to one table.
#[derive(Clone)]
struct TableMove {
    copies: Arc<IncomingMove>,
    name: TableName,
    /// The table has the shard key of a topic, because it is one or is the rollup of one.
    is_topic: bool,
}

impl TableMove {
    /// Groups series by the parts of `times` in which their rows are no copies. `tag_value` takes
    /// an index into `series` and one into `tags`.
    fn group_by_owned_times<'a, S: Copy>(
        &self,
        series: &[S],
        tags: &'a [String],
        tag_value: impl Fn(usize, usize) -> &'a str,
        times: &RangeInclusive<i64>,
    ) -> BTreeMap<Vec<TimeSpan>, Vec<S>> {
        // A shard key reads the tags of a series from an index.
        let mut index = Series::default();
        let mut numbers = Vec::with_capacity(series.len());
        for position in 0..series.len() {
            let values = (0..tags.len()).map(|tag| tag_value(position, tag));
            let tag_set: Vec<_> = tags.iter().map(String::as_str).zip(values).collect();
            numbers.push(index.add(tag_set));
        }

        let mut by_times: BTreeMap<_, Vec<S>> = BTreeMap::new();
        for (series, incoming) in series.iter().zip(self.incoming_times(&index, &numbers)) {
            by_times.entry(subtract(times, &incoming)).or_default().push(*series);
        }
        by_times
    }

    /// For each of some series of `index`, the time ranges that are being moved to this group.
    fn incoming_times(&self, index: &Series, numbers: &[u32]) -> Vec<Vec<RangeInclusive<i64>>> {
        let own_group = self.copies.own_group;
        let mut incoming = vec![Vec::new(); numbers.len()];
        for (times, old, new) in self.copies.map.moves() {
            let mut old_key = old.sharding.key(&self.name, self.is_topic).of(index);
            let mut new_key = new.sharding.key(&self.name, self.is_topic).of(index);
            for (number, ranges) in numbers.iter().zip(&mut incoming) {
                let old_owner = old.owners.of(old_key.slot(*number));
                let new_owner = new.owners.of(new_key.slot(*number));
                if old_owner != own_group && new_owner == own_group {
                    ranges.push(times.clone());
                }
            }
        }
        incoming
    }
}

/// The parts of `times` that lie outside the `hidden` ranges, which ascend.
fn subtract(times: &RangeInclusive<i64>, hidden: &[RangeInclusive<i64>]) -> Vec<TimeSpan> {
    let (mut first, last) = times.clone().into_inner();
    let mut parts = Vec::new();
    for range in hidden {
        if first <= last && first < *range.start() {
            parts.push((first, last.min(range.start() - 1)));
        }
        let Some(after_range) = range.end().checked_add(1) else { return parts };
        first = first.max(after_range);
    }
    if first <= last {
        parts.push((first, last));
    }
    parts
}

/// A table without the copies.
struct OwnedTable {
    table: Arc<dyn TableSource>,
    table_move: TableMove,
}

impl OwnedTable {
    /// Counts the rows by a scan of their times, because the index also counts the copies.
    fn count(&self) -> Result<RowCounter> {
        let request = ScanRequest {
            projection: vec![TIME_COLUMN],
            filters: Vec::new(),
            limit: None,
            max_partitions: 1,
        };
        let scan = self.scan(&*self.table_move.copies.state, &request)?;
        let all_series = Partition::of(&*scan, scan.series().to_vec());
        let mut counter = RowCounter::default();
        scan.read(&all_series, &[TIME_COLUMN], &mut counter)?;
        Ok(counter)
    }
}

impl TableSource for OwnedTable {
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

    fn role_at(&self, column: usize) -> ColumnRole {
        self.table.role_at(column)
    }

    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown {
        self.table.push_down(filter)
    }

    fn scan(&self, session: &dyn Session, request: &ScanRequest) -> Result<Box<dyn BatchScan>> {
        let columns = self.table.columns().into_iter().enumerate();
        let (tag_columns, tag_names) =
            columns.filter(|(column, _)| self.role_at(*column) == ColumnRole::Tag).unzip();
        let scan = self.table.scan(session, request)?;
        Ok(Box::new(OwnedScan {
            scan,
            table_move: self.table_move.clone(),
            tag_columns,
            tag_names,
        }))
    }

    fn series(&self, memory: usize) -> Result<Option<Box<dyn Table + Send>>, StoreError> {
        let Some(table) = self.table.series(memory)? else { return Ok(None) };
        Ok(Some(Box::new(OwnedSeries { table, table_move: self.table_move.clone() })))
    }

    fn summary(&self) -> Result<TableSummary, StoreError> {
        let with_copies = self.table.summary()?;
        let counted = with_copies.rows.and_then(|_| Ok(self.count()?));
        let times = counted.as_ref().ok().and_then(|counter| counter.times);
        Ok(TableSummary {
            rows: counted.map(|counter| counter.rows),
            bytes: None,
            times,
            ..with_copies
        })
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

    /// No window that touches the move may be read in place of its rows. Even one that begins
    /// before the move may have been rebuilt with copies.
    fn rollups(&self) -> Result<Vec<Coverage>, StoreError> {
        let mut rollups = self.table.rollups()?;
        for (times, ..) in self.table_move.copies.map.moves() {
            let moving = Ranges::from(times);
            for rollup in &mut rollups {
                rollup.clean = rollup.clean.minus(&moving.outward(rollup.every));
            }
        }
        Ok(rollups)
    }

    fn changed_windows(&self, rollup: &Rollup, open: i64) -> Result<Windows, StoreError> {
        self.table.changed_windows(rollup, open)
    }

    fn windows(&self, every: i64, times: Range<i64>) -> Result<Windows, StoreError> {
        self.table.windows(every, times)
    }
}

/// A sink that counts rows, and finds their first and last time.
#[derive(Default)]
struct RowCounter {
    rows: u64,
    times: Option<(i64, i64)>,
}

impl BatchSink for RowCounter {
    fn batch_rows(&self) -> usize {
        COUNTING_BATCH_ROWS
    }

    fn send(&mut self, batch: RecordBatch, _: &[SeriesRun], _: &[ArrayRef]) -> Result<bool> {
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

/// The SQL scan of an [`OwnedTable`].
struct OwnedScan {
    scan: Box<dyn BatchScan>,
    table_move: TableMove,
    tag_columns: Vec<usize>,
    tag_names: Vec<String>,
}

impl OwnedScan {
    /// Splits a partition into smaller ones that have all its rows except the copies.
    fn owned_parts(&self, partition: &Partition) -> Vec<Partition> {
        let Partition { ref series, ref times, is_ordered } = *partition;
        let tag_arrays: Vec<ArrayRef> =
            self.tag_columns.iter().map(|column| self.scan.tag(*column, series)).collect();
        let tag_value = |position, tag: usize| {
            let values = &tag_arrays[tag];
            if values.is_null(position) { "" } else { values.as_string::<i32>().value(position) }
        };
        let by_times =
            self.table_move.group_by_owned_times(series, &self.tag_names, tag_value, times);

        let mut parts = Vec::new();
        for (spans, series) in by_times {
            for (first, last) in spans {
                parts.push(Partition { series: series.clone(), times: first..=last, is_ordered });
            }
        }
        parts
    }
}

impl BatchScan for OwnedScan {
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
        for part in self.owned_parts(partition) {
            self.scan.summaries(&part, columns, visit);
        }
    }

    fn read(
        &self,
        partition: &Partition,
        columns: &[usize],
        sink: &mut dyn BatchSink,
    ) -> Result<()> {
        self.owned_parts(partition).iter().try_for_each(|part| self.scan.read(part, columns, sink))
    }
}

/// Reads an [`OwnedTable`] by series, for InfluxQL.
struct OwnedSeries {
    table: Box<dyn Table + Send>,
    table_move: TableMove,
}

impl OwnedSeries {
    /// Reads series by series. Summaries may replace rows if `is_in_one_window` is given.
    fn read(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: Option<&IsInOneWindow<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let tags = self.table.tags();
        let tag_value = |position: usize, tag| self.table.tag(scan.series[position], tag);
        let by_times =
            self.table_move.group_by_owned_times(scan.series, tags, tag_value, &scan.times);

        for (mut spans, members) in by_times {
            if scan.newest_first {
                spans.reverse();
            }
            for series in members {
                for &(first, last) in &spans {
                    let part = Scan { series: &[series], times: first..=last, ..scan.clone() };
                    let is_done = self.read_part(&part, is_in_one_window, take)?;
                    if is_done {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Reads one time span of one series. Returns whether the consumer is done with the series.
    fn read_part(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: Option<&IsInOneWindow<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<bool, SourceError> {
        let mut is_done = false;
        let mut take = |series, piece: Piece<'_>| {
            let flow = take(series, piece);
            // After summaries, `Break` only asks for their rows.
            is_done |= flow.is_break() && matches!(piece, Piece::Rows(_));
            flow
        };
        match is_in_one_window {
            Some(is_in_one_window) => self.table.scan_summed(scan, is_in_one_window, &mut take)?,
            None => self.table.scan(scan, &mut |series, chunk| take(series, Piece::Rows(chunk)))?,
        }
        Ok(is_done)
    }
}

impl Table for OwnedSeries {
    fn tags(&self) -> &[String] {
        self.table.tags()
    }

    fn fields(&self) -> &[Field] {
        self.table.fields()
    }

    fn prepare(&self, times: &RangeInclusive<i64>) -> Result<(), SourceError> {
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
        self.read(scan, None, &mut rows_only(take))
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.read(scan, Some(is_in_one_window), take)
    }
}
