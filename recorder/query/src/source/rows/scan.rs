//! Scans a row table into Arrow batches, series by series.

use std::fmt;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::catalog::Session;
use datafusion::error::Result;
use datafusion::logical_expr::expr::InList;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use tidewire_store::{Piece, TableView, Value, Want};
use tidewire_table::Series;
use tidewire_table::part::ColumnStats;

use super::batch::RowBatchBuilder;
use super::schema::{ColumnSource, RowSchema};
use crate::source::{
    BatchScan, BatchSink, BlockSummary, Bound, ColumnSummary, Diagnostics, Extent, Filter,
    Partition, Run, ScanRequest, depends_only_on, matching_rows,
};

/// So few series are read without checking first that they have rows in the range, which takes a pass over all series.
const MAX_NAMED_SERIES: usize = 16;

/// A batch has a cell for each row and column, NULL or not, so that of a very wide table has fewer rows.
const MAX_BATCH_CELLS: usize = 1 << 22;

/// How a scan applies a filter.
pub(super) enum Pushed {
    /// As a time range.
    Times(Filter),
    /// It depends on tags alone, and selects series.
    Series,
    /// As ranges of fields, which can rule out blocks.
    Bounds(Vec<Bound>),
}

impl Pushed {
    pub(super) fn of(layout: &RowSchema, expr: &Expr) -> Option<Self> {
        if let Some(filter) = Filter::exact(expr).filter(|filter| filter.points.is_none()) {
            return Some(Self::Times(filter));
        }
        if depends_only_on(expr, |column| {
            matches!(layout.source(column), Some(ColumnSource::Tag(_)))
        }) {
            return Some(Self::Series);
        }
        let of_field = |bound: Bound| match layout.source(&bound.column)? {
            ColumnSource::Field(name) => Some(Bound { column: name.to_string(), ..bound }),
            _ => None,
        };
        let bounds: Vec<Bound> = Bound::of(expr).into_iter().filter_map(of_field).collect();
        (!bounds.is_empty()).then_some(Self::Bounds(bounds))
    }
}

