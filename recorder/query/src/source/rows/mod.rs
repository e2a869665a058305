//! A row table: tags and fields, stored by column.
//!
//! [`RowSource`] is its [`TableSource`]. Each read opens a *view*, which is the table's data in one
//! time range. `scan` and `batch` read a view for SQL, and `series` and `chunk` for InfluxQL. The
//! *layout*, from `schema`, maps SQL's columns to the stored tags and fields.

mod batch;
mod chunk;
mod decimals;
mod filters;
mod lists;
mod scan;
mod schema;
mod series;
mod texts;
mod timestamps;

use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::Session;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown};
use tidewire_influxql::Table as SeriesReader;
use tidewire_store::rollups::{Coverage, Windows};
use tidewire_store::tables::Named;
use tidewire_store::{Rollup, StoreError, TableView, Tables};

pub(super) use batch::RowBatchBuilder;
use filters::PushedFilter;
use scan::RowScan;
pub(crate) use schema::ARRIVAL_COLUMN;
pub(super) use schema::{ClusterColumns, RowSchema};
pub(crate) use series::FieldTypeChanged;
use series::RowSeries;

use crate::error::QueryError;
use crate::source::{
    BatchScan, ColumnRole, Diagnostics, Extent, ScanRequest, TableId, TableSource, TableSummary,
};

/// The type that `SHOW TABLES` lists for a table of rollups. No IDL type can have this name.
pub const ROLLUP: &str = "(rollup)";

const ALL_TIME: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// A view of this empty range has the tags and fields of a table, and opens no file.
const NO_TIME: RangeInclusive<i64> = RangeInclusive::new(i64::MAX, i64::MIN);

const DAY_NS: i64 = 86_400_000_000_000;

/// How many days back the last row is looked for, step by step, before all files are opened.
const LOOKBACK_DAYS: [i64; 3] = [1, 30, 400];

pub(super) struct RowSource {
    tables: Arc<Tables>,
    named: Named,
    /// The columns of all replica groups, if this is one group's share of a sharded table.
    columns: Option<Arc<ClusterColumns>>,
    layout: OnceLock<Arc<RowSchema>>,
    diagnostics: Arc<Diagnostics>,
    /// The first warning of any scan about values that a column could not show.
    warning: Arc<OnceLock<String>>,
}

impl RowSource {
    pub(super) fn new(tables: Arc<Tables>, named: Named, diagnostics: Arc<Diagnostics>) -> Self {
        Self {
            tables,
            named,
            columns: None,
            layout: OnceLock::new(),
            diagnostics,
            warning: Arc::default(),
        }
    }

    /// Makes the table a share of a sharded one, so that all groups return the same columns.
    pub(super) fn with_columns(self, columns: ClusterColumns) -> Self {
        Self { layout: Arc::new(columns.layout()).into(), columns: Some(columns.into()), ..self }
    }

    /// Whether the cluster shows one of this group's fields under another name. That happens if
    /// another group has a field of the same name, and the two kinds have no common one.
    fn has_renamed_field(&self) -> bool {
        let Some(columns) = &self.columns else { return false };
        let Some(view) = self.view(&NO_TIME) else { return false };
        view.fields().iter().any(|field| {
            let Some(cluster_kind) = columns.schema.kind(&field.name) else { return false };
            let are_numbers = cluster_kind.is_number() && field.kind.is_number();
            cluster_kind != field.kind && !are_numbers
        })
    }

    fn layout(&self) -> &Arc<RowSchema> {
        self.layout.get_or_init(|| RowSchema::new(self.view(&NO_TIME).as_ref()).into())
    }

    /// Returns `None` if the table is gone, or a file in that time is damaged.
    fn view(&self, times: &RangeInclusive<i64>) -> Option<TableView> {
        self.tables.view(&self.named.name, times).ok().flatten()
    }

