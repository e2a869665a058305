//! The physical operator of `ASOF JOIN`.
//!
//! It has DataFusion partition both sides by their keys and sort them by keys and time. Each pair
//! of partitions then goes through an [`AsOfMerge`].

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::{Result, plan_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{
    Distribution, LexOrdering, OrderingRequirements, PhysicalExpr, PhysicalSortExpr,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
use futures::{StreamExt, stream};

use super::merge::{AsOfMerge, MatchCondition, OutputColumn};
use crate::sql::properties;

/// Joins two sides, whose last columns are their keys and their time.
#[derive(Debug)]
pub struct AsOfJoinExec {
    sides: [Arc<dyn ExecutionPlan>; 2],
    key_count: usize,
    columns: Vec<OutputColumn>,
    schema: SchemaRef,
    condition: MatchCondition,
    properties: Arc<PlanProperties>,
}

impl AsOfJoinExec {
    pub fn new(
        sides: [Arc<dyn ExecutionPlan>; 2],
        key_count: usize,
        columns: Vec<OutputColumn>,
        schema: SchemaRef,
        condition: MatchCondition,
    ) -> Self {
        let partitions = sides[0].output_partitioning().partition_count();
        let properties = properties(&schema, partitions);
        Self { sides, key_count, columns, schema, condition, properties }
    }

    /// The keys of a side, then its time.
    fn sort_columns(&self, side: &Schema) -> Vec<Arc<dyn PhysicalExpr>> {
        let width = side.fields().len();
        (width - self.key_count - 1..width).map(|index| column(side, index)).collect()
    }

    fn distribution(&self, side: &Schema) -> Distribution {
        match self.key_count {
            0 => Distribution::SinglePartition,
            count => Distribution::HashPartitioned(self.sort_columns(side)[..count].to_vec()),
        }
    }

    /// `tie_breaker` is the index of a column that orders the rows of equal time.
    fn ordering(&self, side: &Schema, tie_breaker: Option<usize>) -> Option<OrderingRequirements> {
        let mut columns = self.sort_columns(side);
        columns.extend(tie_breaker.map(|index| column(side, index)));
        let ascending = columns.into_iter().map(PhysicalSortExpr::new_default);
        LexOrdering::new(ascending).map(OrderingRequirements::from)
    }
}

fn column(schema: &Schema, index: usize) -> Arc<dyn PhysicalExpr> {
    Arc::new(Column::new(schema.field(index).name(), index))
}

impl DisplayAs for AsOfJoinExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AsOfJoin: keys={}", self.key_count)
    }
}

impl ExecutionPlan for AsOfJoinExec {
    fn name(&self) -> &str {
        "AsOfJoin"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.sides.iter().collect()
    }

    fn required_input_distribution(&self) -> Vec<Distribution> {
        self.sides.iter().map(|side| self.distribution(&side.schema())).collect()
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        let [left, right] = &self.sides;
        vec![
            self.ordering(&left.schema(), None),
            self.ordering(&right.schema(), self.condition.arrival),
        ]
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Ok(sides) = children.try_into() else {
            return plan_err!("AsOfJoin needs two children");
        };
        let columns = self.columns.clone();
        let schema = self.schema.clone();
        Ok(Arc::new(Self::new(sides, self.key_count, columns, schema, self.condition)))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let [left, right] = &self.sides;
        let merge = AsOfMerge::new(
            left.execute(partition, context.clone())?,
            right.execute(partition, context)?,
            self.key_count,
            self.columns.clone(),
            self.schema.clone(),
            self.condition,
        )?;
        let joined = stream::try_unfold(merge, async |mut merge| {
            Ok(merge.next_batch().await?.map(|batch| (batch, merge)))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), joined.boxed())))
    }
}
