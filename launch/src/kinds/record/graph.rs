//! Builds the graph of nodes and topics that a recorder's dashboard draws.
//!
//! It merges three sources. The launcher's overview (the "neighbours") covers all sites, but only
//! the nodes of the launch file. Discovery covers every participant, but only at the recorder's
//! site. The recorder's own counters say how many samples that site's topics have.
//!
//! Edges follow the samples: from a node to a topic, from a topic to a node, or between two
//! bridges.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_bus::why::{self, Reason};
use tidewire_bus::{EndpointInfo, TopicInfo};
use tidewire_capture::CaptureStats;
use tidewire_edge::base::neighbour::Neighbour;
use tidewire_edge::kinds::bridge;
use tidewire_qos::names::{ROS_GRAPH, ros_type};
use tidewire_server::bus::{Edge, Graph, Mismatch, Node, NodeState, Topic};

/// Tidewire's own topics, and the requests and replies of ROS 2 services.
const HIDDEN_PREFIXES: [&str; 3] = ["_tidewire/", "rq/", "rr/"];

#[derive(Default)]
struct GraphBuilder {
    nodes: BTreeMap<String, Node>,
    topics: BTreeMap<String, Topic>,
    /// The number of samples, if it is known, by the ids of the edge's start and end.
    edges: BTreeMap<(String, String), Option<u64>>,
    mismatches: BTreeSet<Mismatch>,
}

/// `recorder_name` is the full name of the recorder that serves the dashboard.
pub fn build(
    recorder_name: &str,
    neighbours: &[Neighbour],
    discovered: &[TopicInfo],
    ros: &tidewire_ros::Graph,
    recorded: &CaptureStats,
) -> Graph {
    let mut builder = GraphBuilder::default();
    for node in neighbours {
        builder.add_neighbour(node);
    }
    builder.add_bridge_edges(neighbours);

    // Without a launcher there are no neighbours, and the site has no name.
    let recorder = neighbours.iter().find(|node| node.full_name() == recorder_name);
    let site = recorder.map_or("", |node| &node.site);
    let recorder_id = builder.add_participant(recorder_name, site);
    if let Some(node) = builder.nodes.get_mut(&recorder_id) {
        node.kind = super::KIND.name.to_owned();
    }

    let bridges = neighbours.iter().filter(|node| node.site == site && is_bridge(node)).collect();
    let names = NodeNames { ros, bridges };
    for topic in discovered.iter().filter(|topic| is_shown(&topic.name)) {
        builder.add_discovered(topic, site, &names);
        builder.add_mismatches(topic, site, &names);
    }

    for stats in &recorded.topics {
        let id = topic_id(site, &stats.topic);
        if let Some(topic) = builder.topics.get_mut(&id) {
            topic.samples = Some(stats.received);
            builder.edges.insert((id, recorder_id.clone()), Some(stats.received));
        }
    }
    builder.finish()
}

/// Tells which node a discovered writer or reader belongs to.
struct NodeNames<'a> {
    ros: &'a tidewire_ros::Graph,
    /// The bridges of the recorder's site.
    bridges: Vec<&'a Neighbour>,
}

impl NodeNames<'_> {
    fn owner(&self, endpoint: &EndpointInfo) -> String {
        let name = self.ros.node_of(&endpoint.guid).unwrap_or(&endpoint.participant_name);
        // A bridge's participant is named after its site, not its node.
        if let [only] = self.bridges[..]
            && tidewire_bridge::is_bridge(name)
        {
            return only.full_name();
        }
        if name.is_empty() { endpoint.guid.to_string() } else { name.to_string() }
    }
}

fn is_bridge(node: &Neighbour) -> bool {
    node.kind == bridge::KIND.name
}

/// Whether a node other than a bridge writes `topic` at `site`.
fn originates_at(site: &str, topic: &str, neighbours: &[Neighbour]) -> bool {
    neighbours
        .iter()
        .any(|node| node.site == site && !is_bridge(node) && node.writes.contains_key(topic))
}

