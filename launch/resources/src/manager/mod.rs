//! Measures the nodes of a host, and applies the settings of their classes and the active moves.
//!
//! The *supervisor*, which starts and stops the nodes, drives the [`Manager`]. For each node it
//! calls `admit`, `ready`, `release` and `dismiss`, in this order. The manager sets priorities and
//! cgroup limits itself. What only the supervisor can do is queued as an [`Act`], and each change
//! is queued as a [`Step`] for the user to see. A [`Move`] is an adjustment against overload, which
//! a controller decides on from the manager's [`Reading`]s.

mod memory;
mod node;
mod share;

use std::collections::BTreeMap;
use std::io;
use std::time::Instant;

use tidewire_transport::latency::{Measured, Stage};

use self::memory::{KernelLimits, MemoryAction};
use self::node::ManagedNode;
use self::share::{CpuShare, Rank};
use crate::host::cgroup::{Cgroup, CgroupHierarchy};
use crate::host::cpu_latency::WakeLatencyRequest;
use crate::host::load::{self, LoadGauge};
use crate::host::process::ProcessTrees;
use crate::host::{Abilities, Groups, HostMemory};
use crate::setting::NodeSettings;
use crate::{Decision, Demand, MIB, Move, Reading, Step, Tuning, mib};

/// Readings that a controller must answer after a move before the move counts as good.
const PROVEN_READINGS: u32 = 3;

/// The memory that a node needs to start at all.
const MIN_START_BYTES: u64 = 32 * MIB;

/// An action for the supervisor of the nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Send this tuning to the node.
    Tune(Tuning),
    /// Ask the node to release memory that it does not need.
    Tidy,
    /// Stop the node, and start it again.
    Restart,
    /// Kill these processes of the node.
    Kill(Vec<u32>),
}

