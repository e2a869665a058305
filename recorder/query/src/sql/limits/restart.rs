//! Restarts a query with smaller batches if a join meets wide rows before the first output.
//!
//! The batch size is fixed for an execution, and the width of rows is known only once they are
//! read. So the join's memory guard leaves a request in [`Restart`] and fails. [`Restart::follow`]
//! then discards that result, and executes the plan again.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::common::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::context::SessionContext;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::execute_stream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt, TryStreamExt, stream};

/// No restart has been requested, and one is still possible.
const OPEN: usize = 0;
/// The execution has returned its first result, so it is too late for a request.
const CLOSED: usize = usize::MAX;

/// The batch size that an execution has requested, or else [`OPEN`] or [`CLOSED`].
#[derive(Debug)]
pub(crate) struct Restart(AtomicUsize);

impl Restart {
    /// Lets the next execution in this context request a restart.
    pub fn allow(context: &SessionContext) -> Arc<Self> {
        let restart = Arc::new(Self(OPEN.into()));
        context.state_ref().write().config_mut().set_extension(restart.clone());
        restart
    }

    /// Returns whether the query will restart. Among several requests, the first sets the size.
    pub(super) fn request(&self, batch_size: usize) -> bool {
        self.0.compare_exchange(OPEN, batch_size, Ordering::AcqRel, Ordering::Acquire)
            != Err(CLOSED)
    }

    /// The rows of this execution, or of the one that replaces it.
    pub fn follow(
        mut self: Arc<Self>,
        mut rows: SendableRecordBatchStream,
        context: SessionContext,
        plan: LogicalPlan,
    ) -> SendableRecordBatchStream {
        let schema = rows.schema();
        let settled = async move {
            loop {
                let first = rows.next().await;
                let batch_size = self.0.swap(CLOSED, Ordering::AcqRel);
                if batch_size == OPEN {
                    // A stream that has ended must not be polled again.
                    let rest = stream::iter(first.is_some().then_some(rows)).flatten();
                    return Result::<_>::Ok(stream::iter(first).chain(rest));
                }

                drop(rows);
                let state = context.state_ref();
                state.write().config_mut().options_mut().execution.batch_size = batch_size;
                self = Self::allow(&context);
                rows = execute(&context, &plan).await?;
            }
        };
        Box::pin(RecordBatchStreamAdapter::new(schema, stream::once(settled).try_flatten()))
    }
}

/// Starts the execution of a logical plan on this recorder alone.
pub(crate) async fn execute(
    context: &SessionContext,
    plan: &LogicalPlan,
) -> Result<SendableRecordBatchStream> {
    let state = context.state();
    execute_stream(state.create_physical_plan(plan).await?, state.task_ctx())
}
