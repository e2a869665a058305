//! The glue that puts the sweep and the expansion of reading lists into DataFusion's plans.
//!
//! Both implement the small trait [`ReadingOperator`]. [`plan`] wraps one in a logical node, and
//! [`OperatorPlanner`] turns that into a physical node, which runs it once for each partition.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::{DFSchema, DFSchemaRef, Result};
use datafusion::execution::{SendableRecordBatchStream, SessionState, TaskContext};
use datafusion::logical_expr::{self, Expr, Extension, LogicalPlan, UserDefinedLogicalNodeCore};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{
    Distribution, LexOrdering, OrderingRequirements, PhysicalExpr, PhysicalSortExpr,
};
use datafusion::physical_plan::coop::make_cooperative;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
use datafusion::physical_planner::{ExtensionPlanner, PhysicalPlanner};
use futures::future::{BoxFuture, ready};
use futures::stream::BoxStream;

use crate::sql::scan::properties;

/// All inputs of an operator have the same columns, which its expressions refer to.
pub trait ReadingOperator: fmt::Debug + Send + Sync {
    fn name(&self) -> &'static str;

    /// The columns of the result.
    fn fields(&self, input: &DFSchema, exprs: &[Expr]) -> Result<Vec<Field>>;

    /// Rows that are equal in this many leading columns must be in one partition. So `Some(0)` asks
    /// for a single partition, while `None` accepts any partitioning.
    fn partition_columns(&self) -> Option<usize> {
        None
    }

    /// An input must be sorted by this many leading columns.
    fn sort_columns(&self, _input: usize) -> usize {
        0
    }

    fn run(self: Arc<Self>, task: OperatorTask) -> BoxStream<'static, Result<RecordBatch>>;
}

/// One partition of an operator's work.
pub struct OperatorTask {
    pub inputs: Vec<SendableRecordBatchStream>,
    pub exprs: Vec<Arc<dyn PhysicalExpr>>,
    /// The columns of the result.
    pub schema: SchemaRef,
    pub context: Arc<TaskContext>,
    /// The number of this partition, and how many there are.
    pub partition: usize,
    pub partitions: usize,
}

/// The logical plan that applies an operator to `inputs`, of which there must be at least one.
pub fn plan(
    operator: Arc<dyn ReadingOperator>,
    exprs: Vec<Expr>,
    inputs: Vec<LogicalPlan>,
) -> Result<LogicalPlan> {
    let node = Arc::new(OperatorNode::new(operator, exprs, inputs)?);
    Ok(LogicalPlan::Extension(Extension { node }))
}

#[derive(Debug)]
struct OperatorNode {
    operator: Arc<dyn ReadingOperator>,
    exprs: Vec<Expr>,
    inputs: Vec<LogicalPlan>,
    schema: DFSchemaRef,
}

impl OperatorNode {
    fn new(
        operator: Arc<dyn ReadingOperator>,
        exprs: Vec<Expr>,
        inputs: Vec<LogicalPlan>,
    ) -> Result<Self> {
        let fields = operator.fields(inputs[0].schema(), &exprs)?;
        let schema = Arc::new(DFSchema::try_from(Schema::new(fields))?);
        Ok(Self { operator, exprs, inputs, schema })
    }

    fn to_physical(
        &self,
        inputs: &[Arc<dyn ExecutionPlan>],
        planner: &dyn PhysicalPlanner,
        state: &SessionState,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let columns = self.inputs[0].schema();
        let exprs =
            self.exprs.iter().map(|expr| planner.create_physical_expr(expr, columns, state));
        Ok(Arc::new(OperatorExec {
            operator: self.operator.clone(),
            exprs: exprs.collect::<Result<_>>()?,
            properties: properties(self.schema.inner(), partition_count(inputs)),
            inputs: inputs.to_vec(),
        }))
    }
}

/// DataFusion compares and hashes nodes. An operator supports neither, so it equals only itself.
impl PartialEq for OperatorNode {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.operator, &other.operator)
            && self.exprs == other.exprs
            && self.inputs == other.inputs
    }
}

impl Eq for OperatorNode {}

impl PartialOrd for OperatorNode {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (self == other).then_some(Ordering::Equal)
    }
}

