//! A participant's subscriber ports, which the janitor connects to new writers while the readers
//! are idle.
//!
//! A reader maps a writer's memory only when it polls. If a writer came and went between two polls,
//! its memory would be removed with all its samples.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::control::NO_GENERATION;
use crate::sample::SubscriberPort;

/// The ports of all open readers, shared with the janitor thread.
///
/// IMPORTANT: the janitor must never hold the last reference to a port, whose drop waits for the
/// janitor. So each reader removes its own.
#[derive(Clone, Default)]
pub(crate) struct Subscribers(Arc<Mutex<Vec<WatchedPort>>>);

struct WatchedPort {
    port: Arc<SubscriberPort>,
    /// The value of the domain's change counter when the port was last connected.
    connected_generation: u64,
}

impl Subscribers {
    pub(crate) fn add(&self, port: &Arc<SubscriberPort>) {
        self.0.lock().push(WatchedPort { port: port.clone(), connected_generation: NO_GENERATION });
    }

    pub(crate) fn remove(&self, port: &Arc<SubscriberPort>) {
        let mut ports = self.0.lock();
        if let Some(index) = ports.iter().position(|watched| Arc::ptr_eq(&watched.port, port)) {
            ports.swap_remove(index);
        }
    }

    /// Maps the memory of the writers that have appeared since the last call.
    pub(crate) fn connect_to_new_writers(&self) {
        for watched in &mut *self.0.lock() {
            let generation = watched.port.context().control.generation();
            if watched.connected_generation != generation {
                watched.connected_generation = generation;
                // The answer does not matter: asking makes iceoryx2 update its connections.
                watched.port.has_samples();
            }
        }
    }
}
