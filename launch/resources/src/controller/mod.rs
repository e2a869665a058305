//! The overload controller: decides which nodes are throttled or favoured, and applies nothing.
//!
//! Once a second it gets a [`Reading`] of the host, so all times here are counted in readings. The
//! host is *overloaded* if it is short of CPU, or if a node is *struggling*: it misses its deadline
//! or lags. Under overload the controller adds one [`Move`] per reading. When the host has been
//! *calm* for a while, with no overload and some CPU to spare, it reverts them, the last one first.

mod symptoms;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use self::symptoms::{
    cpu_shortage, describe_struggle, is_behind, misses_deadline, most_urgent_struggling,
};
use crate::setting::NodeSettings;
use crate::{Load, Move, NodeReading, Reading};

/// Consecutive overloaded readings before a move is made, so that a node's start-up causes none.
const OVERLOAD_READINGS: u32 = 2;

/// Calm readings before a move is reverted: initially, and at most.
const MIN_CALM_READINGS: u32 = 5;
const MAX_CALM_READINGS: u32 = 160;

/// A revert came too soon if another move is needed within this many readings.
const RELAPSE_READINGS: u32 = 2 * MIN_CALM_READINGS;

/// This many readings after a revert that held, the controller forgets its earlier failures.
const FORGET_READINGS: u32 = 4 * MAX_CALM_READINGS;

/// With fewer free CPUs the host is not calm, and no node may go on spinning.
const SPARE_CPUS: f64 = 0.25;

/// A higher weight helps only a node of which, on average, more threads than this wait for a CPU.
const MIN_WAITING_TO_FAVOUR: f64 = 0.02;

/// The disk is busy if tasks wait for it for more than this share of the time.
const BUSY_IO_PRESSURE: f64 = 0.2;

/// Spinning needs one CPU, and half of one to spare.
const FREE_CPUS_TO_SPIN: f64 = 1.5;

/// Readings within which spinning must help.
const SPIN_TRIAL_READINGS: u32 = 4;

/// The moves that apply from now on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// All active moves, the oldest first.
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
    overloaded_streak: u32,
    calm_streak: u32,
    /// Calm readings required before a revert. Doubles after a revert that came too soon.
    calm_needed: u32,
    /// Readings since the last revert, unless a move was made after it.
    since_revert: Option<u32>,
    since_move: u32,
    not_helped_by_spinning: Vec<String>,
}

impl Default for Controller {
    fn default() -> Self {
        Self {
            overloaded_streak: 0,
            calm_streak: 0,
            calm_needed: MIN_CALM_READINGS,
            since_revert: None,
            since_move: 0,
            not_helped_by_spinning: Vec::new(),
        }
    }
}

impl Controller {
    /// Returns the new list of moves, if this reading changes it.
    pub fn decide(&mut self, reading: &Reading) -> Option<Decision> {
        self.count_reading();
        if let Some(decision) = self.stop_spinning(reading) {
            return Some(decision);
        }

        let shortage = cpu_shortage(&reading.load);
        let struggling = most_urgent_struggling(reading);
        if shortage.is_none() && struggling.is_none() {
            self.overloaded_streak = 0;
            return self.revert_if_calm(reading);
        }

        self.overloaded_streak = self.overloaded_streak.saturating_add(1);
        self.calm_streak = 0;
        if self.overloaded_streak < OVERLOAD_READINGS {
            return None;
        }

        let candidates = self.candidate_moves(reading, shortage.is_some(), struggling);
        let next = candidates.iter().find(|candidate| has_effect(candidate, reading))?;
        self.note_move();

        let reasons: Vec<String> =
            [struggling.map(describe_struggle), shortage].into_iter().flatten().collect();
        Some(Decision { moves: with_move(&reading.moves, next), reason: reasons.join("; ") })
    }

    fn count_reading(&mut self) {
        self.since_move = self.since_move.saturating_add(1);
        self.since_revert = self.since_revert.map(|count| count.saturating_add(1));
        if self.since_revert == Some(FORGET_READINGS) {
            self.calm_needed = MIN_CALM_READINGS;
            self.not_helped_by_spinning.clear();
        }
    }

