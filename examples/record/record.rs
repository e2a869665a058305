//! A test rig that records what it publishes, and all else on the bus: `record FOLDER`.

use std::time::Duration;

use anyhow::Context;
use tidewire_bus::{Participant, qos::Qos};
use tidewire_capture::{CaptureOptions, Recorder};
use tidewire_store::{Store, StoreOptions};
use tidewire_types::sensor::Temperature;

fn main() -> anyhow::Result<()> {
    let join = |name| Participant::builder().name(name).build();
    let folder = std::env::args().nth(1).context("give a folder")?;
    let store = Store::open(&folder, StoreOptions::default())?;
    let all = CaptureOptions::default();
    let types = tidewire_types::registry();
    let recorder = Recorder::start(&join("recorder")?, store, all, types)?;

    let writer = join("rig")?.writer::<Temperature>("temperature", &Qos::reliable())?;
    writer.wait_for_followers(Duration::from_secs(10));
    for step in 0..1000 {
        let celsius = 200.0 + 10.0 * (f64::from(step) / 100.0).sin();
        writer.write(&Temperature { point: format!("oven{}", step % 2), celsius })?;
    }

    let stats = recorder.stop(Duration::from_millis(500))?;
    let recorded = stats.topic("temperature").map_or(0, |topic| topic.acknowledged);
    println!("{recorded} temperatures are recorded");
    Ok(())
}
