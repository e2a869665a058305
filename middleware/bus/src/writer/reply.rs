//! Replies that name their request as DDS-RPC does: by inline QoS, outside the payload.

use tidewire_idl::SampleInfo;
use tidewire_transport::dds::RequestId;
use tidewire_transport::{buffer, now_ns};

use super::RawWriter;
use crate::backend::DdsWriter;
use crate::error::WriteError;

impl RawWriter {
    /// Writes a small `payload` as the reply to a sample that came over DDS. Readers on shared memory do not get it.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    #[doc(hidden)]
    pub fn write_reply(&self, payload: &[u8], request: &SampleInfo) -> Result<(), WriteError> {
        let request = RequestId { writer: request.writer, sequence: request.sequence };
        let payload = buffer::copied(payload);
        let written = match &self.core.dds {
            Some(DdsWriter::RustDds(dds)) => dds.write_reply(payload, request, now_ns()),
            #[cfg(feature = "cyclone")]
            Some(DdsWriter::Cyclone(dds)) => dds.write_reply(payload, request, now_ns()),
            None => return Ok(()),
        };
        written.map(drop).map_err(|error| WriteError::dds(self.topic(), error))
    }
}
