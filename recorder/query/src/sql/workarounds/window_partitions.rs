//! Tells a window operator that its input is sorted by the keys of `PARTITION BY`.
//!
//! DataFusion proves this when it checks the plan. The operator proves it again when it starts, by
//! a weaker method that fails if a key equals another column or a constant, or if the range of its
//! values cannot be computed.
//!
//! Such an operator is rebuilt on an input that has the keys as further columns, and is declared to
//! be sorted by them. No rows are sorted for this.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, internal_err};
use datafusion::config::ConfigOptions;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::window::{StandardWindowExpr, WindowExpr};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, InputOrderMode};

use super::declared::declare;
use super::physical_rule::{PhysicalRule, Plan};
use crate::sql::walk::WalkDyn;

/// This rule must follow all rules that build window operators.
pub(crate) const SORTED_PARTITIONS: PhysicalRule =
    PhysicalRule::new("SortedPartitions", declare_all_partitions);

fn declare_all_partitions(plan: Plan, _: &ConfigOptions) -> Result<Plan> {
    plan.transform_up_dyn(declare_partitions).data()
}

fn declare_partitions(node: Plan) -> Result<Transformed<Plan>> {
    let Some(functions) = unproven_functions(&node) else { return Ok(Transformed::no(node)) };
    let input = node.children()[0];
    let input_width = input.schema().fields().len();

    let (sorted, keys) = with_sorted_key_columns(input, functions[0].partition_by())?;

    let functions = functions.iter().map(|function| partitioned_by(function, &keys));
    let functions = functions.collect::<Result<_>>()?;
    let window: Plan = if node.is::<WindowAggExec>() {
        Arc::new(WindowAggExec::try_new(functions, sorted, true)?)
    } else {
        Arc::new(BoundedWindowAggExec::try_new(functions, sorted, InputOrderMode::Sorted, true)?)
    };

    let mut results = columns_of(&window);
    results.drain(input_width..input_width + keys.len());
    let without_keys = Arc::new(ProjectionExec::try_new(results, window)?);
    // IMPORTANT: the operators above must not learn of the made-up direction of the keys, or they
    // could leave out a sort.
    Ok(Transformed::yes(declare(without_keys, node.equivalence_properties().clone())))
}

/// Appends the keys to the input as columns, and declares it sorted by them. Returns these columns
/// too. They are needed because even a declared order of an expression may not be found.
fn with_sorted_key_columns(
    input: &Plan,
    partition_by: &[Arc<dyn PhysicalExpr>],
) -> Result<(Plan, Vec<Arc<dyn PhysicalExpr>>)> {
    let mut columns = columns_of(input);
    let mut keys: Vec<Arc<dyn PhysicalExpr>> = Vec::new();
    for key in partition_by {
        let name = format!("partition key {}", keys.len());
        keys.push(Arc::new(Column::new(&name, columns.len())));
        columns.push((Arc::clone(key), name));
    }
    let with_keys = Arc::new(ProjectionExec::try_new(columns, Arc::clone(input))?);

    // The operator only looks for the rows at which a key changes, so any direction will do.
    let order = keys.iter().cloned().map(PhysicalSortExpr::new_default);
    let facts = EquivalenceProperties::new_with_orderings(with_keys.schema(), [order]);
    Ok((declare(with_keys, facts), keys))
}

/// The functions of a window operator that would refuse to start.
fn unproven_functions(node: &Plan) -> Option<&[Arc<dyn WindowExpr>]> {
    let (functions, proven) = if let Some(window) = node.downcast_ref::<WindowAggExec>() {
        (window.window_expr(), window.partition_by_sort_keys())
    } else if let Some(window) = node.downcast_ref::<BoundedWindowAggExec>()
        && window.input_order_mode == InputOrderMode::Sorted
    {
        (window.window_expr(), window.partition_by_sort_keys())
    } else {
        return None;
    };
    let key_count = functions.first()?.partition_by().len();
    let is_proven = proven.is_ok_and(|proven| proven.len() == key_count);
    (!is_proven).then_some(functions)
}

fn columns_of(plan: &Plan) -> Vec<(Arc<dyn PhysicalExpr>, String)> {
    let schema = plan.schema();
    let names = schema.fields().iter().map(|field| field.name()).enumerate();
    names.map(|(index, name)| (Arc::new(Column::new(name, index)) as _, name.clone())).collect()
}

/// A window function with other partition keys. Aggregates have moved to our own operator for
/// frames by now, so only DataFusion's standard window functions are left.
fn partitioned_by(
    function: &Arc<dyn WindowExpr>,
    keys: &[Arc<dyn PhysicalExpr>],
) -> Result<Arc<dyn WindowExpr>> {
    let Some(standard) = function.as_any().downcast_ref::<StandardWindowExpr>() else {
        return internal_err!("{} has not got the frame operator", function.name());
    };
    Ok(Arc::new(StandardWindowExpr::new(
        Arc::clone(standard.get_standard_func_expr()),
        keys,
        function.order_by(),
        Arc::clone(function.get_window_frame()),
    )))
}
