//! Runs the simulated [`Gateway`] in real time, and publishes its quotes and trades on the bus.
//!
//! The topic `truth` announces the injected faults, so that detectors can be scored against it.

use std::sync::atomic::AtomicBool;

use tidewire_bus::Participant;
use tidewire_qos::Qos;
use tidewire_types::market::{Quote, Side, Trade};

use super::{Event, Gateway, Options};
use crate::error::SimError;
use crate::pace::Pacer;
use crate::source::{Stats, Truth, Wiring};

/// How often the feed is polled, in Hz: packets of a real feed carry some milliseconds of events.
const POLL_HZ: f64 = 500.0;

/// Publishes `quotes`, `trades` and `truth` until `stop` is set.
pub fn run(
    participant: &Participant,
    options: &Options,
    wiring: &Wiring,
    stop: &AtomicBool,
    stats: &Stats,
) -> Result<(), SimError> {
    check_options(options)?;
    let quotes = wiring.writer::<Quote>(participant, "quotes", Qos::reliable(), stats)?;
    let trades = wiring.writer::<Trade>(participant, "trades", Qos::reliable(), stats)?;
    let mut truth =
        Truth::new(participant, wiring, stats, &options.point, &options.faults, options.seed)?;

    // A reader would miss the samples that are written before it has matched.
    quotes.wait(wiring, participant, stop)?;
    trades.wait(wiring, participant, stop)?;
    truth.wait(participant, stop)?;
    stats.set_ready();

    let mut gateway = Gateway::new(options);
    for tick in Pacer::new(POLL_HZ).ticks(stop) {
        let t = tick as f64 / POLL_HZ;
        gateway.fault(truth.advance(t), t);
        gateway.step(1.0 / POLL_HZ, |event| match event {
            Event::Quote { symbol, bid, ask, bid_size, ask_size } => quotes.write(&Quote {
                point: options.point.clone(),
                symbol: symbol.to_owned(),
                bid,
                ask,
                bid_size,
                ask_size,
            }),
            Event::Trade { symbol, price, size, bought } => trades.write(&Trade {
                point: options.point.clone(),
                symbol: symbol.to_owned(),
                price,
                size,
                side: if bought { Side::Buy } else { Side::Sell },
            }),
        });
    }

    quotes.finish();
    trades.finish();
    truth.finish();
    Ok(())
}

fn check_options(options: &Options) -> Result<(), SimError> {
    if !(options.rate > 0.0 && options.rate <= 1e6) {
        let remedy = "give events per second, above 0 and up to 1000000".to_owned();
        return Err(SimError::Option { option: "rate", value: options.rate.to_string(), remedy });
    }
    if !(0.0..=1.0).contains(&options.trades) {
        let remedy = "give a fraction between 0 and 1".to_owned();
        return Err(SimError::Option {
            option: "trades",
            value: options.trades.to_string(),
            remedy,
        });
    }
    Ok(())
}
