//! Which ROS 2 node an endpoint belongs to. A ROS 2 process is one DDS participant for all its nodes.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tidewire_bus::{BusError, Guid, Participant, RawReader, TopicInfo};
use tidewire_idl::InstanceState;
use tidewire_qos::names::ROS_GRAPH;

use crate::entities::{self, Entities};

/// Endpoints whose node is remembered. Beyond it those that have ended are forgotten.
const MAX_ENDPOINTS: usize = 1 << 16;

/// The ROS 2 nodes of a domain.
#[derive(Default)]
pub struct Graph {
    /// There as long as the topic has a writer.
    reader: Option<RawReader>,
    writers: Vec<Guid>,
    /// The last message of each writer.
    listed: BTreeMap<Guid, Vec<Entities>>,
    /// Also of endpoints that have ended: their samples may still be on their way.
    nodes: HashMap<Guid, Arc<str>>,
}

impl Graph {
    /// How long a participant may take to list its nodes. What is TRANSIENT_LOCAL comes at once, or with the writer's next HEARTBEAT:
    /// after 3 s from Fast DDS.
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
        let info = topics.iter().filter(|topic| topic.name == ROS_GRAPH);
        self.writers = info.flat_map(|topic| &topic.writers).map(|writer| writer.guid).collect();
        if self.reader.is_none() && !self.writers.is_empty() {
            let (topic, qos) = entities::topic();
            self.reader = Some(participant.raw_reader(&topic, &qos)?);
        }
        let mut samples = Vec::new();
        self.reader.iter().for_each(|reader| _ = reader.take_into(&mut samples, usize::MAX));
        for sample in samples.iter().filter(|it| it.info.state == InstanceState::Alive) {
            let (writer, listed) = (sample.info.writer, entities::decode(&sample.payload));
            if listed.is_none() {
                tracing::warn!("what {writer} writes on `{ROS_GRAPH}` cannot be read");
            }
            self.nodes.extend(listed.iter().flatten().flat_map(endpoints));
            self.listed.insert(writer, listed.unwrap_or_default());
        }
        self.listed.retain(|writer, _| self.writers.contains(writer));
        if self.nodes.len() > MAX_ENDPOINTS {
            self.nodes = self.listed.values().flatten().flat_map(endpoints).collect();
        }
        if self.writers.is_empty() {
            self.reader = None;
        }
        Ok(())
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
        let inside = self.listed.values().flatten().filter(|it| it.participant.prefix() == *prefix);
        inside.map(|it| &*it.node).collect()
    }
}

fn endpoints(of: &Entities) -> impl Iterator<Item = (Guid, Arc<str>)> {
    of.endpoints.iter().map(|endpoint| (*endpoint, of.node.clone()))
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn one_reader_serves_as_long_as_there_is_a_writer_and_waits_for_none() {
        let domain = tidewire_bus::testing::free_domain();
        let join = |name: &str| Participant::builder().domain(domain).name(name).build().unwrap();
        let ((here, there), (topic, qos)) = ((join("here"), join("there")), entities::topic());
        // A silent writer, like that of a node that hangs.
        let _silent = there.raw_writer(&topic, &qos).unwrap();
        let writer = there.raw_writer(&topic, &qos).unwrap();
        let (mut graph, mut readers) = (Graph::default(), Vec::new());
        for (form, name) in ["first", "second"].into_iter().enumerate() {
            let node = crate::NodeEntry {
                name: name.into(),
                writers: vec![Guid([2; 16])],
                readers: vec![],
            };
            writer.write(&entities::encode(form, [1; 12], &[node]).unwrap(), 0, None).unwrap();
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
