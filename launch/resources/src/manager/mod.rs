//! Measures the nodes of a host, and gives each what follows from its class and from the moves that hold.

mod memory;
mod share;

use std::collections::BTreeMap;
use std::time::Instant;

use tidewire_transport::latency::{Histogram, Measured, Stage};

use self::memory::{Holding, Verdict};
use self::share::Share;
use crate::host::awake::Awake;
use crate::host::cgroup::{Group, Tree};
use crate::host::family::{self, Families};
use crate::host::load::{self, Gauge};
use crate::host::{Abilities, Groups};
use crate::setting::Setting;
use crate::{Decision, Demand, Move, NodeReading, Reading, Step, Tuning, mib};

/// Readings that a controller has to answer after a move before that counts as good.
const PROVEN: u32 = 3;

/// What a node needs to start at all, bytes.
const TO_START: u64 = 32 << 20;

/// What whoever runs the nodes has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Tell the node.
    Tune(Tuning),
    /// Have it give back memory that it does not need.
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
    holding: Holding,
    memory: Option<Group>,
    awake: Option<Awake>,
    tuning: Tuning,
    lag_ms: f64,
    late: Histogram,
    /// What it used lately, processors.
    cpu: f64,
}

/// The resource manager of one host. Call [`guard`](Self::guard) ten times a second and [`read`](Self::read) once, and then
/// [take](Self::take_acts) what is to be done.
pub struct Manager {
    abilities: Abilities,
    cpu: Option<Tree>,
    memory: Option<Tree>,
    gauge: Gauge,
    families: Families,
    nodes: BTreeMap<String, Node>,
    moves: Vec<Move>,
    /// The last moves that have held for a while.
    good: Vec<Move>,
    /// Answers of the controller since the last move.
    answers: u32,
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
    /// One with all the means that the host allows. Under cgroup v2 this process moves into a group inside its own.
    pub fn new() -> Self {
        let mut abilities = Abilities::probe();
        let open = |controller, groups: &mut Groups| {
            let tree = Tree::of(controller).filter(|_| groups.work())?;
            tree.open()
                .inspect_err(|error| *groups = Groups::Hindered(error.to_string()))
                .ok()
                .map(|()| tree)
        };
        let cpu = open("cpu", &mut abilities.cpu_groups);
        let memory = open("memory", &mut abilities.memory_groups);
        Self::with(abilities, cpu, memory)
    }

    fn with(abilities: Abilities, cpu: Option<Tree>, memory: Option<Tree>) -> Self {
        Self {
            cpu,
            memory,
            abilities,
            gauge: Gauge::new(),
            families: Families::default(),
            nodes: BTreeMap::new(),
            moves: Vec::new(),
            good: Vec::new(),
            answers: 0,
            read: Instant::now(),
            acts: Vec::new(),
            steps: Vec::new(),
        }
    }

    /// What the host allows.
    pub fn abilities(&self) -> &Abilities {
        &self.abilities
    }

    /// Why no node can start now without making the host swap, if so.
    pub fn refusal(&self) -> Option<String> {
        let (total, available) = self.gauge.memory();
        (available < TO_START)
            .then(|| format!("only {} of {} of memory are available", mib(available), mib(total)))
    }

    /// Takes charge of a process that has one thread and has not begun its work: what it starts later inherits what it gets.
    pub fn admit(&mut self, name: &str, pid: u32, demand: Demand) {
        let share = Share::new(name, pid, &demand, self.cpu.as_ref(), &self.abilities);
        let limit = demand.resources.memory;
        let tree = self.memory.as_ref().filter(|_| limit.is_some() || load::has_swap());
        let memory = tree.and_then(|tree| {
            let made = tree.group(name, pid).and_then(|group| {
                // A kernel that does not count swap has no such limit.
                let _ = group.forbid_swap();
                limit.map(memory::bounds).map_or(Ok(()), |[high, most]| group.limit(high, most))?;
                Ok(group)
            });
            made.inspect_err(
                |error| tracing::warn!(node = name, %error, "the kernel does not limit its memory"),
            )
            .ok()
        });
        let tuning = Setting::of(name, &demand, &[], false).tuning;
        let (holding, late) = (Holding::default(), Histogram::default());
        let node = Node {
            pid,
            demand,
            is_ready: false,
            share,
            holding,
            memory,
            awake: None,
            tuning,
            lag_ms: 0.0,
            late,
            cpu: 0.0,
        };
        self.nodes.insert(name.to_owned(), node);
    }

