//! The protocol between the supervisor and a host supervisor. Between hosts each message is a line of JSON.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_resources::host::Abilities;
use tidewire_resources::{Demand, Reading, Step};

use super::audit::Audit;
use super::plan::Program;
use crate::base::BusSpec;
use crate::base::control::{FromNode, ToNode};

/// How far a host supervisor manages the resources of its host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Management {
    /// Nodes get what they declare, and a controller adapts that to the load.
    #[default]
    Adaptive,
    /// They get what they declare.
    Frozen,
    /// Only `nice` and CPU pinning apply.
    Off,
}

/// The first message of an agent. Both sides must be the same release.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Greeting {
    pub tidewire: String,
}

impl Greeting {
    pub fn ours() -> Self {
        Self { tidewire: env!("CARGO_PKG_VERSION").to_owned() }
    }
}

/// The first message to a host supervisor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostConfig {
    /// What the launch file calls its host.
    pub host: String,
    pub management: Management,
    /// Where the logs of its nodes go.
    pub logs: PathBuf,
    pub backend: String,
    /// The user has named none, so each node has its own default: programs on `tidewire-bus` may have RustDDS alone. Agents of
    /// earlier releases do not know this field, and take `backend`.
    #[serde(default)]
    pub is_backend_default: bool,
    /// After this long without a message the other side counts as dead; `None` on the launcher's own host.
    pub timeout: Option<Duration>,
}

/// From the supervisor to a host supervisor.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    Start(Box<Start>),
    Ready(String),
    #[serde(rename = "tell")]
    Forward(String, ToNode),
    Stop(String),
    Kill(String),
    /// The run is ending: stop adapting resources.
    #[serde(rename = "rest")]
    Freeze,
    /// Audit the recording in this folder, including these tables.
    Audit(PathBuf, Vec<String>),
    #[serde(rename = "beat")]
    Heartbeat,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Start {
    /// Full name.
    pub node: String,
    pub program: Program,
    pub env: Vec<(String, String)>,
    pub demand: Demand,
    /// Where steps are published for it.
    pub bus: Option<BusSpec>,
    /// Its input files: the path of each, and its contents in Base64; `None` for a folder.
    #[serde(rename = "luggage")]
    pub files: Vec<(PathBuf, Option<String>)>,
}

/// From a host supervisor to the supervisor.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostEvent {
    /// The first event.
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
    /// Follows all messages of the node.
    Ended(String, End),
    Audited(Result<Audit, String>),
    #[serde(rename = "beat")]
    Heartbeat,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// `None` if a signal has ended it.
    pub code: Option<i32>,
    /// As text.
    pub how: String,
    /// It was killed for its memory use, or its host was lost.
    pub is_forced: bool,
}
