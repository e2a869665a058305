//! Gives each batch that a repartition spills a file of its own, since it can otherwise deadlock.
//!
//! Two inputs that spill at the same moment each open a file. The reader waits for more in the
//! older one while its batch is in the newer one, and the inputs wait for the reader. A file that
//! is full after one batch is finished at once, so the reader goes on to the next. The price is an
//! open file for each batch that waits on disk. This is DataFusion's issue 24883.
//!
//! One case remains, which no option reaches. A file whose write fails is never finished. If
//! another input's batch overtakes that error, the reader waits until the query is cancelled.

use datafusion::prelude::SessionConfig;

pub(crate) fn spill_one_batch_per_file(config: &mut SessionConfig) {
    // Only repartitions read this option. Sorts and groupings spill as before.
    config.options_mut().execution.max_spill_file_size_bytes = 0;
}
