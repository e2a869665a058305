//! Buffers the start of a result, so that a failed query can be retried before the client
//! has seen a row.

use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt, stream};
use tidewire_memory::Share;

const BUFFER_MEMORY: Share = Share::one_in(128).at_most(16 << 20);

/// Returns once the result is complete or the buffer is full, or with the first error before that.
pub(crate) async fn buffer_start(
    mut result: SendableRecordBatchStream,
) -> Result<SendableRecordBatchStream> {
    let mut buffered = Vec::new();
    let mut bytes = 0;
    while bytes < BUFFER_MEMORY.bytes() {
        let Some(batch) = result.next().await.transpose()? else { break };
        bytes += batch_bytes(&batch);
        buffered.push(Ok(batch));
    }
    let schema = result.schema();
    let batches = stream::iter(buffered).chain(result.fuse());
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, batches)))
}

/// The bytes of a batch's rows. It may be a slice of a larger one.
pub(crate) fn batch_bytes(batch: &RecordBatch) -> usize {
    let columns = batch.columns().iter();
    columns.map(|column| column.to_data().get_slice_memory_size().unwrap_or(0)).sum()
}
