//! Where the nodes of a graph run, and what they get there.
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
use tidewire_yaml::Span;

use crate::Graph;

/// What a launch file calls the host that it is started on.
pub const LOCAL: &str = "local";

/// All that a launch file says.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Deployment {
    /// What runs.
    pub graph: Graph,
    /// The hosts besides [`LOCAL`], in the order of the file.
    pub hosts: Vec<Host>,
    /// Of each node, by its name.
    #[doc(alias = "placement")]
    pub wishes: BTreeMap<String, Placement>,
}

/// Where a node wants to run, and with what.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Placement {
    /// What `resources` says. Its `pin` is [`Node::cpu`](crate::Node::cpu).
    pub resources: Resources,
    /// Names of the hosts it may run on; empty if the file does not say.
    pub hosts: Vec<String>,
    /// Where the file has its `resources`, or else its name.
    pub origin: Span,
}

/// What a node is for, and how much it may take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    /// What it is for.
    pub class: Option<Class>,
    /// The most processors it may use, such as 0.5.
    pub cpu: Option<f64>,
    /// The most bytes it may hold.
    pub memory: Option<u64>,
    /// How soon it has to run when it is due, or take a sample that was written.
    pub deadline: Option<Duration>,
}

/// What a node is for, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Class {
    /// It has little to do, and must do it at once.
    Control,
    /// It keeps or carries samples, and must lose none.
    Record,
    /// It computes, and may be late.
    Compute,
    /// It shows, and may leave out.
    View,
}

impl Class {
    /// All of them, the most urgent first.
    pub const ALL: [Self; 4] = [Self::Control, Self::Record, Self::Compute, Self::View];

    /// As a launch file calls it.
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
    /// What nodes call it.
    pub name: String,
    /// How it is reached.
    pub reach: Reach,
    /// After this long without a word it counts as dead.
    pub timeout: Duration,
    /// Where the file names it.
    pub origin: Span,
}

/// The way to a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// `ssh` starts an agent there for this run.
    Ssh {
        /// As `ssh` takes it: `user@host`, `ssh://user@host:2222`, or a name of its configuration.
        destination: String,
        /// More arguments of `ssh`.
        options: Vec<String>,
        /// Path of `tidewire` there.
        program: String,
        /// The folder that nodes run in; the home folder if absent.
        dir: Option<String>,
    },
    /// `tidewire agent` runs there already.
    Agent {
        /// `HOST` or `HOST:PORT`.
        address: String,
        /// File with the agent's key, as good as from the working directory.
        key: PathBuf,
    },
}

#[doc(hidden)]
#[deprecated(note = "use `Placement`")]
pub type Wishes = Placement;
