//! The counters of a detector or a forecast node, which other threads read for its status.
//!
//! ```
//! use tidewire_detect::DetectStats;
//!
//! let stats = DetectStats::default();
//! for us in [90, 110, 100, 5_000] {
//!     stats.latency(us * 1_000);
//! }
//! let p50 = stats.snapshot().latency_p50_ns;
//! assert!((80_000..150_000).contains(&p50), "{p50}");
//! ```

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};

use serde::Serialize;

/// The shared counters of a node. [`StatsSnapshot`] and [`LiveSnapshot`] say what each one counts.
#[derive(Debug)]
pub struct DetectStats {
    pub(crate) samples: AtomicU64,
    pub(crate) undecodable: AtomicU64,
    pub(crate) invalid: AtomicU64,
    pub(crate) late: AtomicU64,
    pub(crate) windows: AtomicU64,
    pub(crate) opened: AtomicU64,
    pub(crate) closed: AtomicU64,
    pub(crate) unpublished: AtomicU64,
    pub(crate) lost: AtomicU64,
    pub(crate) damaged: AtomicU64,
    pub(crate) swapped: AtomicU64,
    pub(crate) unfit: AtomicU64,
    pub(crate) published: AtomicU64,
    pub(crate) incidents: AtomicU64,
    pub(crate) unpublished_incidents: AtomicU64,
    pub(crate) explanations: AtomicU64,
    pub(crate) unpublished_explanations: AtomicU64,
    pub(crate) withheld: AtomicU64,
    pub(crate) recovered: AtomicU64,
    pub(crate) unwatched: AtomicU64,
    pub(crate) unsaved: AtomicU64,
    pub(crate) inputs: AtomicU64,
    pub(crate) max_lag_ns: AtomicU64,
    /// Until this time on the host's clock a live detector is not behind.
    pub(crate) current_until: AtomicI64,
    latency_buckets: [AtomicU64; BUCKETS],
}

/// Latencies are counted in a logarithmic histogram that begins at 1 us.
const BUCKETS: usize = 128;
const BUCKETS_PER_DOUBLING: f64 = 4.0;

impl Default for DetectStats {
    fn default() -> Self {
        let zero = AtomicU64::default;
        Self {
            samples: zero(),
            undecodable: zero(),
            invalid: zero(),
            late: zero(),
            windows: zero(),
            opened: zero(),
            closed: zero(),
            unpublished: zero(),
            lost: zero(),
            damaged: zero(),
            swapped: zero(),
            unfit: zero(),
            published: zero(),
            incidents: zero(),
            unpublished_incidents: zero(),
            explanations: zero(),
            unpublished_explanations: zero(),
            withheld: zero(),
            recovered: zero(),
            unwatched: zero(),
            unsaved: zero(),
            inputs: zero(),
            max_lag_ns: zero(),
            current_until: AtomicI64::new(i64::MAX),
            latency_buckets: std::array::from_fn(|_| zero()),
        }
    }
}

/// The counters at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct StatsSnapshot {
    /// Samples taken.
    pub samples: u64,
    /// Samples whose payload is not of the model's type.
    pub undecodable: u64,
    /// Rows with absent, NaN or infinite values.
    pub invalid: u64,
    /// Rows that came after their watermark.
    pub late: u64,
    /// Windows scored.
    pub windows: u64,
    /// Events opened: anomalies found.
    pub opened: u64,
    pub closed: u64,
    /// Anomaly samples that the bus refused.
    pub unpublished: u64,
    /// Samples that were neither received nor read from the recording.
    pub lost: u64,
    /// Damaged parts of a recording that were left out.
    pub damaged: u64,
    /// Models that were reloaded.
    pub swapped: u64,
    /// Series that have drifted: most of their windows are unlike the training data.
    pub unfit: u64,
    /// Median time from a window's last sample to its score, ns; 0 before the first.
    pub latency_p50_ns: u64,
    /// The 99th percentile of it.
    pub latency_p99_ns: u64,
}

