//! Shared memory that writers give back.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::WriterCore;

static WRITERS: Mutex<Vec<Weak<WriterCore>>> = Mutex::new(Vec::new());

pub(super) fn enrol(writer: &Arc<WriterCore>) {
    let mut all = WRITERS.lock();
    if all.len() == all.capacity() {
        all.retain(|writer| writer.strong_count() > 0);
    }
    all.push(Arc::downgrade(writer));
}

/// Has all writers of this process give back the shared memory of samples over 4 KiB that their readers are done with. It is for
/// a program that rests after a burst: the next samples have to fetch that memory again. A writer that is writing is left out.
pub fn tidy_writers() {
    let all: Vec<_> = WRITERS.lock().iter().filter_map(Weak::upgrade).collect();
    for writer in all {
        if let Some(shm) = writer.state.try_lock().as_mut().and_then(|state| state.shm.as_mut()) {
            shm.tidy();
        }
    }
}
