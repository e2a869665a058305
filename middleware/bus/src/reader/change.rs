//! The header of a *change* (a sample, a dispose or an unregister), in one form for both
//! transports.

use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_transport::SampleMeta;
use tidewire_transport::dds::DdsSample;

/// The fields of a sample that the policies examine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChangeHeader {
    pub state: InstanceState,
    pub key: KeyHash,
    pub writer: Guid,
    pub source_time: i64,
    /// When the LIFESPAN ends, in nanoseconds since the Unix epoch, or 0 for never.
    pub expires: i64,
}

impl ChangeHeader {
    /// The header of a change from shared memory.
    #[inline]
    pub fn of_meta(meta: &SampleMeta) -> Self {
        let SampleMeta { state, key, writer, source_time, expires, .. } = *meta;
        Self { state, key, writer, source_time, expires }
    }

    /// The header of a change from DDS, which does not carry its expiry time.
    pub fn of_sample(sample: &DdsSample, expires: i64) -> Self {
        let DdsSample { state, key, writer, source_time, .. } = *sample;
        Self { state, key, writer, source_time, expires }
    }
}
