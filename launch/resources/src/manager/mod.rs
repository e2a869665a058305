//! Measures the nodes of a host, and applies the settings of their classes and the active moves.

mod memory;
mod share;

use std::collections::BTreeMap;
use std::time::Instant;

use tidewire_transport::latency::{Histogram, Measured, Stage};

use self::memory::{MemoryAction, MemoryUsage};
use self::share::Share;
use crate::host::cgroup::{Cgroup, Hierarchy};
use crate::host::cpu_latency::Awake;
use crate::host::load::{self, LoadGauge};
use crate::host::process::{self, ProcessTrees};
use crate::host::{Abilities, Groups};
use crate::setting::Setting;
use crate::{Decision, Demand, Move, NodeReading, Reading, Step, Tuning, mib};

/// Readings that a controller must answer after a move before the move counts as good.
const PROVEN_READINGS: u32 = 3;

/// The memory that a node needs to start at all.
const MIN_START_BYTES: u64 = 32 << 20;

/// An action for the supervisor of the nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Send this tuning to the node.
    Tune(Tuning),
    /// Ask it to release memory that it does not need.
    Tidy,
    /// Stop it, and start it again.
    Restart,
    /// Kill these processes of it.
    Kill(Vec<u32>),
}

struct Node {
    pid: u32,
    demand: Demand,
    is_ready: bool,
    share: Share,
    memory_usage: MemoryUsage,
    memory: Option<Cgroup>,
    awake: Option<Awake>,
    tuning: Tuning,
    lag_ms: f64,
    late: Histogram,
    /// Its recent CPU usage, in CPUs.
    cpu: f64,
}

/// The resource manager of one host. Call [`guard`](Self::guard) ten times a second and
/// [`read`](Self::read) once, and then [take](Self::take_acts) the resulting actions.
pub struct Manager {
    abilities: Abilities,
    cpu: Option<Hierarchy>,
    memory: Option<Hierarchy>,
    gauge: LoadGauge,
    process_trees: ProcessTrees,
    nodes: BTreeMap<String, Node>,
    moves: Vec<Move>,
    /// The last known good moves.
    good: Vec<Move>,
    /// Readings that the controller has answered since the last move.
    responses: u32,
    read: Instant,
    acts: Vec<(String, Act)>,
    steps: Vec<Step>,
}

impl Default for Manager {
    fn default() -> Self {
        Self::new()
    }
}

impl Manager {
    /// Creates a manager that uses all mechanisms the host permits. Under cgroup v2 this process
    /// moves into a leaf cgroup.
    pub fn new() -> Self {
        let mut abilities = Abilities::probe();
        let open = |controller, groups: &mut Groups| {
            let tree = Hierarchy::of(controller).filter(|_| groups.work())?;
            tree.open()
                .inspect_err(|error| *groups = Groups::Hindered(error.to_string()))
                .ok()
                .map(|()| tree)
        };
        let cpu = open("cpu", &mut abilities.cpu_groups);
        let memory = open("memory", &mut abilities.memory_groups);
        Self::with(abilities, cpu, memory)
    }

    fn with(abilities: Abilities, cpu: Option<Hierarchy>, memory: Option<Hierarchy>) -> Self {
        Self {
            cpu,
            memory,
            abilities,
            gauge: LoadGauge::new(),
            process_trees: ProcessTrees::default(),
            nodes: BTreeMap::new(),
            moves: Vec::new(),
            good: Vec::new(),
            responses: 0,
            read: Instant::now(),
            acts: Vec::new(),
            steps: Vec::new(),
        }
    }

    pub fn abilities(&self) -> &Abilities {
        &self.abilities
    }

    /// Why no node can start now without making the host swap, if so.
    pub fn refusal(&self) -> Option<String> {
        let (total, available) = self.gauge.memory();
        (available < MIN_START_BYTES)
            .then(|| format!("only {} of {} of memory are available", mib(available), mib(total)))
    }

    /// Takes charge of a process that has one thread and has not begun its work, so that its later
    /// threads and children inherit the settings.
    pub fn admit(&mut self, name: &str, pid: u32, demand: Demand) {
        let share = Share::new(name, pid, &demand, self.cpu.as_ref(), &self.abilities);
        let limit = demand.resources.memory;
        let tree = self.memory.as_ref().filter(|_| limit.is_some() || load::has_swap());
        let memory = tree.and_then(|tree| {
            let made = tree.group(name, pid).and_then(|group| {
                // A kernel without swap accounting has no such limit.
                let _ = group.forbid_swap();
                limit.map(memory::bounds).map_or(Ok(()), |[high, max]| group.limit(high, max))?;
                Ok(group)
            });
            made.inspect_err(
                |error| tracing::warn!(node = name, %error, "the kernel does not limit its memory"),
            )
            .ok()
        });
        let tuning = Setting::of(name, &demand, &[], false).tuning;
        let (memory_usage, late) = (MemoryUsage::default(), Histogram::default());
        let node = Node {
            pid,
            demand,
            is_ready: false,
            share,
            memory_usage,
            memory,
            awake: None,
            tuning,
            lag_ms: 0.0,
            late,
            cpu: 0.0,
        };
        self.nodes.insert(name.to_owned(), node);
    }