fn is_shown(topic: &str) -> bool {
    topic != ROS_GRAPH && !HIDDEN_PREFIXES.iter().any(|prefix| topic.starts_with(prefix))
}

fn node_id(full_name: &str) -> String {
    format!("node:{full_name}")
}

fn topic_id(site: &str, name: &str) -> String {
    format!("topic:{site}:{name}")
}

impl GraphBuilder {
    /// Adds a participant or ROS 2 node unless it is known already, and returns its id.
    fn add_participant(&mut self, name: &str, site: &str) -> String {
        let id = node_id(name);
        self.nodes.entry(id.clone()).or_insert_with(|| Node {
            id: id.clone(),
            name: name.to_owned(),
            site: site.to_owned(),
            kind: if tidewire_bridge::is_bridge(name) { bridge::KIND.name } else { "" }.to_owned(),
            state: NodeState::Running,
        });
        id
    }

    /// Returns a topic, which is added if it is new.
    fn topic(&mut self, site: &str, name: &str) -> &mut Topic {
        self.topics.entry(topic_id(site, name)).or_insert_with_key(|id| Topic {
            id: id.clone(),
            name: name.to_owned(),
            site: site.to_owned(),
            type_name: String::new(),
            samples: None,
        })
    }

    fn add_neighbour(&mut self, node: &Neighbour) {
        let id = node_id(&node.full_name());
        let state = if node.up {
            NodeState::Running
        } else if node.ended {
            NodeState::Exited
        } else {
            NodeState::Down
        };
        let entry = Node {
            id: id.clone(),
            name: node.name.clone(),
            site: node.site.clone(),
            kind: node.kind.clone(),
            state,
        };
        self.nodes.insert(id.clone(), entry);

        for (name, written) in node.writes.iter().filter(|(name, _)| is_shown(name)) {
            let topic = self.topic(&node.site, name);
            *topic.samples.get_or_insert(0) += written;
            self.edges.insert((id.clone(), topic_id(&node.site, name)), Some(*written));
        }
        for (name, received) in node.reads.iter().filter(|(name, _)| is_shown(name)) {
            let topic = self.topic(&node.site, name).id.clone();
            self.edges.insert((topic, id.clone()), *received);
        }
    }

    /// Infers the edges between sites. A bridge counts only what it writes. That has come from the
    /// bridges of the sites where other nodes write the topic.
    fn add_bridge_edges(&mut self, neighbours: &[Neighbour]) {
        let bridges: Vec<&Neighbour> = neighbours.iter().filter(|node| is_bridge(node)).collect();
        for receiver in &bridges {
            for (topic, written) in receiver.writes.iter().filter(|(name, _)| is_shown(name)) {
                let senders: Vec<_> = bridges
                    .iter()
                    .filter(|bridge| bridge.site != receiver.site)
                    .filter(|bridge| originates_at(&bridge.site, topic, neighbours))
                    .collect();
                // The share of each of several senders is not known.
                let samples = (senders.len() == 1).then_some(*written);
                for sender in senders {
                    self.add_bridged_topic(sender, receiver, topic, samples);
                }
            }
        }
    }

    fn add_bridged_topic(
        &mut self,
        sender: &Neighbour,
        receiver: &Neighbour,
        topic: &str,
        samples: Option<u64>,
    ) {
        let sender_id = node_id(&sender.full_name());
        let receiver_id = node_id(&receiver.full_name());
        self.edges.insert((topic_id(&sender.site, topic), sender_id.clone()), samples);

        // One edge carries all topics. Its count is unknown if that of any topic is.
        let total = self.edges.entry((sender_id, receiver_id)).or_insert(Some(0));
        *total = total.zip(samples).map(|(total, more)| total + more);
    }

