//! Publishes 30 temperatures of the cake oven.

use std::time::Duration;

use generated::bakery::Oven;
use tidewire_bus::{Participant, qos::Qos};

mod generated {
    #![allow(clippy::all, dead_code, unused_imports)]
    include!(concat!(env!("OUT_DIR"), "/idl.rs"));
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let bus = Participant::builder().name("cake").build()?;
    let writer = bus.writer::<Oven>("ovens", &Qos::reliable())?;
    writer.wait_for_readers(1, Duration::from_secs(30))?;
    for step in 1..=30 {
        writer.write(&Oven { name: "cake".into(), celsius: 150.0 + f64::from(step) })?;
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}
