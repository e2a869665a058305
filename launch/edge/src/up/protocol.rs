//! The protocol between the launcher's supervisor, which decides what runs where, and the host
//! supervisors, which own the processes.
//!
//! Between hosts each message is a line of JSON: the other host sends a [`Greeting`], the launcher
//! answers with a [`HostConfig`], and then [`Request`]s and [`HostEvent`]s flow. The serde names
//! are that wire format. In a message about a node, the first string is the node's full name.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_resources::host::Abilities;
use tidewire_resources::{Demand, Reading, Step};

use super::audit::{Audit, QueryFailure};
use super::memory_share::MemoryShare;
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
    /// Nodes get what they declare, whatever the load.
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
    /// The name of the DDS implementation for the nodes.
    pub backend: String,
    /// The user has named no backend, so each node has its own default: programs on `tidewire-bus`
    /// may have RustDDS alone. Agents of earlier releases do not know this field, and take
    /// `backend`.
    #[serde(default)]
    pub is_backend_default: bool,
    /// After this long without a message the other side counts as dead; `None` on the launcher's
    /// own host.
    pub timeout: Option<Duration>,
}

/// A message from the supervisor to a host supervisor.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    Start(Box<Start>),
    /// The node has finished starting, so the resource manager may throttle it.
    Ready(String),
    /// Pass this message on to the node.
    #[serde(rename = "tell")]
    Forward(String, ToNode),
    /// Ask the node to finish its work and exit.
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

/// All that a host needs to start a node.
#[derive(Debug, Serialize, Deserialize)]
pub struct Start {
    /// The node's full name.
    pub node: String,
    pub program: Program,
    pub env: Vec<(String, String)>,
    pub demand: Demand,
    /// Whether the node must not outrank other programs, since its launch file does not ask for that.
    #[serde(default)]
    pub is_guest: bool,
    /// Launchers of earlier releases send none.
    #[serde(default)]
    pub memory: Option<MemoryShare>,
    /// Where the resource manager's steps are published for this node.
    pub bus: Option<BusSpec>,
    /// The node's input files, if it runs on another host.
    #[serde(rename = "luggage")]
    pub files: Vec<StagedFile>,
}

/// A path on the node's host, with the file's content in Base64, or with `None` for a folder.
pub type StagedFile = (PathBuf, Option<String>);

/// A message from a host supervisor to the supervisor.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HostEvent {
    /// The first event says which means of managing resources the host allows.
    Hello(Abilities),
    /// The load of the host and its nodes, once a second.
    Read(Reading),
    /// The changes that the resource manager has made to the nodes' settings.
    Steps(Vec<Step>),
    /// A node has a process.
    Started(String),
    /// A node cannot start here, and why.
    Refused(String, String),
    #[serde(rename = "said")]
    Message(String, FromNode),
    /// What a node has logged, from another host.
    Logged(String, String),
    /// A node's process has ended. This follows all its messages.
    Ended(String, End),
    /// The answer to [`Request::Audit`].
    Audited(Result<Audit, QueryFailure>),
    #[serde(rename = "beat")]
    Heartbeat,
}

/// How a node's process has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// The exit code, or `None` if a signal has ended the process.
    pub code: Option<i32>,
    /// A description for the user, such as `signal 9`.
    pub how: String,
    /// It was killed for its memory use, or its host was lost.
    pub is_forced: bool,
}

impl End {
    /// Whether this is anything but a voluntary exit with code 0.
    pub fn is_failure(&self) -> bool {
        self.is_forced || self.code != Some(0)
    }

    /// Whether the process has exited with another code than 0. A signal gives no code.
    pub fn has_error_code(&self) -> bool {
        self.code.is_some_and(|code| code != 0)
    }
}
