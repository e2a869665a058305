//! The simulated time of ROS 2, from `/clock`.

use std::collections::VecDeque;

use tidewire_bus::{BusError, Participant, RawReader, RawTopic};
use tidewire_qos::names::ROS_CLOCK;
use tidewire_qos::{History, Qos};
use tidewire_types::ros::{CLOCK_TYPE, clock_time};

/// At 1 kHz, this covers the time for which samples may wait.
const MAX_TICKS: usize = 16_384;

pub(crate) struct SimClock {
    reader: RawReader,
    /// When each message was received, and its time.
    ticks: VecDeque<(i64, i64)>,
    has_gone_back: bool,
}

impl SimClock {
    pub fn new(participant: &Participant) -> Result<Self, BusError> {
        let qos = Qos { history: History::KeepAll, ..Qos::sensor_data() };
        let reader = participant.raw_reader(&RawTopic::new(ROS_CLOCK, CLOCK_TYPE, false), &qos)?;
        Ok(Self { reader, ticks: VecDeque::new(), has_gone_back: false })
    }

    /// Takes the messages that have arrived.
    pub fn update(&mut self) {
        while let Ok(Some(sample)) = self.reader.take() {
            let Some(time) = clock_time(&sample.payload) else { continue };
            if !self.has_gone_back && self.ticks.back().is_some_and(|(_, last)| time < *last) {
                self.has_gone_back = true;
                tracing::warn!(
                    "the time on /clock went back, so replays and exports will interleave the runs: record each run of a \
                     simulation into its own directory"
                );
            }
            self.ticks.push_back((sample.info.reception_time, time));
        }
        self.ticks.drain(..self.ticks.len().saturating_sub(MAX_TICKS));
    }

    /// The simulated time at a time of this host; `None` before the first message.
    pub fn at(&self, time: i64) -> Option<i64> {
        let later = self.ticks.partition_point(|(received, _)| *received <= time);
        self.ticks.get(later.saturating_sub(1)).map(|(_, simulated)| *simulated)
    }
}
