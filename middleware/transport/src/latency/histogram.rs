//! A latency histogram of constant size and bounded relative error.
//!
//! Durations below 16 ns have a bucket each. From there on, each power of two is divided into 16
//! *sub-buckets* of equal width. A bucket stands for the duration in its middle.
//!
//! ```
//! use tidewire_transport::latency::Histogram;
//!
//! let mut latency = Histogram::default();
//! for us in 1..=1000 {
//!     latency.record(us * 1_000);
//! }
//! let p50 = latency.quantile(0.50).unwrap();
//! assert!((p50 - 500_000).abs() < 500_000 / 16, "{p50} ns");
//! assert_eq!(latency.max(), Some(1_000_000));
//! ```

use serde::{Deserialize, Serialize};

/// How many bits after a duration's leading one select its sub-bucket. With four, the middle of a
/// bucket is off by at most 1/32.
const SUB_BUCKET_BITS: u32 = 4;
const SUB_BUCKETS: usize = 1 << SUB_BUCKET_BITS;
/// The exact buckets, and the sub-buckets of each further power of two in a `u64`.
const BUCKETS: usize = SUB_BUCKETS + (u64::BITS - SUB_BUCKET_BITS) as usize * SUB_BUCKETS;

/// Counts durations in logarithmic buckets: constant memory, any range, mergeable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Sparse", into = "Sparse")]
pub struct Histogram {
    counts: Box<[u64; BUCKETS]>,
    count: u64,
    max: i64,
    negative: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { counts: Box::new([0; BUCKETS]), count: 0, max: 0, negative: 0 }
    }
}

impl Histogram {
    /// Counts one duration in ns. A negative one, of a sender whose clock is ahead, counts as zero.
    pub fn record(&mut self, ns: i64) {
        self.record_times(ns, 1);
    }

    /// Counts one duration in ns `times` times.
    pub fn record_times(&mut self, ns: i64, times: u64) {
        if times == 0 {
            return;
        }
        if ns < 0 {
            self.negative += times;
        }
        let ns = ns.max(0);
        self.counts[bucket_index(ns as u64)] += times;
        self.count += times;
        self.max = self.max.max(ns);
    }

    /// Durations counted.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The longest duration in ns. Unlike the quantiles, it is exact.
    pub fn max(&self) -> Option<i64> {
        (self.count > 0).then_some(self.max)
    }

    /// How many were negative: the two clocks disagree by more than the latency.
    pub fn negative(&self) -> u64 {
        self.negative
    }

    /// The duration in ns that the share `q` (0 to 1) does not exceed, within 1/32.
    pub fn quantile(&self, q: f64) -> Option<i64> {
        if self.count == 0 {
            return None;
        }
        let rank = ((q.clamp(0.0, 1.0) * self.count as f64).ceil() as u64).max(1);

        let mut cumulative = 0;
        for (index, count) in self.counts.iter().enumerate() {
            cumulative += count;
            if cumulative >= rank {
                // The middle of the highest bucket may exceed every recorded duration.
                return Some(bucket_middle(index).min(self.max));
            }
        }
        None
    }

    /// How many took longer than `ns`, within 1/16 of that time.
    pub fn above(&self, ns: i64) -> u64 {
        self.counts[bucket_index(ns.max(0) as u64) + 1..].iter().sum()
    }

    /// Adds what `other` counted.
    pub fn merge(&mut self, other: &Self) {
        for (mine, theirs) in self.counts.iter_mut().zip(other.counts.iter()) {
            *mine += theirs;
        }
        self.count += other.count;
        self.max = self.max.max(other.max);
        self.negative += other.negative;
    }

    /// The count, median, 99th percentile and maximum.
    pub fn summary(&self) -> Latency {
        Latency {
            count: self.count,
            p50_ns: self.quantile(0.50),
            p99_ns: self.quantile(0.99),
            max_ns: self.max(),
        }
    }
}

/// The serialised form of a [`Histogram`]: its non-empty buckets, each identified by a duration in
/// it.
#[derive(Serialize, Deserialize)]
struct Sparse {
    /// Pairs of a duration in ns and how often it occurred. A bucket may be listed repeatedly.
    counts: Vec<(i64, u32)>,
    max_ns: i64,
    #[serde(default)]
    negative: u64,
}

