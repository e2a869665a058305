//! A publisher and a subscriber of zenoh on this host, joined by TCP: no bus at either end, and no disk. Benchmarks stand bridges beside it.

use std::time::{Duration, Instant};

use zenoh::Wait;
use zenoh::handlers::FifoChannelHandler;
use zenoh::pubsub::{Publisher, Subscriber};
use zenoh::qos::CongestionControl;
use zenoh::sample::Sample;

use crate::BridgeError;

pub struct Pair {
    publisher: Publisher<'static>,
    subscriber: Subscriber<FifoChannelHandler<Sample>>,
    _sessions: [zenoh::Session; 2],
}

impl Pair {
    /// Returns when they have found each other at a port of loopback, or after `patience`.
    pub fn start(port: u16, patience: Duration) -> Result<Self, BridgeError> {
        let endpoint = format!("[\"tcp/127.0.0.1:{port}\"]");
        let open = |listen: &str, connect: &str| {
            let mut config = zenoh::Config::default();
            config.insert_json5("scouting/multicast/enabled", "false")?;
            config.insert_json5("listen/endpoints", listen)?;
            config.insert_json5("connect/endpoints", connect)?;
            zenoh::open(config).wait()
        };
        let sessions = [open(&endpoint, "[]")?, open("[]", &endpoint)?];
        let subscriber = sessions[0].declare_subscriber("bench").wait()?;
        let publisher = sessions[1].declare_publisher("bench");
        let publisher = publisher.congestion_control(CongestionControl::Block).wait()?;
        let begun = Instant::now();
        while !publisher.matching_status().wait()?.matching() && begun.elapsed() < patience {
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(Self { publisher, subscriber, _sessions: sessions })
    }

    pub fn put(&self, payload: &[u8]) -> Result<(), BridgeError> {
        Ok(self.publisher.put(payload).wait()?)
    }

    /// Whether a sample has come in time.
    pub fn take(&self, patience: Duration) -> Result<bool, BridgeError> {
        Ok(self.subscriber.recv_timeout(patience)?.is_some())
    }
}
