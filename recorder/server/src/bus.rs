//! What the server needs from the bus that its process has joined.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};

/// The topic of the incidents.
pub const INCIDENTS: &str = "incident";

/// A participant of the bus. Its methods may block.
pub trait Bus: Send + Sync {
    /// The nodes and topics as of now.
    fn graph(&self) -> Graph;

    /// The GUIDs of a topic's present writers, as the column `_writer` has them.
    fn writers(&self, topic: &str) -> Vec<String>;

    /// Sends a review to the detectors, and returns whether one has confirmed it.
    fn review(&self, point: &str, review: &Review) -> bool;
}

/// An operator's decision about an incident.
#[derive(Clone, Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Review {
    pub id: String,
    #[schema(inline)]
    pub verdict: Verdict,
    /// Replaces the incident's note, unless it is empty.
    #[serde(default)]
    pub note: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    Acknowledged,
    Normal,
}

impl Verdict {
    pub fn name(self) -> &'static str {
        match self {
            Self::Acknowledged => "acknowledged",
            Self::Normal => "normal",
        }
    }
}

/// Who writes and reads what. Ids are unique over nodes and topics.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Graph {
    pub nodes: Vec<Node>,
    pub topics: Vec<Topic>,
    pub edges: Vec<Edge>,
    pub mismatches: Vec<Mismatch>,
}

#[derive(Clone, Debug, Serialize)]
pub struct Node {
    pub id: String,
    pub name: String,
    pub site: String,
    /// Its built-in kind; empty for other programs.
    pub kind: String,
    pub state: NodeState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    Running,
    Down,
    Exited,
}

#[derive(Clone, Debug, Serialize)]
pub struct Topic {
    pub id: String,
    pub name: String,
    pub site: String,
    #[serde(rename = "type")]
    pub type_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub samples: Option<u64>,
}

/// From a writer to its topic, from a topic to its reader, or between two bridges.
#[derive(Clone, Debug, Serialize)]
pub struct Edge {
    pub from: String,
    pub to: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub samples: Option<u64>,
}

/// One reason why a node gets no samples from another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Mismatch {
    pub topic: String,
    pub writer: String,
    pub reader: String,
    pub policy: String,
    pub text: String,
}

impl Graph {
    /// Keeps only the topics that a caller may read, with their writers and readers.
    pub(crate) fn narrow(&mut self, may_read: impl Fn(&str) -> bool) {
        self.topics.retain(|topic| may_read(&topic.name));
        let topics: HashSet<&String> = self.topics.iter().map(|topic| &topic.id).collect();
        self.edges.retain(|edge| topics.contains(&edge.from) || topics.contains(&edge.to));
        self.mismatches.retain(|mismatch| topics.contains(&mismatch.topic));
        let ends: HashSet<&String> = self.edges.iter().flat_map(|it| [&it.from, &it.to]).collect();
        self.nodes.retain(|node| ends.contains(&node.id));
    }
}
