//! Names the collection point of a ROS 2 message after its node, as a recorder does.
//!
//! All ROS 2 processes have the same participant name, so that name cannot tell them apart. But
//! each participant *lists* its nodes and their writers on a topic, which [`Graph`] reads. A sample
//! may arrive before that list does, and then has to wait.

use std::collections::HashSet;
use std::time::Duration;

use tidewire_bus::{Participant, now_ns};
use tidewire_idl::{Guid, SampleInfo};
use tidewire_ros::Graph;

/// Limits the remembered writers without a node. Forgetting them costs one more look at the graph.
const MAX_UNNAMED_WRITERS: usize = 20_000;

/// How long a sample waits if its participant is not known to list nodes. The writer of the list
/// may be discovered after that of the sample.
const DISCOVERY_TIME: Duration = Duration::from_secs(1);

/// How long a sample waits if its participant does list nodes. A wrong name would stay for good, so
/// this allows for a lost HEARTBEAT.
const LISTING_TIME: Duration = Graph::TIMEOUT.saturating_mul(2);

pub(super) struct NodeNames {
    participant: Participant,
    graph: Graph,
    /// Writers that keep the point of their samples: bridged ones, and those of no listed node.
    unnamed: HashSet<Guid>,
}

impl NodeNames {
    pub fn new(participant: &Participant) -> Self {
        Self { participant: participant.clone(), graph: Graph::default(), unnamed: HashSet::new() }
    }

    /// Reads what the nodes have listed since the last call.
    pub fn refresh(&mut self) {
        if let Err(error) = self.graph.take(&self.participant, &self.participant.topics()) {
            tracing::debug!(%error, "the names of ROS 2 nodes cannot be read");
        }
    }

    /// Sets the sample's point to the name of its node, if it has one. Returns false if the sample
    /// has to wait for the name of its node: under another name it would begin a series that falls
    /// silent at once.
    pub fn try_assign(&mut self, info: &mut SampleInfo) -> bool {
        if self.unnamed.contains(&info.writer) {
            return true;
        }

        let origin = self.participant.origin_of(&info.writer);
        let has_bridged_point = origin.is_some_and(|origin| !origin.point.is_empty());
        if !has_bridged_point {
            if self.graph.node_of(&info.writer).is_none() {
                self.refresh();
            }
            if let Some(node) = self.graph.node_of(&info.writer) {
                info.point = node.clone();
                return true;
            }
            let waited = now_ns().saturating_sub(info.reception_time);
            if waited < self.time_for_name(&info.writer).as_nanos() as i64 {
                return false;
            }
        }

        if self.unnamed.len() >= MAX_UNNAMED_WRITERS {
            self.unnamed.clear();
        }
        self.unnamed.insert(info.writer);
        true
    }

    /// How long a sample waits for the name of its writer's node.
    fn time_for_name(&self, writer: &Guid) -> Duration {
        if self.graph.expects(writer) {
            return LISTING_TIME;
        }
        let participants = self.participant.participants();
        let is_tidewire = participants
            .iter()
            .any(|participant| participant.prefix == writer.prefix() && participant.local);
        if is_tidewire { Duration::ZERO } else { DISCOVERY_TIME }
    }
}
