//! The second pass, after all files are read: resolves what the nodes refer to by name, and
//! assembles the [`Deployment`] with the nodes in start order.

use std::collections::BTreeMap;

use tidewire_yaml::Problem;

use super::reader::{LaunchReader, PendingNode};
use super::topics::names_on_bus;
use crate::{Deployment, Graph, GraphError};

impl LaunchReader<'_> {
    /// Returns the deployment, or all problems if either pass found any.
    pub(super) fn finish(mut self) -> Result<Deployment, GraphError> {
        let mut nodes = std::mem::take(&mut self.nodes);
        for pending in &mut nodes {
            // The site comes before the topics, because it adds to their namespace.
            self.resolve_network(&mut pending.node, &pending.network);
            pending.node.reads = names_on_bus(&pending.node, &pending.topics.reads);
            pending.node.writes = names_on_bus(&pending.node, &pending.topics.writes);
            pending.placement.hosts = self.resolve_hosts(&pending.host_names);
        }
        self.check_unique_names(&nodes);
        let start_order = self.resolve_needs(&mut nodes);

        if !self.problems.is_empty() {
            return Err(GraphError::Invalid { problems: self.into_sorted_problems() });
        }
        Ok(self.into_deployment(nodes, &start_order))
    }

    fn check_unique_names(&mut self, nodes: &[PendingNode]) {
        for (index, PendingNode { node, .. }) in nodes.iter().enumerate() {
            if let Some(first) = nodes[..index].iter().find(|other| other.node.name == node.name) {
                let what =
                    format!("a second node `{}`; the first is at {}", node.name, first.node.origin);
                let remedy = "rename one of them, or give its include a namespace";
                self.report(&node.origin, what, remedy);
            }
        }
    }

    /// `start_order` holds each index of `nodes` once.
    fn into_deployment(self, nodes: Vec<PendingNode>, start_order: &[usize]) -> Deployment {
        let mut placements = BTreeMap::new();
        let mut unordered = Vec::new();
        for PendingNode { node, placement, .. } in nodes {
            placements.insert(node.name.clone(), placement);
            unordered.push(Some(node));
        }

        let graph = Graph {
            nodes: start_order.iter().filter_map(|&index| unordered[index].take()).collect(),
            sites: self.sites.into_iter().map(|site| site.value).collect(),
            args: self.args,
            files: self.files,
        };
        Deployment {
            graph,
            hosts: self.hosts,
            wishes: placements,
            warnings: self.warnings.into_vec(),
        }
    }

    /// Returns the command line's problems first, then each file's from top to bottom.
    fn into_sorted_problems(self) -> Vec<Problem> {
        let files: Vec<String> = self.files.iter().map(|file| file.display().to_string()).collect();
        let mut problems = self.problems.into_vec();
        problems.sort_by_key(|Problem { span, .. }| {
            // The command line is not among the files, and `None` sorts first.
            let file_index = files.iter().position(|file| file == span.file());
            (file_index, span.line, span.column)
        });
        problems
    }
}
