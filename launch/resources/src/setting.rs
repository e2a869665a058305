//! Derives the settings of a node from its requests and from the controller's active [`Move`]s.
//!
//! The settings are a priority, which the manager applies, and a [`Tuning`], which the node applies
//! itself. They depend on no history, so a move is reverted by removing it from the list.

use serde::{Deserialize, Serialize};
use tidewire_graph::Class;
use tidewire_transport::Waiting;

use crate::{Demand, Knobs};

/// An adjustment that a controller makes, and later reverts. Most can be applied several times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Move {
    /// Readers sleep at once, without spinning first.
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

    /// How many times this move takes effect among `moves`.
    pub(crate) fn times_applied(&self, moves: &[Self]) -> usize {
        moves.iter().filter(|other| *other == self).count().min(self.max_times())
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

/// A change of one of a node's settings, described for the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Step {
    /// The time of the change, in ns since the Unix epoch.
    pub time_ns: i64,
    /// Full name of the node.
    pub node: String,
    /// `priority`, `shows`, `waiting`, `commit`, `memory`, `processors`, or the controller's
    /// `process`.
    pub setting: String,
    /// The old value, which is empty for the first step.
    pub before: String,
    /// The new value.
    pub after: String,
    pub reason: String,
}

impl Step {
    pub(crate) fn now(node: &str, setting: &str, before: &str, after: &str, reason: &str) -> Self {
        Self {
            time_ns: tidewire_transport::now_ns(),
            node: node.to_owned(),
            setting: setting.to_owned(),
            before: before.to_owned(),
            after: after.to_owned(),
            reason: reason.to_owned(),
        }
    }
}

/// All settings of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeSettings {
    /// This is added to the launcher's own niceness.
    pub nice_offset: i32,
    pub tuning: Tuning,
}

/// How long a node gathers samples after one, two or three of [`Move::Computed`]. A BEST_EFFORT
/// reader has capacity for 20 ms of a fast topic.
const BATCH_DELAYS_MS: [u16; 3] = [5, 10, 20];

// Each application of a move changes the niceness of the nodes that it concerns by this much.
const NICE_PER_VIEW_THROTTLE: i32 = 2;
const NICE_PER_COMPUTE_THROTTLE: i32 = 1;
const NICE_PER_FAVOUR: i32 = -3;

impl NodeSettings {
    /// Moves change the priority only if the host `can_restore_weights`, since otherwise they could
    /// not be reverted.
    pub fn new(name: &str, demand: &Demand, moves: &[Move], can_restore_weights: bool) -> Self {
        let Some(class) = demand.resources.class else { return Self::default() };
        let node_moves = NodeMoves::new(name, demand, moves);

        let nice_offset = if demand.has_explicit_nice() {
            0
        } else if can_restore_weights {
            class_nice_offset(class) + node_moves.nice_change()
        } else {
            class_nice_offset(class)
        };
        Self { nice_offset, tuning: node_moves.tuning(demand.knobs) }
    }

    pub fn without_moves(name: &str, demand: &Demand) -> Self {
        Self::new(name, demand, &[], false)
    }
}

/// Returns the niceness of a class, relative to the launcher's.
pub(crate) fn class_nice_offset(class: Class) -> i32 {
    match class {
        Class::Control => -10,
        Class::Record => -5,
        Class::Compute => 0,
        Class::View => 5,
    }
}

/// The active moves that concern one node.
struct NodeMoves {
    view_throttles: usize,
    compute_throttles: usize,
    commit_doublings: usize,
    favours: usize,
    spins: bool,
    sleeps: bool,
}

impl NodeMoves {
    fn new(name: &str, demand: &Demand, moves: &[Move]) -> Self {
        // A node with a deadline is never throttled.
        let may_throttle = demand.resources.deadline.is_none();
        let throttles_view = may_throttle && demand.resources.class == Some(Class::View);
        let throttles_compute = may_throttle && demand.resources.class == Some(Class::Compute);
        Self {
            view_throttles: if throttles_view { Move::Seen.times_applied(moves) } else { 0 },
            compute_throttles: if throttles_compute {
                Move::Computed.times_applied(moves)
            } else {
                0
            },
            commit_doublings: Move::Kept.times_applied(moves),
            favours: Move::Favour(name.to_owned()).times_applied(moves),
            spins: moves.contains(&Move::Spin(name.to_owned())),
            sleeps: moves.contains(&Move::Sleep),
        }
    }

    fn nice_change(&self) -> i32 {
        NICE_PER_VIEW_THROTTLE * self.view_throttles as i32
            + NICE_PER_COMPUTE_THROTTLE * self.compute_throttles as i32
            + NICE_PER_FAVOUR * self.favours as i32
    }

    fn tuning(&self, knobs: Knobs) -> Tuning {
        let thins_display = knobs.shows && self.view_throttles > 0;
        Tuning {
            waiting: if knobs.waits { self.waiting() } else { Waiting::Look },
            shows: thins_display.then(|| 1 << self.view_throttles),
            commit_ms: knobs.commit_ms.map(|ms| ms << self.commit_doublings),
        }
    }

    fn waiting(&self) -> Waiting {
        if self.spins {
            Waiting::Spin
        } else if self.compute_throttles > 0 {
            Waiting::Gather { ms: BATCH_DELAYS_MS[self.compute_throttles - 1] }
        } else if self.sleeps {
            Waiting::Sleep
        } else {
            Waiting::Look
        }
    }
}

impl Tuning {
    pub(crate) fn spins(self) -> bool {
        self.waiting == Waiting::Spin
    }

    /// The name and description of each part.
    pub(crate) fn description(self) -> [(&'static str, String); 3] {
        let waiting = match self.waiting {
            Waiting::Spin => "spins".to_owned(),
            Waiting::Look => "spins, then sleeps".to_owned(),
            Waiting::Sleep => "sleeps".to_owned(),
            Waiting::Gather { ms } => format!("batches of {ms} ms"),
        };
        let shows = match self.shows {
            Some(count) => format!("1 of {count} samples"),
            None => "all samples".to_owned(),
        };
        let commit = self.commit_ms.map(|ms| format!("every {ms} ms")).unwrap_or_default();
        [("shows", shows), ("waiting", waiting), ("commit", commit)]
    }
}
