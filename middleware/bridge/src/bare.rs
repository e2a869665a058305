//! A zenoh publisher and subscriber on this host, joined by TCP, without bus or disk: the baseline for benchmarks of bridges.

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
    /// Returns when they have matched over a loopback port, or after `max_wait`.
    pub fn start(port: u16, max_wait: Duration) -> Result<Self, BridgeError> {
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
        while !publisher.matching_status().wait()?.matching() && begun.elapsed() < max_wait {
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(Self { publisher, subscriber, _sessions: sessions })
    }

    pub fn put(&self, payload: &[u8]) -> Result<(), BridgeError> {
        Ok(self.publisher.put(payload).wait()?)
    }

    /// Whether a sample has come in time.
    pub fn take(&self, max_wait: Duration) -> Result<bool, BridgeError> {
        Ok(self.subscriber.recv_timeout(max_wait)?.is_some())
    }
}
