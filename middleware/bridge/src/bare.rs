//! A publisher and a subscriber of zenoh, joined by TCP: no bus at either end, and no disk.

use std::time::{Duration, Instant};

use zenoh::Wait;
use zenoh::handlers::FifoChannelHandler;
use zenoh::pubsub::{Publisher, Subscriber};
use zenoh::qos::CongestionControl;
use zenoh::sample::Sample;

use super::{BENCH, PATIENCE, Way, free_port};
use crate::BenchError;

pub struct Zenoh {
    publisher: Publisher<'static>,
    subscriber: Subscriber<FifoChannelHandler<Sample>>,
    _sessions: [zenoh::Session; 2],
}

impl Zenoh {
    pub fn start() -> Result<Self, BenchError> {
        let endpoint = format!("[\"tcp/127.0.0.1:{}\"]", free_port()?);
        let open = |listen: &str, connect: &str| {
            let mut config = zenoh::Config::default();
            config.insert_json5("scouting/multicast/enabled", "false")?;
            config.insert_json5("listen/endpoints", listen)?;
            config.insert_json5("connect/endpoints", connect)?;
            zenoh::open(config).wait()
        };
        let start = || -> zenoh::Result<Self> {
            let sessions = [open(&endpoint, "[]")?, open("[]", &endpoint)?];
            let subscriber = sessions[0].declare_subscriber("bench").wait()?;
            let publisher = sessions[1]
                .declare_publisher("bench")
                .congestion_control(CongestionControl::Block)
                .wait()?;
            let begun = Instant::now();
            while !publisher.matching_status().wait()?.matching() && begun.elapsed() < PATIENCE {
                std::thread::sleep(Duration::from_millis(10));
            }
            Ok(Self { publisher, subscriber, _sessions: sessions })
        };
        start().map_err(|error| BenchError::of(BENCH)(&error))
    }
}

impl Way for Zenoh {
    fn send(&self, payload: &[u8]) -> Result<(), BenchError> {
        self.publisher.put(payload).wait().map_err(|error| BenchError::of(BENCH)(&error))
    }

    fn receive(&self) -> Result<(), BenchError> {
        let fail = BenchError::of(BENCH);
        let sample = self.subscriber.recv_timeout(PATIENCE).map_err(|error| fail(&error))?;
        sample.map(drop).ok_or_else(|| fail(&"zenoh has lost a sample"))
    }
}