/// Applies filters on time and tags exactly, and skips blocks by their statistics.
pub(super) struct RowScan {
    view: TableView,
    layout: Arc<RowSchema>,
    filter: Filter,
    series: Vec<u32>,
    bounds: Vec<Bound>,
    limit: Option<usize>,
    is_filtered: bool,
    diagnostics: Arc<Diagnostics>,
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
        let (mut filter, mut on_tags, mut bounds) = (Filter::default(), Vec::new(), Vec::new());
        for expr in &request.filters {
            match Pushed::of(layout, expr) {
                Some(Pushed::Times(times)) => filter = filter.and(times),
                Some(Pushed::Series) => on_tags.push(expr),
                Some(Pushed::Bounds(more)) => bounds.extend(more),
                None => {}
            }
        }
        let view = open(&filter.times())?;
        let all = view.all_series();
        let named = on_tags.iter().find_map(|expr| few_named_series(all, layout, expr));
        let mut series = named.unwrap_or_else(|| view.series_in(&filter.times()));
        for expr in &on_tags {
            let values = |column: &str| tag_values(&view, layout.source(column), &series);
            series =
                matching_rows(session, expr, values)?.into_iter().map(|row| series[row]).collect();
        }
        // In file order each block is opened once.
        all.sort(&mut series);
        Ok(Self {
            layout: layout.clone(),
            is_filtered: !(filter.is_everything() && on_tags.is_empty() && bounds.is_empty()),
            limit: request.limit,
            view,
            filter,
            series,
            bounds,
            diagnostics,
            warning,
        })
    }

    /// `places` has the index of each column's statistics in the piece, if it has any.
    fn summary(
        &self,
        columns: &[usize],
        places: &[Option<usize>],
        series: u32,
        piece: &Piece<'_>,
    ) -> BlockSummary {
        let (first, last, rows) = (piece.times[0], piece.times[1], piece.rows.len() as u64);
        let column = |(at, place): (&usize, &Option<usize>)| match self.layout.sources[*at] {
            ColumnSource::Time => Some(ColumnSummary::of_times(rows, first, last)),
            _ => piece.known?.get((*place)?).map(field_summary),
        };
        BlockSummary {
            series,
            first,
            last,
            rows,
            columns: columns.iter().zip(places).map(column).collect(),
        }
    }

    /// A builder for these columns, and the view's indices of those that are fields.
    fn builder(&self, columns: &[usize], rows: usize) -> Result<(RowBatchBuilder, Vec<usize>)> {
        let schema = Arc::new(self.layout.scan_schema.project(columns)?);
        let sources: Vec<_> = columns.iter().map(|at| self.layout.sources[*at].clone()).collect();
        let mut fields = Vec::new();
        Ok((RowBatchBuilder::new(&self.view, schema, &sources, &mut fields, rows)?, fields))
    }

    /// The bounds of the fields that are read, each with its index in `fields`.
    fn bounds(&self, fields: &[usize]) -> Vec<(usize, &Bound)> {
        let index = |bound: &Bound| {
            fields.iter().position(|at| {
                self.view.fields().get(*at).is_some_and(|it| *it.name == *bound.column)
            })
        };
        self.bounds.iter().filter_map(|bound| Some((index(bound)?, bound))).collect()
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

    fn estimate(&self) -> Vec<(i64, i64, u64)> {
        let ((start, end), all) = (self.times(), self.view.all_series().len().max(1) as u64);
        let selected = |(first, last, rows): (i64, i64, u64)| {
            let (from, to) = (first.max(start), last.min(end));
            let share = (i128::from(to) - i128::from(from) + 1) as f64
                / (i128::from(last) - i128::from(first) + 1) as f64;
            let rows = (rows * self.series.len() as u64 / all) as f64 * share;
            (from <= to).then_some((from, to, rows as u64))
        };
        self.view.layer_extents().into_iter().filter_map(selected).collect()
    }

    fn summaries(
        &self,
        partition: &Partition,
        columns: &[usize],
        visit: &mut dyn FnMut(&BlockSummary) -> bool,
    ) {
        let Ok((batch, fields)) = self.builder(columns, 0) else { return };
        let places = batch.places();
        let want = Want { times: partition.times.clone(), ..Want::new(&partition.series, &fields) };
        self.view.read_statistics(&want, &mut |series, piece| {
            visit(&self.summary(columns, &places, series, piece));
        });
    }

    fn read(
        &self,
        partition: &Partition,
        columns: &[usize],
        sink: &mut dyn BatchSink,
    ) -> Result<()> {
        let series = &partition.series;
        let batch_rows = sink.batch_rows().min(MAX_BATCH_CELLS.div_ceil(columns.len().max(1)));
        let (mut batch, fields) = self.builder(columns, batch_rows)?;
        let places = batch.places();
        let (bounds, takes_summaries) = (self.bounds(&fields), sink.takes_summaries());
        let (mut left, mut runs) = (self.limit.unwrap_or(usize::MAX), Vec::new());
        // Start with few series, so that a limit opens no more than it needs.
        let (mut at, mut some) = (0, 1);
        while at < series.len() && left > 0 && !sink.is_closed() {
            let end = series.len().min(at + some);
            let want = Want {
                times: partition.times.clone(),
                together: (takes_summaries || !bounds.is_empty()).then_some(&|_| true),
                ..Want::new(&series[at..end], &fields)
            };
            let mut failure = None;
            let mut take = |series: u32, piece: &Piece<'_>| {
                if let Some(known) = piece.known {
                    let is_done =
                        match bounds.iter().all(|(at, bound)| may_hold(bound, &known[*at])) {
                            true if left == 0 => Ok(true),
                            true if takes_summaries => {
                                sink.offer(&self.summary(columns, &places, series, piece))
                            }
                            may_hold => Ok(!may_hold),
                        };
                    // `Break` requests the rows; `Continue` skips the block.
                    return match is_done {
                        Ok(false) => ControlFlow::Break(()),
                        Ok(true) => ControlFlow::Continue(()),
                        Err(error) => {
                            (failure, left) = (Some(error), 0);
                            ControlFlow::Continue(())
                        }
                    };
                }
                let mut from = 0;
                while from < piece.times.len() && left > 0 {
                    let rows = batch.push(&self.view, series, piece, from, left);
                    (from, left) = (from + rows, left - rows);
                    Run::close(&mut runs, series, batch.rows());
                    if rows == 0 || batch.is_full() {
                        match batch.finish().and_then(|batch| sink.send(batch, &runs, &[])) {
                            Ok(true) => {}
                            Ok(false) => left = 0,
                            Err(error) => (failure, left) = (Some(error), 0),
                        }
                        runs.clear();
                    }
                }
                if left > 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            };
            self.view.read_past_damage(&want, &mut take, &mut |error| {
                self.diagnostics.report_read_error(error)
            });
            if let Some(error) = failure {
                return Err(error);
            }
            (at, some) = (end, (2 * some).min(1 << 10));
        }
        if let Some(warning) = batch.warning() {
            self.warning.get_or_init(|| warning);
        }
        if !batch.is_empty() {
            sink.send(batch.finish()?, &runs, &[])?;
        }
        self.diagnostics.check()
    }
}

