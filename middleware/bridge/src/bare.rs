//! A zenoh publisher and subscriber on this host, joined by TCP, without bus or disk: the baseline
//! for benchmarks of bridges.

use std::time::{Duration, Instant};

use zenoh::Wait;
use zenoh::handlers::FifoChannelHandler;
use zenoh::pubsub::{Publisher, Subscriber};
use zenoh::qos::CongestionControl;
use zenoh::sample::Sample;

use crate::BridgeError;

const KEY: &str = "bench";
const MATCH_POLL: Duration = Duration::from_millis(10);

/// A publisher and a subscriber, each in a zenoh session of its own.
pub struct Pair {
    publisher: Publisher<'static>,
    subscriber: Subscriber<FifoChannelHandler<Sample>>,
    _sessions: [zenoh::Session; 2],
}

impl Pair {
    /// Connects the two over a loopback port. Returns when they have matched, or after `max_wait`.
    pub fn start(port: u16, max_wait: Duration) -> Result<Self, BridgeError> {
        let endpoint = format!("[\"tcp/127.0.0.1:{port}\"]");
        let listening = open_session(&endpoint, "[]")?;
        let connecting = open_session("[]", &endpoint)?;

        let subscriber = listening.declare_subscriber(KEY).wait()?;
        let publisher = connecting.declare_publisher(KEY);
        let publisher = publisher.congestion_control(CongestionControl::Block).wait()?;

        let begun = Instant::now();
        while !publisher.matching_status().wait()?.matching() && begun.elapsed() < max_wait {
            std::thread::sleep(MATCH_POLL);
        }
        Ok(Self { publisher, subscriber, _sessions: [listening, connecting] })
    }

    /// Publishes a sample, and blocks while the link is congested.
    pub fn put(&self, payload: &[u8]) -> Result<(), BridgeError> {
        Ok(self.publisher.put(payload).wait()?)
    }

    /// Takes one sample, and returns whether that has come in time.
    pub fn take(&self, max_wait: Duration) -> Result<bool, BridgeError> {
        Ok(self.subscriber.recv_timeout(max_wait)?.is_some())
    }
}

/// Both arguments are lists of endpoints in JSON.
fn open_session(listen: &str, connect: &str) -> zenoh::Result<zenoh::Session> {
    let mut config = zenoh::Config::default();
    config.insert_json5("scouting/multicast/enabled", "false")?;
    config.insert_json5("listen/endpoints", listen)?;
    config.insert_json5("connect/endpoints", connect)?;
    zenoh::open(config).wait()
}
