//! An operator that changes what DataFusion believes about its input, and leaves the rows as they
//! are.
//!
//! DataFusion tracks *facts* about each physical operator's output: its orders, and which columns
//! are constant, equal or unique. It leaves out the sorts that these make needless. Workarounds put
//! this operator above one whose facts are wrong, or too weak.

use std::fmt;
use std::sync::Arc;

use datafusion::common::{Result, Statistics};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::EquivalenceProperties;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};

/// The input, with these orders, constants and equalities in place of its own.
pub(super) fn declare(
    input: Arc<dyn ExecutionPlan>,
    facts: EquivalenceProperties,
) -> Arc<dyn ExecutionPlan> {
    let properties = PlanProperties::clone(input.properties()).with_eq_properties(facts);
    Arc::new(DeclaredExec { input, properties: Arc::new(properties) })
}

/// The input, of whose values nothing is known.
pub(super) fn forget_facts(input: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
    let unknown = EquivalenceProperties::new(input.schema());
    declare(input, unknown)
}

/// The operator whose rows a plan has, without any declaration of facts.
pub(crate) fn undeclared(plan: &Arc<dyn ExecutionPlan>) -> &Arc<dyn ExecutionPlan> {
    plan.downcast_ref::<DeclaredExec>().map_or(plan, |declared| undeclared(&declared.input))
}

#[derive(Debug)]
struct DeclaredExec {
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
}

impl DisplayAs for DeclaredExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for DeclaredExec {
    fn name(&self) -> &str {
        "DeclaredProperties"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn benefits_from_input_partitioning(&self) -> Vec<bool> {
        vec![false]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(declare(children.swap_remove(0), self.properties.eq_properties.clone()))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        self.input.execute(partition, context)
    }

    fn partition_statistics(&self, partition: Option<usize>) -> Result<Arc<Statistics>> {
        self.input.partition_statistics(partition)
    }
}
