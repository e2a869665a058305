//! Prints temperatures as they come, until Ctrl-C: `subscribe`.

use tidewire_bus::{Participant, qos::Qos};
use tidewire_types::sensor::Temperature;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let bus = Participant::builder().name("subscribe").build()?;
    let reader = bus.reader::<Temperature>("temperature", &Qos::sensor_data())?;
    let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let sample = tokio::select! {
            sample = reader.recv() => sample?,
            _ = &mut interrupted => return Ok(()),
        };
        println!("{} {:.1}", sample.data.point, sample.data.celsius);
    }
}
