//! Decides who gives way. It makes one move at a time, and takes the last one back first.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
use tidewire_graph::Class;

use crate::setting::Setting;
use crate::{Load, Move, NodeReading, Reading, time};

/// A node of the class record that is further behind is in trouble, ms.
const BEHIND_MS: f64 = 100.0;

/// Readings in a row that tell of trouble before a move is made: a node's start is none.
const SURE: u32 = 2;

/// Calm readings before a move is taken back: at first, and at most.
const CALM: u32 = 5;
const MOST_CALM: u32 = 160;

/// Readings in which spinning has to help.
const TRIAL: u32 = 4;

/// The moves that are to hold from now on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// Oldest first.
    pub moves: Vec<Move>,
    /// For people.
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
    troubled: u32,
    calm: u32,
    /// Calm readings that it waits for. Twice as many after it has taken a move back too soon.
    patience: u32,
    /// Readings since it took one back.
    since_back: Option<u32>,
    /// Readings since it has made the last one.
    since_move: u32,
    /// Nodes that spinning has not helped.
    spun: Vec<String>,
}

impl Default for Controller {
    fn default() -> Self {
        Self {
            troubled: 0,
            calm: 0,
            patience: CALM,
            since_back: None,
            since_move: 0,
            spun: Vec::new(),
        }
    }
}

impl Controller {
    /// What to change, if anything.
    pub fn decide(&mut self, reading: &Reading) -> Option<Decision> {
        self.since_move = self.since_move.saturating_add(1);
        self.since_back = self.since_back.map(|count| count.saturating_add(1));
        if self.since_back == Some(4 * MOST_CALM) {
            (self.patience, self.spun) = (CALM, Vec::new());
        }
        let (short, suffering) = (shortage(&reading.load), sufferer(reading));
        if let Some(decision) = self.stop_spinning(reading) {
            return Some(decision);
        }
        if short.is_none() && suffering.is_none() {
            self.troubled = 0;
            return self.take_back(reading);
        }
        (self.troubled, self.calm) = (self.troubled.saturating_add(1), 0);
        if self.troubled < SURE {
            return None;
        }
        let mut open = self.remedies(reading, short.is_some(), suffering.as_ref().map(|it| it.0));
        open.retain(|it| has_effect(it, reading));
        let moves = [&reading.moves[..], &[open.into_iter().next()?]].concat();
        if self.since_back.take().is_some_and(|count| count <= 2 * CALM) {
            self.patience = (2 * self.patience).min(MOST_CALM);
        }
        self.since_move = 0;
        let reasons: Vec<String> = suffering.map(|it| it.1).into_iter().chain(short).collect();
        Some(Decision { moves, reason: reasons.join("; ") })
    }

    /// What may help, in the order in which it is tried.
    fn remedies(
        &self,
        reading: &Reading,
        is_short: bool,
        sufferer: Option<&NodeReading>,
    ) -> Vec<Move> {
        let mut moves =
            if is_short { vec![Move::Sleep, Move::Seen, Move::Computed] } else { Vec::new() };
        let Some(node) = sufferer else { return moves };
        if node.waited > 0.02 {
            moves.push(Move::Favour(node.name.clone()));
        }
        let is_disk_busy = reading.load.io_pressure.is_some_and(|share| share > 0.2);
        if is_short || is_behind(node) && (is_disk_busy || node.demand.knobs.commit_ms.is_some()) {
            moves.push(Move::Kept);
        }
        // One processor for it, and half of one to spare.
        if misses(node) && reading.load.free >= 1.5 && !self.spun.contains(&node.name) {
            moves.push(Move::Spin(node.name.clone()));
        }
        moves
    }

    /// Spinning ends when the processor is needed, or when it has not helped.
    fn stop_spinning(&mut self, reading: &Reading) -> Option<Decision> {
        reading.moves.iter().enumerate().find_map(|(at, it)| {
            let Move::Spin(name) = it else { return None };
            let node = reading.nodes.iter().find(|node| node.name == *name);
            let reason = if reading.load.free < 0.25 {
                "no processor is left for spinning".to_owned()
            } else if self.since_move == TRIAL && node.is_none_or(misses) {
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

    fn take_back(&mut self, reading: &Reading) -> Option<Decision> {
        // Between short and free nothing moves.
        self.calm = if reading.load.free >= 0.25 { self.calm.saturating_add(1) } else { 0 };
        let (_, rest) = reading.moves.split_last().filter(|_| self.calm >= self.patience)?;
        // The next one follows soon.
        (self.calm, self.since_back) = (self.patience - SURE, Some(0));
        let Load { free, processors, .. } = reading.load;
        let reason = format!("all keep up, and {free:.1} of {processors} processors are free");
        Some(Decision { moves: rest.to_vec(), reason })
    }
}

fn has_effect(one: &Move, reading: &Reading) -> bool {
    let more = [&reading.moves[..], std::slice::from_ref(one)].concat();
    let of =
        |node: &NodeReading, moves| Setting::of(&node.name, &node.demand, moves, reading.weighs);
    one.times(&reading.moves) < one.most()
        && reading.nodes.iter().any(|node| of(node, &more) != of(node, &reading.moves))
}

/// Why there are not processors enough, if so.
fn shortage(load: &Load) -> Option<String> {
    if load.free >= 0.1 {
        return None;
    }
    match load.cpu_pressure {
        Some(share) => (share > 0.2).then(|| {
            format!("no processor is free, and threads wait {:.0} % of the time", share * 100.0)
        }),
        None => (f64::from(load.runnable) > load.processors)
            .then(|| format!("{} threads want {} processors", load.runnable, load.processors)),
    }
}

/// The most urgent node that does not keep up, and how that shows.
fn sufferer(reading: &Reading) -> Option<(&NodeReading, String)> {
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
        && behind_ms(node) > BEHIND_MS
}

/// Samples that carry an older time than that of their writing look late: they count only if the node has waited, too.
fn behind_ms(node: &NodeReading) -> f64 {
    let late = node.late_ns.filter(|_| node.waited > 0.1).unwrap_or(0);
    node.lag_ms.max(late as f64 / 1e6)
}
