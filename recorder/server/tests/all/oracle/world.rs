//! The state of a run: real recorders (nodes) on a simulated clock, and the model of their data.
//!
//! `steps` applies a script's steps to both.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use super::alerts::Plant;
use super::events::Events;
use super::model::Model;
use super::node::{Environment, Node, Settings, until};
use super::script::START;

pub struct World {
    /// The nodes of a replica group are adjacent.
    pub nodes: Vec<Node>,
    pub root: tempfile::TempDir,
    pub environment: Environment,
    pub model: Model,
    pub events: Events,
    pub settings: Settings,
    /// The duration of the retention policy, or 0 for ever.
    pub policy_days: i64,
    /// The sequence number of the last sample.
    pub sequence: u64,
    /// This includes the groups that have been removed since.
    pub started_groups: usize,
    /// The name of the group that is being drained.
    pub draining: Option<String>,
    /// A replica is running with a damaged file.
    pub has_damage: bool,
    /// Some group has divided its old data.
    pub has_volumes: bool,
}

/// The recorders with which a run begins.
#[derive(Clone, Copy)]
pub enum Shape {
    Alone,
    /// The number of recorders in each replica group.
    Cluster(&'static [usize]),
    /// One group of three. All groups keep so little of their logs that a recorder which is down
    /// for some seconds needs a snapshot.
    ShortLogs,
}

pub fn error_text(error: impl ToString) -> String {
    error.to_string()
}

impl World {
    pub fn new(shape: Shape) -> Self {
        Self::with_plant(shape, None)
    }

    pub fn with_plant(shape: Shape, plant: Option<Plant>) -> Self {
        tidewire_tiers::install();
        let mut world = Self {
            nodes: Vec::new(),
            root: tempfile::tempdir().unwrap(),
            environment: Environment {
                clock: AtomicI64::new(START),
                sharding: Arc::default(),
                has_short_logs: matches!(shape, Shape::ShortLogs),
                plant,
            },
            model: Model::default(),
            events: Events::default(),
            settings: Settings::default(),
            policy_days: 0,
            sequence: 0,
            started_groups: 0,
            draining: None,
            has_damage: false,
            has_volumes: false,
        };
        match shape {
            Shape::Alone => world.add_group(1, false),
            Shape::ShortLogs => world.add_group(3, true),
            Shape::Cluster(sizes) => sizes.iter().for_each(|size| world.add_group(*size, true)),
        }
        world
    }

    pub fn configure(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.configure(self.settings));
    }

    /// Returns once all nodes have applied what was acknowledged.
    pub fn settle(&self) {
        for group in self.groups() {
            let replicators: Vec<_> =
                group.iter().filter_map(|node| node.store.replicator()).collect();
            let last = replicators.iter().map(|replicator| replicator.reached()).max().unwrap_or(0);
            until("all nodes have caught up", || {
                replicators.iter().all(|replicator| replicator.reached() >= last)
            });
        }
    }

    /// Lets each node build its rollups twice, beginning with node `first`. The second turn clears
    /// the marks of what the first one had to delete.
    pub fn build_rollups(&mut self, first: usize) -> Result<(), String> {
        let count = self.nodes.len();
        for node_index in (0..2 * count).map(|turn| (first + turn) % count) {
            self.settle();
            self.nodes[node_index].rollup_builder.run_once().map_err(error_text)?;
        }
        Ok(())
    }

    pub fn restart(&mut self, node_index: usize, is_kill: bool) {
        let old = self.nodes.remove(node_index);
        let stopped = if is_kill { old.kill() } else { old.close() };
        let mut node = self.start_again(stopped);
        node.configure(self.settings);
        let group = node.group.clone();
        self.nodes.insert(node_index, node);
        self.await_group(&group);
        self.await_leaders();
    }

    pub fn now(&self) -> i64 {
        self.environment.clock.load(Ordering::Relaxed)
    }

    pub fn set_time(&self, time: i64) {
        self.environment.clock.store(time, Ordering::Relaxed);
        self.nodes.iter().for_each(|node| node.clock.store(time, Ordering::Relaxed));
    }

    pub fn await_leaders(&self) {
        let has_leader = |node: &Node| {
            node.store.replicator().is_none_or(|replicator| replicator.trouble().is_none())
        };
        until("all nodes have a leader", || self.nodes.iter().all(has_leader));
    }
}