    /// Adds a topic with its writers and readers. Known edges keep their counts.
    fn add_discovered(&mut self, info: &TopicInfo, site: &str, names: &NodeNames<'_>) {
        let topic = self.topic(site, &info.name);
        topic.type_name = ros_type(&info.type_name).unwrap_or_else(|| info.type_name.clone());
        let topic = topic.id.clone();
        for writer in &info.writers {
            let node = self.add_participant(&names.owner(writer), site);
            self.edges.entry((node, topic.clone())).or_default();
        }
        for reader in &info.readers {
            let node = self.add_participant(&names.owner(reader), site);
            self.edges.entry((topic.clone(), node)).or_default();
        }
    }

    /// Adds the reasons why a node that reads a topic does not match one of its writers.
    fn add_mismatches(&mut self, info: &TopicInfo, site: &str, names: &NodeNames<'_>) {
        let topic = topic_id(site, &info.name);
        // Recorders and bridges have a reader for each kind of writer, and one match is enough.
        let pairs = why::pairs(info);
        let writer_and_node = |pair: &why::Pair<'_>| (pair.writer.guid, names.owner(pair.reader));
        let matched: BTreeSet<_> =
            pairs.iter().filter(|pair| pair.matches()).map(writer_and_node).collect();

        for pair in pairs.iter().filter(|pair| !matched.contains(&writer_and_node(pair))) {
            self.mismatches.extend(pair.reasons.iter().map(|reason| Mismatch {
                topic: topic.clone(),
                writer: node_id(&names.owner(pair.writer)),
                reader: node_id(&names.owner(pair.reader)),
                policy: match reason {
                    Reason::Type { .. } => "type".to_owned(),
                    Reason::Key { .. } => "key".to_owned(),
                    Reason::Policy(mismatch) => mismatch.policy.to_string(),
                },
                text: format!("{reason}; {}", reason.remedy()),
            }));
        }
    }

    fn finish(self) -> Graph {
        let Self { nodes, topics, edges, mismatches } = self;
        let mut incoming: BTreeMap<String, usize> = BTreeMap::new();
        for (_, to) in edges.keys() {
            *incoming.entry(to.clone()).or_default() += 1;
        }

        let edges = edges.into_iter().map(|((from, to), mut samples)| {
            // The only writer of a topic has written all its samples.
            if samples.is_none()
                && incoming[&to] == 1
                && let Some(topic) = topics.get(&to)
            {
                samples = topic.samples;
            }
            Edge { from, to, samples }
        });

        Graph {
            edges: edges.collect(),
            nodes: nodes.into_values().collect(),
            topics: topics.into_values().collect(),
            mismatches: mismatches.into_iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bridges_connect_the_sites_between_which_samples_flow() {
        let node = |site: &str, kind: &str, writes: &[(&str, u64)]| Neighbour {
            site: site.into(),
            name: kind.into(),
            kind: kind.into(),
            writes: writes.iter().map(|(topic, count)| ((*topic).to_owned(), *count)).collect(),
            ..Neighbour::default()
        };
        let neighbours = [
            node("plant", "pump", &[("flow", 9), ("heat", 5), ("local", 1)]),
            node("plant", "bridge", &[]),
            node("office", "bridge", &[("flow", 8), ("heat", 4)]),
            node("office", "record", &[]),
        ];
        let graph =
            build("office/record", &neighbours, &[], &Default::default(), &Default::default());
        let of_bridge = graph
            .edges
            .iter()
            .filter(|edge| [&edge.from, &edge.to].contains(&&node_id("plant/bridge")));
        assert_eq!(
            of_bridge.map(|edge| (&*edge.from, &*edge.to, edge.samples)).collect::<Vec<_>>(),
            [
                ("node:plant/bridge", "node:office/bridge", Some(12)),
                ("topic:plant:flow", "node:plant/bridge", Some(8)),
                ("topic:plant:heat", "node:plant/bridge", Some(4)),
            ]
        );
        assert_eq!((graph.nodes.len(), graph.topics.len()), (4, 5));
    }
}
