//! A rate limit per writer and instance, which always delivers the latest sample in the end.
//!
//! A sample that passes makes its instance *rest* for an interval. Samples that come meanwhile
//! replace each other, and the last one passes when the interval ends.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample};

/// An interval that ends this much later than it could is from before the clock was set back.
const CLOCK_STEP_NS: i64 = 1_000_000_000;

type WriterInstance = (Guid, KeyHash);

/// Lets one sample of each instance pass in each interval. Times are those of reception, in ns
/// since 1970.
pub struct Throttle {
    interval: i64,
    /// The instances that have passed a sample in this interval, each with the latest that came
    /// since.
    resting: HashMap<WriterInstance, Option<Sample>>,
    /// When their intervals end, in that order.
    ends: VecDeque<(i64, WriterInstance)>,
    /// Samples that were replaced by a later one.
    pub replaced: u64,
}

impl Throttle {
    pub fn new(per_second: f64) -> Self {
        Self {
            interval: (1e9 / per_second) as i64,
            resting: HashMap::new(),
            ends: VecDeque::new(),
            replaced: 0,
        }
    }

    /// Takes a sample, and adds to `out` what is due by its time. A dispose or unregister always
    /// passes, after the last value.
    pub fn offer(&mut self, sample: Sample, out: &mut Vec<Sample>) {
        let now = sample.info.reception_time;
        let key = (sample.info.writer, sample.info.key);
        self.release_due(now, out);

        match self.resting.get_mut(&key) {
            Some(latest) if sample.info.state == InstanceState::Alive => {
                // The payload is copied, since it may lie in memory that its writer needs back.
                let payload = Bytes::copy_from_slice(&sample.payload);
                if latest.is_some() {
                    self.replaced += 1;
                }
                *latest = Some(Sample { payload, ..sample });
            }
            Some(latest) => {
                out.extend(latest.take());
                out.push(sample);
            }
            None => {
                self.resting.insert(key, None);
                self.ends.push_back((now.saturating_add(self.interval), key));
                out.push(sample);
            }
        }
    }

    /// Whether the interval of some instance is running.
    pub fn is_resting(&self) -> bool {
        !self.ends.is_empty()
    }

    /// Adds to `out` what is due.
    pub fn release_due(&mut self, now: i64, out: &mut Vec<Sample>) {
        let max_ahead = self.interval.saturating_add(CLOCK_STEP_NS);
        let is_over = |end: i64| end <= now || end.saturating_sub(now) > max_ahead;
        while let Some((end, key)) = self.ends.pop_front_if(|(end, _)| is_over(*end)) {
            // An instance that has had no further sample stops resting.
            let Some(latest) = self.resting.remove(&key).flatten() else { continue };
            out.push(latest);
            self.resting.insert(key, None);

            // The next interval keeps the phase, unless this one ended long ago.
            let is_on_time = (0..self.interval).contains(&now.saturating_sub(end));
            let start = if is_on_time { end } else { now };
            self.ends.push_back((start.saturating_add(self.interval), key));
        }
    }

    /// Adds to `out` all that waits.
    pub fn release_all(&mut self, out: &mut Vec<Sample>) {
        for (_, key) in self.ends.drain(..) {
            let latest = self.resting.remove(&key).flatten();
            out.extend(latest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::sample;

    #[test]
    fn each_instance_keeps_its_rate_its_last_value_and_its_end() {
        let mut throttle = Throttle::new(10.0);
        let mut out = Vec::new();
        let sample_at = |instance, ms: i64, state| {
            let mut sample = sample(instance, 4);
            sample.info.reception_time = ms * 1_000_000;
            sample.info.state = state;
            sample
        };
        for ms in 0..350 {
            throttle.offer(sample_at(1, ms, InstanceState::Alive), &mut out);
            match ms {
                20..=30 => throttle.offer(sample_at(2, ms, InstanceState::Alive), &mut out),
                31 => throttle.offer(sample_at(2, ms, InstanceState::Disposed), &mut out),
                _ => {}
            }
        }
        throttle.release_due(400_000_000, &mut out);
        let times = |instance| {
            let passed = out.iter().filter(|sample| sample.info.key.0[0] == instance);
            passed.map(|sample| sample.info.reception_time / 1_000_000).collect::<Vec<_>>()
        };
        assert_eq!(times(1), [0, 99, 199, 299, 349]);
        assert_eq!(times(2), [20, 30, 31]);
        assert_eq!(throttle.replaced as usize + out.len(), 362);
    }
}
