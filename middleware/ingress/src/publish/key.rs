//! Validates a frame against its topic, and finds the key hash that identifies its instance.
//!
//! If the ingress has the IDL of the type, it decodes the payload and computes the hash. Otherwise
//! the payload is opaque, and the client must send the hash.

use tidewire_idl::{CdrError, InstanceState, KeyHash};

use super::{KnownType, PublishedTopic};
use crate::frame::Frame;
use crate::intake::EncodedBy;
use crate::{Reason, Reject};

impl PublishedTopic {
    /// Validates a frame and returns its key hash, which is `None` on a topic without a key.
    pub fn validated_key(
        &self,
        frame: &Frame<'_>,
        encoded_by: EncodedBy,
    ) -> Result<Option<KeyHash>, Reject> {
        if encoded_by == EncodedBy::Ingress && frame.key.is_some() {
            return Ok(frame.key);
        }
        if frame.change != InstanceState::Alive && !self.raw.keyed {
            let text = format!("topic `{}` has no key: nothing to dispose", self.raw.name);
            return Err(Reject::new(Reason::Key, text));
        }

        let Some(known_type) = &self.known_type else { return self.key_from_client(frame) };
        let type_name = &self.raw.type_name;
        if frame.keyed && known_type.key_reader.is_none() {
            let text = format!("`{type_name}` has no key, the KEYED flag says it has");
            return Err(Reject::new(Reason::Key, text));
        }
        known_type.key_from_payload(frame, encoded_by).map_err(|error| {
            let what = if frame.change == InstanceState::Alive { "sample" } else { "key" };
            Reject::new(Reason::Payload, format!("no {what} of `{type_name}`: {error}"))
        })
    }

    /// Returns the hash that a frame of an unknown type carries, if its flags agree with the topic.
    fn key_from_client(&self, frame: &Frame<'_>) -> Result<Option<KeyHash>, Reject> {
        let topic = &self.raw.name;
        let type_name = &self.raw.type_name;
        if frame.keyed != self.raw.keyed {
            let has = if self.raw.keyed { "has" } else { "has not" };
            let text = format!("topic `{topic}` {has} a key here, the KEYED flag says otherwise");
            return Err(Reject::new(Reason::Key, text));
        }
        if frame.keyed && frame.key.is_none() {
            let text = format!(
                "`{type_name}` is not known here, so frames of it need the KEY_HASH of their \
                 instance; or give the folder of its IDL with --types"
            );
            return Err(Reject::new(Reason::Key, text));
        }
        if !frame.keyed && frame.key.is_some() {
            let text = format!(
                "a KEY_HASH for topic `{topic}`, which has no key; leave it out, or set KEYED too"
            );
            return Err(Reject::new(Reason::Key, text));
        }
        Ok(frame.key)
    }
}

impl KnownType {
    fn key_from_payload(
        &self,
        frame: &Frame<'_>,
        encoded_by: EncodedBy,
    ) -> Result<Option<KeyHash>, CdrError> {
        // The payload of a dispose or unregister is only the key.
        let is_whole_sample = frame.change == InstanceState::Alive;

        // Decoding is the validation. What the ingress has encoded itself needs none.
        if encoded_by == EncodedBy::Client {
            if is_whole_sample {
                self.codec.decode(frame.payload)?;
            } else {
                self.codec.decode_key(frame.payload)?;
            }
        }

        let Some(key_reader) = &self.key_reader else { return Ok(None) };
        if is_whole_sample {
            key_reader.key_hash(frame.payload).map(Some)
        } else {
            key_reader.key_hash_of_key(frame.payload).map(Some)
        }
    }
}
