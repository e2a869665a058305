//! `ROLLUP`, `CUBE` and `GROUPING SETS` from the states of the *finest* groups: those by all keys.
//!
//! DataFusion aggregates each row once for each set. Here each state is copied to each set instead.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::aggregates::{AggregateExec, PhysicalGroupBy, evaluate_group_by};
use datafusion::physical_plan::empty::EmptyExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{StreamExt, TryStreamExt, stream};

use super::{RunAggregateExec, regrouped};
use crate::sql::shortcuts::Shortcuts;
use crate::sql::shortcuts::pipeline::all_columns;
use crate::sql::workarounds::undeclared;

/// Replaces a partial aggregate with grouping sets.
pub(super) fn from_finest_groups(
    original: &AggregateExec,
    shortcuts: &Shortcuts,
) -> Option<Arc<dyn ExecutionPlan>> {
    let sets = original.group_expr();
    if sets.is_empty() {
        return None;
    }
    let finest = regrouped(original, sets.expr().to_vec(), undeclared(original.input()).clone())?;
    let finest = RunAggregateExec::new(&finest, shortcuts)?;

    let names = sets.expr().iter().map(|(_, name)| name.clone());
    let keys = all_columns(&finest.schema()).into_iter().zip(names).collect();
    let no_rows = Arc::new(EmptyExec::new(original.input().schema()));
    Some(Arc::new(SubtotalsExec {
        finest: Arc::new(finest),
        sets: PhysicalGroupBy::new(keys, sets.null_expr().to_vec(), sets.groups().to_vec(), true),
        of_no_rows: Arc::new(original.clone()).with_new_children(vec![no_rows]).ok()?,
        properties: original.properties().clone(),
    }))
}

#[derive(Clone, Debug)]
struct SubtotalsExec {
    finest: Arc<dyn ExecutionPlan>,
    /// The sets, on the columns of `finest`.
    sets: PhysicalGroupBy,
    /// The original aggregate without input. It gives the grand total, which even no rows have.
    of_no_rows: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

/// A batch of states for each set.
fn copies(
    sets: &PhysicalGroupBy,
    finest: &RecordBatch,
    schema: &SchemaRef,
) -> Result<Vec<RecordBatch>> {
    let states = &finest.columns()[sets.expr().len()..];
    let copy = |keys: Vec<_>| Ok(RecordBatch::try_new(schema.clone(), [&keys, states].concat())?);
    evaluate_group_by(sets, finest)?.into_iter().map(copy).collect()
}

impl DisplayAs for SubtotalsExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Subtotals: sets={}", self.sets.groups().len())
    }
}

impl ExecutionPlan for SubtotalsExec {
    fn name(&self) -> &str {
        "Subtotals"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.finest]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let finest = children.pop().unwrap_or_else(|| self.finest.clone());
        Ok(Arc::new(Self { finest, ..Self::clone(&self) }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let grand_total = (partition == 0).then(|| self.of_no_rows.execute(0, context.clone()));
        let grand_total = stream::iter(grand_total).try_flatten();

        let sets = self.sets.clone();
        let schema = self.schema();
        let subtotals = self.finest.execute(partition, context)?.map(move |finest| {
            Result::<_>::Ok(stream::iter(copies(&sets, &finest?, &schema)?).map(Ok))
        });
        let states = subtotals.try_flatten().chain(grand_total);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), states)))
    }
}
