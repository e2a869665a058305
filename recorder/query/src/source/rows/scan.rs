//! Scans a row table into Arrow batches, series by series.

use std::fmt;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringArray};
use datafusion::catalog::Session;
use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use tidewire_store::{Piece, TableView, Value, Want};
use tidewire_table::part::ColumnStats;

use super::batch::RowBatchBuilder;
use super::schema::{ColumnSource, RowSchema};
use crate::source::{
    BatchScan, BatchSink, Bound, Diagnostics, Extent, Filter, ScanRequest, depends_only_on,
    matching_rows,
};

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
    /// One for each projected column.
    sources: Vec<ColumnSource>,
    filter: Filter,
    /// Each partition reads an equal share of these.
    series: Vec<u32>,
    partitions: usize,
    bounds: Vec<Bound>,
    limit: Option<usize>,
    is_filtered: bool,
    diagnostics: Arc<Diagnostics>,
}

impl RowScan {
    /// `open` returns a view of the table for a time range.
    pub(super) fn new(
        layout: &RowSchema,
        open: &dyn Fn(&RangeInclusive<i64>) -> Result<TableView>,
        session: &dyn Session,
        request: &ScanRequest,
        diagnostics: Arc<Diagnostics>,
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
        let (all, mut series) = (view.all_series(), view.series_in(&filter.times()));
        for expr in &on_tags {
            let values = |column: &str| {
                let tag = match layout.source(column) {
                    Some(ColumnSource::Tag(name)) => all.tag(name),
                    _ => None,
                };
                let value =
                    |series: &u32| Some(all.value(*series, tag?)).filter(|it| !it.is_empty());
                Arc::new(series.iter().map(value).collect::<StringArray>()) as ArrayRef
            };
            series =
                matching_rows(session, expr, values)?.into_iter().map(|row| series[row]).collect();
        }
        // In file order each block is opened once.
        all.sort(&mut series);
        Ok(Self {
            sources: request.projection.iter().map(|at| layout.sources[*at].clone()).collect(),
            is_filtered: !(filter.is_everything() && on_tags.is_empty() && bounds.is_empty()),
            partitions: request.max_partitions.clamp(1, series.len().max(1)),
            limit: request.limit,
            view,
            filter,
            series,
            bounds,
            diagnostics,
        })
    }

    /// The bounds of the fields that are read, each with its index in `fields`.
    fn bounds(&self, fields: &[usize]) -> Vec<(usize, &Bound)> {
        let index = |bound: &Bound| {
            fields.iter().position(|at| *self.view.fields()[*at].name == *bound.column)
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

    fn partitions(&self) -> usize {
        self.partitions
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

    fn read(&self, partition: usize, sink: &BatchSink) -> Result<()> {
        let start = |partition| self.series.len() * partition / self.partitions;
        let series = &self.series[start(partition)..start(partition + 1)];
        let mut fields = Vec::new();
        let mut batch = RowBatchBuilder::new(
            &self.view,
            sink.schema.clone(),
            &self.sources,
            &mut fields,
            sink.batch_rows,
        )?;
        let bounds = self.bounds(&fields);
        let mut left = self.limit.unwrap_or(usize::MAX);
        // Start with few series, so that a limit opens no more than it needs.
        let (mut at, mut some) = (0, 1);
        while at < series.len() && left > 0 {
            let end = series.len().min(at + some);
            let want = Want {
                times: self.filter.times(),
                together: (!bounds.is_empty()).then_some(&|_| true),
                ..Want::new(&series[at..end], &fields)
            };
            let mut failure = None;
            let mut take = |series: u32, piece: &Piece<'_>| {
                if let Some(known) = piece.known {
                    // `Break` requests the rows; `Continue` skips the block.
                    return match bounds.iter().all(|(at, bound)| may_hold(bound, &known[*at])) {
                        true => ControlFlow::Break(()),
                        false => ControlFlow::Continue(()),
                    };
                }
                let mut from = 0;
                while from < piece.times.len() && left > 0 {
                    let rows = batch.push(&self.view, series, piece, from, left);
                    (from, left) = (from + rows, left - rows);
                    if rows == 0 || batch.is_full() {
                        match batch.finish().map(|batch| sink.send(batch)) {
                            Ok(true) => {}
                            Ok(false) => left = 0,
                            Err(error) => (failure, left) = (Some(error), 0),
                        }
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
        if !batch.is_empty() {
            sink.send(batch.finish()?);
        }
        self.diagnostics.check()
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
