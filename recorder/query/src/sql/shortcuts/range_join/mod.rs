//! A join on a range of time, such as the rows of the five seconds before each fault.
//!
//! DataFusion tests its condition on every pair of rows with equal keys. [`RangeJoinExec`] sorts
//! the left side by time, and tests only the *candidates*: the pairs whose ranges overlap. It still
//! evaluates the whole condition on those, so the ranges only have to miss no match.
//!
//! `plan` finds the ranges in a condition, `index` holds the left side, and `run` joins one
//! partition of the right side with it.

mod index;
mod plan;
mod run;
mod sides;

use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::common::{DataFusionError, Result, plan_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, TryFutureExt, TryStreamExt, stream};

use index::LeftIndex;
use plan::RangeJoin;
use run::PartitionJoin;
pub(crate) use sides::SmallerSideFirst;

type FutureIndex = Shared<BoxFuture<'static, Result<Arc<LeftIndex>, Arc<DataFusionError>>>>;

/// Replaces a hash join or a nested-loop join whose condition bounds a time on both ends.
pub(super) fn by_ranges(join: &Arc<dyn ExecutionPlan>) -> Option<Arc<dyn ExecutionPlan>> {
    let plan = RangeJoin::of(join)?;
    // The right rows without a match follow the others of their batch.
    let breaks_order = plan.pads_right() && join.output_ordering().is_some();
    if breaks_order || join.fetch().is_some() {
        return None;
    }
    Some(Arc::new(RangeJoinExec {
        plan: Arc::new(plan),
        sides: <[_; 2]>::try_from(join.children()).ok()?.map(Arc::clone),
        shared_index: OnceLock::new(),
        properties: join.properties().clone(),
    }))
}

pub(crate) struct RangeJoinExec {
    plan: Arc<RangeJoin>,
    /// The left side has either one partition, or one with the keys of each on the right.
    sides: [Arc<dyn ExecutionPlan>; 2],
    shared_index: OnceLock<FutureIndex>,
    properties: Arc<PlanProperties>,
}

impl RangeJoinExec {
    /// The left rows that a partition of the right side is joined with.
    fn index_for(&self, partition: usize, context: &Arc<TaskContext>) -> FutureIndex {
        let [left, right] = &self.sides;
        let read = |partition, readers| {
            let rows = left.execute(partition, context.clone());
            let plan = self.plan.clone();
            let context = context.clone();
            let index = async move { LeftIndex::read(rows?, &plan, readers, &context).await };
            index.map_ok(Arc::new).map_err(Arc::new).boxed().shared()
        };

        if left.output_partitioning().partition_count() > 1 {
            return read(partition, 1);
        }
        let readers = right.output_partitioning().partition_count();
        self.shared_index.get_or_init(|| read(0, readers)).clone()
    }
}

impl fmt::Debug for RangeJoinExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fmt_as(DisplayFormatType::Default, f)
    }
}

impl DisplayAs for RangeJoinExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RangeJoin { join_type, left, filter, .. } = &*self.plan;
        let keys = left.keys.len();
        write!(f, "RangeJoin: join_type={join_type}, keys={keys}, filter={}", filter.expression())
    }
}

impl ExecutionPlan for RangeJoinExec {
    fn name(&self) -> &str {
        "RangeJoin"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.sides.iter().collect()
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Ok(sides) = children.try_into() else {
            return plan_err!("RangeJoin needs two children");
        };
        let plan = self.plan.clone();
        let properties = self.properties.clone();
        Ok(Arc::new(Self { plan, sides, shared_index: OnceLock::new(), properties }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let batch_rows = context.session_config().batch_size();
        let index = self.index_for(partition, &context).map_err(DataFusionError::Shared);
        let right = self.sides[1].execute(partition, context)?;
        let plan = self.plan.clone();

        let joined = stream::once(index.map_ok(move |index| {
            let join = PartitionJoin::new(plan, index, right, batch_rows);
            stream::try_unfold(join, async |mut join| {
                Result::<_>::Ok(join.next_batch().await?.map(|batch| (batch, join)))
            })
        }));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), joined.try_flatten())))
    }
}
