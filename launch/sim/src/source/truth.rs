//! Publishes a simulator's injected faults, as the ground truth to score detectors against.
//!
//! The start of a fault goes out on the topic `truth` with `end_ns` 0. Its end updates the same
//! instance.

use std::sync::atomic::AtomicBool;

use tidewire_bus::{Participant, now_ns};
use tidewire_qos::Qos;
use tidewire_types::event::FaultTruth;

use super::{Out, Stats, Wiring};
use crate::error::SimError;
use crate::fault::{Change, Clock, Fault, Plan};

/// The `end_ns` of a fault that still lasts.
const NOT_ENDED: i64 = 0;

/// The fault schedule of a node, announced on topic `truth`.
pub struct Truth {
    out: Out<FaultTruth>,
    clock: Clock,
    point: String,
    wiring: Wiring,
    /// The wall-clock time at which the latest fault started.
    started_ns: i64,
}

impl Truth {
    /// Creates the writer for the faults that `plan` and `seed` give the collection point `point`.
    pub fn new(
        participant: &Participant,
        wiring: &Wiring,
        stats: &Stats,
        point: &str,
        plan: &Plan,
        seed: u64,
    ) -> Result<Self, SimError> {
        Ok(Self {
            out: wiring.writer(participant, "truth", Qos::event(), stats)?,
            clock: Clock::new(plan, seed),
            point: point.to_owned(),
            wiring: wiring.clone(),
            started_ns: 0,
        })
    }

    /// Advances to `t` seconds, announces changes and returns the active fault.
    pub fn advance(&mut self, t: f64) -> Option<&Fault> {
        match self.clock.advance(t) {
            Some(Change::Started(fault)) => {
                self.started_ns = now_ns();
                self.announce(&fault, NOT_ENDED);
            }
            Some(Change::Ended(fault)) => self.announce(&fault, now_ns()),
            None => {}
        }
        self.clock.active()
    }

    /// If the source stops during a fault, announces the fault's end.
    pub fn finish(&mut self) {
        if let Some(fault) = self.clock.active().cloned() {
            self.announce(&fault, now_ns());
        }
        self.out.finish();
    }

    /// See [`Wiring::wait_for_readers`].
    pub fn wait(&self, participant: &Participant, stop: &AtomicBool) -> Result<(), SimError> {
        self.out.wait(&self.wiring, participant, stop)
    }

    fn announce(&self, fault: &Fault, end_ns: i64) {
        self.out.write(&FaultTruth {
            point: self.point.clone(),
            topic: self.wiring.name(fault.kind.topic()),
            kind: fault.kind.name().to_owned(),
            id: fault.id,
            start_ns: self.started_ns,
            end_ns,
            detail: format!("{} for {:.1} s", fault.kind.name(), fault.end_s - fault.start_s),
        });
    }
}