impl Hash for OperatorNode {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.exprs.hash(state);
        self.inputs.hash(state);
    }
}

impl UserDefinedLogicalNodeCore for OperatorNode {
    fn name(&self) -> &str {
        self.operator.name()
    }

    fn inputs(&self) -> Vec<&LogicalPlan> {
        self.inputs.iter().collect()
    }

    fn schema(&self) -> &DFSchemaRef {
        &self.schema
    }

    fn expressions(&self) -> Vec<Expr> {
        self.exprs.clone()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.operator.name())
    }

    fn with_exprs_and_inputs(&self, exprs: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Self::new(self.operator.clone(), exprs, inputs)
    }

    /// Operators find their columns by position, so they need all of them.
    fn necessary_children_exprs(&self, _: &[usize]) -> Option<Vec<Vec<usize>>> {
        Some(self.inputs.iter().map(|input| (0..input.schema().fields().len()).collect()).collect())
    }
}

pub(crate) struct OperatorPlanner;

impl ExtensionPlanner for OperatorPlanner {
    /// This spells out the signature that `async_trait` generates. It is no `async fn`, for which
    /// rustc takes seconds to prove that the plans are `Send`.
    fn plan_extension<
        'this: 'future,
        'planner: 'future,
        'node: 'future,
        'plans: 'future,
        'plan: 'future,
        'inputs: 'future,
        'state: 'future,
        'future,
    >(
        &'this self,
        planner: &'planner dyn PhysicalPlanner,
        node: &'node dyn logical_expr::UserDefinedLogicalNode,
        _: &'plans [&'plan LogicalPlan],
        inputs: &'inputs [Arc<dyn ExecutionPlan>],
        state: &'state SessionState,
    ) -> BoxFuture<'future, Result<Option<Arc<dyn ExecutionPlan>>>> {
        let node = node.as_any().downcast_ref::<OperatorNode>();
        Box::pin(ready(node.map(|node| node.to_physical(inputs, planner, state)).transpose()))
    }
}

#[derive(Clone, Debug)]
struct OperatorExec {
    operator: Arc<dyn ReadingOperator>,
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    inputs: Vec<Arc<dyn ExecutionPlan>>,
    properties: Arc<PlanProperties>,
}

fn partition_count(inputs: &[Arc<dyn ExecutionPlan>]) -> usize {
    inputs[0].output_partitioning().partition_count()
}

fn leading_columns(input: &Arc<dyn ExecutionPlan>, count: usize) -> Vec<Arc<dyn PhysicalExpr>> {
    let schema = input.schema();
    (0..count).map(|index| Arc::new(Column::new(schema.field(index).name(), index)) as _).collect()
}

impl DisplayAs for OperatorExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.operator.name())
    }
}

impl ExecutionPlan for OperatorExec {
    fn name(&self) -> &str {
        self.operator.name()
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.inputs.iter().collect()
    }

    fn required_input_distribution(&self) -> Vec<Distribution> {
        let distributions =
            self.inputs.iter().map(|input| match self.operator.partition_columns() {
                None => Distribution::UnspecifiedDistribution,
                Some(0) => Distribution::SinglePartition,
                Some(count) => Distribution::HashPartitioned(leading_columns(input, count)),
            });
        distributions.collect()
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        let orders = self.inputs.iter().enumerate().map(|(index, input)| {
            let keys = leading_columns(input, self.operator.sort_columns(index));
            LexOrdering::new(keys.into_iter().map(PhysicalSortExpr::new_default))
        });
        orders.map(|order| order.map(OrderingRequirements::from)).collect()
    }

    fn with_new_children(
        self: Arc<Self>,
        inputs: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let properties = properties(&self.schema(), partition_count(&inputs));
        Ok(Arc::new(Self { inputs, properties, ..Self::clone(&self) }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let inputs = self.inputs.iter().map(|input| input.execute(partition, context.clone()));
        let inputs = inputs.collect::<Result<_>>()?;
        let task = OperatorTask {
            inputs,
            exprs: self.exprs.clone(),
            schema: self.schema(),
            context,
            partition,
            partitions: partition_count(&self.inputs),
        };
        let batches = self.operator.clone().run(task);
        // Few rows can give many batches, between which the statement may be cancelled.
        Ok(make_cooperative(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches))))
    }
}
