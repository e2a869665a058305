//! The specification of a node, as the launcher passes it to the node's process.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tidewire_bus::Participant;
use tidewire_graph::Resources;

use super::bus::{self, Bus, Network};

/// Everything a built-in node needs to know; the launcher hands it over as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeSpec {
    /// The full name `site/name`, which is also the name of the node's participant.
    pub name: String,
    /// The name of a built-in kind, such as `pump`.
    pub kind: String,
    pub domain: u16,
    pub network: Network,
    /// IDL search paths.
    pub types: Vec<PathBuf>,
    /// The QoS profile: `FILE[::PROFILE]`, or the name of a shipped one.
    pub qos: Option<String>,
    /// Maps the name that the node's code uses for a topic to its name on the bus.
    pub remap: BTreeMap<String, String>,
    /// Full names of participants that must read before the first sample is written.
    pub wait_for: Vec<String>,
    /// The kind's own options.
    pub params: serde_json::Value,
    /// The resources that its launch file declares.
    pub resources: Resources,
    /// The address of its HTTP server before a restart, where open dashboards reconnect. It is
    /// reused if any free port will do.
    pub was_at: Option<SocketAddr>,
}

impl NodeSpec {
    /// Specifies the node that a command runs in the foreground. It is called `name`, unless
    /// `--name` is given.
    pub fn of(bus: &Bus, name: &str, kind: &str, params: serde_json::Value) -> Self {
        Self {
            name: bus.name.clone().unwrap_or_else(|| name.into()),
            kind: kind.into(),
            domain: bus.domain,
            network: bus.network.clone(),
            types: bus.types.clone(),
            qos: bus.qos.clone(),
            params,
            ..Self::default()
        }
    }

    /// Joins the node's domain under the node's name.
    pub fn join(&self) -> anyhow::Result<Participant> {
        bus::join(self.domain, &self.name, &self.network, self.qos.as_deref())
    }

    /// The name on the bus of a topic that the node calls `topic`.
    pub fn topic(&self, topic: &str) -> String {
        self.remap.get(topic).map_or(topic, String::as_str).to_owned()
    }
}

/// A domain, and how it is joined.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BusSpec {
    pub domain: u16,
    pub network: Network,
    /// The QoS profile: `FILE[::PROFILE]`, or the name of a shipped one.
    pub qos: Option<String>,
    /// Whether the settings of ROS 2 apply.
    #[serde(default)]
    pub obeys_ros: bool,
}
