//! The interface that topics and row tables implement.
//!
//! A table has two read paths. SQL reads Arrow batches in any order, with all samples of equal time
//! ([`TableSource::scan`]). InfluxQL and the rollup builder read series in time order, with only
//! the last of a topic's samples of equal time, but with all rows of an event table
//! ([`TableSource::series`]). Both paths dispatch once per batch.
//!
//! Planning does not depend on where the data is: [`TableId`] and [`ScanRequest`] are plain values
//! that can be sent to another node.
//!
//! A *rollup* is a table with aggregates of another for each *window* of time. In a sharded
//! cluster, a *share* is the part of a table that one replica group stores.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, SchemaRef, TimeUnit};
use datafusion::catalog::Session;
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use tidewire_influxql::{Piece, SourceError, Table as SeriesReader, Take};
use tidewire_store::machine::lasting_point;
use tidewire_store::rollups::{Coverage, Windows};
use tidewire_store::{Rollup, StoreError, TableName};

use crate::source::{BatchScan, Extent, ScanRequest, TableId};

/// One topic or row table of one snapshot. Creating it is cheap: it reads nothing until a method is
/// called.
pub(crate) trait TableSource: Send + Sync {
    fn id(&self) -> TableId;

    /// The table's name in SQL.
    fn name(&self) -> &str;

    /// What messages call one of its rows: "sample" or "row".
    fn row_noun(&self) -> &'static str;

    /// The columns that SQL shows. The first one is `time`.
    fn schema(&self) -> SchemaRef;

    /// The columns that a scan can read: those of [`Self::schema`], then hidden ones.
    fn scan_schema(&self) -> SchemaRef {
        self.schema()
    }

    /// The role of the column at this index of [`Self::scan_schema`].
    fn role_at(&self, column: usize) -> ColumnRole;

    /// Whether that column is a tag or a key member, even one that cannot have [`ColumnRole::Key`].
    fn identifies_series(&self, column: usize) -> bool {
        self.role_at(column) == ColumnRole::Tag
    }

    /// Whether it is a topic whose collection points are the names of its writers, and not values
    /// in its samples.
    fn has_points_of_writers(&self) -> bool {
        false
    }

    /// How much of a filter [`Self::scan`] applies.
    ///
    /// IMPORTANT: a filter may become `Exact` only if all releases in a cluster apply it. The
    /// coordinator drops exact filters from the plan that it sends to its peers.
    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown;

    /// Plans a read of Arrow batches. `session` evaluates filters on tags.
    fn scan(&self, session: &dyn Session, request: &ScanRequest) -> Result<Box<dyn BatchScan>>;

    /// Opens it for reading by series, without its rollups. The reader may prefetch `memory` bytes.
    /// `None` if the table is gone.
    fn series(&self, memory: usize) -> Result<Option<Box<dyn SeriesReader + Send>>, StoreError>;

    /// Opens the table for reading by series with its rollups, if it combines the two itself, as a
    /// sharded table does. After `None` the caller has to combine them.
    fn series_with_rollups(&self, _memory: usize) -> Option<Box<dyn SeriesReader + Send>> {
        None
    }

    /// The table's line in `SHOW TABLES`. An exact row count may require reading.
    fn summary(&self) -> Result<TableSummary, StoreError>;

    /// What the index knows of all rows.
    fn extent(&self) -> Extent;

    /// Whether anything was written to the table. A topic can be registered without any sample.
    fn was_written(&self) -> bool {
        true
    }

    /// Where `GROUP BY time(…)` ends if the query sets no end.
    fn end_time(&self, now: i64) -> Option<i64>;

    /// A warning about the rows that were read so far.
    fn warning(&self) -> Option<String> {
        None
    }

    /// The times that each of the table's rollups covers, the one with the longest windows first.
    fn rollups(&self) -> Result<Vec<Coverage>, StoreError>;

    /// The share of each group that may have rows for some filters. Each has rollups of its own.
    /// `None` if the table is not sharded.
    fn shares(&self, _filters: &[Expr]) -> Result<Option<Vec<Arc<dyn TableSource>>>> {
        Ok(None)
    }

