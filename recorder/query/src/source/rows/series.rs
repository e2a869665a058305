//! Reads a row table by series, for InfluxQL and the rollup builder.
//!
//! A statement is planned with the tags and fields alone. [`Table::prepare`] then opens the data of
//! the statement's time range. Until then the table has no series.

use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

use tidewire_influxql::{Field, Scan, SourceError, Table, Take, TakePiece};
use tidewire_store::{Piece, StoreError, TableName, TableView, Tables, Want};

use super::chunk::emit;
use super::schema::{ClusterColumns, series_field};
use crate::source::Diagnostics;
use crate::source::table::{IsInOneWindow, rows_only};

/// More series than this are read in file order.
const MAX_UNSORTED_SERIES: usize = 100;

pub(crate) struct RowSeries {
    tables: Arc<Tables>,
    diagnostics: Arc<Diagnostics>,
    name: TableName,
    /// The columns of all replica groups, if this is one group's share of a sharded table.
    columns: Option<Arc<ClusterColumns>>,
    /// The names of the tags, ascending.
    tags: Vec<String>,
    fields: Vec<Field>,
    /// The view of the time range that the query reads.
    opened: OnceLock<OpenView>,
}

struct OpenView {
    view: TableView,
    /// Each tag's index in the series, if any series has it.
    tags: Vec<Option<usize>>,
    /// Each field's index in the view, which may have gained fields since planning.
    fields: Vec<usize>,
    times: RangeInclusive<i64>,
    /// Each series' rank in file order.
    file_ranks: OnceLock<Vec<u32>>,
}

/// A field's type changed while a query was planned. The next attempt sees the new type.
#[derive(Debug, thiserror::Error)]
#[error("field `{0}` has just changed its type; run the query again")]
pub(crate) struct FieldTypeChanged(String);

impl OpenView {
    fn file_ranks(&self) -> &[u32] {
        self.file_ranks.get_or_init(|| {
            let series = self.view.all_series();
            let mut order: Vec<u32> = (0..series.len() as u32).collect();
            series.sort(&mut order);
            let mut file_ranks = vec![0; order.len()];
            for (rank, series) in (0..).zip(order) {
                file_ranks[series as usize] = rank;
            }
            file_ranks
        })
    }
}

impl RowSeries {
    /// Takes tags and fields from `columns`, or else from `view`, which needs no rows.
    pub(super) fn new(
        tables: Arc<Tables>,
        name: TableName,
        view: &TableView,
        columns: Option<Arc<ClusterColumns>>,
        diagnostics: Arc<Diagnostics>,
    ) -> Self {
        let mut tags: Vec<String> = view.all_series().tags().map(|tag| tag.to_string()).collect();
        tags.sort_unstable();
        let mut fields = view.fields().iter().map(series_field).collect();
        if let Some(columns) = &columns {
            tags = columns.tags.iter().map(|tag| tag.to_string()).collect();
            fields = columns.series_fields();
        }
        Self { tables, diagnostics, name, columns, tags, fields, opened: OnceLock::new() }
    }

    /// A view of a time range, without what is damaged.
    fn view(&self, times: &RangeInclusive<i64>) -> Result<Option<TableView>, StoreError> {
        let view = self
            .tables
            .view_past_damage(&self.name, times, &mut |error| self.diagnostics.report(error))?;
        Ok(view.map(|view| ClusterColumns::apply(self.columns.as_deref(), view)))
    }

    /// Reads the series of a scan. Summaries may replace rows if `is_in_one_window` is given.
    fn read(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: Option<&IsInOneWindow<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let Some(opened) = self.opened.get() else { return Ok(()) };
        let mut series: Vec<u32> = scan.series.iter().map(|series| *series as u32).collect();
        // Many series share a block, which is opened only once in this order.
        if series.len() > MAX_UNSORTED_SERIES {
            series.sort_unstable_by_key(|series| opened.file_ranks()[*series as usize]);
        }

        let fields: Vec<usize> = scan.fields.iter().map(|field| opened.fields[*field]).collect();
        let want = Want {
            series: &series,
            fields: &fields,
            times: scan.times.clone(),
            newest_first: scan.newest_first,
            together: is_in_one_window,
        };

        let mut take = |series: u32, piece: &Piece<'_>| emit(series as usize, piece, take);
        opened.view.read_past_damage(&want, &mut take, &mut |error| {
            self.diagnostics.report_read_error(error)
        });
        Ok(())
    }
}

/// The view's index of a field, which must still have the type that the query was planned with.
fn find_field(view: &TableView, planned: &Field) -> Result<usize, FieldTypeChanged> {
    match view.fields().binary_search_by(|field| (*field.name).cmp(&planned.name)) {
        Ok(index) if series_field(&view.fields()[index]) == *planned => Ok(index),
        _ => Err(FieldTypeChanged(planned.name.clone())),
    }
}

impl Table for RowSeries {
    fn tags(&self) -> &[String] {
        &self.tags
    }

    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn prepare(&self, times: &RangeInclusive<i64>) -> Result<(), SourceError> {
        if self.opened.get().is_none()
            && let Some(view) = self.view(times)?
        {
            let tags = self.tags.iter().map(|tag| view.all_series().tag(tag)).collect();
            let fields = self.fields.iter().map(|planned| find_field(&view, planned));
            let fields = fields.collect::<Result<_, _>>()?;
            self.opened.get_or_init(|| OpenView {
                view,
                tags,
                fields,
                times: times.clone(),
                file_ranks: OnceLock::new(),
            });
        }
        Ok(())
    }

    fn series(&self) -> usize {
        self.opened.get().map_or(0, |opened| opened.view.all_series().len())
    }

    fn alive(&self) -> Vec<usize> {
        let Some(OpenView { view, times, .. }) = self.opened.get() else { return Vec::new() };
        view.series_in(times).into_iter().map(|series| series as usize).collect()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        let Some(OpenView { view, tags, .. }) = self.opened.get() else { return "" };
        tags[tag].map_or("", |stored_tag| view.all_series().value(series as u32, stored_tag))
    }

    fn series_with(&self, tag: usize, value: &str) -> Option<Vec<usize>> {
        let OpenView { view, tags, .. } = self.opened.get()?;
        let found = view.all_series().with(tags[tag]?, value);
        Some(found.into_iter().map(|series| series as usize).collect())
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
