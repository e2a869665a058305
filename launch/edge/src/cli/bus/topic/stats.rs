//! The statistics behind `topic hz`, `bw` and `delay`: count, size, delay and jitter of samples.
//!
//! All times are in ns. The *delay* of a sample lasts from its source time to its reception.

use std::collections::VecDeque;

use tidewire_capture::latency::Histogram;
use tidewire_idl::Sample;

/// What is kept of one sample.
#[derive(Clone, Copy, Debug)]
struct Observation {
    received: i64,
    delay: i64,
    bytes: u64,
}

/// Statistics of all samples, or of a sliding window.
#[derive(Debug, Default)]
pub struct TopicStats {
    window: Option<usize>,
    /// The samples in the window. It stays empty without one.
    recent: VecDeque<Observation>,
    overall: SampleSummary,
}

impl TopicStats {
    /// Keeps statistics of the last `window` samples, or of all if that is `None`.
    pub fn new(window: Option<usize>) -> Self {
        Self { window, ..Self::default() }
    }

    pub fn add(&mut self, sample: &Sample) {
        let observation = Observation {
            received: sample.info.reception_time,
            delay: sample.info.reception_time.saturating_sub(sample.info.source_time),
            bytes: sample.payload.len() as u64,
        };
        self.overall.add(observation);
        if let Some(window) = self.window {
            if self.recent.len() == window {
                self.recent.pop_front();
            }
            self.recent.push_back(observation);
        }
    }

    /// Samples so far, also those before the window.
    pub fn total(&self) -> u64 {
        self.overall.samples
    }

    /// The statistics of the window if there is one, or else of all samples.
    pub fn summary(&self) -> SampleSummary {
        match self.window {
            None => self.overall.clone(),
            Some(_) => {
                let mut summary = SampleSummary::default();
                for observation in &self.recent {
                    summary.add(*observation);
                }
                summary
            }
        }
    }
}

/// Statistics of a set of samples.
#[derive(Clone, Debug, Default)]
pub struct SampleSummary {
    pub samples: u64,
    pub bytes: u64,
    /// Payload sizes, encapsulation header included.
    pub size: Histogram,
    pub smallest: u64,
    pub delay: SignedHistogram,
    /// The times between two successive receptions.
    pub gap: Histogram,
    first_received: i64,
    first_bytes: u64,
    last_received: i64,
}

impl SampleSummary {
    fn add(&mut self, observation: Observation) {
        if self.samples == 0 {
            self.first_received = observation.received;
            self.first_bytes = observation.bytes;
            self.smallest = observation.bytes;
        } else {
            self.gap.record(observation.received.saturating_sub(self.last_received));
        }
        self.last_received = observation.received;
        self.samples += 1;
        self.bytes += observation.bytes;
        self.smallest = self.smallest.min(observation.bytes);
        self.size.record(observation.bytes as i64);
        self.delay.record(observation.delay);
    }

    /// Samples and bytes per second until `now` (ns): the first sample only starts the clock.
    pub fn rates(&self, now: i64) -> (f64, f64) {
        if self.samples < 2 {
            return (0.0, 0.0);
        }
        let seconds = now.saturating_sub(self.first_received).max(1) as f64 / 1e9;
        let bytes = (self.bytes - self.first_bytes) as f64;
        ((self.samples - 1) as f64 / seconds, bytes / seconds)
    }

    pub fn mean_size(&self) -> f64 {
        self.bytes as f64 / self.samples.max(1) as f64
    }
}

/// A histogram of durations that may be negative, because their ends are read from two clocks.
#[derive(Clone, Debug, Default)]
pub struct SignedHistogram {
    non_negative: Histogram,
    /// The absolute values of the negative durations.
    negative: Histogram,
    sum: i128,
    min: i64,
    max: i64,
}

impl SignedHistogram {
    pub fn record(&mut self, ns: i64) {
        let is_first = self.count() == 0;
        self.min = if is_first { ns } else { self.min.min(ns) };
        self.max = if is_first { ns } else { self.max.max(ns) };
        self.sum += i128::from(ns);
        if ns < 0 {
            self.negative.record(ns.saturating_neg());
        } else {
            self.non_negative.record(ns);
        }
    }

