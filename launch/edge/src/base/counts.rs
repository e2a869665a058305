//! The state that a running node shares with its runner: a foreground command, or the threads that
//! talk to the launcher.
//!
//! The node's report flows out through it. The launcher's overview, the resource manager's settings
//! and the user's pause flow in.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_capture::PauseSwitch;
use tidewire_resources::Tuning;
use tidewire_store::Store;

use super::control::{Report, TopicReport};
use super::neighbour::Neighbourhood;

type ReportSource = Box<dyn Fn() -> Report + Send + Sync>;

/// Connects a node with its runner. All clones share the same state.
#[derive(Clone, Default)]
pub struct Counts {
    source: Arc<Mutex<Option<ReportSource>>>,
    /// The counts of each topic from before the node started over.
    carried: Arc<Mutex<BTreeMap<String, TopicReport>>>,
    neighbours: Arc<Mutex<Neighbourhood>>,
    /// A viewer displays one in this many samples; 0 means all of them.
    shows: Arc<AtomicU32>,
    /// The commit interval that the resource manager wants for a recorder; 0 leaves it unchanged.
    commit_ms: Arc<AtomicU32>,
    pause: PauseSwitch,
}

impl Counts {
    /// Sets the function that builds the node's report from now on. This drops the previous
    /// function, and with it whatever that has captured.
    pub fn provide(&self, source: impl Fn() -> Report + Send + Sync + 'static) {
        *self.source.lock() = Some(Box::new(source));
    }

    /// Ends the report of a node that starts over. Its later reports count on from this one.
    pub(crate) fn carry_over(&self) {
        let last = self.get();
        let mut source = self.source.lock();
        *source = None;
        *self.carried.lock() = last.topics;
    }

    /// Builds the current report. It is empty until the node has called [`Self::provide`].
    pub fn get(&self) -> Report {
        let source = self.source.lock();
        let mut report = source.as_ref().map(|source| source()).unwrap_or_default();
        for (topic, earlier) in self.carried.lock().iter() {
            report.topics.entry(topic.clone()).or_default().add(earlier);
        }
        report
    }

    /// Stores the launcher's overview of all nodes.
    pub fn meet(&self, neighbours: Neighbourhood) {
        *self.neighbours.lock() = neighbours;
    }

    /// The nodes of the graph; none without a launcher.
    pub fn neighbours(&self) -> Neighbourhood {
        self.neighbours.lock().clone()
    }

    /// Applies settings of the resource manager.
    pub fn tune(&self, tuning: Tuning) {
        tuning.waiting.choose();
        self.shows.store(tuning.shows.unwrap_or(0), Ordering::Relaxed);
        self.commit_ms.store(tuning.commit_ms.unwrap_or(0), Ordering::Relaxed);
    }

    /// A viewer displays one in this many samples.
    pub fn shows(&self) -> &AtomicU32 {
        &self.shows
    }

    /// The switch that pauses the node, if it is a recorder.
    pub fn pause(&self) -> &PauseSwitch {
        &self.pause
    }

    /// Applies the resource manager's commit interval to a store, if it has set one.
    pub fn pace(&self, store: &Store) {
        match self.commit_ms.load(Ordering::Relaxed) {
            0 => {}
            ms => store.commit_every(Duration::from_millis(ms.into())),
        }
    }
}
