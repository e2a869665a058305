//! Tells threads that sleep on something else, such as the bus, when the journal has been synced.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

type Listener = dyn Fn() + Send + Sync;

#[derive(Debug, Default)]
pub struct SyncListeners(Mutex<Vec<Weak<Listener>>>);

impl SyncListeners {
    pub fn add(&self, listener: &Arc<Listener>) {
        self.0.lock().push(Arc::downgrade(listener));
    }

    /// Calls the listeners, and forgets those that are gone.
    pub fn notify(&self) {
        self.0.lock().retain(|listener| {
            let Some(listener) = listener.upgrade() else { return false };
            listener();
            true
        });
    }
}