/// The resource manager of one host. Call [`guard`](Self::guard) ten times a second and
/// [`read`](Self::read) once, and then [take](Self::take_acts) the resulting actions.
pub struct Manager {
    abilities: Abilities,
    cpu_hierarchy: Option<CgroupHierarchy>,
    memory_hierarchy: Option<CgroupHierarchy>,
    gauge: LoadGauge,
    process_trees: ProcessTrees,
    nodes: BTreeMap<String, ManagedNode>,
    moves: Vec<Move>,
    /// The moves to fall back to if the controller ends.
    proven_moves: Vec<Move>,
    /// Readings that the controller has answered since the last move.
    responses: u32,
    last_reading: Instant,
    is_memory_ample: bool,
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
        let cpu_hierarchy = open_hierarchy("cpu", &mut abilities.cpu_groups);
        let memory_hierarchy = open_hierarchy("memory", &mut abilities.memory_groups);
        Self::with_hierarchies(abilities, cpu_hierarchy, memory_hierarchy)
    }

    fn with_hierarchies(
        abilities: Abilities,
        cpu_hierarchy: Option<CgroupHierarchy>,
        memory_hierarchy: Option<CgroupHierarchy>,
    ) -> Self {
        Self {
            cpu_hierarchy,
            memory_hierarchy,
            abilities,
            gauge: LoadGauge::new(),
            process_trees: ProcessTrees::default(),
            nodes: BTreeMap::new(),
            moves: Vec::new(),
            proven_moves: Vec::new(),
            responses: 0,
            last_reading: Instant::now(),
            is_memory_ample: false,
            acts: Vec::new(),
            steps: Vec::new(),
        }
    }

    pub fn abilities(&self) -> &Abilities {
        &self.abilities
    }

    /// Why no node can start now without making the host swap, if so.
    pub fn refusal(&self) -> Option<String> {
        let HostMemory { total, available } = self.gauge.memory();
        (available < MIN_START_BYTES)
            .then(|| format!("only {} of {} of memory are available", mib(available), mib(total)))
    }

    /// Takes charge of a process that has one thread and has not begun its work, so that its later
    /// threads and children inherit the settings.
    pub fn admit(&mut self, name: &str, pid: u32, demand: Demand) {
        self.admit_with(name, pid, demand, Rank::OfClass);
    }

    /// Like [`admit`](Self::admit), for a node that must never outrank the host's other programs.
    /// Its class and the controller can only lower its priority.
    pub fn admit_as_guest(&mut self, name: &str, pid: u32, demand: Demand) {
        self.admit_with(name, pid, demand, Rank::Guest);
    }

    fn admit_with(&mut self, name: &str, pid: u32, demand: Demand, rank: Rank) {
        let hierarchy = self.cpu_hierarchy.as_ref();
        let share = CpuShare::new(name, pid, &demand, rank, hierarchy, &self.abilities);
        let memory_group = match self.create_memory_group(name, pid, demand.resources.memory) {
            Ok(group) => group,
            Err(error) => {
                tracing::warn!(node = name, %error, "the kernel does not limit its memory");
                None
            }
        };
        let node = ManagedNode::new(name, pid, demand, share, memory_group);
        self.nodes.insert(name.to_owned(), node);
    }

    /// Moves a node into a memory cgroup, if there is a limit to enforce or swapping to forbid.
    fn create_memory_group(
        &self,
        name: &str,
        pid: u32,
        limit: Option<u64>,
    ) -> io::Result<Option<Cgroup>> {
        let Some(hierarchy) = &self.memory_hierarchy else { return Ok(None) };
        if limit.is_none() && !load::has_swap() {
            return Ok(None);
        }

        let group = hierarchy.create_group(name, pid)?;
        // A kernel without swap accounting has no such limit.
        let _ = group.forbid_swap();
        if let Some(limits) = limit.map(KernelLimits::above) {
            group.limit_memory(limits.throttle, limits.kill)?;
        }
        Ok(Some(group))
    }

    /// Records that the node has started. Until then it is not throttled and has no quota, so that
    /// it starts quickly.
    pub fn ready(&mut self, name: &str) {
        let Some(node) = self.nodes.get_mut(name) else { return };
        if node.is_ready {
            return;
        }
        node.is_ready = true;

        node.wake_latency =
            node.demand.resources.deadline.and_then(WakeLatencyRequest::for_deadline);
        if let Some(request) = &node.wake_latency {
            let after = request.description();
            self.steps.push(Step::now(name, "processors", "", &after, "it has a deadline"));
        }
        node.share.finish_startup(&node.demand, &self.process_trees.processes(node.pid));

        let reason = match node.demand.resources.class {
            _ if node.demand.has_explicit_nice() => "set in its launch file".to_owned(),
            Some(_) if node.share.is_guest() && self.moves.is_empty() => {
                "its launch file asks for no priority".to_owned()
            }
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
            node.share.begin_shutdown(&node.demand);
        }
    }

    /// Records that the node's process has ended. Returns the reason, if that was its memory usage.
    pub fn dismiss(&mut self, name: &str) -> Option<String> {
        let node = self.nodes.remove(name)?;
        if let Some(reason) = node.memory_usage.stop_reason() {
            // Processes that the node has left behind would still hold their memory.
            let survivors = self.process_trees.descendants(node.pid).collect();
            self.acts.push((name.to_owned(), Act::Kill(survivors)));
            return Some(reason.to_owned());
        }

        let limit = node.demand.resources.memory?;
        if !node.memory_group.as_ref()?.was_oom_killed() {
            return None;
        }
        let reason =
            format!("it exceeded its memory limit of {}, and the kernel killed it", mib(limit));
        let before = mib(KernelLimits::above(limit).kill);
        self.steps.push(Step::now(name, "memory", &before, "stopped", &reason));
        Some(reason)
    }

    /// Records a node's reported lag, in ms.
    pub fn lags(&mut self, name: &str, ms: f64) {
        if let Some(node) = self.nodes.get_mut(name) {
            node.lag_ms = ms;
        }
    }

    /// Records a node's reported latencies.
    pub fn timed(&mut self, name: &str, measured: &[Measured]) {
        let Some(node) = self.nodes.get_mut(name) else { return };
        for Measured { stage, times, .. } in measured {
            // A deadline covers waking and taking a sample, but not the work that follows.
            if matches!(stage, Stage::Wake | Stage::Bus) {
                node.lateness.merge(times);
            }
        }
    }

    /// Checks the memory usage of all nodes.
    pub fn guard(&mut self) {
        self.guard_after(1);
    }

    /// Does what this many calls of [`guard`](Self::guard) would have done on a
    /// [quiet](Self::is_quiet) host, with one measurement.
    pub fn guard_after(&mut self, checks: u32) {
        self.scan_processes();
        let host = self.gauge.memory();
        self.is_memory_ample = host.available >= host.total / 4;
        for node in self.nodes.values_mut() {
            node.memory_usage.skip(checks.saturating_sub(1), node.is_idle());
            node.measure_memory(&self.process_trees.processes(node.pid), host);
        }
        self.act_on_memory(host);
    }

    /// Whether there is nothing to watch closely, so that checks and readings can be rare: the nodes
    /// hardly run and do not grow.
    pub fn is_quiet(&self) -> bool {
        self.is_memory_ample
            && !self.nodes.is_empty()
            && self.nodes.values().all(ManagedNode::is_quiet)
    }

    /// Whether the last reading is worth a decision. However busy other programs keep the host,
    /// nothing is gained by throttling nodes that hardly run.
    pub fn needs_controller(&self) -> bool {
        !self.moves.is_empty() || !self.nodes.values().all(ManagedNode::is_resting_guest)
    }

    fn scan_processes(&mut self) {
        // Built-in nodes start no processes.
        let programs = self.nodes.values().filter(|node| !node.demand.is_builtin());
        let roots: Vec<u32> = programs.map(|node| node.pid).collect();
        if !roots.is_empty() {
            self.process_trees.scan(&roots);
        }
    }

    fn act_on_memory(&mut self, host: HostMemory) {
        let usages = self.nodes.iter().map(|(name, node)| (name, &node.memory_usage, &node.demand));
        let culprit = memory::culprit(usages, host).cloned();

        for (name, node) in &mut self.nodes {
            let is_culprit = culprit.as_ref() == Some(name);
            let is_idle = node.is_idle();
            let bytes = node.memory_usage.bytes();
            match node.memory_usage.check(&node.demand, host, is_culprit, is_idle) {
                None => {}
                Some(MemoryAction::Trim) => self.acts.push((name.clone(), Act::Tidy)),
                Some(MemoryAction::ReportTrim(trim)) => {
                    let before = mib(trim.bytes_before);
                    self.steps.push(Step::now(name, "memory", &before, &mib(bytes), trim.reason));
                }
                Some(MemoryAction::Stop(reason)) => {
                    self.steps.push(Step::now(name, "memory", &mib(bytes), "stopped", &reason));
                    self.acts.push((name.clone(), Act::Restart));
                }
                Some(MemoryAction::Kill) => {
                    let processes = self.process_trees.processes(node.pid);
                    self.acts.push((name.clone(), Act::Kill(processes)));
                }
            }
        }
    }

    /// Measures the host and its nodes since the last call, and sets the priority of new threads.
    pub fn read(&mut self) -> Reading {
        let previous = std::mem::replace(&mut self.last_reading, Instant::now());
        // Usage is divided by this, so it must not be zero.
        let seconds = previous.elapsed().as_secs_f64().max(1e-3);

        let mut nodes = Vec::new();
        let mut used_cpus = 0.0;
        let mut to_reapply = Vec::new();
        for (name, node) in &mut self.nodes {
            let processes = self.process_trees.processes(node.pid);
            let usage = node.share.measure(&node.demand, &processes, seconds);
            let late_ns = std::mem::take(&mut node.lateness).quantile(0.99);
            node.used_cpus = usage.total;
            used_cpus += usage.total;

            if node.is_ready {
                let reason =
                    node.share.enforce_budget(&node.demand, usage.urgent, node.tuning.spins());
                to_reapply.push((name.clone(), reason));
                nodes.push(node.reading(name, &usage, late_ns));
            }
        }

        for (name, reason) in to_reapply {
            self.apply_setting(&name, reason.as_deref().unwrap_or("its threads have changed"));
        }
        Reading {
            load: self.gauge.sample(used_cpus),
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
            self.proven_moves.clone_from(&self.moves);
        }
        if let Some(Decision { moves, reason }) = decision {
            self.responses = 0;
            self.set_moves(moves, &reason);
        }
    }

    /// Records that the controller has ended. An unconfirmed move is reverted; all others stay.
    pub fn fall_back(&mut self) {
        let outlook = "nodes keep the last good setting until another one runs";
        self.steps.push(Step::now("controller", "process", "runs", "ended", outlook));

        let reason = "the controller exited: reverting to the last good setting";
        self.set_moves(self.proven_moves.clone(), reason);
    }

    /// The pending actions, each with the name of its node.
    pub fn take_acts(&mut self) -> Vec<(String, Act)> {
        std::mem::take(&mut self.acts)
    }

    /// The changes of settings since the last call.
    pub fn take_steps(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }

    fn set_moves(&mut self, moves: Vec<Move>, reason: &str) {
        self.moves = moves;
        for name in self.nodes.keys().cloned().collect::<Vec<_>>() {
            self.apply_setting(&name, reason);
        }
    }

    /// Brings a node up to date with the active moves, and records a step for each change.
    fn apply_setting(&mut self, name: &str, reason: &str) {
        let Some(node) = self.nodes.get_mut(name) else { return };
        let has_priority = node.demand.resources.class.is_some() || node.demand.has_explicit_nice();
        if !node.is_ready || !has_priority {
            return;
        }
        let NodeSettings { nice_offset, tuning } =
            NodeSettings::new(name, &node.demand, &self.moves, self.abilities.weighs());

        let old_priority = node.share.description().to_owned();
        node.share.apply(&node.demand, nice_offset, tuning.spins());
        let new_priority = node.share.description();
        if old_priority != new_priority {
            self.steps.push(Step::now(name, "priority", &old_priority, new_priority, reason));
        }

        if node.tuning != tuning {
            let parts = node.tuning.description().into_iter().zip(tuning.description());
            for ((setting, before), (_, after)) in parts {
                if before != after {
                    self.steps.push(Step::now(name, setting, &before, &after, reason));
                }
            }
            node.tuning = tuning;
            self.acts.push((name.to_owned(), Act::Tune(tuning)));
        }
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        // A hierarchy can be closed only when the cgroups of all nodes are gone.
        self.nodes.clear();
        let hierarchies = self.cpu_hierarchy.iter().chain(&self.memory_hierarchy);
        hierarchies.clone().for_each(CgroupHierarchy::sweep);
        hierarchies.for_each(CgroupHierarchy::close);
    }
}

/// Prepares the cgroups for `cpu` or `memory`. A failure is recorded in `availability`.
fn open_hierarchy(resource: &'static str, availability: &mut Groups) -> Option<CgroupHierarchy> {
    let hierarchy = CgroupHierarchy::of(resource)?;
    if !availability.work() {
        return None;
    }
    if let Err(error) = hierarchy.open() {
        *availability = Groups::Hindered(error.to_string());
        return None;
    }
    Some(hierarchy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_move_of_a_dead_controller_is_reverted_unless_proven() {
        let mut manager = Manager::with_hierarchies(Abilities::probe(), None, None);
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
