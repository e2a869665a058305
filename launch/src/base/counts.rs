//! The state that a running node shares with the process that runs it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_resources::Tuning;
use tidewire_store::Store;

use super::control::Report;
use super::neighbour::Neighbourhood;

type Source = Box<dyn Fn() -> Report + Send + Sync>;

/// What a node and those who run it know of each other: its counts, the nodes beside it, and how it is to work.
#[derive(Clone, Default)]
pub struct Counts {
    source: Arc<Mutex<Option<Source>>>,
    neighbours: Arc<Mutex<Neighbourhood>>,
    /// As in [`Tuning`]; 0 for `None`.
    shows: Arc<AtomicU32>,
    commit_ms: Arc<AtomicU32>,
}

impl Counts {
    /// The node says how its counts are read from now on.
    pub fn provide(&self, source: impl Fn() -> Report + Send + Sync + 'static) {
        *self.source.lock() = Some(Box::new(source));
    }

    /// The counts now; empty before the node has any.
    pub fn get(&self) -> Report {
        self.source.lock().as_ref().map(|source| source()).unwrap_or_default()
    }

    /// The launcher says which nodes there are.
    pub fn meet(&self, neighbours: Neighbourhood) {
        *self.neighbours.lock() = neighbours;
    }

    /// The nodes of the graph; none without a launcher.
    pub fn neighbours(&self) -> Neighbourhood {
        self.neighbours.lock().clone()
    }

    /// The launcher says how to work.
    pub fn tune(&self, tuning: Tuning) {
        tuning.waiting.choose();
        self.shows.store(tuning.shows.unwrap_or(0), Ordering::Relaxed);
        self.commit_ms.store(tuning.commit_ms.unwrap_or(0), Ordering::Relaxed);
    }

    /// Of how many samples a viewer is to show one.
    pub fn shows(&self) -> &AtomicU32 {
        &self.shows
    }

    /// Has a store commit as often as the launcher has said, if it has.
    pub fn pace(&self, store: &Store) {
        match self.commit_ms.load(Ordering::Relaxed) {
            0 => {}
            ms => store.commit_every(Duration::from_millis(ms.into())),
        }
    }
}
