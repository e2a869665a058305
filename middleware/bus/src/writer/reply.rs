//! Replies that name their request as DDS-RPC does: by inline QoS, outside the payload.

use tidewire_idl::SampleInfo;
use tidewire_transport::dds::RequestId;
use tidewire_transport::{buffer, now_ns};

use super::RawWriter;
use crate::error::WriteError;

impl RawWriter {
    /// Writes a small `payload` as the reply to a sample that came over DDS. Readers on shared
    /// memory do not get it.
    ///
    /// # Errors
    /// It fails for the same reasons as [`write`](Self::write).
    #[doc(hidden)]
    pub fn write_reply(&self, payload: &[u8], request: &SampleInfo) -> Result<(), WriteError> {
        let Some(dds) = &self.core.dds else { return Ok(()) };
        let request = RequestId { writer: request.writer, sequence: request.sequence };
        dds.write_reply(buffer::copied(payload), request, now_ns())
            .map_err(|error| WriteError::dds(self.topic(), error))
    }
}