    /// Records that the node has started. Until then it is not throttled and has no quota, so that
    /// it starts quickly.
    pub fn ready(&mut self, name: &str) {
        let Some(node) = self.nodes.get_mut(name).filter(|node| !node.is_ready) else { return };
        node.is_ready = true;
        node.awake = node.demand.resources.deadline.and_then(Awake::within);
        if let Some(Awake { micros, .. }) = node.awake {
            let after = if micros == 0 {
                "kept awake".to_owned()
            } else {
                format!("wake within {micros} µs")
            };
            self.steps.push(Step::now(
                name,
                "processors",
                [String::new(), after],
                "it has a deadline",
            ));
        }
        node.share.begin(&node.demand, &self.process_trees.of(node.pid));
        let reason = match node.demand.resources.class {
            _ if node.demand.nice != 0 => "set in its launch file".to_owned(),
            Some(class) if self.moves.is_empty() => format!("its class is {}", class.name()),
            Some(class) => {
                format!("its class is {}, and the controller's adjustments apply", class.name())
            }
            None => return,
        };
        self.apply_setting(name, &reason);
    }

    /// Records that the node was asked to stop: it is no longer throttled, so that it ends quickly.
    pub fn release(&mut self, name: &str) {
        if let Some(node) = self.nodes.get_mut(name) {
            node.is_ready = false;
            node.share.end(&node.demand);
        }
    }

    /// Records that the node's process has ended. Returns the reason, if that was its memory usage.
    pub fn dismiss(&mut self, name: &str) -> Option<String> {
        let node = self.nodes.remove(name)?;
        if node.memory_usage.stopped().is_some() {
            self.acts
                .push((name.to_owned(), Act::Kill(self.process_trees.of(node.pid).split_off(1))));
            return node.memory_usage.stopped().map(str::to_owned);
        }
        let limit = node
            .demand
            .resources
            .memory
            .filter(|_| node.memory.as_ref().is_some_and(Cgroup::was_oom_killed))?;
        let reason =
            format!("it exceeded its memory limit of {}, and the kernel killed it", mib(limit));
        self.steps.push(Step::now(
            name,
            "memory",
            [mib(memory::bounds(limit)[1]), "stopped".to_owned()],
            &reason,
        ));
        Some(reason)
    }

    /// Records a node's reported lag, in ms.
    pub fn lags(&mut self, name: &str, ms: f64) {
        self.nodes.entry(name.to_owned()).and_modify(|node| node.lag_ms = ms);
    }

    /// Records a node's reported latencies.
    pub fn timed(&mut self, name: &str, measured: &[Measured]) {
        let Some(node) = self.nodes.get_mut(name) else { return };
        for it in measured.iter().filter(|it| matches!(it.stage, Stage::Wake | Stage::Bus)) {
            node.late.merge(&it.times);
        }
    }

    /// Checks the memory usage of all nodes.
    pub fn guard(&mut self) {
        // Built-in nodes start no processes.
        let programs: Vec<u32> =
            self.nodes.values().filter(|it| !it.demand.knobs.tidies).map(|it| it.pid).collect();
        if !programs.is_empty() {
            self.process_trees.scan(&programs);
        }
        let memory_headroom = self.gauge.memory();
        for node in self.nodes.values_mut() {
            let processes = self.process_trees.of(node.pid);
            let mut own = processes.iter().copied().map(process::memory).sum();
            let matters = node.demand.resources.memory.is_some_and(|limit| own > limit)
                || memory_headroom.1 < memory_headroom.0 / 4;
            if matters && processes.len() > 1 {
                own = processes.into_iter().map(process::own_memory).sum();
            }
            // Shared memory counts only if the kernel would throttle the node for it for ever.
            let stalls =
                node.demand.resources.memory.map(|limit| memory::bounds(limit)[0] - (8 << 20));
            let all = stalls.and_then(|max| {
                node.memory.as_ref().map(Cgroup::unreclaimable).filter(|all| *all > max)
            });
            node.memory_usage.record(all.unwrap_or(0).max(own));
        }
        let culprit = memory::culprit(
            self.nodes.iter().map(|(name, it)| (name, &it.memory_usage, &it.demand)),
            memory_headroom,
        )
        .cloned();
        for (name, node) in &mut self.nodes {
            let rests = node.is_ready && node.cpu < 0.05;
            let is_culprit = culprit.as_ref() == Some(name);
            let mut step =
                |sizes, reason: &str| self.steps.push(Step::now(name, "memory", sizes, reason));
            let act =
                match node.memory_usage.check(&node.demand, memory_headroom, is_culprit, rests) {
                    None => continue,
                    Some(MemoryAction::Tidy) => Act::Tidy,
                    Some(MemoryAction::Kill) => Act::Kill(self.process_trees.of(node.pid)),
                    Some(MemoryAction::Stop(reason)) => {
                        step([mib(node.memory_usage.bytes()), "stopped".to_owned()], &reason);
                        Act::Restart
                    }
                    Some(MemoryAction::Freed(before, reason)) => {
                        step([mib(before), mib(node.memory_usage.bytes())], reason);
                        continue;
                    }
                };
            self.acts.push((name.clone(), act));
        }
    }

