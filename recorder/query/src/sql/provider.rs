//! A [`TableSource`] as a DataFusion table.
//!
//! Each statement gets its own [`SourceProvider`] for a table, since the columns depend on the
//! statement. *Hidden* columns, such as arrival numbers, are there only if it needs them. In a wide
//! table, a *bundle* is one struct column in place of many columns that it only passes on.
//!
//! A *share* is the part of a sharded table that one replica group holds.

use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{AsArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use futures::future::{BoxFuture, ready};

use super::scan::ScanExec;
use super::wide::{Bundle, Bundles, Packing, ScanColumn};
use crate::source::{ScanRequest, TableSource};

pub(crate) struct SourceProvider {
    pub table: Arc<dyn TableSource>,
    /// The hidden columns to provide. Names that the table lacks are ignored.
    hidden: HashSet<String>,
    /// These take the place of their members.
    bundles: Vec<Bundle>,
    /// Most tables of a session are never read, so this is computed on demand.
    layout: OnceLock<ProvidedColumns>,
}

struct ProvidedColumns {
    columns: Vec<ScanColumn>,
    schema: SchemaRef,
}

impl SourceProvider {
    pub fn new(table: Arc<dyn TableSource>, hidden: &HashSet<String>) -> Self {
        Self { table, hidden: hidden.clone(), bundles: Vec::new(), layout: OnceLock::new() }
    }

    pub fn bundled(
        table: Arc<dyn TableSource>,
        hidden: &HashSet<String>,
        bundles: &Bundles,
    ) -> Self {
        let bundles = bundles.of(&*table);
        Self { bundles, ..Self::new(table, hidden) }
    }

    /// A provider of the same columns that reads only a share of the table.
    pub fn of_share(&self, share: Arc<dyn TableSource>) -> Self {
        Self { bundles: self.bundles.clone(), ..Self::new(share, &self.hidden) }
    }

    /// A provider without bundles, for the same table or a share of it.
    pub fn unbundled(&self, share: Arc<dyn TableSource>) -> Self {
        Self::new(share, &self.hidden)
    }

    /// A provider of the same table with one more hidden column.
    pub fn with_hidden(&self, hidden: &str) -> Self {
        let mut wider = self.of_share(self.table.clone());
        wider.hidden.insert(hidden.to_owned());
        wider
    }

    fn plan_scan(
        &self,
        session: &dyn Session,
        request: ScanRequest,
        schema: SchemaRef,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if rejects_all_rows(session, &request.filters)? {
            return Ok(Arc::new(EmptyExec::new(schema)));
        }
        Ok(Arc::new(ScanExec::with_schema(self.table.clone(), session, request, &schema)?))
    }

    fn layout(&self) -> &ProvidedColumns {
        self.layout.get_or_init(|| self.choose_columns())
    }

    fn choose_columns(&self) -> ProvidedColumns {
        let visible_count = self.table.schema().fields().len();
        let scan_schema = self.table.scan_schema();
        let mut places = Vec::with_capacity(scan_schema.fields().len());
        for (index, field) in scan_schema.fields().iter().enumerate() {
            let is_wanted = index < visible_count || self.hidden.contains(field.name());
            places.push(is_wanted.then_some(ScanColumn::Single(index)));
        }

        // A bundle stands where its first member was.
        for bundle in &self.bundles {
            for member in bundle.members.iter() {
                places[*member] = None;
            }
            places[bundle.members[0]] = Some(ScanColumn::Bundle(bundle.clone()));
        }

        let columns: Vec<ScanColumn> = places.into_iter().flatten().collect();
        let schema = Packing::of(&Vec::from_iter(&columns), &scan_schema).schema;
        ProvidedColumns { columns, schema }
    }
}

impl fmt::Debug for SourceProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Provider").field(&self.table.name()).finish()
    }
}

impl TableProvider for SourceProvider {
    fn schema(&self) -> SchemaRef {
        self.layout().schema.clone()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        Ok(filters.iter().map(|filter| self.table.push_down(filter)).collect())
    }

    /// This is not an `async fn`, for which rustc takes seconds to prove that the expressions are
    /// `Send`.
    fn scan<
        'table: 'future,
        'session: 'future,
        'projection: 'future,
        'filters: 'future,
        'future,
    >(
        &'table self,
        session: &'session dyn Session,
        projection: Option<&'projection Vec<usize>>,
        filters: &'filters [Expr],
        limit: Option<usize>,
    ) -> BoxFuture<'future, Result<Arc<dyn ExecutionPlan>>> {
        let provided = &self.layout().columns;
        let columns: Vec<&ScanColumn> = match projection {
            Some(projection) => projection.iter().map(|index| &provided[*index]).collect(),
            None => provided.iter().collect(),
        };
        let Packing { schema, projection } = Packing::of(&columns, &self.table.scan_schema());
        let request = ScanRequest {
            projection,
            filters: filters.to_vec(),
            limit,
            max_partitions: session.config().target_partitions(),
        };
        Box::pin(ready(self.plan_scan(session, request, schema)))
    }
}

/// Whether a filter that names no column is false or NULL. The optimiser can reduce a filter to
/// that after the table has accepted it.
fn rejects_all_rows(session: &dyn Session, filters: &[Expr]) -> Result<bool> {
    let one_row = RecordBatchOptions::new().with_row_count(Some(1));
    let row = RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &one_row)?;
    for filter in filters.iter().filter(|filter| !filter.any_column_refs()) {
        let condition = session.create_physical_expr(filter.clone(), &DFSchema::empty())?;
        let result = condition.evaluate(&row)?.into_array(1)?;
        if result.as_boolean_opt().is_none_or(|result| result.true_count() == 0) {
            return Ok(true);
        }
    }
    Ok(false)
}
