//! The steps that change the replica groups and the shard map.

use std::sync::Arc;

use tidewire_store::replication::shards::{GroupChange, HashFunction, KeyRule, ShardMap, Sharding};

use super::node::{Node, until};
use super::{World, text};

const MAX_GROUPS: usize = 3;

impl Node {
    fn map(&self) -> Option<Arc<ShardMap>> {
        self.store.shards()?.map().ok()?
    }

    fn change(&self, change: GroupChange) -> Result<(), String> {
        self.store.shards().ok_or("it has no shard map")?.change(change).map_err(text)
    }
}

impl World {
    /// The recorders of each group.
    pub fn groups(&self) -> impl Iterator<Item = &[Node]> {
        self.nodes.chunk_by(|a, b| a.group == b.group)
    }

    /// A single recorder without `is_cluster` has no replication.
    pub fn add_group(&mut self, size: usize, is_cluster: bool) {
        if self.groups().count() == MAX_GROUPS {
            return;
        }
        let (name, first) = (format!("g{}", self.started_groups), self.nodes.len());
        self.started_groups += 1;
        for at in 0..size {
            let member = self.nodes.first().and_then(|node| node.cluster.as_ref());
            let addresses = ("127.0.0.1:0".parse().unwrap(), member.map(|it| it.address()));
            let (dir, cluster) =
                (self.root.path().join(format!("{name}-{at}")), is_cluster.then_some(addresses));
            self.nodes.push(Node::start(dir, &name, &self.environment, cluster));
        }
        let voters = |node: &Node| {
            let replicator = node.store.replicator();
            replicator.map_or(1, |it| it.members().iter().filter(|it| it.votes).count())
        };
        until("all nodes vote", || self.nodes[first..].iter().all(|node| voters(node) == size));
        if first > 0 {
            self.await_map("the group has slots", |map| {
                map.named(&name).is_some_and(|group| map.owns_anything(group.id))
            });
        }
        self.nodes[first..].iter_mut().for_each(|node| node.configure(self.keep, self.fine));
    }

    fn await_map(&self, what: &str, done: impl Fn(&ShardMap) -> bool) {
        until(what, || self.nodes.iter().all(|node| node.map().is_some_and(|map| done(&map))));
    }

    pub fn drain(&mut self, at: usize) -> Result<(), String> {
        if self.draining.is_some() || self.groups().count() == 1 {
            return Ok(());
        }
        let name = self.draining.insert(self.nodes[at].group.clone()).clone();
        self.nodes[0].change(GroupChange::Drain { name, stays: false })
    }

    pub fn cancel_drain(&mut self, at: usize) -> Result<(), String> {
        let Some(name) = self.draining.take() else { return Ok(()) };
        self.nodes[at].change(GroupChange::Drain { name, stays: true })
    }

    pub fn remove_group(&mut self) -> Result<(), String> {
        let Some(name) = self.draining.take() else { return Ok(()) };
        self.await_map("the group is drained", |map| {
            map.moving.is_none() && map.named(&name).is_some_and(|it| !map.owns_anything(it.id))
        });
        let (leaving, staying): (Vec<_>, _) =
            self.nodes.drain(..).partition(|node| node.group == name);
        self.nodes = staying;
        // The removal waits until the group has not captured samples for some seconds.
        self.await_map("it gets no further samples", |map| {
            map.named(&name).is_some_and(|it| !map.captors.at(i64::MAX).owners.has(it.id))
        });
        self.environment.clock.fetch_add(10_000_000_000, std::sync::atomic::Ordering::Relaxed);
        self.nodes[0].change(GroupChange::Remove { name: name.clone(), is_lost: false })?;
        self.await_map("the group is removed", |map| map.named(&name).is_none());
        leaving.into_iter().for_each(|node| node.stop(false));
        Ok(())
    }

    pub fn reshard(&mut self, hash: HashFunction, by_host: bool) {
        let keys = by_host.then(|| KeyRule { tables: "*".into(), tags: vec!["host".into()] });
        let sharding = Sharding { hash, keys: keys.into_iter().collect(), ..Sharding::default() };
        *self.environment.sharding.lock().unwrap() = Some(sharding.clone());
        if self.groups().count() > 1 {
            self.await_map("the map has the key", |map| {
                map.owners.at(i64::MAX).sharding == sharding
            });
        }
    }
}