/// The series that a condition such as `meter = 'e7'` allows, if they are few. The index finds them without comparing the strings of all.
fn few_named_series(all: &Series, layout: &RowSchema, condition: &Expr) -> Option<Vec<u32>> {
    let (column, values) = named_values(condition)?;
    let ColumnSource::Tag(name) = layout.source(column)? else { return None };
    if values.len() > MAX_NAMED_SERIES {
        return None;
    }
    let tag = all.tag(name)?;
    let mut series: Vec<u32> = values.iter().flat_map(|value| all.with(tag, value)).collect();
    series.sort_unstable();
    series.dedup();
    (series.len() <= MAX_NAMED_SERIES).then_some(series)
}

/// The column and the strings of `=`, `IN`, or a disjunction of these.
fn named_values(condition: &Expr) -> Option<(&str, Vec<&str>)> {
    let (column, values) = match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            let (column, some) = named_values(left)?;
            let (other_column, others) = named_values(right)?;
            return (column == other_column).then(|| (column, [some, others].concat()));
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            (left, std::slice::from_ref(&**right))
        }
        Expr::InList(InList { expr, list, negated: false }) => (expr, &list[..]),
        _ => return None,
    };
    let strings = values.iter().map(|value| value.as_literal()?.try_as_str()?);
    Some((&column.try_as_col()?.name, strings.collect::<Option<_>>()?))
}

/// The values of a tag. A series without it has NULL.
fn tag_values(view: &TableView, column: Option<&ColumnSource>, series: &[u32]) -> ArrayRef {
    let all = view.all_series();
    let tag = match column {
        Some(ColumnSource::Tag(name)) => all.tag(name),
        _ => None,
    };
    let value = |series: &u32| Some(all.value(*series, tag?)).filter(|it| !it.is_empty());
    Arc::new(series.iter().map(value).collect::<StringArray>())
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

fn may_hold(bound: &Bound, known: &ColumnStats<'_>) -> bool {
    let number = |value: Option<Value<'_>>| match value {
        Some(Value::Float(value)) => Some(value),
        Some(Value::Integer(value)) => Some(value as f64),
        Some(Value::Unsigned(value)) => Some(value as f64),
        _ => None,
    };
    match (number(known.least), number(known.most)) {
        _ if known.count == 0 => false,
        // For SQL, NaN is greater than any number.
        (Some(least), Some(most)) if known.sum.is_finite() => bound.may_hold(least, most),
        _ => true,
    }
}
