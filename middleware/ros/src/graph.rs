//! Which ROS 2 node an endpoint belongs to. A ROS 2 process is one DDS participant for all its
//! nodes.
//!
//! DDS does not know of nodes, so each such participant has a writer on `ros_discovery_info`, where
//! it *lists* its nodes and their endpoints. [`Graph`] reads those lists whenever its owner calls
//! [`Graph::take`].

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tidewire_bus::{BusError, Guid, Participant, RawReader, TopicInfo};
use tidewire_idl::InstanceState;
use tidewire_qos::names::ROS_GRAPH;

use crate::entities::{self, ListedNode};

/// Endpoints whose node is remembered. Beyond it those that have ended are forgotten.
const MAX_ENDPOINTS: usize = 1 << 16;

/// The ROS 2 nodes of a domain.
#[derive(Default)]
pub struct Graph {
    /// The reader of the lists. It exists only while their topic has a writer.
    reader: Option<RawReader>,
    /// The writers of the lists, one for each participant of ROS 2.
    writers: Vec<Guid>,
    /// The last message of each writer.
    listed: BTreeMap<Guid, Vec<ListedNode>>,
    /// The node of each endpoint, also of those that have ended: their samples may still be on
    /// their way.
    nodes: HashMap<Guid, Arc<str>>,
}

impl Graph {
    /// How long a participant may take to list its nodes. What is TRANSIENT_LOCAL comes at once, or
    /// with the writer's next HEARTBEAT: after 3 s from Fast DDS.
    pub const TIMEOUT: Duration = Duration::from_secs(5);

    /// Takes what the participants have listed by now.
    ///
    /// # Errors
    /// The reader cannot be created.
    pub fn take(
        &mut self,
        participant: &Participant,
        topics: &[TopicInfo],
    ) -> Result<(), BusError> {
        let graph_topics = topics.iter().filter(|topic| topic.name == ROS_GRAPH);
        self.writers =
            graph_topics.flat_map(|topic| &topic.writers).map(|writer| writer.guid).collect();
        if self.reader.is_none() && !self.writers.is_empty() {
            let (topic, qos) = entities::topic();
            self.reader = Some(participant.raw_reader(&topic, &qos)?);
        }

        self.read_lists();

        self.listed.retain(|writer, _| self.writers.contains(writer));
        if self.nodes.len() > MAX_ENDPOINTS {
            self.nodes = self.listed.values().flatten().flat_map(endpoints).collect();
        }
        if self.writers.is_empty() {
            self.reader = None;
        }
        Ok(())
    }

    fn read_lists(&mut self) {
        let Some(reader) = &self.reader else { return };
        let mut samples = Vec::new();
        reader.take_into(&mut samples, usize::MAX);

        for sample in samples.iter().filter(|sample| sample.info.state == InstanceState::Alive) {
            let writer = sample.info.writer;
            let Some(nodes) = entities::decode(&sample.payload) else {
                tracing::warn!("what {writer} writes on `{ROS_GRAPH}` cannot be read");
                // The list counts as empty, so that the graph can still become complete.
                self.listed.insert(writer, Vec::new());
                continue;
            };
            self.nodes.extend(nodes.iter().flat_map(endpoints));
            self.listed.insert(writer, nodes);
        }
    }

    /// Lets the next [`take`](Self::take) be made with another participant.
    #[doc(hidden)]
    pub fn drop_reader(&mut self) {
        self.reader = None;
    }

    /// Whether a list has arrived that [`take`](Self::take) has not read yet.
    #[doc(hidden)]
    pub fn has_news(&self) -> bool {
        self.reader.as_ref().is_some_and(RawReader::has_pending_samples)
    }

    /// Whether every ROS 2 participant has listed its nodes.
    pub fn is_complete(&self) -> bool {
        self.writers.iter().all(|writer| self.listed.contains_key(writer))
    }

    /// Whether an endpoint is of a participant that lists its nodes.
    pub fn expects(&self, endpoint: &Guid) -> bool {
        self.writers.iter().any(|writer| writer.prefix() == endpoint.prefix())
    }

    /// The node that has this endpoint, with its namespace: `/arm/driver`.
    pub fn node_of(&self, endpoint: &Guid) -> Option<&Arc<str>> {
        self.nodes.get(endpoint)
    }

    /// The nodes of a participant, by what its GUIDs begin with.
    pub fn nodes_in(&self, prefix: &[u8; 12]) -> Vec<&str> {
        let nodes =
            self.listed.values().flatten().filter(|listed| listed.participant.prefix() == *prefix);
        nodes.map(|listed| &*listed.node).collect()
    }
}

/// Pairs each endpoint of a node with the node's name.
fn endpoints(listed: &ListedNode) -> impl Iterator<Item = (Guid, Arc<str>)> {
    listed.endpoints.iter().map(|endpoint| (*endpoint, listed.node.clone()))
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn one_reader_serves_as_long_as_there_is_a_writer_and_waits_for_none() {
        let domain = tidewire_bus::testing::free_domain();
        let join = |name: &str| Participant::builder().domain(domain).name(name).build().unwrap();
        let here = join("here");
        let there = join("there");
        let (topic, qos) = entities::topic();
        // A silent writer, like that of a node that hangs.
        let _silent = there.raw_writer(&topic, &qos).unwrap();
        let writer = there.raw_writer(&topic, &qos).unwrap();

        let mut graph = Graph::default();
        let mut readers = Vec::new();
        for (layout, name) in entities::GidLayout::ALL.into_iter().zip(["first", "second"]) {
            let node = crate::NodeEntry {
                name: name.into(),
                writers: vec![Guid([2; 16])],
                readers: vec![],
            };
            writer.write(&entities::encode(layout, [1; 12], &[node]).unwrap(), 0, None).unwrap();
            let deadline = Instant::now() + Graph::TIMEOUT * 4;
            while graph.node_of(&Guid([2; 16])).is_none_or(|node| node[1..] != *name) {
                assert!(Instant::now() < deadline, "the node is not listed");
                graph.take(&here, &here.topics()).unwrap();
                std::thread::sleep(Duration::from_millis(5));
            }
            readers.push(graph.reader.as_ref().unwrap().guid());
        }
        assert_eq!(readers[0], readers[1], "each look makes a reader");
        graph.take(&here, &[]).unwrap();
        assert!(graph.nodes_in(&[1; 12]).is_empty(), "a participant that has left has no nodes");
    }
}
