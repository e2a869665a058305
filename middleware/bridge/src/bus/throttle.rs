//! A rate limit per writer and instance, which always delivers the latest sample in the end.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample};

type Instance = (Guid, KeyHash);

/// Lets one sample of each instance pass in each interval. Times are those of reception, in ns since 1970.
pub struct Throttle {
    interval: i64,
    /// The instances that have passed a sample in this interval, each with the latest that came since.
    resting: HashMap<Instance, Option<Sample>>,
    /// When their intervals end, in that order.
    ends: VecDeque<(i64, Instance)>,
    /// Samples that were replaced by a later one.
    pub left_out: u64,
}

impl Throttle {
    pub fn new(per_second: f64) -> Self {
        Self {
            interval: (1e9 / per_second) as i64,
            resting: HashMap::new(),
            ends: VecDeque::new(),
            left_out: 0,
        }
    }

    /// Takes a sample, and adds to `out` what is due by its time. A dispose or unregister always passes, after the last value.
    pub fn offer(&mut self, sample: Sample, out: &mut Vec<Sample>) {
        let now = sample.info.reception_time;
        let key = (sample.info.writer, sample.info.key);
        self.pass(now, out);
        match self.resting.get_mut(&key) {
            Some(latest) if sample.info.state == InstanceState::Alive => {
                // A copy: the payload may lie in memory that its writer needs back.
                let payload = Bytes::copy_from_slice(&sample.payload);
                self.left_out += u64::from(latest.replace(Sample { payload, ..sample }).is_some());
            }
            Some(latest) => out.extend(latest.take().into_iter().chain([sample])),
            None => {
                self.resting.insert(key, None);
                self.ends.push_back((now.saturating_add(self.interval), key));
                out.push(sample);
            }
        }
    }

    /// Adds to `out` what is due.
    pub fn pass(&mut self, now: i64, out: &mut Vec<Sample>) {
        // One that lies too far ahead is from before the clock was set back.
        let is_over = |end: i64| {
            end <= now || end.saturating_sub(now) > self.interval.saturating_add(1_000_000_000)
        };
        while let Some((end, key)) = self.ends.pop_front_if(|(end, _)| is_over(*end)) {
            let Some(latest) = self.resting.remove(&key).flatten() else { continue };
            out.push(latest);
            self.resting.insert(key, None);
            // Keeps the phase, unless the interval ended long ago.
            let from =
                if (0..self.interval).contains(&now.saturating_sub(end)) { end } else { now };
            self.ends.push_back((from.saturating_add(self.interval), key));
        }
    }

    /// Adds to `out` all that waits.
    pub fn end(&mut self, out: &mut Vec<Sample>) {
        out.extend(self.ends.drain(..).filter_map(|(_, key)| self.resting.remove(&key).flatten()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::sample;

    #[test]
    fn each_instance_keeps_its_rate_its_last_value_and_its_end() {
        let (mut throttle, mut out) = (Throttle::new(10.0), Vec::new());
        let at = |instance, ms: i64, state| {
            let mut sample = sample(instance, 4);
            (sample.info.reception_time, sample.info.state) = (ms * 1_000_000, state);
            sample
        };
        for ms in 0..350 {
            throttle.offer(at(1, ms, InstanceState::Alive), &mut out);
            match ms {
                20..=30 => throttle.offer(at(2, ms, InstanceState::Alive), &mut out),
                31 => throttle.offer(at(2, ms, InstanceState::Disposed), &mut out),
                _ => {}
            }
        }
        throttle.pass(400_000_000, &mut out);
        let times = |instance| {
            let own = out.iter().filter(|it| it.info.key.0[0] == instance);
            own.map(|it| it.info.reception_time / 1_000_000).collect::<Vec<_>>()
        };
        assert_eq!(times(1), [0, 99, 199, 299, 349]);
        assert_eq!(times(2), [20, 30, 31]);
        assert_eq!(throttle.left_out as usize + out.len(), 362);
    }
}
