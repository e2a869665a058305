//! What a node gets: it follows from what the node is and from the moves that hold.

use serde::{Deserialize, Serialize};
use tidewire_graph::Class;
use tidewire_transport::Waiting;

use crate::Demand;

/// A change that a controller makes, and takes back. Most can hold several times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Move {
    /// Readers sleep at once.
    Sleep,
    /// The class view shows half as much, and weighs less.
    Seen,
    /// The class compute takes larger batches, and weighs less.
    Computed,
    /// Recorders commit half as often.
    Kept,
    /// This node weighs more.
    Favour(String),
    /// This node never sleeps.
    Spin(String),
}

impl Move {
    /// How many times it may hold.
    pub(crate) fn most(&self) -> usize {
        match self {
            Self::Sleep | Self::Spin(_) => 1,
            Self::Favour(_) => 2,
            Self::Seen | Self::Computed | Self::Kept => 3,
        }
    }

    /// How many times it does.
    pub(crate) fn times(&self, moves: &[Self]) -> usize {
        moves.iter().filter(|it| *it == self).count().min(self.most())
    }
}

/// What a node has to do by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tuning {
    /// How it waits for samples.
    pub waiting: Waiting,
    /// Of so many samples a viewer shows one; `None`: all.
    pub shows: Option<u32>,
    /// Time between two commits of a recorder, ms; `None`: it is left alone.
    pub commit_ms: Option<u32>,
}

/// A change of what a node gets.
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
    /// What holds from now on.
    pub after: String,
    /// Why, for people.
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

/// What a node gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Setting {
    /// On top of the launcher's own niceness.
    pub nice: i32,
    pub tuning: Tuning,
}

/// Milliseconds for which samples gather. A BEST_EFFORT reader has room for 20 ms of a fast topic.
const GATHER: [u16; 3] = [5, 10, 20];

impl Setting {
    /// Priorities move only if the host `weighs`: else a step could not be taken back.
    pub fn of(name: &str, demand: &Demand, moves: &[Move], weighs: bool) -> Self {
        let Some(class) = demand.resources.class else { return Self::default() };
        let knobs = demand.knobs;
        // Who has a deadline gives way to nobody.
        let gives = |to: Class| class == to && demand.resources.deadline.is_none();
        let seen = if gives(Class::View) { Move::Seen.times(moves) } else { 0 };
        let computed = if gives(Class::Compute) { Move::Computed.times(moves) } else { 0 };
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
            times => Waiting::Gather { ms: GATHER[times - 1] },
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
    /// Each part by its name, for people.
    pub(crate) fn told(self) -> [(&'static str, String); 3] {
        let waiting = match self.waiting {
            Waiting::Spin => "spins".to_owned(),
            Waiting::Look => "looks, then sleeps".to_owned(),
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
