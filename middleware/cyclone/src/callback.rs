//! Tracks whether this thread is in a callback from Cyclone DDS. Entities must not be deleted
//! there, because deletion waits for callbacks to return.

use std::cell::Cell;

thread_local! {
    /// Callbacks can nest: a write in one may deliver to a reader of the same participant.
    static DEPTH: Cell<u32> = const { Cell::new(0) };
}

pub(crate) struct CallbackGuard(());

/// Marks this thread as inside a callback until the guard is dropped.
pub(crate) fn enter() -> CallbackGuard {
    DEPTH.set(DEPTH.get() + 1);
    CallbackGuard(())
}

impl Drop for CallbackGuard {
    fn drop(&mut self) {
        DEPTH.set(DEPTH.get() - 1);
    }
}

pub(crate) fn is_inside() -> bool {
    DEPTH.get() > 0
}

/// Runs `delete` now, or on a new thread if this is a callback.
pub(crate) fn run_outside(delete: impl FnOnce() + Send + 'static) {
    if !is_inside() {
        delete();
    } else {
        // If no thread can be started, the entities leak until the process ends.
        let _ = std::thread::Builder::new().name("tidewire-leave".into()).spawn(delete);
    }
}
