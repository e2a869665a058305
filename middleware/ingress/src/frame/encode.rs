//! Encodes a frame, as a client of the ingress sends it.

use tidewire_idl::InstanceState;

use super::{Frame, HEADER, KEY_HASH_BYTES, LENGTH_BYTES, MAGIC, VERSION, flags};
use crate::Reject;

/// The byte after the flags has no meaning, and must be zero.
const RESERVED: u8 = 0;

impl Frame<'_> {
    /// Appends the frame to `out`.
    ///
    /// # Errors
    /// A name is empty or has more than 255 bytes, or the frame exceeds 4 GiB. Nothing is appended
    /// then.
    pub fn encode(&self, out: &mut Vec<u8>) -> Result<(), Reject> {
        let topic_length = name_length(self.topic)
            .ok_or_else(|| Reject::malformed("a topic name has 1 to 255 bytes"))?;
        let type_length = name_length(self.type_name)
            .ok_or_else(|| Reject::malformed("a type name has 1 to 255 bytes"))?;
        let length = self.length_field()?;

        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&[VERSION, self.flag_bits(), RESERVED, topic_length, type_length]);
        out.extend_from_slice(&self.id.to_le_bytes());
        out.extend_from_slice(&self.source_time.to_le_bytes());

        out.extend_from_slice(self.topic.as_bytes());
        out.extend_from_slice(self.type_name.as_bytes());
        if let Some(key) = self.key {
            out.extend_from_slice(&key.0);
        }
        out.extend_from_slice(self.payload);
        Ok(())
    }

    /// Returns the number of bytes that follow the length field.
    fn length_field(&self) -> Result<u32, Reject> {
        let name_bytes = self.topic.len() + self.type_name.len();
        let key_bytes = if self.key.is_some() { KEY_HASH_BYTES } else { 0 };
        let before_payload = HEADER - LENGTH_BYTES + name_bytes + key_bytes;
        u32::try_from(before_payload.saturating_add(self.payload.len()))
            .map_err(|_| Reject::malformed("a frame has at most 4 GiB"))
    }

    fn flag_bits(&self) -> u8 {
        let mut bits = match self.change {
            InstanceState::Alive => 0,
            InstanceState::Disposed => 1,
            InstanceState::Unregistered => 2,
        };
        if self.keyed {
            bits |= flags::KEYED;
        }
        if self.key.is_some() {
            bits |= flags::KEY_HASH;
        }
        if self.answer {
            bits |= flags::ANSWER;
        }
        bits
    }
}

/// Returns `None` for a name that is empty, or whose length does not fit a byte.
fn name_length(name: &str) -> Option<u8> {
    u8::try_from(name.len()).ok().filter(|length| *length > 0)
}
