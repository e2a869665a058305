//! Writes the diagram of a graph for <https://mermaid.js.org>, which many Markdown viewers draw.
//!
//! Nodes have the identifiers `n0`, `n1`, … and topics `t0`, `t1`, …, after their indices.

use super::diagram::{Dependency, Diagram};
use crate::graph::Graph;

/// The graph as a Mermaid flowchart: a box per node, a round one per topic, a frame per site.
pub fn to_mermaid(graph: &Graph) -> String {
    let diagram = Diagram::new(graph);
    let mut out = String::from("flowchart LR\n");

    for (index, group) in diagram.groups.iter().enumerate() {
        out += &format!("  subgraph g{index}[\"{}\"]\n", escape(&group.title));
        for &node in &group.nodes {
            let name = escape(&graph.nodes[node].name);
            let command = escape(graph.nodes[node].command.label());
            out += &format!("    n{node}[\"{name}<br/><i>{command}</i>\"]\n");
        }
        for &topic in &group.topics {
            let name = escape(diagram.topics[topic].name);
            out += &format!("    t{topic}([\"{name}\"])\n");
        }
        out += "  end\n";
    }

    for (index, topic) in diagram.topics.iter().enumerate() {
        for writer in &topic.writers {
            out += &format!("  n{writer} --> t{index}\n");
        }
        for reader in &topic.readers {
            out += &format!("  t{index} --> n{reader}\n");
        }
    }

    for Dependency { needed, dependent } in diagram.dependencies {
        out += &format!("  n{needed} -.-> n{dependent}\n");
    }
    out
}

/// Replaces the characters that would end a quoted label or start markup.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('"', "&quot;").replace('<', "&lt;").replace('>', "&gt;")
}
