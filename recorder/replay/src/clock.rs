//! Publishes the recorded time for ROS 2 nodes that run with `use_sim_time`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawTopic, RawWriter, now_ns};
use tidewire_qos::policy::{History, Reliability};
use tidewire_qos::{Duration as Span, Qos};
use tidewire_text::duration::saturating_nanos;
use tidewire_types::ros::{CLOCK_TYPE, type_hash};

use crate::bridges::{Reach, create_writer};
use crate::error::ReplayError;
use crate::options::ReplayOptions;

/// Publishes the replay position as `rosgraph_msgs/msg/Clock`.
pub(crate) struct Clock {
    writer: Arc<RawWriter>,
    every: Duration,
    /// `None` in lockstep, where samples drive the clock.
    due: Option<Instant>,
    last: Option<i64>,
}

impl Clock {
    pub(crate) fn new(
        participant: &Participant,
        options: &ReplayOptions,
        hz: f64,
        reach: Reach,
    ) -> Result<Self, ReplayError> {
        // A late tick is useless, so the writer never blocks.
        let reliability = Reliability::Reliable { max_blocking_time: Span::ZERO };
        let mut qos = Qos { reliability, history: History::KeepLast(1), ..Qos::reliable() };
        let topic = &options.clock_topic;
        let raw = RawTopic::new(topic, CLOCK_TYPE, false);
        let ty = tidewire_types::registry().get(CLOCK_TYPE);
        if let Some(hash) =
            ty.as_deref().and_then(type_hash).filter(|_| participant.announces_data())
        {
            qos.set_ros_type_hash(&hash);
        }
        let local_point = (reach == Reach::Local).then_some("");
        let writer = create_writer(participant, &raw, ty.as_ref(), &qos, local_point);
        let writer =
            writer.map_err(|source| ReplayError::Writer { topic: topic.clone(), source })?;
        let every = Duration::try_from_secs_f64(1.0 / hz).unwrap_or(Duration::MAX);
        let due = (!options.lockstep).then(Instant::now);
        Ok(Self { writer: Arc::new(writer), every, due, last: None })
    }

    /// When the next tick is due.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Whether a tick must precede a sample of `time`, in lockstep.
    pub(crate) fn wants(&self, time: i64) -> bool {
        let every = saturating_nanos(self.every);
        self.last.is_none_or(|last| time < last || time.saturating_sub(last) >= every)
    }

    /// Publishes a recorded time, in ns since the Unix epoch.
    pub(crate) fn publish(&mut self, position: i64, now: Instant) {
        self.last = Some(position);
        if let Some(due) = &mut self.due {
            // Missed ticks are skipped.
            let next = due.checked_add(self.every).filter(|due| *due > now);
            *due = next.or_else(|| now.checked_add(self.every)).unwrap_or(now);
        }
        // A reader with a full queue gets the next tick.
        let _ = self.writer.write(&encoded(position), now_ns(), None);
    }

    pub(crate) fn writer(&self) -> Arc<RawWriter> {
        self.writer.clone()
    }
}

/// Seconds and nanoseconds, little-endian, as `builtin_interfaces/msg/Time` has them.
fn encoded(position: i64) -> [u8; 12] {
    let seconds = position.div_euclid(1_000_000_000).clamp(i32::MIN.into(), i32::MAX.into()) as i32;
    let nanos = position.rem_euclid(1_000_000_000) as u32;
    let mut payload = [0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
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
}
