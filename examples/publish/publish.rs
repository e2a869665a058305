//! Publishes the temperature of an oven ten times a second: `publish [COUNT]`.

use std::time::Duration;

use tidewire_bus::{Participant, qos::Qos};
use tidewire_types::sensor::Temperature;

fn main() -> anyhow::Result<()> {
    let bus = Participant::builder().name("oven").build()?;
    let writer = bus.writer::<Temperature>("temperature", &Qos::reliable())?;
    writer.wait_for_followers(Duration::from_secs(10));
    for step in 0..std::env::args().nth(1).map_or(Ok(100), |count| count.parse())? {
        writer.write(&Temperature { point: "oven".into(), celsius: 20.0 + f64::from(step) })?;
        std::thread::sleep(Duration::from_millis(100));
    }
    println!("{} samples written, {} of them without a reader", writer.written(), writer.unread());
    Ok(())
}
