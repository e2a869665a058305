//! A node's settings, which follow from its requests and from the active moves.

use serde::{Deserialize, Serialize};
use tidewire_graph::Class;
use tidewire_transport::Waiting;

use crate::Demand;

/// An adjustment that a controller makes, and later reverts. Most can be applied several times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Move {
    /// Readers sleep at once.
    Sleep,
    /// The class view shows half as much, and has a lower weight.
    Seen,
    /// The class compute takes larger batches, and has a lower weight.
    Computed,
    /// Recorders commit half as often.
    Kept,
    /// This node has a higher weight.
    Favour(String),
    /// This node busy-polls.
    Spin(String),
}

impl Move {
    /// How many times it may be applied.
    pub(crate) fn max_times(&self) -> usize {
        match self {
            Self::Sleep | Self::Spin(_) => 1,
            Self::Favour(_) => 2,
            Self::Seen | Self::Computed | Self::Kept => 3,
        }
    }

    /// How many times it is applied.
    pub(crate) fn times(&self, moves: &[Self]) -> usize {
        moves.iter().filter(|it| *it == self).count().min(self.max_times())
    }
}

/// The settings that a node applies itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tuning {
    /// How it waits for samples.
    pub waiting: Waiting,
    /// A viewer shows one in this many samples; `None`: all.
    pub shows: Option<u32>,
    /// The commit interval of a recorder, ms; `None`: unchanged.
    pub commit_ms: Option<u32>,
}

/// A change of one of a node's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Step {
    /// When, ns since the Unix epoch.
    pub time_ns: i64,
    /// Full name of the node.
    pub node: String,
    /// `priority`, `shows`, `waiting`, `commit`, `memory`, `processors`, or the controller's `process`.
    pub setting: String,
    /// Empty for the first step.
    pub before: String,
    /// The new value.
    pub after: String,
    pub reason: String,
}

impl Step {
    pub(crate) fn now(
        node: &str,
        setting: &str,
        [before, after]: [String; 2],
        reason: &str,
    ) -> Self {
        let (node, setting, reason) = (node.to_owned(), setting.to_owned(), reason.to_owned());
        Self { time_ns: tidewire_transport::now_ns(), node, setting, before, after, reason }
    }
}

/// All settings of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Setting {
    /// Added to the launcher's own niceness.
    pub nice: i32,
    pub tuning: Tuning,
}

/// Batching delays. A BEST_EFFORT reader has capacity for 20 ms of a fast topic.
const BATCH_DELAYS_MS: [u16; 3] = [5, 10, 20];

impl Setting {
    /// Priorities change only if the host `weighs`: otherwise a step could not be reverted.
    pub fn of(name: &str, demand: &Demand, moves: &[Move], weighs: bool) -> Self {
        let Some(class) = demand.resources.class else { return Self::default() };
        let knobs = demand.knobs;
        // A node with a deadline is never throttled.
        let is_throttled = |to: Class| class == to && demand.resources.deadline.is_none();
        let seen = if is_throttled(Class::View) { Move::Seen.times(moves) } else { 0 };
        let computed = if is_throttled(Class::Compute) { Move::Computed.times(moves) } else { 0 };
        let usual = match class {
            Class::Control => -10,
            Class::Record => -5,
            Class::Compute => 0,
            Class::View => 5,
        };
        let favours = Move::Favour(name.to_owned()).times(moves) as i32;
        let moved = (2 * seen + computed) as i32 - 3 * favours;
        let waiting = match computed {
            _ if !knobs.waits => Waiting::Look,
            _ if moves.contains(&Move::Spin(name.to_owned())) => Waiting::Spin,
            0 if moves.contains(&Move::Sleep) => Waiting::Sleep,
            0 => Waiting::Look,
            times => Waiting::Gather { ms: BATCH_DELAYS_MS[times - 1] },
        };
        let tuning = Tuning {
            waiting,
            shows: (knobs.shows && seen > 0).then(|| 1 << seen),
            commit_ms: knobs.commit_ms.map(|ms| ms << Move::Kept.times(moves)),
        };
        let nice = if demand.nice != 0 { 0 } else { usual + if weighs { moved } else { 0 } };
        Self { nice, tuning }
    }
}

impl Tuning {
    /// The name and description of each part.
    pub(crate) fn description(self) -> [(&'static str, String); 3] {
        let waiting = match self.waiting {
            Waiting::Spin => "spins".to_owned(),
            Waiting::Look => "spins, then sleeps".to_owned(),
            Waiting::Sleep => "sleeps".to_owned(),
            Waiting::Gather { ms } => format!("batches of {ms} ms"),
        };
        [
            (
                "shows",
                self.shows.map_or("all samples".to_owned(), |of| format!("1 of {of} samples")),
            ),
            ("waiting", waiting),
            ("commit", self.commit_ms.map(|ms| format!("every {ms} ms")).unwrap_or_default()),
        ]
    }
}
