//! Works out what the diagram of a graph shows, whatever the output format.
//!
//! A node is identified by its index in [`Graph::nodes`], and a topic by its index in
//! [`Diagram::topics`].

use tidewire_qos::names::matches;

use crate::graph::{Graph, Node};

pub(super) struct Diagram<'g> {
    pub topics: Vec<DiagramTopic<'g>>,
    pub groups: Vec<NodeGroup<'g>>,
    pub dependencies: Vec<Dependency>,
}

impl<'g> Diagram<'g> {
    pub fn new(graph: &'g Graph) -> Self {
        let mut topics = written_topics(graph);
        add_readers(graph, &mut topics);

        let mut groups = group_nodes(graph);
        for (index, topic) in topics.iter().enumerate() {
            // Two sites may share a domain. The topic is then drawn in the first that uses it.
            if let Some(group) = groups.iter_mut().find(|group| group.uses(topic)) {
                group.topics.push(index);
            }
        }

        Self { topics, groups, dependencies: dependencies(graph) }
    }
}

/// A topic of one domain, and the nodes that write and read it.
pub(super) struct DiagramTopic<'g> {
    pub name: &'g str,
    domain: u16,
    pub writers: Vec<usize>,
    pub readers: Vec<usize>,
}

/// A frame around the nodes of a site, or around those nodes of a domain that have no site.
pub(super) struct NodeGroup<'g> {
    pub title: String,
    site: Option<&'g str>,
    domain: u16,
    pub nodes: Vec<usize>,
    pub topics: Vec<usize>,
}

impl<'g> NodeGroup<'g> {
    fn new(title: String, site: Option<&'g str>, domain: u16) -> Self {
        Self { title, site, domain, nodes: Vec::new(), topics: Vec::new() }
    }

    fn accepts(&self, node: &Node) -> bool {
        self.site == node.site.as_deref() && (self.site.is_some() || self.domain == node.domain)
    }

    fn uses(&self, topic: &DiagramTopic) -> bool {
        self.nodes.iter().any(|node| topic.writers.contains(node) || topic.readers.contains(node))
    }
}

/// The node `dependent` starts only when the node `needed` is ready.
pub(super) struct Dependency {
    pub needed: usize,
    pub dependent: usize,
}

fn written_topics(graph: &Graph) -> Vec<DiagramTopic<'_>> {
    let mut topics = Vec::new();
    for (writer, node) in graph.nodes.iter().enumerate() {
        for name in &node.writes {
            let topic = find_or_add_topic(&mut topics, node.domain, name);
            topics[topic].writers.push(writer);
        }
    }
    topics
}

/// Connects each node to the written topics that match the names and patterns that it reads.
fn add_readers<'g>(graph: &'g Graph, topics: &mut Vec<DiagramTopic<'g>>) {
    let written_count = topics.len();
    for (reader, node) in graph.nodes.iter().enumerate() {
        for pattern in &node.reads {
            let mut matching: Vec<usize> = (0..written_count)
                .filter(|&topic| topics[topic].domain == node.domain)
                .filter(|&topic| matches(pattern, topics[topic].name))
                .collect();
            // A pattern without a match is drawn as a topic, so that its reader has an edge.
            if matching.is_empty() {
                matching.push(find_or_add_topic(topics, node.domain, pattern));
            }

            for topic in matching {
                if !topics[topic].readers.contains(&reader) {
                    topics[topic].readers.push(reader);
                }
            }
        }
    }
}

fn find_or_add_topic<'g>(topics: &mut Vec<DiagramTopic<'g>>, domain: u16, name: &'g str) -> usize {
    let known = topics.iter().position(|topic| topic.domain == domain && topic.name == name);
    if let Some(index) = known {
        return index;
    }
    topics.push(DiagramTopic { name, domain, writers: Vec::new(), readers: Vec::new() });
    topics.len() - 1
}

/// Returns the groups that have nodes: the sites in the order of the file, then the other domains.
fn group_nodes(graph: &Graph) -> Vec<NodeGroup<'_>> {
    let mut groups = Vec::new();
    for site in &graph.sites {
        let title = format!("{} (domain {})", site.name, site.domain);
        groups.push(NodeGroup::new(title, Some(&site.name), site.domain));
    }

    for (index, node) in graph.nodes.iter().enumerate() {
        if let Some(group) = groups.iter_mut().find(|group| group.accepts(node)) {
            group.nodes.push(index);
        } else {
            let title = format!("domain {}", node.domain);
            let mut group = NodeGroup::new(title, node.site.as_deref(), node.domain);
            group.nodes.push(index);
            groups.push(group);
        }
    }

    groups.retain(|group| !group.nodes.is_empty());
    groups
}

fn dependencies(graph: &Graph) -> Vec<Dependency> {
    let mut dependencies = Vec::new();
    for (dependent, node) in graph.nodes.iter().enumerate() {
        for name in &node.needs {
            if let Some(needed) = graph.nodes.iter().position(|other| other.name == *name) {
                dependencies.push(Dependency { needed, dependent });
            }
        }
    }
    dependencies
}
