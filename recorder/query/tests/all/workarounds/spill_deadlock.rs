//! The queue of files that a repartition spills to. `memory.rs` tests that our queries finish.

use std::sync::{Arc, Barrier};
use std::time::Duration;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::SpillManager;
use datafusion::physical_plan::metrics::{ExecutionPlanMetricsSet, SpillMetrics};
use datafusion::physical_plan::spill::spill_pool::{self, SpillPoolWriter};
use futures::TryStreamExt;

/// The ends of a queue into which two threads have spilled one batch each, at the same moment.
fn queue_with_two_open_files() -> (SpillPoolWriter, SendableRecordBatchStream) {
    // Writing so many rows takes long enough that the threads usually overlap.
    let values: ArrayRef = Arc::new(Int64Array::from_iter_values(0..4_000_000));
    let batch = RecordBatch::try_from_iter([("value", values)]).unwrap();

    for _ in 0..100 {
        let metrics = SpillMetrics::new(&ExecutionPlanMetricsSet::new(), 0);
        let manager = SpillManager::new(Arc::default(), metrics.clone(), batch.schema());
        let (writer, reader) = spill_pool::channel(usize::MAX, Arc::new(manager));
        let start = Barrier::new(2);
        let spill = || {
            start.wait();
            writer.push_batch(&batch).unwrap();
        };
        std::thread::scope(|scope| {
            scope.spawn(spill);
            spill();
        });
        if metrics.spill_file_count.value() == 2 {
            return (writer, reader);
        }
    }
    panic!("DataFusion keeps one file open now: delete workarounds/spill_deadlock");
}

#[test]
fn datafusion_does_not_read_the_second_open_file() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (_writer, mut reader) = queue_with_two_open_files();

    runtime.block_on(async {
        assert!(reader.try_next().await.unwrap().is_some());
        let second = tokio::time::timeout(Duration::from_secs(2), reader.try_next()).await;
        assert!(second.is_err(), "DataFusion reads it now: delete workarounds/spill_deadlock");
    });
}