impl From<Histogram> for Sparse {
    fn from(histogram: Histogram) -> Self {
        let mut counts = Vec::new();
        for (index, mut left) in histogram.counts.iter().copied().enumerate() {
            // A count is written in parts of 32 bits, so that a reader's 64-bit sums cannot
            // overflow, whatever it is given.
            while left > 0 {
                let part = u32::try_from(left).unwrap_or(u32::MAX);
                counts.push((bucket_middle(index), part));
                left -= u64::from(part);
            }
        }
        Self { counts, max_ns: histogram.max, negative: histogram.negative }
    }
}

impl From<Sparse> for Histogram {
    fn from(sparse: Sparse) -> Self {
        let mut histogram = Self::default();
        for (ns, times) in sparse.counts {
            histogram.record_times(ns, times.into());
        }
        Self {
            max: sparse.max_ns.max(0),
            negative: sparse.negative.min(histogram.count),
            ..histogram
        }
    }
}

/// Quantiles of a [`Histogram`], in ns; `None` before the first sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Latency {
    /// Samples counted.
    pub count: u64,
    /// Median.
    pub p50_ns: Option<i64>,
    /// 99th percentile.
    pub p99_ns: Option<i64>,
    /// Longest.
    pub max_ns: Option<i64>,
}

/// The index of the bucket that counts `ns`.
fn bucket_index(ns: u64) -> usize {
    if ns < SUB_BUCKETS as u64 {
        return ns as usize;
    }
    let exponent = ns.ilog2();
    let sub_bucket = (ns >> (exponent - SUB_BUCKET_BITS)) as usize & (SUB_BUCKETS - 1);
    SUB_BUCKETS + (exponent - SUB_BUCKET_BITS) as usize * SUB_BUCKETS + sub_bucket
}

/// The duration in ns that a bucket stands for.
fn bucket_middle(index: usize) -> i64 {
    if index < SUB_BUCKETS {
        return index as i64;
    }
    let shift = (index - SUB_BUCKETS) / SUB_BUCKETS;
    let sub_bucket = (index - SUB_BUCKETS) % SUB_BUCKETS;
    let low = ((SUB_BUCKETS + sub_bucket) as u128) << shift;
    let width = 1u128 << shift;
    i64::try_from(low + width / 2).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_cover_everything_in_order() {
        let mut last = 0;
        for value in (0..64).map(|e| 1u64 << e).chain([0, 15, 16, 17, u64::MAX]) {
            assert!(bucket_index(value) < BUCKETS);
        }
        for value in 0..100_000u64 {
            assert!(bucket_index(value) >= last);
            last = bucket_index(value);
            let error = (bucket_middle(last) - value as i64).unsigned_abs();
            assert!(error <= value / 16 + 1, "{value} is read as {}", bucket_middle(last));
        }
    }

    #[test]
    fn merging_is_counting_together() {
        let (mut a, mut b, mut both) =
            (Histogram::default(), Histogram::default(), Histogram::default());
        for ns in 0..1000 {
            if ns % 3 == 0 { &mut a } else { &mut b }.record(ns * ns);
            both.record(ns * ns);
        }
        a.merge(&b);
        assert_eq!(a.summary(), both.summary());
    }

    #[test]
    fn it_is_the_same_after_it_was_written_and_read() {
        let mut histogram = Histogram::default();
        (-3..2000).for_each(|ns| histogram.record(ns * ns * ns));
        histogram.record_times(i64::MAX, 1 << 33);
        assert_eq!(Histogram::from(Sparse::from(histogram.clone())), histogram);
        assert_eq!((histogram.above(9_000_000_000), histogram.above(i64::MAX)), (1 << 33, 0));
    }

    #[test]
    fn a_clock_ahead_is_reported() {
        let mut latency = Histogram::default();
        latency.record(-5);
        assert_eq!((latency.negative(), latency.max()), (1, Some(0)));
        assert_eq!(Histogram::default().quantile(0.5), None);
    }
}
