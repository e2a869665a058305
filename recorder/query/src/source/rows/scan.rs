//! Scans a row table into Arrow batches, series by series.
//!
//! [`RowScan`] is the plan: a view of the table, and the series that pass the filters. A
//! [`RowPartitionReader`] reads some of these series. The store hands it *pieces*, which are either
//! rows of one series, or the statistics of a block, by which it may skip or summarise the block.

use std::fmt;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::ArrayRef;
use datafusion::catalog::Session;
use datafusion::error::{DataFusionError, Result};
use tidewire_store::{Piece, TableView, Value, Want};
use tidewire_table::part::ColumnStats;

use super::batch::RowBatchBuilder;
use super::filters::{PushedFilter, may_hold, select_series, tag_values};
use super::schema::{RowColumn, RowSchema};
use crate::source::{
    BatchScan, BatchSink, BlockSummary, ColumnSummary, Diagnostics, Extent, IndexFilter, Partition,
    ScanRequest, SeriesRun, ValueBound,
};

/// A batch has a cell for each row and column, NULL or not, so that of a very wide table has fewer
/// rows.
const MAX_BATCH_CELLS: usize = 1 << 22;

/// The most series in one request to the store. Between requests a scan can stop.
const MAX_SERIES_PER_READ: usize = 1 << 10;

/// Applies filters on time and tags exactly, and skips blocks by their statistics.
pub(super) struct RowScan {
    view: TableView,
    layout: Arc<RowSchema>,
    filter: IndexFilter,
    series: Vec<u32>,
    bounds: Vec<ValueBound>,
    limit: Option<usize>,
    is_filtered: bool,
    diagnostics: Arc<Diagnostics>,
    /// The table's slot for a warning about values that a column could not show.
    warning: Arc<OnceLock<String>>,
}

impl RowScan {
    /// `open` returns a view of the table for a time range.
    pub(super) fn new(
        layout: &Arc<RowSchema>,
        open: &dyn Fn(&RangeInclusive<i64>) -> Result<TableView>,
        session: &dyn Session,
        request: &ScanRequest,
        diagnostics: Arc<Diagnostics>,
        warning: Arc<OnceLock<String>>,
    ) -> Result<Self> {
        let mut filter = IndexFilter::default();
        let mut tag_filters = Vec::new();
        let mut bounds = Vec::new();
        for expr in &request.filters {
            match PushedFilter::of(layout, expr) {
                Some(PushedFilter::Times(times)) => filter = filter.and(times),
                Some(PushedFilter::Series) => tag_filters.push(expr),
                Some(PushedFilter::Bounds(more)) => bounds.extend(more),
                None => {}
            }
        }

        let view = open(&filter.times())?;
        let series = select_series(&view, layout, session, &filter.times(), &tag_filters)?;
        Ok(Self {
            layout: layout.clone(),
            is_filtered: !(filter.is_everything() && tag_filters.is_empty() && bounds.is_empty()),
            limit: request.limit,
            view,
            filter,
            series,
            bounds,
            diagnostics,
            warning,
        })
    }

    /// Converts a piece that has statistics. For each of `columns`, `inputs` has the index of its
    /// statistics in the piece, if it has any.
    fn summary(
        &self,
        columns: &[usize],
        inputs: &[Option<usize>],
        series: u32,
        piece: &Piece<'_>,
    ) -> BlockSummary {
        // Such a piece has only the first and the last time of its block.
        let first = piece.times[0];
        let last = piece.times[1];
        let rows = piece.rows.len() as u64;
        let summaries =
            columns.iter().zip(inputs).map(|(&column, &input)| match self.layout.sources[column] {
                RowColumn::Time => Some(ColumnSummary::of_times(rows, first, last)),
                _ => piece.known?.get(input?).map(field_summary),
            });
        BlockSummary { series, first, last, rows, columns: summaries.collect() }
    }

    /// A builder for these columns, and the view's indices of those that are fields.
    fn builder(&self, columns: &[usize], max_rows: usize) -> Result<(RowBatchBuilder, Vec<usize>)> {
        let schema = Arc::new(self.layout.scan_schema.project(columns)?);
        let sources: Vec<_> =
            columns.iter().map(|column| self.layout.sources[*column].clone()).collect();
        RowBatchBuilder::new(&self.view, schema, &sources, max_rows)
    }

