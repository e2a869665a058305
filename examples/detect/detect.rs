//! A detector as a program of its own: it publishes an anomaly when a point gets too hot. `detect LIMIT`

use std::collections::HashSet;

use tidewire_bus::{Participant, qos::Qos};
use tidewire_types::{event::Anomaly, sensor::Temperature};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let limit: f64 = std::env::args().nth(1).map_or(Ok(30.0), |text| text.parse())?;
    let bus = Participant::builder().name("hot").build()?;
    let reader = bus.reader::<Temperature>("temperature", &Qos::sensor_data())?;
    let writer = bus.writer::<Anomaly>("anomaly", &Qos::event())?;
    let mut hot = HashSet::new();
    let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let sample = tokio::select! {
            sample = reader.recv() => sample?,
            _ = &mut interrupted => return Ok(()),
        };
        let Temperature { point, celsius } = sample.data;
        let now = sample.info.source_time;
        if celsius <= limit {
            hot.remove(&point);
        } else if hot.insert(point.clone()) {
            writer.write(&Anomaly {
                point,
                topic: "temperature".into(),
                start_ns: now,
                end_ns: now,
                score: celsius - limit,
                threshold: 0.0,
                fields: vec!["celsius".into()],
                model: "too_hot".into(),
            })?;
        }
    }
}
