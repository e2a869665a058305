//! The result of reading a launch file: its nodes in start order.
//!
//! Everything here is resolved. Includes are flattened, `${…}` is substituted, nodes whose
//! condition is false are left out, and each node carries the settings of its site. The *top file*
//! is the one that the user named, as opposed to those that it includes.

use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Map, Value};
use tidewire_text::duration::Backoff;
use tidewire_yaml::Span;

/// The nodes of a launch file and of the files that it includes.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Graph {
    /// Each node comes after the nodes that it needs.
    pub nodes: Vec<Node>,
    /// The declared sites, in the order of the file.
    pub sites: Vec<Site>,
    /// The top file's arguments and their values, in the order of the file.
    pub args: Vec<Arg>,
    /// Every file read, the top one first.
    pub files: Vec<PathBuf>,
}

impl Graph {
    /// The node of this name.
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name == name)
    }
}

/// A place with a DDS domain of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Site {
    pub name: String,
    /// DDS domain id, 0 to 232.
    pub domain: u16,
    /// Prefix of the topics of its nodes, empty for none.
    pub namespace: String,
    /// Network interfaces, by name or address; empty: all.
    pub interfaces: Vec<String>,
    /// Addresses of hosts to look for participants on instead of by multicast.
    pub peers: Vec<String>,
}

/// An argument of the top file.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Arg {
    pub name: String,
    pub value: Value,
    pub help: String,
    /// Whether the command line gave it.
    pub given: bool,
}

/// One process or built-in task.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Node {
    /// Unique; nodes of an include with a namespace are `namespace/name`.
    pub name: String,
    pub site: Option<String>,
    /// DDS domain id, 0 to 232.
    pub domain: u16,
    /// The prefix of the node's topics, empty for none. See [`Node::topic`].
    pub namespace: String,
    /// The [`Site::interfaces`] of the node's site.
    pub interfaces: Vec<String>,
    /// The [`Site::peers`] of the node's site.
    pub peers: Vec<String>,
    pub command: Command,
    /// Pairs of the node's name for a topic and its replacement. The namespace is added afterwards.
    pub remaps: Vec<(String, String)>,
    /// `FILE[::PROFILE]` or a shipped profile; a file's path resolves from the working directory.
    pub qos: Option<String>,
    /// Names of nodes that must be ready before this one starts.
    pub needs: Vec<String>,
    pub readiness: Readiness,
    pub respawn: Respawn,
    pub env: Vec<(String, String)>,
    /// The CPUs that the node is pinned to, empty for all.
    pub cpu: Vec<usize>,
    /// The nice value, from -20 (served first) to 19.
    pub nice: i8,
    /// How long the node has to end after it is asked to, before it is killed.
    pub stop_timeout: Duration,
    /// Names and patterns of topics on the bus it is known to read.
    pub reads: Vec<String>,
    /// Names of topics on the bus it is known to write.
    pub writes: Vec<String>,
    /// Where the file names it.
    pub origin: Span,
}

impl Node {
    /// The name on the bus of a topic the node calls `name`: remapped, then put under the namespace
    /// unless it starts with `/`.
    pub fn topic(&self, name: &str) -> String {
        let remapped = self.remaps.iter().find(|(from, _)| from == name);
        qualify(&self.namespace, remapped.map_or(name, |(_, to)| to))
    }

    /// The name other participants see: `site/name`, or the name alone without a site.
    pub fn participant_name(&self) -> String {
        match &self.site {
            Some(site) => format!("{site}/{}", self.name),
            None => self.name.clone(),
        }
    }
}

/// Puts `name` under `namespace`; a leading `/` says it is under none.
pub(crate) fn qualify(namespace: &str, name: &str) -> String {
    match name.strip_prefix('/') {
        Some(absolute) => absolute.to_owned(),
        None if namespace.is_empty() => name.to_owned(),
        None => format!("{namespace}/{name}"),
    }
}

/// What a node runs.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// A built-in kind with its parameters, checked against its [`crate::KindSchema`].
    Builtin { kind: String, params: Map<String, Value> },
    /// Any program.
    Executable {
        /// Program and arguments, never empty.
        argv: Vec<String>,
        /// The folder it runs in, the launcher's own if absent.
        cwd: Option<PathBuf>,
    },
}

impl Command {
    /// The kind, or the program's name.
    pub fn label(&self) -> &str {
        match self {
            Self::Builtin { kind, .. } => kind,
            Self::Executable { argv, .. } => {
                let program = argv.first().map_or("", String::as_str);
                program.rsplit('/').next().unwrap_or(program)
            }
        }
    }
}

/// When a node counts as ready for those that need it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Readiness {
    pub when: ReadyWhen,
    /// How long that may take before the start has failed.
    pub timeout: Duration,
}

/// The event that makes a node ready.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ReadyWhen {
    /// The node is ready as soon as it runs. This is the default of executables.
    Started,
    /// The node is ready this long after its start.
    After(Duration),
    /// When a line of its output matches this regular expression.
    Log(String),
    /// When it signals readiness itself: the default of built-in kinds.
    Signal,
}

/// What happens when a node ends by itself.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Respawn {
    pub policy: RespawnPolicy,
    /// The wait before the first restart; doubles with each further one.
    pub backoff: Duration,
    pub max_backoff: Duration,
    /// Restarts in a row before the node is given up, `None` for no limit.
    pub max: Option<u32>,
}

impl Default for Respawn {
    fn default() -> Self {
        Self {
            policy: RespawnPolicy::OnFailure,
            backoff: Duration::from_millis(500),
            max_backoff: Duration::from_secs(10),
            max: Some(5),
        }
    }
}

impl Respawn {
    /// The wait before restart number `attempt`, from 0.
    pub fn delay(&self, attempt: u32) -> Duration {
        Backoff { initial: self.backoff, max: self.max_backoff }.delay(attempt)
    }
}

/// Which exits of a node lead to a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RespawnPolicy {
    /// When it exits with an error or is killed.
    OnFailure,
    Always,
    Never,
}