    /// The bounds of the fields that are read, each with its index in `fields`.
    fn bounds(&self, fields: &[usize]) -> Vec<(usize, &ValueBound)> {
        let input_of = |bound: &ValueBound| {
            fields.iter().position(|index| {
                self.view.fields().get(*index).is_some_and(|field| *field.name == *bound.column)
            })
        };
        self.bounds.iter().filter_map(|bound| Some((input_of(bound)?, bound))).collect()
    }
}

impl BatchScan for RowScan {
    fn name(&self) -> &'static str {
        "RowScan"
    }

    fn explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " series={} of {}", self.series.len(), self.view.all_series().len())?;
        self.filter.explain(&self.bounds, f)
    }

    fn series(&self) -> &[u32] {
        &self.series
    }

    fn tag(&self, column: usize, series: &[u32]) -> ArrayRef {
        tag_values(&self.view, self.layout.sources.get(column), series)
    }

    fn can_order(&self) -> bool {
        true
    }

    fn times(&self) -> (i64, i64) {
        self.filter.times().into_inner()
    }

    fn extent(&self) -> Option<Extent> {
        (!self.is_filtered).then(|| Extent::of(&self.view))
    }

    /// Assumes that the rows of each file are spread evenly over its time and over all series.
    fn estimate(&self) -> Vec<(i64, i64, u64)> {
        let (start, end) = self.times();
        let series_count = self.view.all_series().len().max(1) as u64;
        let length = |first: i64, last: i64| (i128::from(last) - i128::from(first) + 1) as f64;

        let mut estimates = Vec::new();
        for (first, last, rows) in self.view.layer_extents() {
            let from = first.max(start);
            let to = last.min(end);
            let time_fraction = length(from, to) / length(first, last);
            let selected_rows = rows * self.series.len() as u64 / series_count;
            if from <= to {
                estimates.push((from, to, (selected_rows as f64 * time_fraction) as u64));
            }
        }
        estimates
    }

    fn summaries(
        &self,
        partition: &Partition,
        columns: &[usize],
        visit: &mut dyn FnMut(&BlockSummary) -> bool,
    ) {
        let Ok((batch, fields)) = self.builder(columns, 0) else { return };
        let inputs = batch.statistics_inputs();
        let want = Want { times: partition.times.clone(), ..Want::new(&partition.series, &fields) };
        self.view.read_statistics(&want, &mut |series, piece| {
            visit(&self.summary(columns, &inputs, series, piece));
        });
    }

    fn read(
        &self,
        partition: &Partition,
        columns: &[usize],
        sink: &mut dyn BatchSink,
    ) -> Result<()> {
        let batch_rows = sink.batch_rows().min(MAX_BATCH_CELLS.div_ceil(columns.len().max(1)));
        let (batch, fields) = self.builder(columns, batch_rows)?;
        let mut reader = RowPartitionReader {
            scan: self,
            columns,
            statistics_inputs: batch.statistics_inputs(),
            bounds: self.bounds(&fields),
            takes_summaries: sink.takes_summaries(),
            sink,
            batch,
            runs: Vec::new(),
            rows_left: self.limit.unwrap_or(usize::MAX),
            failure: None,
        };
        reader.read(partition, &fields)?;
        reader.finish()
    }
}

/// Reads one partition of a [`RowScan`] into a sink.
struct RowPartitionReader<'a> {
    scan: &'a RowScan,
    columns: &'a [usize],
    /// For each column, the index of its statistics in a piece, if it has any.
    statistics_inputs: Vec<Option<usize>>,
    /// Each bound, with the index of its field's statistics in a piece.
    bounds: Vec<(usize, &'a ValueBound)>,
    takes_summaries: bool,
    sink: &'a mut dyn BatchSink,
    batch: RowBatchBuilder,
    /// The runs of the current batch.
    runs: Vec<SeriesRun>,
    /// The rest of the limit. It is set to 0 when the sink fails or wants no more.
    rows_left: usize,
    /// An error waits here, since the store's callback cannot return one.
    failure: Option<DataFusionError>,
}

