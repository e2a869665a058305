//! Returns unused shared memory to the system.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::WriterCore;

static WRITERS: Mutex<Vec<Weak<WriterCore>>> = Mutex::new(Vec::new());

pub(super) fn register_for_trim(writer: &Arc<WriterCore>) {
    let mut all = WRITERS.lock();
    if all.len() == all.capacity() {
        all.retain(|writer| writer.strong_count() > 0);
    }
    all.push(Arc::downgrade(writer));
}

/// Makes all writers of this process release the shared memory of samples over 4 KiB that their
/// readers are done with. Call it when idle after a burst: later samples must fault that memory in
/// again. A writer that is in a write is skipped.
pub fn trim_writers() {
    let all: Vec<_> = WRITERS.lock().iter().filter_map(Weak::upgrade).collect();
    for writer in all {
        if let Some(shm) = writer.state.try_lock().as_mut().and_then(|state| state.shm.as_mut()) {
            shm.trim();
        }
    }
}
