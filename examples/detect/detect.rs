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
    let (mut hot, mut interrupted) = (HashSet::new(), std::pin::pin!(tokio::signal::ctrl_c()));
    loop {
        let sample = tokio::select! {
            sample = reader.recv() => sample?,
            _ = &mut interrupted => return Ok(()),
        };
        let (Temperature { point, celsius }, now) = (sample.data, sample.info.source_time);
        if celsius <= limit {
            hot.remove(&point);
        } else if hot.insert(point.clone()) {
            let (topic, model, score) = ("temperature".into(), "too_hot".into(), celsius - limit);
            let (start_ns, end_ns, fields) = (now, now, vec!["celsius".into()]);
            let threshold = 0.0;
            writer.write(&Anomaly {
                point,
                topic,
                start_ns,
                end_ns,
                score,
                threshold,
                fields,
                model,
            })?;
        }
    }
}
