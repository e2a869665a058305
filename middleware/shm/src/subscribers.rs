//! A participant's subscriber ports, which the janitor connects to new writers while the readers are idle.
//!
//! A reader maps a writer's memory only when it polls. If a writer came and went between two polls,
//! its memory would be removed with all its samples.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::sample::SubscriberPort;

/// Each port has the domain generation at which it was last connected.
///
/// IMPORTANT: the janitor must never hold the last reference to a port, whose drop waits for the
/// janitor. So each reader removes its own.
#[derive(Clone, Default)]
pub(crate) struct Subscribers(Arc<Mutex<Vec<Seen>>>);

type Seen = (Arc<SubscriberPort>, u64);

impl Subscribers {
    pub(crate) fn add(&self, port: &Arc<SubscriberPort>) {
        self.0.lock().push((port.clone(), u64::MAX));
    }

    pub(crate) fn remove(&self, port: &Arc<SubscriberPort>) {
        let mut all = self.0.lock();
        if let Some(at) = all.iter().position(|(other, _)| Arc::ptr_eq(other, port)) {
            all.swap_remove(at);
        }
    }

    /// Maps the memory of the writers that have appeared since.
    pub(crate) fn connect(&self) {
        for (port, seen) in &mut *self.0.lock() {
            let generation = port.shared().control.generation();
            if std::mem::replace(seen, generation) != generation {
                port.waits();
            }
        }
    }
}
