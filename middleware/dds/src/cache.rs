//! Sizes RustDDS's receive cache of a topic.
//!
//! RustDDS keeps received samples even after they are taken, and evicts the oldest once the cache
//! is full. So the cache is memory that is never released, and also the buffer until the receive
//! thread runs: a sample evicted before then is lost, even if acknowledged. There is one cache per
//! topic and participant. It can grow, but never shrinks. Of a fragmented sample it holds only a
//! placeholder ([`crate::fragments`]).

/// The limits of a cache, except in bursts.
const MAX_BYTES: usize = 16 << 20;
pub(crate) const MAX_SAMPLES: usize = 8192;

/// Larger samples are always fragmented.
const MAX_DATAGRAM_BYTES: usize = 64 << 10;

/// The capacity while the sample size is unknown: four times our writers' send window.
const DEFAULT_SAMPLES: i32 = 1024;

/// Each received sample justifies this many slots, of at most twice the largest size.
const SLOTS_PER_SEEN_SAMPLE: usize = 32;

/// The limits of a cache after the receive thread has fallen that far behind.
pub(crate) const BURST_BYTES: usize = 128 << 20;
const BURST_SAMPLES: usize = 1 << 16;

/// What a sample takes beside its payload.
pub(crate) const OVERHEAD: usize = 256;

/// The capacity of a topic's cache in samples, and the statistics that determine it.
#[derive(Debug)]
pub(crate) struct CacheSize {
    samples: i32,
    seen: usize,
    /// Bytes of the largest payload that came.
    largest: usize,
}

impl CacheSize {
    /// For payloads of `payload` bytes, if that is known.
    pub fn new(payload: Option<usize>) -> Self {
        Self { samples: payload.map_or(DEFAULT_SAMPLES, ordinary), seen: 0, largest: 0 }
    }

    pub fn samples(&self) -> i32 {
        self.samples
    }

    /// Records a batch of `waited` samples, the largest of `largest` bytes. Returns the new capacity if it must grow.
    pub fn grown(&mut self, waited: usize, largest: usize) -> Option<i32> {
        self.seen = self.seen.saturating_add(waited);
        self.largest = self.largest.max(largest);
        // Grow in few steps, because each takes a participant-wide lock.
        let justified = self
            .seen
            .min(MAX_SAMPLES)
            .checked_ilog2()
            .map_or(0, |log| SLOTS_PER_SEEN_SAMPLE << log);
        let usual = ordinary(2 * self.largest).min(justified as i32);
        // Next time there may be four times as many.
        let burst_limit = (BURST_BYTES / footprint(self.largest)).min(BURST_SAMPLES);
        let wanted = usual.max((4 * waited).min(burst_limit) as i32);
        if wanted <= self.samples {
            return None;
        }
        self.samples = wanted;
        Some(wanted)
    }
}

fn ordinary(payload: usize) -> i32 {
    (MAX_BYTES / footprint(payload)).min(MAX_SAMPLES) as i32
}

/// What a sample of at most `payload` bytes can take in the cache.
fn footprint(payload: usize) -> usize {
    payload.min(MAX_DATAGRAM_BYTES) + OVERHEAD
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_samples_get_a_smaller_cache() {
        let cache_size = |payload| CacheSize::new(Some(payload)).samples();
        assert_eq!(
            [cache_size(16), cache_size(4096), cache_size(1 << 20), cache_size(1 << 30)],
            [8192, 3855, 255, 255]
        );
    }

    #[test]
    fn a_small_first_sample_says_nothing_of_the_next() {
        let mut cache_size = CacheSize::new(None);
        assert_eq!(cache_size.grown(1, 4), None);
        assert_eq!(cache_size.grown(31, 4), None);
        assert_eq!(cache_size.grown(200, 1 << 20), None);
        assert_eq!(cache_size.grown(200, 4), None, "there are large ones");
        assert_eq!(cache_size.samples(), DEFAULT_SAMPLES);
    }

    #[test]
    fn many_small_samples_get_a_larger_one() {
        let mut cache_size = CacheSize::new(None);
        assert_eq!(cache_size.grown(63, 64), None);
        assert_eq!(cache_size.grown(1, 64), Some(2048));
        assert_eq!(cache_size.grown(63, 64), None);
        assert_eq!(cache_size.grown(129, 64), Some(8192));
        assert_eq!(cache_size.grown(1, 64), None);
        assert_eq!(cache_size.grown(1, 12_000), None, "it does not shrink");
    }

    #[test]
    fn a_cache_grows_with_what_waits_in_it_up_to_a_limit() {
        let mut cache_size = CacheSize::new(Some(64));
        assert_eq!(cache_size.grown(2000, 64), None);
        assert_eq!(cache_size.grown(4000, 64), Some(16_000));
        assert_eq!(cache_size.grown(100_000, 64), Some(1 << 16));
        let mut cache_size = CacheSize::new(Some(1 << 20));
        assert_eq!(cache_size.grown(60, 1 << 20), None);
        assert_eq!(cache_size.grown(100, 1 << 20), Some(400));
        assert_eq!(cache_size.grown(1000, 1 << 20), Some(2040));
    }
}
