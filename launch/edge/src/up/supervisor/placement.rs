//! Chooses the host on which a node starts.
//!
//! A node's "candidates" are the hosts that its plan allows and that have not refused it. Among
//! those that are reachable, a shared recording decides first, then the node's previous host, and
//! then the free capacity. Hosts are named by their indices in the [`Supervisor`].

use anyhow::bail;
use tidewire_resources::place::{self, Capacity};

use super::hosts::LOCAL_HOST;
use super::{NodeState, SupervisedNode, Supervisor};

impl Supervisor {
    /// The host that a node starts on now. Without one, the node has to wait.
    pub(super) fn choose_host(&self, node: &SupervisedNode) -> Option<usize> {
        let reachable = self.reachable_hosts(node);

        // A recorder and the nodes that read its folder go where the first of them is. This node
        // may be either.
        let is_reader = node.plan.colocated_with.is_some();
        let recorder = node.plan.colocated_with.as_ref().unwrap_or(&node.plan.name);
        let recorder_host = self.node_named(recorder).and_then(|recorder| recorder.host);
        if is_reader && let Some(host) = recorder_host {
            return reachable.contains(&host).then_some(host);
        }
        if recorder_host.is_none()
            && let Some(host) = self.host_of_first_reader(recorder)
            && reachable.contains(&host)
        {
            return Some(host);
        }

        // A node's files are on the host where it ran before.
        if let Some(previous) = node.host
            && reachable.contains(&previous)
        {
            return Some(previous);
        }

        let capacities: Vec<_> = reachable.iter().map(|host| self.free_capacity(*host)).collect();
        let best = place::choose(&capacities, &node.plan.demand.resources)?;
        Some(reachable[best])
    }

    /// Fails if all candidates of a node that is yet to start are lost.
    pub fn check_hosts(&self) -> anyhow::Result<()> {
        for node in &self.nodes {
            let is_yet_to_start = matches!(node.state, NodeState::Waiting | NodeState::Backoff(_));
            if is_yet_to_start && let Some(reasons) = self.why_all_hosts_are_lost(node) {
                bail!("node `{}` has nowhere to run: {reasons}", node.plan.name);
            }
        }
        Ok(())
    }

    /// Returns `None` if any candidate is not lost.
    fn why_all_hosts_are_lost(&self, node: &SupervisedNode) -> Option<String> {
        let mut reasons = Vec::new();
        for index in self.candidates(node) {
            let host = &self.hosts[index];
            let why = host.lost.as_ref()?;
            reasons.push(format!("the host `{}` cannot be reached: {why}", host.name));
        }
        Some(reasons.join("; "))
    }

    fn candidates(&self, node: &SupervisedNode) -> impl Iterator<Item = usize> {
        (0..self.hosts.len()).filter(|host| {
            node.plan.hosts.contains(&self.hosts[*host].name) && !node.refused_by.contains(host)
        })
    }

    /// The candidates that are reachable. Another host counts as that once it has sent a reading of
    /// its load.
    pub(super) fn reachable_hosts(&self, node: &SupervisedNode) -> Vec<usize> {
        self.candidates(node)
            .filter(|&host| host == LOCAL_HOST || self.hosts[host].reading.is_some())
            .collect()
    }

    fn node_named(&self, name: &str) -> Option<&SupervisedNode> {
        self.nodes.iter().find(|node| node.plan.name == name)
    }

    fn host_of_first_reader(&self, recorder: &str) -> Option<usize> {
        let mut readers =
            self.nodes.iter().filter(|node| node.plan.colocated_with.as_deref() == Some(recorder));
        readers.find_map(|reader| reader.host)
    }

    /// What a host has free, once the demands of the nodes that run there are met.
    fn free_capacity(&self, index: usize) -> Capacity {
        let host = &self.hosts[index];
        let mut capacity = host.reading.as_ref().map(Capacity::of).unwrap_or_default();
        for node in self.nodes.iter().filter(|node| node.runs_on(index)) {
            capacity.take(&node.plan.demand.resources, host.reading_of(&node.plan.name));
        }
        capacity
    }
}