    pub fn count(&self) -> u64 {
        self.non_negative.count() + self.negative.count()
    }

    /// How many were negative.
    pub fn negative(&self) -> u64 {
        self.negative.count()
    }

    /// The minimum, in ns.
    pub fn min(&self) -> Option<i64> {
        (self.count() > 0).then_some(self.min)
    }

    /// The mean, in ns.
    pub fn mean(&self) -> Option<i64> {
        let mean = self.sum.checked_div(i128::from(self.count()))?;
        i64::try_from(mean).ok()
    }

    /// The maximum, in ns.
    pub fn max(&self) -> Option<i64> {
        (self.count() > 0).then_some(self.max)
    }

    /// The duration in ns that the share `q` (0 to 1) does not exceed, within 1/32.
    pub fn quantile(&self, q: f64) -> Option<i64> {
        let count = self.count();
        if count == 0 {
            return None;
        }

        // The rank, from 1, is translated into a quantile of the half in which it lies.
        let rank = ((q.clamp(0.0, 1.0) * count as f64).ceil() as u64).max(1);
        let negatives = self.negative.count();
        let estimate = if rank > negatives {
            self.non_negative
                .quantile((rank - negatives) as f64 / self.non_negative.count() as f64)?
        } else {
            // The lowest rank has the largest absolute value.
            -self.negative.quantile((negatives - rank + 1) as f64 / negatives as f64)?
        };
        Some(estimate.clamp(self.min, self.max))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidewire_idl::{Guid, InstanceState, KeyHash, SampleInfo};

    use super::*;

    fn sample(received: i64, delay: i64, bytes: usize) -> Sample {
        let info = SampleInfo {
            source_time: received - delay,
            reception_time: received,
            writer: Guid::default(),
            sequence: 1,
            key: KeyHash::default(),
            state: InstanceState::Alive,
            point: "p".into(),
        };
        Sample { info, payload: Bytes::from(vec![0; bytes]) }
    }

    #[test]
    fn rates_are_over_the_time_since_the_first_sample() {
        let mut stats = TopicStats::new(None);
        (0..=10).for_each(|i| stats.add(&sample(i * 100_000_000, 5_000, 100)));
        let summary = stats.summary();
        assert_eq!(summary.rates(1_000_000_000), (10.0, 1000.0));
        assert_eq!(summary.rates(2_000_000_000), (5.0, 500.0), "the writer has stopped");
        assert_eq!((summary.samples, summary.smallest, summary.mean_size()), (11, 100, 100.0));
        assert_eq!(TopicStats::new(None).summary().rates(5), (0.0, 0.0));
    }

    #[test]
    fn a_window_forgets_what_was_before() {
        let mut stats = TopicStats::new(Some(3));
        (0..10).for_each(|i| stats.add(&sample(i * 1_000_000_000, 0, 10)));
        (10..13).for_each(|i| stats.add(&sample(10_000_000_000 + i * 100_000_000, 0, 50)));
        let summary = stats.summary();
        assert_eq!((stats.total(), summary.samples, summary.bytes), (13, 3, 150));
        assert_eq!(summary.rates(11_200_000_000), (10.0, 500.0));
        assert_eq!(summary.size.max(), Some(50));
    }

    #[test]
    fn negative_delays_are_in_order() {
        let mut delays = SignedHistogram::default();
        (-50..50).for_each(|ms| delays.record(ms * 1_000_000));
        let near = |q, ms: i64| {
            let got = delays.quantile(q).unwrap();
            assert!((got - ms * 1_000_000).abs() <= 2_000_000, "{q}: {got}");
        };
        near(0.01, -50);
        near(0.25, -26);
        near(0.75, 24);
        near(1.0, 49);
        assert_eq!(delays.negative(), 50);
        assert_eq!((delays.min(), delays.max()), (Some(-50_000_000), Some(49_000_000)));
        assert_eq!((delays.mean(), SignedHistogram::default().mean()), (Some(-500_000), None));
        assert_eq!(SignedHistogram::default().quantile(0.5), None);
    }
}
