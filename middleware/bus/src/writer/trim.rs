//! Returns unused shared memory to the system.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::WriterCore;

/// The writers of all participants in this process.
static WRITERS: Mutex<Vec<Weak<WriterCore>>> = Mutex::new(Vec::new());

pub(super) fn register_for_trim(writer: &Arc<WriterCore>) {
    let mut writers = WRITERS.lock();
    // Dropped writers are removed only when the list would have to grow.
    if writers.len() == writers.capacity() {
        writers.retain(|writer| writer.strong_count() > 0);
    }
    writers.push(Arc::downgrade(writer));
}

/// Makes all writers of this process release the shared memory of samples over 4 KiB that their
/// readers are done with. Call it when idle after a burst: later samples must fault that memory in
/// again. A writer that is in a write is skipped.
pub fn trim_writers() {
    let writers: Vec<_> = WRITERS.lock().iter().filter_map(Weak::upgrade).collect();
    for writer in writers {
        if let Some(mut state) = writer.state.try_lock()
            && let Some(shm) = &mut state.shm
        {
            shm.trim();
        }
    }
}
