//! Reads a row table by series.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::{Arc, OnceLock};

use tidewire_influxql::{Field, Piece, Scan, SourceError, Table, Take, TakePiece};
use tidewire_store::{Piece as Rows, StoreError, TableName, TableView, Tables, Want};

use super::chunk::emit;
use super::schema::{RowColumns, series_field};
use crate::source::Diagnostics;
use crate::source::table::Together;

/// More series than this are read in file order.
const MAX_UNSORTED_SERIES: usize = 100;

pub(crate) struct RowSeries {
    tables: Arc<Tables>,
    diagnostics: Arc<Diagnostics>,
    name: TableName,
    columns: Option<Arc<RowColumns>>,
    /// Ascending.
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
    places: OnceLock<Vec<u32>>,
}

/// A field's type changed while a query was planned. The next attempt sees the new type.
#[derive(Debug, thiserror::Error)]
#[error("field `{0}` has just changed its type; run the query again")]
pub(crate) struct FieldTypeChanged(String);

impl OpenView {
    fn places(&self) -> &[u32] {
        self.places.get_or_init(|| {
            let series = self.view.all_series();
            let mut order: Vec<u32> = (0..series.len() as u32).collect();
            series.sort(&mut order);
            let mut places = vec![0; order.len()];
            (0..).zip(order).for_each(|(place, series)| places[series as usize] = place);
            places
        })
    }
}

impl RowSeries {
    /// Takes tags and fields from `columns`, or else from `view`, which needs no rows.
    pub(super) fn new(
        tables: Arc<Tables>,
        name: TableName,
        view: &TableView,
        columns: Option<Arc<RowColumns>>,
        diagnostics: Arc<Diagnostics>,
    ) -> Self {
        let mut tags: Vec<String> = view.all_series().tags().map(|tag| tag.to_string()).collect();
        tags.sort_unstable();
        let mut fields = view.fields().iter().map(series_field).collect();
        if let Some(columns) = &columns {
            (tags, fields) =
                (columns.tags.iter().map(|tag| tag.to_string()).collect(), columns.series_fields());
        }
        Self { tables, diagnostics, name, columns, tags, fields, opened: OnceLock::new() }
    }

    /// A view of a time range, without what is damaged.
    fn view(&self, times: &RangeInclusive<i64>) -> Result<Option<TableView>, StoreError> {
        let view = self
            .tables
            .view_past_damage(&self.name, times, &mut |error| self.diagnostics.report(error))?;
        Ok(view.map(|view| RowColumns::apply(self.columns.as_deref(), view)))
    }

    fn read(
        &self,
        scan: &Scan<'_>,
        together: Option<&Together<'_>>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let Some(opened) = self.opened.get() else { return Ok(()) };
        let mut series: Vec<u32> = scan.series.iter().map(|series| *series as u32).collect();
        // Many series share a block, which is opened only once in this order.
        if series.len() > MAX_UNSORTED_SERIES {
            series.sort_unstable_by_key(|series| opened.places()[*series as usize]);
        }
        let fields: Vec<usize> = scan.fields.iter().map(|field| opened.fields[*field]).collect();
        let want = Want {
            series: &series,
            fields: &fields,
            times: scan.times.clone(),
            newest_first: scan.newest_first,
            together,
        };
        let mut take = |series: u32, piece: &Rows<'_>| emit(series as usize, piece, take);
        opened.view.read_past_damage(&want, &mut take, &mut |error| {
            self.diagnostics.report_read_error(error)
        });
        Ok(())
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
            let place = |field: &Field| {
                let place = view.fields().binary_search_by(|it| (*it.name).cmp(&field.name)).ok();
                let place = place.filter(|at| series_field(&view.fields()[*at]) == *field);
                place.ok_or_else(|| FieldTypeChanged(field.name.clone()))
            };
            let fields = self.fields.iter().map(place).collect::<Result<_, _>>()?;
            let (times, places) = (times.clone(), OnceLock::new());
            self.opened.get_or_init(|| OpenView { view, tags, fields, times, places });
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
        let place = self.opened.get().and_then(|opened| Some((&opened.view, opened.tags[tag]?)));
        place.map_or("", |(view, place)| view.all_series().value(series as u32, place))
    }

    fn series_with(&self, tag: usize, value: &str) -> Option<Vec<usize>> {
        let OpenView { view, tags, .. } = self.opened.get()?;
        let found = view.all_series().with(tags[tag]?, value);
        Some(found.into_iter().map(|series| series as usize).collect())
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