    /// The node works. Before that it neither gives way nor is rationed, so that it starts soon.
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
        node.share.begin(&node.demand, &self.families.of(node.pid));
        let reason = match node.demand.resources.class {
            _ if node.demand.nice != 0 => "its launch file says so".to_owned(),
            Some(class) if self.moves.is_empty() => format!("its class is {}", class.name()),
            Some(class) => {
                format!("its class is {}, and the controller's moves hold", class.name())
            }
            None => return,
        };
        self.settle(name, &reason);
    }

    /// The node is told to end: it gives way no longer, so that it ends soon.
    pub fn release(&mut self, name: &str) {
        if let Some(node) = self.nodes.get_mut(name) {
            node.is_ready = false;
            node.share.end(&node.demand);
        }
    }

    /// The node's process has ended. Returns why, if that was for its memory.
    pub fn dismiss(&mut self, name: &str) -> Option<String> {
        let node = self.nodes.remove(name)?;
        if node.holding.stopped().is_some() {
            self.acts.push((name.to_owned(), Act::Kill(self.families.of(node.pid).split_off(1))));
            return node.holding.stopped().map(str::to_owned);
        }
        let limit = node
            .demand
            .resources
            .memory
            .filter(|_| node.memory.as_ref().is_some_and(Group::has_burst))?;
        let reason = format!("it took more than its {}, and the kernel ended it", mib(limit));
        self.steps.push(Step::now(
            name,
            "memory",
            [mib(memory::bounds(limit)[1]), "stopped".to_owned()],
            &reason,
        ));
        Some(reason)
    }

    /// A node says how far it is behind, ms.
    pub fn lags(&mut self, name: &str, ms: f64) {
        self.nodes.entry(name.to_owned()).and_modify(|node| node.lag_ms = ms);
    }

    /// A node says how long its samples took.
    pub fn timed(&mut self, name: &str, measured: &[Measured]) {
        let Some(node) = self.nodes.get_mut(name) else { return };
        for it in measured.iter().filter(|it| matches!(it.stage, Stage::Wake | Stage::Bus)) {
            node.late.merge(&it.times);
        }
    }

    /// Looks at the memory of all nodes.
    pub fn guard(&mut self) {
        // Nodes of ours start no processes.
        let programs: Vec<u32> =
            self.nodes.values().filter(|it| !it.demand.knobs.tidies).map(|it| it.pid).collect();
        if !programs.is_empty() {
            self.families.look(&programs);
        }
        let room = self.gauge.memory();
        for node in self.nodes.values_mut() {
            let processes = self.families.of(node.pid);
            let mut own = processes.iter().copied().map(family::memory).sum();
            let matters = node.demand.resources.memory.is_some_and(|limit| own > limit)
                || room.1 < room.0 / 4;
            if matters && processes.len() > 1 {
                own = processes.into_iter().map(family::own_memory).sum();
            }
            // Shared memory counts only where the kernel would slow the node down for it, for ever.
            let stalls =
                node.demand.resources.memory.map(|limit| memory::bounds(limit)[0] - (8 << 20));
            let all = stalls.and_then(|most| {
                node.memory.as_ref().map(Group::unreclaimable).filter(|all| *all > most)
            });
            node.holding.see(all.unwrap_or(0).max(own));
        }
        let culprit = memory::culprit(
            self.nodes.iter().map(|(name, it)| (name, &it.holding, &it.demand)),
            room,
        )
        .cloned();
        for (name, node) in &mut self.nodes {
            let rests = node.is_ready && node.cpu < 0.05;
            let is_culprit = culprit.as_ref() == Some(name);
            let mut step =
                |sizes, reason: &str| self.steps.push(Step::now(name, "memory", sizes, reason));
            let act = match node.holding.judge(&node.demand, room, is_culprit, rests) {
                None => continue,
                Some(Verdict::Tidy) => Act::Tidy,
                Some(Verdict::Kill) => Act::Kill(self.families.of(node.pid)),
                Some(Verdict::Stop(reason)) => {
                    step([mib(node.holding.bytes()), "stopped".to_owned()], &reason);
                    Act::Restart
                }
                Some(Verdict::Freed(before, reason)) => {
                    step([mib(before), mib(node.holding.bytes())], reason);
                    continue;
                }
            };
            self.acts.push((name.clone(), act));
        }
    }

    /// How the host and its nodes did since the last call. Threads that are new get their priority.
    pub fn read(&mut self) -> Reading {
        let seconds =
            std::mem::replace(&mut self.read, Instant::now()).elapsed().as_secs_f64().max(1e-3);
        let (mut nodes, mut used, mut changed) = (Vec::new(), 0.0, Vec::new());
        for (name, node) in &mut self.nodes {
            let usage = node.share.measure(&node.demand, &self.families.of(node.pid), seconds);
            let late_ns = std::mem::take(&mut node.late).quantile(0.99);
            (used, node.cpu) = (used + usage.cpu, usage.cpu);
            if !node.is_ready {
                continue;
            }
            let spins = node.tuning.waiting == tidewire_transport::Waiting::Spin;
            changed.push((name.clone(), node.share.judge(&node.demand, usage.urgent, spins)));
            nodes.push(NodeReading {
                name: name.clone(),
                demand: node.demand.clone(),
                cpu: usage.cpu,
                waited: usage.waited,
                memory: node.holding.bytes(),
                priority: node.share.told().to_owned(),
                lag_ms: node.lag_ms,
                late_ns,
            });
        }
        for (name, reason) in changed {
            self.settle(&name, reason.as_deref().unwrap_or("its threads have changed"));
        }
        Reading {
            load: self.gauge.look(used),
            nodes,
            moves: self.moves.clone(),
            weighs: self.abilities.weighs(),
        }
    }

    /// The controller has answered a reading.
    pub fn obey(&mut self, decision: Option<Decision>) {
        self.answers = self.answers.saturating_add(1);
        if self.answers >= PROVEN || decision.is_some() {
            // A controller that goes on from some moves has seen what they did.
            self.good.clone_from(&self.moves);
        }
        if let Some(Decision { moves, reason }) = decision {
            self.answers = 0;
            self.hold(moves, &reason);
        }
    }

    /// The controller has ended. A move that it has not seen through is taken back; all others stay.
    pub fn fall_back(&mut self) {
        let both = ["runs".to_owned(), "ended".to_owned()];
        self.steps.push(Step::now(
            "controller",
            "process",
            both,
            "nodes keep the last good setting until another one runs",
        ));
        self.hold(self.good.clone(), "the controller has ended: back to the last good setting");
    }

    /// What is to be done, each with the name of its node.
    pub fn take_acts(&mut self) -> Vec<(String, Act)> {
        std::mem::take(&mut self.acts)
    }

    /// What has changed since the last call.
    pub fn take_steps(&mut self) -> Vec<Step> {
        std::mem::take(&mut self.steps)
    }

    fn hold(&mut self, moves: Vec<Move>, reason: &str) {
        self.moves = moves;
        for name in self.nodes.keys().cloned().collect::<Vec<_>>() {
            self.settle(&name, reason);
        }
    }

    /// Gives a node what is due to it.
    fn settle(&mut self, name: &str, reason: &str) {
        let has_share =
            |node: &&mut Node| node.demand.resources.class.is_some() || node.demand.nice != 0;
        let Some(node) = self.nodes.get_mut(name).filter(|node| node.is_ready).filter(has_share)
        else {
            return;
        };
        let Setting { nice, tuning } =
            Setting::of(name, &node.demand, &self.moves, self.abilities.weighs());
        let before = node.share.told().to_owned();
        node.share.give(&node.demand, nice, tuning.waiting == tidewire_transport::Waiting::Spin);
        let parts = node.tuning.told().into_iter().zip(tuning.told());
        let parts = parts.map(|((setting, before), (_, after))| (setting, [before, after]));
        for (setting, both) in
            [("priority", [before, node.share.told().to_owned()])].into_iter().chain(parts)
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
        self.cpu.iter().chain(&self.memory).for_each(Tree::sweep);
        self.cpu.iter().chain(&self.memory).for_each(Tree::close);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_move_of_a_dead_controller_is_taken_back_unless_it_has_held() {
        let mut manager = Manager::with(Abilities::probe(), None, None);
        let decide = |moves: &[Move]| Some(Decision { moves: moves.into(), reason: String::new() });
        for (answers, left) in [(PROVEN - 1, 1), (PROVEN, 2)] {
            let moves = [Move::Sleep, Move::Seen];
            manager.obey(decide(&moves[..1]));
            manager.obey(decide(&moves));
            (0..answers).for_each(|_| manager.obey(None));
            manager.fall_back();
            assert_eq!(manager.read().moves, moves[..left]);
        }
    }
}
