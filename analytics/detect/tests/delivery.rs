//! Rows whose times are far from those of their arrival, in an `Engine` that is driven by hand.

use std::ops::Range;
use std::sync::Arc;

use tidewire_detect::{DetectOptions, DetectStats, Detection, Engine, OnlineDetector, Phase};
use tidewire_idl::TypeSupport;
use tidewire_types::sensor::Temperature;

use crate::common::*;

const STEP: i64 = 10 * MS;
const HOUR: i64 = 3_600_000 * MS;

/// The rows in which the oven is too hot.
const FAULT: Range<i64> = 4000..4200;

/// An oven that is watched without a model.
struct Oven {
    engine: Engine,
    stats: Arc<DetectStats>,
    noise: Noise,
    detections: Vec<Detection>,
}

fn true_time(row: i64) -> i64 {
    START + row * STEP
}

impl Oven {
    fn new() -> Self {
        let options = DetectOptions { topics: vec!["oven".into()], ..DetectOptions::default() };
        let stats = Arc::new(DetectStats::default());
        let mut engine = Engine::new(&options, &|_, _| None, stats.clone()).unwrap();
        engine
            .watch(OnlineDetector::new("oven", Temperature::descriptor(), &[], &options).unwrap());
        Self { engine, stats, noise: Noise::new(1), detections: Vec::new() }
    }

    fn deliver(&mut self, row: i64, stamp: i64, arrival: i64) {
        let level = if FAULT.contains(&row) { 130.0 } else { 80.0 };
        let celsius = level + self.noise.draw();
        let value = Temperature { point: "oven".into(), celsius };
        let sample = sample(&value, "oven", stamp, row as u64 + 1);
        self.engine.push_fresh(0, &sample, arrival, &mut self.detections);
    }

    /// Delivers rows at once, from a clock that is `lead` ahead.
    fn run(&mut self, rows: Range<i64>, lead: i64) {
        for row in rows {
            self.deliver(row, true_time(row) + lead, true_time(row));
        }
    }

    #[track_caller]
    fn assert_fault_is_found(&self, lead: i64) {
        let onset = true_time(FAULT.start) + lead;
        let is_fault = |Detection { phase, anomaly, .. }: &Detection| {
            *phase == Phase::Closed
                && !anomaly.model.ends_with("silent")
                && (anomaly.start_ns - onset).abs() < 50 * STEP
        };
        assert!(self.detections.iter().any(is_fault), "{:?}", self.detections);
    }
}

#[test]
fn a_fault_in_a_backlog_is_not_taken_for_its_outage() {
    let mut oven = Oven::new();
    oven.run(0..3000, 0);
    let link_returns = true_time(6000);
    oven.engine.tick(link_returns, &|_| true, &mut oven.detections).unwrap();
    assert!(oven.detections.last().unwrap().anomaly.model.ends_with("silent"));

    for row in 3000..6000 {
        oven.deliver(row, true_time(row), link_returns);
    }

    oven.assert_fault_is_found(0);
    assert_eq!(oven.stats.snapshot().late, 0);
}

#[test]
fn a_source_is_watched_whatever_its_clock_says_and_after_that_is_set() {
    for (lead_before, lead_after) in [(2, 2), (-2, -2), (2, 0), (0, 2), (1, 0)] {
        let mut oven = Oven::new();
        oven.run(0..1000, lead_before * HOUR);
        oven.run(1000..6000, lead_after * HOUR);

        oven.assert_fault_is_found(lead_after * HOUR);
        assert!(oven.stats.snapshot().late < 20);
    }
}

#[test]
fn a_few_rows_from_the_future_cost_only_themselves() {
    let mut oven = Oven::new();
    oven.run(0..3900, 0);
    oven.run(3900..3903, 24 * HOUR);
    oven.run(3903..6000, 0);

    oven.assert_fault_is_found(0);
    assert_eq!(oven.stats.snapshot().late, 3);
}
