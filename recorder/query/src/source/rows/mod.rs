//! A row table: tags and fields, stored by column.

mod batch;
mod chunk;
mod decimals;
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
use scan::{Pushed, RowScan};
pub(crate) use schema::ARRIVAL_COLUMN;
pub(super) use schema::{RowColumns, RowSchema};
pub(crate) use series::FieldTypeChanged;
use series::RowSeries;

use crate::error::QueryError;
use crate::source::{
    BatchScan, Diagnostics, Extent, Role, ScanRequest, TableId, TableSource, TableSummary,
};

/// The type that `SHOW TABLES` lists for a table of rollups. No IDL type can have this name.
pub const ROLLUP: &str = "(rollup)";

const ALL_TIME: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// A view of this empty range has the tags and fields of a table, and opens no file.
const NO_TIME: RangeInclusive<i64> = RangeInclusive::new(i64::MAX, i64::MIN);

const DAY: i64 = 86_400_000_000_000;

pub(super) struct RowSource {
    tables: Arc<Tables>,
    named: Named,
    /// Set if it is a share of a sharded table.
    columns: Option<Arc<RowColumns>>,
    layout: OnceLock<Arc<RowSchema>>,
    diagnostics: Arc<Diagnostics>,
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

    pub(super) fn with_columns(self, columns: RowColumns) -> Self {
        Self { layout: Arc::new(columns.layout()).into(), columns: Some(columns.into()), ..self }
    }

    /// Whether another group has a field of this name, and of a kind that cannot be widened to the one here.
    fn has_renamed_field(&self) -> bool {
        let Some((columns, view)) =
            self.columns.as_ref().and_then(|it| Some((it, self.view(&NO_TIME)?)))
        else {
            return false;
        };
        view.fields().iter().any(|own| {
            columns
                .schema
                .kind(&own.name)
                .is_some_and(|it| it != own.kind && !(it.is_number() && own.kind.is_number()))
        })
    }

    fn layout(&self) -> &Arc<RowSchema> {
        self.layout.get_or_init(|| RowSchema::new(self.view(&NO_TIME).as_ref()).into())
    }

    /// `None` also if a file in that time is damaged.
    fn view(&self, times: &RangeInclusive<i64>) -> Option<TableView> {
        self.tables.view(&self.named.name, times).ok().flatten()
    }
}

pub(super) fn push_down(layout: &RowSchema, filter: &Expr) -> TableProviderFilterPushDown {
    match Pushed::of(layout, filter) {
        Some(Pushed::Times(_) | Pushed::Series) => TableProviderFilterPushDown::Exact,
        Some(Pushed::Bounds(_)) => TableProviderFilterPushDown::Inexact,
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

    fn role_at(&self, column: usize) -> Role {
        self.layout().role(column)
    }

    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown {
        push_down(self.layout(), filter)
    }

    fn scan(&self, session: &dyn Session, request: &ScanRequest) -> Result<Box<dyn BatchScan>> {
        let open = |times: &RangeInclusive<i64>| {
            let damaged = &mut |error| self.diagnostics.report(error);
            let view = self.tables.view_past_damage(&self.named.name, times, damaged);
            let dropped = || QueryError::unknown_table(self.name(), Vec::new());
            view.map_err(|error| DataFusionError::External(error.into()))?
                .map(|view| RowColumns::apply(self.columns.as_deref(), view))
                .ok_or_else(|| DataFusionError::External(dropped().into()))
        };
        Ok(Box::new(RowScan::new(
            self.layout(),
            &open,
            session,
            request,
            self.diagnostics.clone(),
            self.warning.clone(),
        )?))
    }

    fn series(&self, _memory: usize) -> Result<Option<Box<dyn SeriesReader + Send>>, StoreError> {
        let Some(view) = self.tables.view(&self.named.name, &NO_TIME)? else { return Ok(None) };
        let (tables, name) = (self.tables.clone(), self.named.name.clone());
        Ok(Some(Box::new(RowSeries::new(
            tables,
            name,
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
        let recent = [1, 30, 400].map(|days| now.saturating_sub(days * DAY));
        recent.into_iter().chain([i64::MIN]).find_map(|since| {
            let (_, last) = Extent::of(&self.view(&(since..=i64::MAX))?).times?;
            (last >= since).then_some(last)
        })
    }

    fn warning(&self) -> Option<String> {
        self.warning.get().cloned()
    }

    fn rollups(&self) -> Result<Vec<Coverage>, StoreError> {
        let mut all = self.tables.coverage(&self.named.name)?;
        if self.has_renamed_field() {
            // Its rollups have the field under the name that it has here.
            all.iter_mut().for_each(|rollup| rollup.clean = Default::default());
        }
        Ok(all)
    }

    fn changed_windows(&self, rollup: &Rollup, open: i64) -> Result<Windows, StoreError> {
        self.tables.changed(&self.named.name, rollup, open)
    }

    fn windows(&self, every: i64, times: Range<i64>) -> Result<Windows, StoreError> {
        self.tables.windows(&self.named.name, every, times)
    }
}
