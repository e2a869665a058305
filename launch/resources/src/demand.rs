//! What a node is, as far as its share of a host goes.

use serde::{Deserialize, Serialize};
use tidewire_graph::Resources;

/// What a node asks of its host, and what can be changed in it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Demand {
    /// A node without a class keeps the priority that it has.
    pub resources: Resources,
    /// Bytes that its kind needs for ordinary work.
    pub least_memory: u64,
    /// CPUs to run on; empty: all.
    pub pin: Vec<usize>,
    /// Niceness from -20 to 19 in place of that of its class; 0: as its class says.
    pub nice: i8,
    /// Which of its threads samples wait for.
    pub urgent: Urgent,
    /// What it can be told.
    pub knobs: Knobs,
}

/// The threads of a node that have to run at once. They alone get real-time priority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Urgent {
    /// Nothing is known of the program: all of them in the class control, else none.
    #[default]
    Unknown,
    /// Its first thread.
    Main,
    /// Those whose names begin so.
    Named(String),
}

/// Which parts of a [`Tuning`](crate::Tuning) a node follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Knobs {
    /// It can show fewer samples.
    pub shows: bool,
    /// It waits for samples.
    pub waits: bool,
    /// Its usual time between two commits in ms, if that may change.
    pub commit_ms: Option<u32>,
    /// It can give back memory that it no longer needs.
    pub tidies: bool,
}
