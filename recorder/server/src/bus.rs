//! What the server needs from the publish-subscribe bus that its process has joined.
//!
//! This crate does not depend on the bus. The program that embeds the server implements [`Bus`],
//! which gives `/api/v1/graph` its nodes and topics, and carries reviews of incidents to the
//! anomaly detectors.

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

    /// Sends the review of an incident at a collection point (a machine, robot or gateway) to the
    /// detectors. Returns whether one has confirmed it.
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

/// A program on the bus.
#[derive(Clone, Debug, Serialize)]
pub struct Node {
    pub id: String,
    pub name: String,
    pub site: String,
    /// The name of a built-in node kind. It is empty for other programs.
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
    /// The number of samples so far, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub samples: Option<u64>,
}

/// Connects the ids of a writer and its topic, of a topic and its reader, or of two bridges.
#[derive(Clone, Debug, Serialize)]
pub struct Edge {
    pub from: String,
    pub to: String,
    /// The number of samples that have taken this edge, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub samples: Option<u64>,
}

/// One reason why a node gets no samples from another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Mismatch {
    pub topic: String,
    pub writer: String,
    pub reader: String,
    /// The QoS policy that does not match.
    pub policy: String,
    pub text: String,
}

impl Graph {
    /// Keeps only the topics that a caller may read, with their writers and readers.
    pub(crate) fn retain_readable(&mut self, may_read: impl Fn(&str) -> bool) {
        self.topics.retain(|topic| may_read(&topic.name));

        let topics: HashSet<&String> = self.topics.iter().map(|topic| &topic.id).collect();
        self.edges.retain(|edge| topics.contains(&edge.from) || topics.contains(&edge.to));
        self.mismatches.retain(|mismatch| topics.contains(&mismatch.topic));

        let connected: HashSet<&String> =
            self.edges.iter().flat_map(|edge| [&edge.from, &edge.to]).collect();
        self.nodes.retain(|node| connected.contains(&node.id));
    }
}
