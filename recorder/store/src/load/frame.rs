//! A compressed piece of a bulk load's source, such as a chunk of an MCAP file.
//!
//! If the payloads of one series make up most of it, the load stores the compressed bytes as they
//! are. That saves compressing them again.

use std::ops::Range;

use bytes::Bytes;

use crate::samples::block::by_instance::mixes_instances;
use crate::samples::{BLOCK_PERIOD_NS, FramedSample, MAX_BLOCK_SAMPLES, Plan};

/// Reading one sample decompresses its whole frame, so a larger frame is kept only if it has a
/// single sample.
const MAX_FRAME_BYTES: usize = 16 << 20;

#[derive(Clone, Debug)]
pub struct SourceFrame {
    /// One or more zstd frames.
    pub packed: Bytes,
    /// What `packed` decompresses to.
    pub plain: Bytes,
}

impl SourceFrame {
    /// The position of a payload in `plain`, if its address shows that it is a slice of that.
    #[inline]
    pub fn locate(&self, payload: &Bytes) -> Option<Range<u32>> {
        let start = (payload.as_ptr() as usize).checked_sub(self.plain.as_ptr() as usize)?;
        let end = start.checked_add(payload.len())?;
        if end > self.plain.len() {
            return None;
        }
        Some(u32::try_from(start).ok()?..u32::try_from(end).ok()?)
    }

    #[inline]
    pub fn payload(&self, sample: &FramedSample) -> &[u8] {
        &self.plain[sample.place.start as usize..sample.place.end as usize]
    }

    /// Whether to store the frame as the block of these samples. They are of one series, and there
    /// is at least one.
    pub fn is_worth_keeping(
        &self,
        samples: &[FramedSample],
        plan: Option<&Plan>,
        block_bytes: usize,
    ) -> bool {
        let payload_bytes: usize = samples.iter().map(|sample| sample.place.len()).sum();
        let fills_block = payload_bytes >= block_bytes.min(self.plain.len());
        let fills_three_quarters = payload_bytes / 3 >= self.plain.len() / 4;
        let saves_space = self.packed.len() < payload_bytes;
        if !(fills_block && fills_three_quarters && saves_space && self.fits_one_block(samples)) {
            return false;
        }

        // Samples with many different keys are better ordered by key, which takes larger blocks
        // than a frame fills.
        let Some(plan) = plan else { return true };
        let keys = samples.iter().map(|sample| &sample.head.key);
        !mixes_instances(plan, keys, self.payload(&samples[0]), payload_bytes / samples.len())
    }

    fn fits_one_block(&self, samples: &[FramedSample]) -> bool {
        let period = |sample: &FramedSample| sample.head.source_time.div_euclid(BLOCK_PERIOD_NS);
        (self.plain.len() <= MAX_FRAME_BYTES || samples.len() == 1)
            && samples.len() <= MAX_BLOCK_SAMPLES
            && samples.iter().all(|sample| period(sample) == period(&samples[0]))
    }
}
