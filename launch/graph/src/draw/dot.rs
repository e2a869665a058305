//! Writes the diagram of a graph for Graphviz: `tidewire graph --format dot FILE | dot -Tsvg`.
//!
//! Nodes have the identifiers `n0`, `n1`, … and topics `t0`, `t1`, …, after their indices.

use super::diagram::{Dependency, Diagram};
use crate::graph::Graph;

/// Returns the graph in the DOT language: a box per node, an ellipse per topic, a cluster per site.
pub fn to_dot(graph: &Graph) -> String {
    let diagram = Diagram::new(graph);
    let mut out = String::from("digraph tidewire {\n  rankdir=LR;\n  node [shape=box];\n");

    for (index, group) in diagram.groups.iter().enumerate() {
        out += &format!("  subgraph cluster_{index} {{\n");
        out += &format!("    label=\"{}\";\n", escape(&group.title));
        for &node in &group.nodes {
            let name = escape(&graph.nodes[node].name);
            let command = escape(graph.nodes[node].command.label());
            out += &format!("    n{node} [label=\"{name}\\n{command}\"];\n");
        }
        for &topic in &group.topics {
            let name = escape(diagram.topics[topic].name);
            out += &format!("    t{topic} [label=\"{name}\", shape=ellipse];\n");
        }
        out += "  }\n";
    }

    for (index, topic) in diagram.topics.iter().enumerate() {
        for writer in &topic.writers {
            out += &format!("  n{writer} -> t{index};\n");
        }
        for reader in &topic.readers {
            out += &format!("  t{index} -> n{reader};\n");
        }
    }

    for Dependency { needed, dependent } in diagram.dependencies {
        out += &format!("  n{needed} -> n{dependent} [style=dashed];\n");
    }
    out += "}\n";
    out
}

/// Escapes text for a quoted label.
fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}
