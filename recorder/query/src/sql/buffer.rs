//! Answers that can be made anew as long as nobody has seen anything of them.

use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::{StreamExt, stream};

/// Bytes of an answer that wait until all of it is there.
const HELD: usize = 16 << 20;

/// Returns once an answer is there, or has begun to be long.
///
/// # Errors
/// What went wrong before that.
pub(crate) async fn buffer_start(
    mut answer: SendableRecordBatchStream,
) -> Result<SendableRecordBatchStream> {
    let (mut held, mut bytes) = (Vec::new(), 0);
    while bytes < HELD {
        let Some(batch) = answer.next().await.transpose()? else { break };
        bytes += batch_bytes(&batch);
        held.push(Ok(batch));
    }
    let schema = answer.schema();
    let all = stream::iter(held).chain(answer.fuse());
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, all)))
}

/// Bytes of a batch's rows, which may be a slice of something larger.
pub(crate) fn batch_bytes(batch: &RecordBatch) -> usize {
    let columns = batch.columns().iter();
    columns.map(|column| column.to_data().get_slice_memory_size().unwrap_or(0)).sum()
}