/// Further counters of a live detector, and its lag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LiveSnapshot {
    /// Readers of models and of topics without one.
    pub inputs: u64,
    /// Anomaly samples written.
    pub published: u64,
    /// Incident samples written, and refused by the bus.
    pub incidents: u64,
    pub unpublished_incidents: u64,
    /// Explanations of incidents written, and refused by the bus.
    pub explanations: u64,
    pub unpublished_explanations: u64,
    /// Anomalies not reported, since they are like an incident marked as normal.
    pub withheld: u64,
    /// Samples read from the recording.
    pub recovered: u64,
    /// Samples of series beyond the limit of fields.
    pub unwatched: u64,
    /// Failed writes of the state.
    pub unsaved: u64,
    /// For how long the oldest unprocessed sample may have waited, ns.
    pub lag_ns: u64,
    pub max_lag_ns: u64,
}

impl DetectStats {
    /// The live counters at `now` on the host's clock. The lag grows while the detector is held up.
    pub fn live(&self, now: i64) -> LiveSnapshot {
        let lag_ns = now.saturating_sub(self.current_until.load(Relaxed)).max(0) as u64;
        LiveSnapshot {
            published: self.published.load(Relaxed),
            incidents: self.incidents.load(Relaxed),
            unpublished_incidents: self.unpublished_incidents.load(Relaxed),
            explanations: self.explanations.load(Relaxed),
            unpublished_explanations: self.unpublished_explanations.load(Relaxed),
            withheld: self.withheld.load(Relaxed),
            recovered: self.recovered.load(Relaxed),
            unwatched: self.unwatched.load(Relaxed),
            unsaved: self.unsaved.load(Relaxed),
            inputs: self.inputs.load(Relaxed),
            lag_ns,
            max_lag_ns: self.max_lag_ns.load(Relaxed).max(lag_ns),
        }
    }

    /// Counts one latency in ns; below zero (a source's clock ahead of ours) counts as zero.
    pub fn latency(&self, ns: i64) {
        let us = (ns.max(0) as f64 / 1e3).max(1.0);
        let bucket = (us.log2() * BUCKETS_PER_DOUBLING) as usize;
        self.latency_buckets[bucket.min(BUCKETS - 1)].fetch_add(1, Relaxed);
    }

    pub fn snapshot(&self) -> StatsSnapshot {
        StatsSnapshot {
            samples: self.samples.load(Relaxed),
            undecodable: self.undecodable.load(Relaxed),
            invalid: self.invalid.load(Relaxed),
            late: self.late.load(Relaxed),
            windows: self.windows.load(Relaxed),
            opened: self.opened.load(Relaxed),
            closed: self.closed.load(Relaxed),
            unpublished: self.unpublished.load(Relaxed),
            lost: self.lost.load(Relaxed),
            damaged: self.damaged.load(Relaxed),
            swapped: self.swapped.load(Relaxed),
            unfit: self.unfit.load(Relaxed),
            latency_p50_ns: self.latency_quantile(0.5),
            latency_p99_ns: self.latency_quantile(0.99),
        }
    }

    /// The latency in ns that `share` of all are within, as the middle of its bucket. It is 0 if
    /// there are none.
    fn latency_quantile(&self, share: f64) -> u64 {
        let counts: Vec<u64> =
            self.latency_buckets.iter().map(|bucket| bucket.load(Relaxed)).collect();
        let total: u64 = counts.iter().sum();
        let rank = (total as f64 * share).ceil() as u64;
        if rank == 0 {
            return 0;
        }

        let mut counted = 0;
        for (bucket, count) in counts.iter().enumerate() {
            counted += count;
            if counted >= rank {
                let middle_us = 2f64.powf((bucket as f64 + 0.5) / BUCKETS_PER_DOUBLING);
                return (middle_us * 1e3) as u64;
            }
        }
        0
    }
}
