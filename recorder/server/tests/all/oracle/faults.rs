//! Applies the steps in which one replica, the victim, has a fault while the others go on.
//!
//! The victim is taken out of the world's nodes meanwhile, so it gets no requests and no new
//! settings. When it is back, it must equal the model and its peers.

use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering;

use tidewire_store::replication::checksum::Comparison;

use super::check;
use super::node::{Node, Settings, StoppedNode, until};
use super::script::{Fault, Step};
use super::world::{World, error_text};

/// A smaller group has no quorum without the replica.
const MIN_REPLICAS: usize = 3;

impl World {
    /// Runs some steps on the other recorders. The faulty one keeps its old settings meanwhile.
    pub fn with_fault(
        &mut self,
        fault: Fault,
        steps: &[Step],
        node_index: usize,
    ) -> Result<(), String> {
        let group = self.nodes[node_index].group.clone();
        if self.nodes.iter().filter(|node| node.group == group).count() < MIN_REPLICAS {
            return self.apply_all(steps, node_index);
        }

        self.has_damage = matches!(fault, Fault::Damage);
        let victim = self.nodes.remove(node_index);
        let victim = match fault {
            Fault::Down => self.while_down(victim, steps, node_index)?,
            Fault::LongDown { .. } => self.while_log_is_purged(victim, steps, node_index)?,
            Fault::WrongClock(offset) => {
                self.with_wrong_clock(victim, offset, steps, node_index)?
            }
            Fault::Crash(operations) => self.with_crash(victim, operations, steps, node_index)?,
            Fault::Damage => self.with_damage(victim, steps, node_index)?,
        };
        self.has_damage = false;

        self.nodes.insert(node_index, victim);
        self.set_time(self.now());
        self.nodes[node_index].configure(self.settings);
        if let Fault::LongDown { with_peer: true } = fault {
            self.catch_up_without_peer(node_index)?;
        }
        self.await_group(&group);
        self.await_placement(&group);
        self.await_leaders();
        self.settle();
        self.compare_replicas(&group)
    }

    /// Stops another replica of the victim's group, until the victim has caught up. That one may
    /// have the only other copies of the victim's volumes.
    fn catch_up_without_peer(&mut self, victim_index: usize) -> Result<(), String> {
        let group = self.nodes[victim_index].group.clone();
        let is_peer = |index: &usize| *index != victim_index && self.nodes[*index].group == group;
        let peer_index = (0..self.nodes.len()).rfind(is_peer).expect("a group of three");
        let peer = self.nodes.remove(peer_index).kill();

        self.await_group(&group);
        self.await_leaders();
        if self.has_volumes {
            self.await_readable(&group);
        }
        for node in self.nodes.iter().filter(|node| node.group == group) {
            check::rows(node, &mut self.model)?;
        }

        let mut peer = self.start_again(peer);
        peer.configure(self.settings);
        self.nodes.insert(peer_index, peer);
        Ok(())
    }

    fn while_log_is_purged(
        &mut self,
        victim: Node,
        steps: &[Step],
        node_index: usize,
    ) -> Result<Node, String> {
        let stopped = victim.kill();
        self.apply_all(steps, node_index)?;
        self.purge_log(&stopped.group)?;
        let victim = self.start_again(stopped);
        until("it has got a snapshot", || victim.is_replaced());
        Ok(victim)
    }

    fn apply_all(&mut self, steps: &[Step], node_index: usize) -> Result<(), String> {
        self.await_leaders();
        steps.iter().try_for_each(|step| self.apply(step, node_index % self.nodes.len()))
    }

    fn while_down(
        &mut self,
        victim: Node,
        steps: &[Step],
        node_index: usize,
    ) -> Result<Node, String> {
        let old_keep_days = self.settings.keep_days;
        let stopped = victim.kill();
        self.apply_all(steps, node_index)?;

        // Its maintenance runs before it has heard of any change, and again before its settings
        // have arrived.
        let opened = stopped.open(&self.environment);
        opened.configure(Settings { keep_days: old_keep_days, ..self.settings });
        opened.store.maintain().map_err(error_text)?;
        let victim = opened.start(&self.environment);
        self.expire_on(&victim)?;
        Ok(victim)
    }