    fn note_move(&mut self) {
        if self.since_revert.is_some_and(|count| count <= RELAPSE_READINGS) {
            self.calm_needed = (2 * self.calm_needed).min(MAX_CALM_READINGS);
        }
        self.since_revert = None;
        self.since_move = 0;
    }

    /// Returns the moves that may help, in the order in which they are tried.
    fn candidate_moves(
        &self,
        reading: &Reading,
        is_short_of_cpu: bool,
        struggling: Option<&NodeReading>,
    ) -> Vec<Move> {
        let mut moves = Vec::new();
        if is_short_of_cpu {
            // Readers stop spinning first. Then viewers are throttled, and then the class compute.
            moves.extend([Move::Sleep, Move::Seen, Move::Computed]);
        }

        let Some(node) = struggling else { return moves };
        if node.waited > MIN_WAITING_TO_FAVOUR {
            moves.push(Move::Favour(node.name.clone()));
        }

        // Recorders save both CPU and I/O if they commit less often.
        let is_disk_busy = reading.load.io_pressure.is_some_and(|share| share > BUSY_IO_PRESSURE);
        let may_wait_for_commits = is_disk_busy || node.demand.knobs.commit_ms.is_some();
        if is_short_of_cpu || (is_behind(node) && may_wait_for_commits) {
            moves.push(Move::Kept);
        }

        if misses_deadline(node)
            && reading.load.free >= FREE_CPUS_TO_SPIN
            && !self.not_helped_by_spinning.contains(&node.name)
        {
            moves.push(Move::Spin(node.name.clone()));
        }
        moves
    }

    /// Ends the spinning of one node, if its CPU is needed or if spinning has not helped it.
    fn stop_spinning(&mut self, reading: &Reading) -> Option<Decision> {
        for (index, active) in reading.moves.iter().enumerate() {
            let Move::Spin(name) = active else { continue };
            let node = reading.nodes.iter().find(|node| node.name == *name);
            let reason = if reading.load.free < SPARE_CPUS {
                "no CPU is left for spinning".to_owned()
            } else if self.since_move == SPIN_TRIAL_READINGS && node.is_none_or(misses_deadline) {
                self.not_helped_by_spinning.push(name.clone());
                format!("spinning has not helped {name}")
            } else {
                continue;
            };

            let mut moves = reading.moves.clone();
            moves.remove(index);
            return Some(Decision { moves, reason });
        }
        None
    }

    fn revert_if_calm(&mut self, reading: &Reading) -> Option<Decision> {
        let Load { free, processors, .. } = reading.load;
        // This is the hysteresis: between overloaded and calm, nothing changes.
        self.calm_streak = if free >= SPARE_CPUS { self.calm_streak.saturating_add(1) } else { 0 };
        if self.calm_streak < self.calm_needed {
            return None;
        }
        let (_, earlier_moves) = reading.moves.split_last()?;

        // The next revert waits only as long as it takes to notice a new overload.
        self.calm_streak = self.calm_needed - OVERLOAD_READINGS;
        self.since_revert = Some(0);
        let reason = format!("no node is behind, and {free:.1} of {processors} CPUs are free");
        Some(Decision { moves: earlier_moves.to_vec(), reason })
    }
}

/// Whether making the move (once more) would change the settings of any node.
fn has_effect(candidate: &Move, reading: &Reading) -> bool {
    if candidate.times_applied(&reading.moves) >= candidate.max_times() {
        return false;
    }
    let new_moves = with_move(&reading.moves, candidate);
    reading.nodes.iter().any(|node| {
        let before = NodeSettings::new(&node.name, &node.demand, &reading.moves, reading.weighs);
        let after = NodeSettings::new(&node.name, &node.demand, &new_moves, reading.weighs);
        before != after
    })
}

fn with_move(moves: &[Move], next: &Move) -> Vec<Move> {
    let mut moves = moves.to_vec();
    moves.push(next.clone());
    moves
}