impl RowPartitionReader<'_> {
    fn read(&mut self, partition: &Partition, fields: &[usize]) -> Result<()> {
        let scan = self.scan;
        let wants_statistics = self.takes_summaries || !self.bounds.is_empty();
        let mut unread = &partition.series[..];
        // Start with few series, so that a limit opens no more than it needs.
        let mut series_per_read = 1;
        while !unread.is_empty() && self.rows_left > 0 && !self.sink.is_closed() {
            let (series, later) = unread.split_at(unread.len().min(series_per_read));
            let want = Want {
                times: partition.times.clone(),
                // This lets the store offer statistics for any time range.
                together: wants_statistics.then_some(&|_| true),
                ..Want::new(series, fields)
            };
            let mut take = |series: u32, piece: &Piece<'_>| match piece.known {
                Some(statistics) => self.take_statistics(series, piece, statistics),
                None => self.take_rows(series, piece),
            };
            let mut report_damage = |error| scan.diagnostics.report_read_error(error);
            scan.view.read_past_damage(&want, &mut take, &mut report_damage);
            if let Some(error) = self.failure.take() {
                return Err(error);
            }

            unread = later;
            series_per_read = (2 * series_per_read).min(MAX_SERIES_PER_READ);
        }
        Ok(())
    }

    /// Tells the store whether the rows of a block are needed.
    fn take_statistics(
        &mut self,
        series: u32,
        piece: &Piece<'_>,
        statistics: &[ColumnStats<'_>],
    ) -> ControlFlow<()> {
        const SKIP_BLOCK: ControlFlow<()> = ControlFlow::Continue(());
        const READ_ROWS: ControlFlow<()> = ControlFlow::Break(());

        let may_pass =
            self.bounds.iter().all(|(input, bound)| may_hold(bound, &statistics[*input]));
        if !may_pass || self.rows_left == 0 {
            return SKIP_BLOCK;
        }
        if !self.takes_summaries {
            return READ_ROWS;
        }
        let summary = self.scan.summary(self.columns, &self.statistics_inputs, series, piece);
        match self.sink.offer(&summary) {
            Ok(true) => SKIP_BLOCK,
            Ok(false) => READ_ROWS,
            Err(error) => {
                self.fail(error);
                SKIP_BLOCK
            }
        }
    }

    /// Appends the rows of a piece, and sends the batches that they fill. `Break` ends the series.
    fn take_rows(&mut self, series: u32, piece: &Piece<'_>) -> ControlFlow<()> {
        let mut next_row = 0;
        while next_row < piece.times.len() && self.rows_left > 0 {
            let appended =
                self.batch.push(&self.scan.view, series, piece, next_row, self.rows_left);
            next_row += appended;
            self.rows_left -= appended;
            SeriesRun::close(&mut self.runs, series, self.batch.rows());

            // A batch that takes no row is full of long strings.
            if appended == 0 || self.batch.is_full() {
                match self.send() {
                    Ok(true) => {}
                    Ok(false) => self.rows_left = 0,
                    Err(error) => self.fail(error),
                }
                self.runs.clear();
            }
        }
        if self.rows_left > 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    /// Sends the current batch. Returns whether the sink wants more.
    fn send(&mut self) -> Result<bool> {
        self.sink.send(self.batch.finish()?, &self.runs, &[])
    }

    fn fail(&mut self, error: DataFusionError) {
        self.failure = Some(error);
        self.rows_left = 0;
    }

    fn finish(mut self) -> Result<()> {
        if let Some(warning) = self.batch.warning() {
            self.scan.warning.get_or_init(|| warning);
        }
        if !self.batch.is_empty() {
            self.send()?;
        }
        self.scan.diagnostics.check()
    }
}

fn field_summary(field: &ColumnStats<'_>) -> ColumnSummary {
    let ColumnStats { count, sum, .. } = *field;
    match field.least.zip(field.most) {
        Some((Value::Float(min), Value::Float(max))) => {
            ColumnSummary::of_floats(count, min, max, sum)
        }
        Some((Value::Integer(min), Value::Integer(max))) => {
            ColumnSummary::of_integers(count, min.into(), max.into(), sum)
        }
        Some((Value::Unsigned(min), Value::Unsigned(max))) => {
            ColumnSummary::of_integers(count, min.into(), max.into(), sum)
        }
        _ => ColumnSummary { count, ..ColumnSummary::default() },
    }
}
