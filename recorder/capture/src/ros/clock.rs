//! The simulated time of ROS 2, which a recorder with `use_sim_time` stores as reception time.
//!
//! A simulator publishes its time on `/clock`; each message is a *tick*. A sample may be recorded
//! long after it arrived, so the recent ticks are kept, and it gets the one that was current then.

use std::collections::VecDeque;

use tidewire_bus::{BusError, Participant, RawReader, RawTopic};
use tidewire_qos::names::ROS_CLOCK;
use tidewire_qos::{History, Qos};
use tidewire_types::ros::{CLOCK_TYPE, clock_time};

/// At 1 kHz, this covers the time for which samples may wait.
const MAX_TICKS: usize = 16_384;

struct ClockTick {
    /// When the message arrived by this host's clock, in ns since the Unix epoch.
    received: i64,
    simulated: i64,
}

pub(crate) struct SimClock {
    reader: RawReader,
    /// The recent ticks, in the order of their arrival.
    ticks: VecDeque<ClockTick>,
    has_warned: bool,
}

impl SimClock {
    pub fn new(participant: &Participant) -> Result<Self, BusError> {
        let qos = Qos { history: History::KeepAll, ..Qos::sensor_data() };
        let reader = participant.raw_reader(&RawTopic::new(ROS_CLOCK, CLOCK_TYPE, false), &qos)?;
        Ok(Self { reader, ticks: VecDeque::new(), has_warned: false })
    }

    /// Takes the messages that have arrived.
    pub fn update(&mut self) {
        while let Ok(Some(sample)) = self.reader.take() {
            let Some(simulated) = clock_time(&sample.payload) else { continue };
            let has_gone_back = self.ticks.back().is_some_and(|last| simulated < last.simulated);
            if has_gone_back && !self.has_warned {
                self.has_warned = true;
                tracing::warn!(
                    "the time on /clock went back, so replays and exports will interleave the runs: record each run of a \
                     simulation into its own directory"
                );
            }
            self.ticks.push_back(ClockTick { received: sample.info.reception_time, simulated });
        }

        let excess = self.ticks.len().saturating_sub(MAX_TICKS);
        self.ticks.drain(..excess);
    }

    pub fn has_news(&self) -> bool {
        self.reader.has_pending_samples()
    }

    pub fn has_started(&self) -> bool {
        !self.ticks.is_empty()
    }

    /// The simulated time at a time of this host, or `None` if there has been no tick yet. A time
    /// before all ticks gets the oldest one.
    pub fn time_at(&self, host_time: i64) -> Option<i64> {
        let ticks_by_then = self.ticks.partition_point(|tick| tick.received <= host_time);
        let current = self.ticks.get(ticks_by_then.saturating_sub(1))?;
        Some(current.simulated)
    }
}
