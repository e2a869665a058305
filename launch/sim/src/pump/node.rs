//! Runs the simulated [`Pump`] in real time, and publishes its sensors on the bus.
//!
//! The topic `truth` announces the injected faults, so that detectors can be scored against it.

use std::sync::atomic::AtomicBool;

use tidewire_bus::Participant;
use tidewire_qos::Qos;
use tidewire_types::sensor::{Current, Temperature, Vibration};

use super::{Acceleration, Options, Pump, RATE, TICKS_PER_CURRENT, TICKS_PER_TEMPERATURE};
use crate::error::SimError;
use crate::pace::Pacer;
use crate::source::{Stats, Truth, Wiring};

/// Publishes `vibration` (1 kHz), `current` (100 Hz), `temperature` (10 Hz) and `truth` until
/// `stop` is set.
pub fn run(
    participant: &Participant,
    options: &Options,
    wiring: &Wiring,
    stop: &AtomicBool,
    stats: &Stats,
) -> Result<(), SimError> {
    let vibration = wiring.writer::<Vibration>(participant, "vibration", Qos::reliable(), stats)?;
    let current = wiring.writer::<Current>(participant, "current", Qos::reliable(), stats)?;
    let temperature =
        wiring.writer::<Temperature>(participant, "temperature", Qos::reliable(), stats)?;
    let mut truth =
        Truth::new(participant, wiring, stats, &options.point, &options.faults, options.seed)?;

    // A reader would miss the samples that are written before it has matched.
    vibration.wait(wiring, participant, stop)?;
    current.wait(wiring, participant, stop)?;
    temperature.wait(wiring, participant, stop)?;
    truth.wait(participant, stop)?;
    stats.set_ready();

    let mut pump = Pump::new(options);
    for tick in Pacer::new(RATE).ticks(stop) {
        let t = tick as f64 / RATE;
        pump.fault(truth.advance(t), t);

        let Acceleration { x, y, z } = pump.vibration();
        vibration.write(&Vibration { point: options.point.clone(), x, y, z });
        if tick.is_multiple_of(TICKS_PER_CURRENT) {
            current.write(&Current { point: options.point.clone(), amperes: pump.current() });
        }
        if tick.is_multiple_of(TICKS_PER_TEMPERATURE) {
            let celsius = pump.temperature();
            temperature.write(&Temperature { point: options.point.clone(), celsius });
        }
    }

    vibration.finish();
    current.finish();
    temperature.finish();
    truth.finish();
    Ok(())
}
