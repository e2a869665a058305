//! A pump controlled by a program on `rustdds`: it runs at the speed that samples on `pump/order`
//! ask for, and answers each on `pump/status`. Build and run it on DDS domain 42, watch it, and give
//! it an order:
//!
//! ```console
//! $(deploy/example.sh rustdds) 42
//! tidewire topic echo pump/status --types examples/pump.idl --domain 42
//! tidewire topic pub pump/order plant::Order '{pump: north, speed: 1480, reason: the tank is low}' \
//!   --types examples/pump.idl --domain 42 --once
//! ```

use std::error::Error;

use futures::executor::block_on_stream;
use rustdds::policy::{Durability, History, Reliability};
use rustdds::with_key::Sample;
use rustdds::{DomainParticipant, Keyed, QosPolicyBuilder, Timestamp, TopicKind};
use serde::{Deserialize, Serialize};

/// `plant::Order` of `examples/pump.idl`.
#[derive(Deserialize)]
struct Order {
    pump: String,
    speed: f64,
    reason: String,
}

/// `plant::Status` of `examples/pump.idl`.
#[derive(Debug, Serialize)]
struct Status {
    pump: String,
    count: u32,
    speed: f64,
    reason: String,
    bearings: Vec<f64>,
}

impl Keyed for Order {
    type K = String;
    fn key(&self) -> String {
        self.pump.clone()
    }
}

impl Keyed for Status {
    type K = String;
    fn key(&self) -> String {
        self.pump.clone()
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let domain = std::env::args().nth(1).map_or(Ok(0), |domain| domain.parse())?;
    let participant = DomainParticipant::new(domain)?;
    // RELIABLE and TRANSIENT_LOCAL: lost packets are resent, and a late joiner gets earlier
    // samples.
    let qos = QosPolicyBuilder::new()
        .reliability(Reliability::Reliable { max_blocking_time: rustdds::Duration::from_secs(1) })
        .durability(Durability::TransientLocal)
        .history(History::KeepLast { depth: 1 })
        .build();

    // A reader and a writer match if the names of topic and type are the same.
    let topic = |name: &str, ty: &str| {
        participant.create_topic(name.into(), ty.into(), &qos, TopicKind::WithKey)
    };
    let orders = participant
        .create_subscriber(&qos)?
        .create_datareader_cdr::<Order>(&topic("pump/order", "plant::Order")?, None)?;
    let statuses = participant
        .create_publisher(&qos)?
        .create_datawriter_cdr::<Status>(&topic("pump/status", "plant::Status")?, None)?;

    // Taken at once: RustDDS forgets samples that still wait when their writer leaves.
    let mut count = 0;
    for order in block_on_stream(orders.async_sample_stream()) {
        // The other kind of sample reports that an instance was disposed.
        let Sample::Value(Order { pump, speed, reason }) = order?.into_value() else { continue };
        println!("{pump} is to run at {speed}/min: {reason}");
        count += 1;
        let status = Status { pump, count, speed, reason, bearings: vec![20.5, 21.25] };
        statuses.write(status, Some(Timestamp::now()))?;
    }
    Ok(())
}
