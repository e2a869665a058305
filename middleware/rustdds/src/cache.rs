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

/// The cache is grown to this many times the last backlog, since the next one may be larger.
const BURST_HEADROOM: usize = 4;

/// The limits of a cache after the receive thread has fallen that far behind.
pub(crate) const BURST_BYTES: usize = 128 << 20;
const BURST_SAMPLES: usize = 1 << 16;

/// What a sample takes beside its payload.
pub(crate) const SAMPLE_OVERHEAD_BYTES: usize = 256;

/// The capacity of a topic's cache in samples, and the statistics that determine it.
#[derive(Debug)]
pub(crate) struct CacheSize {
    capacity: i32,
    seen_samples: usize,
    largest_payload: usize,
}

impl CacheSize {
    /// The first capacity for a topic, from the size of its payloads if that is known.
    pub fn new(payload_bytes: Option<usize>) -> Self {
        let capacity = payload_bytes.map_or(DEFAULT_SAMPLES, ordinary_capacity);
        Self { capacity, seen_samples: 0, largest_payload: 0 }
    }

    pub fn capacity(&self) -> i32 {
        self.capacity
    }

    /// Notes that a `backlog` of samples was taken from the cache at once. Returns the new capacity
    /// if the cache must grow.
    pub fn note_batch(&mut self, backlog: usize, largest_payload: usize) -> Option<i32> {
        self.seen_samples = self.seen_samples.saturating_add(backlog);
        self.largest_payload = self.largest_payload.max(largest_payload);

        let wanted = self.steady_capacity().max(self.burst_capacity(backlog));
        if wanted <= self.capacity {
            return None;
        }
        self.capacity = wanted;
        Some(wanted)
    }

    /// The capacity that the samples so far justify. A few small ones say little about the size of
    /// the next, and the cache cannot shrink again.
    fn steady_capacity(&self) -> i32 {
        // The count is rounded down to a power of two, so that the cache grows in few steps. Each
        // takes a participant-wide lock.
        let justified = match self.seen_samples.min(MAX_SAMPLES).checked_ilog2() {
            Some(log) => SLOTS_PER_SEEN_SAMPLE << log,
            None => 0,
        };
        ordinary_capacity(2 * self.largest_payload).min(justified as i32)
    }

    fn burst_capacity(&self, backlog: usize) -> i32 {
        let limit = (BURST_BYTES / footprint(self.largest_payload)).min(BURST_SAMPLES);
        (BURST_HEADROOM * backlog).min(limit) as i32
    }
}

/// How many samples of this size fit the limits that hold outside bursts.
fn ordinary_capacity(payload_bytes: usize) -> i32 {
    (MAX_BYTES / footprint(payload_bytes)).min(MAX_SAMPLES) as i32
}

/// What a sample of at most `payload` bytes can take in the cache.
fn footprint(payload: usize) -> usize {
    payload.min(MAX_DATAGRAM_BYTES) + SAMPLE_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_samples_get_a_smaller_cache() {
        let cache_size = |payload| CacheSize::new(Some(payload)).capacity();
        assert_eq!(
            [cache_size(16), cache_size(4096), cache_size(1 << 20), cache_size(1 << 30)],
            [8192, 3855, 255, 255]
        );
    }

    #[test]
    fn a_small_first_sample_says_nothing_of_the_next() {
        let mut cache_size = CacheSize::new(None);
        assert_eq!(cache_size.note_batch(1, 4), None);
        assert_eq!(cache_size.note_batch(31, 4), None);
        assert_eq!(cache_size.note_batch(200, 1 << 20), None);
        assert_eq!(cache_size.note_batch(200, 4), None, "there are large ones");
        assert_eq!(cache_size.capacity(), DEFAULT_SAMPLES);
    }

    #[test]
    fn many_small_samples_get_a_larger_one() {
        let mut cache_size = CacheSize::new(None);
        assert_eq!(cache_size.note_batch(63, 64), None);
        assert_eq!(cache_size.note_batch(1, 64), Some(2048));
        assert_eq!(cache_size.note_batch(63, 64), None);
        assert_eq!(cache_size.note_batch(129, 64), Some(8192));
        assert_eq!(cache_size.note_batch(1, 64), None);
        assert_eq!(cache_size.note_batch(1, 12_000), None, "it does not shrink");
    }

    #[test]
    fn a_cache_grows_with_what_waits_in_it_up_to_a_limit() {
        let mut cache_size = CacheSize::new(Some(64));
        assert_eq!(cache_size.note_batch(2000, 64), None);
        assert_eq!(cache_size.note_batch(4000, 64), Some(16_000));
        assert_eq!(cache_size.note_batch(100_000, 64), Some(1 << 16));
        let mut cache_size = CacheSize::new(Some(1 << 20));
        assert_eq!(cache_size.note_batch(60, 1 << 20), None);
        assert_eq!(cache_size.note_batch(100, 1 << 20), Some(400));
        assert_eq!(cache_size.note_batch(1000, 1 << 20), Some(2040));
    }
}
