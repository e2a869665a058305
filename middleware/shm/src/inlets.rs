//! The readers of a participant, so that they find new writers also while nobody takes from them.
//!
//! A reader maps a writer's memory when it looks for samples. That of a writer which has come and gone between two looks would be
//! removed, with all that was sent. So the janitor looks for them.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::sample::ShmInlet;

/// Each with the generation of the domain at the last look.
///
/// IMPORTANT: the janitor must never hold the last count of an inlet, whose drop waits for the janitor. So readers take theirs out.
#[derive(Clone, Default)]
pub(crate) struct Inlets(Arc<Mutex<Vec<Seen>>>);

type Seen = (Arc<ShmInlet>, u64);

impl Inlets {
    pub(crate) fn add(&self, inlet: &Arc<ShmInlet>) {
        self.0.lock().push((inlet.clone(), u64::MAX));
    }

    pub(crate) fn remove(&self, inlet: &Arc<ShmInlet>) {
        let mut all = self.0.lock();
        if let Some(at) = all.iter().position(|(other, _)| Arc::ptr_eq(other, inlet)) {
            all.swap_remove(at);
        }
    }

    /// Has them map the writers that have come since.
    pub(crate) fn connect(&self) {
        for (inlet, seen) in &mut *self.0.lock() {
            let generation = inlet.shared().control.generation();
            if std::mem::replace(seen, generation) != generation {
                inlet.waits();
            }
        }
    }
}
