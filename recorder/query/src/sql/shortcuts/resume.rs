//! Hands an input that a shortcut has begun to read to DataFusion's operator, which can spill.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::{EmptyRecordBatchStream, RecordBatchStreamAdapter};
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::{StreamExt, stream};

/// A plan that can run once. Its one partition has the batches that were `read`, and the `rest`.
pub(super) fn resumed_input(
    read: impl Iterator<Item = Result<RecordBatch>> + Send + 'static,
    rest: SendableRecordBatchStream,
) -> Result<Arc<dyn ExecutionPlan>> {
    let schema = rest.schema();
    let all = RecordBatchStreamAdapter::new(schema.clone(), stream::iter(read).chain(rest));
    let partition =
        Arc::new(BegunStream { schema: schema.clone(), rows: Mutex::new(Some(Box::pin(all))) });
    Ok(Arc::new(StreamingTableExec::try_new(schema, vec![partition], None, [], false, None)?))
}

struct BegunStream {
    schema: SchemaRef,
    rows: Mutex<Option<SendableRecordBatchStream>>,
}

impl fmt::Debug for BegunStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BegunStream")
    }
}

impl PartitionStream for BegunStream {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let rows = self.rows.lock().unwrap_or_else(PoisonError::into_inner).take();
        rows.unwrap_or_else(|| Box::pin(EmptyRecordBatchStream::new(self.schema.clone())))
    }
}
