//! Publishes the recorded time for ROS 2 nodes that run with `use_sim_time`.
//!
//! Each message is a *tick*. Ticks normally follow the wall clock. In *lockstep*, where the replay
//! waits for its readers after every sample, they follow the recorded time of the samples instead.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawTopic, RawWriter, now_ns};
use tidewire_qos::Qos;
use tidewire_text::duration::saturating_nanos;
use tidewire_types::ros::{CLOCK_TYPE, type_hash};

use crate::bridges::{Reach, create_writer};
use crate::error::ReplayError;
use crate::offers::latest_without_blocking;
use crate::options::ReplayOptions;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// A century between ticks is as good as never, and can still be added to an `Instant`.
const MAX_PERIOD: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The encapsulation header of little-endian CDR.
const CDR_LE_HEADER: [u8; 4] = [0, 1, 0, 0];

/// Publishes the replay position as `rosgraph_msgs/msg/Clock`.
pub(crate) struct ClockPublisher {
    writer: Arc<RawWriter>,
    period: Duration,
    next_tick: Option<Instant>,
    /// The recorded time in the last tick.
    last_position: Option<i64>,
}

impl ClockPublisher {
    pub(crate) fn new(
        participant: &Participant,
        options: &ReplayOptions,
        hz: f64,
        reach: Reach,
    ) -> Result<Self, ReplayError> {
        // A late tick is useless, so the writer never blocks.
        let mut qos = latest_without_blocking(Qos::reliable());
        let ty = tidewire_types::registry().get(CLOCK_TYPE);
        if let Some(hash) = ty.as_deref().and_then(type_hash)
            && participant.announces_data()
        {
            qos.set_ros_type_hash(&hash);
        }

        let topic = RawTopic::new(&options.clock_topic, CLOCK_TYPE, false);
        let writer = create_writer(participant, &topic, ty.as_ref(), &qos, reach.local_point())
            .map_err(|source| ReplayError::Writer { topic: options.clock_topic.clone(), source })?;

        Ok(Self {
            writer: Arc::new(writer),
            period: Duration::try_from_secs_f64(1.0 / hz).unwrap_or(MAX_PERIOD).min(MAX_PERIOD),
            next_tick: if options.lockstep { None } else { Some(Instant::now()) },
            last_position: None,
        })
    }

    /// When the next tick is due, or `None` in lockstep.
    pub(crate) fn next_tick(&self) -> Option<Instant> {
        self.next_tick
    }

    pub(crate) fn is_lockstep(&self) -> bool {
        self.next_tick.is_none()
    }

    /// Whether a tick must precede a sample of `time` in lockstep: a period of recorded time has
    /// passed, or the replay has jumped back.
    pub(crate) fn needs_tick_before(&self, time: i64) -> bool {
        let Some(last) = self.last_position else { return true };
        time < last || time.saturating_sub(last) >= saturating_nanos(self.period)
    }

    /// Publishes a recorded time, in ns since the Unix epoch.
    pub(crate) fn publish(&mut self, position: i64, now: Instant) {
        self.last_position = Some(position);
        // The extra tick of a single step leaves the schedule as it is.
        if let Some(next_tick) = &mut self.next_tick
            && *next_tick <= now
        {
            let on_schedule = *next_tick + self.period;
            // Missed ticks are skipped.
            *next_tick = if on_schedule > now { on_schedule } else { now + self.period };
        }

        // A reader with a full queue gets the next tick.
        let _ = self.writer.write(&encoded(position), now_ns(), None);
    }

    pub(crate) fn writer(&self) -> Arc<RawWriter> {
        self.writer.clone()
    }
}

/// The payload of a tick: seconds and nanoseconds, as `builtin_interfaces/msg/Time` has them.
fn encoded(position: i64) -> [u8; 12] {
    let seconds = position.div_euclid(NANOS_PER_SECOND);
    let seconds = seconds.clamp(i32::MIN.into(), i32::MAX.into()) as i32;
    let nanos = position.rem_euclid(NANOS_PER_SECOND) as u32;

    let mut payload = [0; 12];
    payload[..4].copy_from_slice(&CDR_LE_HEADER);
    payload[4..8].copy_from_slice(&seconds.to_le_bytes());
    payload[8..].copy_from_slice(&nanos.to_le_bytes());
    payload
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_before_1970_have_nanoseconds_too() {
        assert_eq!(encoded(1_500_000_002)[4..], [1, 0, 0, 0, 2, 0x65, 0xcd, 0x1d]);
        assert_eq!(encoded(-1)[4..8], (-1i32).to_le_bytes());
        assert_eq!(encoded(-1)[8..], 999_999_999u32.to_le_bytes());
    }

    fn clock_at(hz: f64) -> ClockPublisher {
        let participant = Participant::builder()
            .domain(tidewire_bus::testing::free_domain())
            .name("replay")
            .transports(tidewire_bus::Transports { dds: false, shm: true })
            .build()
            .unwrap();
        ClockPublisher::new(&participant, &ReplayOptions::default(), hz, Reach::Bridged).unwrap()
    }

    #[test]
    fn the_ticks_of_single_steps_do_not_postpone_the_regular_ones() {
        let mut clock = clock_at(1.0);
        let start = clock.next_tick().unwrap();
        for position in 0..10 {
            clock.publish(position, start);
        }
        assert_eq!(clock.next_tick(), Some(start + Duration::from_secs(1)));
    }

    #[test]
    fn a_tiny_frequency_does_not_tick_at_every_poll() {
        let mut clock = clock_at(1e-30);
        let start = clock.next_tick().unwrap();
        clock.publish(0, start);
        assert!(clock.next_tick().unwrap() > start + Duration::from_secs(3600));
    }
}