    /// Measures the host and its nodes since the last call, and sets the priority of new threads.
    pub fn read(&mut self) -> Reading {
        let seconds =
            std::mem::replace(&mut self.read, Instant::now()).elapsed().as_secs_f64().max(1e-3);
        let (mut nodes, mut used, mut changed) = (Vec::new(), 0.0, Vec::new());
        for (name, node) in &mut self.nodes {
            let usage = node.share.measure(&node.demand, &self.process_trees.of(node.pid), seconds);
            let late_ns = std::mem::take(&mut node.late).quantile(0.99);
            (used, node.cpu) = (used + usage.cpu, usage.cpu);
            if !node.is_ready {
                continue;
            }
            let spins = node.tuning.waiting == tidewire_transport::Waiting::Spin;
            changed
                .push((name.clone(), node.share.enforce_budget(&node.demand, usage.urgent, spins)));
            nodes.push(NodeReading {
                name: name.clone(),
                demand: node.demand.clone(),
                cpu: usage.cpu,
                waited: usage.waited,
                memory: node.memory_usage.bytes(),
                priority: node.share.description().to_owned(),
                lag_ms: node.lag_ms,
                late_ns,
            });
        }
        for (name, reason) in changed {
            self.apply_setting(&name, reason.as_deref().unwrap_or("its threads have changed"));
        }
        Reading {
            load: self.gauge.sample(used),
            nodes,
            moves: self.moves.clone(),
            weighs: self.abilities.weighs(),
        }
    }

    /// Applies the controller's response to a reading.
    pub fn obey(&mut self, decision: Option<Decision>) {
        self.responses = self.responses.saturating_add(1);
        if self.responses >= PROVEN_READINGS || decision.is_some() {
            // A controller that builds on some moves has seen their effect.
            self.good.clone_from(&self.moves);
        }
        if let Some(Decision { moves, reason }) = decision {
            self.responses = 0;
            self.hold(moves, &reason);
        }
    }

    /// Records that the controller has ended. An unconfirmed move is reverted; all others stay.
    pub fn fall_back(&mut self) {
        let both = ["runs".to_owned(), "ended".to_owned()];
        self.steps.push(Step::now(
            "controller",
            "process",
            both,
            "nodes keep the last good setting until another one runs",
        ));
        self.hold(self.good.clone(), "the controller exited: reverting to the last good setting");
    }

    /// The pending actions, each with the name of its node.
    pub fn take_acts(&mut self) -> Vec<(String, Act)> {
        std::mem::take(&mut self.acts)
    }

    /// The changes of settings since the last call.
    pub fn take_steps(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }

    fn hold(&mut self, moves: Vec<Move>, reason: &str) {
        self.moves = moves;
        for name in self.nodes.keys().cloned().collect::<Vec<_>>() {
            self.apply_setting(&name, reason);
        }
    }

    /// Applies a node's current setting.
    fn apply_setting(&mut self, name: &str, reason: &str) {
        let has_share =
            |node: &&mut Node| node.demand.resources.class.is_some() || node.demand.nice != 0;
        let Some(node) = self.nodes.get_mut(name).filter(|node| node.is_ready).filter(has_share)
        else {
            return;
        };
        let Setting { nice, tuning } =
            Setting::of(name, &node.demand, &self.moves, self.abilities.weighs());
        let before = node.share.description().to_owned();
        node.share.apply(&node.demand, nice, tuning.waiting == tidewire_transport::Waiting::Spin);
        let parts = node.tuning.description().into_iter().zip(tuning.description());
        let parts = parts.map(|((setting, before), (_, after))| (setting, [before, after]));
        for (setting, both) in
            [("priority", [before, node.share.description().to_owned()])].into_iter().chain(parts)
        {
            if both[0] != both[1] {
                self.steps.push(Step::now(name, setting, both, reason));
            }
        }
        if std::mem::replace(&mut node.tuning, tuning) != tuning {
            self.acts.push((name.to_owned(), Act::Tune(tuning)));
        }
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        self.nodes.clear();
        self.cpu.iter().chain(&self.memory).for_each(Hierarchy::sweep);
        self.cpu.iter().chain(&self.memory).for_each(Hierarchy::close);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_move_of_a_dead_controller_is_reverted_unless_proven() {
        let mut manager = Manager::with(Abilities::probe(), None, None);
        let decide = |moves: &[Move]| Some(Decision { moves: moves.into(), reason: String::new() });
        for (responses, left) in [(PROVEN_READINGS - 1, 1), (PROVEN_READINGS, 2)] {
            let moves = [Move::Sleep, Move::Seen];
            manager.obey(decide(&moves[..1]));
            manager.obey(decide(&moves));
            (0..responses).for_each(|_| manager.obey(None));
            manager.fall_back();
            assert_eq!(manager.read().moves, moves[..left]);
        }
    }
}
