//! Where the nodes of a launch file run, and with which resources.
//!
//! A [`Graph`] says what runs. A [`Deployment`] adds the hosts that the file declares and, for each
//! node, a [`Placement`]: the hosts that it may run on, its resource class and its limits.
//!
//! ```
//! use tidewire_graph::{Class, Deployment, Options};
//! let file = "
//! hosts: {edge: {ssh: pi@edge}}
//! nodes:
//!   driver: {run: ./driver, host: edge, resources: {class: control, memory: 64MiB, deadline: 5ms}}
//! ";
//! let deployment = Deployment::parse("a.yaml", file, &Options::default())?;
//! let wishes = &deployment.wishes["driver"];
//! assert_eq!((wishes.resources.class, wishes.resources.memory), (Some(Class::Control), Some(64 << 20)));
//! assert_eq!(wishes.hosts, ["edge"]);
//! # Ok::<(), tidewire_graph::GraphError>(())
//! ```

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_yaml::{Problem, Span};

use crate::Graph;

/// What a launch file calls the host that it is started on.
pub const LOCAL: &str = "local";

/// A whole launch file: the graph, its hosts, and the placement of its nodes.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Deployment {
    /// The nodes to run.
    pub graph: Graph,
    /// The hosts besides [`LOCAL`], in the order of the file.
    pub hosts: Vec<Host>,
    /// The placement of each node, by its name.
    #[doc(alias = "placement")]
    pub wishes: BTreeMap<String, Placement>,
    /// What is valid in the file, but probably not what its author means.
    #[doc(hidden)]
    pub warnings: Vec<Problem>,
}

/// The hosts and resources that a node requests.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Placement {
    /// The node's key `resources`, except for `pin`, which is in [`Node::cpu`](crate::Node::cpu).
    pub resources: Resources,
    /// Names of the hosts it may run on; empty if the file does not say.
    pub hosts: Vec<String>,
    /// Where the file has its `resources`, or else its name.
    pub origin: Span,
    /// Whether the file gives the node a `domain` or a `site`.
    #[doc(hidden)]
    pub names_domain: bool,
}

/// A node's resource class and limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    pub class: Option<Class>,
    /// CPU limit in cores, such as 0.5.
    pub cpu: Option<f64>,
    /// Memory limit in bytes.
    pub memory: Option<u64>,
    /// How soon the node has to run when it is due, or to take a sample that was written.
    pub deadline: Option<Duration>,
}

/// A resource class, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Class {
    /// Little work that must not be delayed.
    Control,
    /// Stores or forwards samples, and must lose none.
    Record,
    /// Computes, and may lag.
    Compute,
    /// Displays samples, and may skip some.
    View,
}

impl Class {
    /// All classes, the most urgent first.
    pub const ALL: [Self; 4] = [Self::Control, Self::Record, Self::Compute, Self::View];

    /// Returns the word for the class in a launch file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Control => "control",
            Self::Record => "record",
            Self::Compute => "compute",
            Self::View => "view",
        }
    }
}

/// Another computer that nodes may run on.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Host {
    /// The name that a node's key `host` refers to.
    pub name: String,
    /// How the launcher reaches the host.
    pub reach: Reach,
    /// The host counts as dead after this long without a message.
    pub timeout: Duration,
    /// Where the file names it.
    pub origin: Span,
}

/// How a host is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// `ssh` starts an agent there for this run.
    Ssh {
        /// `user@host`, `ssh://user@host:2222`, or a name from the configuration of `ssh`.
        destination: String,
        /// More arguments of `ssh`.
        options: Vec<String>,
        /// The path of `tidewire` on the host.
        program: String,
        /// The folder that nodes run in; the home folder if absent.
        dir: Option<String>,
    },
    /// `tidewire agent` runs there already.
    Agent {
        /// `HOST` or `HOST:PORT`.
        address: String,
        /// File with the agent's key; the path resolves from the working directory.
        key: PathBuf,
    },
}

#[doc(hidden)]
#[deprecated(note = "use `Placement`")]
pub type Wishes = Placement;