    fn with_wrong_clock(
        &mut self,
        victim: Node,
        offset: i64,
        steps: &[Step],
        node_index: usize,
    ) -> Result<Node, String> {
        victim.clock.store(self.now() + offset, Ordering::Relaxed);
        self.expire_on(&victim)?;
        self.apply_all(steps, node_index)?;
        self.expire_on(&victim)?;
        Ok(victim)
    }

    fn with_crash(
        &mut self,
        victim: Node,
        operations: usize,
        steps: &[Step],
        node_index: usize,
    ) -> Result<Node, String> {
        let crash_point = victim.crash_point.clone();
        crash_point.arm(Some(operations));
        self.apply_all(steps, node_index)?;
        self.await_caught_up(&victim);
        crash_point.arm(None);

        let stopped = victim.kill();
        crash_point.rewind();
        Ok(self.start_again(stopped))
    }

    fn with_damage(
        &mut self,
        victim: Node,
        steps: &[Step],
        node_index: usize,
    ) -> Result<Node, String> {
        let stopped = victim.close();
        flip_a_byte(&stopped.dir.join("parts"));
        let victim = self.start_again(stopped);
        self.apply_all(steps, node_index)?;
        self.await_caught_up(&victim);

        // If the damage is found, the victim replaces its files with a peer's, and has to restart.
        victim.store.scrub();
        if victim.store.damage().is_empty() && !victim.is_replaced() {
            return Ok(victim);
        }
        until("it has the files of a peer", || victim.is_replaced());
        Ok(self.start_again(victim.close()))
    }

    pub fn start_again(&self, stopped: StoppedNode) -> Node {
        stopped.open(&self.environment).start(&self.environment)
    }

    fn await_caught_up(&self, victim: &Node) {
        let peers = self.nodes.iter().filter(|node| node.group == victim.group);
        let last = peers.map(Node::reached).max().unwrap_or(0);
        until("it has caught up", || victim.reached() >= last || victim.is_replaced());
    }

    /// Lets the leader order an expiry, and the victim carry it out.
    fn expire_on(&self, victim: &Node) -> Result<(), String> {
        self.nodes.iter().chain([victim]).for_each(Node::order_expiry);
        self.await_caught_up(victim);
        victim.store.seal().and_then(|()| victim.store.maintain()).map_err(error_text)
    }

    /// Compares each replica of a group with the model, and all replicas with each other.
    fn compare_replicas(&mut self, group: &str) -> Result<(), String> {
        for node in self.nodes.iter().filter(|node| node.group == group) {
            check::rows(node, &mut self.model)?;
            self.events.check(node, self.model.horizon)?;
        }

        let replicator = self.nodes[0].store.replicator().unwrap();
        let is_complete = |comparisons: &Vec<Comparison>| {
            comparisons.iter().all(|comparison| comparison.problems.is_empty())
        };
        let mut request = rand::random();
        let mut comparisons = None;
        until("all replicas are compared", || {
            comparisons = replicator.compare_replicas(request);
            // A round fails if the leader changes meanwhile.
            request += u64::from(comparisons.is_some());
            comparisons.as_ref().is_some_and(is_complete)
        });
        let differences =
            comparisons.into_iter().flatten().flat_map(|comparison| comparison.differences);
        check::same("the differences of the replicas", differences.collect(), Vec::new())
    }
}

/// Damages the newest data file, if there is one.
fn flip_a_byte(parts: &Path) {
    let files = fs::read_dir(parts).into_iter().flatten().flatten();
    let Some(file) = files.map(|entry| entry.path()).max() else { return };
    let mut bytes = fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x55;
    // A new file, since a snapshot for a peer may share the old one.
    fs::remove_file(&file).unwrap();
    fs::write(&file, bytes).unwrap();
}