    /// Opens the table of a rollup in the same groups as this table. `None` if it is not sharded.
    fn rollup_share(&self, _name: &TableName, _title: &str) -> Option<Arc<dyn TableSource>> {
        None
    }

    /// The windows with rows that `rollup` has not seen, or that are at the time `open` or later.
    fn changed_windows(&self, rollup: &Rollup, open: i64) -> Result<Windows, StoreError>;

    /// The windows of length `every` that have rows within `times`.
    fn windows(&self, every: i64, times: Range<i64>) -> Result<Windows, StoreError>;

    /// How many rows SQL sees in each window, by its start. Empty if both read paths always see the
    /// same rows.
    fn sql_row_counts(
        &self,
        _rollup: &Rollup,
        _times: &Range<i64>,
    ) -> Result<BTreeMap<i64, u64>, StoreError> {
        Ok(BTreeMap::new())
    }
}

impl dyn TableSource + '_ {
    pub fn columns(&self) -> Vec<String> {
        self.schema().fields().iter().map(|field| field.name().clone()).collect()
    }

    pub fn role(&self, column: &str) -> Option<ColumnRole> {
        self.schema().index_of(column).ok().map(|index| self.role_at(index))
    }

    /// The name of the hidden column of arrival numbers, if it is an event table.
    pub fn arrival_column(&self) -> Option<String> {
        let schema = self.scan_schema();
        let last = schema.fields().len().checked_sub(1)?;
        (self.role_at(last) == ColumnRole::Arrival).then(|| schema.field(last).name().clone())
    }

    /// The collection points that a writer would not have again after a restart, and the others.
    /// Both are empty unless the points are those of writers.
    pub fn passing_and_lasting_points(&self) -> Result<(Vec<String>, Vec<String>), StoreError> {
        if !self.has_points_of_writers() {
            return Ok(Default::default());
        }
        let points = self.summary()?.points.unwrap_or_default();
        let points = points.split_whitespace().map(str::to_owned);
        Ok(points.partition(|point| lasting_point(point) != *point))
    }

    /// The names of the columns with this role.
    pub fn columns_with(&self, role: ColumnRole) -> Vec<String> {
        let columns = self.columns().into_iter().enumerate();
        columns.filter(|(index, _)| self.role_at(*index) == role).map(|(_, name)| name).collect()
    }
}

/// Tells whether a time range lies within one window of a query, so that a summary may replace its
/// rows.
pub(crate) type IsInOneWindow<'a> = dyn Fn(&RangeInclusive<i64>) -> bool + 'a;

/// Adapts a consumer of rows to a reader that may offer summaries, by asking for their rows.
pub(super) fn rows_only(take: &mut Take<'_>) -> impl FnMut(usize, Piece<'_>) -> ControlFlow<()> {
    move |series, piece| match piece {
        Piece::Rows(chunk) => take(series, chunk),
        Piece::Summaries(_) => ControlFlow::Break(()),
    }
}

/// What a column holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnRole {
    Time,
    /// A string that identifies the series and is in the index.
    Tag,
    /// Identifies the series, but is stored in the payload. Rollups have it as a tag, from which
    /// its value can be restored.
    Key,
    /// A value that is stored under this name.
    Field,
    /// A value that is decoded or renamed when it is read.
    Derived,
    /// The hidden arrival numbers of an event table.
    Arrival,
}

/// A line of `SHOW TABLES`.
pub(crate) struct TableSummary {
    pub type_name: Option<String>,
    /// The row count, or the damage that prevents counting.
    pub rows: Result<u64, SourceError>,
    pub bytes: Option<u64>,
    /// The first and last time.
    pub times: Option<(i64, i64)>,
    /// A topic's collection points, separated by spaces.
    pub points: Option<String>,
}

/// The type of the `time` column: UTC, whatever the session's time zone.
pub(crate) fn time_type() -> DataType {
    DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into()))
}

/// A value of [`time_type`].
pub(crate) fn time_literal(ns: i64) -> ScalarValue {
    ScalarValue::TimestampNanosecond(Some(ns), Some("UTC".into()))
}