    /// Opens a view for a scan, which reports damaged files and leaves them out.
    fn view_for_scan(&self, times: &RangeInclusive<i64>) -> Result<TableView> {
        let report_damage = &mut |error| self.diagnostics.report(error);
        match self.tables.view_past_damage(&self.named.name, times, report_damage) {
            Ok(Some(view)) => Ok(ClusterColumns::apply(self.columns.as_deref(), view)),
            Ok(None) => {
                let dropped = QueryError::unknown_table(self.name(), Vec::new());
                Err(DataFusionError::External(dropped.into()))
            }
            Err(error) => Err(DataFusionError::External(error.into())),
        }
    }
}

/// How much of a filter the scan of a table with this layout applies.
pub(super) fn push_down(layout: &RowSchema, filter: &Expr) -> TableProviderFilterPushDown {
    match PushedFilter::of(layout, filter) {
        Some(PushedFilter::Times(_) | PushedFilter::Series) => TableProviderFilterPushDown::Exact,
        Some(PushedFilter::Bounds(_)) => TableProviderFilterPushDown::Inexact,
        None => TableProviderFilterPushDown::Unsupported,
    }
}

impl TableSource for RowSource {
    fn id(&self) -> TableId {
        TableId::Rows(self.named.name.clone())
    }

    fn name(&self) -> &str {
        &self.named.title
    }

    fn row_noun(&self) -> &'static str {
        "row"
    }

    fn schema(&self) -> SchemaRef {
        self.layout().schema.clone()
    }

    fn scan_schema(&self) -> SchemaRef {
        self.layout().scan_schema.clone()
    }

    fn role_at(&self, column: usize) -> ColumnRole {
        self.layout().role(column)
    }

    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown {
        push_down(self.layout(), filter)
    }

    fn scan(&self, session: &dyn Session, request: &ScanRequest) -> Result<Box<dyn BatchScan>> {
        Ok(Box::new(RowScan::new(
            self.layout(),
            &|times| self.view_for_scan(times),
            session,
            request,
            self.diagnostics.clone(),
            self.warning.clone(),
        )?))
    }

    fn series(&self, _memory: usize) -> Result<Option<Box<dyn SeriesReader + Send>>, StoreError> {
        let Some(view) = self.tables.view(&self.named.name, &NO_TIME)? else { return Ok(None) };
        Ok(Some(Box::new(RowSeries::new(
            self.tables.clone(),
            self.named.name.clone(),
            &view,
            self.columns.clone(),
            self.diagnostics.clone(),
        ))))
    }

    fn summary(&self) -> Result<TableSummary, StoreError> {
        let view = self.tables.view(&self.named.name, &ALL_TIME)?;
        Ok(TableSummary {
            type_name: Rollup::is_one(&self.named.name).then(|| ROLLUP.to_owned()),
            rows: view.as_ref().map_or(Ok(0), TableView::count).map_err(Into::into),
            // Row tables share their files.
            bytes: None,
            times: view.and_then(|view| Extent::of(&view).times),
            points: None,
        })
    }

    fn extent(&self) -> Extent {
        self.view(&ALL_TIME).as_ref().map(Extent::of).unwrap_or_default()
    }

    /// The last row is usually recent, so looking there first opens few files.
    fn end_time(&self, now: i64) -> Option<i64> {
        let recent = LOOKBACK_DAYS.map(|days| now.saturating_sub(days * DAY_NS));
        recent.into_iter().chain([i64::MIN]).find_map(|since| {
            let view = self.view(&(since..=i64::MAX))?;
            let (_, last) = Extent::of(&view).times?;
            (last >= since).then_some(last)
        })
    }

    fn warning(&self) -> Option<String> {
        self.warning.get().cloned()
    }

    fn rollups(&self) -> Result<Vec<Coverage>, StoreError> {
        let mut rollups = self.tables.coverage(&self.named.name)?;
        if self.has_renamed_field() {
            // The rollups have the field under its local name, so the rows must be read instead.
            for rollup in &mut rollups {
                rollup.clean = Default::default();
            }
        }
        Ok(rollups)
    }

    fn changed_windows(&self, rollup: &Rollup, open: i64) -> Result<Windows, StoreError> {
        self.tables.changed(&self.named.name, rollup, open)
    }

    fn windows(&self, every: i64, times: Range<i64>) -> Result<Windows, StoreError> {
        self.tables.windows(&self.named.name, every, times)
    }
}
