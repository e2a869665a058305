//! What the supervisor and the keeper of a host say to each other. Between two hosts each is a line of JSON.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_resources::host::Abilities;
use tidewire_resources::{Demand, Reading, Step};

use super::audit::Audit;
use super::plan::Program;
use crate::base::control::{FromNode, ToNode};
use crate::base::spec::BusSpec;

/// How far a keeper manages the resources of its host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Management {
    /// Nodes get what they declare, and a controller moves it.
    #[default]
    Adaptive,
    /// They get what they declare.
    Frozen,
    /// They get what `nice` and the pinned CPUs say, and nothing else.
    Off,
}

/// What an agent says first. Both sides have to be the same release.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Greeting {
    pub tidewire: String,
}

impl Greeting {
    pub fn ours() -> Self {
        Self { tidewire: env!("CARGO_PKG_VERSION").to_owned() }
    }
}

/// What a keeper is told first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostConfig {
    /// What the launch file calls its host.
    pub host: String,
    pub management: Management,
    /// Where the logs of its nodes go.
    pub logs: PathBuf,
    /// The DDS implementation.
    pub backend: String,
    /// The user has named none, so each node has its own default: programs on `tidewire-bus` may have RustDDS alone. Agents of
    /// earlier releases do not know this field, and take `backend`.
    #[serde(default)]
    pub is_backend_default: bool,
    /// After this long without a word the other side counts as dead; `None` on the launcher's own host.
    pub timeout: Option<Duration>,
}

/// From the supervisor to a keeper.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    Start(Box<Start>),
    /// The node works.
    Ready(String),
    #[serde(rename = "tell")]
    Forward(String, ToNode),
    /// Have the node finish.
    Stop(String),
    Kill(String),
    /// The run ends: change nothing any more.
    #[serde(rename = "rest")]
    Freeze,
    /// Say what the recording in this folder holds, also in these tables.
    Audit(PathBuf, Vec<String>),
    /// The launcher is still there.
    #[serde(rename = "beat")]
    Heartbeat,
}

/// A process to start.
#[derive(Debug, Serialize, Deserialize)]
pub struct Start {
    /// Full name.
    pub node: String,
    pub program: Program,
    pub env: Vec<(String, String)>,
    pub demand: Demand,
    /// Where steps are published for it.
    pub bus: Option<BusSpec>,
    /// Files that it needs: where to put each, and what is in it, in Base64. A folder has nothing.
    #[serde(rename = "luggage")]
    pub files: Vec<(PathBuf, Option<String>)>,
}

/// From a keeper to the supervisor.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostEvent {
    /// The first word.
    Hello(Abilities),
    /// Once a second.
    Read(Reading),
    Steps(Vec<Step>),
    /// A node has a process.
    Started(String),
    /// A node cannot start here, and why.
    Refused(String, String),
    #[serde(rename = "said")]
    Message(String, FromNode),
    /// What a node has logged, from another host.
    Logged(String, String),
    /// After all that the node has said.
    Ended(String, End),
    Audited(Result<Audit, String>),
    /// The keeper is still there.
    #[serde(rename = "beat")]
    Heartbeat,
}

/// How a process has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// `None` if a signal has ended it.
    pub code: Option<i32>,
    /// For people.
    pub how: String,
    /// It did not end by its own will: it was stopped for its memory, or its host was lost.
    pub is_forced: bool,
}
