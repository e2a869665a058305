//! Cancels a join while it runs.
//!
//! A join compares a batch with all rows of its other side before it looks for input again. That can take minutes, during which its
//! thread would not notice that the runtime has shut down.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{Result, exec_err};
use datafusion::config::ConfigOptions;
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, NestedLoopJoinExec, NestedLoopJoinExecBuilder,
};

use super::functions::checked;

thread_local! {
    static CURRENT: OnceCell<Cancellation> = const { OnceCell::new() };
}

/// The cancellation flag of one query's threads.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cancellation(Arc<AtomicBool>);

impl Cancellation {
    /// Binds the current thread to this flag.
    pub fn adopt_thread(&self) {
        CURRENT.with(|current| drop(current.set(self.clone())));
    }

    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn check() -> Result<()> {
        if Self::is_requested() { exec_err!("the query was cancelled") } else { Ok(()) }
    }

    pub fn is_requested() -> bool {
        CURRENT.with(|current| current.get().is_some_and(|it| it.0.load(Ordering::Relaxed)))
    }
}

/// Makes joins yield between output batches, and check for cancellation whenever they evaluate their filter.
#[derive(Debug)]
pub(crate) struct CancellableJoins;

impl PhysicalOptimizerRule for CancellableJoins {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        config: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let guard = |filter: &JoinFilter| {
            let (function, config) = (checked(), Arc::new(config.clone()));
            let (name, field) =
                (function.name().to_owned(), Field::new("filter", DataType::Boolean, true));
            let arguments = vec![filter.expression().clone()];
            let call = ScalarFunctionExpr::new(&name, function, arguments, field.into(), config);
            JoinFilter::new(
                Arc::new(call),
                filter.column_indices().to_vec(),
                filter.schema().clone(),
            )
        };
        plan.transform_up(|node| {
            let join: Arc<dyn ExecutionPlan> = if let Some(join) =
                node.downcast_ref::<NestedLoopJoinExec>()
            {
                Arc::new(
                    NestedLoopJoinExecBuilder::from(join)
                        .with_filter(join.filter().map(guard))
                        .build()?,
                )
            } else if let Some(join) = node.downcast_ref::<HashJoinExec>() {
                match join.filter() {
                    Some(filter) => join.builder().with_filter(Some(guard(filter))).build_exec()?,
                    None => node,
                }
            } else if node.is::<CrossJoinExec>() {
                node
            } else {
                return Ok(Transformed::no(node));
            };
            Ok(Transformed::yes(Arc::new(CooperativeExec::new(join)) as Arc<dyn ExecutionPlan>))
        })
        .data()
    }

    fn name(&self) -> &str {
        "CancellableJoins"
    }

    fn schema_check(&self) -> bool {
        true
    }
}
