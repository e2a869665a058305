//! The overload controller: decides which nodes are throttled. It makes one move at a time, and
//! reverts the last one first.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
use tidewire_graph::Class;

use crate::setting::Setting;
use crate::{Load, Move, NodeReading, Reading, time};

/// A node of the class record that lags more than this is overloaded.
const MAX_LAG_MS: f64 = 100.0;

/// Consecutive overloaded readings before a move is made, so that a node's start-up causes none.
const OVERLOAD_READINGS: u32 = 2;

/// Calm readings before a move is reverted: initially, and at most.
const MIN_CALM_READINGS: u32 = 5;
const MAX_CALM_READINGS: u32 = 160;

/// Readings within which spinning must help.
const SPIN_TRIAL_READINGS: u32 = 4;

/// The moves that apply from now on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// Oldest first.
    pub moves: Vec<Move>,
    pub reason: String,
}

/// Turns readings, one a second, into decisions.
///
/// ```
/// use tidewire_graph::{Class, Resources};
/// use tidewire_resources::{Controller, Demand, Load, Move, NodeReading, Reading};
///
/// let resources = Resources { class: Some(Class::View), ..Resources::default() };
/// let viewer = NodeReading { demand: Demand { resources, ..Demand::default() }, ..NodeReading::default() };
/// let load = Load { processors: 2.0, free: 0.0, cpu_pressure: Some(0.8), ..Load::default() };
/// let busy = Reading { load, nodes: vec![viewer], moves: vec![], weighs: true };
/// let mut controller = Controller::default();
/// assert_eq!(controller.decide(&busy), None);
/// assert_eq!(controller.decide(&busy).unwrap().moves, [Move::Seen]);
/// ```
#[derive(Debug)]
pub struct Controller {
    overloaded: u32,
    calm: u32,
    /// Calm readings required before a revert. Doubles after a revert that came too soon.
    calm_needed: u32,
    since_revert: Option<u32>,
    since_move: u32,
    /// Nodes that spinning has not helped.
    spun: Vec<String>,
}

impl Default for Controller {
    fn default() -> Self {
        Self {
            overloaded: 0,
            calm: 0,
            calm_needed: MIN_CALM_READINGS,
            since_revert: None,
            since_move: 0,
            spun: Vec::new(),
        }
    }
}

impl Controller {
    /// What to change, if anything.
    pub fn decide(&mut self, reading: &Reading) -> Option<Decision> {
        self.since_move = self.since_move.saturating_add(1);
        self.since_revert = self.since_revert.map(|count| count.saturating_add(1));
        if self.since_revert == Some(4 * MAX_CALM_READINGS) {
            (self.calm_needed, self.spun) = (MIN_CALM_READINGS, Vec::new());
        }
        let (short, suffering) = (shortage(&reading.load), overloaded_node(reading));
        if let Some(decision) = self.stop_spinning(reading) {
            return Some(decision);
        }
        if short.is_none() && suffering.is_none() {
            self.overloaded = 0;
            return self.revert(reading);
        }
        (self.overloaded, self.calm) = (self.overloaded.saturating_add(1), 0);
        if self.overloaded < OVERLOAD_READINGS {
            return None;
        }
        let mut open = self.remedies(reading, short.is_some(), suffering.as_ref().map(|it| it.0));
        open.retain(|it| has_effect(it, reading));
        let moves = [&reading.moves[..], &[open.into_iter().next()?]].concat();
        if self.since_revert.take().is_some_and(|count| count <= 2 * MIN_CALM_READINGS) {
            self.calm_needed = (2 * self.calm_needed).min(MAX_CALM_READINGS);
        }
        self.since_move = 0;
        let reasons: Vec<String> = suffering.map(|it| it.1).into_iter().chain(short).collect();
        Some(Decision { moves, reason: reasons.join("; ") })
    }

