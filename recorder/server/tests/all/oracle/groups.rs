//! Applies the steps that change the replica groups and the shard map.
//!
//! The map gives each slot of a hash to a group. The owner of a slot stores its rows, and its
//! captor records its samples from the bus. One group, the coordinator, changes the map. A step
//! that is impossible at its place in a script does nothing.

use std::sync::Arc;

use tidewire_store::replication::restore::{Exporter, Part, Selection};
use tidewire_store::replication::shards::{GroupChange, HashFunction, KeyRule, ShardMap, Sharding};
use tidewire_store::{StoreError, StoreReader};

use super::node::{Node, StoppedNode, until};
use super::world::{World, error_text};

const MAX_GROUPS: usize = 3;

/// The coordinator changes the captors this far in the future.
const CAPTOR_DELAY_NS: i64 = 5_000_000_000;

/// After this time a group that has lost its slots captures no samples.
const CAPTURE_END_NS: i64 = 10_000_000_000;

impl Node {
    fn map(&self) -> Option<Arc<ShardMap>> {
        self.store.shards()?.map().ok()?
    }

    /// Counts the voting members of the node's group, as far as the node knows them.
    fn voters(&self) -> usize {
        let Some(replicator) = self.store.replicator() else { return 1 };
        replicator.members().iter().filter(|member| member.votes).count()
    }

    fn change(&self, change: GroupChange) -> Result<(), String> {
        self.store.shards().ok_or("it has no shard map")?.change(change).map_err(error_text)
    }
}

impl World {
    /// The recorders of each group.
    pub fn groups(&self) -> impl Iterator<Item = &[Node]> {
        self.nodes.chunk_by(|a, b| a.group == b.group)
    }

    /// Starts a group, and waits until it has its slots. Without `is_cluster`, there is no
    /// replication.
    pub fn add_group(&mut self, size: usize, is_cluster: bool) {
        if self.groups().count() == MAX_GROUPS {
            return;
        }

        let name = format!("g{}", self.started_groups);
        let first = self.nodes.len();
        self.started_groups += 1;
        for replica in 0..size {
            let member = self.nodes.first().and_then(|node| node.cluster.as_ref());
            let new = StoppedNode {
                dir: self.root.path().join(format!("{name}-{replica}")),
                group: name.clone(),
                address: is_cluster.then(|| "127.0.0.1:0".parse().unwrap()),
                join: member.map(|cluster| cluster.address()),
            };
            self.nodes.push(self.start_again(new));
        }

        until("all nodes vote", || {
            self.install_snapshots();
            self.nodes[first..].iter().all(|node| node.voters() == size)
        });
        if first > 0 {
            self.await_map("the group has slots", |map| {
                map.named(&name).is_some_and(|group| map.owns_anything(group.id))
            });
        }
        self.nodes[first..].iter_mut().for_each(|node| node.configure(self.settings));
    }

    fn await_map(&self, what: &str, done: impl Fn(&ShardMap) -> bool) {
        until(what, || self.nodes.iter().all(|node| node.map().is_some_and(|map| done(&map))));
    }

    pub fn drain(&mut self, node_index: usize) -> Result<(), String> {
        if self.draining.is_some() || self.groups().count() == 1 {
            return Ok(());
        }
        let name = self.nodes[node_index].group.clone();
        self.draining = Some(name.clone());
        self.nodes[0].change(GroupChange::Drain { name, stays: false })
    }

    pub fn cancel_drain(&mut self, node_index: usize) -> Result<(), String> {
        let Some(name) = self.draining.take() else { return Ok(()) };
        self.nodes[node_index].change(GroupChange::Drain { name, stays: true })
    }

    pub fn remove_group(&mut self) -> Result<(), String> {
        let Some(name) = self.draining.take() else { return Ok(()) };
        self.await_map("the group is drained", |map| {
            map.moving.is_none()
                && map.named(&name).is_some_and(|group| !map.owns_anything(group.id))
        });

        // The removal waits until the group has not captured samples for some seconds. The clock
        // must stand until the map has that end, which the coordinator counts from its own time.
        let future = self.now() + CAPTOR_DELAY_NS..=i64::MAX;
        self.await_map("it gets no further samples", |map| {
            let mut captors = map.captors.within(&future);
            map.named(&name)
                .is_some_and(|group| !captors.any(|(_, epoch)| epoch.owners.has(group.id)))
        });
        // The leaving group may be the coordinator, so its clocks must advance too.
        self.set_time(self.now() + CAPTURE_END_NS);

        let (leaving, staying): (Vec<_>, _) =
            self.nodes.drain(..).partition(|node| node.group == name);
        self.nodes = staying;
        self.nodes[0].change(GroupChange::Remove { name: name.clone(), is_lost: false })?;
        self.await_map("the group is removed", |map| map.named(&name).is_none());
        leaving.into_iter().for_each(|node| drop(node.close()));
        Ok(())
    }

    /// Removes the group of a node as lost, lets it wake, and restores its rows in the others.
    pub fn lose_group(&mut self, node_index: usize) -> Result<(), String> {
        if self.draining.is_some() || self.groups().count() == 1 {
            return Ok(());
        }

        let name = self.nodes[node_index].group.clone();
        let lost = self.nodes.extract_if(.., |node| node.group == name);
        let lost: Vec<StoppedNode> = lost.map(|node| node.close()).collect();
        self.nodes[0].change(GroupChange::Remove { name: name.clone(), is_lost: true })?;
        self.await_map("no group captures for it", |map| {
            let captors = map.captors.at(i64::MAX).owners.counts();
            map.named(&name).is_none() && captors.keys().all(|id| map.group(*id).is_some())
        });
        self.set_time(self.now() + CAPTURE_END_NS);
        self.restore(&StoreReader::open(&lost[0].dir).map_err(error_text)?).map_err(error_text)?;

        self.check_refuses_writes(&name, lost)?;
        self.build_rollups(0)
    }

    /// Wakes the nodes of a group that was removed as lost. They must acknowledge no rows.
    fn check_refuses_writes(&self, name: &str, lost: Vec<StoppedNode>) -> Result<(), String> {
        let woken: Vec<Node> = lost.into_iter().map(|stopped| self.start_again(stopped)).collect();
        let rows: String = (0..20).map(|point| format!("woken,point=p{point} v=1\n")).collect();
        let written = woken[0].post("/write", "text/plain", &rows);
        woken.into_iter().for_each(|node| drop(node.kill()));
        if written.is_ok() {
            return Err(format!("group {name} has acknowledged rows after its removal"));
        }
        Ok(())
    }

    /// Sends the recording of a lost group to the remaining cluster.
    fn restore(&self, share: &StoreReader) -> Result<(), StoreError> {
        let mut send = |part: Part| {
            let bytes = part.encode().into();
            loop {
                match self.nodes[0].store.restore_part(Part::decode(&bytes)?) {
                    // The groups report their addresses to the new coordinator, which changes the
                    // map.
                    Err(StoreError::Alone { what }) if what.contains("has changed") => {}
                    restored => return restored,
                }
            }
        };

        let exporter = Exporter::new(share)?;
        exporter.send_databases(&Selection::default(), &mut send)?;
        exporter.sources().iter().try_for_each(|source| exporter.send_source(source, &mut send))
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
