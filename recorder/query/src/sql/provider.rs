//! A [`TableSource`] as a DataFusion table.

use std::collections::HashSet;
use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{AsArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::{Fields, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::empty::EmptyExec;
use futures::future::{BoxFuture, ready};

use super::scan::ScanExec;
use crate::source::{ScanRequest, TableSource};

pub(crate) struct Provider {
    pub table: Arc<dyn TableSource>,
    /// The hidden columns that it has too, if the table has them.
    hidden: HashSet<String>,
    /// Indices into the table's scan schema, and their fields. Most tables of a session are never read.
    columns: OnceLock<(Vec<usize>, SchemaRef)>,
}

impl Provider {
    pub fn new(table: Arc<dyn TableSource>, hidden: &HashSet<String>) -> Self {
        Self { table, hidden: hidden.clone(), columns: OnceLock::new() }
    }

    /// The same columns of a share of its table.
    pub fn of_share(&self, share: Arc<dyn TableSource>) -> Self {
        Self::new(share, &self.hidden)
    }

    /// The same with one more hidden column.
    pub fn with(&self, hidden: &str) -> Self {
        let mut wider = Self::new(self.table.clone(), &self.hidden);
        wider.hidden.insert(hidden.to_owned());
        wider
    }

    fn plan_scan(
        &self,
        session: &dyn Session,
        request: ScanRequest,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        if rejects_all_rows(session, &request.filters)? {
            let schema = self.table.scan_schema().project(&request.projection)?;
            return Ok(Arc::new(EmptyExec::new(Arc::new(schema))));
        }
        Ok(Arc::new(ScanExec::new(self.table.clone(), session, request)?))
    }

    fn columns(&self) -> &(Vec<usize>, SchemaRef) {
        self.columns.get_or_init(|| {
            let (visible, all) = (self.table.schema(), self.table.scan_schema());
            let is_wanted = |at: &usize| {
                *at < visible.fields().len() || self.hidden.contains(all.field(*at).name())
            };
            let columns: Vec<usize> = (0..all.fields().len()).filter(is_wanted).collect();
            let fields: Fields = columns.iter().map(|at| all.fields()[*at].clone()).collect();
            (columns, Arc::new(Schema::new_with_metadata(fields, all.metadata().clone())))
        })
    }
}

impl fmt::Debug for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Provider").field(&self.table.name()).finish()
    }
}

impl TableProvider for Provider {
    fn schema(&self) -> SchemaRef {
        self.columns().1.clone()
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

    /// Not an `async fn`, for which rustc takes seconds to prove that the expressions are `Send`.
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
        let request = ScanRequest {
            projection: match projection {
                Some(projection) => projection.iter().map(|at| self.columns().0[*at]).collect(),
                None => self.columns().0.clone(),
            },
            filters: filters.to_vec(),
            limit,
            max_partitions: session.config().target_partitions(),
        };
        Box::pin(ready(self.plan_scan(session, request)))
    }
}

/// Whether a filter that names no column is false or NULL. The optimiser can reduce a filter to that after the table has accepted it.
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
