//! Chooses the recorders of other groups that this one polls, for gossip and for its lease.
//!
//! Each round takes a few at random, so its cost does not grow with the number of groups.

use std::sync::Arc;

use rand::seq::SliceRandom;
use tidewire_store::replication::shards::Group;

use crate::recorder::Recorder;
use crate::rpc::Peer;

/// One round reaches so many other groups.
const GOSSIP_PARTNERS: usize = 3;

impl Recorder {
    /// Returns one recorder each of a few other groups. There are none unless this recorder's group
    /// is in the shard map.
    pub fn gossip_partners(&self) -> Vec<Arc<Peer>> {
        let Some(map) = self.link.map() else { return Vec::new() };
        let Some(own_name) = self.group_name() else { return Vec::new() };
        if map.named(&own_name).is_none() {
            return Vec::new();
        }

        let mut others: Vec<_> = map.groups.iter().filter(|group| group.name != own_name).collect();
        others.shuffle(&mut rand::rng());
        others
            .into_iter()
            .filter_map(random_address)
            .take(GOSSIP_PARTNERS)
            .map(|address| self.link.peer(address))
            .collect()
    }
}

fn random_address(group: &Group) -> Option<&String> {
    group.nodes.get(rand::random::<u64>() as usize % group.nodes.len().max(1))
}