    /// The candidate moves, in the order in which they are tried.
    fn remedies(
        &self,
        reading: &Reading,
        is_short: bool,
        overloaded_node: Option<&NodeReading>,
    ) -> Vec<Move> {
        let mut moves =
            if is_short { vec![Move::Sleep, Move::Seen, Move::Computed] } else { Vec::new() };
        let Some(node) = overloaded_node else { return moves };
        if node.waited > 0.02 {
            moves.push(Move::Favour(node.name.clone()));
        }
        let is_disk_busy = reading.load.io_pressure.is_some_and(|share| share > 0.2);
        if is_short || is_behind(node) && (is_disk_busy || node.demand.knobs.commit_ms.is_some()) {
            moves.push(Move::Kept);
        }
        // Spinning needs one CPU, and half of one to spare.
        if misses(node) && reading.load.free >= 1.5 && !self.spun.contains(&node.name) {
            moves.push(Move::Spin(node.name.clone()));
        }
        moves
    }

    /// Spinning ends when its CPU is needed, or when it has not helped.
    fn stop_spinning(&mut self, reading: &Reading) -> Option<Decision> {
        reading.moves.iter().enumerate().find_map(|(at, it)| {
            let Move::Spin(name) = it else { return None };
            let node = reading.nodes.iter().find(|node| node.name == *name);
            let reason = if reading.load.free < 0.25 {
                "no CPU is left for spinning".to_owned()
            } else if self.since_move == SPIN_TRIAL_READINGS && node.is_none_or(misses) {
                self.spun.push(name.clone());
                format!("spinning has not helped {name}")
            } else {
                return None;
            };
            let mut moves = reading.moves.clone();
            moves.remove(at);
            Some(Decision { moves, reason })
        })
    }

    fn revert(&mut self, reading: &Reading) -> Option<Decision> {
        // Hysteresis: between overloaded and idle nothing changes.
        self.calm = if reading.load.free >= 0.25 { self.calm.saturating_add(1) } else { 0 };
        let (_, rest) = reading.moves.split_last().filter(|_| self.calm >= self.calm_needed)?;
        // The next revert follows soon.
        (self.calm, self.since_revert) = (self.calm_needed - OVERLOAD_READINGS, Some(0));
        let Load { free, processors, .. } = reading.load;
        let reason = format!("no node is behind, and {free:.1} of {processors} CPUs are free");
        Some(Decision { moves: rest.to_vec(), reason })
    }
}

fn has_effect(one: &Move, reading: &Reading) -> bool {
    let more = [&reading.moves[..], std::slice::from_ref(one)].concat();
    let of =
        |node: &NodeReading, moves| Setting::of(&node.name, &node.demand, moves, reading.weighs);
    one.times(&reading.moves) < one.max_times()
        && reading.nodes.iter().any(|node| of(node, &more) != of(node, &reading.moves))
}

/// Describes the CPU shortage, if there is one.
fn shortage(load: &Load) -> Option<String> {
    if load.free >= 0.1 {
        return None;
    }
    match load.cpu_pressure {
        Some(share) => (share > 0.2).then(|| {
            format!("no CPU is free, and threads wait {:.0} % of the time", share * 100.0)
        }),
        None => (f64::from(load.runnable) > load.processors)
            .then(|| format!("{} threads compete for {} CPUs", load.runnable, load.processors)),
    }
}

/// The most urgent node that does not keep up, and its symptom.
fn overloaded_node(reading: &Reading) -> Option<(&NodeReading, String)> {
    let all = reading.nodes.iter().filter(|node| misses(node) || is_behind(node));
    let node = all.min_by_key(|node| node.demand.resources.class.unwrap_or(Class::View))?;
    let how = match (node.late_ns, node.demand.resources.deadline) {
        (Some(late), Some(deadline)) if misses(node) => {
            let deadline = time(deadline.as_nanos() as i64);
            format!("{} misses its deadline of {deadline} (p99 {})", node.name, time(late))
        }
        _ => format!("{} is {:.0} ms behind", node.name, behind_ms(node)),
    };
    Some((node, how))
}

fn misses(node: &NodeReading) -> bool {
    let both = node.late_ns.zip(node.demand.resources.deadline);
    both.is_some_and(|(late, deadline)| late > deadline.as_nanos() as i64)
}

fn is_behind(node: &NodeReading) -> bool {
    node.demand.resources.class.is_some_and(|class| class <= Class::Record)
        && behind_ms(node) > MAX_LAG_MS
}

/// Samples with a source time before their write look late: they count only if the node has also
/// waited for a CPU.
fn behind_ms(node: &NodeReading) -> f64 {
    let late = node.late_ns.filter(|_| node.waited > 0.1).unwrap_or(0);
    node.lag_ms.max(late as f64 / 1e6)
}
