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
}

impl SimClock {
    pub fn new(participant: &Participant) -> Result<Self, BusError> {
        let qos = Qos { history: History::KeepAll, ..Qos::sensor_data() };
        let reader = participant.raw_reader(&RawTopic::new(ROS_CLOCK, CLOCK_TYPE, false), &qos)?;
        Ok(Self { reader, ticks: VecDeque::new() })
    }

    /// Takes the messages that have arrived.
    pub fn update(&mut self) {
        while let Ok(Some(sample)) = self.reader.take() {
            self.ticks
                .extend(clock_time(&sample.payload).map(|time| (sample.info.reception_time, time)));
        }
        self.ticks.drain(..self.ticks.len().saturating_sub(MAX_TICKS));
    }

    /// The simulated time at a time of this host; `None` before the first message.
    pub fn at(&self, time: i64) -> Option<i64> {
        let later = self.ticks.partition_point(|(received, _)| *received <= time);
        self.ticks.get(later.saturating_sub(1)).map(|(_, simulated)| *simulated)
    }
}
