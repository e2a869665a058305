//! A pump controlled by a program on `cyclonedds-rs`: it runs at the speed that samples on `pump/order`
//! ask for, and answers each on `pump/status`. Build and run it on DDS domain 42, watch it, and give
//! it an order:
//!
//! ```console
//! $(deploy/example.sh cyclonedds-rs) 42
//! tidewire topic echo pump/status --types examples/pump.idl --domain 42
//! tidewire topic pub pump/order plant::Order '{pump: north, speed: 1480, reason: the tank is low}' \
//!   --types examples/pump.idl --domain 42 --once
//! ```
//!
//! The crate links Cyclone DDS. `deploy/cyclone.sh FOLDER` builds it for programs of your own: set
//! `CYCLONEDDS_LIB_DIR=FOLDER/lib` and `CYCLONEDDS_INCLUDE_DIR=FOLDER/include` when you build them.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use cyclonedds_rs::*;
use plant::{Order, Status};

/// The types of `examples/pump.idl`. Module and struct give them their names in DDS: `plant::Order`.
mod plant {
    use cdds_derive::Topic;
    use cyclonedds_rs::*;

    #[derive(Deserialize, Serialize, Topic)]
    pub struct Order {
        #[topic_key]
        pub pump: String,
        pub speed: f64,
        pub reason: String,
    }

    #[derive(Deserialize, Serialize, Topic)]
    pub struct Status {
        #[topic_key]
        pub pump: String,
        pub count: u32,
        pub speed: f64,
        pub reason: String,
        pub bearings: Vec<f64>,
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let domain = std::env::args().nth(1).map_or(Ok(0), |domain| domain.parse())?;
    let participant = ParticipantBuilder::new().with_domain(domain).create()?;
    // RELIABLE and TRANSIENT_LOCAL: lost packets are resent, and a late joiner gets the last sample
    // of each pump.
    let mut qos = DdsQos::create()?;
    qos.set_reliability(dds_reliability_kind::DDS_RELIABILITY_RELIABLE, Duration::from_secs(1))
        .set_durability(dds_durability_kind::DDS_DURABILITY_TRANSIENT_LOCAL);

    let topic = Order::create_topic_with_name(&participant, "pump/order", None, None)?;
    let orders = ReaderBuilder::new().with_qos(qos.clone()).create(&participant, topic)?;
    let topic = Status::create_topic_with_name(&participant, "pump/status", None, None)?;
    let mut statuses = WriterBuilder::new().with_qos(qos).create(&participant, topic)?;

    let mut count = 0;
    loop {
        // One at a time: if the first of several samples only reports that a writer has left, the
        // others are lost.
        let mut taken = SampleBuffer::new(1);
        if orders.take_now(&mut taken).is_err() {
            std::thread::sleep(Duration::from_millis(20));
        }
        for Order { pump, speed, reason } in taken.iter() {
            println!("{pump} is to run at {speed}/min: {reason}");
            count += 1;
            statuses.write(Arc::new(Status {
                pump: pump.clone(),
                count,
                speed: *speed,
                reason: reason.clone(),
                bearings: vec![20.5, 21.25],
            }))?;
        }
    }
}
