//! Feeds the controller the readings of a simulated host with a recorder, a detector and a viewer.

use std::time::Duration;

use tidewire_graph::{Class, Resources};

use super::*;
use crate::{Demand, Knobs};

// A load is the number of free CPUs, out of two, and the CPU pressure.
const BUSY: (f64, f64) = (0.0, 0.8);
const IDLE: (f64, f64) = (1.7, 0.01);

struct Plant {
    controller: Controller,
    reading: Reading,
}

impl Plant {
    fn new() -> Self {
        let node = |name: &str, class, knobs| {
            let resources = Resources { class: Some(class), ..Resources::default() };
            let demand = Demand { resources, knobs, ..Demand::default() };
            NodeReading { name: name.into(), demand, ..NodeReading::default() }
        };
        let waits = Knobs { waits: true, ..Knobs::default() };
        let nodes = vec![
            node("recorder", Class::Record, Knobs { commit_ms: Some(10), ..waits }),
            node("detector", Class::Compute, waits),
            node("viewer", Class::View, Knobs { shows: true, ..Knobs::default() }),
        ];
        Self {
            controller: Controller::default(),
            reading: Reading { nodes, weighs: true, ..Reading::default() },
        }
    }

    /// Runs for a number of readings, applies the decisions, and returns their reasons.
    fn run(&mut self, (free, pressure): (f64, f64), readings: usize) -> Vec<String> {
        self.reading.load =
            Load { processors: 2.0, free, cpu_pressure: Some(pressure), ..self.reading.load };

        let mut reasons = Vec::new();
        for _ in 0..readings {
            let Some(Decision { moves, reason }) = self.controller.decide(&self.reading) else {
                continue;
            };
            assert_eq!(moves.len().abs_diff(self.reading.moves.len()), 1, "one move at a time");
            self.reading.moves = moves;
            reasons.push(reason);
        }
        reasons
    }

    fn moves(&self) -> String {
        format!("{:?}", self.reading.moves)
    }
}

#[test]
fn view_is_throttled_before_compute_and_compute_before_record() {
    let mut plant = Plant::new();
    assert_eq!(plant.run(BUSY, 50)[0], "no CPU is free, and threads wait 80 % of the time");
    let shed = "[Sleep, Seen, Seen, Seen, Computed, Computed, Computed";
    assert_eq!(plant.moves(), format!("{shed}]"), "a recorder that keeps up is left alone");

    plant.reading.nodes[0].lag_ms = 400.0;
    plant.reading.nodes[0].waited = 0.5;
    assert!(plant.run(BUSY, 50)[0].starts_with("recorder is 400 ms behind; no CPU"));
    let favour = "Favour(\"recorder\")";
    assert_eq!(plant.moves(), format!("{shed}, {favour}, {favour}, Kept, Kept, Kept]"));

    plant.reading.nodes[0].lag_ms = 0.0;
    plant.run(IDLE, 13);
    assert_eq!(plant.moves(), format!("{shed}]"), "the last goes first");
    plant.run(IDLE, 20);
    assert_eq!(plant.moves(), "[]");
}

#[test]
fn a_moment_of_load_and_a_host_that_is_just_full_change_nothing() {
    let mut plant = Plant::new();
    for _ in 0..20 {
        assert!(plant.run(BUSY, 1).is_empty() && plant.run(IDLE, 1).is_empty());
    }
    assert!(plant.run((0.0, 0.05), 50).is_empty());
    plant.run(BUSY, 3);
    assert!(plant.run((0.2, 0.5), 500).is_empty() && plant.moves() == "[Sleep, Seen]");
}

#[test]
fn a_needed_move_is_reverted_more_and_more_rarely() {
    let mut plant = Plant::new();
    let mut steps = 0;
    for _ in 0..3600 {
        let is_enough = plant.reading.moves.contains(&Move::Seen);
        steps += plant.run(if is_enough { IDLE } else { BUSY }, 1).len();
    }
    assert!((10..60).contains(&steps), "{steps} steps in an hour");
}

#[test]
fn a_slow_disk_gets_larger_commits_and_costs_the_viewer_nothing() {
    let mut plant = Plant::new();
    plant.reading.nodes[0].lag_ms = 900.0;
    plant.run(IDLE, 20);
    assert_eq!(plant.moves(), "[Kept, Kept, Kept]");
}

#[test]
fn a_reader_spins_for_its_deadline_while_a_cpu_is_free_and_it_helps() {
    let mut plant = Plant::new();
    plant.reading.nodes[1].demand.resources.deadline = Some(Duration::from_micros(50));
    plant.reading.nodes[1].late_ns = Some(200_000);
    assert!(plant.run((1.0, 0.0), 10).is_empty());
    assert_eq!(plant.run(IDLE, 1), ["detector misses its deadline of 50 µs (p99 200 µs)"]);
    assert_eq!(plant.moves(), "[Spin(\"detector\")]");
    assert_eq!(plant.run(BUSY, 1), ["no CPU is left for spinning"]);
    assert_eq!(plant.run(IDLE, 100)[1..], ["spinning has not helped detector"]);
    assert_eq!(plant.moves(), "[]");
}

#[test]
fn without_psi_the_run_queue_is_used_and_irreversible_weights_stay() {
    let mut plant = Plant::new();
    plant.reading.weighs = false;
    plant.reading.nodes.iter_mut().for_each(|node| node.demand.knobs = Knobs::default());
    plant.reading.load = Load { processors: 2.0, runnable: 6, ..Load::default() };
    assert!((0..10).all(|_| plant.controller.decide(&plant.reading).is_none()));
    plant.reading.weighs = true;
    let decision = plant.controller.decide(&plant.reading).unwrap();
    assert_eq!(
        (&*decision.reason, decision.moves),
        ("6 threads compete for 2 CPUs", vec![Move::Seen])
    );
}
