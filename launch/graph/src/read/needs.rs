//! Reads the `needs` of nodes, and derives the start order from them.
//!
//! A node starts after the nodes that it needs. They may be in any file, so their names are
//! resolved only after all files are read. Nodes are then identified by their index in file order.

use tidewire_yaml::{Fields, Span, suggest};

use super::fields::list_items;
use super::reader::{FileScope, LaunchReader, NeededNode, PendingNode, join_names};

/// A resolved item of `needs`.
struct NeedEdge {
    needed: usize,
    span: Span,
}

/// How far the depth-first search is with a node.
#[derive(Clone, Copy, PartialEq)]
enum VisitState {
    Unvisited,
    OnPath,
    Ordered,
}

/// A node on the current path of the depth-first search.
struct PathEntry {
    node: usize,
    next_edge: usize,
}

impl LaunchReader<'_> {
    pub(super) fn read_needs(&mut self, fields: &Fields, scope: &FileScope) -> Vec<NeededNode> {
        let mut needs = Vec::new();
        for item in list_items(fields, "needs") {
            let Some(need) = self.text(&item, "a need", scope) else { continue };
            needs.push(NeededNode {
                name: need.text.strip_suffix('?').unwrap_or(&need.text).to_owned(),
                is_optional: need.text.ends_with('?'),
                span: need.span,
            });
        }
        needs
    }

    /// Gives each node the full names of the nodes that it needs, and returns the start order.
    pub(super) fn resolve_needs(&mut self, nodes: &mut [PendingNode]) -> Vec<usize> {
        let names: Vec<String> = nodes.iter().map(|pending| pending.node.name.clone()).collect();
        let mut edges_by_node = Vec::new();
        for pending in nodes {
            let mut edges: Vec<NeedEdge> = Vec::new();
            for need in &pending.needs {
                if let Some(needed) = self.find_needed(pending, need, &names)
                    && !edges.iter().any(|edge| edge.needed == needed)
                {
                    edges.push(NeedEdge { needed, span: need.span.clone() });
                    pending.node.needs.push(names[needed].clone());
                }
            }
            edges_by_node.push(edges);
        }
        self.start_order(&names, &edges_by_node)
    }

    /// Looks for a needed node within the dependent node's own include first, then by its full
    /// name. A missing node is a problem, unless it is optional and its condition left it out.
    fn find_needed(
        &mut self,
        dependent: &PendingNode,
        need: &NeededNode,
        names: &[String],
    ) -> Option<usize> {
        let sibling_name = join_names(&dependent.name_prefix, &need.name);
        let candidates = [&sibling_name, &need.name];
        for candidate in candidates {
            if let Some(index) = names.iter().position(|name| name == candidate) {
                return Some(index);
            }
        }

        let is_disabled = self.disabled_nodes.iter().any(|name| candidates.contains(&name));
        if !is_disabled {
            let known: Vec<&str> = names.iter().map(String::as_str).collect();
            let what = format!("needs `{}`, and there is no such node", need.name);
            self.report(&need.span, what, suggest::remedy(&need.name, &known));
        } else if !need.is_optional {
            let what = format!("needs `{}`, which is disabled by its condition", need.name);
            let remedy = format!(
                "give `{}` the same condition, or write `{}?` to need it only when it runs",
                dependent.node.name, need.name
            );
            self.report(&need.span, what, remedy);
        }
        None
    }

    /// Sorts the nodes topologically, and otherwise in file order. Reports cycles.
    fn start_order(&mut self, names: &[String], edges_by_node: &[Vec<NeedEdge>]) -> Vec<usize> {
        let mut order = Vec::new();
        let mut states = vec![VisitState::Unvisited; names.len()];
        for root in 0..names.len() {
            if states[root] != VisitState::Unvisited {
                continue;
            }
            states[root] = VisitState::OnPath;

            // The search has a stack of its own, so a long chain cannot overflow the thread's.
            let mut path = vec![PathEntry { node: root, next_edge: 0 }];
            while let Some(current) = path.last_mut() {
                let Some(edge) = edges_by_node[current.node].get(current.next_edge) else {
                    // All that the node needs has been visited, so it can start next.
                    states[current.node] = VisitState::Ordered;
                    order.push(current.node);
                    path.pop();
                    continue;
                };
                current.next_edge += 1;

                match states[edge.needed] {
                    VisitState::Ordered => {}
                    VisitState::OnPath => self.report_need_cycle(&path, edge, names),
                    VisitState::Unvisited => {
                        states[edge.needed] = VisitState::OnPath;
                        path.push(PathEntry { node: edge.needed, next_edge: 0 });
                    }
                }
            }
        }
        order
    }

    /// Reports that `edge` leads from the end of `path` back into it.
    fn report_need_cycle(&mut self, path: &[PathEntry], edge: &NeedEdge, names: &[String]) {
        let start = path.iter().position(|entry| entry.node == edge.needed).unwrap_or(0);
        let mut cycle: Vec<&str> =
            path[start..].iter().map(|entry| names[entry.node].as_str()).collect();
        cycle.push(&names[edge.needed]);

        let what = format!("nodes need each other in a cycle: {}", cycle.join(" -> "));
        self.report(&edge.span, what, "remove one `needs` of the cycle");
    }
}
