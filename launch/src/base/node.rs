//! One node in a process: runs a built-in kind until it is told to stop, and reports what it counts.
//!
//! The same code serves a node under `tidewire up` (reports to the launcher's socket) and a
//! subcommand in a terminal (reports on a progress line).

pub mod alert;
pub mod child;
pub mod cluster;
pub mod controller;
pub mod demand;
pub mod detect;
pub mod door;
pub mod forecast;
pub mod ingress;
pub mod kinds;
pub mod link;
pub mod memory;
pub mod neighbour;
pub mod python;
pub mod record;
pub mod replay;
pub mod rerun;
pub mod retention;
pub mod rollup;
pub mod rules;
pub mod schema;
pub mod serve;
mod settings;
pub mod sites;
pub mod snapshot;
pub mod stream;
pub mod tier;
pub mod upstream;
pub mod view;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_resources::Tuning;
use tidewire_store::Store;

use self::neighbour::Neighbourhood;
use super::control::Report;

/// Asks a node to stop, from any thread or signal.
#[derive(Clone, Debug, Default)]
pub struct Stop(Arc<AtomicBool>);

impl Stop {
    /// A flag that SIGINT, SIGTERM and SIGHUP set.
    pub fn on_signals() -> anyhow::Result<Self> {
        let stop = Self::default();
        for signal in
            [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM, signal_hook::consts::SIGHUP]
        {
            signal_hook::flag::register(signal, stop.0.clone())?;
        }
        Ok(stop)
    }

    /// Like [`Stop::on_signals`], and a second signal ends the process at once: the way out, for
    /// someone at the keyboard, of a node that hangs.
    pub fn at_keyboard() -> anyhow::Result<Self> {
        let stop = Self::default();
        for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
            // In this order: the first signal finds the flag unset.
            signal_hook::flag::register_conditional_shutdown(signal, 130, stop.0.clone())?;
            signal_hook::flag::register(signal, stop.0.clone())?;
        }
        Ok(stop)
    }

    /// Stops.
    pub fn set(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// Whether it was asked to stop.
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    /// The flag, for libraries that take one.
    pub fn flag(&self) -> &AtomicBool {
        &self.0
    }

    /// Sleeps until asked to stop or until `done` says so.
    pub fn wait_or(&self, mut done: impl FnMut() -> bool) {
        while !self.is_set() && !done() {
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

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
