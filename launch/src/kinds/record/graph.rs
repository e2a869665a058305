//! The graph of nodes and topics: the recorder's own site from discovery, and the others from the launcher's overview.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_bus::why::{self, Reason};
use tidewire_bus::{EndpointInfo, TopicInfo};
use tidewire_capture::CaptureStats;
use tidewire_qos::names::{ROS_GRAPH, ros_type};
use tidewire_server::bus::{Edge, Graph, Mismatch, Node, NodeState, Topic};

use crate::base::neighbour::Neighbour;
use crate::kinds::bridge;

/// Tidewire's own topics, and the requests and replies of ROS 2 services.
const HIDDEN_PREFIXES: [&str; 3] = ["_tidewire/", "rq/", "rr/"];

#[derive(Default)]
struct Builder {
    nodes: BTreeMap<String, Node>,
    topics: BTreeMap<String, Topic>,
    edges: BTreeMap<(String, String), Option<u64>>,
    mismatches: BTreeSet<Mismatch>,
}

/// `own` is the recorder's full name.
pub fn build(
    own: &str,
    neighbours: &[Neighbour],
    discovered: &[TopicInfo],
    ros: &tidewire_ros::Graph,
    recorded: &CaptureStats,
) -> Graph {
    let mut all = Builder::default();
    neighbours.iter().for_each(|node| all.add_neighbour(node));
    all.add_bridges(neighbours);
    let site = neighbours.iter().find(|it| it.full_name() == own).map_or("", |it| &it.site);
    let recorder = all.node(own, site);
    all.nodes.entry(recorder.clone()).and_modify(|it| super::KIND.name.clone_into(&mut it.kind));
    let bridges = neighbours.iter().filter(|it| it.site == site && it.kind == bridge::KIND.name);
    let bridges: Vec<&Neighbour> = bridges.collect();
    let name = |end: &EndpointInfo| {
        let name = ros.node_of(&end.guid).unwrap_or(&end.participant_name);
        match bridges[..] {
            // A bridge's participant is named after its site, not its node.
            [only] if tidewire_bridge::is_bridge(name) => only.full_name(),
            _ if name.is_empty() => end.guid.to_string(),
            _ => name.to_string(),
        }
    };
    for topic in discovered.iter().filter(|it| is_shown(&it.name)) {
        all.add_discovered(topic, site, &name);
    }
    for stats in &recorded.topics {
        let id = topic_id(site, &stats.topic);
        if let Some(topic) = all.topics.get_mut(&id) {
            topic.samples = Some(stats.received);
            all.edges.insert((id, recorder.clone()), Some(stats.received));
        }
    }
    all.finish()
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

impl Builder {
    /// The id of a participant or ROS 2 node, which is added unless the launcher knows it.
    fn node(&mut self, name: &str, site: &str) -> String {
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
        let state = match (node.up, node.ended) {
            (true, _) => NodeState::Running,
            (_, true) => NodeState::Exited,
            _ => NodeState::Down,
        };
        let (name, site, kind) = (node.name.clone(), node.site.clone(), node.kind.clone());
        self.nodes.insert(id.clone(), Node { id: id.clone(), name, site, kind, state });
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

    /// A bridge counts what it writes. That has come from the bridges of the sites where other nodes write the topic.
    fn add_bridges(&mut self, all: &[Neighbour]) {
        let (bridges, others): (Vec<&Neighbour>, Vec<&Neighbour>) =
            all.iter().partition(|node| node.kind == bridge::KIND.name);
        for to in &bridges {
            for (topic, written) in to.writes.iter().filter(|(name, _)| is_shown(name)) {
                let is_source = |from: &&&Neighbour| {
                    let writes =
                        |it: &&Neighbour| it.site == from.site && it.writes.contains_key(topic);
                    from.site != to.site && others.iter().any(writes)
                };
                let sources: Vec<_> = bridges.iter().filter(is_source).collect();
                // The share of each of several sources is not known.
                let samples = (sources.len() == 1).then_some(*written);
                for from in sources {
                    let id = node_id(&from.full_name());
                    self.edges.insert((topic_id(&from.site, topic), id.clone()), samples);
                    let sum = self.edges.entry((id, node_id(&to.full_name()))).or_insert(Some(0));
                    *sum = sum.zip(samples).map(|(sum, more)| sum + more);
                }
            }
        }
    }

    fn add_discovered(
        &mut self,
        info: &TopicInfo,
        site: &str,
        name: &dyn Fn(&EndpointInfo) -> String,
    ) {
        let topic = self.topic(site, &info.name);
        topic.type_name = ros_type(&info.type_name).unwrap_or_else(|| info.type_name.clone());
        let topic = topic.id.clone();
        for writer in &info.writers {
            let node = self.node(&name(writer), site);
            self.edges.entry((node, topic.clone())).or_default();
        }
        for reader in &info.readers {
            let node = self.node(&name(reader), site);
            self.edges.entry((topic.clone(), node)).or_default();
        }
        // Recorders and bridges have a reader for each kind of writer, and one match is enough.
        let pairs = why::pairs(info);
        let ends = |pair: &why::Pair<'_>| (pair.writer.guid, name(pair.reader));
        let matched: BTreeSet<_> = pairs.iter().filter(|it| it.matches()).map(ends).collect();
        for pair in pairs.iter().filter(|pair| !matched.contains(&ends(pair))) {
            self.mismatches.extend(pair.reasons.iter().map(|reason| Mismatch {
                topic: topic.clone(),
                writer: node_id(&name(pair.writer)),
                reader: node_id(&name(pair.reader)),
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
        let mut writers: BTreeMap<String, usize> = BTreeMap::new();
        edges.keys().for_each(|(_, to)| *writers.entry(to.clone()).or_default() += 1);
        let edges = edges.into_iter().map(|((from, to), samples)| {
            // The only writer of a topic has written all its samples.
            let of_topic = topics.get(&to).filter(|_| writers[&to] == 1).and_then(|it| it.samples);
            Edge { from, to, samples: samples.or(of_topic) }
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
        let all = [
            node("plant", "pump", &[("flow", 9), ("heat", 5), ("local", 1)]),
            node("plant", "bridge", &[]),
            node("office", "bridge", &[("flow", 8), ("heat", 4)]),
            node("office", "record", &[]),
        ];
        let graph = build("office/record", &all, &[], &Default::default(), &Default::default());
        let of_bridge =
            graph.edges.iter().filter(|it| [&it.from, &it.to].contains(&&node_id("plant/bridge")));
        assert_eq!(
            of_bridge.map(|it| (&*it.from, &*it.to, it.samples)).collect::<Vec<_>>(),
            [
                ("node:plant/bridge", "node:office/bridge", Some(12)),
                ("topic:plant:flow", "node:plant/bridge", Some(8)),
                ("topic:plant:heat", "node:plant/bridge", Some(4)),
            ]
        );
        assert_eq!((graph.nodes.len(), graph.topics.len()), (4, 5));
    }
}
